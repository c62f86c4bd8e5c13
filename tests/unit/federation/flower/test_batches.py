"""Flower's helper sends a phase as one batch, also through a Grid of the app."""

import numpy as np
import pytest
from flwr.app import ArrayRecord, Message, RecordDict
from flwr.serverapp import strategy as strategies
from flwr.serverapp.strategy import strategy_utils

from federation.flower import messages as flower_messages
from federation.flower import watch
from tests.fakes import watched_strategies

process = watched_strategies.process
NODES = [11, 12, 13]


class Grid(watched_strategies.FakeGrid):
    """It refuses to push or pull. One node may miss the timeout."""

    def __init__(self, late: int = 0) -> None:
        super().__init__(lambda node: np.full(2, float(node)))
        self.late, self.timeouts = late, []

    def send_and_receive(self, messages, *, timeout=None):
        self.timeouts.append(timeout)
        batch = sorted(messages, key=lambda message: message.metadata.dst_node_id)
        for message in batch:
            flower_messages.set_message_id(message, f"to-{message.metadata.dst_node_id}")
        return [self.answer(message) for message in batch if message.metadata.dst_node_id != self.late]


class Thin:
    def __init__(self, inner: Grid) -> None:
        self.inner, self.calls = inner, []

    def __getattr__(self, name: str):
        return getattr(self.inner, name)


class OwnSend(Thin):
    def send_and_receive(self, messages, *, timeout=None):
        self.calls.append("send")
        return self.inner.send_and_receive(messages, timeout=timeout)


class OwnPush(Thin):
    def push_messages(self, messages):
        self.calls.append("push")
        return [message_id for message in messages for message_id in self.inner.push_messages([message])]


class OwnPull(Thin):
    def pull_messages(self, ids):
        self.calls.append("pull")
        replies = self.inner.pull_messages(ids)
        assert {reply.metadata.reply_to_message_id for reply in replies} <= set(ids)
        return replies


class OwnEverything(OwnSend, OwnPush, OwnPull):
    pass


class WithoutSend(OwnPush, OwnPull):
    def send_and_receive(self, messages, *, timeout=None):
        raise NotImplementedError


class WithHelper(OwnPush, OwnPull):
    def send_and_receive(self, messages, *, timeout=None):
        self.calls.append("send")
        return strategy_utils.send_and_receive(self, messages, timeout)


def send(grid) -> list[int]:
    messages = (Message(RecordDict(), node, "train") for node in reversed(NODES))
    return [reply.metadata.src_node_id for reply in strategy_utils.send_and_receive(grid, messages, 3600)]


@pytest.mark.parametrize(("late", "answered"), [(0, NODES), (12, [11, 13])])
@pytest.mark.parametrize(
    ("kind", "calls"),
    [
        (Thin, []),
        (OwnSend, ["send"]),
        (OwnPush, ["push"]),
        (OwnPull, ["pull"]),
        (OwnEverything, ["send"]),
        (WithoutSend, ["push", "pull"]),
        (WithHelper, ["send", "push", "pull"]),
    ],
)
def test_an_apps_grid_is_called_once_and_the_replies_are_sorted(kind, calls, late, answered) -> None:
    wrapper = kind(Grid(late))
    assert send(wrapper) == send(wrapper.inner) == answered
    assert (wrapper.calls, wrapper.inner.timeouts) == (calls, [3600, 3600])
    with pytest.raises(NotImplementedError):  # the app's later pushes do not wait
        wrapper.inner.push_messages([])


def test_a_reply_that_an_apps_grid_drops_is_not_awaited() -> None:
    class Filter(Thin):
        def pull_messages(self, ids):
            return self.inner.pull_messages(ids)[1:]

    assert send(Filter(Grid())) == NODES[1:]


def test_a_grid_behind_a_thin_wrapper_still_gets_its_call() -> None:
    wrapper = OwnSend(Grid())
    assert (send(Thin(wrapper)), wrapper.calls) == (NODES, ["send"])


def test_a_pushed_message_has_the_id_that_the_app_gets() -> None:
    class Checking(Thin):
        def push_messages(self, messages):
            ids = self.inner.push_messages(messages)
            assert ids == [message.metadata.message_id for message in messages]
            return ids

    assert send(Checking(Grid())) == NODES


def test_pull_messages_takes_one_of_the_two_names_of_its_parameter() -> None:
    class Echo(Grid):
        def _pull_arrived(self, message_ids):
            return message_ids

    assert Echo().pull_messages(["a"]) == Echo().pull_messages(message_ids=["a"]) == ["a"]
    with pytest.raises(TypeError, match="only one"):
        Grid().pull_messages([], message_ids=[])


class Outer(strategies.FedAvg):
    def start(self, *arguments, **options):
        return super().start(*arguments, **options)


@pytest.mark.parametrize("kind", [strategies.FedAvg, Outer])
@pytest.mark.parametrize("fraction", [0.0, 1.0])
def test_the_initial_arrays_are_not_reported_as_a_result(kind, fraction: float) -> None:
    recorder, returned = watched_strategies.Recorder(), []
    recorder.returned = returned.append
    watching = watch.install(recorder)
    try:
        result = kind(fraction_train=fraction).start(Grid(), ArrayRecord([np.zeros(2)]), 1)
    finally:
        watching.remove()
    assert len(result.arrays) == 1
    assert len(returned) == fraction
