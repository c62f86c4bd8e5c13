"""A script's variables after a restart: they are those of the unbroken client, or they are named."""

import collections
import threading
from collections.abc import Callable
from typing import Any

import numpy as np
from flwr.app import RecordDict

from edge_agent.client import script_state
from federation.flower import host


class Trainer:
    def __init__(self) -> None:
        self.rows = np.arange(200_000.0).reshape(-1, 4)[:, :3]  # a part of another array
        self.weights, self.seen = np.zeros(3), collections.deque[int]()


class Client:
    def __init__(self) -> None:
        self.trainer, self.steps, self.first_only = Trainer(), 0, True
        self.alias = self.trainer.weights


def answer(client: object, step: Callable[[Any], None], state: RecordDict) -> script_state.ScriptState:
    variables = script_state.ScriptState(client, lambda name: name == __name__)
    variables.around(lambda *_: step(client))(None, host.make_context(1, 2, {}, {}, state))  # type: ignore[arg-type]
    return variables


def train(client: Any) -> None:
    client.steps += 1
    client.trainer.weights += client.trainer.rows[client.steps]
    client.history = [*getattr(client, "history", ()), client.steps]
    vars(client).pop("first_only", None)


def test_what_has_changed_is_restored_and_the_data_are_not_stored() -> None:
    state = RecordDict()
    for _ in range(3):
        client: Any = Client()
        variables = answer(client, train, state)
    assert (client.steps, client.history, list(client.alias)) == (3, [1, 2, 3], [24, 27, 30])
    assert client.alias is client.trainer.weights
    assert not [name for name in variables.lost() if name.startswith("self")]
    assert state.config_records[script_state.RECORD].count_bytes() < 5000


def test_what_cannot_be_kept_is_named_and_the_rest_is_kept() -> None:
    def step(client: Any) -> None:
        train(client)
        client.trainer.seen.append(1)
        client.lock = threading.Lock()

    state, client = RecordDict(), Client()
    answer(Client(), step, state)
    lost = answer(client, step, state).lost()
    assert [name for name in lost if name.startswith("self")] == ["self.lock", "self.trainer.seen"]
    assert client.steps == 2


def test_a_client_in_the_closure_of_client_fn_is_kept() -> None:
    def make_client_fn() -> Callable[[], Client]:
        client = Client()
        return lambda: client

    state = RecordDict()
    for _ in range(2):
        answer(client_fn := make_client_fn(), lambda function: train(function()), state)
    assert client_fn().steps == 2
