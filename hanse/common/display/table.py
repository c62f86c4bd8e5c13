"""Renders the table of a training and its edges, in the size of the terminal.

The important parts must fit on a small screen, with any number of edges and long messages. `view` decides
which status is drawn, and when.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Iterator, Sequence

from rich.console import Console, ConsoleOptions, RenderableType
from rich.table import Table
from rich.text import Text

from coordinator.models import training_status
from federation.api import sentences
from federation.api.statuses import failure_text
from federation.api.statuses.reasons import ClusterState, TrainingPhase
from federation.api.training import ClusterStatus, ClusterTransfer

_ENDED = {"state": "Ended", "message": "It participated until the training failed."}

_STATE_STYLES = {
    "Training": "cyan",
    "Reported": "green",
    "Ready": "green",
    "Completed": "bold green",
    "Refused": "red",
    "Failed": "bold red",
    "Lost": "yellow",
    "Left": "yellow",
    "Waiting": "yellow",
}
_SENTENCE_LINES = 3
"""The most lines of a sentence above the table. Some sentences name every edge."""

_OBSTACLE_LINES = 6
"""The same for the reason of a wait, whose next step comes last."""

_FIGURES = {"round": 5, "examples": 8, "up": 8, "down": 8}
"""Columns with numbers. Their widths are fixed, so that the table does not move when numbers change."""

_STATE_WIDTH = 9
_GAP = 2
_WHY_WIDTH = 16
"""If the reasons get fewer columns than this, the last numeric columns are omitted."""


def render(status: training_status.Status, note: str = "") -> RenderableType:
    """Return the training's status: round, metrics and times, a note, and as many edges as fit."""
    return _Picture(status, note)


@dataclasses.dataclass(frozen=True)
class _Picture:
    """A status that is rendered for the terminal's current size."""

    status: training_status.Status
    note: str

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterator[RenderableType]:
        width = options.max_width
        head = [
            line
            for text, most in (*_head(self.status), *([(Text(self.note), 1)] if self.note else []))
            for line in _at_most(most, list(text.wrap(console, width)), width)
        ]
        yield from head
        clusters = list_shown_clusters(self.status)
        if not clusters:
            return
        if self.status.phase == TrainingPhase.FAILED:
            clusters = [cluster.model_copy(update={"message": None}) for cluster in clusters]
        longest_name = max(len(name) for name in ("edge", *(cluster.name for cluster in clusters)))
        room = options.max_height - len(head) - 2  # for the titles, and for the last note above the table
        if len(clusters) > room:
            fitting = max(room - 1, 0)
            clusters = sorted(clusters, key=_urgency)
            yield _table(clusters[:fitting], longest_name, width)[0]
            yield _others(clusters[fitting:])
            return
        table, why_width = _table(clusters, longest_name, width)
        yield table
        if self.status.phase in (TrainingPhase.COMPLETED, TrainingPhase.FAILED):
            return  # the summary follows, with the whole messages
        room -= len(clusters)
        transfers = [(cluster.name, cluster.transfer) for cluster in clusters if cluster.transfer]
        for cause in failure_text.of_clusters(sorted(clusters, key=_urgency)):
            if cause.reason and len(cause.location) + max(map(len, cause.errors)) > why_width:
                lines = Text(cause.line(), style="dim").wrap(console, width)
                if len(lines) <= room:
                    yield from lines
                    room -= len(lines)
        for name, transfer in transfers[:room]:  # the last column is too narrow for them
            line = f"{name} {_progress(transfer)}"
            yield Text(line, style="dim", no_wrap=True, overflow="ellipsis")


def list_shown_clusters(status: training_status.Status) -> list[ClusterStatus]:
    """Return the clusters for people. In a failed training, `Completed` would read like a success."""
    if status.phase != TrainingPhase.FAILED:
        return list(status.clusters)
    return [
        cluster.model_copy(update=_ENDED) if cluster.state == ClusterState.COMPLETED else cluster
        for cluster in status.clusters
    ]


def _head(status: training_status.Status) -> Iterator[tuple[Text, int]]:
    """Yield the most important texts, each with its maximum number of lines: phase, round and what the
    training waits for; metrics; differences after a crash; times.
    """
    current, total = status.current_round, training_status.total_rounds(status)
    headline = Text()
    headline.append(training_status.phase(status), style="bold")
    if current:
        headline.append(f"  round {current}{f' of {total}' if total else ''}")
    message = training_status.message(status)
    if message and status.phase != TrainingPhase.FAILED:  # the summary follows
        prefix = f"Round {current}, "
        headline.append(
            f"  {message.removeprefix(prefix)}", style="yellow" if training_status.obstacle(status) else "dim"
        )
    # The message about a round changes constantly, and the table already shows which edges have not replied.
    in_round = training_status.explanation(status).reason == "RoundInProgress"
    sentence_lines = _OBSTACLE_LINES if training_status.obstacle(status) else _SENTENCE_LINES
    yield headline, 1 if in_round else sentence_lines
    deciding = training_status.summary_metric(status)
    metrics = training_status.metrics(status, deciding)
    if metrics:
        yield Text(f"round {metrics['round']}: {training_status.describe_entry(metrics, deciding)}"), 1
    if status.privacy is not None:
        yield Text(status.privacy.message), _SENTENCE_LINES
    warnings = (
        training_status.diverged(status),
        training_status.unevaluated(status),
        training_status.unused_clusters(status),
        *training_status.list_warnings(status),
    )
    for warning in filter(None, warnings):
        yield Text(warning, style="yellow"), _SENTENCE_LINES
    if seconds := training_status.phase_seconds(status):
        times = ", ".join(f"{name} {value:.2f} s" for name, value in seconds.items())
        yield Text(f"time: {times}", style="dim"), 1


def _at_most(most: int, lines: list[Text], width: int) -> list[Text]:
    """Return the first `most` lines. If some are omitted, the last one ends with an ellipsis."""
    if len(lines) <= most:
        return lines
    overflow = lines[most - 1 :]
    for line in overflow:
        line.rstrip()
    last = Text(" ").join(overflow)
    last.truncate(width, overflow="ellipsis")
    return [*lines[: most - 1], last]


def _table(clusters: Sequence[ClusterStatus], longest_name: int, width: int) -> tuple[Table, int]:
    """Return one row for each cluster, and the width of the last column, which shows the reason."""
    name_width = min(longest_name, width // 3)
    figures = dict(_FIGURES)

    def left() -> int:
        return width - name_width - _STATE_WIDTH - 2 * _GAP - sum(size + _GAP for size in figures.values())

    while figures and left() < _WHY_WIDTH:
        figures.popitem()
    why_width = max(left(), 1)
    table = Table(box=None, padding=(0, _GAP, 0, 0), pad_edge=False)
    table.add_column("edge", width=name_width, no_wrap=True)
    table.add_column("state", width=_STATE_WIDTH, no_wrap=True)
    for title, size in figures.items():
        table.add_column(title, width=size, no_wrap=True, justify="right")
    table.add_column("why", width=why_width, no_wrap=True)
    for cluster in clusters:
        cells = {
            "round": "" if cluster.round is None else str(cluster.round),
            "examples": "" if cluster.examples is None else str(cluster.examples),
            "up": sentences.size(cluster.bytes_up or 0),
            "down": sentences.size(cluster.bytes_down or 0),
        }
        table.add_row(
            cluster.name,
            Text(cluster.state, style=_STATE_STYLES.get(cluster.state, "")),
            *(cells[title] for title in figures),
            Text(_why(cluster), style="dim"),
        )
    return table, why_width


def _why(cluster: ClusterStatus) -> str:
    """Return the first line of a cluster's message; empty for a cluster that took part until the end."""
    if cluster.state == ClusterState.COMPLETED and not cluster.reason:
        return ""
    if (transfer := cluster.transfer) and not cluster.reason:
        return f"{transfer.direction.lower()} {transfer.done_bytes / max(transfer.total_bytes, 1):.0%}"
    return (cluster.message or cluster.reason or "").partition("\n")[0]


def _progress(transfer: ClusterTransfer) -> str:
    """Return `uploads 4.0 MB of 20.0 MB at 2.0 MB/s, 8 s left`."""
    done, total = sentences.size(transfer.done_bytes), sentences.size(transfer.total_bytes)
    text = f"{transfer.direction.lower()}s {done} of {total}"
    if (seconds := transfer.seconds_left) is None:
        return text
    time_left = f"{seconds} s" if seconds < 120 else f"{seconds / 60:.0f} min"
    return f"{text} at {sentences.size(transfer.bytes_per_second or 0)}/s, {time_left} left"


def _urgency(cluster: ClusterStatus) -> int:
    """Return the order in which edges are shown if not all fit: first those with a reason, then active ones,
    then excluded ones.
    """
    if cluster.state == ClusterState.EXCLUDED:
        return 2
    return 0 if cluster.reason or cluster.transfer else 1


def _others(clusters: Sequence[ClusterStatus]) -> Text:
    """Return `and 7 more: 5 training, 2 reported`."""
    states = collections.Counter(cluster.state.lower() for cluster in clusters).most_common()
    return Text(f"and {len(clusters)} more: {', '.join(f'{number} {state}' for state, number in states)}")
