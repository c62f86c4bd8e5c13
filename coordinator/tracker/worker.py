"""Logs a simulation in MLflow, in a process of its own: `python -m coordinator.tracker.worker`.

The worker imports MLflow while the simulation starts, and writes an empty line when it is ready. The
simulation writes one `Request` to stdin for each export, as a line of JSON, and reads the `Response` from
stdout. The process stays between exports, because importing MLflow takes far longer than logging a round, and
exits when stdin is closed. The credentials come from its environment.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import pathlib
import sys
from typing import Any

import pydantic

from coordinator.models.runs import Notes, Record
from coordinator.models.training_view import Training
from coordinator.tracker import export, mlflow_client
from federation.system import parser_lock


class Request(pydantic.BaseModel):
    """The arguments of `export.export`, with the FederatedTraining and the notes of its record."""

    url: str
    target: export.Target
    training: dict[str, Any]
    notes: Notes
    directory: pathlib.Path
    configuration: dict[str, Any]
    blobs: pathlib.Path


class Response(pydantic.BaseModel):
    """What the tracker has, or else a sentence that says why the export has failed."""

    logged: export.Logged | None = None
    problem: str = ""


def main() -> None:
    os.environ.update(mlflow_client.FIXED_SETTINGS)  # also for a call that outlasts its export
    responses = sys.stdout
    with contextlib.redirect_stdout(sys.stderr):  # nothing that a library prints may look like a response
        mlflow_client.import_library()
        responses.buffer.write(b"\n")
        responses.flush()
        for line in sys.stdin.buffer:
            try:
                response = Response(logged=asyncio.run(_export(Request(**json.loads(line)))))
            except (mlflow_client.TrackerFailed, OSError) as error:
                response = Response(problem=str(error))
            responses.buffer.write(response.model_dump_json().encode() + b"\n")
            responses.flush()


async def _export(request: Request) -> export.Logged:
    credentials = dict(os.environ)
    if ca_file := os.environ.get(mlflow_client.CA_FILE):
        credentials[mlflow_client.CA] = await asyncio.to_thread(pathlib.Path(ca_file).read_text, "utf-8")
    record = Record(Training(request.training), simulation=request.directory.name, notes=request.notes)
    async with mlflow_client.connect(request.url, credentials) as client:
        return await export.export(
            client, request.target, record, request.directory, request.configuration, request.blobs
        )


if __name__ == "__main__":
    parser_lock.install()
    main()
