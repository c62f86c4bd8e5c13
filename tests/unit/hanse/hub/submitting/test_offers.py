"""`hanse datasets find`: the planner's answer for each cluster, and what owners have said before."""

from __future__ import annotations

from typing import Any

import pytest

from coordinator.models.training_view import Training
from coordinator.operator.planning import snapshot
from federation.api import cluster as cluster_api
from federation.api import training as training_api
from federation.api.training import read_status
from hanse.common.session.errors import Refused
from hanse.hub.submitting import offers, selectors


def member(name: str, *, connected: bool = True, region: str = "europe", **status: Any) -> dict[str, Any]:
    """An EdgeCluster that offers heart-disease."""
    condition = {"type": "Connected", "status": str(connected), "reason": "", "message": ""}
    return {
        "metadata": {"name": name},
        "spec": {"acceptance": "Accepted", "labels": {"region": region}, "maximumTrainings": 1},
        "status": {
            "conditions": [condition],
            "datasets": [{"name": "heart-disease", "examples": 123, "labels": {"modality": "ecg"}}],
            **status,
        },
    }


def planned(**clusters: Any) -> snapshot.Training:
    spec = training_api.FederatedTrainingSpec.model_validate(
        {"app": {"source": {"path": "."}}, "dataset": "heart-disease", "clusters": clusters}
    )
    return snapshot.Training("cardiology", "hospitals", "", 1, spec, read_status({}), snapshot.App())


def test_each_cluster_has_the_answer_that_a_training_would_get() -> None:
    """Labels, connection, free slots and offers count as for a real training; the owner's policy is left
    open.
    """
    clusters = [
        member("budapest"),
        member("cleveland", region="america"),
        member("long-beach", datasets=[]),
        member("oslo", teams=[{"namespace": "a", "running": 1}]),
        member("zurich", connected=False),
    ]
    earlier = {
        "metadata": {"namespace": "cardiology", "name": "risk", "creationTimestamp": "2026-12-01T00:00:00Z"},
        "spec": {"dataset": "heart-disease"},
        "status": {"clusters": [{"name": "budapest", "state": "Refused", "message": "policy x denies it"}]},
    }
    training = planned(selector={"matchLabels": {"region": "europe"}})
    answers = {
        answer["cluster"]: answer
        for answer in offers.answer_of(
            list(map(cluster_api.read_cluster, clusters)), [Training(earlier)], training
        )
    }
    assert {name: (answer["asked"], answer["reason"]) for name, answer in answers.items()} == {
        "budapest": (True, ""),
        "cleveland": (False, "NotSelected"),
        "long-beach": (False, "DatasetNotOffered"),
        "oslo": (False, "TooManyTrainings"),
        "zurich": (False, "NotConnected"),
    }
    assert answers["budapest"]["earlier"] == "It refused cardiology/risk: policy x denies it"
    assert answers["budapest"]["labels"] == {"region": "europe", "modality": "ecg"}


@pytest.mark.parametrize(
    ("text", "matches"),
    [
        ("", True),
        ("region=europe", True),
        ("region==europe, tier in (a, b)", True),
        ("region!=europe", False),
        ("tier notin (a)", False),
        ("tier,!test", True),
        ("!tier", False),
    ],
)
def test_selectors_are_read_as_kubectl_reads_them(text: str, matches: bool) -> None:
    assert selectors.read(text).matches({"region": "europe", "tier": "a"}) is matches


def test_a_wrong_selector_is_refused() -> None:
    with pytest.raises(Refused, match="write it as region=europe"):
        selectors.read("region=europe tier")
