"""Reads a study's results and warnings, and computes what they should be."""

from __future__ import annotations

import csv
import json

import numpy as np


def warnings_of(result: dict) -> str:
    return " ".join(json.loads(result["data-use.json"])["warnings"])


def records(result: dict, file: str) -> list[dict[str, str]]:
    return list(csv.DictReader(result[file].splitlines()))


def without_ids(table: dict[str, np.ndarray]) -> dict[str, np.ndarray]:
    return {name: values for name, values in table.items() if name != "id"}


def least_squares(outcome: np.ndarray, *columns: np.ndarray) -> np.ndarray:
    return np.linalg.lstsq(np.column_stack([np.ones(len(outcome)), *columns]), outcome, rcond=None)[0]
