"""A gate without filters between a real client and a real aggregator, in one process."""

from __future__ import annotations

import asyncio
import datetime as dt
import errno
import gc
import hashlib
import socket

import grpc.aio
import pytest

from coordinator.access import authorisation
from edge_agent.gate import activity, hold_watch, holds, local_certificates, routes, streaming, upstream
from federation.api.owner_rules.release import Release
from federation.audit import files
from federation.trust import credentials, directory
from federation.wire import denials
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import frames
from tests.chaos import proxy as proxies
from tests.fakes import exchange as fakes
from tests.fakes import gated_edge, http_proxy, system_calls, waiting
from tests.fakes.gated_edge import GatedEdge

edge = gated_edge.edge

federation = fakes.federation
proxy = fakes.proxy


def test_a_reply_has_one_line_that_identifies_it(edge: GatedEdge) -> None:
    edge.open()
    edge.client()
    edge.train()
    hello, line = edge.lines()
    (reply,) = edge.replies
    assert hello.message_type == "hello"
    assert (line.kind, line.message_type, line.round, line.examples) == ("Sent", "train", 7, 31)
    assert (line.training, line.app_digest, line.rule) == ("demo/hospitals", "sha256:ab", "research")
    assert (line.size_bytes, line.sha256) == (len(reply), hashlib.sha256(reply).hexdigest())


@pytest.mark.promise("Nothing leaves an edge without a line in its audit log")
def test_each_part_of_an_interrupted_reply_has_its_line(edge: GatedEdge, proxy: proxies.Proxy) -> None:
    """The limit has room for less than two replies, so the unsent rest is not counted twice."""
    edge.publish(aggregator_address=proxy.address, egress_bytes_per_day=60_000_000)
    edge.open()
    edge.client()
    edge.federation.on_loop(lambda: proxy.cut_after(upward=12_000_000))
    edge.train(40_000_000)
    lines, (reply,) = edge.lines("train"), edge.replies
    assert [line.kind for line in lines] == ["Sending", "Sent", "Sending", "Sent"]
    assert {(line.round, line.examples) for line in lines} == {(7, 31)}
    first, resumed = lines[1::2]
    offset = int(resumed.details["offset"])
    assert 0 < offset <= (first.size_bytes or 0)
    assert first.reason == "Interrupted"
    assert first.sha256 == hashlib.sha256(reply[: first.size_bytes]).hexdigest()
    assert resumed.sha256 == hashlib.sha256(reply[offset:]).hexdigest()


@pytest.mark.parametrize(
    "frame",
    [
        pb.ClientFrame(log=pb.LogLines(lines=["Ada, 63"])),
        pb.ClientFrame(failure=pb.ClientFailure(message="Ada, 63")),
        pb.ClientFrame(received=pb.TransferReceived(transfer_id="Ada, 63")),
        pb.ClientFrame(begin=pb.TransferBegin(transfer_id="Ada, 63", total_bytes=100)),
    ],
    ids=lambda frame: frame.WhichOneof("body"),
)
def test_frames_beside_replies_are_audited_without_their_text(edge: GatedEdge, frame: pb.ClientFrame) -> None:
    edge.open()
    edge.call_by_hand(frames.serialise(frame))
    (line,) = edge.lines(frame.WhichOneof("body"))
    assert line.sha256 == hashlib.sha256(frame.SerializeToString()).hexdigest()
    assert "Ada" not in repr(edge.lines())


@pytest.mark.parametrize(
    "message",
    [
        b"no frames",
        frames.serialise(frames.Chunk(0, b"outside a transfer")),
        frames.serialise(pb.ClientFrame(begin=pb.TransferBegin(transfer_id="a", total_bytes=1, offset=9))),
        frames.serialise(
            [pb.ClientFrame(begin=pb.TransferBegin(transfer_id="a", total_bytes=1)), frames.Chunk(0, b"more")]
        ),
    ],
)
def test_invalid_frames_are_stopped(edge: GatedEdge, message: bytes) -> None:
    edge.open()
    assert edge.call_by_hand(message) is not None
    _, line = edge.lines()
    assert (line.kind, line.reason, line.size_bytes) == ("Stopped", "BadMessage", len(message))


def test_an_app_cannot_flood_the_audit_log(edge: GatedEdge, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streaming, "FREE_LINES", 0)
    monkeypatch.setattr(streaming, "SECONDS_PER_LINE", 0.1)
    began = dt.datetime.now(dt.UTC)
    edge.open()
    edge.call_by_hand(*[frames.serialise(pb.ClientFrame(log=pb.LogLines(lines=["again"])))] * 5)
    assert len(edge.lines("log")) == 5
    assert dt.datetime.now(dt.UTC) - began >= dt.timedelta(seconds=0.5)


def test_nothing_leaves_while_the_audit_log_cannot_be_written(
    edge: GatedEdge, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hold_watch, "FIRST_DELAY_SECONDS", 1.0)
    monkeypatch.setattr(hold_watch, "POLL_SECONDS", 0.2)
    edge.state.mkdir()
    (edge.state / files.DIRECTORY).touch()
    edge.open()
    edge.client()
    hold = edge.until_held()
    assert (hold.reason, hold.stops_client) == ("StorageFull", True)
    assert "free space on the gate's volume" in hold.message
    assert not edge.federation.driver.sessions
    edge.routes.withdraw(edge.route.name)  # as the agent does, so no client can end the hold
    (edge.state / files.DIRECTORY).unlink()
    waiting.until(lambda: edge.hold() is None)
    edge.publish()
    edge.train()


@pytest.mark.promise("No more bytes leave in a day than the owner allows")
def test_a_reply_beyond_the_daily_limit_waits_for_the_next_day(edge: GatedEdge) -> None:
    edge.publish(egress_bytes_per_day=15_000)
    edge.open()
    edge.client()
    edge.train(10_000)
    edge.close()
    assert any(edge.state.glob("egress/*.json")), "only the state directory outlives the gate's pod"
    edge.open()
    edge.client()

    def pass_the_night() -> tuple[holds.Hold, int]:
        seen_at_night = edge.until_held(), len(edge.federation.driver.replied_by)
        edge.now += dt.timedelta(hours=9)
        return seen_at_night

    night = edge.federation.spawn(asyncio.to_thread(pass_the_night))
    edge.train(10_000)
    hold, replies = night.result()
    assert replies == 1
    assert "15,000 bytes leave in a day, and too few are left; wait until 2031-03-05 00:00" in hold.message
    assert [line.reason for line in edge.lines() if line.kind == "Stopped"] == ["LimitExceeded"]
    assert edge.hold() is None


def test_log_lines_count_for_the_daily_limit(edge: GatedEdge) -> None:
    edge.publish(egress_bytes_per_day=1000)
    edge.open()
    edge.client().send_log(["x" * 2000])
    assert edge.until_held().until is None
    assert not edge.lines("log")


def test_the_failure_of_a_client_reaches_the_aggregator(edge: GatedEdge) -> None:
    edge.open()
    edge.client(failure="no module named torch")
    assert edge.ends.get().failed
    edge.federation.until(lambda: "torch" in edge.federation.cluster_progress("zurich").message)


def test_a_denial_of_the_aggregator_reaches_the_client(edge: GatedEdge) -> None:
    revocations = authorisation.Revocations(clusters=frozenset({"zurich"}))
    edge.federation.on_loop(lambda: edge.federation.guard.revoke(revocations))
    edge.open()
    edge.client()
    assert edge.ends.get().reason == denials.Reason.EXPELLED


def test_a_second_client_replaces_the_first(edge: GatedEdge) -> None:
    edge.open()
    edge.client()
    edge.federation.started()
    edge.client()
    assert edge.ends.get().reason == denials.Reason.SESSION_REPLACED
    edge.train()


def test_a_withdrawn_route_ends_the_session_until_it_returns(edge: GatedEdge) -> None:
    edge.open()
    edge.client()
    edge.train()
    edge.routes.withdraw(edge.route.name)
    edge.federation.until_lost("zurich")
    edge.publish()
    edge.train()


@pytest.mark.parametrize("fault", ["other data", "other app", "unknown field", "other authority", "copy"])
def test_a_pass_opens_only_its_own_route(edge: GatedEdge, fault: str) -> None:
    if fault == "unknown field":
        file = edge.routes.path / edge.route.name / "route.json"
        file.write_text(file.read_text().replace("{", '{"new_limit": 1,', 1))
    elif fault == "copy":
        copy = local_certificates.Pass(
            edge.route.name, 1, local_certificates.compute_purpose("heart", "sha256:ab")
        )
        directory.write(edge.pass_.path, edge.authority.issue(copy))
    elif fault == "other authority":
        own = edge.pass_.read()
        client = local_certificates.read(own.chain_pem)
        assert client is not None
        foreign = local_certificates.Authority(edge.state.with_name("foreign")).issue(client)
        edge.pass_.write(foreign.key_pem, foreign.chain_pem, own.bundle_pem)
    else:
        edge.publish(**{"dataset" if fault == "other data" else "app_digest": "other"})
    edge.open()
    error = edge.call_by_hand()
    assert error is not None
    assert error.code() == grpc.StatusCode.UNAVAILABLE
    assert not edge.lines()


def test_the_gate_connects_once_it_has_a_renewed_certificate(edge: GatedEdge, proxy: proxies.Proxy) -> None:
    certificate = credentials.CredentialDirectory(edge.route.credential_directory)
    valid, useless = certificate.read(), edge.pass_.read()
    certificate.write(useless.key_pem, useless.chain_pem, valid.bundle_pem)
    edge.publish(aggregator_address=proxy.address)
    edge.open()
    edge.client()
    waiting.until(lambda: proxy.carried["downward"])
    assert not edge.federation.driver.sessions
    directory.write(certificate.path, valid)
    edge.train()


@pytest.fixture
def name_server(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """The IP address of each name. Other names are not found."""
    records = {"127.0.0.1": "127.0.0.1"}

    def look_up(host: str, port: int, *_: object) -> list[tuple[object, ...]]:
        if host not in records:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (records[host], port))]

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    monkeypatch.setenv("NO_PROXY", "hub.test")
    return records


@pytest.mark.linux
def test_the_gate_follows_the_hubs_name(edge: GatedEdge, name_server: dict[str, str]) -> None:
    """The name is unknown at first, then leads to a load balancer that ends, and then to the aggregator."""
    port = edge.federation.port
    balancer = edge.federation.call(proxies.Proxy("127.0.0.1", port).start("127.0.0.2", port))
    edge.publish(aggregator_address=f"hub.test:{port}")
    edge.open(hub_address=f"hub.test:{port}")
    edge.client()
    assert "check the edge's name server" in edge.until_held().message
    name_server["hub.test"] = "127.0.0.2"
    edge.train()
    assert edge.hold() is None
    del name_server["hub.test"]
    edge.federation.after("zurich", balancer.cut)  # the last known address is used
    name_server["hub.test"] = "127.0.0.1"
    edge.federation.call(balancer.stop())
    edge.train()


@pytest.mark.promise("A hub cannot send an edge's clients to another host")
@pytest.mark.parametrize("refusal", ["connects only to", "cannot belong to a hub"])
def test_the_gate_connects_to_nothing_but_the_hub(
    edge: GatedEdge, proxy: proxies.Proxy, refusal: str
) -> None:
    edge.publish(aggregator_address=proxy.address)
    if refusal == "connects only to":
        edge.open(hub_address="hub.test:443")
    else:
        edge.open(closed_addresses=(proxy.address,))
    edge.client()
    assert refusal in edge.until_held().message
    assert not proxy.carried["upward"]


@pytest.mark.usefixtures("name_server")
def test_the_gate_leaves_through_an_http_proxy(edge: GatedEdge, monkeypatch: pytest.MonkeyPatch) -> None:
    outlet = http_proxy.Proxy(edge.federation.address)
    serving = outlet.serving()
    edge.federation.call(serving.__aenter__())
    monkeypatch.setenv("HTTPS_PROXY", outlet.url())
    edge.publish(aggregator_address=http_proxy.NAME)
    edge.open(hub_address=http_proxy.NAME)
    edge.client()
    edge.train()
    assert set(outlet.asked) == {http_proxy.NAME}
    edge.close()
    edge.federation.call(serving.__aexit__(None, None, None))


def test_a_silent_proxy_keeps_no_connection_of_a_closed_route(
    edge: GatedEdge, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{silent.getsockname()[1]}")
        edge.publish(aggregator_address=http_proxy.NAME)
        edge.open(hub_address=http_proxy.NAME)
        edge.client()
        silent.accept()[0].close()  # the probe for a filter of server names
        with silent.accept()[0] as connection:
            assert connection.recv(7) == b"CONNECT"
            edge.publish(aggregator_address=http_proxy.NAME.replace("443", "444"))
            while connection.recv(1000):
                pass
        assert f"connects only to {http_proxy.NAME}" in edge.until_held().message


@pytest.mark.parametrize("ended_by", ["client", "aggregator", "route", "route with a release"])
def test_the_connection_to_the_hub_ends_with_its_session(
    edge: GatedEdge, proxy: proxies.Proxy, ended_by: str, request: pytest.FixtureRequest
) -> None:
    gc.disable()  # in an idle gate, nothing starts the collector
    request.addfinalizer(gc.enable)
    edge.publish(aggregator_address=proxy.address)
    if ended_by == "route with a release":
        edge.publish(release=Release(), examples=31)
    edge.open()
    client = edge.client()
    edge.train()
    assert proxy.open_connections == 1
    if ended_by == "client":
        client.stop()
    elif ended_by == "aggregator":
        edge.federation.client("zurich")  # it replaces the gate's session
    else:
        edge.routes.withdraw(edge.route.name)
    closing = edge.federation.on_loop(lambda: asyncio.create_task(upstream.close_unused_connections()))
    request.addfinalizer(lambda: edge.federation.on_loop(closing.cancel))
    waiting.until(lambda: not proxy.open_connections)


def read_note(edge: GatedEdge) -> activity.Activity:
    return activity.read(edge.routes.path, edge.route.name) or activity.Activity()


def test_the_gate_repeats_a_note_about_progress_that_it_could_not_write(edge: GatedEdge) -> None:
    with pytest.MonkeyPatch.context() as patch:
        system_calls.fail(patch, "replace", errno.ENOSPC, lambda _, to: str(to).endswith("activity.json"))
        edge.open()
        edge.client()
        edge.train()
        assert activity.read(edge.routes.path, edge.route.name) is None
    waiting.until(lambda: "train" in read_note(edge).good_replies)


def test_the_gate_stands_by_for_an_idle_client_after_the_owner_has_removed_a_release(edge: GatedEdge) -> None:
    last_filtered = routes.locate_last_filtered(edge.state, edge.route.name)
    last_filtered.parent.mkdir(parents=True)
    last_filtered.touch()
    edge.publish(idles=True)
    edge.open()
    waiting.until(lambda: read_note(edge).has_message is False)
