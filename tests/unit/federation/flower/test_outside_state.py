"""Tests that Hanse notices state that an app keeps outside of its strategy, in any place."""

from __future__ import annotations

import collections
import functools
import importlib
import random
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord
from flwr.serverapp import strategy as strategies

from coordinator.aggregator.resume import held_strings
from federation.flower import object_state, outside_state

MODULE = "an_app_of_a_test"

SOURCE = """
import functools
import logging
import threading

import numpy as np
from flwr.app import ArrayRecord, Context, RecordDict
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAdam, FedAvg

app = ServerApp()
inner = FedAdam()
context = Context(run_id=1, node_id=0, node_config={}, state=RecordDict(), run_config={})
velocity = ArrayRecord([np.zeros(3)])
log = logging.getLogger(__name__)
table = np.zeros(100)
best = 0.0
history = []
local = None


class Helper:
    shared = {"a": 1}
    __slots__ = ("value",)

    def __init__(self):
        self.value = 0


helper = Helper()


def evaluate(number, arrays):
    return helper


def counting(number, arrays):
    counting.calls = getattr(counting, "calls", 0) + 1


def wrapped(function):
    seen = set()

    @functools.wraps(function)
    def inner(*args):
        seen.add(args)
        return function(*args)

    return inner


@wrapped
def decorated(number):
    return number


def defaults(number, known=[]):
    known.append(number)


def set_global():
    global best
    best = 1.0


def lazy():
    global another
    another = 1


def step(value):
    return value


def steps():
    global step
    step = lambda value: value


@functools.lru_cache
def loaded(name):
    return [name]


def make_reader(maxsize):
    @functools.lru_cache(maxsize)
    def read(name):
        return {"name": name, "rows": []}

    return read


def delegating():
    hidden = FedAdam()

    class Delegating(FedAvg):
        def aggregate_train(self, server_round, replies):
            return hidden.aggregate_train(server_round, replies)

    return Delegating(), hidden
"""


@pytest.fixture
def app(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ModuleType]:
    (tmp_path / f"{MODULE}.py").write_text(SOURCE)
    monkeypatch.syspath_prepend(str(tmp_path))
    yield importlib.import_module(MODULE)
    del sys.modules[MODULE]


def an_array_in_anothers_place(app: ModuleType) -> None:
    """As in each round, the new array replaces a deleted one, perhaps at the same address in memory."""
    for value in (1.0, 2.0, 3.0):
        app.velocity["0"] = Array(np.full(3, value))


@pytest.mark.parametrize(
    ("does", "says"),
    [
        (lambda app: setattr(app.inner, "m_t", {"0": np.ones(3)}), "inner has changed"),
        (lambda app: app.context.state.update(best=ArrayRecord([np.ones(3)])), "context has changed"),
        (an_array_in_anothers_place, "velocity has changed"),
        (lambda app: app.evaluate(1, None), ""),
        (lambda app: app.set_global(), "best has changed"),
        (lambda app: app.lazy(), "another has changed"),
        (lambda app: app.history.append(1), "history has changed"),
        (lambda app: app.table.put(3, 1), "table has changed"),
        (lambda app: setattr(app.helper, "value", 1), "helper has changed"),
        (lambda app: app.Helper.shared.update(a=2), "Helper.shared has changed"),
        (lambda app: app.counting(1, None), "attributes of an_app_of_a_test.counting has changed"),
        (lambda app: app.decorated(1), "seen of an_app_of_a_test.decorated has changed"),
        (lambda app: app.defaults(1), "defaults of an_app_of_a_test.defaults has changed"),
    ],
)
def test_what_is_remembered_is_named(
    app: ModuleType, does: Callable[[ModuleType], object], says: str
) -> None:
    """All that a round's code can reach in the app's own modules."""
    changed = outside_from(app.evaluate)
    assert changed() == ""
    does(app)
    if says:
        assert says in changed()
    else:
        assert changed() == ""


def test_what_was_there_is_held(app: ModuleType) -> None:
    """The one after the next is made where the first one stood, if that is free: it is not the same."""
    for _ in range(20):
        changed = outside_from(app.evaluate)
        app.steps()
        app.steps()
        assert changed().endswith("has changed")


def test_what_a_strategy_delegates_to_is_looked_at(app: ModuleType) -> None:
    """A stock strategy that one of the app's own has in a closure: no snapshot has what it remembers."""
    strategy, hidden = app.delegating()
    assert isinstance(strategy, strategies.Strategy)
    changed = outside_from(strategy)
    assert changed() == ""
    hidden.m_t = {"0": np.ones(3)}
    assert "hidden of an_app_of_a_test.delegating" in changed()


def test_code_within_what_cannot_be_looked_into_is_looked_at(app: ModuleType) -> None:
    """An evaluation function with bound arguments can change global variables like any other function."""
    changed = outside_from(functools.partial(app.evaluate, 1))
    assert changed() == ""
    app.set_global()
    assert "best has changed" in changed()
    aggregation = strategies.FedAvg(train_metrics_aggr_fn=functools.partial(app.evaluate, 1))
    changed = outside_from(aggregation)
    app.history.append(1)
    assert "history has changed" in changed()


@pytest.mark.parametrize("maxsize", [None, 128, 2])
@pytest.mark.parametrize(
    ("does", "has_changed"),
    [
        (lambda load: (load("first"), load(name="second")), False),
        (lambda load: load("first")["rows"].append(1), True),
        (lambda load: load(name="second").clear(), True),
        (lambda load: load("third"), True),
        (lambda load: load.cache_clear(), True),
    ],
)
def test_a_cache_is_compared_like_a_variable(
    app: ModuleType, maxsize: int | None, does: Callable[[object], object], has_changed: bool
) -> None:
    """The app has a second cache of the same name, which does not hide the first."""
    app.readers = [app.make_reader(maxsize), app.make_reader(maxsize)]
    for reader in app.readers:
        reader("first"), reader(name="second")
        changed = outside_from(app.evaluate)
        does(reader)
        assert changed().startswith("the cache of an_app_of_a_test.make_reader") == has_changed
        assert bool(changed()) == has_changed


@pytest.mark.parametrize(("maxsize", "has_changed"), [(2, True), (3, False)])
def test_the_order_of_use_matters_only_in_a_full_cache(
    app: ModuleType, maxsize: int, has_changed: bool
) -> None:
    app.reader = app.make_reader(maxsize)
    app.reader("first"), app.reader("second")
    changed = outside_from(app.evaluate)
    app.reader("first")
    assert bool(changed()) == has_changed


def test_a_cache_that_is_filled_before_the_start_allows_snapshots(app: ModuleType) -> None:
    changed = outside_from(app.evaluate)
    app.loaded("data")
    assert changed() == "the cache of an_app_of_a_test.loaded has changed"
    changed = outside_from(app.evaluate)
    assert (app.loaded("data"), changed()) == (["data"], "")
    assert "data" in held_strings.find([], lambda name: name == MODULE).strings


def test_an_app_that_reads_the_hits_of_a_cache_gets_no_snapshot(app: ModuleType) -> None:
    app.loaded("data")
    exec("def rate():\n    return lambda: 1 / loaded.cache_info().hits", vars(app))
    with pytest.raises(object_state.Unsafe, match="rate reads a cache's counts"):
        outside_from(app.evaluate)


def outside_from(root: object) -> Callable[[], str]:
    """Start with a strategy or a function. Return the check that precedes each snapshot."""
    origins = object_state.Origins({"root": root}, lambda name: name == MODULE)
    outside = outside_state.OutsideState(origins)
    return lambda: outside.changed(object_state.write({"root": root}, origins).has)


def test_an_attribute_that_cannot_be_saved_must_not_change() -> None:
    counter = collections.Counter(a=1)
    changed = outside_from([counter])
    assert changed() == ""
    counter["a"] += 1
    assert "root[0], a Counter, has changed" in changed()
    with pytest.raises(object_state.Unsafe, match="a lock cannot be compared"):
        outside_from([threading.Lock()])


def test_what_says_nothing_is_not_safe(app: ModuleType) -> None:
    """A lock, and what lies beside one; it is named."""
    app.local = app.threading.Lock()
    with pytest.raises(object_state.Unsafe, match=r"an_app_of_a_test.local: a lock cannot be compared"):
        outside_from(app.evaluate)


def test_a_large_test_set_is_compared_and_not_saved(app: ModuleType) -> None:
    app.table = np.zeros(outside_state.MAXIMUM_BYTES + 1, np.uint8)
    with pytest.raises(object_state.Unsafe, match="table: more than"):
        outside_state.fingerprint("table", app.table)
    changed = outside_from(app.evaluate)
    assert changed() == ""
    roots = {"images": app.table, "labels": np.zeros((9, 3))[:, 0]}
    origins = object_state.Origins(roots, lambda _: False)
    outside_state.OutsideState(origins)
    assert not object_state.write(roots, origins).blobs

    app.table[-1] = 1
    assert "table has changed" in changed()
    assert len(object_state.write(roots, origins).blobs) == 1


def test_libraries_are_trusted(app: ModuleType) -> None:
    """Where no code of the app's own is called, none is looked at."""
    changed = outside_from(importlib.import_module)
    app.set_global()
    assert changed() == ""


def test_the_state_behind_a_built_in_method_is_noticed() -> None:
    strategy = strategies.FedAvg()
    vars(strategy).update(next_rate=iter([0.1, 0.2]).__next__, draw=random.random)
    origins = object_state.Origins({"strategy": strategy}, lambda _: False)
    outside = outside_state.OutsideState(origins)
    in_a_module = outside_state.fingerprint("rates", [vars(strategy)["next_rate"], random.random])

    random.random()
    assert not outside.changed(object_state.write({"strategy": strategy}, origins).has)
    assert outside_state.fingerprint("rates", [vars(strategy)["next_rate"], random.random]) == in_a_module

    vars(strategy)["next_rate"]()
    changed = outside.changed(object_state.write({"strategy": strategy}, origins).has)
    assert changed == "strategy.next_rate.__self__, a list_iterator, has changed and cannot be saved"
    assert outside_state.fingerprint("rates", [vars(strategy)["next_rate"], random.random]) != in_a_module
