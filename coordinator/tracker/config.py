"""The configuration of the program that logs one training: one file, written by the coordinator."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pydantic


class TrackerConfig(pydantic.BaseModel):
    """The configuration of `python -m coordinator.tracker --config FILE`."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    url: str
    """The address of the MLflow server."""
    experiment: str | None = None
    registered_model: str | None = None
    """Names in MLflow; without them, those of the training."""
    credentials: Path | None = None
    """The directory with the values of the server's Secret."""
    training: dict[str, Any]
    """The FederatedTraining with its status."""

    configuration: dict[str, Any] = {}
    """What the run consists of, see coordinator/models/run_record.py."""
    rounds_directory: Path
    """The parts of the training's history, as the hub stores them."""
    model_url: str = ""
    """The URL of the stored model; empty before the training's end, and without a model."""
    model_endpoint: str = ""
    model_credentials: Path | None = None
    """The endpoint and the Secret of the model store."""
    blobs: Path | None = None
    """The directory with the files of the app's lock, by hash."""
    work_directory: Path
    """For the unpacked history, and a copy of the model if its store is not a directory."""
    termination_log: Path | None = None
    """The file for the result, which the hub reads."""
