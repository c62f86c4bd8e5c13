"""Converts a ballot and its models to the text in a service's record, and back. Pure."""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Mapping
from typing import Annotated, NamedTuple

import pydantic

from coordinator.operator.model_services.planning.ballots import Ballot, Mark, Seat
from federation.api import meta, service
from federation.api.statuses import kept_models

_Name = Annotated[str, pydantic.Field(pattern=f"^{kept_models.MODEL_PATTERN}$")]


class Standing(NamedTuple):
    """A ballot with its incumbent, its candidate and the version kept at the hub, by name."""

    ballot: Ballot
    models: Mapping[str, service.ModelInService]

    @property
    def current(self) -> service.ModelInService | None:
        """The model with which the hub compares a newer one; None if there is none yet."""
        return self.models.get(self.ballot.accepted or self.ballot.candidate)


class _Seats(pydantic.BaseModel):
    """The edges that have equal seats. Grouping them keeps the record of 1,000 edges small."""

    edges: list[meta.DnsLabel]
    mark: Mark = Mark.NONE
    baseline: _Name | None = None
    has_had_model: bool = False
    is_ahead: bool = False


class _Stored(pydantic.BaseModel):
    incumbent: str
    candidate: str
    is_trial: bool
    has_won: bool
    is_accepted: bool
    kept_at_hub: str
    rollout: str
    seats: list[_Seats]
    models: list[service.ModelInService]


_PLAIN_FIELDS = [field.name for field in dataclasses.fields(Ballot) if field.name != "seats"]


def list_versions(ballot: Ballot) -> list[str]:
    """Return the versions that the hub may yet have to serve."""
    return list(dict.fromkeys(filter(None, (ballot.incumbent, ballot.candidate, ballot.kept_at_hub))))


def to_text(standing: Standing) -> str:
    ballot, groups = standing.ballot, collections.defaultdict(list)
    for name, seat in sorted(ballot.seats.items()):
        groups[seat.mark, seat.baseline, seat.has_had_model, seat.is_ahead].append(name)
    seats = [
        _Seats(edges=names, mark=mark, baseline=baseline or None, has_had_model=had_model, is_ahead=is_ahead)
        for (mark, baseline, had_model, is_ahead), names in groups.items()
    ]
    stored = _Stored(
        **{field: getattr(ballot, field) for field in _PLAIN_FIELDS},
        seats=seats,
        models=[standing.models[name] for name in list_versions(ballot)],
    )
    return stored.model_dump_json(by_alias=True, exclude_none=True)


def from_text(text: str) -> Standing | None:
    """Return the ballot in a text, with fresh timers; None if a user has damaged it."""
    try:
        stored = _Stored.model_validate_json(text, extra="ignore")
    except pydantic.ValidationError:
        return None
    seats = {
        name: Seat(group.mark, group.baseline or "", group.has_had_model, group.is_ahead)
        for group in stored.seats
        for name in group.edges
    }
    ballot = Ballot(**{field: getattr(stored, field) for field in _PLAIN_FIELDS}, seats=seats)
    models = {model.name: model for model in stored.models}
    is_whole = ballot.incumbent and ballot.accepted and models.keys() == set(list_versions(ballot))
    return Standing(ballot, models) if is_whole else None
