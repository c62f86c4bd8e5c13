"""Two trainings run at one edge. Each keeps the limits of its own rule, and they share what the owner has."""

import asyncio
import pathlib

import numpy as np
import pytest

from edge_agent.gate import local_certificates, routes
from federation.trust import directory
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import frames
from tests.fakes import agent_link, audit_pages, filtered_edge, owned_edge, waiting, wired_edge
from tests.fakes.filtered_edge import message, records
from tests.fakes.owned_edge import Answer, OwnedEdge
from tests.fakes.wired_edge import WiredEdge, name_client
from tests.loopback.protections import limits

owned, hub, edge = owned_edge.owned, agent_link.hub, wired_edge.edge

NAMES = ("study", "other")


async def train_both(owned: OwnedEdge, replies: int) -> list[Answer | None]:
    trainings = [limits.Training(owned, owned.publish(name=name, uid=name)) for name in NAMES]
    return await asyncio.gather(*(training.train(replies) for training in trainings))


@pytest.mark.promise("Trainings that run at the same time each keep the limits of their own rule")
@pytest.mark.parametrize("strict", NAMES)
@pytest.mark.parametrize("field", limits.AT_THE_GATE)
def test_a_limit_at_the_gate_applies_to_its_own_training_only(
    owned: OwnedEdge, field: str, strict: str
) -> None:
    limit = limits.AT_THE_GATE[field]
    limits.set_lax_rule(owned, limit)
    lax_rule = owned_edge.merge(limits.LAX_RULE, limit.lax.get("rule", {}))
    rules = {name: lax_rule | {"name": name, "trainings": [{"name": name}]} for name in NAMES}
    rules[strict] = owned_edge.merge(rules[strict], limits.to_rule(field, limit.value))
    owned.set(policy={"rules": list(rules.values())})

    answers = limits.run(train_both(owned, limit.earlier_replies + 1))

    assert list(map(limit.is_kept_by, answers)) == [name == strict for name in NAMES]


def test_the_gate_stops_two_trainings_from_each_spending_the_whole_budget(owned: OwnedEdge) -> None:
    """Nothing is reserved here, as if the agent had admitted both."""
    owned.set(rule=limits.LAX_RULE, dataset={"privacy": {"unit": "Record", "turnSeconds": 8}})
    errors = sorted(answer.error for answer in limits.run(train_both(owned, 1)))
    assert not errors[0] and "budget allows no further reply" in errors[1]


async def test_the_routes_of_one_gate_share_the_daily_bytes_of_their_rule(tmp_path: pathlib.Path) -> None:
    model = {"weights": np.zeros(5000)}
    async with filtered_edge.running(tmp_path) as gate:
        await gate.stop()
        published = routes.RouteDirectory(tmp_path / "routes")
        first = published.read()[filtered_edge.NAME].model_copy(update={"egress_bytes_per_day": 60_000})
        second = first.model_copy(update={"name": "client-b", "training": "b", "uid": "u2"})
        for route in (first, second):
            published.publish(route)
        await gate.start()
        assert (await gate.exchange(message("a", model), records(model))).header.has_content

        holder = local_certificates.Pass(second.name, 0, local_certificates.compute_purpose("rows", ""))
        directory.write(
            tmp_path / "pass", local_certificates.Authority(tmp_path / "pass-authority").issue(holder)
        )
        gate.client = filtered_edge.Peer(pb.ClientFrame, frames.aggregator_frames)
        gate.hub = filtered_edge.Peer(pb.AggregatorFrame, frames.client_frames)
        await gate.connect()
        gate.hub.use(await gate.hub_calls.get())
        await gate.hub.until("hello")
        await gate.hub.say(welcome=pb.ClientWelcome(protocol=1))
        await gate.hub.send(message("b", model))
        await gate.client.send(
            filtered_edge.reply((await gate.client.receive()).header.message_id, records(model))
        )

        def read_lines() -> list[tuple[str, str]]:
            return [
                (line.kind, line.reason)
                for line in audit_pages.read_events(gate.state)
                if line.training == "demo/b"
            ]

        await waiting.until_async(read_lines)
        assert read_lines() == [("Stopped", "LimitExceeded")]


@pytest.mark.parametrize("field", limits.AT_THE_AGENT)
async def test_a_new_limit_stops_only_the_running_training_that_exceeds_it(
    edge: WiredEdge, field: str
) -> None:
    value, within, beyond = limits.AT_THE_AGENT[field]
    await edge.declare("few", declare={"examples": 199})
    modest, greedy = edge.training("cardiology", **within), edge.training("oncology", **beyond)
    async with edge.running():
        edge.assign(modest, greedy)
        await edge.start(modest)
        await edge.start(greedy)

        await edge.allow(**limits.to_rule(field, value))

        await edge.hear(greedy, "REFUSED", "research")
        await waiting.until_async(lambda: name_client(greedy) not in edge.server.names("jobs"))
        await edge.settle()
        assert edge.read_route(greedy) is None
        await waiting.until_async(lambda: name_client(modest) in edge.server.names("jobs"))
        assert not any("REFUSED" in str(report) for report in edge.reports[modest.uid])


@pytest.mark.parametrize("is_suspended", [False, True])
async def test_a_training_keeps_its_budget_from_another_while_no_client_runs(
    edge: WiredEdge, is_suspended: bool
) -> None:
    await edge.declare(privacy={"unit": "Record"})
    await edge.allow(apps={"digests": [edge.hub.app.digest]}, privacy={"trainer": "Reviewed"})
    first, second = edge.training("cardiology"), edge.training("oncology")
    async with edge.running():
        if is_suspended:
            edge.assign(first)
            await edge.end(await edge.wait_for_job(f"{name_client(first)}-data"), 0, message="{}")
            await edge.wait_for_job(f"{name_client(first)}-0")
            edge.assign(first := edge.training("cardiology", on_hold=True, generation=2))
            await edge.hear(first, "PREPARING", "until the training resumes")

        edge.assign(first, second)

        await waiting.until_async(lambda: edge.reports[second.uid])
        assert edge.reports[second.uid][0].reason == "PrivacyBudgetExceeded"
