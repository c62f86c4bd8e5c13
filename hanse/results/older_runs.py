"""Migrates the results of a simulation that an earlier release has stored. The files stay as they are.

`earlier_runs.load` applies it, so all other code knows only today's format. Cards and statuses have their own
migrations, in `federation.models.older_cards` and `federation.api.statuses.older_statuses`.
"""

from __future__ import annotations

import datetime as dt
import json
import uuid
from collections.abc import Callable
from typing import Any

from federation.api import meta
from federation.api.statuses import ending_words, older_wording

Document = dict[str, Any]


def migrate(training: Document, report: Document, find_end: Callable[[], float]) -> tuple[Document, Document]:
    """Return a run's FederatedTraining and its report in today's format.

    Args:
        training: From status.json, which the oldest runs do not have.
        report: The content of report.json; empty while the simulation runs.
        find_end: Returns when the run last wrote, in Unix seconds.
    """
    if not report:
        return training, report
    if "ending" not in (training.get("status") or {}) and "message" in report:
        # Up to 0.8.0, a simulation's report could have the next step of a hub.
        message = older_wording.replace_restart(report["message"], ending_words.RESTART_OF_SIMULATION)
        report = report | {"message": message}
    return training or _build_training(report, find_end()), report


def _build_training(report: Document, ended_at: float) -> Document:
    namespace, _, name = str(report.get("training", "")).rpartition("/")
    state, rounds = report.get("state"), report.get("rounds", 0)
    kept_round = (report.get("model") or {}).get("round")
    ended = dt.datetime.fromtimestamp(ended_at, dt.UTC)
    started = meta.timestamp(ended - dt.timedelta(seconds=(report.get("seconds") or {}).get("rounds") or 0))
    # A tracker recognizes a run by its uid, also after the directory was moved.
    uid = str(uuid.uuid5(uuid.NAMESPACE_OID, json.dumps([report.get("results"), report.get("seconds")])))
    return {
        "metadata": {"namespace": namespace, "name": name, "uid": uid, "creationTimestamp": started},
        "status": {
            "phase": state,
            "conditions": [{"type": state, "status": "True", "message": report.get("message", "")}],
            "startedAt": started,
            "completedAt": meta.timestamp(ended),
            "round": {"current": rounds},
            "clusters": report.get("clusters") or [],
            "metrics": [
                entry | {"values": _texts(entry["values"])}
                for entry in report.get("metrics") or ()
                if entry["round"] in (rounds, kept_round)
            ],
            "model": report.get("model"),
            "transfer": {f"bytes{way.title()}": value for way, value in (report.get("bytes") or {}).items()},
            "phaseSeconds": _texts(report.get("phaseSeconds") or {}),
        },
    }


def _texts(numbers: dict[str, float | None]) -> dict[str, str]:
    """Return a report's numbers as a status has them. A report has null for NaN."""
    return {name: "nan" if value is None else str(float(value)) for name, value in numbers.items()}
