"""The termination message of a client that has stored a model for a model service: what it measured."""

from __future__ import annotations

import decimal
import json
import re
from collections.abc import Mapping
from typing import Any

KEY = "keptModel"
MODEL_PATTERN = r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.[0-9]{1,9}(-[0-9]{1,9})?"
"""The name of a stored model: TRAINING.VERSION."""

USE_STORED = "hanse-use-stored-model"
"""A key in the config of an evaluation whose message has no weights, because the edge has stored them."""
READS_STORED = "reads_stored"
"""A key in the report of a client that knows USE_STORED."""
HAS_STATE = "has_state"
"""A key in the report of a client that has stored the edge's own state."""
CHANGED_STATE = "changed_state"
"""A key in the report if an evaluation has changed its copy of a stored state, so that it has no value."""

_TEXTS = ("metric", "value", "beside", "beside_value")


def to_words(report: Mapping[str, Any]) -> str:
    """Return the message. report: metric, value, beside, beside_value, and the names of all stored models."""
    return json.dumps({KEY: dict(report)})


def from_words(words: str) -> tuple[dict[str, str], tuple[str, ...]] | None:
    """Return the report's texts and the names of the stored models; None if the message is no report.

    An app runs in the client, so the message may contain anything.
    """
    try:
        report = json.loads(words)[KEY]
        texts = {name: str(report[name])[:128] for name in _TEXTS}
        texts |= {key: "true" for key in (READS_STORED, HAS_STATE, CHANGED_STATE) if report.get(key) is True}
        for name in ("value", "beside_value"):
            decimal.Decimal(texts[name])
        stored = tuple(str(name) for name in report["stored"] if re.fullmatch(MODEL_PATTERN, str(name)))
    except (ValueError, ArithmeticError, RecursionError, LookupError, TypeError):
        return None
    return texts, stored[:64]
