"""What happens to a membership over the years, between a real hub and real agents."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import pathlib
import shutil
import time
from collections.abc import AsyncIterator
from typing import Any

import pytest

from coordinator.operator.controllers import cluster_reconciler
from coordinator.operator.planning import snapshot
from coordinator.operator.sessions import duplicates
from edge_agent.agent import hub_link
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.credentials import MembershipEnded
from federation.api.statuses import conditions
from federation.kube import stores
from federation.trust import credentials
from federation.trust import directory as trust_directory
from federation.wire import hanse_pb2
from hanse.cli.membership import memberships
from hanse.common.session.errors import Refused
from hanse.edge.membership import name_check
from hanse.hub.administration import clusters
from hanse.installation import edge_manifests
from tests.fakes import running_hub, waiting, written
from tests.loopback.agent.member_edges import ALSO_FOR_ZURICH, Edge

ZURICH = stores.Key("EdgeCluster", "zurich")


@pytest.fixture
async def hub(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[running_hub.LocalHub]:
    monkeypatch.setattr(hub_link, "PREDECESSOR_DELAY_SECONDS", 0.05)
    monkeypatch.setattr(hub_link, "DUPLICATE_DELAY_SECONDS", 0.05)
    monkeypatch.setattr(cluster_reconciler, "RECREATION_SECONDS", 0.0)
    async with running_hub.running(running_hub.LocalHub(tmp_path, heartbeat_interval_seconds=2)) as started:
        yield started


async def connection(hub: running_hub.LocalHub, reason: str) -> dict[str, Any]:
    """Return zurich's condition Connected, once it has this reason."""
    status = await hub.until(lambda status: conditions.get(status, "Connected")["reason"] == reason, ZURICH)
    return dict(conditions.get(status, "Connected"))


def copy_of(edge: Edge, hub: running_hub.LocalHub) -> Edge:
    directory = edge.directory.with_name("copy")
    shutil.copytree(edge.directory, directory, symlinks=True)
    return Edge(hub, directory)


@pytest.mark.promise("A copy of an edge does not displace it, and both sides say so")
async def test_a_copied_edge_is_refused_also_while_the_original_restarts(
    hub: running_hub.LocalHub, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(duplicates, "OVERLAP_SECONDS", 0.0)
    original = Edge(hub, tmp_path / "original")
    async with contextlib.AsyncExitStack() as first_agent:
        await first_agent.enter_async_context(original.running())
        await original.until_sessions(1)
        copy = copy_of(original, hub)
        async with copy.running():
            assert "copying a virtual machine" in (await connection(hub, "DuplicateAgent"))["message"]
            await original.heard_of_copy.wait()
            listed = memberships.row(await hub.store.get(*ZURICH), dt.datetime.now(dt.UTC))
            assert listed["CONNECTED"] == "Twice"
            await waiting.until_async(lambda: "another agent uses the name and certificate" in copy.error)
            assert (original.sessions, copy.sessions) == (1, 0)
            await first_agent.aclose()
            await connection(hub, "SessionClosed")
            copy.error = ""
            await waiting.until_async(lambda: copy.error)
            async with original.running():
                await original.until_sessions(2)
                await connection(hub, "DuplicateAgent")
                assert copy.sessions == 0


async def test_an_agent_that_overlaps_with_its_predecessor_follows_it_without_an_alarm(
    hub: running_hub.LocalHub, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(duplicates, "OVERLAP_SECONDS", 3600.0)
    old = Edge(hub, tmp_path / "old")
    async with old.running() as ending:
        await old.until_sessions(1)
        new = copy_of(old, hub)
        async with new.running():
            own = credentials.CredentialDirectory(
                client_workloads.AgentPaths(old.directory / "state").identity
            )
            async with hub.channel(own) as channel:  # an agent of 0.2.0 gets an answer that it understands
                older = running_hub.Agent(channel)
                await older.say_hello(instance="")
                goodbye = (await older.read()).goodbye
            assert (goodbye.reason, goodbye.may_return) == ("AlreadyConnected", True)
            assert (new.sessions, ending.done()) == (0, False)
            ending.cancel()
            await new.until_sessions(1)
            await connection(hub, "SessionOpen")
            assert new.error == ""


async def test_a_second_cluster_that_joins_with_a_token_for_the_name_replaces_the_first_for_good(
    hub: running_hub.LocalHub, tmp_path: pathlib.Path
) -> None:
    first, second = Edge(hub, tmp_path / "first"), Edge(hub, tmp_path / "second", ALSO_FOR_ZURICH)
    async with first.running() as replaced:
        await first.until_sessions(1)
        await asyncio.sleep(1)  # certificates have whole seconds
        async with second.running():
            with pytest.raises(hub_link.PermanentlyDeniedError, match="another cluster joined as zurich"):
                await replaced
            async with first.running() as restarted:
                with pytest.raises(hub_link.PermanentlyDeniedError, match="another cluster joined as zurich"):
                    await restarted
            assert (first.sessions, second.sessions) == (1, 1)


async def test_a_taken_name_is_refused_before_anything_is_installed_and_the_token_stays_valid(
    hub: running_hub.LocalHub, tmp_path: pathlib.Path
) -> None:
    def invited(name: str) -> edge_manifests.Invitation:
        at = hub.endpoints
        return edge_manifests.Invitation(at.enrollment_address, hub.tokens[0].text, at.ca_pin, name)

    await name_check.check(invited("zurich"))
    first = Edge(hub, tmp_path / "first")
    async with first.running():
        await first.until_sessions(1)
    with pytest.raises(Refused, match=r"nothing was installed: .*zurich"):
        await name_check.check(invited("zurich"))
    await name_check.check(invited("geneva"))
    await hub.join("basel")


async def test_an_edge_whose_resource_was_deleted_says_so_and_returns_with_a_new_token(
    hub: running_hub.LocalHub, tmp_path: pathlib.Path
) -> None:
    edge = Edge(hub, tmp_path / "edge")
    async with edge.running() as connected:
        await edge.until_sessions(1)
        await hub.app.store.delete(*ZURICH)
        with pytest.raises(
            hub_link.PermanentlyDeniedError, match=r"was deleted.*join again with a new token"
        ):
            await connected
    async with edge.running() as restarted:
        with pytest.raises(hub_link.PermanentlyDeniedError, match="was deleted"):
            await restarted
    edge.give_token(ALSO_FOR_ZURICH)
    async with edge.running():
        await connection(hub, "SessionOpen")


@pytest.mark.promise("An expelled edge returns with a new token, however long it was away")
@pytest.mark.parametrize("days_away", [0, 40])
async def test_an_expelled_edge_returns_only_with_a_new_token_and_a_new_key(
    hub: running_hub.LocalHub, tmp_path: pathlib.Path, days_away: int
) -> None:
    edge = Edge(hub, tmp_path / "edge")
    identity = client_workloads.AgentPaths(edge.directory / "state").identity
    async with edge.running() as connected:
        await edge.until_sessions(1)
        await hub.app.store.patch(*ZURICH, {"spec": {"acceptance": "Expelled"}})
        with pytest.raises(hub_link.PermanentlyDeniedError):
            await connected
    old_key = trust_directory.read(identity).key_pem
    edge.ahead = dt.timedelta(days=days_away)
    async with edge.running() as restarted:
        with pytest.raises((hub_link.PermanentlyDeniedError, MembershipEnded), match="expelled"):
            await restarted
    edge.give_token(ALSO_FOR_ZURICH)
    async with edge.running():
        await waiting.until_async(lambda: trust_directory.read(identity).key_pem != old_key)
        await hub.until(lambda status: conditions.get(status, "Joined")["reason"] != "Expelled", ZURICH)
    assert (await hub.app.store.get(*ZURICH))["spec"]["acceptance"] == "Pending"


async def test_the_hub_knows_that_an_agent_was_evicted(hub: running_hub.LocalHub) -> None:
    own = await hub.join("zurich")
    async with hub.channel(own) as channel:
        agent = running_hub.Agent(channel)
        await agent.hello()
        await agent.call.write(hanse_pb2.AgentMessage(evicted=hanse_pb2.Evicted()))
        await agent.call.done_writing()
        assert "drain" in (await connection(hub, "AgentEvicted"))["message"]


async def test_a_wrong_clock_shows_in_the_list_until_it_is_corrected(
    hub: running_hub.LocalHub, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def beat(unix_seconds: float, shows_offset: bool) -> int | None:
        heartbeat = hanse_pb2.Heartbeat(unix_seconds=unix_seconds)
        await agent.call.write(hanse_pb2.AgentMessage(heartbeat=heartbeat))
        await hub.until(lambda status: ("clockOffsetSeconds" in status["agent"]) == shows_offset, ZURICH)
        return clusters.document(await hub.store.get(*ZURICH))["clockOffsetSeconds"]

    monkeypatch.setattr(snapshot, "HEARTBEAT_WRITE_SECONDS", 0.0)
    async with hub.channel(await hub.join("zurich")) as channel:
        agent = running_hub.Agent(channel)
        await agent.hello()
        assert -7300 < await beat(time.time() - 7200, shows_offset=True) < -7100
        assert await beat(time.time(), shows_offset=False) is None
        assert await beat(1e300, shows_offset=True) == 2**31 - 1
        assert await beat(float("nan"), shows_offset=False) is None
        await beat(time.time() + 600, shows_offset=True)
        assert await beat(0, shows_offset=False) is None  # as an older agent


async def test_an_agent_sends_its_time(
    hub: running_hub.LocalHub, tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(snapshot, "HEARTBEAT_WRITE_SECONDS", 0.0)
    edge = Edge(hub, tmp_path / "edge")
    edge.ahead = dt.timedelta(hours=1)
    async with edge.running():
        await edge.until_sessions(1)
        await hub.until(lambda status: status.get("agent", {}).get("clockOffsetSeconds", 0) > 3000, ZURICH)


async def test_one_write_shows_a_session_and_its_data_sets(hub: running_hub.LocalHub) -> None:
    shown = []

    async def record(verb: str, *arguments: Any) -> None:
        if verb == "replace_status" and arguments[0] == ZURICH.kind and "agent" in arguments[3]:
            shown.append([dataset["name"] for dataset in arguments[3].get("datasets", ())])

    hub.store.before = record
    offers = hanse_pb2.OfferedDatasets(datasets=[hanse_pb2.OfferedDataset(name="heart")])
    async with hub.channel(await hub.join("zurich")) as channel:
        agent = running_hub.Agent(channel)
        assert (await agent.hello(datasets=offers)).has_datasets
        assert (await agent.assignment()).dataset == "heart"
        assert shown[0] == ["heart"]
        await agent.offer("lungs")
        await hub.until(lambda status: status["datasets"][0]["name"] == "lungs", ZURICH)


@pytest.mark.parametrize(("count", "in_greeting"), [(2, 2), (60, 0)])
async def test_only_a_short_list_of_data_sets_delays_the_welcome(
    hub: running_hub.LocalHub, tmp_path: pathlib.Path, count: int, in_greeting: int
) -> None:
    shown = []

    async def record(verb: str, *arguments: Any) -> None:
        if verb == "replace_status" and arguments[0] == ZURICH.kind and "agent" in arguments[3]:
            shown.append(len(arguments[3].get("datasets", ())))

    hub.store.before = record
    labels = {letter * 60: "v" * 60 for letter in "abcde"}
    spec = {"volume": {"configMap": {"name": "rows"}}, "mountPath": "/data", "labels": labels}
    names = [f"set-{number}" for number in range(count)]
    edge = Edge(hub, tmp_path / "edge")
    written.write(
        edge.directory / "declared" / "datasets.yaml",
        [written.resource("EdgeDataset", name, "hanse", spec | {"name": name}) for name in names],
    )
    async with edge.running():
        await hub.until(lambda status: len(status.get("datasets", ())) == count, ZURICH)
    assert shown[0] == in_greeting


async def test_a_greeting_without_any_data_set_removes_those_of_the_last_session(
    hub: running_hub.LocalHub,
) -> None:
    own = await hub.join("zurich")
    async with hub.channel(own) as channel:
        await running_hub.Agent(channel).take_part()
    await connection(hub, "SessionClosed")
    async with hub.channel(own) as channel:
        assert (await running_hub.Agent(channel).hello(datasets=hanse_pb2.OfferedDatasets())).has_datasets
        assert (await hub.app.store.get(*ZURICH))["status"]["datasets"] == []
