"""Tests for a round whose journal has no disk space: nothing is lost or repeated, deadlines are paused, and
the round continues.
"""

from __future__ import annotations

import concurrent.futures
import threading
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, Context, Message, MetricRecord, RecordDict

from coordinator.aggregator.driver import mailbox
from coordinator.aggregator.journal import disk_space
from coordinator.aggregator.rounds import events
from tests.fakes import disks
from tests.fakes import exchange as fakes


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[disks.Disk]:
    """A disk for the journal and nothing else."""
    monkeypatch.setattr(disk_space, "RETRY_SECONDS", 0.01)
    with disks.mounted(tmp_path, 24) as mounted:
        yield mounted


class Clients:
    """Two that answer with the model and their own number added; each waits at its gate."""

    def __init__(self, federation: fakes.Federation) -> None:
        self.asked: list[str] = []
        self.at_work, self.gate = threading.Semaphore(0), threading.Event()
        federation.expect("zurich", "geneva")
        self.clients = [federation.client(name, self._answers(name)) for name in ("zurich", "geneva")]
        federation.started()

    def _answers(self, name: str) -> fakes.Answer:
        def answer(message: Message, context: Context) -> Message:
            del context
            self.asked.append(name)
            self.at_work.release()
            assert self.gate.wait()
            sent = message.content["arrays"]["w"].numpy()  # type: ignore[index, call-overload]
            record = RecordDict(
                {
                    "arrays": ArrayRecord({"w": Array(sent + np.float32(len(name)))}),
                    "metrics": MetricRecord({"num-examples": 1}),
                }
            )
            return Message(record, reply_to=message)

        return answer

    def until_at_work(self) -> None:
        """Both have the message."""
        for _ in self.clients:
            assert self.at_work.acquire()


def ask(values: int) -> list[Message]:
    """The same model for both."""
    arrays = ArrayRecord({"w": Array(np.arange(values, dtype=np.float32))})
    return [
        Message(RecordDict({"arrays": arrays}), fakes.node(name), "train") for name in ("zurich", "geneva")
    ]


def model(replies: list[Message]) -> dict[int, bytes]:
    """What came of whom."""
    return {
        reply.metadata.src_node_id: reply.content["arrays"]["w"].numpy().tobytes()  # type: ignore[index, call-overload]
        for reply in replies
    }


@pytest.mark.parametrize("values", [8, 100_000, 1_000_000], ids=["small", "one chunk", "many chunks"])
def test_replies_wait_for_room(disk: disks.Disk, values: int) -> None:
    """Those that were on their way come when there is room; status says what is waited for."""
    with fakes.Federation(disk.path) as federation:
        clients = Clients(federation)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            future = pool.submit(federation.grid.send_and_receive, ask(values))
            clients.until_at_work()
            disk.fill()
            clients.gate.set()
            federation.until(lambda: federation.progress.report().reason == "StorageFull")
            assert str(disk.path) in federation.progress.report().message
            disk.make_room()
            replies = future.result()
        federation.until(lambda: not federation.progress.report().reason)
        sent = np.arange(values, dtype=np.float32)
        want = {fakes.node(n): (sent + np.float32(len(n))).tobytes() for n in ("zurich", "geneva")}
        assert model(replies) == want
        again = model(federation.grid.send_and_receive(ask(values)))
        assert again == want
        assert sorted(clients.asked) == ["geneva", "geneva", "zurich", "zurich"]


def test_a_client_that_leaves_meanwhile_does_not_hold_up_the_rest(disk: disks.Disk) -> None:
    """The client's outcome is written when there is space again, and deadlines continue."""
    with fakes.Federation(disk.path) as federation:
        clients = Clients(federation)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            future = pool.submit(federation.grid.send_and_receive, ask(1_000_000))
            clients.until_at_work()
            disk.fill()
            clients.gate.set()
            federation.until(lambda: federation.progress.report().reason == "StorageFull")
            for client in clients.clients:
                client.vanish()
            assert federation.progress.report().reason == "StorageFull"
            disk.make_room()
            federation.until(lambda: not federation.progress.report().reason)
            federation.handle(events.StopAsked("TrainingEnded", "the test is over"))
            with pytest.raises(mailbox.TrainingOverError):
                future.result()


def test_a_training_may_be_stopped_while_there_is_no_room(disk: disks.Disk) -> None:
    """The app's call ends, also where it waits for the disk."""
    with fakes.Federation(disk.path) as federation:
        Clients(federation)
        disk.fill()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            future = pool.submit(federation.grid.send_and_receive, ask(8))
            federation.until(lambda: federation.progress.report().reason == "StorageFull")
            federation.handle(events.StopAsked("StopRequested", "enough"))
            with pytest.raises(mailbox.TrainingOverError) as over:
                future.result()
        assert over.value.reason == "StopRequested"
        disk.make_room()


def test_no_deadline_runs_while_there_is_no_room() -> None:
    """A timer that fires meanwhile is set again when there is some, for what was left."""
    with fakes.Driving() as driving:
        driving.join("zurich", "geneva")
        for session in driving.sessions.values():
            session.holds_back = True
        driver = driving.driver
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            driving.on_loop(lambda: driver.on_disk_space("no room"))
            future = pool.submit(driving.grid.send_and_receive, ask(8), timeout=0.05)
            assert driving.sessions["geneva"].arrived.wait()
            driving.clock += 1000.0
            driving.pause(0.1)  # a timer that was set before this one fires before it
            assert not future.done()
            driving.on_loop(lambda: driver.on_disk_space(""))
            with pytest.raises(mailbox.TrainingOverError, match="no reply within"):
                future.result()
