"""What is written of objects makes fresh ones the same, and what cannot be written is refused."""

from __future__ import annotations

import collections
import dataclasses
import json
import random
from collections.abc import Callable
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, ConfigRecord, MetricRecord
from hypothesis import given
from hypothesis import strategies as st
from hypothesis.extra import numpy as st_numpy

from federation.analytics.settings import Settings
from federation.flower import object_state
from tests.unit.federation.flower.object_restarts import again

PLAIN = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text() | st.binary()
KEYS = st.text() | st.integers() | st.tuples(st.integers(), st.text())
NDARRAYS = st_numpy.arrays(
    st.sampled_from([np.float32, np.float64, np.int64, np.uint8, np.bool_, np.float16]),
    st_numpy.array_shapes(min_dims=0, max_dims=3, min_side=0),
)
VALUES = st.recursive(
    PLAIN | NDARRAYS | NDARRAYS.map(np.transpose) | st.frozensets(st.integers()),
    lambda inner: (
        st.lists(inner)
        | st.dictionaries(KEYS, inner)
        | st.tuples(inner, inner)
        | st.sets(st.text()).map(lambda original: original)
    ),
    max_leaves=15,
)


class Thing:
    """An object as an app has them."""

    def __init__(self, **values: Any) -> None:
        vars(self).update(values)


def origins(**roots: object) -> object_state.Origins:
    """As a start begins with these."""
    return object_state.Origins(roots, lambda name: name == __name__)


def same(actual: Any, want: Any) -> bool:
    """Equal in type and value, to the bit."""
    if isinstance(want, np.ndarray):
        described = (actual.dtype, actual.shape, actual.flags.f_contiguous) == (
            want.dtype, want.shape, want.flags.f_contiguous,
        )  # fmt: skip
        return type(actual) is np.ndarray and described and actual.tobytes() == want.tobytes()
    if type(actual) is not type(want):
        return False
    if isinstance(want, dict):
        keys = same(list(actual), list(want))
        return keys and all(same(actual[key], value) for key, value in want.items())
    if isinstance(want, list | tuple):
        return len(actual) == len(want) and all(map(same, actual, want))
    return bool(actual == want)


@given(VALUES)
def test_law_what_is_read_is_what_was_written(value: object) -> None:
    """Whatever plain values, containers and arrays an object holds."""
    was, fresh = Thing(value=None), Thing(value=None)
    baseline = origins(thing=was)
    was.value = value  # type: ignore[attr-defined]
    again(object_state.write({"thing": was}, baseline), origins(thing=fresh))
    assert same(fresh.value, value)  # type: ignore[attr-defined]


def test_an_object_that_was_there_is_filled_where_it_stands() -> None:
    """The app's own variables name it as well; what is one object in two places stays one."""

    def made() -> tuple[Thing, list[int], dict[str, Any]]:
        history: list[int] = []
        table: dict[str, Any] = {"inner": Thing(heard=history, sums=np.zeros(3))}
        return Thing(heard=history, table=table, config=ConfigRecord({"lr": 1.0})), history, table

    was, history, table = made()
    baseline = origins(thing=was)
    history.append(7)
    table["inner"].sums += 2
    table["again"] = new = [1]
    was.new, was.config["lr"] = new, 0.5  # type: ignore[attr-defined]
    serialized = object_state.write({"thing": was}, baseline)
    fresh, history, table = made()
    inner, sums, config = table["inner"], table["inner"].sums, fresh.config  # type: ignore[attr-defined]
    assert again(serialized, origins(thing=fresh)) == {"thing": fresh}
    assert (history, inner.heard is history, table["inner"] is inner) == ([7], True, True)
    assert inner.sums is sums
    assert sums.tolist() == [2, 2, 2]
    assert fresh.config is config  # type: ignore[attr-defined]
    assert config == {"lr": 0.5}
    assert fresh.new is table["again"]  # type: ignore[attr-defined]


def test_records_arrays_and_generators() -> None:
    """Flower's records with their arrays, and generators in the middle of their sequences."""

    def made() -> Thing:
        return Thing(
            random=random.Random(1),
            numpy=np.random.default_rng(2),
            older=np.random.RandomState(3),
            records=None,
        )

    was: Any = made()
    baseline = origins(thing=was)
    was.random.random(), was.numpy.normal(size=3), was.older.normal()
    arrays = ArrayRecord({"w": Array(np.arange(6.0).reshape(2, 3))})
    was.records = (arrays, MetricRecord({"loss": float("nan"), "n": 3, "all": [0.5, -0.0]}), np.float32(0.1))
    serialized = object_state.write({"thing": was, "infinite": float("inf")}, baseline)
    fresh: Any = made()
    roots = again(serialized, origins(thing=fresh))
    assert roots["infinite"] == float("inf")
    assert fresh.records[0] == arrays
    assert str(fresh.records[1]) == str(was.records[1])
    assert (type(fresh.records[2]), fresh.records[2]) == (np.float32, np.float32(0.1))
    assert fresh.random.random() == was.random.random()
    assert fresh.numpy.normal() == was.numpy.normal()
    assert fresh.older.normal() == was.older.normal()


def test_what_a_function_closes_over_is_set() -> None:
    """As an evaluation that keeps the best model's round."""

    def made() -> tuple[Callable[[int], None], Callable[[], object]]:
        best, calls = {"round": 0}, 0

        def evaluate(number: int) -> None:
            nonlocal calls
            calls += 1
            best["round"] = number

        return evaluate, lambda: (best, calls)

    evaluate, _ = made()
    baseline = origins(evaluate=evaluate)
    evaluate(4)
    evaluate(5)
    serialized = object_state.write({"evaluate": evaluate}, baseline)
    fresh, read_closure = made()
    again(serialized, origins(evaluate=fresh))
    assert read_closure() == ({"round": 5}, 2)


def late_object(strategy: Any) -> None:
    strategy.late = Thing()


def late_function(strategy: Any) -> None:
    strategy.late = lambda: 1


def part_of_an_array(strategy: Any) -> None:
    strategy.array = np.zeros((4, 4))[:, 1]


def shared_memory(strategy: Any) -> None:
    strategy.array = np.zeros(4)
    strategy.view = strategy.array[:2]


def objects_in_an_array(strategy: Any) -> None:
    strategy.array = np.array([{}, None])


@pytest.mark.parametrize(
    ("does", "says"),
    [
        (late_object, "thing.late is a Thing that was not there"),
        (late_function, "thing.late is a function that was not there"),
        (part_of_an_array, "is a part of another array"),
        (shared_memory, "shares its memory"),
        (objects_in_an_array, "an array of object"),
    ],
)
def test_what_cannot_be_made_again_is_refused(does: Callable[[Any], None], says: str) -> None:
    """By its place; where it is as it was at the start, it is the app's to make."""
    strategy = Thing(counter=collections.Counter(a=1))
    baseline = origins(thing=strategy)
    object_state.write({"thing": strategy}, baseline)
    does(strategy)
    with pytest.raises(object_state.Unsafe, match=says):
        object_state.write({"thing": strategy}, baseline)


def test_a_snapshot_that_names_an_earlier_module_of_hanse_is_read() -> None:
    was = Thing(round=7, settings=Settings.of({"label": "stroke"}, {}))
    written = object_state.write({"thing": was}, origins(thing=was))

    def naming(name: bytes) -> object_state.Written:
        state = written.state.replace(b"federation.analytics.settings.Settings", name)
        assert state != written.state
        return dataclasses.replace(written, state=state)

    fresh = Thing(round=0, settings=Settings.of({"label": "stroke"}, {}))
    with pytest.raises(object_state.Mismatch):
        again(naming(b"tabular.settings.Settings"), origins(thing=fresh))
    again(naming(b"federation.tables.settings.Settings"), origins(thing=fresh))
    assert vars(fresh) == vars(was)


def test_an_app_that_is_built_otherwise_is_found_before_anything_is_changed() -> None:
    """Another class in a place, or nothing."""
    was = Thing(first=[1], second=Thing(value=1))
    serialized = object_state.write({"thing": was}, origins(thing=was))
    different = Thing(first=[], second=[1])
    with pytest.raises(object_state.Mismatch, match=r"thing.second is a builtins.list"):
        again(serialized, origins(thing=different))
    assert vars(different) == {"first": [], "second": [1]}
    with pytest.raises(object_state.Mismatch, match=r"there is no thing.second"):
        again(serialized, origins(thing=Thing(first=[])))


GENERATORS: dict[str, Callable[[], Any]] = {
    "python": lambda: random.Random(1),
    "older": lambda: np.random.RandomState(1),
    **{
        bits.__name__: lambda bits=bits: np.random.Generator(bits(1))  # type: ignore[misc]
        for bits in (
            np.random.MT19937,
            np.random.PCG64,
            np.random.PCG64DXSM,
            np.random.Philox,
            np.random.SFC64,
        )
    },
}


def changed(serialized: object_state.Written, change: Callable[[Any], None]) -> object_state.Written:
    """The same with another state."""
    encoded = json.loads(serialized.state)
    change(encoded)
    return dataclasses.replace(serialized, state=json.dumps(encoded).encode())


def parts_of(encoded: Any) -> dict[str, Any]:
    """What a written mapping holds, by key."""
    return {key: value for key, value in encoded["of"] if isinstance(key, str)}


def drawn(generator: Any) -> list[float]:
    """Its next numbers."""
    return [generator.random() for _ in range(3)]


@pytest.mark.parametrize("kind", GENERATORS)
def test_a_generator_goes_on_where_it_was(kind: str) -> None:
    """Of each kind that there is; one of another kind is found before anything is changed."""
    was, fresh = GENERATORS[kind](), GENERATORS[kind]()
    baseline = origins(generator=was)
    drawn(was)
    serialized = object_state.write({"generator": was}, baseline)
    again(serialized, origins(generator=fresh))
    assert drawn(fresh) == drawn(was)
    for other_kind in GENERATORS.keys() - {kind}:
        generator = GENERATORS[other_kind]()
        with pytest.raises(object_state.Mismatch):
            again(serialized, origins(generator=generator))
        assert drawn(generator) == drawn(GENERATORS[other_kind]())


@pytest.mark.parametrize(
    ("kind", "place", "number"),
    [
        ("MT19937", "pos", 10**9), ("MT19937", "pos", 625), ("MT19937", "pos", -1), ("older", "pos", 10**9),
        ("Philox", "buffer_pos", 5), ("Philox", "buffer_pos", -1), ("Philox", "buffer_pos", "4"),
        ("PCG64", "has_uint32", 2**70), ("PCG64", "has_uint32", None),
    ],
)  # fmt: skip
def test_a_generator_is_not_set_to_what_ends_the_process(kind: str, place: str, number: object) -> None:
    """A place outside its table: the next draw would read there."""
    was = Thing(before=[1], generator=GENERATORS[kind]())
    serialized = object_state.write({"thing": was}, origins(thing=was))

    def change(encoded: Any) -> None:
        state = parts_of(encoded["thing"])["generator"]["of"]
        holds = state if place in parts_of(state) else parts_of(state)["state"]
        holds["of"] = [[key, number if key == place else value] for key, value in holds["of"]]

    fresh: Any = Thing(before=[], generator=GENERATORS[kind]())
    with pytest.raises(object_state.Unreadable):
        again(changed(serialized, change), origins(thing=fresh))


@pytest.mark.parametrize(
    "fields",
    [
        {"blob": 17},
        {"dtype": "<f8"},
        {"dtype": "nothing"},
        {"shape": [4]},
        {"is": "nothing"},
        {"is": "same"},
        {"is": "again", "number": 10**6},
        {"is": "dict", "of": [[{"is": "list", "of": []}, 1]]},
        {"is": "MetricRecord", "of": [["loss", "no number"]]},
        {"is": "scalar", "dtype": "<f4", "hex": {"is": 3}},
    ],
)
def test_an_invalid_value_is_refused(fields: dict[str, object]) -> None:
    serialized = object_state.write({"array": np.ones(3, np.float32)}, origins())
    with pytest.raises(object_state.Unreadable):
        again(changed(serialized, lambda encoded: encoded["array"].update(fields)), origins())


@pytest.mark.parametrize("state", [b"", b"[]", b'{"a": {}}', b'{"a": ' + b"[" * 100_000])
def test_what_is_no_state_is_refused(state: bytes) -> None:
    with pytest.raises(object_state.Unreadable):
        again(object_state.Written(state, (), lambda _: False), origins())


def test_a_generator_of_an_unknown_kind_is_not_written() -> None:
    """Nobody could check its state."""

    class Own(np.random.MT19937):
        """Somebody's own source of bits."""

    strategy = Thing(generator=np.random.Generator(Own(1)))
    with pytest.raises(object_state.Unsafe, match="is of no kind whose state can be checked"):
        object_state.write({"thing": strategy}, origins(thing=strategy))


@given(st.lists(st.integers(0, 200)), st.lists(st.integers(0, 200)), st.lists(st.integers(0, 200)))
def test_a_set_has_its_order_again_or_is_named(
    first: list[int], added: list[int], removed: list[int]
) -> None:
    thing, fresh = Thing(seen=set(first)), Thing(seen=set(first))
    at_start = origins(thing=thing)
    thing.seen.update(added)
    thing.seen.difference_update(removed)

    written = object_state.write({"thing": thing}, at_start)
    again(written, origins(thing=fresh))

    assert fresh.seen == thing.seen
    assert list(fresh.seen) == list(thing.seen) or written.reordered == ["thing.seen"]
    assert not written.reordered or added or removed


def test_a_set_with_a_table_of_another_size_is_named() -> None:
    """Its next items would be in other places."""
    shrunk = set(range(100))
    for number in range(2, 100):
        shrunk.remove(number)
    assert object_state.write({"shrunk": shrunk, "small": {0, 1}}, origins()).reordered == ["shrunk"]


def test_the_object_of_a_built_in_method_is_restored() -> None:
    thing, fresh = Thing(next_rate=[0.1, 0.2, 0.3].pop), Thing(next_rate=[0.1, 0.2, 0.3].pop)
    at_start = origins(thing=thing)
    thing.next_rate()
    again(object_state.write({"thing": thing}, at_start), origins(thing=fresh))
    assert fresh.next_rate() == 0.2
