"""The state of a training's aggregator, and whether and when a crashed one is restarted. Pure.

A training resumes from its journal, so a crash costs seconds and is not a failure. After
`spec.server.maximumRestarts` crashes in the same round the training fails, and its status describes how the
aggregator ended. Four cases do not count as a crash: the aggregator could not use its journal's disk, or has
to continue from a spare snapshot, and reported either by its exit status; it was not started at all, for
example because a quota was full; or the node or the cluster ended it (a drain, an eviction, a lost node).
After a stable run, earlier crashes are forgotten.

For the planner, an aggregator that has crashed and may be restarted counts as recovering, and so does one
that was taken over and has not connected yet.
"""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from coordinator.aggregator import final_report
from coordinator.operator.planning import older_aggregators, prerequisites, snapshot
from federation.api import training as training_api
from federation.api.statuses import reasons
from federation.system import backoff

if TYPE_CHECKING:
    import asyncio

RECONNECT_SECONDS = 60.0
"""How long the status waits for an aggregator that was taken over. It reconnects within seconds."""

REPLACE_SECONDS = 600.0
"""After how long without a connection an aggregator that was taken over is replaced."""

RENEWAL_SECONDS = 600.0
"""How often an aggregator whose pod waits gets a new certificate. A running one renews its own."""

FIRST_DELAY_SECONDS = 0.5
LONGEST_DELAY_SECONDS = 60.0

NOT_NOW_SECONDS = 20.0
"""The delay between two attempts while the journal's disk or another process blocks the start."""

REFUSED_SECONDS = 5.0
"""The first delay after a rejected start. Each further rejection doubles it. Most causes disappear within
seconds.
"""

STABLE_SECONDS = 600.0
"""After a run of this length earlier crashes no longer count, as with clients."""

_NOT_NOW = {
    final_report.NO_ROOM: snapshot.Problem(
        reasons.TrainingReason.STORAGE_FULL,
        "The disk of the training's journal is full, so its aggregator cannot start. Remove files there or "
        "make the volume larger. Hanse retries every 20 seconds.",
    ),
    final_report.NO_PACKAGES: snapshot.Problem(
        reasons.TrainingReason.PACKAGES_MISSING,
        "The app's packages and files are not ready at the hub. `hanse apply` with the app's directory "
        "uploads what is missing. Hanse retries every 20 seconds.",
    ),
    final_report.HELD: snapshot.Problem(
        reasons.TrainingReason.AGGREGATOR_LOST,
        "Another aggregator of this training still writes its journal, perhaps on a disconnected node. End "
        "it. Hanse retries every 20 seconds.",
    ),
    final_report.DAMAGED: snapshot.Problem(
        reasons.TrainingReason.JOURNAL_DAMAGED,
        "The training's journal is damaged, so the training cannot resume. Its files are unchanged. "
        "Restore them all from one backup while the training is suspended. Or delete the training and "
        "create it again, with spec.model.from to start from a stored model.",
    ),
    final_report.OTHER_APP: snapshot.Problem(
        reasons.TrainingReason.JOURNAL_OF_ANOTHER_APP,
        "The training's journal belongs to another app than the current one, and without it the training "
        "would restart at its first round. Restore the app that the training began with in its source "
        "to resume, or delete the training and create it again. Hanse retries every 20 seconds.",
    ),
    final_report.UNREADABLE: snapshot.Problem(
        reasons.TrainingReason.STORAGE_UNAVAILABLE,
        "The training's journal cannot be opened: its disk fails to read it, or a later version of Hanse "
        "wrote it. Repair the volume, or install that version again, to resume. Hanse retries every 20 "
        "seconds.",
    ),
    final_report.REFUSED: snapshot.Problem(
        reasons.TrainingReason.AGGREGATOR_LOST,
        "The hub refused the training's aggregator, which then ended. Its journal is complete. Hanse starts "
        "another one, every 20 seconds if necessary, which resumes from there.",
    ),
    final_report.BROKEN: snapshot.Problem(
        reasons.TrainingReason.STORAGE_UNAVAILABLE,
        "The disk of the training's journal failed, and its aggregator ended. Hanse starts another one, "
        "every 20 seconds if necessary, which resumes where the journal ends. If the disk fails again, "
        "repair the volume.",
    ),
}

JOURNAL_GONE = final_report.build(
    reasons.TrainingReason.JOURNAL_GONE,
    "The retry cannot resume, because the journal's updates are gone, as after the loss of its volume. "
    "Nothing was trained or deleted. To continue from a stored model, name its URL in spec.model.from of "
    "another training.",
)


def refused(why: str, before: snapshot.Exit | None = None, *, begun: bool = True) -> snapshot.Exit:
    """Return the end of an aggregator that could not be started but may be started later.

    before: how the previous one ended, possibly in the same way.
    begun: whether the training has started.
    """
    goes_on = " and the training resumes where its journal ends" if begun else ""
    sentence = (
        f"The training's aggregator is not started: {why.rstrip('.')}. The hub tries again at least once a "
        f"minute{goes_on}."
    )
    reason = reasons.TrainingReason.AGGREGATOR_LOST if begun else reasons.TrainingReason.STARTING
    times = 1 if before is None else before.refused + 1
    return snapshot.Exit(
        f"it could not be started, {why}", not_now=snapshot.Problem(reason, sentence), refused=times
    )


def not_now(exit_status: int | None, why: str = "") -> snapshot.Problem | None:
    """Return why an aggregator with this exit status could not run now; None for other exit statuses.

    why: the details that the aggregator reported, if any.
    """
    obstacle = None if exit_status is None else _NOT_NOW.get(exit_status)
    if obstacle is None or not why:
        return obstacle
    return dataclasses.replace(obstacle, message=f"{obstacle.message} It said: {why.rstrip('.')}.")


@dataclasses.dataclass(frozen=True)
class Restarts:
    """How often an aggregator was restarted after crashes in one round, the last one with a crash.

    disrupted: how often it was restarted after its cluster had ended it, in any round. That only makes the
        delays longer.
    """

    count: int = 0
    round: int = 0
    disrupted: int = 0

    @property
    def any(self) -> bool:
        return self.count > 0 or self.disrupted > 0

    def in_round(self, number: int) -> int:
        """Return how often it was restarted in this round."""
        return self.count if number <= self.round else 0

    def another(self, number: int, died: snapshot.Exit) -> Restarts:
        """Return the counts after another restart in this round. died: how the previous aggregator ended."""
        if died.not_now is not None:
            return self
        if died.disrupted:
            return dataclasses.replace(self, disrupted=self.disrupted + 1)
        return Restarts(self.in_round(number) + 1, number, self.disrupted)

    def after(self, ran_seconds: float) -> Restarts:
        """Return the crashes that still count after an aggregator has run for this time."""
        return Restarts() if ran_seconds >= STABLE_SECONDS else self


@dataclasses.dataclass
class Process:
    """One aggregator, from the decision to start it until all of its objects are deleted.

    began_at: when it was last started, in Unix seconds. If it waits for a node, its start is when it gets
        one.
    ended_at: when `exit` was detected, in Unix seconds.
    waiting: why it is not running yet, if the runtime reports that.
    ran: whether an aggregator of the training was ever started. If the first one cannot be started, the
        training fails.
    adopted_at: when it was taken over from an earlier coordinator, in Unix seconds.
    """

    uid: str
    exit: snapshot.Exit | None = None
    began_at: float = 0.0
    ended_at: float = 0.0
    waiting: snapshot.Problem | None = None
    restarts: Restarts = dataclasses.field(default_factory=Restarts)
    start_problem: snapshot.Problem | None = None
    """Why it could not start or continue at its last start."""
    ran: bool = False
    terminating: asyncio.Task[None] | None = None
    suspended: bool = False
    adopted_at: float | None = None
    grace_seconds: float = 0.0
    """How many seconds it has to end before it is killed."""
    waited_seconds: float = 0.0
    """How many of these seconds are over."""
    launching: bool = False
    """Whether one is being started. An end that is reported meanwhile belongs to an earlier one."""
    queue_labels: Mapping[str, str] = dataclasses.field(default_factory=dict)
    server: training_api.Server | None = None
    """spec.server as its pod has it; None if that is unknown."""
    renew_at: float = 0.0

    def is_launched_for(self, training: snapshot.Training) -> bool:
        """Whether its pod is the one that the training would get now."""
        return (self.queue_labels, self.server) == (training.queue_labels, training.spec.server)

    @property
    def renewal_seconds(self) -> float:
        """The time between two renewals while it waits. A deleted claim must be created again soon."""
        lacks_volume = (
            self.waiting is not None and self.waiting.reason == reasons.ClusterReason.VOLUME_NOT_MOUNTED
        )
        return NOT_NOW_SECONDS if lacks_volume else RENEWAL_SECONDS

    @property
    def waits_for_quota(self) -> bool:
        return self.waiting is not None and self.waiting.reason == reasons.TrainingReason.WAITING_FOR_QUOTA

    @contextlib.contextmanager
    def launch(self) -> Iterator[None]:
        """Mark that it is being started, and that the objects of an earlier one are being deleted."""
        self.launching = True
        try:
            yield
        finally:
            self.launching = False

    @property
    def gone(self) -> bool:
        """Whether it was stopped and is completely removed."""
        return self.exit is not None and (self.terminating is None or self.terminating.done())


def restart_at(
    training: snapshot.Training, died: snapshot.Exit, died_at: float, restarts: Restarts, number: int
) -> float | None:
    """Return when the aggregator may be restarted, in Unix seconds; None if it may not.

    died: how it ended. One that reported the training's end has not crashed.
    died_at: when it ended, in Unix seconds.
    restarts: the earlier restarts.
    number: the current round.
    """
    is_halted = (training.spec.suspend or training.must_stop) and not training.owes_model
    if died.finished is not None or is_halted:
        return None
    if died.refused:
        return died_at + backoff.seconds(died.refused - 1, REFUSED_SECONDS, LONGEST_DELAY_SECONDS)
    if died.not_now is not None:
        return died_at + NOT_NOW_SECONDS
    deaths = restarts.in_round(number)
    if deaths >= training.spec.server.maximum_restarts and not died.disrupted:
        return None
    delay: float = FIRST_DELAY_SECONDS * 2 ** min(deaths + restarts.disrupted, 16)
    return died_at + min(delay, LONGEST_DELAY_SECONDS)


def lost(died: snapshot.Exit, round_number: int, *, is_confidential: bool) -> snapshot.Problem:
    """Return the message for the status until it is restarted."""
    if died.not_now is not None:
        return died.not_now
    how = died.description.rstrip(".")
    outcome = "begins at round 1, because it is confidential" if is_confidential else "resumes from there"
    return snapshot.Problem(
        reasons.TrainingReason.AGGREGATOR_LOST,
        f"The aggregator ended in round {round_number} ({how}). It is started again and {outcome}.",
    )


RESUMING = snapshot.Problem(
    reasons.TrainingReason.RESUMING, "The aggregator was started again and reads its journal."
)

DISCONNECTED = snapshot.Problem(
    reasons.TrainingReason.AGGREGATOR_LOST,
    "An earlier coordinator started the aggregator, which still runs and has not connected to this "
    "coordinator. If it does not connect within ten minutes, Hanse ends it and starts another one, which "
    "resumes where the journal ends.",
)


def observed(
    training: snapshot.Training,
    process: Process | None,
    left: final_report.Finished | None,
    reported: snapshot.Aggregator,
    *,
    has_reported: bool,
    now: float,
) -> snapshot.Aggregator:
    """Return the aggregator's state at one moment.

    process: the current process, if there is one.
    left: the training's end from the termination message of an ended process.
    reported: the reports of its session.
    has_reported: whether it has connected since its last start.
    now: Unix seconds.
    """
    if left is not None and reported.progress.finished is None:  # it could not report it
        reported = dataclasses.replace(
            reported, progress=dataclasses.replace(reported.progress, finished=left)
        )
    if process is None:
        return dataclasses.replace(
            reported, started=False, recovering=prerequisites.why_not_startable(training.app)
        )
    aggregator = dataclasses.replace(
        reported,
        started=True,
        began_at=process.began_at,
        # If it ended because of a suspension, this is not a failure, even if the suspension is over by now.
        exit=None if process.suspended else process.exit,
        waiting=process.waiting,
        recovering=None,
    )
    if process.exit is None:
        aggregator = _running(training, process, aggregator, has_reported=has_reported, now=now)
    else:
        aggregator = _ended(training, process, aggregator)
    refusal = older_aggregators.find_refusal(training, aggregator.version)
    if refusal is not None and aggregator.recovering is not None:
        return dataclasses.replace(aggregator, recovering=refusal)
    return aggregator


def _running(
    training: snapshot.Training,
    process: Process,
    aggregator: snapshot.Aggregator,
    *,
    has_reported: bool,
    now: float,
) -> snapshot.Aggregator:
    if process.waiting is not None:
        aggregator = dataclasses.replace(aggregator, renew_at=process.renew_at)
    if has_reported or process.waits_for_quota:
        return aggregator
    again = process.start_problem or (RESUMING if process.restarts.any else None)
    replaceable = process.waiting is None and prerequisites.why_not_startable(training.app) is None
    if process.adopted_at is None or not replaceable:
        return dataclasses.replace(aggregator, recovering=again)
    # Its certificate may have expired while no replica was the leader.
    silent = now >= process.began_at + RECONNECT_SECONDS
    return dataclasses.replace(
        aggregator,
        recovering=DISCONNECTED if silent else again,
        restart_at=process.began_at + REPLACE_SECONDS,
    )


def _ended(
    training: snapshot.Training, process: Process, aggregator: snapshot.Aggregator
) -> snapshot.Aggregator:
    """An aggregator that may be restarted has not ended finally."""
    if aggregator.exit is None or aggregator.progress.finished or process.terminating or not process.ran:
        return aggregator
    number = aggregator.progress.round
    at = restart_at(training, aggregator.exit, process.ended_at, process.restarts, number)
    if at is None:
        return aggregator
    if (needed := prerequisites.why_not_startable(training.app)) is not None:
        return dataclasses.replace(aggregator, exit=None, recovering=needed)
    problem = lost(aggregator.exit, number, is_confidential=training.spec.confidential is not None)
    return dataclasses.replace(aggregator, exit=None, recovering=problem, restart_at=at)
