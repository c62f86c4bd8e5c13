"""Writes the history of a training's rounds as CSV."""

from __future__ import annotations

import csv
import datetime as dt
import io
import json
from collections.abc import Iterator, Sequence
from typing import Any

from federation.api.text import untrusted_text
from federation.models import round_history

_REPLY_COLUMNS = (
    "outcome",
    "message",
    "seconds",
    "working_seconds",
    "examples",
    "bytes_sent",
    "bytes_received",
    "drift",
)


def to_csv(rounds: Sequence[round_history.Round]) -> str:
    """Return a row for each phase, without a cluster, and for each cluster in it. Metrics have a column each.

    Text that a spreadsheet would take for a formula begins with an apostrophe.
    """
    names = sorted({name for record in rounds for _, _, values in _parts(record) for name in values})
    buffer = io.StringIO()
    writer = csv.writer(buffer, lineterminator="\n")
    heads = ["round", "started_at", "phase", "cluster", *_REPLY_COLUMNS, *names]
    writer.writerow([untrusted_text.cell(head) for head in heads])
    for record in rounds:
        started = (
            dt.datetime.fromtimestamp(record.started_at, dt.UTC).isoformat() if record.started_at else ""
        )
        for place, values, measured in _parts(record):
            cells = [record.round, started, *place, *values, *(measured.get(name, "") for name in names)]
            writer.writerow([untrusted_text.cell(cell) for cell in cells])
    return buffer.getvalue()


def _parts(record: round_history.Round) -> Iterator[tuple[tuple[str, str], list[Any], Any]]:
    for phase_name, phase in record.phases.items():
        replies = phase.clusters.values()
        examples = [reply.examples for reply in replies if reply.examples is not None]
        sent, received = sum(r.bytes_sent for r in replies), sum(r.bytes_received for r in replies)
        total = ["", "", phase.seconds, None, sum(examples) if examples else None, sent, received, None]
        yield (phase_name, ""), total, _columns(phase)
        for cluster, reply in phase.clusters.items():
            yield (phase_name, cluster), [getattr(reply, name) for name in _REPLY_COLUMNS], _columns(reply)


def _columns(part: round_history.Phase | round_history.Reply) -> dict[str, object]:
    """Return the metrics by name. A list is one cell with JSON."""
    return {name: json.dumps(items) for name, items in part.lists.items()} | dict[str, object](part.metrics)
