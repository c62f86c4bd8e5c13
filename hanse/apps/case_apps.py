"""Builds the app with which `hanse datasets compare` looks at cases that are not rows of a table.

    [tool.hanse.cases]
    files = "images/*.nii.gz"
    facts = "scans.facts:describe"
    values = { orientation = ["RAS", "LPS"] }

The result is the user's app with its packages, in which Hanse's comparison replaces the ServerApp and the
ClientApp. It is an ordinary app, so owners read the function when they review it.
"""

from __future__ import annotations

import shutil
from pathlib import Path, PurePosixPath
from typing import Annotated, Final

import pydantic
import tomli_w

from federation.apps import bundle, config
from federation.apps import comparison as comparison_app
from hanse.common.session.errors import Refused

_MODULE: Final = "compare_cases"
_CLIENT_APP: Final = '''\
"""Written by `hanse datasets compare`. It sends counts of the facts that the app's function gives."""

from flwr.clientapp import ClientApp

from federation.analytics import case_facts
from {module} import {function} as describe

app = ClientApp()


@app.train()
def train(message, context):
    return case_facts.reply(message, context, {files!r}, describe)
'''
_ONLY_FOR_TRAINING: Final = ("scripts", "sends", "predictor", "personal-state", "signature")


class Declaration(pydantic.BaseModel, extra="forbid", frozen=True):
    """`[tool.hanse.cases]` of an app. values: for each fact that is a string, those that are counted."""

    files: Annotated[str, pydantic.Field(min_length=1)]
    facts: Annotated[str, pydantic.Field(pattern=r"^[^\W\d]\w*(\.[^\W\d]\w*)*:[^\W\d]\w*$")]
    values: dict[str, list[str]] = {}

    @pydantic.field_validator("files")
    @classmethod
    def _stay_within_the_dataset(cls, pattern: str) -> str:
        if pattern.startswith("/") or ".." in PurePosixPath(pattern).parts:
            raise ValueError("it must be relative to the dataset's folder")
        return pattern


def read(app: Path) -> Declaration | None:
    """Return what an app declares; None if nothing. Raises: Refused, AppError."""
    file = app / config.PROJECT_FILE
    declared = config.read_project(file).get("tool", {}).get("hanse", {}).get("cases")
    try:
        return None if declared is None else Declaration.model_validate(declared)
    except pydantic.ValidationError as error:
        fault = error.errors()[0]
        raise Refused(
            f"{'.'.join(map(str, ('tool.hanse.cases', *fault['loc'])))} in {file} is not valid "
            f'({fault["msg"]}); write files = "images/*.nii.gz" and facts = "module:function"'
        ) from None


def write(app: Path, declaration: Declaration, target: Path) -> None:
    """Write the app that compares another app's cases. Raises: AppError, OSError."""
    bundle.unpack(bundle.pack(app).data, target)
    for name, file in bundle.declared_files(app).items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, target / name)
    root = config.source_root(target, declaration.facts)
    for name, file in bundle.files(comparison_app.DIRECTORY).items():
        if name != config.PROJECT_FILE:
            (root / name).parent.mkdir(exist_ok=True)
            shutil.copyfile(file, root / name)
    module, _, function = declaration.facts.partition(":")
    source = _CLIENT_APP.format(module=module, function=function, files=declaration.files)
    (root / f"{_MODULE}.py").write_text(source, encoding="utf-8")

    project = config.read_project(target / config.PROJECT_FILE)
    of_comparison = config.read_project(comparison_app.DIRECTORY / config.PROJECT_FILE)["tool"]["flwr"]["app"]
    settings = project["tool"].setdefault("flwr", {}).setdefault("app", {})
    settings["components"] = of_comparison["components"] | {"clientapp": f"{_MODULE}:app"}
    settings["config"] = of_comparison["config"]
    settings.pop("fab-exclude", None)  # those files were not unpacked, and a pattern must match one
    if "fab-include" in settings:
        settings["fab-include"] += [f"**/{_MODULE}.py", "**/dataset_statistics/*.py"]
    for key in _ONLY_FOR_TRAINING:
        project["tool"]["hanse"].pop(key, None)
    (target / config.PROJECT_FILE).write_text(tomli_w.dumps(project), encoding="utf-8")
