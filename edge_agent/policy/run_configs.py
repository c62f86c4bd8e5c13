"""Checks the settings that the hub gives an app against a rule's `runConfig`. Pure.

The edge decides before it has the app, and the hub could lie about the defaults in its pyproject.toml. So no
default counts: a training must state each setting that the rule fixes or limits. It may state others only if
the rule calls them free. The rest keep the defaults, which the app's digest covers.
"""

from __future__ import annotations

import dataclasses
import decimal
import functools
import json
from collections.abc import Callable, Iterable, Iterator, Mapping

from federation.api import policy as api
from federation.api import sentences
from federation.api.owner_rules import settings
from federation.api.text import globs

_MOST_CHARACTERS = 200


@dataclasses.dataclass(frozen=True, slots=True)
class Demand:
    """What a rule asks of one setting. allowed: in words, such as "numbers of at least 5"."""

    name: str
    allowed: str
    is_met_by: Callable[[object], bool]


def list_demands(rule: api.RunConfigRule) -> Iterator[Demand]:
    for name, value in rule.fixed.items():
        yield Demand(name, _show(value), functools.partial(_equals, value))
    yield from list_bounds(rule.choices, rule.ranges)


def list_bounds(
    choices: Iterable[settings.SettingChoice], ranges: Iterable[settings.SettingRange]
) -> Iterator[Demand]:
    for choice in choices:
        texts = sentences.bounded(" or ".join(map(_show, choice.values)), _MOST_CHARACTERS)
        yield Demand(choice.name, texts, choice.values.__contains__)
    for bounds in ranges:
        sides = (("at least", bounds.minimum), ("at most", bounds.maximum))
        numbers = " and ".join(f"{side} {bound}" for side, bound in sides if bound is not None)
        yield Demand(bounds.name, f"numbers of {numbers}", functools.partial(_is_within, bounds))


def find_problem(rule: api.RunConfigRule, stated: Mapping[str, object]) -> str:
    """Return what the rule does, to follow its name; empty if the rule allows these settings."""
    unlisted = set(stated)
    for demand in list_demands(rule):
        allows = f"allows only {demand.allowed} for the setting {_show(demand.name)}"
        if demand.name not in stated:
            return f"{allows}, and does not rely on the app's default. Set it in spec.app.runConfig"
        if not demand.is_met_by(stated[demand.name]):
            return (
                f"{allows}, but this training sets {_show(stated[demand.name])}. "
                "Change spec.app.runConfig, or ask the edge's owner to allow that value"
            )
        unlisted.discard(demand.name)
    if forbidden := sorted(
        name for name in unlisted if not any(globs.matches(free, name) for free in rule.free)
    ):
        names = sentences.bounded(sentences.listed([_show(name) for name in forbidden], 5), _MOST_CHARACTERS)
        return (
            f"does not allow trainings to set {names}. "
            "Remove that from spec.app.runConfig, or ask the edge's owner to allow it"
        )
    return ""


def _equals(fixed: object, value: object) -> bool:
    """Compare as JSON does: 1 is 1.0, but it is not true."""
    return value == fixed and isinstance(value, bool) == isinstance(fixed, bool)


def _is_within(limit: settings.SettingRange, value: object) -> bool:
    if isinstance(value, bool) or not isinstance(value, int | float):
        return False
    number = decimal.Decimal(str(value))
    return (
        number.is_finite()
        and (limit.minimum is None or number >= decimal.Decimal(limit.minimum))
        and (limit.maximum is None or number <= decimal.Decimal(limit.maximum))
    )


def _show(value: object) -> str:
    return sentences.bounded(json.dumps(value, ensure_ascii=False), _MOST_CHARACTERS)
