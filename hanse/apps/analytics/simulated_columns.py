"""Finds a model's columns from the files of simulated edges, without a training."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from federation.analytics import reading
from federation.analytics.training import schema_inference, summaries, validation


def infer(run_config: Mapping[str, Any], directories: Mapping[str, Path]) -> str:
    """Return the schema on which the edges would agree as JSON, or raise ValueError or NoResult.

    directories: the data of each edge, by its name.
    """
    settings = validation.read_settings(run_config, {})
    by_edge = {
        edge: summaries.summarize(reading.read(directory, settings), settings)
        for edge, directory in directories.items()
    }
    return schema_inference.infer(by_edge, settings).schema.without_training().to_json()
