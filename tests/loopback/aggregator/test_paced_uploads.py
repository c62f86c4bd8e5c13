"""An aggregator with many clusters paces their uploads, over real gRPC."""

from __future__ import annotations

import asyncio

import numpy as np
import pytest
from flwr.app import Message

from coordinator.aggregator.exchange import chunk_sizes
from edge_agent.gate import local_certificates
from federation.api import training
from federation.api.owner_rules.release import Release
from federation.trust import calls
from federation.wire import hanse_pb2 as pb
from federation.wire import protocol
from federation.wire.encoding import frames
from federation.wire.streams import pacing
from tests.fakes import exchange as fakes
from tests.fakes import filtered_edge, gated_edge
from tests.fakes.fine_tuning import content, one_round, train, tuned, values_of, weights

MB = 1_000_000
CLUSTERS = 1000
CHUNK_BYTES = chunk_sizes.divide(CLUSTERS)
RELEASE = Release(arrays=("w", "bias"), maximum_array_bytes="4Mi", reply_interval_seconds=0)
proxy = fakes.proxy
edge = gated_edge.edge


@pytest.fixture
def federation(tmp_path, request):
    options = {"clusters": CLUSTERS, "chunk_bytes": CHUNK_BYTES, **getattr(request, "param", {})}
    with fakes.Federation(tmp_path, **options) as running:
        yield running


@pytest.mark.parametrize("federation", [{}, {"encoding": training.Encoding.DIFFERENCES}], indirect=True)
def test_an_upload_continues_after_a_lost_link(federation, proxy):
    federation.expect("zurich")
    federation.client("zurich", train, address=proxy.address)
    federation.started()
    model = weights(6 * MB)
    for _ in range(2):
        federation.on_loop(lambda: proxy.cut_after(upward=3 * MB))
        update = one_round(federation, model)["zurich"]
        assert update.tobytes() == tuned(model).tobytes()
        model = update
    assert proxy.cuts == 2
    assert proxy.carried["upward"] < 2 * (model.nbytes + 0.7 * MB), "a cut costs the chunk that it hits"


@pytest.mark.parametrize("release", [None, RELEASE], ids=["streaming", "filtering"])
def test_an_upload_passes_a_gate_whose_link_is_lost(federation, proxy, edge, release):
    edge.publish(aggregator_address=proxy.address, release=release, examples=1, rounds=2)
    edge.open()
    client = fakes.Client(
        edge.address, edge.pass_, "zurich", train, server_name=local_certificates.SERVER_NAME
    )
    federation.clients.append(client.start())
    federation.started()
    federation.on_loop(lambda: proxy.cut_after(upward=MB))
    model = weights(3 * MB)
    assert np.array_equal(one_round(federation, model)["zurich"], tuned(model))
    assert proxy.cuts == 1


@pytest.mark.parametrize("federation", [{"is_local": True}], indirect=True)
def test_more_local_clients_than_turns_get_their_models(federation):
    clusters = ("basel", "bern", "geneva", "lugano", "zurich")
    federation.expect(*clusters)
    for cluster in clusters:
        federation.client(cluster, train)
    federation.started()
    model = weights(3 * MB)
    updates = one_round(federation, model, clusters)
    assert [np.array_equal(update, tuned(model)) for update in updates.values()] == [True] * 5


@pytest.mark.parametrize("federation", [{"is_local": True}], indirect=True)
def test_a_client_of_0_13_keeps_short_chunks_and_frequent_reports(federation):
    """Such a client ignores a report's length, so it would wait for ever for a report after longer chunks."""
    hello = pb.ClientHello(protocol=pb.ProtocolRange(oldest=protocol.OLDEST, newest=protocol.NEWEST))

    async def take_part():
        async with federation.session(federation.credentials_of(fakes.identity("zurich"))) as call:
            await calls.admitted(call)
            await call.write(pb.ClientFrame(hello=hello))
            (first,) = await call.read()
            assert (first.welcome.chunk_bytes, first.welcome.paces) == (65_536, True)
            await asyncio.to_thread(federation.started)
            message = Message(content(weights(MB)), fakes.node("zurich"), "train")
            await asyncio.to_thread(federation.grid.push_messages, [message])
            begin, chunk = await call.read()
            while chunk.end < begin.begin.total_bytes:
                assert len(chunk.data) == 65_536
                (chunk,) = await call.read()

            reply_id = f"{begin.begin.transfer_id}.reply"
            reply = filtered_edge.reply(begin.begin.transfer_id, filtered_edge.records({"w": weights(MB)}))
            upload = pb.TransferBegin(transfer_id=reply_id, total_bytes=reply.total_bytes())
            await call.write(pb.ClientFrame(begin=upload))
            chunks = reply.chunks(chunk_bytes=65_536)
            for offset in range(0, 3 * 131_072, 131_072):
                await call.write([frames.Chunk(offset + step, next(chunks)) for step in (0, 65_536)])
                while not (
                    reports := [each.arrived for each in await call.read() if each.HasField("arrived")]
                ):
                    pass
                assert reports == [pb.TransferPosition(transfer_id=reply_id, offset=offset + 131_072)]

    federation.expect("zurich")
    federation.call(take_part())


def test_a_reply_that_is_refused_by_its_header_does_not_hold_up_the_next(federation):
    lengths = iter((MB // 2, MB // 4))

    def answer(message, _):
        return Message(content(np.resize(values_of(message), next(lengths))), reply_to=message)

    federation.expect("geneva", "zurich")
    federation.client("zurich", answer)
    federation.client("geneva", train)
    federation.started()
    model, both = weights(MB), ("geneva", "zurich")
    for is_refused in (True, False):
        messages = [Message(content(model), fakes.node(name), "train") for name in both]
        replies = federation.grid.send_and_receive(messages)
        answered = {reply.metadata.src_node_id for reply in replies if not reply.has_error()}
        assert (fakes.node("zurich") not in answered) == is_refused


async def test_a_filtering_gate_waits_for_the_hubs_report(tmp_path):
    model = {"weights": np.arange(100_000.0)}
    async with filtered_edge.running(tmp_path) as edge:
        await edge.hub.say(welcome=pb.ClientWelcome(protocol=1, chunk_bytes=CHUNK_BYTES, paces=True))
        await edge.hub.send(filtered_edge.message("m-1", model))
        await edge.client.receive()
        await edge.client.send(filtered_edge.reply("m-1", filtered_edge.records(model)))
        await edge.hub.until("begin")
        chunks = [await edge.hub.frame() for _ in range(pacing.FEWEST_CHUNKS_AHEAD)]
        # The gate confirms another message. A chunk that it could send would come first.
        await edge.hub.send(filtered_edge.message("m-2", {"weights": np.zeros(1)}))
        assert (await edge.hub.frame()).received.transfer_id == "m-2"

        await edge.hub.say(arrived=pb.TransferPosition(transfer_id="m-1.reply", offset=chunks[-1].end))
        assert (await edge.hub.frame()).offset == chunks[-1].end


async def test_a_filtering_gate_sends_chunks_of_the_reported_length(tmp_path):
    model = {"weights": np.arange(100_000.0)}
    async with filtered_edge.running(tmp_path) as edge:
        await edge.hub.say(welcome=pb.ClientWelcome(protocol=1, chunk_bytes=CHUNK_BYTES, paces=True))
        await edge.hub.send(filtered_edge.message("m-1", model))
        await edge.client.receive()
        await edge.client.send(filtered_edge.reply("m-1", filtered_edge.records(model)))
        await edge.hub.until("begin")
        chunks = [await edge.hub.frame() for _ in range(pacing.FEWEST_CHUNKS_AHEAD)]
        report = pb.TransferPosition(transfer_id="m-1.reply", offset=chunks[-1].end, chunk_bytes=300_000)
        await edge.hub.say(arrived=report)
        assert len((await edge.hub.frame()).data) == 300_000


def test_short_confirmations_travel_with_the_next_message(federation):
    federation.expect("zurich")
    confirmed_at_message = []

    def answer(message, _):
        confirmed_at_message.append(len(client.confirmed))
        return train(message)

    client = federation.client("zurich", answer)
    federation.started()
    for _ in range(3):
        one_round(federation, weights(100))
        federation.call(federation.driver.wait_until_durable())
    assert confirmed_at_message == [0, 1, 2]
    assert len(client.confirmed) == 2
