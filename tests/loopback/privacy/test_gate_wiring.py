"""What a gate passes to the parts of its routes."""

import asyncio
import errno
import fcntl
import pathlib
import stat

import pytest

from edge_agent.gate import activity, app, config, hold_watch, holds, local_certificates, routes
from federation.api.statuses.cluster_reasons import ClusterReason
from federation.audit import files
from federation.trust import directory
from tests.fakes import exchange, gated_edge, system_calls, waiting
from tests.fakes.gated_edge import GatedEdge

federation, edge = exchange.federation, gated_edge.edge

NOT_ATTESTED = holds.Hold(ClusterReason.AGGREGATOR_NOT_ATTESTED, "the aggregator gives no evidence")


def test_a_hello_is_counted_audited_and_noted_in_a_private_directory(edge: GatedEdge) -> None:
    edge.publish(egress_bytes_per_day=10**6)
    edge.open()
    assert edge.call_by_hand() is None
    assert [line.message_type for line in edge.lines()] == ["hello"]
    assert activity.read(edge.routes.path, edge.route.name)
    assert list(edge.state.glob("egress/*"))
    assert stat.S_IMODE(edge.state.stat().st_mode) == 0o700


def test_the_hold_for_a_daily_limit_names_the_edge(edge: GatedEdge) -> None:
    edge.publish(egress_bytes_per_day=1)
    edge.open()
    edge.client()
    assert 'Rule "research" on zurich' in edge.until_held().message


@pytest.mark.parametrize("damaged", ["note", "audit log"])
def test_a_gate_that_cannot_finish_earlier_audit_lines_still_answers(
    edge: GatedEdge, damaged: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hold_watch, "POLL_SECONDS", 86_400)
    if damaged == "note":
        (routes.locate_state(edge.state, "earlier") / "stream.json").mkdir(parents=True)
    else:
        edge.state.mkdir()
        (edge.state / files.DIRECTORY).touch()
    edge.open()
    edge.call_by_hand()
    assert edge.hold() == (None if damaged == "note" else holds.NO_DISK)


def test_a_route_that_cannot_open_on_a_full_disk_is_held(
    edge: GatedEdge, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hold_watch, "POLL_SECONDS", 86_400)
    edge.publish(egress_bytes_per_day=10**6)
    edge.open()
    edge.call_by_hand()
    edge.close()
    (daily_count,) = edge.state.glob("egress/*")
    daily_count.write_text("damaged, so the next gate has to replace it")
    system_calls.fail(monkeypatch, "replace", errno.ENOSPC, lambda _, path: pathlib.Path(path) == daily_count)
    edge.open()
    assert edge.call_by_hand() is not None
    assert edge.hold() == holds.NO_DISK


def test_a_client_with_the_data_from_before_a_reload_is_refused(edge: GatedEdge) -> None:
    edge.publish(data_revision=1)
    edge.open()
    assert edge.call_by_hand() is not None
    assert not edge.lines()


def test_a_second_call_ends_the_first_even_if_neither_reaches_the_aggregator(edge: GatedEdge) -> None:
    edge.publish(egress_bytes_per_day=1)
    edge.open()
    edge.client()
    edge.until_held()
    edge.client()
    assert edge.ends.get().reason == "SessionReplaced"


@pytest.mark.looptime
async def test_a_gate_waits_for_its_certificate_and_for_the_end_of_an_earlier_gate(
    tmp_path: pathlib.Path,
) -> None:
    settings = config.GateConfig(
        cluster="zurich", listen_address="127.0.0.1:0", routes_directory=tmp_path, state_directory=tmp_path
    )
    gate = app.Gate(settings)
    with (tmp_path / "gate.lock").open("ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        running = asyncio.create_task(gate.run())
        await asyncio.sleep(2)
        certificate = local_certificates.Authority(tmp_path / "authority").issue_for_gate()
        directory.write(tmp_path / routes.SERVER, certificate)
        await asyncio.sleep(2)
        assert not running.done()
        assert not gate.listening.is_set()
        running.cancel()
        await asyncio.wait({running})


def test_the_hold_of_an_earlier_gates_route_is_removed(edge: GatedEdge) -> None:
    holds.HoldFile(edge.routes.path, edge.route).show(NOT_ATTESTED)
    edge.routes.withdraw(edge.route.name)
    edge.open()
    waiting.until(lambda: edge.hold() is None)


def test_the_hold_of_an_open_route_outlasts_the_removal_of_others(
    edge: GatedEdge, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hold_watch, "POLL_SECONDS", 0.01)
    edge.open()
    edge.call_by_hand()
    holds.HoldFile(edge.routes.path, edge.route).show(NOT_ATTESTED)
    (edge.routes.path / "closed").mkdir()
    other = holds.HoldFile(edge.routes.path, edge.route.model_copy(update={"name": "closed"}))
    for _ in range(2):  # the pass that removes the first has ended when the second is removed
        other.show(NOT_ATTESTED)
        waiting.until(lambda: other.read() is None)
    assert edge.hold() == NOT_ATTESTED


def test_the_refusal_of_an_aggregator_ends_with_its_route(
    edge: GatedEdge, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hold_watch, "POLL_SECONDS", 86_400)
    edge.open()
    edge.call_by_hand()
    holds.HoldFile(edge.routes.path, edge.route).show(NOT_ATTESTED)
    edge.routes.withdraw(edge.route.name)
    assert edge.call_by_hand() is not None
    assert edge.hold() is None
