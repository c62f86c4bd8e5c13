"""Logs trainings in their experiment trackers: starts the program that does it, and reads its result.

The program (`python -m coordinator.tracker`) runs as a Job beside the training's files, with the tracker's
credentials, which neither the hub nor the app gets. `due_at` decides when.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Callable
from typing import Final

from coordinator.operator.planning import prerequisites, snapshot
from federation.api import sentences
from federation.api.statuses import reasons
from federation.api.text import untrusted_text
from federation.runtime import interface as runtimes
from federation.system import backoff
from federation.telemetry import logs

_log = logs.get_logger(__name__)

PREFIX = "tracker-"

Track = Callable[[snapshot.Training], runtimes.Workload | None]
"""Returns the workload that logs a training; None if this hub does not do it."""


class Exports:
    """The exports of one hub.

    on_change: called with the uid of a training whose export has changed.
    """

    def __init__(
        self,
        runtime: runtimes.Runtime,
        track: Track,
        now: Callable[[], float],
        on_change: Callable[[str], None],
    ) -> None:
        self._runtime, self._track, self._now, self._on_change = runtime, track, now, on_change
        self._exports: dict[str, Export] = {}
        self._uids: dict[str, str] = {}
        """The trainings' uids by the names of their workloads."""
        self._blocked: set[str] = set()
        """The uids of trainings whose export cannot start."""
        self._stopping: set[asyncio.Task[None]] = set()

    def result(self, uid: str) -> snapshot.Problem | None:
        """Return what is known of a training's last export."""
        last = self._exports.get(uid)
        return None if last is None else last.result

    def is_running(self, uid: str) -> bool:
        last = self._exports.get(uid)
        return last is not None and last.ended_at is None and uid not in self._blocked

    def is_incomplete(self, uid: str) -> bool:
        """Return whether the tracker still lacks something of an ended training, after `reconcile`."""
        last = self._exports.get(uid)
        return last is not None and not (last.final and last.ended_at is not None and not last.failures)

    async def reconcile(self, training: snapshot.Training, round_number: int) -> float | None:
        """Start an export if one is due. Return when to look again, in Unix seconds."""
        uid, last = training.uid, self._exports.get(training.uid)
        if uid in self._blocked and last is not None and last.generation != training.generation:
            self._blocked.discard(uid)  # the manifest may name another Secret now
            self._stop(workload_name(uid))
            return None
        due = due_at(training, round_number, last)
        if due is None or due > self._now():
            return due
        ended = training.status.completed_at is not None
        begun = Export(
            round_number,
            ended,
            training.generation,
            failures=0 if last is None else last.failures,
            result=None if last is None else last.result,
        )
        self._exports[uid], self._uids[workload_name(uid)] = begun, uid
        try:
            workload = self._track(training)
            if workload is None:
                del self._exports[uid]
                return None
            await self._runtime.start(workload)
        except runtimes.WorkloadExists:
            pass  # an earlier hub has started it, and its end is reported too
        except (prerequisites.UnusableStoreError, runtimes.RuntimeFailure) as error:
            self._finish(uid, "", sentences.sentence(str(error)))
        return due_at(training, round_number, self._exports[uid])

    def waiting(self, event: runtimes.Waiting) -> None:
        """An export cannot run yet, for example because its Secret does not exist."""
        if (uid := self._uids.get(event.name)) is None or event.reason == runtimes.POD_STARTING:
            return
        self._blocked.add(uid)
        problem = snapshot.Problem(reasons.TrainingReason.TRACKER_UNREACHABLE, event.message)
        self._exports[uid] = dataclasses.replace(self._exports[uid], result=problem)
        self._on_change(uid)

    def ended(self, event: runtimes.Exited) -> None:
        if (uid := self._uids.pop(event.name, None)) is None:
            return
        self._blocked.discard(uid)
        how = f"signal {event.signal}" if event.signal else f"exit status {event.exit_code}"
        message = (
            untrusted_text.text(event.message) or f"The program that logs the training ended with {how}."
        )
        self._finish(uid, event.reason, message)

    def forget(self, uid: str) -> None:
        """A training was deleted."""
        if self._exports.pop(uid, None) is not None and self._uids.pop(workload_name(uid), None) is not None:
            self._stop(workload_name(uid))
        self._blocked.discard(uid)

    def _finish(self, uid: str, reason: str, message: str) -> None:
        done = finished(self._exports[uid], reason=reason, message=message, now=self._now())
        self._exports[uid] = done
        if done.failures:
            _log.warning("training not logged in its tracker", uid=uid, reason=reason, message=message)
        self._on_change(uid)

    def _stop(self, name: str) -> None:
        async def stop() -> None:
            try:
                await self._runtime.stop(name, 0.0)
            except runtimes.RuntimeFailure as error:
                _log.warning("export not stopped", workload=name, error=str(error))

        task = asyncio.create_task(stop())
        self._stopping.add(task)
        task.add_done_callback(self._stopping.discard)


def workload_name(uid: str) -> str:
    return f"{PREFIX}{uid}"[: runtimes.MAXIMUM_NAME_LENGTH].rstrip("-")


SHORTEST_SECONDS: Final = 60.0
"""The shortest time between two exports of a running training."""
SHARE_OF_TIME: Final = 0.01
"""In a long training, the time between two exports is this part of its age. A day has about 600 of them."""
FIRST_RETRY_SECONDS: Final = 30.0
LONGEST_RETRY_SECONDS: Final = 6 * 3600.0

Reason = reasons.TrainingReason


@dataclasses.dataclass(frozen=True)
class Export:
    """The last export of a training.

    round: the training's round when it began. final: it began after the training's end.
    generation: of the spec with which it began.
    ended_at: Unix seconds; None while it runs.
    failures: how many have failed in a row.
    result: what the status says; None before the first one has ended.
    """

    round: int
    final: bool
    generation: int
    ended_at: float | None = None
    failures: int = 0
    result: snapshot.Problem | None = None


def due_at(training: snapshot.Training, round_number: int, last: Export | None) -> float | None:
    """Return when the next export begins, in Unix seconds; None if none is needed now.

    An export sends everything that the tracker lacks, and then ends. While the training runs, there is one
    after further rounds, at most each minute and later less often. The last one follows the training's end.

    round_number: the training's current round.
    last: None if this hub has not exported the training yet.
    """
    ended = training.has_ended
    if training.spec.tracking.mlflow is None or round_number < (1 if ended else 2):
        return None  # no round is finished
    if last is None:
        return None if ended and _is_logged(training) else 0.0
    if last.ended_at is None:
        return None
    if last.generation != training.generation and last.failures:
        return 0.0  # the manifest may have been corrected
    if last.failures:
        delay = backoff.seconds(last.failures - 1, FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS)
        return 0.0 if ended and not last.final else last.ended_at + delay
    if ended:
        return None if last.final else 0.0
    if round_number <= last.round:
        return None
    began = training.status.started_at
    age = last.ended_at - (began.timestamp() if began else training.created_at)
    return last.ended_at + max(SHORTEST_SECONDS, SHARE_OF_TIME * age)


def finished(last: Export, *, reason: str, message: str, now: float) -> Export:
    """Return an export that has ended. reason: Logged, or why it has failed. now: Unix seconds."""
    if reason == Reason.LOGGED:
        result = snapshot.Problem(Reason.LOGGED if last.final else Reason.LOGGING, message)
        return dataclasses.replace(last, ended_at=now, failures=0, result=result)
    failure_reason = reason if reason == Reason.TRACKER_REFUSED else Reason.TRACKER_UNREACHABLE
    again = "The training is not affected. Hanse tries again by itself."
    result = snapshot.Problem(failure_reason, f"{message} {again}")
    return dataclasses.replace(last, ended_at=now, failures=last.failures + 1, result=result)


def _is_logged(training: snapshot.Training) -> bool:
    return training.status.condition(reasons.TrainingCondition.TRACKED).reason == Reason.LOGGED
