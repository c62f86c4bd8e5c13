"""What agent and gate do where protective fields meet each other, or the state of a running training."""

import asyncio
import math
import os
import pathlib

import pytest

from edge_agent.agent.sample_and_aggregate import pinning
from edge_agent.gate import routes, sessions
from edge_agent.gate.privacy import step
from edge_agent.policy.privacy import budget
from federation.api import gate_terms
from federation.api.owner_rules import release as release_api
from federation.audit import events as audit_events
from federation.audit import files as audit_files
from federation.masks import messages
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec
from tests.fakes import confidential, gates_in_memory, owned_edge, system_calls
from tests.fakes.filtered_edge import message, records
from tests.fakes.owned_edge import OwnedEdge, exchange
from tests.loopback.protections.noise_offers import ARRAYS, METRICS, MODEL, Hub

owned = owned_edge.owned

PRIVATE = {"privacy": {"unit": "Record", "turnSeconds": 1}}


def assert_refused(edge: OwnedEdge, reason: str, **changes: object) -> None:
    refusal = edge.decide(**changes)
    assert (refusal.reason, refusal.rule) == (reason, "research")


def test_a_reply_is_filtered_only_while_the_rule_has_a_release(owned: OwnedEdge) -> None:
    for place, release in enumerate((None, {"arrays": ["*"]})):
        owned.set(rule={"release": release})
        (answer,) = exchange(owned, [message(f"m{place}", MODEL)], records(MODEL, age=61))
        assert ("age" in answer.metrics) == (release is None)
    owned.set(rule={"release": None})
    with pytest.RaisesGroup(
        sessions.Interrupted
    ):  # the gate ends its filtered session, and the client reconnects
        exchange(owned, [message("m2", MODEL)], records(MODEL))


@pytest.mark.parametrize(("rounds", "notice"), [(0, "MetricsNeedRounds"), (2, "MetricsPostponed")])
def test_an_averaged_counter_keeps_its_limit_and_withheld_metrics_are_explained(
    owned: OwnedEdge, rounds: int, notice: str
) -> None:
    owned.set(rule={"release": {"arrays": ["*"], "integerClipNorm": "2"}}, assignment={"rounds": rounds})
    sent = [message("a", {"count": [0]}), message("b", {"count": [0.0]})]
    _, answer = exchange(owned, sent, records({"count": [50]}))
    assert answer.arrays["count"][0] == pytest.approx(2) and notice in answer.reply.header.notices


def test_the_hub_does_not_learn_when_a_private_datasets_client_is_ready(owned: OwnedEdge) -> None:
    class StartingTrainer(gates_in_memory.Trainer):
        async def talk(self, call: object) -> None:
            await asyncio.sleep(100)

    async def is_connected() -> bool:
        gate = gates_in_memory.Edge(owned.publish(), owned.paths.gate_state, lambda: StartingTrainer(0, 0))
        await asyncio.sleep(0.5)
        return gate.hub is not None

    owned.set(dataset=PRIVATE)
    with asyncio.Runner(loop_factory=gates_in_memory.VirtualLoop) as runner:
        assert runner.run(is_connected())


def test_masks_do_not_lift_the_limits_of_a_private_dataset(owned: OwnedEdge) -> None:
    owned.set(dataset={"privacy": {}, "columns": {"person": "patient"}}, training=owned_edge.MASKED)
    route = owned.publish()
    assert not route.masks.has_all_metrics and route.privacy.privacy.record_key == "patient"
    assert (route.release.metrics, route.release.reply_interval_seconds) == ("LastRound", 1)


def test_masks_need_the_keys_and_a_declared_count(owned: OwnedEdge) -> None:
    owned.set(rule={"privacy": {"secureAggregation": {}}}, training=owned_edge.MASKED)
    assert_refused(owned, "PolicyDenied")
    owned.set(rule={"privacy": None}, dataset={"declare": None})
    assert_refused(owned, "TooFewExamples")


def test_the_gate_gets_the_demand_for_attestation_once_the_keys_are_there(owned: OwnedEdge) -> None:
    owned.set(
        rule={"privacy": {"attestation": {"knownMembers": 2}}},
        config_maps={gate_terms.AGGREGATORS: confidential.LIST},
    )
    assert_refused(owned, "PolicyDenied", confidential=True)
    owned.set(config_maps={gate_terms.KNOWN_MEMBERS: {"south": owned_edge.DIGEST}})
    demand = owned.publish(confidential=True).attestation
    assert (demand.known_members, demand.known_keys) == (2, (owned_edge.DIGEST,))


def test_a_second_rule_is_named_and_must_not_have_another_release(owned: OwnedEdge) -> None:
    first = {"name": "research", "release": {"arrays": ["bias"]}}
    owned.set(policy={"rules": [first, {"name": "teaching"}]})
    allowed = owned.decide()
    assert (allowed.other_rules, allowed.signed_by) == (("teaching",), ())
    owned.set(policy={"rules": [first, {"name": "teaching", "release": {"arrays": ["*"]}}]})
    assert_refused(owned, "PolicyDenied")


def test_reused_masks_stop_an_evaluation_without_telling_the_hub_why(tmp_path: pathlib.Path) -> None:
    hub = Hub(tmp_path)
    view = hub.invite("evaluate", METRICS)
    errors = [hub.ask_north("evaluate", view).error for _ in range(2)]
    assert not errors[0] and errors[1].endswith(release_api.WITHHELD)
    lines = audit_files.lines(audit_files.segments(hub.north.paths.gate_state / audit_files.DIRECTORY))
    *_, sent, stopped = (audit_events.from_line(line).event for line in lines)
    assert (sent.details["content_bytes"], stopped.reason) == ("8", "StepFailed")


def test_a_trainer_needs_stated_rounds_and_no_filters(owned: OwnedEdge) -> None:
    owned.set(rule=owned_edge.TRAINER | {"release": {"filters": [{"name": "top"}]}}, dataset=PRIVATE)
    assert_refused(owned, "PrivacyInsufficient", rounds=0)
    assert_refused(owned, "PolicyDenied")


def test_a_training_that_has_begun_keeps_its_budget_divisor_and_division(owned: OwnedEdge) -> None:
    owned.set(rule=owned_edge.TRAINER, dataset=PRIVATE)
    route = owned.publish()
    pin = pinning.Pin(settings=pinning.settings_of(route.privacy), trainer_persons=40)
    pinning.write(routes.locate_state(owned.paths.gate_state, route.name), pin)
    exchange(owned, [message("m", MODEL)], records(MODEL))
    owned.set(dataset={"declare": {"examples": 39}})
    assert owned.publish() == route
    (owned.paths.gate_state / budget.FILE).unlink()
    assert_refused(owned, "PrivacyBudgetLost")
    owned.set(dataset={"privacy": {"headerLines": 2}})
    assert_refused(owned, "DatasetUnavailable")


def test_an_offer_has_the_noise_of_what_is_left_for_its_kind(tmp_path: pathlib.Path) -> None:
    hub = Hub(tmp_path)
    hub.north.set(
        rule={"release": {"arrays": ["*"], "metrics": "EachRound"}},
        dataset={"privacy": {"epsilon": owned_edge.UNIT_EPSILON}},
        assignment={"rounds": 2},
    )
    assert not hub.ask_north("train", hub.invite("train", ARRAYS)).error
    route, repeated = hub.north.publish(), messages.question_of(message("", MODEL).header)
    gate = step.PrivacyStep(route, route.privacy, hub.north.paths.gate_state)
    sigmas = [gate.compute_needed_noise(repeated, sums).sigma for sums in (ARRAYS, METRICS)]
    assert sigmas == pytest.approx([2**17 / math.sqrt(0.45 / 2), 2**17 / math.sqrt(0.1 / 2)])


def test_a_gate_states_what_it_can_do_after_its_memory_is_on_the_disk(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hub, synced = Hub(tmp_path), set()

    def note(descriptor: int) -> None:
        status = os.fstat(descriptor)
        synced.add((status.st_ino, status.st_size))

    system_calls.before(monkeypatch, "fsync", note)
    message = codec.OutgoingMessage(pb.MessageHeader(message_type=messages.MESSAGE_TYPE), {})
    stated = hub.send(hub.north, message, messages.Introduce()).content[messages.RECORD]
    assert (stated["ability"], stated["sharing"]) == (messages.Capability.AVERAGES, "OwnersAgreed")
    (memory,) = (path.stat() for path in hub.north.paths.gate_state.rglob("masks.json"))
    assert (memory.st_ino, memory.st_size) in synced


def test_an_offer_describes_the_sum_that_would_leave(tmp_path: pathlib.Path) -> None:
    north = Hub(tmp_path).north

    def offer(sums: messages.Sums, **release: object) -> messages.Noise | None:
        north.set(rule={"release": release})
        route = north.publish()
        return step.PrivacyStep(route, route.privacy, north.paths.gate_state).compute_needed_noise(sums=sums)

    metrics = [{"name": "accuracy"}, {"name": "loss"}]
    north.set(dataset={"privacy": {"epsilon": owned_edge.UNIT_EPSILON, "metrics": metrics}})
    assert offer(ARRAYS).step == 0.1 / 2**16
    assert offer(METRICS).sigma == pytest.approx(2**17 * math.sqrt(2 / 0.1))
    assert offer(METRICS, metrics="EachRound").is_each_round
    assert offer(METRICS, metrics="Never") is None
    assert offer(METRICS, metrics="LastRound", metricDecimals=3) is None


def test_a_training_stops_at_its_own_epsilon_although_the_dataset_has_more(owned: OwnedEdge) -> None:
    owned.set(rule={"release": {"arrays": ["*"], "metrics": "Never", "epsilon": "1"}}, dataset=PRIVATE)
    owned.set(dataset={"privacy": {"epsilon": "50"}})
    first, repeated = exchange(owned, [message(name, MODEL) for name in "ab"], records(MODEL))
    assert not first.error and "budget allows no further reply" in repeated.error
