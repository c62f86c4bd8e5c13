"""Evaluates CEL rules without a Kubernetes API server, with cel-python.

A rule that cannot be evaluated counts as violated, as in Kubernetes. `checking` decides which rule applies to
which value.
"""

from __future__ import annotations

import functools
import json
import re
from typing import Any

import celpy
from celpy.adapter import json_to_cel
from celpy.celparser import CELParseError
from celpy.evaluation import CELEvalError

_OLD_SELF = re.compile(r"\boldSelf\b")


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
    return _holds(rule, json.dumps(value))


@functools.lru_cache(maxsize=1024)  # a rule takes milliseconds, and most parts of manifests repeat
def _holds(rule: str, value_json: str) -> bool:
    try:
        return bool(program(rule).evaluate({"self": json_to_cel(json.loads(value_json))}))
    except CELEvalError:
        return False
