"""Another attempt at a message starts where the failed one did, and a slow client holds no old models."""

from __future__ import annotations

import gc
import weakref
from pathlib import Path

import pytest
from flwr.app import ConfigRecord, Context, Message, RecordDict

from edge_agent.client import message_handler, worker
from edge_agent.client.state import saved_state
from federation.flower import host
from federation.flower import messages as flower_messages
from federation.wire.encoding import codec
from federation.wire.streams import outbox
from tests.fakes import exchange as fakes
from tests.fakes.saved_states import KEY

process = fakes.process


def message(message_id: str, action: str = "counts") -> Message:
    sent = Message(RecordDict({"config": ConfigRecord({"action": action})}), 5, "train")
    flower_messages.set_message_id(sent, message_id)
    return sent


class Client:
    """Its app counts the calls in its state, and may fail afterwards."""

    def __init__(self, directory: Path, *, restarts: bool) -> None:
        self.directory, self._restarts = directory, restarts
        self._start()

    def _start(self) -> None:
        self._saved = saved_state.SavedState(self.directory, KEY, sync=lambda _: None, has_thread=False)
        context = host.make_context(1, 5, {}, {}, self._saved.open())
        self._sent: list[codec.OutgoingMessage] = []
        app = worker.Worker(self._app, context)
        self._handler = message_handler.MessageHandler(
            app, self._saved, send=self._sent.append, send_log=list, adds_noise=lambda: False
        )

    def _app(self, received: Message, context: Context) -> Message:
        action, state = received.content["config"]["action"], context.state
        self._found = state["count"]["calls"] if "count" in state else 0
        if not action.startswith("reads"):
            state["count"] = ConfigRecord({"calls": self._found + 1})
        if action == "cannot be saved, fails":
            state["count"]["calls"] = 2**70
        if action.startswith("resets"):
            state["count"]["calls"] = 7
        if action.endswith("fails"):
            raise OSError(116, "Stale file handle")
        return Message(RecordDict(), reply_to=received)

    def answer(self, message_id: str, action: str = "counts") -> tuple[int, str, str]:
        """Return the count that the app found, and the reply's mark."""
        if self._restarts:
            self._start()
        self._handler.take(message(message_id, action))
        self._saved.on_confirmed(outbox.reply_id(message_id))
        marks = {mark.part: (mark.before, mark.after) for mark in self._sent[-1].header.state_marks}
        return self._found, *marks.get("context.state", ("no mark", "no mark"))

    def states(self) -> list[Path]:
        return sorted(self.directory.glob("state-*"))


@pytest.fixture(params=[False, True], ids=["one process", "a process for each message"])
def client(request: pytest.FixtureRequest, tmp_path: Path) -> Client:
    return Client(tmp_path / "kept", restarts=request.param)


def test_each_attempt_starts_from_the_state_before_the_first(client: Client) -> None:
    assert client.answer("t-2-5") == (0, "", "t-2-5")
    assert client.answer("t-4-5", "fails") == (1, "t-2-5", "t-2-5")
    assert client.answer("t-4-5.a1", "fails") == (1, "t-2-5", "t-2-5")
    assert client.answer("t.retried-4-5") == (1, "t-2-5", "t.retried-4-5")
    assert client.answer("t-6-5", "reads") == (2, "t.retried-4-5", "t.retried-4-5")
    assert len(client.states()) == 1


def test_the_first_state_is_empty_again(client: Client) -> None:
    client.answer("t-2-5", "fails")
    assert client.answer("t-2-5.a1") == (0, "", "t-2-5.a1")


def test_the_next_message_finds_what_a_failed_one_left_as_in_flower(client: Client) -> None:
    client.answer("t-2-5")
    client.answer("t-4-5", "fails")
    assert client.answer("t-6-5")[0] == 2


def test_an_answer_that_succeeded_is_never_undone(client: Client) -> None:
    client.answer("t-2-5")
    assert client.answer("t-2-5.a1") == (1, "t-2-5", "t-2-5.a1")


def test_a_training_that_begins_again_has_no_earlier_state(client: Client) -> None:
    client.answer("t-2-5")
    assert client.answer("u-2-5", "fails") == (0, "", "")
    assert client.answer("u-2-5.a1") == (0, "", "u-2-5.a1")


def test_a_state_that_cannot_be_undone_is_marked(client: Client) -> None:
    client.answer("t-2-5")
    client.answer("t-4-5", "fails")
    client.states()[0].write_bytes(b"damaged")
    assert client.answer("t-4-5.a1") == (2, "t-4-5", "t-4-5.a1")


def test_a_slow_client_holds_only_the_messages_that_are_needed() -> None:
    inbox, references = message_handler.Inbox(), []
    inbox.withdraw("t-0-5")
    for number in range(30):
        waiting = message(f"t-{number}-5")
        references.append(weakref.ref(waiting))
        inbox.put(waiting)
        if number > 1:
            inbox.withdraw(f"t-{number - 1}-5")
    gc.collect()
    assert [reference() for reference in references if reference() is not None] == [waiting]
    assert (inbox.pop("t-28-5"), inbox.pop("t-29-5")) == (None, waiting)


def test_a_failure_that_changed_nothing_costs_no_copy(client: Client) -> None:
    client.answer("t-2-5")
    client.answer("t-4-5", "reads, fails")
    assert client.answer("t-4-5.a1", "reads") == (1, "t-2-5", "t-2-5")


def test_no_attempt_goes_back_to_a_state_that_was_overtaken(tmp_path: Path) -> None:
    """The state on the disk is older than that before the failure, which could not be saved."""
    client = Client(tmp_path / "kept", restarts=False)
    client.answer("t-2-5")
    client.answer("t-4-5", "cannot be saved, fails")
    client.answer("t-6-5", "resets, fails")
    assert client.answer("t-6-5.a1")[0] == 7


def test_only_the_last_withdrawals_are_remembered() -> None:
    inbox = message_handler.Inbox()
    for number in range(message_handler.REMEMBERED_WITHDRAWN + 1):
        inbox.withdraw(f"t-{number}-5")
    assert [inbox.pop(inbox.put(message(f"t-{number}-5"))) is None for number in (0, 1)] == [False, True]
