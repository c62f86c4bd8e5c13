"""Finds a model's columns from the files of simulated edges, without a training."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from federation.analytics import reading
from federation.analytics.settings import NONE
from federation.analytics.training import findings, schema_inference, summaries, validation
from federation.apps import owner_settings


def infer(run_config: Mapping[str, Any], directories: Mapping[str, Path], *, are_random: bool = False) -> str:
    """Return the schema on which the edges would agree as JSON, or raise ValueError or NoResult.

    directories: the data of each edge, by its name. are_random: they are random parts of one table.
    """
    settings = validation.read_answers(run_config, {owner_settings.RANDOM_PART: are_random})
    by_edge = {
        edge: summaries.summarize(reading.read(directory, settings), settings)
        for edge, directory in directories.items()
    }
    return schema_inference.infer(by_edge, settings).schema.without_training().to_json()


def list_disagreements(run_config: Mapping[str, Any], directories: Mapping[str, Path]) -> list[str]:
    """Return in what the edges' tables differ so much that a table template would refuse them."""
    try:
        infer({**run_config, "person": NONE, "time": NONE}, directories)
    except findings.Disagreement as refusal:
        return refusal.findings.list_causes()
    except ValueError:  # the templates' other limits do not hold for the app that asks
        pass
    return []
