"""Reads `hanse handout --vary`: the settings that may change under one approval."""

from __future__ import annotations

import decimal
import re
from collections.abc import Mapping, Sequence
from typing import Any

from federation.api import sentences
from federation.api.owner_rules import approvals, settings, statements
from hanse.common.session.errors import Refused

_SHOWN_CHARACTERS = 80
_ROUNDS = re.compile(r"(?i)((n|num|number|total|max|server|global|fl)[-_.]?)*rounds")


def parse(texts: Sequence[str], run_config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the `ranges` and `choices` of a statement, or raise Refused.

    run_config: the simulated settings, with the app's defaults.
    """
    ranges: dict[str, settings.SettingRange] = {}
    choices: dict[str, settings.SettingChoice] = {}
    for text in texts:
        name, _, values = (part.strip() for part in text.partition("="))
        name, option = (
            name.removeprefix("spec.app.runConfig."),
            f"--vary {sentences.bounded(text, _SHOWN_CHARACTERS)}",
        )
        if name == approvals.ROUNDS_KEY:
            raise Refused(f"{option}: an approval covers any number of rounds anyway; omit it")
        if name not in run_config:
            raise Refused(
                f"{option}: the app has no such setting; choose from {sentences.listed(sorted(run_config))}"
            )
        if _ROUNDS.fullmatch(name):
            raise Refused(
                f"{option}: edges plan the replies of a run by num-server-rounds, so more rounds under "
                "another name would be stopped halfway; rename the setting, and omit this option"
            )
        if name in ranges or name in choices:
            raise Refused(f"{option}: that setting is varied twice; pass it once")
        if isinstance(current := run_config[name], bool):
            raise Refused(
                f"{option}: a switch cannot be varied, so each of its values needs an approval; omit it"
            )
        try:
            if isinstance(current, str):
                choices[name] = _read_choice(name, values)
            else:
                ranges[name] = _read_range(name, values)
        except (ValueError, ArithmeticError):
            example = (
                "A,B with up to 64 strings" if isinstance(current, str) else "LOW..HIGH, such as 0.001..0.1"
            )
            raise Refused(f"{option}: want {name}={example}") from None
    if max(len(ranges), len(choices)) > statements.MAXIMUM_VARIED_SETTINGS:
        raise Refused(
            f"at most {statements.MAXIMUM_VARIED_SETTINGS} numbers and as many strings can be varied"
        )
    return {"ranges": tuple(ranges.values()), "choices": tuple(choices.values())}


def _read_choice(name: str, values: str) -> settings.SettingChoice:
    strings = dict.fromkeys(value.strip() for value in values.split(",")) if values else ()
    return settings.SettingChoice(name=name, values=tuple(strings))


def _read_range(name: str, values: str) -> settings.SettingRange:
    low, high = sorted(decimal.Decimal(number.strip()) for number in values.split(".."))
    return settings.SettingRange(name=name, minimum=f"{low:f}", maximum=f"{high:f}")
