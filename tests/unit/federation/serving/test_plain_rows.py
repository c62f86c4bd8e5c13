"""Requests that are lists of rows."""

from __future__ import annotations

import json
import random

import pytest

from federation.serving import protocol

INPUTS = (
    protocol.Tensor("pair", "INT64", (-1, 2)),
    protocol.Tensor("age", "FP64"),
    protocol.Tensor("sex", "BYTES"),
)


def echoed(rows: object) -> object:
    request = protocol.read(json.dumps(rows).encode(), None, INPUTS, frozenset({"age", "sex"}))
    return json.loads(protocol.write("m", "1", request, request.inputs).data)


def test_each_row_gets_its_own_values_back() -> None:
    generator = random.Random(3)
    rows = [{"pair": [number, 1], "age": generator.random(), "sex": f"ä{number}"} for number in range(200)]
    for row in rows:
        for name in generator.sample(["age", "sex"], generator.randrange(3)):
            del row[name]
    assert echoed(rows) == [{"age": None, "sex": ""} | row for row in rows]


def test_rows_may_spell_and_order_their_names_differently() -> None:
    rows = [{"pair": [1, 2], "Age": 3}, {"AGE": 4, "pair": [5, 6]}, {"pair": [7, 8], "Age": 9}]
    assert echoed(rows) == [
        {"pair": [1, 2], "age": 3},
        {"pair": [5, 6], "age": 4},
        {"pair": [7, 8], "age": 9},
    ]


@pytest.mark.parametrize(
    ("rows", "message"),
    [
        ([], "one for each row"),
        ([{"pair": [1, 2]}, 5], "one for each row"),
        ([{"pair": [1, 2]}, {"age": 1}], "row 2: the model needs the input pair"),
        ([{"pair": [1, 2]}] * 2 + [{"age": 1}] * 2, "row 3: the model needs the input pair"),
        ([{"pair": [1, 2], "agee": 1}], "row 1: the model has no input agee"),
        ([{"pair": [1, 2], "age": "old"}], "input age"),
        ([{"pair": 1}, {"pair": 2}], "a value for each row"),
        ([{"age": 1}] * 400_000, "at most 349525 rows"),
    ],
)
def test_a_wrong_list_is_refused_with_its_cause(rows: list, message: str) -> None:
    with pytest.raises(protocol.InvalidRequest, match=message):
        echoed(rows)
