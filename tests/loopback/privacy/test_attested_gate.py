"""A real gate and a confidential aggregator's exchange, with real TLS and a pretended chip."""

from __future__ import annotations

import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
from typing import Any

import grpc.aio
import pytest

from coordinator.aggregator import app_loader, config, hosts, past, progress_collector, service
from coordinator.aggregator import certificate as aggregator_certificate
from coordinator.aggregator.serverapp import loading
from edge_agent.gate import attestation, gate_key
from federation.attestation import guest_policy
from federation.policy import members
from federation.trust import calls
from federation.wire import hanse_pb2 as pb
from tests.fakes import confidential, pretended_chip, specs, waiting
from tests.fakes import exchange as fakes
from tests.loopback.privacy import attested_scene
from tests.loopback.privacy.attested_scene import FRIEND, STRANGER, Scene, demand, reply

scene = attested_scene.scene

SESSIONS = {
    "streaming": {},
    "filtering": {"release": members.UNLIMITED, "examples": 31},
    "masked": {"release": members.UNLIMITED, "examples": 31, "masks": members.Masks()},
}


@pytest.fixture
def federation(scene: Scene) -> fakes.Federation:
    return scene.federation


proxy = fakes.proxy


@pytest.mark.parametrize("attaches_certificate", [True, False])
def test_the_right_aggregator_trains(scene: Scene, attaches_certificate: bool) -> None:
    scene.machine.attaches_certificate = attaches_certificate
    scene.connect()
    scene.edge.train()
    first = scene.edge.lines()[0]
    assert (first.kind, first.message_type) == ("Allowed", "attestation")
    assert first.details["minimumTcb"] == pretended_chip.TCB_LINE


@pytest.mark.promise("A gate sends nothing to a confidential aggregator that its owner has not listed.")
@pytest.mark.parametrize("session", SESSIONS)
def test_no_session_opens_until_the_owner_lists_the_image(scene: Scene, session: str) -> None:
    scene.connect(attestation=demand(images=confidential.OTHER_IMAGE), **SESSIONS[session])
    scene.never_sends(f'images "{confidential.IMAGE}"')
    details = scene.edge.lines()[0].details
    scene.edge.publish(attestation=demand(**{entry: details[entry] for entry in confidential.LIST}))
    scene.federation.started()
    assert scene.edge.hold() is None


@pytest.mark.parametrize(
    ("route", "cause"),
    [
        ({"attestation": demand(measurements="0" * 96)}, pretended_chip.MEASUREMENT),
        ({"attestation": demand(minimumTcb="Genoa: snp 24")}, "minimumTcb"),
        ({"attestation": demand(minimumTcb="Milan: snp 1")}, "minimumTcb"),
        (
            {"uid": "v", "run_config": '{"rate": 9}', "strategy": "Krum"},
            "uid and run config digest and strategy",
        ),
    ],
)
def test_other_settings_are_refused(scene: Scene, route: dict[str, Any], cause: str) -> None:
    scene.connect(**route)
    scene.never_sends(cause)


def test_another_app_in_the_listed_image_is_refused(scene: Scene) -> None:
    scene.restart(scene.new_guest(app_digest="sha256:cd"))
    scene.connect()
    scene.never_sends("another app digest")


def test_an_image_cannot_call_itself_a_listed_one(scene: Scene) -> None:
    started = scene.settings.model_copy(update={"image_digest": confidential.OTHER_IMAGE})
    scene.machine.initdata = guest_policy.initdata(started)
    scene.connect()
    scene.never_sends("started for another image")


def test_a_gate_as_it_is_shipped_refuses_the_pretended_chip(scene: Scene) -> None:
    scene.edge.open()
    scene.edge.client()
    scene.never_sends("no certificate (VCEK) of AMD")


def test_a_pod_without_a_chip_is_refused_until_the_route_ends(scene: Scene) -> None:
    scene.machine.initdata = b""
    scene.connect()
    scene.never_sends("gives no evidence")
    scene.edge.routes.withdraw(scene.edge.route.name)
    waiting.until(lambda: scene.edge.hold() is None)


def test_an_ordinary_aggregator_is_refused(scene: Scene) -> None:
    scene.restart(None)
    scene.connect()
    scene.never_sends("does not run as a confidential container")


@pytest.mark.parametrize("relays", [False, True])
def test_another_key_of_the_hubs_ca_is_refused(scene: Scene, relays: bool) -> None:
    """A relay passes on all of the genuine evidence, so only the TLS handshake can fail."""
    authority, place = scene.federation.authority, scene.federation.directory
    identity = scene.federation.credentials.identity()
    if relays:
        scene.restart(scene.new_guest("genuine"))
        authority.issue(identity, key=scene.federation.guest.key).directory(place / "genuine")
    authority.issue(identity).directory(place / "aggregator")
    scene.connect()
    scene.never_sends("another TLS key")


@pytest.mark.parametrize("session", SESSIONS)
def test_each_connection_needs_a_fresh_report(scene: Scene, proxy: Any, session: str) -> None:
    scene.connect(aggregator_address=proxy.address, **SESSIONS[session])
    scene.federation.started()
    scene.machine.replays = True
    scene.federation.on_loop(proxy.cut)
    scene.refuses("replayed")
    scene.machine.replays = False
    scene.federation.until(lambda: bool(scene.federation.driver.sessions))
    assert [line.kind for line in scene.edge.lines("attestation")] == ["Allowed", "Refused", "Allowed"]


def test_with_known_members_a_restarted_gate_accepts_no_second_aggregator(scene: Scene) -> None:
    scene.connect(attestation=demand(2))
    scene.federation.started()
    scene.edge.close()
    scene.edge.links.clear()
    scene.restart(scene.new_guest())
    scene.connect()
    scene.refuses("create the training again")
    scene.edge.publish(attestation=dataclasses.replace(demand(2), known_members=1))
    scene.edge.train()


def test_a_waiting_reply_leaves_after_the_owner_lists_a_further_image(scene: Scene) -> None:
    scene.connect(egress_bytes_per_day=1, **SESSIONS["filtering"])
    with concurrent.futures.ThreadPoolExecutor() as threads:
        training = threads.submit(scene.edge.train)
        waiting.until(scene.edge.hold)
        longer_list = demand(images=f"{confidential.IMAGE}\n{confidential.OTHER_IMAGE}")
        scene.edge.publish(attestation=longer_list, egress_bytes_per_day=None)
        training.result()


def test_an_aggregator_that_gets_no_certificate_ends(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    """The hub then starts another one, with new credentials."""
    monkeypatch.setattr(aggregator_certificate, "FIRST_RENEWAL_DELAY_SECONDS", 0.0)
    scene.edge.open()
    federation, refusals = scene.federation, list[str]()
    configuration = confidential.configuration(
        hub_address=federation.address,  # it refuses the call
        hub_server_name=fakes.SERVER_NAME,
        credential_directory=str(federation.credentials.path),
    )
    aggregator = service.Service(
        config.AggregatorConfig.read(configuration),
        specs.spec(),
        federation.progress,
        federation.journal,
        on_refusal=refusals.append,
        aggregator_host=federation.guest,
    )
    with pytest.raises(ConnectionError, match="no certificate") as raised:
        aggregator.start()
    assert refusals == [str(raised.value)]


def test_invented_clusters_do_not_hide_an_update(scene: Scene) -> None:
    scene.connect(attestation=demand(2))
    scene.federation.started()
    scene.introduce("geneva", FRIEND)
    scene.introduce("invented", STRANGER)
    scene.introduce("zurich-again", gate_key.load(scene.edge.state))
    with pytest.raises(grpc.aio.AioRpcError, match="has not signed"):
        scene.introduce("forged", STRANGER, claimed_key=FRIEND)
    why_exposed = scene.federation.guest.why_exposed
    updates = [reply(cluster) for cluster in ("zurich", "invented", "zurich-again")]
    assert "zurich demands updates of 2 known gates" in why_exposed(updates)
    assert not why_exposed([*updates, reply("geneva")])


def test_known_members_hold_for_each_reply_but_an_evaluation_without_arrays(scene: Scene) -> None:
    scene.connect(attestation=demand(2))
    scene.federation.started()
    scene.introduce("geneva", FRIEND)
    why_exposed = scene.federation.guest.why_exposed
    assert why_exposed([reply("zurich", "evaluate")])
    assert why_exposed([reply("zurich", "query.histogram", has_arrays=False)])
    assert why_exposed([reply("zurich"), reply("geneva", "query")])
    assert not why_exposed([reply("zurich", "query"), reply("geneva", "query")])
    assert not why_exposed([reply("zurich", "evaluate", has_arrays=False)])


def test_an_aggregator_that_sends_no_evidence_is_named_and_asked_again(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(attestation, "EVIDENCE_SECONDS", 0.2)
    scene.machine.is_answering.clear()
    scene.connect()
    scene.never_sends("has not answered the gate's challenge in time")
    monkeypatch.setattr(attestation, "EVIDENCE_SECONDS", 120.0)
    scene.machine.is_answering.set()
    scene.federation.started()


@pytest.mark.parametrize("cluster", ["zurich", "older"])
def test_a_certificate_of_the_hub_alone_opens_no_session(scene: Scene, cluster: str) -> None:
    scene.connect()
    scene.federation.started()

    async def greet() -> None:
        async with scene.federation.session(scene.federation.credentials_of(fakes.identity(cluster))) as call:
            await calls.admitted(call)
            await call.write(pb.ClientFrame(hello=pb.ClientHello()))
            await call.read()

    with pytest.raises(grpc.aio.AioRpcError, match="has not verified"):
        scene.federation.call(greet())
    with pytest.raises(grpc.aio.AioRpcError, match="another gate as zurich"):
        scene.introduce("zurich", STRANGER)


def test_only_a_guest_refuses_a_function_outside_the_app(scene: Scene, tmp_path: pathlib.Path) -> None:
    """Gates verify the app, but not a strategy's parameters."""
    scene.edge.open()
    strategy = {"name": "FedAvg", "rounds": 1, "parameters": {"initial-arrays": "os:getcwd"}}
    spec, progress = specs.spec(strategy=strategy), progress_collector.Collector()
    (work := tmp_path / "loading").mkdir()
    places = {"work_directory": work, "journal_directory": work / "journal", "app_bundle": None}
    settings = config.AggregatorConfig.read(confidential.configuration()).model_copy(update=places)
    recovered = past.recover(settings, spec, progress)
    with contextlib.closing(recovered.journal), contextlib.chdir(tmp_path):
        assert app_loader.AppLoader(settings, spec, progress, recovered, hosts.Host()).load().total
        os.chdir(tmp_path)  # the next load replaces the app's directory
        with pytest.raises(loading.StrategyInvalidError, match="packed app"):
            app_loader.AppLoader(settings, spec, progress, recovered, scene.federation.guest).load()
