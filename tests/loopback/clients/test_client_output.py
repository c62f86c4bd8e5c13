"""What a ClientApp prints reaches the aggregator's log through a real gate, within the owner's limits."""

from __future__ import annotations

import datetime as dt
import io
from collections.abc import Iterator

import pytest

from coordinator.aggregator.exchange import client_output
from coordinator.telemetry import app_lines
from edge_agent.client.connection import app_output
from edge_agent.gate import output_limit
from federation.api import training
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import frames
from tests.fakes import exchange as fakes
from tests.fakes import gated_edge, waiting
from tests.fakes.gated_edge import GatedEdge

edge = gated_edge.edge
federation = fakes.federation

OWNER = "its owner has them, and reads them with `hanse logs demo/hospitals`"


class HubLog(io.StringIO):
    def of(self, cluster: str = "zurich") -> list[str]:
        lines = filter(None, map(app_lines.of_client, self.getvalue().splitlines()))
        return [line.text for line in lines if line.cluster == cluster]


@pytest.fixture
def hub_log() -> Iterator[HubLog]:
    logs.configure("aggregator", stream=(stream := HubLog()))
    yield stream
    logs.reset()


def printed(text: str) -> app_output.Lines:
    lines = app_output.Lines()
    lines.write("stdout", text)
    return lines


@pytest.mark.promise("A client's lines leave only through the gate, with a line in the audit log")
def test_lines_arrive_before_the_reply_and_are_audited(edge: GatedEdge, hub_log: HubLog) -> None:
    edge.open()
    edge.client(output=printed("epoch 1\n10%\r50%\r\x1b[32m100%\x1b[0m\x07"))
    edge.train()
    assert hub_log.of() == ["epoch 1", "100% "]
    assert {(line.kind, line.rule) for line in edge.lines("output")} == {("Sent", "research")}


def test_lines_arrive_while_the_app_works(edge: GatedEdge, hub_log: HubLog) -> None:
    edge.open()
    edge.client(output=printed("".join(f"step {number}\n" for number in range(250))))
    waiting.until(lambda: "step 249" in hub_log.of())
    assert hub_log.of()[:2] == ["(50 lines are left out here; the edge's owner has them)", "step 50"]


def test_the_line_before_a_failed_import_arrives(edge: GatedEdge, hub_log: HubLog) -> None:
    edge.open()
    edge.client(failure="no module named torch", output=printed("importing"))
    assert edge.ends.get().failed
    assert hub_log.of() == ["importing"]


def test_an_app_that_prints_much_does_not_use_up_the_daily_limit(edge: GatedEdge, hub_log: HubLog) -> None:
    edge.publish(egress_bytes_per_day=20_000)
    edge.open()
    edge.client(output=(lines := printed("fits\n")))
    for _ in range(3):
        edge.train()
        lines.write("stdout", f"{'x' * 1000}\n" * 25)
    fitting, reason = hub_log.of()
    assert fitting == "fits"
    assert "limits.egressBytesPerDay" in reason and OWNER in reason
    assert edge.hold() is None
    assert sum(line.size_bytes or 0 for line in edge.lines("output")) <= 1000


def test_the_gate_limits_a_client_that_ignores_all_limits(edge: GatedEdge, hub_log: HubLog) -> None:
    edge.publish(egress_bytes_per_day=20_000)
    edge.open()
    (first_frame,) = frames.client_frames(gated_edge.HELLO)
    first_frame.hello.output_offer = pb.OUTPUT_OFFER_LINES
    output = frames.serialise(pb.ClientFrame(output=pb.AppOutput(lines=["Ada" * 100])))
    edge.call_by_hand(*[output] * 9, hello=frames.serialise(first_frame))
    waiting.until(lambda: any("egressBytesPerDay" in line for line in hub_log.of()))
    assert hub_log.of().count("Ada" * 100) == 3  # a twentieth of the limit


def test_without_the_owners_field_no_line_leaves_and_the_log_names_it(
    edge: GatedEdge, hub_log: HubLog
) -> None:
    edge.publish(sends_output=None)
    edge.open()
    edge.client(output=printed("Ada, 63\n"))
    edge.train()
    (reason,) = hub_log.of()
    assert "`appOutput: Allow`" in reason and OWNER in reason
    assert not edge.lines("output")


def test_the_gate_drops_lines_that_a_client_sends_unasked(federation: fakes.Federation) -> None:
    route = GatedEdge(federation).route.model_copy(update={"sends_output": None})
    output = pb.AppOutput(lines=["Ada, 63"])
    sent = [
        pb.ClientFrame(output=output),
        pb.ClientFrame(failure=pb.ClientFailure(reason="R", output=output, log_tail=["Ada, 63"])),
    ]
    passed = output_limit.OutputLimit(route).filter(sent, dt.date(2031, 3, 4))
    assert passed == [pb.ClientFrame(failure=pb.ClientFailure(reason="R"))]


def test_an_aggregator_that_does_not_ask_gets_no_such_frame(
    edge: GatedEdge, hub_log: HubLog, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An older one would end the session. This one has no place left in its log."""
    monkeypatch.setattr(client_output, "MAXIMUM_CLUSTERS", 0)
    edge.open()
    edge.client(output=printed("epoch 1\n"))
    edge.federation.until(lambda: fakes.node("zurich") in edge.federation.driver.sessions)
    edge.train()
    (reason,) = hub_log.of()
    assert "only 32 clusters" in reason
    assert not edge.lines("output")


def test_the_log_says_once_why_a_cluster_sends_no_lines(hub_log: HubLog) -> None:
    offer, words = pb.OUTPUT_OFFER_FILTERED, "an egress policy"
    output = client_output.ClientOutput("demo/hospitals", is_protected=False)
    assert not output.wants("zurich", offer) and not output.wants("zurich", offer)
    (reason,) = hub_log.of()
    assert words in reason and OWNER in reason


@pytest.mark.parametrize(
    "offer", [pb.OUTPUT_OFFER_FILTERED, pb.OUTPUT_OFFER_UNSPECIFIED, pb.OUTPUT_OFFER_NONE]
)
def test_only_clusters_that_send_lines_take_one_of_the_32_places(hub_log: HubLog, offer: int) -> None:
    output = client_output.ClientOutput("demo/hospitals", is_protected=False)
    assert not any(output.wants(f"silent-{number}", offer) for number in range(100))
    assert len(hub_log.getvalue().splitlines()) <= 33
    assert all(output.wants(f"edge-{number}", pb.OUTPUT_OFFER_LINES) for number in range(32))
    assert not output.wants("zurich", pb.OUTPUT_OFFER_LINES)
    assert not output.wants("edge-0", offer)
    assert output.wants("zurich", pb.OUTPUT_OFFER_LINES)


def test_a_training_with_masks_logs_no_line(hub_log: HubLog) -> None:
    spec = training.FederatedTrainingSpec.model_validate(
        {
            "app": {"source": {"configMap": {"name": "app"}}},
            "dataset": "heart",
            "clusters": {"minimum": 3},
            "privacy": {"secureAggregation": "Required"},
        }
    )
    output = client_output.ClientOutput("demo/hospitals", is_protected=client_output.is_protected(spec))
    assert not output.wants("zurich", pb.OUTPUT_OFFER_LINES)
    output.write("zurich", pb.AppOutput(lines=["Ada, 63"]))
    (reason,) = hub_log.of()
    assert "spec.privacy" in reason


def test_an_edge_cannot_flood_the_log(hub_log: HubLog) -> None:
    now = 0.0
    output = client_output.ClientOutput("demo/hospitals", clock=lambda: now, is_protected=False)
    output.wants("zurich", pb.OUTPUT_OFFER_LINES)
    for _ in range(20):
        output.write("zurich", pb.AppOutput(lines=["a\nb"] * 200))
    now = 60.0
    output.write("zurich", pb.AppOutput(lines=["later" + "x" * 10**6]))
    *flood, reason, later = hub_log.of()
    assert flood == ["a b"] * 3000
    assert "3,000 lines in a minute" in reason
    assert later.startswith("later") and len(later) == 2000


def test_lines_cause_fewer_audit_lines_than_the_gate_allows() -> None:
    """The gate delays all frames of a client that causes more than 256 lines, and one in 5 s."""
    now = 0.0
    pace, turns = app_output.Pace(lambda: now), 0
    while now < 3600:
        turns += pace.take_turn()
        now += 0.5
        assert turns <= (256 + now / 5) / 2
    assert turns >= 3600 / 15
