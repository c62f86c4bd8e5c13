"""A gate before a reviewed trainer, over gRPC: what leaves, what the audit log says, and a restart."""

import contextlib

import numpy as np
import pytest
import structlog.testing

from edge_agent.gate import routes
from edge_agent.policy.privacy import budget, integer_grid
from federation.audit import events, files
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import frames
from tests.fakes import filtered_edge, trainers, waiting
from tests.fakes.filtered_edge import content_of, message, reply

MODEL = {"weights": np.ones(1000)}
SUMS = trainers.sums({"weights": np.full(1000, trainers.PERSONS * integer_grid.STEPS)})


@contextlib.asynccontextmanager
async def running(path, **privacy):
    rule = trainers.RULE | {"release": {"arrays": ["*"], "clipNorm": "2", "replyIntervalSeconds": 0}}
    allowed, published = trainers.decided(rule, **privacy), routes.RouteDirectory(path / "routes")
    async with contextlib.AsyncExitStack() as stack:
        edge = filtered_edge.FilteredEdge(path, stack)
        await edge.listen()
        edge.publish()
        terms = {"release": allowed.release, "privacy": allowed.privacy}
        published.publish(published.read()[filtered_edge.NAME].model_copy(update=terms))
        await edge.start()
        yield edge


def last_line(edge):
    return events.from_line(list(files.lines(files.segments(edge.state / files.DIRECTORY)))[-1]).event


@pytest.mark.promise("A trainer's sum leaves with one draw of noise, also after a restart")
async def test_a_restarted_gate_repeats_the_noisy_reply_and_charges_once(tmp_path):
    async with running(tmp_path, turnSeconds=600) as edge:
        await edge.hub.send(message("m", MODEL))
        await edge.client.send(reply((await edge.client.receive()).header.message_id, SUMS))
        first = content_of(await edge.hub.receive())
        charges = (edge.state / budget.FILE).read_bytes()
        await edge.stop()
        for stored in edge.spool.glob("*.reply"):  # as if the gate had died just after it drew the noise
            stored.unlink()
        edge.hub = filtered_edge.Peer(pb.AggregatorFrame, frames.client_frames)
        await edge.start()
        second = content_of(await edge.hub.receive())
    weights = first["arrays"]["weights"].numpy()
    assert np.array_equal(second["arrays"]["weights"].numpy(), weights)
    assert (weights.mean(), weights.std()) == (pytest.approx(3, abs=0.05), pytest.approx(0.254, rel=0.15))
    assert dict(first["metrics"]) == {"num-examples": trainers.PERSONS}
    assert (edge.state / budget.FILE).read_bytes() == charges
    assert last_line(edge).filters == ("arrays", "trainer", "privacy")


@pytest.mark.parametrize("cause", ["ArrayMissing", "DeadlineExceeded"])
async def test_only_the_owner_reads_that_the_trainer_has_failed(tmp_path, cause):
    is_late = cause == "DeadlineExceeded"
    async with running(tmp_path, turnSeconds=1 if is_late else 600) as edge:
        await edge.hub.send(message("m", MODEL))
        if not is_late:
            await edge.client.send(reply((await edge.client.receive()).header.message_id, trainers.sums({})))
        released = await edge.hub.receive()
    assert content_of(released)["arrays"]["weights"].numpy().mean() == pytest.approx(1, abs=0.05)
    line = last_line(edge)
    assert (line.reason, line.details["stopped_copies"]) == (cause, "1")
    assert cause.encode() not in edge.hub.heard


async def test_a_stopped_reply_of_the_trainer_is_audited_if_the_route_closes_in_mid_turn(tmp_path):
    async with running(tmp_path, turnSeconds=600, replyTime="Fixed") as edge:
        with structlog.testing.capture_logs() as logged:
            await edge.hub.send(message("m", MODEL))
            await edge.client.send(reply((await edge.client.receive()).header.message_id, trainers.sums({})))
            await waiting.until_async(
                lambda: any(line["event"] == "copy counts as no change" for line in logged)
            )
    assert (last_line(edge).kind, last_line(edge).reason) == ("Stopped", "ArrayMissing")
