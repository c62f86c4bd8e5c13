"""What came of a run: the model of an undisturbed one, a documented reason, or a failure."""

from __future__ import annotations

import collections
import dataclasses
import hashlib
import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from federation.api.training import read_status
from federation.system import failpoints
from hanse.results import outcomes
from tests.chaos import faults, scenario

REFERENCE = "reference"


@dataclasses.dataclass(frozen=True)
class Reference:
    """What an undisturbed run of a shape ends with."""

    sha256: str
    metrics: list[dict[str, Any]]
    calls: list[str]


@dataclasses.dataclass(frozen=True)
class Result:
    """The result of one run.

    ended: `reference`, the documented reason, or empty.
    wrong: why the run failed; empty if it did not.
    hit: failpoints that ended a process or made a disk fail, and other faults that happened.
    visited: failpoints that were passed.
    redone: repeated calls of apps; finished: those that had already finished; anew: those of a training that
        started again.
    too_late: the number of rounds was increased after the last one.
    """

    seed: int
    faults: list[str]
    snapshots: bool
    ended: str
    wrong: str
    hit: list[str]
    visited: dict[str, int]
    restarts: dict[str, int]
    redone: int
    anew: int
    finished: int
    seconds: float
    too_late: bool = False


@dataclasses.dataclass(frozen=True)
class Observation:
    """What a run left to be judged. asked_rounds: the manifest's, as the hub knew it at the end."""

    status: Mapping[str, Any]
    injected: Sequence[str]
    restarts: Mapping[str, int]
    left: Sequence[str]
    seconds: float
    trouble: str = ""
    asked_rounds: int = 0


def reference(places: scenario.Places, status: Mapping[str, Any]) -> Reference:
    """Read what an undisturbed run ended with. Raises: ValueError if it did not complete."""
    if status.get("phase") != "Completed":
        raise ValueError(f"the undisturbed run ended as {status.get('phase')}: {_message(status)}")
    card = json.loads((_model(status) / outcomes.CARD_FILE).read_text())
    return Reference(status["model"]["sha256"], card["metrics"], sorted(_calls(places.calls)))


def judge(
    places: scenario.Places,
    plan: faults.Plan,
    observed: Observation,
    want: Reference,
    unraised: Reference | None = None,
) -> Result:
    """Compare a run with the undisturbed one.

    want: the undisturbed result with the final number of rounds.
    unraised: the undisturbed result with the original number.
    """
    too_late = _came_too_late(places, plan, observed)
    if too_late and unraised is not None:
        want = unraised
    visited = _visits(places.failpoints)
    hit = [
        fault.target
        for fault in plan.faults
        if fault.kind == "point" and visited.get(fault.target, 0) >= fault.value
    ]
    starts = _client_starts(places)
    began_anew = plan.begins_anew and observed.restarts.get("coordinator", 0) > 0
    redone, anew, finished = _redone(places, starts, plan, began_anew=began_anew)
    ended, wrong = _ending(plan, observed, want)
    if not wrong and finished:
        wrong = f"{finished} calls were made again though they had finished"
    if (
        not wrong
        and ended == REFERENCE
        and not _calls_match(set(_calls(places.calls)), set(want.calls), plan)
    ):
        wrong = "the apps met other calls or counts than in an undisturbed run"
    if not wrong and observed.left:
        wrong = "; ".join(observed.left)
    aggregators = sum(
        log.read_text(errors="replace").count('"aggregator started again"')
        for log in places.logs.glob("coordinator.log")
    )
    return Result(
        plan.seed,
        [str(fault) for fault in plan.faults],
        plan.snapshots,
        "" if wrong else ended,
        wrong,
        [*hit, *(fault for fault in observed.injected if not (too_late and fault.startswith("raise ")))],
        visited,
        {
            **observed.restarts,
            "aggregator": aggregators,
            "client": sum(max(0, n - 1) for n in starts.values()),
        },
        redone,
        anew,
        finished,
        round(observed.seconds, 2),
        too_late,
    )


def _calls_match(calls: set[str], expected: set[str], plan: faults.Plan) -> bool:
    """Return whether the apps got the same calls as in an undisturbed run.

    A cluster that is lost during the evaluation of the last model makes no difference, because no quorum
    applies then.
    """
    last = f"evaluate-{plan.raised.rounds}"
    given_up = plan.may_lose_a_cluster and all(call.split()[1] == last for call in expected - calls)
    return calls == expected or (given_up and calls < expected)


TOO_LATE = "too late"


def _came_too_late(places: scenario.Places, plan: faults.Plan, observed: Observation) -> bool:
    """Return whether an increase of the rounds came after the last one: no aggregator received it in time,
    and the status reports it if the hub knew.
    """
    if plan.raised == plan.shape or any(
        '"rounds raised"' in log.read_text(errors="replace") for log in places.aggregator_logs
    ):
        return False
    return observed.asked_rounds == plan.shape.rounds or any(
        TOO_LATE in condition.get("message", "") for condition in observed.status.get("conditions", [])
    )


def _ending(plan: faults.Plan, observed: Observation, want: Reference) -> tuple[str, str]:
    status = observed.status
    if observed.trouble:
        return "", f"{observed.trouble} (phase {status.get('phase', 'unknown')}: {_message(status)})"
    outcome = outcomes.outcome_of("", read_status(status), [], {})
    if outcome.state != "Completed":
        if outcome.reason in plan.may_end_as:
            return str(outcome.reason), ""
        return "", f"{outcome.state}, {outcome.reason}: {outcome.message}"
    directory = _model(status)
    digest = hashlib.sha256((directory / outcomes.MODEL_FILE).read_bytes()).hexdigest()
    card = json.loads((directory / outcomes.CARD_FILE).read_text())
    if digest != status["model"]["sha256"]:
        return "", f"the stored model is {digest}, and the status says {status['model']['sha256']}"
    if digest != want.sha256:
        return "", f"the model is {digest}, and {want.sha256} when nothing disturbs"
    if card["metrics"] != want.metrics:
        return "", f"the metrics are {card['metrics']}, and {want.metrics} when nothing disturbs"
    return REFERENCE, ""


def _redone(
    places: scenario.Places, starts: Mapping[str, int], plan: faults.Plan, *, began_anew: bool
) -> tuple[int, int, int]:
    """Count the repeated calls, those of a training that started again, and those that had already finished.

    A call has finished when its client has saved the answer. No app gets a message again whose answer was
    saved. Besides, each crash of a client can repeat at most one call. There are two exceptions: a training
    that started again, and an edge whose disk failed.
    """
    redone = {edge: 0 for edge in starts}
    for line, number in collections.Counter(_calls(places.calls)).items():
        edge = line.split()[0]
        redone[edge] = redone.get(edge, 0) + number - 1
    total, finished = sum(redone.values()), 0
    for edge, number in redone.items():
        again, could_not_keep = _read_client_logs(places, edge)
        excused = began_anew or (plan.client_cannot_keep and could_not_keep)
        beyond = 0 if excused else number - max(0, starts.get(edge, 0) - 1)
        finished += max(again, beyond)
    return total, total - min(finished, total) if began_anew else 0, finished


_NOT_KEPT = frozenset(
    {"reply not kept", "reply not made durable", "state of the client app not kept", "disk not reliable"}
)


def _read_client_logs(places: scenario.Places, edge: str) -> tuple[int, bool]:
    """What an edge's clients logged: how often they put a message to their app whose answer they had kept,
    and whether their disk did not take something.
    """
    saved_replies: set[str] = set()
    again, could_not_keep = 0, False
    for file in places.client_logs(edge):
        for line in file.read_text(errors="replace").splitlines():
            try:
                entry = json.loads(line)
            except ValueError:
                continue  # what the app printed, or a line that a death has cut
            if entry.get("event") == "answer kept":
                saved_replies.add(entry["message_id"])
            elif entry.get("event") == "app is asked":
                again += entry["message_id"] in saved_replies
            could_not_keep = could_not_keep or entry.get("event") in _NOT_KEPT
    return again, could_not_keep


def _client_starts(places: scenario.Places) -> dict[str, int]:
    """How often each edge's client was started, by its agent's log."""
    return {
        log.stem: log.read_text(errors="replace").count('"client started"')
        for log in places.logs.glob("edge-*.log")
    }


def _visits(directory: Path) -> dict[str, int]:
    files = ((name, directory / f"{name}.visits") for name in failpoints.NAMES)
    return {name: file.stat().st_size for name, file in files if file.exists()}


def _calls(file: Path) -> list[str]:
    return file.read_text().splitlines() if file.exists() else []


def _model(status: Mapping[str, Any]) -> Path:
    return Path(status["model"]["uri"].removeprefix("file://"))


def _message(status: Mapping[str, Any]) -> str:
    return str((status.get("summary") or {}).get("message", ""))
