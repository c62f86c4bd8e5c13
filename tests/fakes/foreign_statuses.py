"""Statuses of trainings that this release would not write."""

from typing import Any

TIME = "2026-01-01T00:00:00Z"
_CONDITION = {"status": "True", "lastTransitionTime": TIME, "observedGeneration": 1}

NEWER: dict[str, Any] = {
    "observedGeneration": 1,
    "phase": "Archived",
    "conditions": [
        {"type": "Completed", "reason": "AllRoundsDone", "message": "Done.", **_CONDITION},
        {"type": "Archived", "reason": "Aged", "message": "It is on tape.", "severity": "Info", **_CONDITION},
    ],
    "startedAt": TIME,
    "completedAt": TIME,
    "round": {"current": 2**40, "skipped": [1, 2]},
    "clusters": [
        {
            "name": "Zurich_1",
            "state": "Hibernating",
            "reason": "Winter",
            "message": "z" * 2000,
            "transfer": {"direction": "Sideways", "doneBytes": 1, "totalBytes": 2},
            "joules": 7,
        }
    ],
    "metrics": [{"round": number, "phase": "Calibrate", "values": {"loss": "0.5"}} for number in range(12)],
    "model": {"uri": "tape://1", "sha256": "blake3:ab", "round": 2, "format": "onnx"},
    "carbon": {"grams": "12"},
}
"""Unknown words and fields, and values beyond their bounds."""

SPARSE: dict[str, Any] = {
    "conditions": [{"type": "Running"}],
    "round": {},
    "clusters": [{"name": "zurich"}],
    "metrics": [{"values": {"loss": "0.5"}}],
    "model": {"uri": "pvc://models/1"},
    "run": {},
}
"""Required fields are missing."""

DAMAGED: dict[str, Any] = {
    "phase": 3,
    "conditions": ["Running", {"type": "Running", "lastTransitionTime": "yesterday"}],
    "startedAt": "soon",
    "round": "7/20",
    "clusters": [None, {"name": "zurich", "state": ["Lost"], "bytesUp": "many"}],
    "metrics": [{"round": 1, "phase": "Evaluate", "values": {"loss": "low", "auc": None}}],
    "model": [],
    "summary": "fine",
}
"""Values of other types."""

ALL = {"newer": NEWER, "sparse": SPARSE, "damaged": DAMAGED}
