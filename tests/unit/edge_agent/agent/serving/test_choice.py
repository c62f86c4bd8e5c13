"""Which of an edge's stored models answers requests."""

from __future__ import annotations

import dataclasses
import json

import pytest

from edge_agent.agent.serving import choice, server_pods
from federation.wire.messages import served_models


def record(
    version: str, serves: str = "", stored: dict[str, choice.Evaluation] | None = None, **rollout: str
) -> choice.Record:
    """A service whose hub wants this version of hospitals."""
    model = served_models.ServedModel(
        "cardiology", "heart", "hospitals", version, "heart-disease", rollout=json.dumps(rollout or None)
    )
    if not rollout:
        model = served_models.ServedModel("cardiology", "heart", "hospitals", version, "heart-disease")
    return choice.Record("hub.example", model, serves, stored or {})


def measured(value: str, beside: str = "hospitals.20", old: str = "0.84") -> choice.Evaluation:
    """What a client measured of a model and of the one in service."""
    return choice.Evaluation("auc", value, beside, old)


@pytest.mark.promise("An edge keeps its model if the newer one is worse on its own data")
@pytest.mark.parametrize(
    ("evaluation", "rollout", "serves", "state"),
    [
        (measured("0.84"), {}, "hospitals.21", "Serving"),
        (measured("0.10"), {}, "hospitals.21", "Serving"),
        (measured("0.85"), {"metric": "auc"}, "hospitals.21", "Serving"),
        (measured("0.83"), {"metric": "auc"}, "hospitals.20", "KeptOlderVersion"),
        (measured("0.83"), {"metric": "auc", "maximumLoss": "0.01"}, "hospitals.21", "Serving"),
        (measured("0.83"), {"metric": "auc", "mode": "Min"}, "hospitals.21", "Serving"),
        (measured("nan"), {"metric": "auc"}, "hospitals.20", "KeptOlderVersion"),
        (measured("0.10", old="nan"), {"metric": "auc"}, "hospitals.20", "KeptOlderVersion"),
        (measured("0.85"), {"metric": "loss"}, "hospitals.20", "WaitingForModel"),
        (measured("0.85", beside="hospitals.7"), {"metric": "auc"}, "hospitals.20", "WaitingForModel"),
        (None, {"metric": "auc"}, "hospitals.20", "WaitingForModel"),
    ],
)
def test_a_newer_model(
    evaluation: choice.Evaluation | None, rollout: dict[str, str], serves: str, state: str
) -> None:
    """It answers once it was stored, if its evaluation beside the model in service allows that."""
    stored = {"hospitals.20": choice.Evaluation()} | (
        {} if evaluation is None else {"hospitals.21": evaluation}
    )
    chosen = choice.choose(record("21", "hospitals.20", stored, **rollout), allows_baseline=True)
    assert (chosen.serves, chosen.state) == (serves, state)
    assert chosen.needed == ("hospitals.21" if state == "WaitingForModel" else "")


def test_the_first_model_and_an_earlier_one() -> None:
    """The first model needs no comparison, nor does a version that the spec names."""
    assert choice.choose(record("20", metric="auc"), allows_baseline=True).needed == "hospitals.20"
    stored = {"hospitals.20": choice.Evaluation("auc", "0.1"), "hospitals.21": choice.Evaluation()}
    assert (
        choice.choose(record("20", "", stored, metric="auc"), allows_baseline=True).serves == "hospitals.20"
    )
    assert choice.choose(record("20", "hospitals.21", stored), allows_baseline=True).serves == "hospitals.20"


@pytest.mark.parametrize(("metric", "serves"), [("auc", "hospitals.21"), ("loss", "hospitals.20")])
def test_a_baseline_that_cannot_run_again_counts_with_its_last_value(metric: str, serves: str) -> None:
    stored = {
        "hospitals.20": choice.Evaluation(metric, "0.8"),
        "hospitals.21": choice.Evaluation("auc", "0.9", awaits="hospitals.20", code_digest="c", sha256="w"),
    }
    of_older_hub = record("21", "hospitals.20", stored, metric="auc")
    versions = (served_models.ModelVersion("hospitals.21", "w", "c"),)
    current = dataclasses.replace(
        of_older_hub, wanted=dataclasses.replace(of_older_hub.wanted, versions=versions)
    )
    assert choice.choose(current, allows_baseline=True).needed == "hospitals.20"
    assert (
        choice.choose(current, allows_baseline=False).serves
        == choice.choose(of_older_hub, allows_baseline=True).serves
        == serves
    )


def test_a_record_survives_a_restart() -> None:
    """It is stored as text."""
    saved = record("21", "hospitals.20", {"hospitals.20": measured("0.84")}, metric="auc")
    assert choice.from_text(choice.to_text(saved)) == saved
    assert choice.from_text("{}") is None


def test_different_services_have_different_names() -> None:
    """Names of objects are short, and no service can take the name of another one or of the agent."""
    pairs = [("a", "b-c"), ("a-b", "c"), ("a" * 60, "b" * 60), ("a" * 60, "b" * 59), ("cardiology", "heart")]
    names = [server_pods.name_of(*pair) for pair in pairs]
    assert len({*names}) == len(pairs)
    assert all(len(name + server_pods.CLAIM_SUFFIX) <= 63 and name.startswith("model-") for name in names)
    assert names[-1] == "model-cardiology-heart"
