"""Decides the name of a new model, and which older ones `spec.model.keepRounds` deletes. Pure.

A stored model never changes. So a new model never gets the name of another one, even of a deleted one. A
store has no index, and a copy of a store has other times. So each card but the first has a `lineage`: its
place among the models of this training's name, and the names that earlier models had.
"""

from __future__ import annotations

import bisect
import dataclasses
import re
from collections.abc import Collection, Sequence
from typing import Final

import pydantic

from federation.models.cards import Card

LINEAGE: Final = "lineage"
"""The key in a card."""

NAME = re.compile(r"(0|[1-9][0-9]{0,8})(?:-([1-9][0-9]{0,8}))?\Z")
"""A round, and from the second model of this round on its number: `7`, `7-2`."""

_IDENTITY = ("uid", "sha256", "files")


class Lineage(pydantic.BaseModel):
    """serial: counts the models of a name; 0 for the first, and for those of version 0.6.0 and earlier.
    copies: by round, the highest number that a model of this round has had.
    """

    serial: int = 0
    copies: dict[int, int] = {}


@dataclasses.dataclass(frozen=True)
class Version:
    """A stored model. card: empty if it is damaged. stored_at: Unix seconds; 0 if the store has no times."""

    round: int
    copy: int
    card: Card
    stored_at: float

    @property
    def name(self) -> str:
        return name_of(self.round, self.copy)

    @property
    def trained_rounds(self) -> int:
        """The length of its training. With `spec.model.keep`, the model may be that of an earlier round."""
        kept = self.card.get("kept")
        if isinstance(kept, dict) and "metric" in kept and isinstance(kept.get("rounds"), int):
            return max(self.round, kept["rounds"])
        return self.round

    @property
    def lineage(self) -> Lineage:
        try:
            return Lineage.model_validate(self.card.get(LINEAGE, {}))
        except pydantic.ValidationError:
            return Lineage()


def name_of(round_number: int, copy: int) -> str:
    return str(round_number) if copy == 1 else f"{round_number}-{copy}"


def oldest_first(versions: Collection[Version]) -> list[Version]:
    return sorted(
        versions, key=lambda version: (version.lineage.serial, version.stored_at, version.round, version.copy)
    )


def find_same(versions: Sequence[Version], card: Card) -> Version | None:
    """Return the stored model that this card describes. An aggregator may have ended after it stored it."""
    return next((version for version in versions if _identity(version.card) == _identity(card)), None)


def _identity(card: Card) -> tuple[object, ...]:
    """`kept` tells how many rounds there were, so a retry with the same best round gets its own card."""
    return tuple(card.get(field) for field in (*_IDENTITY, "round", "kept"))


def place(versions: Collection[Version], card: Card) -> tuple[str, Card]:
    """Return the name of a new model, and its card with the lineage."""
    number = int(card["round"])
    if not versions:
        return name_of(number, 1), card.copy()
    copies: dict[int, int] = {}
    for version in versions:
        for round_number, copy in (*version.lineage.copies.items(), (version.round, version.copy)):
            copies[round_number] = max(copy, copies.get(round_number, copy))
    lineage = Lineage(serial=max(version.lineage.serial for version in versions) + 1, copies=copies)
    return name_of(number, copies.get(number, 0) + 1), {**card, LINEAGE: lineage.model_dump()}


def surplus(
    versions: Collection[Version], keep_rounds: int, in_use: Collection[str], up_to_round: int | None
) -> list[Version]:
    """Return the models to delete now that the newest one is stored, oldest first.

    A model is deleted when `keep_rounds` newer ones have trained at least as long, unless it is in use. So
    the newest always stays, a short try displaces no longer training, and at most `keep_rounds` unused
    models of each length remain.

    up_to_round: models of later rounds stay, and do not count; None if the round does not matter.
    """
    counted = oldest_first(
        [version for version in versions if up_to_round is None or version.round <= up_to_round]
    )
    newer_lengths: list[int] = []
    displaced = []
    for version in reversed(counted):
        if version.trained_rounds > counted[-1].trained_rounds:
            continue  # the try's own keepRounds may be lower than that of the longer training
        successors = len(newer_lengths) - bisect.bisect_left(newer_lengths, version.trained_rounds)
        if successors >= max(keep_rounds, 1) and version.name not in in_use:
            displaced.append(version)
        bisect.insort(newer_lengths, version.trained_rounds)
    return oldest_first(displaced)
