"""Clusters that are not waited for, over real gRPC and mutual TLS."""

from __future__ import annotations

import concurrent.futures
import dataclasses
import shutil
import threading
from fractions import Fraction
from pathlib import Path

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, ConfigRecord, Context, Message, MetricRecord, RecordDict

from coordinator.aggregator.rounds import events
from edge_agent.client.state import saved_state
from federation.api import training
from federation.api.statuses import reasons
from tests.chaos import proxy as proxies
from tests.fakes import exchange as fakes
from tests.fakes import waiting

BOTH = ("geneva", "zurich")


def messages(number: int, kind: str = "train") -> list[Message]:
    content = RecordDict({"config": ConfigRecord({"server-round": number}), "arrays": ArrayRecord()})
    return [Message(content, fakes.node(cluster), kind) for cluster in BOTH]


def answered(message: Message) -> Message:
    return Message(RecordDict({"metrics": MetricRecord({"num-examples": 1})}), reply_to=message)


def test_a_client_leaves_out_what_nobody_waits_for(tmp_path: Path) -> None:
    """The aggregator takes the first of two replies. The other client finishes the message that it has begun
    and skips the rest.
    """
    rules = dataclasses.replace(fakes.RULES, over_provision_fraction=Fraction(1))
    limits = dataclasses.replace(fakes.LIMITS, structure=training.Structure.ANY)
    with fakes.Federation(tmp_path, rules=rules, limits=limits) as federation:
        gate, begun, calls = threading.Event(), threading.Event(), []

        def slow(message: Message, context: Context) -> Message:
            calls.append(message.content["config"]["server-round"])  # type: ignore[index]
            begun.set()
            assert gate.wait()
            return answered(message)

        def quick(message: Message, context: Context) -> Message:
            assert begun.wait()
            return answered(message)

        federation.expect(*BOTH)
        straggler = federation.client("geneva", slow)
        federation.client("zurich", quick)
        federation.started()
        for number in (1, 2):
            (reply,) = federation.grid.send_and_receive(messages(number))
            assert reply.metadata.src_node_id == fakes.node("zurich")
            assert federation.cluster_progress("geneva").reason == reasons.ClusterReason.ENOUGH_REPORTED
            waiting.until(lambda number=number: len(straggler.withdrawn) == number)
        gate.set()
        replies = federation.grid.send_and_receive(messages(3, "query"))
        assert {reply.metadata.src_node_id for reply in replies} == {fakes.node(name) for name in BOTH}
        assert calls == [1, 3]


def trained(message: Message, by: float) -> Message:
    """The array that was sent, and a little more."""
    (old,) = message.content["arrays"].values()  # type: ignore[union-attr]
    arrays = ArrayRecord({"w": Array(np.asarray(old.numpy() + np.float32(by)))})
    return Message(
        RecordDict({"arrays": arrays, "metrics": MetricRecord({"num-examples": 1})}), reply_to=message
    )


def one_round(federation: fakes.Federation, number: int) -> dict[str, float]:
    """Send arrays of the round's number; what the app is given, by cluster."""
    assert len(federation.grid.get_node_ids()) == 2
    arrays = ArrayRecord({"w": Array(np.full(50_000, number, np.float32))})
    content = RecordDict({"arrays": arrays, "config": ConfigRecord({"server-round": number})})
    replies = federation.grid.send_and_receive(
        [Message(content, fakes.node(cluster), "train") for cluster in BOTH]
    )
    names = {fakes.node(name): name for name in BOTH}
    return {
        names[reply.metadata.src_node_id]: float(reply.content["arrays"]["w"].numpy()[0])  # type: ignore[union-attr]
        for reply in replies
    }


@pytest.mark.parametrize("reply", ["kept", "under way", "as it is suspended"])
def test_a_late_reply_counts_in_the_next_round_after_a_restart(
    reply: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The next aggregator has a late reply that was stored. It also expects a late reply that was still being
    sent.

    The app starts from its first line each time. zurich adds 0.25 to the model, geneva 0.5; the first reply
    is taken.
    """
    monkeypatch.setattr(saved_state, "WORTH_SAVING_SECONDS", 0.0)  # late replies are of long work
    rules = dataclasses.replace(
        fakes.RULES, over_provision_fraction=Fraction(1), late_replies=training.LateReplies.NEXT_ROUND
    )
    gate, begun, state_directory = threading.Event(), threading.Event(), tmp_path / "kept"
    calls: list[int] = []

    def slow(message: Message, context: Context) -> Message:
        calls.append(int(message.content["config"]["server-round"]))  # type: ignore[index, call-overload, arg-type]
        begun.set()
        assert gate.wait()
        return trained(message, 0.5)

    def quick(message: Message, context: Context) -> Message:
        assert begun.wait()
        return trained(message, 0.25)

    def begin(federation: fakes.Federation, keep: saved_state.SavedState) -> fakes.Client:
        federation.expect(*BOTH)
        federation.client("zurich", quick)
        return federation.client("geneva", slow, keep=keep)

    def came(federation: fakes.Federation) -> None:
        federation.until(lambda: fakes.node("geneva") in federation.driver.replied_by)

    with fakes.Federation(tmp_path / "1", rules=rules) as first:
        geneva = begin(first, keep := saved_state.SavedState(state_directory, bytes(32)))
        first.started()
        assert one_round(first, 1) == {"zurich": 1.25}
        if reply == "under way":
            geneva.vanish()
        elif reply == "as it is suspended":
            first.handle(events.StopAsked("SuspendRequested", "spec.suspend is true"))
        gate.set()
        if reply != "under way":
            came(first)
    keep.close()
    shutil.copytree(tmp_path / "1" / "journal", tmp_path / "2" / "journal")

    with fakes.Federation(tmp_path / "2", rules=rules) as second:
        begin(second, keep := saved_state.SavedState(state_directory, bytes(32)))
        assert one_round(second, 1) == {"zurich": 1.25}
        second.grid.get_node_ids()  # from here on it is live
        if reply == "under way":
            came(second)
        assert one_round(second, 2) == {"geneva": 1.5}
        assert calls == [1]
    keep.close()
    shutil.copytree(tmp_path / "2" / "journal", tmp_path / "3" / "journal")

    with fakes.Federation(tmp_path / "3", rules=rules) as third:
        assert one_round(third, 1) == {"zurich": 1.25}
        third.grid.get_node_ids()
        assert one_round(third, 2) == {"geneva": 1.5}


def test_a_cluster_that_was_given_up_is_not_awaited_after_a_restart(tmp_path: Path) -> None:
    """Its reply came too late and was confirmed, so it will not come again. The round is still open."""
    rules = dataclasses.replace(fakes.RULES, link_grace_seconds=0, start_deadline_seconds=3600)
    gates = {cluster: threading.Event() for cluster in BOTH}
    calls: list[str] = []

    def held(cluster: str) -> fakes.Answer:
        def answer(message: Message, context: Context) -> Message:
            calls.append(cluster)
            assert gates[cluster].wait()
            return trained(message, 0.5)

        return answer

    def ask(federation: fakes.Federation) -> list[Message]:
        federation.grid.get_node_ids()
        content = RecordDict({"arrays": ArrayRecord({"w": Array(np.zeros(1, np.float32))})})
        return federation.grid.send_and_receive(
            [Message(content, fakes.node(name), "train") for name in BOTH]
        )

    with (
        fakes.Federation(tmp_path, rules=rules) as federation,
        concurrent.futures.ThreadPoolExecutor(2) as pool,
    ):
        link = federation.call(proxies.Proxy("127.0.0.1", federation.port).start())
        federation.expect(*BOTH)
        geneva, _ = (federation.client(name, held(name), address=link.address) for name in BOTH)
        federation.started()
        pool.submit(ask, federation)
        waiting.until(lambda: len(calls) == 2)
        session = federation.driver.sessions[fakes.node("geneva")]
        federation.after("geneva", session.close)  # type: ignore[attr-defined]
        gates["geneva"].set()
        waiting.until(lambda: geneva.confirmed)

        federation.dies()
        federation.expect(*BOTH)
        federation.on_loop(lambda: link.lead_to(federation.port))
        gates["zurich"].set()
        replies = {reply.metadata.src_node_id: reply for reply in pool.submit(ask, federation).result()}
        for client in federation.clients:
            client.join()
        federation.call(link.stop())

    assert replies[fakes.node("geneva")].error.code == 5
    assert replies[fakes.node("zurich")].has_content()
    assert sorted(calls) == list(BOTH)
