"""Gives a new app the pretrained model that `hanse new --base` names."""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

from federation.apps import config
from federation.apps import lock as locks
from hanse.apps.packages import hugging_face
from hanse.common.session.errors import Refused

FOLDER = "base-model"
"""In the app, for a model from a local folder."""

_CONFIGURATION = "config.json"
_OF_A_TRAINING = re.compile(
    r"(optimizer|scheduler|scaler|rng_state.*|training_args)\.(pt|pth|bin)|.*\.(py|fab)"
)
"""A checkpoint's folder has these beside the model. No edge needs them, and Hanse runs no model's code."""


def declare(app: Path, base: str) -> None:
    """Replace the base model of a template's copy. Raises: Refused, OSError.

    base: a model of Hugging Face, or a folder. A folder becomes declared files of the app.
    """
    folder = Path(base).expanduser()
    if folder.is_dir():
        _copy_model(folder, app / FOLDER)
        name, declaration, where = FOLDER, f'files = ["{FOLDER}/*"]', "files"
    elif locks.MODEL_NAME.fullmatch(base) and not base.startswith("."):
        name, declaration, where = base, f"models = [{json.dumps(base)}]", "models"
    else:
        raise Refused(f"--base {base}: want a folder, or a model of Hugging Face such as ORGANISATION/NAME")
    file = app / config.PROJECT_FILE
    setting = f"base-model = {json.dumps(name)}  # also under `{where}` below"
    text = re.sub(r"(?m)^base-model = .*$", setting, file.read_text("utf-8"))
    file.write_text(re.sub(r"(?m)^models = .*$", declaration, text), "utf-8")


def _copy_model(folder: Path, target: Path) -> None:
    if (folder / "adapter_config.json").exists():
        raise Refused(
            f"--base {folder}: this is an adapter; name its base model, or merge it with peft first"
        )
    if not (folder / _CONFIGURATION).is_file():
        raise Refused(f"--base {folder}: there is no {_CONFIGURATION}; name a folder of `save_pretrained`")
    names = [path.name for path in sorted(folder.iterdir()) if path.is_file()]
    target.mkdir()
    for name in hugging_face.choose([name for name in names if not _OF_A_TRAINING.fullmatch(name)], ()):
        shutil.copyfile(folder / name, target / name)
