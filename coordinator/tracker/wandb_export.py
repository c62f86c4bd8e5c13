"""Logs a simulation in Weights & Biases, with its own package, its login and the names that MLflow gets.

The run's id is the training's uid, and its summary has the last round. A repeated export continues there.
"""

from __future__ import annotations

import importlib
import importlib.util
import pathlib
import re
from collections.abc import Mapping
from typing import Any, Final

from coordinator.models.runs import Record
from coordinator.tracker import export, mlflow_records, run_files

SCHEME: Final = "wandb://"

_ADDRESS: Final = re.compile(rf"{SCHEME}(?:([\w.-]+)/)?([\w. -]{{1,128}})/?")
_TAG_CHARACTERS: Final = 64


class ExportFailed(Exception):
    """The text is one sentence."""


def target(url: str) -> tuple[str | None, str]:
    """Return entity and project. Raises: ExportFailed, also if the package is missing."""
    match = _ADDRESS.fullmatch(url)
    if match is None:
        raise ExportFailed(f"want {SCHEME}PROJECT or {SCHEME}ENTITY/PROJECT")
    package = importlib.util.find_spec("wandb")
    if package is None or package.origin is None:  # its directory of runs has the same name
        raise ExportFailed("this needs the package wandb; run `pip install wandb`, and then `wandb login`")
    return match[1], match[2]


def send(
    url: str, trained: Record, directory: pathlib.Path, configuration: Mapping[str, Any]
) -> export.Logged:
    """Log settings, metrics and the model. directory: see `run_files`. Raises: ExportFailed, OSError."""
    entity, project = target(url)
    wandb = importlib.import_module("wandb")
    try:
        with (
            wandb.init(
                entity=entity,
                project=project,
                id=trained.training.uid,
                resume="allow",
                reinit="create_new",  # a notebook may have its own run
                name=trained.notes.name or trained.training.name,
                notes=run_files.description(trained),
                tags=[tag[:_TAG_CHARACTERS] for tag in trained.notes.tags],
                config=mlflow_records.settings(configuration, run_files.model_settings(trained)),
                # These keep the host's name, the output, code, packages and load on this machine. wandb still
                # sends its own telemetry: its version, Python's, the platform, and the frameworks in use.
                settings={
                    "host": "",
                    "silent": True,
                    "console": "off",
                    "disable_git": True,
                    "save_code": False,
                    "x_disable_meta": True,
                    "x_disable_stats": True,
                    "x_save_requirements": False,
                },
            ) as run
        ):
            rounds = list(run_files.rounds(directory, int(run.summary.get("round", -1))))
            # A logged step cannot be replaced, so a round that may be repeated goes only to the summary.
            open_round = rounds.pop() if rounds and run_files.may_repeat_last_round(trained) else None
            for record in rounds:
                values = mlflow_records.values_of(record) | {"round": record.round}
                run.log(values, step=record.round, commit=True)
            if open_round is not None:
                run.summary.update(mlflow_records.values_of(open_round))
            if files := [directory / name for name in export.MODEL_FILES if (directory / name).is_file()]:
                artifact = wandb.Artifact(trained.training.full_name.replace("/", "."), type="model")
                for file in files:
                    artifact.add_file(str(file))
                run.log_artifact(artifact)
            address = str(pathlib.Path(run.dir).parent) if run.offline else run.url
            run.finish(exit_code=int(trained.training.phase == "Failed"))
            return export.Logged(address)
    except (wandb.Error, ValueError) as error:
        raise ExportFailed(f"Weights & Biases: {' '.join(str(error).split())[:300]}") from error
