"""Reports the records that a simulation has let pass, and that a real edge would refuse."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from federation.apps import declared_records
from federation.telemetry import log_reasons
from federation.telemetry.log_reasons import LogReason


def read(logs: Path) -> list[str]:
    """Return all names that the app's `sends` needs, from its clients' logs; none if it is complete."""
    names: set[str] = set()
    for log in logs.glob("*.client.log"):
        with log.open("rb") as lines:
            for entry in log_reasons.select(lines, LogReason.UNDECLARED_RECORDS):
                names.update(entry["records"])
    return sorted(names)


def describe(names: Sequence[str]) -> str:
    """Return the sentences for a summary or a handout."""
    return (
        "Real edges would stop this training, because the ClientApp's replies have lists, text or arrays "
        "that the app does not declare. If these are meant to leave the edges, "
        f"{declared_records.describe_declaration(names)}"
    )
