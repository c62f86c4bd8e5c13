"""Evaluates CEL rules without a Kubernetes API server, with cel-python.

A rule that cannot be evaluated counts as violated, as in Kubernetes. `checking` decides which rule applies to
which value.
"""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Mapping
from typing import Any

import celpy
from celpy.adapter import json_to_cel
from celpy.celparser import CELParseError
from celpy.evaluation import CELEvalError

_OLD_SELF = re.compile(r"\boldSelf\b")
_SELF = re.compile(r"\bself\b")
_PRESENCE_TEST = re.compile(r"\bhas\(self\.(\w+)\)")
_FIELD = re.compile(r"\bself\.(\w++)(?!\s*\()")


class InvalidRule(ValueError):
    """The rule is not valid CEL."""


def is_transition(rule: str) -> bool:
    """Return whether the rule compares with the old value. Only an API server evaluates such rules."""
    return _OLD_SELF.search(rule) is not None


@functools.cache
def program(rule: str) -> celpy.Runner:
    """Return the compiled rule.

    Raises: InvalidRule if it is not valid CEL.
    """
    environment = celpy.Environment()
    try:
        return environment.program(environment.compile(rule))
    except CELParseError as error:
        raise InvalidRule(f"not CEL: {rule}: {error}") from error


def holds(rule: str, value: Any) -> bool:
    """Return whether a value meets a rule. Values that differ only in what it ignores share an evaluation."""
    reads = _find_reads(rule)
    if reads is not None and isinstance(value, Mapping):
        value = {name: value[name] if is_read else True for name, is_read in reads.items() if name in value}
    return _holds(rule, json.dumps(value))


@functools.cache
def _find_reads(rule: str) -> dict[str, bool] | None:
    """Return the fields in a rule, each with whether its value matters and not only its presence.

    Return None if the rule may use `self` in another way, such as in `size(self)` or `self.all(...)`.
    """
    without_tests = _PRESENCE_TEST.sub("", rule)
    if _SELF.search(_FIELD.sub("", without_tests)):
        return None
    tested, read = _PRESENCE_TEST.findall(rule), _FIELD.findall(without_tests)
    return dict.fromkeys(tested, False) | dict.fromkeys(read, True)


@functools.lru_cache(maxsize=1024)  # a rule takes milliseconds, and most parts of manifests repeat
def _holds(rule: str, value_json: str) -> bool:
    try:
        return bool(program(rule).evaluate({"self": json_to_cel(json.loads(value_json))}))
    except CELEvalError:
        return False
