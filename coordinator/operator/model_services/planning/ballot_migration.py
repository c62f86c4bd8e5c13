"""Makes a ballot from a status that has none, such as one of 0.10.0 or earlier. Pure.

No pod changes its version because of that: the hub's pods keep theirs until a ballot is decided, and no edge
is offered a version that is older than its baseline.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from coordinator.operator.model_services.planning import edge_reports, served_models
from coordinator.operator.model_services.planning.ballots import Ballot, Mark, Seat
from federation.api import service
from federation.api.statuses import reasons

Verdict = reasons.Verdict


def read_seats(status: Mapping[str, Any], training: str) -> dict[str, Seat]:
    """Return a seat without a mark for each edge in a status."""
    seats = {}
    for entry in status.get("clusters") or ():
        baseline = edge_reports.read_last_baseline(entry, training)
        has_had_model = bool(baseline) or "version" in entry or "lastVersion" in entry
        seats[entry["name"]] = Seat(baseline=baseline, has_had_model=has_had_model)
    return seats


def migrate(
    status: Mapping[str, Any],
    spec: service.ModelServiceSpec,
    recorded: Sequence[service.ModelInService],
    newest: str,
) -> Ballot:
    """Return the ballot that continues a status.

    Args:
        status: Of the service. It has a model.
        spec: Of the service.
        recorded: The versions that the hub has recorded for the service, oldest first.
        newest: The training's last version.
    """
    offered = served_models.read_model(status, "beforePin") or served_models.read_offered(
        status, spec.rollout
    )
    assert offered is not None
    seats = read_seats(status, offered.training)
    baselines = [seat.baseline for seat in seats.values()]
    accepted, trial = (_read_sibling(status, field, offered) for field in ("accepted", "trial"))
    # Up to 0.7.0, an edge could have the newest version although the hub had rejected it.
    ages = _number_by_age([accepted, *baselines], recorded, offered, ignored=newest)

    # A private edge may have frozen `accepted`, and stuck edges may be far behind it. If the vote on the
    # accepted version is still open, late rejections can bring back the version that most edges have.
    is_open = accepted == offered.name and not trial
    common = _find_common_baseline(baselines, ages)
    incumbent = (
        (common or accepted) if is_open else max(common, accepted, key=lambda name: ages.get(name, -1))
    )
    if not incumbent:
        return Ballot(candidate=offered.name, seats=seats)
    entries = status.get("clusters") or ()
    if offered.name not in (incumbent, *(entry.get("rejected") for entry in entries)):
        trial = ""  # it waits for the vote on the offered version
    candidate = trial or ("" if incumbent == offered.name else offered.name)

    for entry in entries:
        seat = seats[entry["name"]]
        is_ahead = ages.get(seat.baseline, -1) > ages.get(incumbent, -1) or seat.baseline == candidate != ""
        seat = seat._replace(is_ahead=is_ahead)
        seats[entry["name"]] = seat._replace(mark=_read_mark(entry, seat, incumbent, candidate))
    is_accepted = is_open and bool(candidate)
    at_hub = status.get("beforePin") or status.get("model") or {}
    is_kept = spec.hub and at_hub.get("uri") == offered.uri and offered.name not in (incumbent, accepted)
    kept_at_hub = offered.name if is_kept else ""
    return Ballot(incumbent, candidate, bool(trial), is_accepted, is_accepted, kept_at_hub, seats=seats)


def _read_sibling(status: Mapping[str, Any], field: str, offered: service.ModelInService) -> str:
    model = served_models.read_model(status, field)
    return model.name if model is not None and served_models.are_siblings(model, offered) else ""


def _number_by_age(
    names: Sequence[str],
    recorded: Sequence[service.ModelInService],
    offered: service.ModelInService,
    ignored: str,
) -> dict[str, int]:
    """Number the offered version and those before it. A version's name does not show its age."""
    of_training = {name for name in names if name.partition(".")[0] == offered.training}
    unrecorded = sorted(of_training - {model.name for model in recorded})
    siblings = [model.name for model in recorded if served_models.are_siblings(model, offered)]
    older = [name for name in (*unrecorded, *siblings) if name not in (offered.name, ignored)]
    return {name: age for age, name in enumerate((*older, offered.name))}


def _find_common_baseline(baselines: Sequence[str], ages: Mapping[str, int]) -> str:
    """Return the newest version that most edges with a model have reached; empty if none has a model."""
    known = sorted((name for name in baselines if name in ages), key=ages.__getitem__)
    return known[(len(known) - 1) // 2] if known else ""


def _read_mark(entry: Mapping[str, Any], seat: Seat, incumbent: str, candidate: str) -> Mark:
    if not candidate:
        return Mark.NONE
    if seat.baseline == candidate:
        return Mark.PASSED
    verdict = entry.get("verdicts", {}).get(candidate)
    if verdict == Verdict.REJECTED or (verdict is None and entry.get("rejected") == candidate):
        return Mark.REJECTED
    if seat.baseline != incumbent and not seat.is_ahead:
        return Mark.NONE
    return Mark.PASSED if verdict == Verdict.PASSED else Mark.VOTER
