"""The history of a training as columns: one series of numbers for each metric and cluster. Without I/O.

A page asks for one metric at a time, and later for the rounds that have changed since. So 10,000 rounds of 20
clusters are sent as four megabytes, and a new round as some bytes.
"""

from __future__ import annotations

import array
import bisect
import dataclasses
import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import numpy as np

from coordinator.models import same_clusters
from federation.models import app_metrics, round_history
from hanse.common.display import class_metrics, cluster_changes
from hanse.results import usage
from hanse.ui import failure_cards

SECONDS: Final = "seconds"
BYTES: Final = "bytes"
DRIFT: Final = "drift"
"""Series that are not metrics of the app. A metric is called PHASE/NAME."""

_CODES: Final = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
_ABSENT: Final = b"."
"""The cluster was not asked in this round."""

_WEIGHTS: Final = "weights in "
"""With a phase, the name of the columns with each cluster's weight. They are no series for the page."""

_NAN: Final = math.nan
_Key = tuple[str, str]
"""The name of a series, and a cluster; an empty one for the whole training."""


class RoundTable:
    """Takes the rounds of one training. `version` grows with each change."""

    def __init__(self) -> None:
        self.version = 0
        self.share = 1.0
        """How much of the stored history was read."""
        self.times: list[usage.RoundTimes] = []
        self.missed: list[failure_cards.MissedReply] = []
        """The replies that did not count, oldest first."""
        self._rounds: list[int] = []
        self._changed: list[int] = []
        self._lines: list[str] = []
        self._columns: dict[_Key, array.array[float]] = {}
        self._outcomes: dict[str, bytearray] = {}
        self._codes: dict[str, int] = {}
        self._recorded = 0
        self._entries: dict[int, dict[str, Mapping[str, Any]]] = {}
        self._generation = 0
        self._sent = 0

    def take(self, line: str) -> None:
        """Take a line of the history. It replaces its round and all after it, see `round_history.read`.

        A line that is not a record is skipped.
        """
        try:
            record = round_history.from_line(line)
        except ValueError:
            return
        self._recorded = record.round
        self._store(record, line)

    def take_metrics(self, metrics: Iterable[Mapping[str, Any]]) -> None:
        """Take a status's entries, {"round", "phase", "values"}, for rounds that the history lacks."""
        for entry in metrics:
            self._entries.setdefault(int(entry["round"]), {})[str(entry["phase"])] = entry["values"]
        for number in [number for number in self._entries if number <= self._recorded]:
            del self._entries[number]
        for number in sorted(self._entries):
            phases = {
                phase: round_history.Phase(metrics={name: _number(value) for name, value in values.items()})
                for phase, values in self._entries[number].items()
            }
            record = round_history.Round(number, phases=phases)
            self._store(record, round_history.to_line(record))

    def _store(self, record: round_history.Round, line: str) -> None:
        row = bisect.bisect_left(self._rounds, record.round)
        if row < len(self._rounds) and self._lines[row] == line:
            return
        self.version += 1
        del self._rounds[row:], self._changed[row:], self._lines[row:], self.times[row:]
        while self.missed and self.missed[-1].round >= record.round:
            self.missed.pop()
        for column in self._columns.values():
            del column[row:]
        for outcomes in self._outcomes.values():
            del outcomes[row:]
        self._rounds.append(record.round)
        self._changed.append(self.version)
        self._lines.append(line)
        self.times.append(usage.measure_round(record))
        self.missed += failure_cards.list_missed(record)
        self._fill(row, record)

    def _fill(self, row: int, record: round_history.Round) -> None:
        sent = 0
        spent: dict[str, float] = {}
        moved: dict[str, int] = {}
        for phase, content in record.phases.items():
            for name, value in content.metrics.items():
                self._put(f"{phase}/{name}", "", row, value)
            for cluster, reply in content.clusters.items():
                for name, value in reply.metrics.items():
                    self._put(f"{phase}/{name}", cluster, row, value)
                self._put(_WEIGHTS + phase, cluster, row, same_clusters.weight(reply))
                if reply.drift is not None:
                    self._put(DRIFT, cluster, row, reply.drift)
                if reply.seconds is not None:
                    spent[cluster] = spent.get(cluster, 0.0) + reply.seconds
                moved[cluster] = moved.get(cluster, 0) + reply.bytes_sent + reply.bytes_received
                self._put_outcome(cluster, row, reply.outcome)
        if record.seconds is not None:
            self._put(SECONDS, "", row, record.seconds)
        for cluster, seconds in spent.items():
            self._put(SECONDS, cluster, row, seconds)
        for cluster, number in moved.items():
            self._put(BYTES, cluster, row, number)
            sent += number
        if moved:
            self._put(BYTES, "", row, sent)

    def _put(self, series: str, cluster: str, row: int, value: float) -> None:
        column = self._columns.get((series, cluster))
        if column is None:
            column = self._columns[series, cluster] = array.array("d")
        if len(column) <= row:
            column.extend([_NAN] * (row + 1 - len(column)))
        column[row] = value

    def _put_outcome(self, cluster: str, row: int, outcome: str) -> None:
        """Store an outcome, unless an earlier phase of the round has another one than `Reported`."""
        outcomes = self._outcomes.setdefault(cluster, bytearray())
        outcomes.extend(_ABSENT * (row + 1 - len(outcomes)))
        if outcomes[row] in (_ABSENT[0], self._code(round_history.REPORTED)):
            outcomes[row] = self._code(outcome)

    def _code(self, outcome: str) -> int:
        """Return the letter for an outcome. Beyond 60 outcomes, which no training has, the last is shared."""
        return self._codes.setdefault(outcome, _CODES[min(len(self._codes), len(_CODES) - 1)])

    def names(self) -> list[str]:
        """Return the names of the series to show, those of the app first."""
        names = {series for series, _ in self._columns if not series.startswith(_WEIGHTS)}
        names = {series for series in names if not app_metrics.is_auxiliary(series)}
        return sorted(names, key=lambda series: ("/" not in series, series))

    def line(self, number: int) -> str:
        """Return a round as a line of its history; empty if there is none."""
        row = bisect.bisect_left(self._rounds, number)
        return self._lines[row] if row < len(self._rounds) and self._rounds[row] == number else ""

    def series(self, name: str, after: int) -> dict[str, Any]:
        """Return a series for the rounds that have changed after a version, with null for missing values.

        generation: if it differs from the last answer, the page asks again from version 0.
        Shapes: `all` and each entry of `clusters` are as long as `rounds`. `changes` covers all rounds.
        """
        rows = self._since(after)
        columns = {cluster: column for (series, cluster), column in self._columns.items() if series == name}
        return {
            "version": self.version,
            "generation": self._current_generation(),
            "rounds": [self._rounds[row] for row in rows],
            "all": _values(columns.pop("", None), rows),
            "clusters": {cluster: _values(columns[cluster], rows) for cluster in sorted(columns)},
            "changes": self._changes(name),
        }

    def _changes(self, name: str) -> dict[str, Any] | None:
        weights = _WEIGHTS + name.partition("/")[0]
        clusters = sorted(cluster for series, cluster in self._columns if series == weights)
        changes = cluster_changes.of_columns(
            self._rounds, clusters, self._matrix(name, clusters), self._matrix(weights, clusters)
        )
        if changes is None:
            return None
        return {
            "marks": [{"round": number, "text": text} for number, text in changes.marks.items()],
            "steady": changes.steady,
            "label": changes.label,
            "values": _values(array.array("d", changes.values), range(len(self._rounds))),
            "areAllSteady": changes.are_all_steady,
        }

    def _matrix(self, series: str, clusters: Sequence[str]) -> cluster_changes.Matrix:
        matrix = np.full((len(clusters), len(self._rounds)), _NAN)
        for row, cluster in enumerate(clusters):
            column = self._columns.get((series, cluster), ())
            matrix[row, : len(column)] = column
        return matrix

    def result(self, name: str, kept_round: int | None) -> float | None:
        """Return a metric in the kept round if it has it, otherwise its newest value."""
        row = self._result_row(name, kept_round)
        return None if row is None else self._columns[name, ""][row]

    def _result_row(self, name: str, kept_round: int | None) -> int | None:
        column = self._columns.get((name, ""), array.array("d"))
        kept_row = bisect.bisect_left(self._rounds, kept_round or 0)
        if (
            kept_row < len(column)
            and self._rounds[kept_row] == kept_round
            and math.isfinite(column[kept_row])
        ):
            return kept_row
        return next((row for row in reversed(range(len(column))) if math.isfinite(column[row])), None)

    def classes(self, number: int | None, first_cluster: str) -> dict[str, Any]:
        """Return a round's metrics by class. number: None for the newest round of the history."""
        line = self.line(self._recorded if number is None else number)
        record = round_history.from_line(line) if line else round_history.Round(0)
        return {
            "round": record.round,
            **dataclasses.asdict(class_metrics.of_round(record.phases, first_cluster)),
        }

    def measurement(self, name: str, kept_round: int | None) -> tuple[int | None, round_history.Phase]:
        """Return the kept round if it has a metric, otherwise the newest that has it, and its phase."""
        row = self._result_row(name, kept_round)
        if row is None:
            return None, round_history.Phase()
        number = self._rounds[row]
        phases = round_history.from_line(self.line(number)).phases
        return number, phases.get(name.partition("/")[0], round_history.Phase())

    def outcomes(self, after: int) -> dict[str, Any]:
        """Return for each cluster one letter a round, and what the letters mean.

        The first reply of a round that did not count decides; `.` is a cluster that was not asked.
        """
        rows = self._since(after)
        return {
            "version": self.version,
            "generation": self._current_generation(),
            "rounds": [self._rounds[row] for row in rows],
            "meaning": {chr(code): outcome for outcome, code in self._codes.items()},
            "clusters": {
                cluster: _letters(outcomes, rows) for cluster, outcomes in sorted(self._outcomes.items())
            },
        }

    def _current_generation(self) -> int:
        """Return a number that changes when rounds were removed that a page may have."""
        last = self._rounds[-1] if self._rounds else 0
        self._generation += last < self._sent
        self._sent = last
        return self._generation

    def _since(self, version: int) -> Sequence[int]:
        if version <= 0:
            return range(len(self._rounds))
        return [row for row, changed in enumerate(self._changed) if changed > version]


def all_metrics(tables: Sequence[RoundTable], kept_rounds: Sequence[int | None]) -> list[dict[str, Any]]:
    """Return each metric with one value for each training. Metrics with nested names come last."""
    names = {name for table in tables for name in table.names() if "/" in name}
    return [
        {
            "name": name,
            "values": [table.result(name, number) for table, number in zip(tables, kept_rounds, strict=True)],
        }
        for name in sorted(names, key=lambda name: (name.count("/"), name))
    ]


def side_by_side(
    tables: Sequence[RoundTable],
    kept_rounds: Sequence[int | None],
    partitions: Sequence[dict[str, object] | None],
    name: str,
) -> dict[str, Any]:
    """Return which round stands for each training in a series.

    If different clusters measured these rounds, `shared` has the values on those that are in all of them.
    """
    measured = [table.measurement(name, number) for table, number in zip(tables, kept_rounds, strict=True)]
    phases, metric = [phase for _, phase in measured], name.partition("/")[2]
    differ = same_clusters.differ(phases, metric)
    partitions_differ = same_clusters.have_other_rows(partitions)
    shared = same_clusters.shared(phases, metric) if differ and not partitions_differ else None
    return {
        "keptRounds": list(kept_rounds),
        "rounds": [number for number, _ in measured],
        "clustersDiffer": differ,
        "partitionsDiffer": partitions_differ,
        "shared": None if shared is None else dataclasses.asdict(shared),
    }


def _number(value: Any) -> float:
    return _NAN if value is None else float(value)


def _values(column: array.array[float] | None, rows: Sequence[int]) -> list[float | None]:
    """Return exact values, with null for NaN. The page rounds them, and rounding twice changes digits."""
    stored = () if column is None else column
    return [stored[row] if row < len(stored) and math.isfinite(stored[row]) else None for row in rows]


def _letters(outcomes: bytearray, rows: Sequence[int]) -> str:
    length = len(outcomes)
    return bytes([outcomes[row] if row < length else _ABSENT[0] for row in rows]).decode()
