"""Differences, slow clusters and the progress of transfers, over real gRPC."""

from __future__ import annotations

import concurrent.futures
import dataclasses
import threading
from fractions import Fraction

import numpy as np
import pytest
from flwr.app import Message

from coordinator.aggregator.driver import mailbox
from coordinator.aggregator.exchange import server as exchange_server
from edge_agent.client.connection import downloads
from edge_agent.client.state import saved_state
from edge_agent.gate import local_certificates
from federation.api import training
from federation.audit import events
from federation.flower import messages
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import frames
from federation.wire.streams import exchange_call
from tests.fakes import exchange as fakes
from tests.fakes import gated_edge, waiting
from tests.fakes.fine_tuning import content, one_round, train, tuned, values_of, weights

MB = 1_000_000
SOME_CHUNKS_BYTES, HALF_A_CHUNK_BYTES = 4 * limits.CHUNK_BYTES, limits.CHUNK_BYTES // 2
BOTH = ("geneva", "zurich")
proxy = fakes.proxy
edge = gated_edge.edge


@pytest.fixture
def federation(tmp_path, request, monkeypatch):
    # On a busy machine a link stays frozen for longer than keepalive allows.
    monkeypatch.setattr(exchange_server, "QUIET_SECONDS", 86_400)
    monkeypatch.setattr(
        exchange_server, "PING_ANSWER_SECONDS", 86_400
    )  # also how long TCP bears a full window
    monkeypatch.setattr(exchange_call, "CHANNEL_OPTIONS", ())
    options = {"encoding": training.Encoding.DIFFERENCES, **getattr(request, "param", {})}
    with fakes.Federation(tmp_path, **options) as running:
        yield running


@pytest.fixture
def pool():
    executor = concurrent.futures.ThreadPoolExecutor(1)
    yield executor
    executor.shutdown(wait=False)


def connect(federation, proxy, **options):
    federation.expect("zurich")
    client = federation.client("zurich", train, address=proxy.address, **options)
    federation.started()
    return client


def exact_round(federation, model):
    update = one_round(federation, model)["zurich"]
    assert update.tobytes() == tuned(model).tobytes()
    return update


@pytest.mark.parametrize("federation", [{"chunk_bytes": 65_536}], indirect=True)
def test_differences_halve_both_directions_and_survive_cuts(federation, proxy):
    connect(federation, proxy)
    model = exact_round(federation, weights(9 * MB))  # large enough for the hub to keep it in a file
    before = dict(proxy.carried)
    model = exact_round(federation, model)
    assert all(proxy.carried[way] - before[way] < 0.6 * model.nbytes for way in before)
    federation.on_loop(lambda: proxy.cut_after(downward=4 * MB, upward=4 * MB))
    exact_round(federation, model)
    assert proxy.cuts == 2


@pytest.mark.parametrize(
    "federation", [{"encoding": training.Encoding.AUTO, "is_rounded": True}], indirect=True
)
def test_only_updates_are_rounded_and_auto_shrinks_them_on_a_slow_line(federation, proxy):
    proxy.bytes_per_second = 10 * MB
    connect(federation, proxy)
    model = weights(MB)
    assert 0 < np.abs(one_round(federation, model)["zurich"] - tuned(model)).max() < 2e-6
    assert proxy.carried["upward"] < 0.36 * MB
    assert np.array_equal(one_round(federation, model, kind="evaluate")["zurich"], tuned(model))


@pytest.mark.slow
@pytest.mark.parametrize("way", ["upward", "downward"])
def test_the_next_aggregator_continues_a_difference(federation, proxy, pool, way):
    connect(federation, proxy)
    first = weights(16 * MB)
    second = exact_round(federation, first)
    federation.on_loop(lambda: proxy.freeze_after(**{way: 6 * MB}))
    interrupted = pool.submit(exact_round, federation, second)
    waiting.until(lambda: proxy.is_frozen)
    if way == "upward":
        waiting.until(
            lambda: any(part.position > 8 * MB for part, _ in federation.journal.partial_replies.read())
        )
    federation.dies()
    assert isinstance(interrupted.exception(), mailbox.TrainingOverError)
    before = proxy.carried[way]
    federation.on_loop(lambda: (proxy.lead_to(federation.port), proxy.cut(), proxy.thaw()))
    federation.expect("zurich")
    exact_round(federation, first)
    pool.submit(exact_round, federation, second).result()
    assert proxy.carried[way] - before < {"upward": 6 * MB, "downward": 15 * MB}[way]


@pytest.mark.slow
def test_the_next_client_continues_a_saved_reply(federation, proxy, pool, tmp_path, monkeypatch):
    monkeypatch.setattr(saved_state, "WORTH_SAVING_SECONDS", 0.0)
    client = connect(federation, proxy, keep=(state := saved_state.SavedState(tmp_path / "kept", bytes(32))))
    federation.on_loop(lambda: proxy.freeze_after(upward=3 * MB))
    update = pool.submit(exact_round, federation, weights(8 * MB))
    federation.until(
        lambda: (
            (transfer := federation.cluster_progress("zurich").transfer)
            and transfer.direction == "Upload"
            and transfer.done_bytes > 4 * MB
        )
    )
    client.join()
    state.close()
    federation.client("zurich", train, keep=(state := saved_state.SavedState(tmp_path / "kept", bytes(32))))
    model = update.result()
    progress = federation.cluster_progress("zurich")
    assert (progress.bytes_received < 7.5 * MB, progress.transfer) == (True, None)
    exact_round(federation, model)
    state.close()


def first_reply_counts(late_replies):
    return {
        "rules": dataclasses.replace(
            fakes.RULES, over_provision_fraction=Fraction(1), late_replies=late_replies
        )
    }


@pytest.mark.slow
@pytest.mark.parametrize(
    ("federation", "finishes"),
    [(first_reply_counts(rule), rule == "NextRound") for rule in training.LateReplies],
    indirect=["federation"],
)
@pytest.mark.parametrize("is_cut", [False, pytest.param(True, marks=pytest.mark.full)])
def test_a_slow_cluster_finishes_its_download_or_gets_no_more_of_it(federation, proxy, finishes, is_cut):
    model, small, sizes = weights(30 * MB), weights(100), []

    def slow(message, _):
        sizes.append(values_of(message).nbytes)
        return train(message)

    federation.expect(*BOTH)
    geneva = federation.client("geneva", slow, address=proxy.address)
    federation.client("zurich", train)
    federation.started()
    federation.on_loop(lambda: proxy.freeze_after(downward=SOME_CHUNKS_BYTES))
    for values, kind in ((model, "train"), (small, "evaluate"), (small, "train"), (small, "evaluate")):
        assert list(one_round(federation, values, BOTH, kind)) == ["zurich"]
    federation.call(federation.driver.wait_until_durable())
    waiting.until(lambda: proxy.is_frozen and geneva.has_a_part)
    if is_cut:
        federation.after("geneva", lambda: (proxy.cut(), proxy.thaw()))
    else:
        federation.on_loop(proxy.thaw)
        waiting.until(lambda: len(geneva.withdrawn) == 4 - finishes)
    if finishes:
        federation.until(lambda: fakes.node("geneva") in federation.driver.replied_by)
    update = one_round(federation, small, ("geneva",))["geneva"]
    assert np.array_equal(update, tuned(model if finishes else small))
    assert sizes == [update.nbytes]
    assert (proxy.carried["downward"] > model.nbytes) == finishes


@pytest.mark.slow
@pytest.mark.parametrize(
    ("federation", "has_a_part", "finishes"),
    [
        (first_reply_counts(training.LateReplies.DISCARD), True, False),
        (first_reply_counts(training.LateReplies.NEXT_ROUND), True, True),
        (first_reply_counts(training.LateReplies.NEXT_ROUND), False, False),
    ],
    indirect=["federation"],
)
def test_a_round_closes_while_the_link_is_down(federation, proxy, pool, has_a_part, finishes):
    """After the reconnect, a download continues only if it has begun, and if a late reply counts."""
    model, small, is_down = weights(30 * MB), weights(100), threading.Event()

    def after_the_cut(message, _):
        is_down.wait()
        return train(message)

    federation.expect(*BOTH)
    geneva = federation.client("geneva", train, address=proxy.address)
    federation.client("zurich", after_the_cut)
    federation.started()
    passing_bytes = SOME_CHUNKS_BYTES if has_a_part else HALF_A_CHUNK_BYTES
    federation.on_loop(lambda: proxy.freeze_after(downward=passing_bytes))
    replies = pool.submit(one_round, federation, model, BOTH)
    waiting.until(lambda: proxy.is_frozen and geneva.has_a_part == has_a_part)
    federation.on_loop(proxy.cut)
    federation.until(lambda: fakes.node("geneva") not in federation.driver.sessions)
    is_down.set()
    assert list(replies.result()) == ["zurich"]
    federation.call(federation.driver.wait_until_durable())

    federation.on_loop(proxy.thaw)
    federation.until(lambda: fakes.node("geneva") in federation.driver.sessions)
    waiting.until(lambda: not federation.sends_to("geneva"))  # the next message would stop any download
    if finishes:
        federation.until(lambda: fakes.node("geneva") in federation.driver.replied_by)

    update = one_round(federation, small, ("geneva",))["geneva"]
    assert np.array_equal(update, tuned(model if finishes else small))
    assert (proxy.carried["downward"] > model.nbytes) == finishes


def test_a_gate_counts_and_audits_the_bytes_that_leave(federation, edge, monkeypatch):
    """The limit has room for one plain reply and two differences, but not for three plain replies."""
    monkeypatch.setattr(downloads, "POSITION_SECONDS", 0)
    edge.publish(egress_bytes_per_day=7 * MB)
    edge.open()
    client = fakes.Client(
        edge.address, edge.pass_, "zurich", train, server_name=local_certificates.SERVER_NAME
    )
    federation.clients.append(client.start())
    federation.started()
    model = weights(3 * MB)
    for _ in range(3):
        model = exact_round(federation, model)
    lines = [line for line in edge.lines("train") if line.kind is events.Kind.SENT]
    assert (
        sum(line.size_bytes for line in lines)
        == federation.cluster_progress("zurich").bytes_received
        < 6 * MB
    )
    assert all(
        line.details["decoded_bytes"] == line.details["total_bytes"] and line.examples == 1 for line in lines
    )
    assert {line.message_type for line in edge.lines()} == {"hello", "train"}
    client.link.send(messages.to_wire(Message(content(model), 1, "train"), "fourth.reply"))
    assert "egressBytesPerDay" in edge.until_held().message


def test_a_gate_audits_a_position_that_the_hub_has_not_caused(edge):
    edge.open()
    edge.call_by_hand(
        frames.serialise(pb.ClientFrame(arrived=pb.TransferPosition(transfer_id="a", offset=7)))
    )
    assert len(edge.lines("arrived")) == 1


@pytest.mark.parametrize(
    "federation", [{"limits": dataclasses.replace(fakes.LIMITS, maximum_update_bytes=2 * MB)}], indirect=True
)
def test_the_limit_of_an_update_counts_decoded_bytes(federation, proxy):
    connect(federation, proxy)
    (reply,) = federation.grid.send_and_receive(
        [Message(content(weights(3 * MB)), fakes.node("zurich"), "train")]
    )
    assert "TooLarge" in reply.error.reason
    exact_round(federation, weights(MB))
