"""A rule gets only the fields that it reads, and gives the result of cel-python for the whole value."""

import itertools
from typing import Any

import celpy
import pytest
from celpy.adapter import json_to_cel

from federation.api.schemas import rules

ABSENT = object()
VALUES = [
    {name: value for name, value in zip(("a", "ab", "size"), values, strict=True) if value is not ABSENT}
    for values in itertools.product((ABSENT, 0, 2, {"b": 1}), (ABSENT, False, 2), (ABSENT, 1))
]


def evaluate_whole(rule: str, value: Any) -> bool:
    environment = celpy.Environment()
    try:
        return bool(environment.program(environment.compile(rule)).evaluate({"self": json_to_cel(value)}))
    except celpy.CELEvalError:
        return False


@pytest.mark.parametrize(
    "rule",
    [
        "has(self.a) != has(self.ab)",
        "!has(self.a) || self.a == 2",
        "has(self.a) && has(self.a.b)",
        "has(self.a) && self.ab == 2",
        "self.size() == 2",
        "self.size () == 2",
        "has(self.a) && size(self) == 1",
        "has(self.a) && self['ab'] == 2",
        "has(self.a) && self.exists(name, name == 'size')",
    ],
)
def test_a_rule_gives_the_result_of_the_whole_value(rule: str) -> None:
    expected = [evaluate_whole(rule, value) for value in VALUES]
    assert set(expected) == {True, False}
    assert [rules.holds(rule, value) for value in VALUES] == expected
