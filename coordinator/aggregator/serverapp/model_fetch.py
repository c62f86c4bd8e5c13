"""Copies a model from its store to a volume of a pod.

It runs before the server of the model, which executes the app's code and therefore has no credentials.

    python -m coordinator.aggregator.serverapp.model_fetch --uri s3://BUCKET/DIRECTORY --to DIRECTORY
"""

from __future__ import annotations

import argparse
import contextlib
import pathlib
import sys
from collections.abc import Sequence

from coordinator.models import model_store
from federation.apps import written_files
from federation.models import stored_models
from federation.runtime import interface
from federation.system import hardening, parent_death
from federation.telemetry import logs

_log = logs.get_logger(__name__)


def main(arguments: Sequence[str] | None = None) -> int:
    """Copy the files of one model. Return the exit code."""
    parser = argparse.ArgumentParser(prog="python -m coordinator.aggregator.serverapp.model_fetch")
    parser.add_argument("--uri", required=True, help="the URL of the model's directory")
    parser.add_argument("--to", type=pathlib.Path, required=True, help="an existing directory")
    parser.add_argument("--endpoint", default="", help="the URL of S3-compatible storage")
    parser.add_argument("--credentials", type=pathlib.Path, help="a Secret's directory")
    parser.add_argument("--last-words", type=pathlib.Path, default=pathlib.Path(interface.TERMINATION_LOG))
    options = parser.parse_args(arguments)
    parent_death.exit_on_sigterm()
    hardening.restrict_process()
    logs.configure("fetch")
    try:
        fetch(options.uri, options.to, _key(options.credentials, options.endpoint))
    except (model_store.BlobError, OSError) as error:
        message = f"{options.uri} has no such model" if isinstance(error, FileNotFoundError) else str(error)
        _log.error("not fetched", error=message)
        with contextlib.suppress(OSError):
            options.last_words.write_text(message)
        return 1
    return 0


def _key(directory: pathlib.Path | None, endpoint: str) -> model_store.Key:
    return (
        model_store.Key(endpoint=endpoint) if directory is None else model_store.key_from(directory, endpoint)
    )


def fetch(uri: str, to: pathlib.Path, key: model_store.Key) -> None:
    """Copy the model, its card, and its app and the ServerApp's files if they are there.

    Raises: model_store.BlobError, FileNotFoundError, OSError.
    """
    for name in (model_store.MODEL, model_store.CARD):
        model_store.fetch(uri, name, to / name, key)
    for name in (stored_models.APP, written_files.ARCHIVE):
        try:
            model_store.fetch(uri, name, to / name, key)
        except FileNotFoundError:
            (to / name).unlink(missing_ok=True)


if __name__ == "__main__":
    sys.exit(main())
