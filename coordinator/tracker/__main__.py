"""Logs one training in its MLflow server, then ends: `python -m coordinator.tracker --config FILE`."""

from __future__ import annotations

import argparse
import asyncio
import pathlib
import sys
import zlib

from coordinator.models import model_store
from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from coordinator.tracker import config, export, mlflow_client
from federation.api.statuses import reasons
from federation.models import round_history, stored_models
from federation.runtime import interface
from federation.system import parent_death, parser_lock
from federation.telemetry import logs

log = logs.get_logger(__name__)

_FILES = (round_history.FILE, stored_models.CARD, stored_models.APP, stored_models.MODEL)

_GZIP = 31
"""zlib's window size for the format of gzip."""


def main() -> int:
    """Read the configuration and log the training. Return the exit code: 0 if the tracker has everything."""
    parser = argparse.ArgumentParser(prog="python -m coordinator.tracker", description=__doc__)
    parser.add_argument(
        "--config", type=pathlib.Path, required=True, help="the program's configuration (JSON)"
    )
    settings = config.TrackerConfig.model_validate_json(
        parser.parse_args().config.read_bytes(), extra="ignore"
    )
    parent_death.exit_on_sigterm()
    logs.configure("tracker")
    trained = Record(Training(settings.training))
    logs.bind(training=trained.training.full_name)
    try:
        logged = asyncio.run(_export(settings, trained))
        reason, message = reasons.TrainingReason.LOGGED, sentence(logged, trained)
    except mlflow_client.TrackerFailed as error:
        reason, message = error.reason, str(error)
    except (OSError, model_store.BlobError) as error:
        reason, message = reasons.TrainingReason.TRACKER_UNREACHABLE, f"The training's files: {error}."
    log.info("export ended", reason=reason, message=message)
    if settings.termination_log is not None:
        settings.termination_log.write_text(interface.termination_message(reason, message[:1000]))
    return 0 if reason is reasons.TrainingReason.LOGGED else 1


async def _export(settings: config.TrackerConfig, trained: Record) -> export.Logged:
    credentials = {} if settings.credentials is None else model_store.key_from(settings.credentials).files
    texts = {name: value.decode(errors="replace") for name, value in credentials.items()}
    directory = await asyncio.to_thread(_directory, settings)
    target = export.Target.of(trained.training.full_name, settings.experiment, settings.registered_model)
    async with mlflow_client.connect(settings.url, texts) as client:
        return await export.export(client, target, trained, directory, settings.configuration, settings.blobs)


def _directory(settings: config.TrackerConfig) -> pathlib.Path:
    """Return a directory with the training's files (see `run_files`).

    Raises: OSError, model_store.BlobError.
    """
    work_directory = settings.work_directory
    work_directory.mkdir(parents=True, exist_ok=True)
    if settings.model_url.startswith("file://"):
        stored = pathlib.Path(settings.model_url.removeprefix("file://"))
        if (stored / round_history.FILE).is_file():
            return stored
        for name in _FILES:
            if (stored / name).is_file():
                (work_directory / name).symlink_to(stored / name)
    elif settings.model_url:
        _copy(settings)
    if not (work_directory / round_history.FILE).exists():
        with (work_directory / round_history.FILE).open("wb") as lines:
            for part in sorted(settings.rounds_directory.glob("[0-9]*")):
                lines.write(_unpacked(part.read_bytes()))
    return work_directory


def _unpacked(part: bytes) -> bytes:
    """Return the lines of a part; what is readable if it is damaged."""
    try:
        return zlib.decompressobj(_GZIP).decompress(part)
    except zlib.error as error:
        log.warning("part of the history is damaged", error=str(error))
        return b""


def _copy(settings: config.TrackerConfig) -> None:
    """Copy the model's files from an object store. Raises: OSError, model_store.BlobError."""
    key = (
        model_store.Key(endpoint=settings.model_endpoint)
        if settings.model_credentials is None
        else model_store.key_from(settings.model_credentials, settings.model_endpoint)
    )
    for name in _FILES:
        place = settings.work_directory / name
        try:
            model_store.fetch(settings.model_url, name, place, key)
        except FileNotFoundError:  # models of older releases have fewer files
            place.unlink(missing_ok=True)


def sentence(logged: export.Logged, trained: Record) -> str:
    """Return what the tracker has, for people."""
    summary = f"MLflow has {logged.round} rounds" if logged.round != 1 else "MLflow has one round"
    model = f" and the model, as version {logged.version}" if logged.version else ""
    note = f" {logged.note[0].upper()}{logged.note[1:]}." if logged.note else ""
    return f"{summary}{model}: {logged.url}.{note}"


if __name__ == "__main__":
    parser_lock.install()
    sys.exit(main())
