"""What a gate offers to a hub that asks for shared noise, and what it does if the round then differs."""

import pathlib

import pytest

from federation.masks import messages
from tests.fakes import audit_pages
from tests.loopback.protections.noise_offers import ARRAYS, METRICS, Hub


@pytest.mark.parametrize("sums", [None, *messages.Sums])
def test_the_hub_cannot_agree_in_an_owners_place(tmp_path: pathlib.Path, sums: messages.Sums | None) -> None:
    hub = Hub(tmp_path)
    hub.north.set(dataset={"privacy": {"noise": None}})
    for _ in range(2):
        assert [offer.noise is None for offer in hub.invite("train", sums).offers] == [True, False, False]


@pytest.mark.parametrize("sums", [None, ARRAYS])
def test_a_withdrawn_consent_ends_the_round_and_all_later_sharing(
    tmp_path: pathlib.Path, sums: messages.Sums | None
) -> None:
    hub = Hub(tmp_path)
    view = hub.invite("train", sums)
    hub.north.set(dataset={"privacy": {"noise": None}})
    assert "changed the privacy settings" in hub.ask_north("train", view).error
    assert hub.invite("train", None).offers[0].noise is None


def test_an_aggregator_of_0_9_0_gets_offers_that_it_can_read(tmp_path: pathlib.Path) -> None:
    hub = Hub(tmp_path)
    for sums in ("Arrays", "Metrics"):
        noise = hub.invite("train", messages.Sums(sums)).offers[0].model_dump()["noise"]
        assert noise.keys() == {"step", "sigma", "divisor", "metrics", "is_each_round"}
        assert bool(noise["metrics"]) == (sums == "Metrics")


def test_a_training_that_began_without_the_field_keeps_the_offers_of_the_last_release(
    tmp_path: pathlib.Path,
) -> None:
    offer = Hub(tmp_path).invite("train", None).offers[0].model_dump()
    assert offer["noise"].keys() == {"step", "sigma"} and offer["noise"]["step"] == 0.1 / 2**16 / 40
    assert "sums" not in messages.Invitation(members=(), invited=(), question=bytes(32)).model_dump_json()


@pytest.mark.parametrize(("kind", "sums"), [("train", METRICS), ("evaluate", ARRAYS)])
def test_noise_that_was_offered_for_other_values_is_not_used(
    tmp_path: pathlib.Path, kind: str, sums: messages.Sums
) -> None:
    hub = Hub(tmp_path)
    assert "another kind of message" in hub.ask_north(kind, hub.invite(kind, sums)).error


@pytest.mark.parametrize("privacy", [{"noise": None}, {"metrics": [{"name": "accuracy", "maximum": "100"}]}])
def test_an_owners_change_holds_in_a_round_that_has_begun(tmp_path: pathlib.Path, privacy: dict) -> None:
    hub = Hub(tmp_path)
    view = hub.invite("evaluate", METRICS)
    hub.north.set(dataset={"privacy": privacy})
    assert "changed the privacy settings" in hub.ask_north("evaluate", view).error


def test_metrics_leave_masked_and_their_masks_are_used_once(tmp_path: pathlib.Path) -> None:
    hub = Hub(tmp_path)
    view = hub.invite("evaluate", METRICS)
    answer = hub.ask_north("evaluate", view)
    (masked_sum,) = messages.parse(messages.MetricsReceipt, messages.text_in(answer.reply.header)).sums
    assert answer.metrics.keys() == {"num-examples"} and 2**30 < masked_sum < 2**64 - 2**30
    assert hub.ask_north("evaluate", view).error


@pytest.mark.parametrize(
    "change",
    [
        {"assignment": {"uid": "u2"}},
        {"assignment": {"run_config": '{"lr": 2}'}},
        {"assignment": {"dataset": "lungs"}, "dataset": {"name": "lungs"}},
        {
            "assignment": {"app_digest": "sha256:" + "0" * 64},
            "rule": {"apps": {"digests": ["sha256:" + "0" * 64]}},
        },
    ],
)
def test_a_gate_signs_what_it_was_asked_to_run(tmp_path: pathlib.Path, change: dict) -> None:
    hub = Hub(tmp_path)
    hub.north.set(**change)
    north, south = (hub.ask(edge, messages.Introduce(), messages.Identity) for edge in hub.edges[:2])
    assert north.terms != south.terms


def test_a_kept_reply_counts_only_for_the_copy_that_has_sent_it(tmp_path: pathlib.Path) -> None:
    """Only the first of three copies runs. Its persons must not count for the others too."""
    hub = Hub(tmp_path)
    for edge in hub.edges:
        edge.set(rule={"privacy": {"trainer": None}})
        edge.set(dataset={"privacy": {"parts": 3, "copiesAtOnce": 1, "turnSeconds": 2}})
    assert not hub.ask_north("train", hub.invite("train", ARRAYS)).error
    assert audit_pages.read_events(hub.north.paths.gate_state)[-1].details.get("stopped_copies") == "2"
