"""Tests for the aggregator's connection to a hub over real gRPC and mutual TLS: it is opened again after a
cut, and ends once.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from coordinator.aggregator import coordinator_link, final_report, progress_collector
from coordinator.aggregator.rounds import instructions
from federation.api.statuses import reasons
from federation.models import round_history
from federation.trust import credentials
from federation.trust import identity as identities
from federation.wire import denials
from federation.wire import hanse_pb2 as pb
from tests.chaos import proxy as proxies
from tests.fakes import certificates, hub

AGGREGATOR = identities.AggregatorIdentity(hub.TRUST_DOMAIN, "demo", "hospitals")
HUB = identities.CoordinatorIdentity(hub.TRUST_DOMAIN)


class Scene:
    """A hub, a proxy before it, and an aggregator's link."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.authority = certificates.Authority()
        self.hub = hub.AggregatorsHub(directory, self.authority)
        self.told = progress_collector.Collector()
        self.directives: list[pb.AggregatorDirective] = []

    async def start(self) -> Scene:
        host, port = (await self.hub.start()).split(":")
        self.proxy = await proxies.Proxy(host, int(port)).start()
        return self

    def link(self, caller: identities.Identity = AGGREGATOR) -> coordinator_link.CoordinatorLink:
        own: credentials.CredentialDirectory = hub.credentials_of(
            self.authority, caller, self.directory / "own"
        )
        return coordinator_link.CoordinatorLink(
            self.proxy.address,
            HUB.server_name,
            own,
            hello=coordinator_link.hello("127.0.0.1:1", AGGREGATOR.server_name),
            report=self.told.report,
            on_directive=self.directives.append,
            rng=random.Random(1),
            history=self.told.recorder.file,
        )


@pytest.fixture
async def scene(tmp_path: Path) -> AsyncIterator[Scene]:
    scene = await Scene(tmp_path).start()
    yield scene
    await scene.proxy.stop()
    await scene.hub.stop()


async def test_reports_go_up_and_directives_down(scene: Scene) -> None:
    """Hello first, then the picture at every change; the end is delivered once and ends the run."""
    link = scene.link()
    running = asyncio.create_task(link.run())
    assert await scene.hub.exchange_address == "127.0.0.1:1"
    scene.told.count_bytes("zurich", sent=5)
    link.changed()
    await scene.hub.until(lambda report: report.bytes_sent == 5)
    scene.hub.expect(["zurich"])
    link.finish(final_report.build("AllRoundsDone", ""))
    await running
    await link.delivered()
    assert (await scene.hub.finished).reason == "AllRoundsDone"
    assert scene.directives[0].WhichOneof("body") == "welcome"


async def test_a_cut_link_is_dialled_again_and_tells_everything_again(scene: Scene) -> None:
    """Metrics whose report may have been lost come with the first report of the next link."""
    link = scene.link()
    running = asyncio.create_task(link.run())
    scene.told.record_metrics(1, "Train", {"loss": 1.0})
    await scene.hub.until(lambda report: len(report.metrics) == 1)
    scene.proxy.cut()
    scene.told.record_metrics(2, "Train", {"loss": 0.5})
    link.changed()
    await scene.hub.until(lambda report: [m.round for m in report.metrics] == [1, 2])
    scene.proxy.cut()
    link.finish(final_report.build("QuorumLost", ""))
    await running
    assert (await scene.hub.finished).reason == "QuorumLost"


@pytest.mark.parametrize("stores", [True, False])
async def test_a_hub_gets_every_round_although_its_link_is_cut(scene: Scene, stores: bool) -> None:
    """The end of the training comes after the last round. An older hub gets no rounds."""
    recorder = scene.told.recorder
    recorder.start(scene.directory / round_history.FILE)
    scene.hub.records = [] if stores else None
    link = scene.link()
    recorder.add_sink(lambda _: loop.call_soon_threadsafe(link.changed))
    loop = asyncio.get_running_loop()
    running = asyncio.create_task(link.run())
    await scene.hub.exchange_address
    for number in range(1, 31):
        recorder.sent(number, "Train", {str(number): "zurich"})
        if number % 10 == 0:
            async with scene.hub.changed:
                await scene.hub.changed.wait_for(
                    lambda want=number - 1: not stores or len(scene.hub.records or ()) >= want
                )
            scene.proxy.cut()
    await asyncio.to_thread(recorder.finish, 60.0)
    link.finish(final_report.build("AllRoundsDone", ""))
    await running
    lines = (scene.directory / round_history.FILE).read_text().splitlines()
    assert len(lines) == 30
    received = scene.hub.records
    assert (received is not None) == stores
    assert round_history.read(received or ()) == (round_history.read(lines) if stores else [])


async def test_an_end_that_came_before_the_first_link_is_delivered(scene: Scene) -> None:
    """A training may be over before the hub was ever reached."""
    link = scene.link()
    link.finish(final_report.build("AppNotLoadable", ""))
    await link.run()
    assert (await scene.hub.finished).reason == "AppNotLoadable"


async def test_a_denial_that_no_retry_heals_ends_the_run(scene: Scene) -> None:
    """Its reason arrives although the link would write at once."""
    link = scene.link(identities.ClusterIdentity(hub.TRUST_DOMAIN, "zurich"))
    with pytest.raises(denials.Denied) as caught:
        await link.run()
    assert caught.value.reason is denials.Reason.NOT_AUTHORISED


@pytest.mark.slow
async def test_a_long_training_of_many_clusters_tells_its_end(scene: Scene) -> None:
    """20,000 rounds, a thousand long tracebacks and an exception of 10 MB fit into messages of gRPC."""
    for number in range(1, 20_001):
        scene.told.record_metrics(number, "Train", {f"{name}-{'ü' * 100}": float(name) for name in range(5)})
    for number in range(1000):
        why = reasons.ClusterReason.CLIENT_APP_FAILED
        failed = instructions.ReportCluster(
            number, f"edge-{number}", reasons.ClusterState.FAILED, why, "ü" * 5000
        )
        scene.told.on_cluster_report(failed, 1.0)
        scene.told.on_client_log(f"edge-{number}", ["ü" * 5000] * 30)
    link = scene.link()
    message, tail = "ü" * 5_000_000, ("x" * 10**7,)
    link.finish(final_report.build("ServerAppFailed", message, tail))

    await link.run()

    report = await scene.hub.finished
    assert (report.reason, report.cause[:100]) == ("ServerAppFailed", "ü" * 100)
    assert [entry.round for entry in scene.hub.reports[-1].metrics] == list(range(19_991, 20_001))
    assert len(scene.hub.reports[-1].clusters) == 1000
