"""Clients that die with work on their hands, and those that come after them: real gRPC, real rounds."""

from __future__ import annotations

import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, ConfigRecord, Context, Message, MetricRecord, RecordDict

from coordinator.aggregator.driver import admission, app_handle, mailbox
from coordinator.aggregator.journal import errors
from coordinator.aggregator.resume import call_history
from coordinator.aggregator.rounds import events
from coordinator.aggregator.serverapp import grid as grids
from edge_agent.client.state import saved_state
from federation.flower import host
from federation.system import failpoints
from federation.wire.streams import outbox
from tests.chaos import proxy as proxies
from tests.fakes import exchange as fakes
from tests.fakes import journals, system_calls
from tests.fakes.waiting import until

KEY = bytes(32)

federation = fakes.federation
proxy = fakes.proxy


class RestartingClient:
    """One cluster's clients, one after the other, over what they keep; the app's state counts its calls."""

    def __init__(self, directory: Path, federation: fakes.Federation) -> None:
        self.kept = directory / "kept"
        self.asked: list[tuple[str, int]] = []
        self.reached, self.gate = threading.Semaphore(0), threading.Event()
        self.gate.set()
        self._federation = federation
        self._keep: saved_state.SavedState | None = None

    def start(self, address: str | None = None) -> fakes.Client:
        self._keep = saved_state.SavedState(self.kept, KEY)
        return self._federation.client("zurich", self.answer, address=address, keep=self._keep)

    def dies(self, client: fakes.Client) -> None:
        """Without a word, and with all that is only in memory."""
        client.vanish()
        assert self._keep is not None
        self._keep.close()

    def answer(self, message: Message, context: Context) -> Message:
        self.reached.release()
        assert self.gate.wait()
        state = context.state.setdefault("count", ConfigRecord({"calls": 0}))
        calls = int(state["calls"])  # type: ignore[index, call-overload]
        self.asked.append((message.metadata.message_id, calls))
        state["calls"] = calls + 1  # type: ignore[index]
        if "fail" in message.content["config"]:  # type: ignore[operator]
            raise ValueError(f"the scanner is out of paper after {calls} calls")
        record = RecordDict(
            {
                "arrays": message.content["arrays"],
                "metrics": MetricRecord({"calls": calls, "num-examples": 1}),
            }
        )
        return Message(record, reply_to=message)

    def files(self) -> list[str]:
        return sorted(path.name.partition("-")[0] for path in self.kept.iterdir())


@pytest.fixture
def edge(tmp_path: Path, federation: fakes.Federation) -> RestartingClient:
    federation.expect("zurich")
    return RestartingClient(tmp_path, federation)


def ask(*values: float, kind: str = "evaluate", **config: int) -> Message:
    arrays = ArrayRecord({"w": Array(np.array(values, np.float32))})
    content = RecordDict({"arrays": arrays, "config": ConfigRecord(dict(config))})
    return Message(content, fakes.node("zurich"), kind)


def calls(reply: Message) -> int:
    return int(reply.content["metrics"]["calls"])  # type: ignore[index, arg-type]


@contextlib.contextmanager
def pending(
    federation: fakes.Federation, *messages: Message
) -> Iterator[concurrent.futures.Future[list[Message]]]:
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        future = pool.submit(federation.grid.send_and_receive, list(messages))
        try:
            yield future
        finally:
            if not future.done():
                federation.handle(events.StopAsked("TrainingEnded", "the test is over"))


def test_a_confirmed_reply_is_kept_no_longer_and_the_state_is(
    federation: fakes.Federation, edge: RestartingClient
) -> None:
    """The client deletes the reply's bytes once the aggregator has them. The next process continues from the
    state.
    """
    client = edge.start()
    federation.started()
    (reply,) = federation.grid.send_and_receive([ask(1)])
    until(lambda: edge.files() == ["commit", "state"])
    edge.dies(client)
    edge.start()
    (again,) = federation.grid.send_and_receive([ask(2)])
    assert (calls(reply), calls(again)) == (0, 1)


def test_several_replies_that_nobody_has_come_each_to_its_message(
    federation: fakes.Federation, edge: RestartingClient, proxy: proxies.Proxy
) -> None:
    """One of them is an error reply. It is an answer of the app like the others, so the app does not get its
    message again.
    """
    client = edge.start(proxy.address)
    federation.started()
    edge.gate.clear()
    messages = [ask(1), ask(2, fail=1), ask(3)]
    with pending(federation, *messages) as replies:
        assert edge.reached.acquire()
        federation.until(lambda: federation.cluster_progress("zurich").bytes_sent > 0)
        until(lambda: client.arrivals.qsize() == 2)
        federation.on_loop(proxy.freeze)
        edge.gate.set()
        until(lambda: edge.files().count("reply") == 3)
        edge.dies(client)
        edge.start()
        answers = replies.result()
    assert [count for _, count in edge.asked] == [0, 1, 2]
    assert [reply.has_content() for reply in answers] == [True, False, True]
    assert [calls(reply) for reply in answers if reply.has_content()] == [0, 2]
    assert "out of paper after 1 calls" in (answers[1].error.reason or "")
    assert answers[2].content["arrays"]["w"].numpy().tolist() == [3]  # type: ignore[union-attr]
    (after,) = federation.grid.send_and_receive([ask(4)])
    assert calls(after) == 3
    until(lambda: edge.files() == ["commit", "state"])


def test_a_reply_that_nobody_waits_for_is_dropped(
    federation: fakes.Federation, edge: RestartingClient, proxy: proxies.Proxy, tmp_path: Path
) -> None:
    """The aggregator replies that it does not know the message, and the client deletes the reply."""
    client = edge.start(proxy.address)
    federation.started()
    edge.gate.clear()
    with pending(federation, ask(1)):
        assert edge.reached.acquire()
        federation.on_loop(proxy.freeze)
        edge.gate.set()
        until(lambda: "reply" in edge.files())
        edge.dies(client)
        (tmp_path / "other").mkdir()
        with fakes.Federation(tmp_path / "other") as second:
            second.expect("zurich")
            stranger = RestartingClient(tmp_path, second)
            stranger.start()
            until(lambda: stranger.files() == ["commit", "state"])
            assert stranger.asked == []


def test_a_training_that_begins_anew_meets_an_app_that_does(
    federation: fakes.Federation, edge: RestartingClient
) -> None:
    """Messages of another history: the state of the first belongs to no other, in a process or after it."""
    client = edge.start()
    federation.started()
    for _ in range(2):
        federation.grid.send_and_receive([ask(1)])

    def anew(prefix: str) -> grids.HanseGrid:
        return fakes.a_grid(federation.driver, federation.progress, federation.journal, prefix)

    second = anew("u")
    assert [calls(second.send_and_receive([ask(1)])[0]) for _ in range(2)] == [0, 1]  # type: ignore[index]
    edge.dies(client)
    edge.start()
    (third,) = anew("v").send_and_receive([ask(1)])
    assert calls(third) == 0


def test_another_prefix_of_the_same_history_meets_the_same_state(
    federation: fakes.Federation, edge: RestartingClient
) -> None:
    """An aggregator that does not know which ids were used continues with a new prefix. The training stays
    the same.
    """
    edge.start()
    federation.started()
    (first,) = federation.grid.send_and_receive([ask(1)])
    prefix = outbox.another_prefix("t", "5f")
    second_grid = fakes.a_grid(federation.driver, federation.progress, federation.journal, prefix)
    (second,) = second_grid.send_and_receive([ask(1)])
    assert [calls(first), calls(second)] == [0, 1]


def test_a_new_link_says_that_replies_are_safe_only_when_they_are_written(
    federation: fakes.Federation,
    edge: RestartingClient,
    proxy: proxies.Proxy,
) -> None:
    """The link is cut while the disk is slow: what came on it is the client's to keep until it is written."""
    client = edge.start(proxy.address)
    federation.started()
    edge.gate.clear()
    with pending(federation, ask(1), ask(2)) as replies:
        assert edge.reached.acquire()
        with fakes.slow_journal_disk():
            edge.gate.set()
            replies.result()
            waits = federation.journal.wait_count
            federation.on_loop(proxy.cut)
            until(lambda: federation.journal.wait_count > waits)  # the new link waits, too
            assert client.confirmed == []
            assert edge.files().count("reply") == 2
    until(lambda: client.confirmed)


def test_a_reply_that_comes_as_the_training_is_suspended_is_there_when_it_goes_on(
    federation: fakes.Federation, edge: RestartingClient
) -> None:
    """Clients receive the suspension last. Replies that they finish before count, and their messages are
    not sent again.
    """

    def app() -> list[Message]:
        assert federation.grid.get_node_ids() == [fakes.node("zurich")]
        return list(federation.grid.send_and_receive([ask(1)]))

    client = edge.start()
    federation.started()
    edge.gate.clear()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        first = pool.submit(app)
        assert edge.reached.acquire()
        federation.handle(events.StopAsked("SuspendRequested", "spec.suspend is true"))
        with pytest.raises(mailbox.TrainingOverError):
            first.result()
        edge.gate.set()
        until(lambda: len(edge.asked) == 1 and edge.files() == ["commit", "state"])  # it has forgotten it
        edge.dies(client)
        federation.dies()
        federation.expect("zurich")
        edge.start()
        (reply,) = pool.submit(app).result()
    assert calls(reply) == 0
    assert len(edge.asked) == 1


def test_a_thread_that_comes_late_after_a_restart_finds_its_reply(
    federation: fakes.Federation,
    edge: RestartingClient,
    proxy: proxies.Proxy,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """One thread asks something new at once, another one computes before it asks again what was open.

    The client that has the answer is kept out until then.
    """
    monkeypatch.setattr(admission, "ADMIT_SECONDS", 0.2)

    def echo(message: Message, _: Context) -> Message:
        return Message(message.content, reply_to=message)

    def to(cluster: str) -> Message:
        return Message(ask(1).content, fakes.node(cluster), "train")

    clusters = ("zurich", "geneva")
    federation.expect(*clusters)
    edge.start(proxy.address)
    federation.client("geneva", echo)
    federation.started()
    assert len(federation.grid.get_node_ids()) == 2
    edge.gate.clear()
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        first = pool.submit(federation.grid.send_and_receive, [to("zurich")])
        assert edge.reached.acquire()
        federation.on_loop(proxy.freeze)
        edge.gate.set()
        until(lambda: edge.files().count("reply") == 1)
        federation.dies()
        with pytest.raises(mailbox.TrainingOverError):
            first.result()
        federation.expect(*clusters)
        federation.on_loop(proxy.thaw)
        federation.on_loop(proxy.cut)
        carried = proxy.carried["upward"]
        federation.on_loop(lambda: proxy.lead_to(federation.port))
        federation.client("geneva", echo)
        assert len(federation.grid.get_node_ids()) == 2
        pool.submit(federation.grid.send_and_receive, [to("geneva")]).result()
        until(lambda: proxy.carried["upward"] > carried)  # the client has sent its first bytes
        again = pool.submit(federation.grid.send_and_receive, [to("zurich")])
        (reply,) = again.result()
    assert calls(reply) == 0
    assert len(edge.asked) == 1


def test_what_was_under_way_at_a_divergence_still_comes(
    federation: fakes.Federation, edge: RestartingClient
) -> None:
    """The app had fetched the reply after the call that it does not repeat. Its client is not asked again."""

    def to(cluster: str, value: int) -> Message:
        return Message(ask(value).content, fakes.node(cluster), "train")

    def fetched(message_ids: list[str]) -> Message:
        replies: list[Message] = []
        until(lambda: bool(replies.extend(federation.grid.pull_messages(message_ids)) or replies))
        return replies[0]

    def begins() -> tuple[str, str]:
        assert len(federation.grid.get_node_ids()) == 2
        mine, geneva_id = federation.grid.push_messages([to("zurich", 1), to("geneva", 1)])
        fetched([geneva_id])
        return mine, geneva_id

    def echo(message: Message, _: Context) -> Message:
        return Message(message.content, reply_to=message)

    federation.expect("zurich", "geneva")
    client = edge.start()
    federation.client("geneva", echo)
    federation.started()
    sent_ids = begins()
    until(lambda: edge.files() == ["commit", "state"])  # its reply is in the journal
    federation.grid.push_messages([to("geneva", 2)])
    fetched([sent_ids[0]])
    federation.journal.commit()
    edge.dies(client)
    federation.dies()
    past = call_history.History(federation.journal, restarts_round=True)
    past.attach(app_handle.AppHandle(federation.driver))
    federation.grid = grids.HanseGrid(
        app_handle.AppHandle(federation.driver), federation.progress, past, run=host.make_run(fakes.RUN_ID)
    )
    federation.expect("zurich", "geneva")
    edge.start()
    federation.client("geneva", echo)
    assert begins() == sent_ids
    assert fetched(federation.grid.push_messages([to("geneva", 3)])).has_content()
    assert calls(fetched([sent_ids[0]])) == 0
    assert len(edge.asked) == 1


def test_a_link_that_is_cut_again_leaves_the_check_of_a_reply_alone(
    federation: fakes.Federation,
    edge: RestartingClient,
    proxy: proxies.Proxy,
) -> None:
    """A new link waits until the replies of the one before are checked; its end does not end the check."""
    edge.start(proxy.address)
    federation.started()
    with contextlib.ExitStack() as disk:
        # Only a long reply is checked in a thread, which reads it from the disk.
        check_waits = disk.enter_context(system_calls.stalled(("pread", "preadv"), thread="check"))
        with pending(federation, ask(*range(400_000))) as replies:
            assert check_waits.wait()
            for _ in range(3):
                cut = federation.driver.sessions[fakes.node("zurich")]
                federation.on_loop(proxy.cut)
                # The next session waits for the check.
                until(lambda cut=cut: federation.driver.sessions.get(fakes.node("zurich"), cut) is not cut)
            disk.close()
            (reply,) = replies.result()
    assert calls(reply) == 0
    assert len(edge.asked) == 1


@contextlib.contextmanager
def failpoint(directory: Path, name: str, action: str = "0") -> Iterator[Callable[[], bool]]:
    """Plan a failpoint in this process. Yields a function that returns whether it was reached."""
    (directory / name).write_text(action)
    failpoints.plan({failpoints.VARIABLE: str(directory)})
    try:
        yield (directory / f"{name}.visits").exists
    finally:
        failpoints.plan({})


def test_no_message_is_sent_before_the_journal_has_its_batch(tmp_path: Path) -> None:
    """Otherwise the next aggregator could give the message's id to another message."""
    with fakes.Driving() as driving, failpoint(tmp_path, "aggregator.journal-sync", "1 EIO"):
        driving.join("zurich")
        with pytest.raises(errors.JournalUnusableError):
            driving.grid.send_and_receive([ask(1)])
        assert driving.on_loop(lambda: driving.sessions["zurich"].sent) == []


def test_no_reply_is_confirmed_before_it_is_durable() -> None:
    with concurrent.futures.ThreadPoolExecutor(1) as pool, fakes.Driving() as driving:
        driving.join("zurich")
        session = driving.sessions["zurich"]
        session.holds_back = True
        replies = pool.submit(driving.grid.send_and_receive, [ask(1)])
        assert session.arrived.wait()
        (message_id,) = session.sent
        entry = journals.with_array(driving.journal, message_id, b"update")
        with fakes.slow_journal_disk():
            driving.on_loop(lambda: driving.reply("zurich", message_id, entry=entry))
            replies.result()
            assert driving.on_loop(session.confirmed.copy) == []
        assert session.safe.wait()
        assert driving.on_loop(session.confirmed.copy) == session.sent


@pytest.mark.parametrize("first", ["client", "app"])
def test_an_unconfirmed_reply_reaches_the_next_aggregator_whoever_is_back_first(
    first: str, federation: fakes.Federation, edge: RestartingClient, proxy: proxies.Proxy, tmp_path: Path
) -> None:
    """A client is kept out until the app has sent the message again. The app waits for the client."""

    def app() -> list[Message]:
        assert federation.grid.get_node_ids() == [fakes.node("zurich")]
        return list(federation.grid.send_and_receive([ask(1)]))

    client = edge.start(proxy.address)
    federation.started()
    edge.gate.clear()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pool.submit(app)
        assert edge.reached.acquire()
        federation.on_loop(proxy.freeze)
        edge.gate.set()
        until(lambda: "reply" in edge.files())
        edge.dies(client)
        federation.dies()
        federation.expect("zurich")
        if first == "client":
            with failpoint(tmp_path, "aggregator.hello-heard") as was_reached:
                edge.start()
                until(was_reached)
            assert not federation.on_loop(lambda: list(federation.driver.sessions))
            replies = pool.submit(app)
        else:
            with failpoint(tmp_path, "aggregator.batch-sent") as was_reached:
                replies = pool.submit(app)
                until(was_reached)
            edge.start()
        (reply,) = replies.result()
    assert calls(reply) == 0
    assert len(edge.asked) == 1
