"""Says in a ModelService's status how far its ballot is. Pure."""

from __future__ import annotations

import collections
import datetime as dt
from typing import Any

from coordinator.operator.model_services.planning import ballots
from coordinator.operator.model_services.planning.ballots import Ballot, Seat
from federation.api import meta, sentences
from federation.api.statuses import reasons

Verdict = reasons.Verdict

_NAMED_EDGES = 5


def read_verdict(seat: Seat) -> Verdict:
    """Return an edge's vote on the candidate."""
    if seat.mark in ballots.VOTES:
        return Verdict(seat.mark.value)
    return Verdict.PENDING if seat.wait.abstention is None else Verdict.ABSTAINED


def describe_wait(ballot: Ballot, seat: Seat) -> dict[str, Any]:
    """Return the fields of an edge's entry that say whether the ballot waits for it."""
    if ballot.has_won:
        return {}
    if seat.wait.until is not None:
        return {"awaitedUntil": _format_moment(seat.wait.until)}
    return {} if seat.wait.abstention is None else {"abstention": seat.wait.abstention.value}


def describe(ballot: Ballot) -> str:
    """Return why the candidate is not accepted; empty if it is, or if the hub's comparison has decided."""
    if not (ballot.incumbent and ballot.candidate) or ballot.is_accepted:
        return ""
    version, tally = ballot.candidate.partition(".")[2], ballots.count(ballot)
    if ballot.has_won:
        return f"Version {version} has passed spec.rollout, and is accepted as soon as a pod serves it."
    voter_count = sum(map(len, tally))
    if not voter_count and not any(seat.has_had_model for seat in ballot.seats.values()):
        return ""
    parts = [
        f"Version {version} takes over only if more than half of the edges that can compare it pass it on "
        "their current data, "
        + (f"and {len(tally.passed)} of {voter_count} have." if voter_count else "but no edge can.")
    ]
    if tally.rejected:
        parts.append(f"It was rejected by {_list(tally.rejected)}.")
    abstaining = collections.defaultdict(list)
    for name, seat in ballot.seats.items():
        if seat.wait.abstention is not None:
            abstaining[seat.wait.abstention.value].append(name)
    if abstaining:
        groups = [f"{_list(names)} ({reason})" for reason, names in sorted(abstaining.items())]
        parts.append(f"These edges abstain: {'; '.join(groups)}.")
    if tally.awaited:
        until = max(seat.wait.until or 0.0 for seat in ballot.seats.values())
        parts.append(f"The hub is waiting for {_list(tally.awaited)} until {_format_moment(until)}.")
    else:
        parts.append("To serve it nevertheless, set spec.model.version.")
    return " ".join(parts)


def _list(names: list[str]) -> str:
    return sentences.listed(sorted(names), _NAMED_EDGES)


def _format_moment(seconds: float) -> str:
    return meta.timestamp(dt.datetime.fromtimestamp(seconds, dt.UTC))
