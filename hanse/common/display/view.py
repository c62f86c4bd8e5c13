"""Shows the progress of a simulation.

In a terminal, one table is redrawn in place. Elsewhere, each step is one line. The view uses only the
training's status, as `kubectl get -o yaml` shows it.
"""

from __future__ import annotations

import contextlib
import functools
import time
from collections.abc import Callable, Iterator
from typing import Protocol

from rich.console import Console, RenderableType
from rich.live import Live
from rich.text import Text

from coordinator.models import training_status
from coordinator.models.training_status import Status
from federation.api import sentences
from federation.api.statuses import reasons
from federation.api.statuses.reasons import TrainingPhase
from federation.api.training import ClusterStatus
from hanse.common.display import edge_lines, failure_report, table

FIRST_REPORT_SECONDS = 30.0
"""How long a round takes before plain lines mention it."""

PROGRESS_SECONDS = 5.0
"""The time between two lines about one long step."""

OUTPUT_LOST = (OSError, SystemExit)
"""What rich raises if the terminal is closed, or if Ctrl-C has also ended the reader of a pipe."""

_MOST_FETCHING = 3

_BEFORE_ROUNDS = frozenset({"Pending", "Waiting", "Preparing"})


def at_intervals(show: Callable[[str], None]) -> Callable[[str], None]:
    """Return a function that shows a line of progress, but not in the first seconds and not too often."""
    due_at = time.monotonic() + PROGRESS_SECONDS

    def show_if_due(text: str) -> None:
        nonlocal due_at
        if time.monotonic() >= due_at:
            due_at = time.monotonic() + PROGRESS_SECONDS
            show(text)

    return show_if_due


class View:
    """Shows a simulation's progress."""

    def start(self, text: str) -> None:
        """Show a step of the start."""

    def status(self, status: Status) -> None:
        """Show the training's status. Called after every change."""

    def resume(self) -> None:
        """Show that an unfinished run continues. Only its later statuses know the round."""
        self.start("resuming")

    def show_slow_edges(self) -> None:
        """Show the edges that are still not training."""

    def note(self, text: str) -> None:
        """Show an external event, such as a drill."""

    def waits(self, seconds: float, line: str) -> None:
        """Show how long the start or the current round already takes, and a client's last line."""

    @contextlib.contextmanager
    def hidden(self) -> Iterator[None]:
        """Draw nothing by itself during the block, in which another program uses the terminal."""
        yield

    def close(self) -> None:
        """Called at the end."""


class Pausable(View):
    """Passes everything on to a view. During a pause, it holds it back."""

    def __init__(self, display: View) -> None:
        self._display = display
        self._is_paused = False
        self._statuses: list[Status] = []
        self._notes: list[str] = []

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self._is_paused = True
        try:
            with self._display.hidden():
                yield
        finally:
            self._is_paused = False
            self.show_notes()
            statuses, self._statuses = self._statuses, []
            for status in statuses:
                self._display.status(status)

    def show_notes(self) -> None:
        """Show the notes that were held back."""
        notes, self._notes = self._notes, []
        for text in notes:
            self._display.note(text)

    def start(self, text: str) -> None:
        if not self._is_paused:
            self._display.start(text)

    def status(self, status: Status) -> None:
        if self._is_paused:
            self._statuses.append(status)
        else:
            self._display.status(status)

    def resume(self) -> None:
        self._display.resume()

    def note(self, text: str) -> None:
        self._notes.append(text)
        if not self._is_paused:
            self.show_notes()

    def waits(self, seconds: float, line: str) -> None:
        if not self._is_paused:
            self._display.waits(seconds, line)

    def close(self) -> None:
        self._display.close()


class Silent(View):
    """Shows nothing, for `-o json`."""


class Lines(View):
    """Prints one line for each step, for pipes, files and CI logs. is_verbose: and for each edge."""

    def __init__(self, console: Console, *, starts_edges: bool = True, is_verbose: bool = False) -> None:
        self._console = console
        self._arrivals = _Arrivals(starts_edges)
        self._edges = edge_lines.EdgeLines(is_verbose=is_verbose)
        self._clusters: list[ClusterStatus] = []
        self._is_resuming = self._replay_is_announced = False
        self._obstacle = ""
        self._errors: set[str] = set()
        self._round: tuple[int, str] = (0, "")
        self._mentioned_round = 0
        self._diverged = ""
        self._warnings: dict[tuple[str, str], tuple[int, str]] = {}
        """By condition and reason: the round in which it was last printed, and its text."""
        self._reported_seconds = 0.0
        self._status = Status()
        self._show_packages = at_intervals(self.start)

    def start(self, text: str) -> None:
        self._console.print(text, highlight=False, markup=False, emoji=False, soft_wrap=True)

    def status(self, status: Status) -> None:
        """Print what has changed since the last status: clusters, finished rounds, and why it waits."""
        self._clusters = table.list_shown_clusters(self._arrivals.with_starting(status))
        is_over = status.phase in training_status.FINAL_PHASES
        if self._is_resuming and status.current_round:
            self._is_resuming = False
            self.start(f"resuming in round {status.current_round}")
            self._round = (status.current_round, "")  # the run has printed the earlier rounds before
            self._replay_is_announced = True
        if is_over:
            self._print_rounds(status)
        is_idle = is_over or status.phase == TrainingPhase.SUSPENDED
        message_of = functools.partial(self._new_message, status=status)
        for line in self._edges.describe_changes(self._clusters, message_of, is_idle=is_idle):
            self.start(line)
        if (steps := _package_steps(status)) and steps != _package_steps(self._status):
            self._show_packages(" ".join(steps))
        if not is_over:
            self._print_rounds(status)
        self._print_warnings(status)
        if (divergence := training_status.diverged(status)) != self._diverged:
            self.start(divergence.removeprefix(self._diverged).strip())
            self._diverged = divergence
        self._print_obstacle(status)
        self._status = status

    def resume(self) -> None:
        self._is_resuming = True

    def show_slow_edges(self) -> None:
        for line in self._edges.describe_slow_edges(self._clusters):
            self.start(line)

    def _print_obstacle(self, status: Status) -> None:
        obstacle = training_status.obstacle(status)
        if self._replay_is_announced and _is_replaying(status):
            obstacle = ""
        elif status.current_round > self._status.current_round > 0:
            self._replay_is_announced = False
        if obstacle and obstacle != self._obstacle:
            self.start(f"{obstacle}: {training_status.message(status)}")
        elif self._obstacle and not obstacle and status.phase == TrainingPhase.RUNNING:
            self.start("the training continues")
        self._obstacle = obstacle

    def _print_warnings(self, status: Status) -> None:
        """Print new warnings. Their figures may change in each round, so changes get ever fewer lines."""
        if status.phase != TrainingPhase.RUNNING:
            return
        for warning in map(status.condition, training_status.WARNINGS):
            number, message = self._warnings.get((warning.type, warning.reason), (0, ""))
            if warning.message != message and status.current_round >= 2 * number:
                self._warnings[warning.type, warning.reason] = status.current_round, warning.message
                self.start(f"{warning.reason}: {warning.message}")

    def _print_rounds(self, status: Status) -> None:
        total, deciding = training_status.total_rounds(status), training_status.summary_metric(status)
        of_total = f" of {total}" if total else ""
        evaluations = [entry for entry in status.metrics if entry.phase != "Train"]
        for entry in evaluations:
            if (key := (entry.round, entry.phase)) > self._round:
                self._print_skipped_rounds(status, entry.round, of_total)
                self._round = key
                figures = training_status.describe_entry(training_status.numbers(entry), deciding)
                self._print_round(status, f"round {entry.round}{of_total}: {figures}")
        finished = status.current_round - 1
        if not evaluations and 0 < self._status.current_round <= finished:
            self._print_round(status, _describe_done(self._status.current_round, finished, of_total))
            self._mentioned_round = finished

    def _print_skipped_rounds(self, status: Status, next_round: int, of_total: str) -> None:
        """A status has only the last few metrics, so fast rounds can come and go between two statuses."""
        first = max(self._mentioned_round, self._round[0]) + 1
        in_status = {entry.round for entry in status.metrics}
        skipped = [number for number in range(first, next_round) if number not in in_status]
        if skipped and self._status.phase:  # a watch that begins in the middle has skipped nothing
            done = _describe_done(skipped[0], skipped[-1], of_total)
            self._print_round(status, f"{done}; `hanse trainings rounds RUN` shows each")

    def _print_round(self, status: Status, line: str) -> None:
        if status.phase == TrainingPhase.RUNNING and not _is_replaying(status):
            self.show_slow_edges()  # they have missed this round
        self.start(line)

    def _new_message(self, cluster: ClusterStatus, status: Status) -> str:
        """Return a cluster's sentence. An error is printed once, and not directly before the summary."""
        message = cluster.message or ""
        if not failure_report.has_failed(cluster):
            return message.removeprefix(sentences.PARTICIPATED).lstrip()
        error = message.partition("\n")[0]
        if error in self._errors or status.phase in (TrainingPhase.FAILED, TrainingPhase.COMPLETED):
            return ""
        self._errors.add(error)
        return error

    def note(self, text: str) -> None:
        self.start(text)

    def waits(self, seconds: float, line: str) -> None:
        """Print a line after half a minute, and again when the round has taken twice as long."""
        if seconds < self._reported_seconds:  # of an earlier round
            self._reported_seconds = 0.0
        if seconds >= max(FIRST_REPORT_SECONDS, 2 * self._reported_seconds):
            self._reported_seconds = seconds
            self.show_slow_edges()
            cause = training_status.message(self._status).rstrip(".")
            self.start(_long_wait(self._status, seconds, cause, line))


class Screen(Protocol):
    """A place whose content is replaced: the last lines of a terminal, or the output of a notebook's cell."""

    def update(self, renderable: RenderableType) -> None: ...

    def stop(self) -> None: ...


class LiveTable(View):
    """A table that is redrawn in place."""

    def __init__(self, console: Console, *, starts_edges: bool = True, screen: Screen | None = None) -> None:
        """Start drawing on the screen (default: the console's terminal). starts_edges: see `for_console`."""
        self._arrivals = _Arrivals(starts_edges)
        self._status = Status()
        self._console = console
        self._live = self._started_live(Text("starting")) if screen is None else screen

    def _started_live(self, content: RenderableType) -> Screen:
        live = Live(content, console=self._console, refresh_per_second=10, transient=False)
        live.start()
        return live

    @contextlib.contextmanager
    def hidden(self) -> Iterator[None]:
        """Erase the table, and draw it again below what the block has written."""
        self._live.update(Text(""))
        self._live.stop()
        try:
            yield
        finally:
            self._live = self._started_live(table.render(self._status))

    def start(self, text: str) -> None:
        """Show a step of the start until the first status arrives."""
        self._live.update(Text(text, style="dim"))

    def status(self, status: Status) -> None:
        self._status = self._arrivals.with_starting(status)
        self._live.update(table.render(self._status))

    def waits(self, seconds: float, line: str) -> None:
        """Show it above the table until the next change."""
        self._live.update(table.render(self._status, _long_wait(self._status, seconds, line)))

    def note(self, text: str) -> None:
        """Print a note above the table, where it remains."""
        self._console.print(text, highlight=False, markup=False, emoji=False)

    def close(self) -> None:
        """Leave the last table on the screen."""
        with contextlib.suppress(*OUTPUT_LOST):
            self._live.stop()


def for_console(console: Console, *, starts_edges: bool = True, is_verbose: bool = False) -> View:
    """Return a live table for a terminal, otherwise plain lines.

    starts_edges: the same command starts the edges, so an edge that has never connected is still starting.
        Otherwise its administrator must act, and the reason is shown.
    is_verbose: plain lines show each step of each edge.
    """
    if console.is_terminal:
        return LiveTable(console, starts_edges=starts_edges)
    return Lines(console, starts_edges=starts_edges, is_verbose=is_verbose)


def _describe_done(first: int, last: int, of_total: str) -> str:
    if first == last:
        return f"round {last}{of_total} is done"
    return f"rounds {first} to {last}{of_total} are done"


def _is_replaying(status: Status) -> bool:
    return training_status.obstacle(status) == reasons.TrainingReason.RESUMING


def _package_steps(status: Status) -> list[str]:
    """Return how far the hub and the first edges are with an app's packages."""
    is_unpacking = training_status.explanation(status).reason == reasons.TrainingReason.UNPACKING_PACKAGES
    of_hub = [training_status.message(status)] if is_unpacking else []
    fetching = [entry for entry in status.clusters if entry.reason == "FetchingPackages"]
    return [*of_hub, *(f"{entry.name}: {entry.message or ''}" for entry in fetching[:_MOST_FETCHING])]


def _long_wait(status: Status, seconds: float, *details: str) -> str:
    minutes, remainder = divmod(int(seconds), 60)
    duration = f"{minutes} min {remainder} s" if minutes else f"{remainder} s"
    subject = "the start" if status.phase in _BEFORE_ROUNDS else "this round"
    return "; ".join([f"{subject} has taken {duration}", *filter(None, details)])


class _Arrivals:
    """Distinguishes edges that have not connected yet from disconnected ones. A status calls both
    `NotConnected`.
    """

    def __init__(self, starts_edges: bool) -> None:
        self._starts_edges = starts_edges
        self._connected: set[str] = set()

    def with_starting(self, status: Status) -> Status:
        """Return the status with edges that have not connected yet as Starting, until the first
        round begins.
        """
        self._connected |= {cluster.name for cluster in status.clusters if cluster.reason != "NotConnected"}
        if not self._starts_edges or training_status.phase(status) not in _BEFORE_ROUNDS:
            return status
        starting = {"state": edge_lines.STARTING, "message": "not joined yet"}
        clusters = tuple(
            cluster
            if cluster.name in self._connected
            else ClusterStatus.model_validate({"name": cluster.name, **starting})
            for cluster in status.clusters
        )
        return status.model_copy(update={"clusters": clusters})
