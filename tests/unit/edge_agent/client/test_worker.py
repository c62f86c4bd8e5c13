"""Tests that each message gets one reply, also from apps that fail."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from flwr.app import ConfigRecord, Context, Message, RecordDict
from flwr.clientapp import ClientApp

from edge_agent.client import worker
from federation.apps import tracebacks
from federation.flower import host
from federation.flower import messages as flower_messages
from tests.fakes import exchange as fakes

process = fakes.process


def message(message_id: str = "m-1") -> Message:
    request = Message(RecordDict(), 5, "train")
    flower_messages.set_message_id(request, message_id)
    return request


def make(app: Callable[[Message, Context], Any]) -> worker.Worker:
    return worker.Worker(app, host.make_context(1, 5, {}, {}))  # type: ignore[arg-type]


def raises(error: BaseException) -> Callable[[Message, Context], Message]:
    def app(message: Message, context: Context) -> Message:
        raise error

    return app


def test_a_reply_is_handed_on() -> None:
    """The very object, without a traceback."""
    replies: list[Message] = []

    def app(message: Message, context: Context) -> Message:
        replies.append(Message(RecordDict(), reply_to=message))
        return replies[0]

    answer = make(app).answer(message())
    assert answer.reply is replies[0]
    assert answer.traceback_tail == ()


@pytest.mark.parametrize(
    "error, code, reason",
    [
        (ValueError("too small"), 2, "<class 'ValueError'>:<'too small'>"),
        (MemoryError(), 2, "MemoryError"),
        (BaseException("odd"), 2, "BaseException"),
        (SystemExit(3), 8, "the ClientApp called exit(3)"),
        (SystemExit(), 8, "the ClientApp called exit(None)"),
    ],
)
def test_what_an_app_raises_becomes_flowers_error(error: BaseException, code: int, reason: str) -> None:
    """With the code that apps expect, the reason in Flower's form, and the end of the traceback."""
    answer = make(raises(error)).answer(message())
    assert answer.reply.error.code == code
    assert reason in str(answer.reply.error.reason)
    assert answer.reply.metadata.reply_to_message_id == "m-1"
    assert type(error).__name__ in answer.traceback_tail[-1]
    assert len(answer.traceback_tail) <= tracebacks.MAXIMUM_LINES


def test_an_interrupt_is_not_the_apps() -> None:
    """Whoever stops the process stops it."""
    with pytest.raises(KeyboardInterrupt):
        make(raises(KeyboardInterrupt())).answer(message())


@pytest.mark.parametrize("returned", [None, RecordDict(), 7])
def test_what_is_no_message_is_an_error(returned: object) -> None:
    """The reason names what came instead."""
    answer = make(lambda message, context: returned).answer(message())
    assert answer.reply.error.code == 2
    assert f"returned {type(returned).__name__}" in str(answer.reply.error.reason)


def test_the_answer_to_another_message_is_an_error() -> None:
    """It would never be counted, and the message would wait for ever."""
    earlier = Message(RecordDict(), reply_to=message("m-0"))
    answer = make(lambda message, context: earlier).answer(message())
    assert answer.reply.error.code == 2
    assert "'m-0' instead of 'm-1'" in str(answer.reply.error.reason)


def test_state_is_kept_after_an_exception() -> None:
    """What the app put into its context before it failed is there the next time."""

    def app(message: Message, context: Context) -> Message:
        context.state[str(len(context.state))] = ConfigRecord()
        if len(context.state) == 1:
            raise RuntimeError
        return Message(RecordDict({"n": ConfigRecord({"n": len(context.state)})}), reply_to=message)

    working = make(app)
    assert working.answer(message()).reply.has_error()
    assert working.answer(message()).reply.content["n"]["n"] == 2  # type: ignore[index]


def test_an_action_that_the_app_lacks_is_an_error() -> None:
    """As a real ClientApp says it."""
    working = worker.Worker(ClientApp(), host.make_context(1, 5, {}, {}))
    assert working.answer(message()).reply.error.code == 2


def test_changes_of_the_context_outlive_the_process() -> None:
    """The next message finds the same context, whether the client was started again or not."""
    contexts: list[tuple[Any, ...]] = []

    def app(message: Message, context: Context) -> Message:
        configs = dict(context.run_config), dict(context.node_config)
        contexts.append((*configs, dict(context.state), hasattr(context, "model")))
        context.run_config["lr"] = float(context.run_config["lr"]) / 2
        context.run_config["new"] = "text"
        context.run_config["object"] = {"no": "config"}  # type: ignore[assignment]
        context.node_config.pop("old", None)
        context.state["calls"] = ConfigRecord({"number": len(contexts)})
        context.model = "of this message"  # type: ignore[attr-defined]
        return Message(RecordDict(), reply_to=message)

    def start(state: RecordDict) -> worker.Worker:
        context = host.make_context(1, 5, {"old": 1, "site": 2}, {"lr": 1.0, "rounds": 3}, state)
        return worker.Worker(app, context)  # type: ignore[arg-type]

    living = start(RecordDict())
    for number in range(3):
        living.answer(message(f"m-{number}"))
    without = contexts.copy()
    contexts.clear()
    state = RecordDict()
    for number in range(3):
        client = start(state)
        client.answer(message(f"m-{number}"))
        state = client.state

    assert contexts == without
    assert contexts[2] == (
        {"lr": 0.25, "rounds": 3, "new": "text"}, {"site": 2}, {"calls": ConfigRecord({"number": 2})}, False,
    )  # fmt: skip
    client.restore(RecordDict())
    client.answer(message("another-training"))
    assert contexts[3] == ({"lr": 1.0, "rounds": 3}, {"old": 1, "site": 2}, {}, False)


def test_an_app_that_changes_no_config_leaves_nothing_of_it() -> None:
    """Its state is what it put there, so files of an earlier version and of this one are alike."""
    client = make(lambda message, context: Message(RecordDict(), reply_to=message))
    client.answer(message())
    assert len(client.state) == 0
