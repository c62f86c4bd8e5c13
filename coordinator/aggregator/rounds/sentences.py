"""The round state machine's messages for users, with the clusters' names and the next step."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

# A condition's message may be long, but a thousand names are too many to read.
MAXIMUM_NAMES = 8
_MAXIMUM_CLAUSE = 240

APP_FAILED = "its ClientApp failed"
"""Why a cluster with an error reply is missing. The errors follow the sentence, one line for each cause."""

REPLY_STOPPED = "stopped at the gate"
CANNOT_SAVE = (
    "its reply waits, because the client's volume is full or failing; ask the edge's owner to free space on "
    "it. The training then continues automatically"
)
RAISE_TIMEOUT = "raise the timeout that the ServerApp passes to Flower (3600 s unless it sets one)"
_WHOLE_SECONDS_FROM = 10


def seconds(length: float) -> str:
    """Return a duration as text: `600 s`, `0.5 s`."""
    return f"{length:g} s"


def measured_seconds(length: float) -> str:
    """Return a measured duration as text, without the fraction of a long one."""
    return seconds(round(length) if length >= _WHOLE_SECONDS_FROM else length)


def clusters(number: int) -> str:
    """Return `1 cluster`, `3 clusters`."""
    return "1 cluster" if number == 1 else f"{number} clusters"


def brief(text: str) -> str:
    """Return the text as one clause: one line, at most 240 characters, without a full stop."""
    line = " ".join(text.split())
    return line.rstrip(".") if len(line) <= _MAXIMUM_CLAUSE else line[: _MAXIMUM_CLAUSE - 1] + "…"


def because(reason: str, message: str) -> str:
    """Return why a cluster is missing, as one clause."""
    return ": ".join(part for part in (reason, brief(message)) if part)


def names(entries: Sequence[str], total: int = 0) -> str:
    """Return at most eight names in their order. total: their number, if `entries` are only the first."""
    listed, unlisted = ", ".join(entries[:MAXIMUM_NAMES]), max(total, len(entries)) - MAXIMUM_NAMES
    return f"{listed} and {unlisted} more" if unlisted > 0 else listed


def names_with_reasons(entries: Sequence[tuple[str, str]]) -> str:
    """Return `edge-04 and edge-05 (link lost ...), edge-09 (...)`, with at most eight names."""
    by_reason: dict[str, list[str]] = {}
    for name, why in entries[:MAXIMUM_NAMES]:
        by_reason.setdefault(brief(why), []).append(name)
    listed = ", ".join(
        f"{' and '.join(group)} ({why})" if why else ", ".join(group) for why, group in by_reason.items()
    )
    return listed if len(entries) <= MAXIMUM_NAMES else f"{listed} and {len(entries) - MAXIMUM_NAMES} more"


def round_of(round_: int, training: str) -> str:
    """Return `round 7 of demo/hospitals`, or only the training's name before the first round."""
    return f"round {round_} of {training}" if round_ else training


def gathering(training: str, connected: int, expected: int, quorum: int, missing: Sequence[str]) -> str:
    """Return which clusters the start is waiting for. missing: the first of them."""
    waiting = f", waiting for {names(missing, expected - connected)}" if missing else ""
    return (
        f"{training} has not started yet: {connected} of {clusters(expected)} connected "
        f"({quorum} required){waiting}"
    )


class Problem(NamedTuple):
    """Why a training fails, and what to change before it runs again."""

    cause: str
    remedy: str


def undeclared_record(cluster: str) -> Problem:
    return Problem(
        f"A reply of {cluster} has a record that the app does not declare",
        "remove that record from the reply, or declare it as the cluster's message shows",
    )


def quorum_not_reached(
    training: str,
    connected: int,
    expected: int,
    quorum: int,
    missing: Sequence[tuple[str, str]],
    waited: float | None,
) -> Problem:
    if waited is None:
        head = (
            f"{training} cannot start because {clusters(expected)} can participate, {_but_required(quorum)}"
        )
    else:
        head = (
            f"{training} did not start because {connected} of {clusters(expected)} had connected after "
            f"{measured_seconds(waited)}, {_but_required(quorum)}"
        )
    remedy = "add more clusters, or lower spec.clusters.minimum"
    if quorum == 1:
        remedy = "fix the cause at a cluster, or add another one"
    return Problem(f"{head}{list_missing(missing)}", remedy)


def _but_required(quorum: int) -> str:
    return "but 1 is required" if quorum == 1 else f"but {quorum} are required"


def list_missing(missing: Sequence[tuple[str, str]]) -> str:
    """Return a further sentence with the missing clusters, without its full stop; empty if there are none."""
    return f". Missing: {names_with_reasons(missing)}" if missing else ""


def still_asking(
    training: str, waited: float, connected: Sequence[str], missing: Sequence[tuple[str, str]]
) -> Problem:
    """Return that the app waits for more clusters than there are."""
    listed = f" ({names(connected)})" if connected else ""
    return Problem(
        f"{training}: for {measured_seconds(waited)} the app has requested clusters without sending them a "
        f"message, so it waits for more than the {len(connected)} connected{listed}{list_missing(missing)}",
        "lower what the app asks for (min_available_nodes), or add more clusters",
    )


def resuming(round_: int) -> str:
    """Return that nothing is sent until the restarted app has reached its earlier position."""
    return f"{_head(round_)}: the app has restarted, and is replaying its journal"


def waits_for_more(round_: int, connected: Sequence[str], missing: Sequence[tuple[str, str]] = ()) -> str:
    """Return that the app repeatedly asks for clusters and sends them nothing."""
    number = f"{len(connected)} that {'is' if len(connected) == 1 else 'are'}"
    listed = f" ({names(connected)})" if connected else ""
    wait = f"{_head(round_)}: the app waits for more clusters than the {number} connected{listed}"
    if missing:
        return f"{wait}{list_missing(missing)}. Check these clusters, or add others"
    return (
        f"{wait}. Add more clusters, or re-create the training with a lower minimum in its strategy (Flower's"
        " min_available_nodes, min_train_nodes and min_evaluate_nodes are 2 unless set)"
    )


def at_work(round_: int) -> str:
    """Return that nothing has been sent since the app started or resumed."""
    if not round_:
        return "The ServerApp runs and has sent no message yet; `hanse logs` shows what it prints"
    return f"{_head(round_)}: the app is at work"


def round_progress(
    round_: int,
    phase: str,
    reported: int,
    recipients: int,
    waiting: Sequence[str],
    reply_limit: int | None = None,
) -> str:
    """Return the progress of an open batch. reply_limit: how many replies are enough, if not all are
    needed.
    """
    tail = f", waiting for {names(waiting)}" if waiting else ""
    enough = "" if reply_limit is None or reply_limit >= recipients else f", the first {reply_limit} count"
    return f"{_head(round_)}, {phase}: {reported} of {clusters(recipients)} reported{enough}{tail}"


def quorum_lost(
    reported: int, recipients: int, needed: int, missing: Sequence[tuple[str, str]], at_work: int
) -> str:
    other_causes = [(name, why) for name, why in missing if why != APP_FAILED]
    # Only the errors after this sentence list their clusters, because more of them can arrive until the end.
    app = "the ClientApp failed; " if len(other_causes) < len(missing) else ""
    working_note = f" ({at_work} had not replied yet)" if at_work else ""
    count = f"{reported} of {clusters(recipients)} reported{working_note}, {_but_required(needed)}"
    return f"{app}{count}{list_missing(other_causes)}"


def members_missing(missing: Sequence[tuple[str, str]]) -> str:
    return f"every cluster that has taken part must reply{list_missing(missing)}"


def too_few(
    round_: int,
    training: str,
    able: int,
    quorum: int,
    missing: Sequence[tuple[str, str]],
    *,
    is_fault_of_app: bool = False,
) -> Problem:
    remedy = "correct the app" if is_fault_of_app else "check these clusters, or lower spec.clusters.minimum"
    count = f"{clusters(able)} can participate, {_but_required(quorum)}"
    cause = f"{round_of(round_, training)} cannot start because {count}{list_missing(missing)}"
    return Problem(cause, remedy)


def _head(round_: int) -> str:
    return f"Round {round_}" if round_ else "Before the first round"
