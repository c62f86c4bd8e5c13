"""The comparison on a hub. The test writes the statuses, as a hub would."""

from __future__ import annotations

import asyncio
import dataclasses
import json
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest

from coordinator.models.runs import Record
from coordinator.models.training_view import KIND, Training
from edge_agent.policy import combining, decision
from federation.api.errors import ManifestError
from federation.api.owner_rules import comparisons
from federation.api.schemas import validation
from federation.kube import object_watch
from hanse.common.session.session import Session
from hanse.projects.reports import alone_on_hub
from hanse.projects.reports.model_matrix import Rivals
from tests.fakes import api_server, histories, resources, trainers

REFUSAL = {"name": "ulm", "state": "Refused", "reason": "PolicyDenied", "message": "Erika said no."}


@pytest.fixture
async def session(tmp_path: Path) -> AsyncIterator[Session]:
    async with api_server.ApiServer(tmp_path) as server, Session(server.kubeconfig).connected() as connected:
        yield connected


def store(directory: Path, training_clusters: list[str], evaluators: list[str]) -> Path:
    reply = {"outcome": "Reported", "examples": 30, "metrics": {"accuracy": 0.5}}
    kept = {"Evaluate": {"clusters": dict.fromkeys(evaluators, reply)}}
    card = {
        "round": 1,
        "sha256": histories.SHA256,
        "examples": dict.fromkeys(training_clusters, 90),
        "kept_metrics": kept,
    }
    directory.mkdir()
    (directory / "card.json").write_text(json.dumps(card))
    return directory


def federated(tmp_path: Path, **spec: Any) -> Record:
    app = {"source": {"configMap": {"name": "heart-app"}}}
    training = resources.training("heart", "lab", app=app, dataset="heart", purpose="Research.", **spec)
    training["metadata"]["uid"] = "uid-of-heart"
    directory = store(tmp_path / "federated", ["bonn", "ulm"], ["bonn", "ulm"])
    return Record(Training(training | {"status": {"phase": "Completed"}}), directory=directory)


async def compared(session: Session, run: Record, *, starts: bool) -> Rivals:
    return await alone_on_hub.compare(session, run, "hanse-system", starts=starts, timeout=None)


async def until(session: Session, name: str, holds: Callable[[Any], Any]) -> None:
    async with object_watch.following(session.api, KIND, "lab") as watch:
        async for present in watch:
            if name in present and holds(present[name]["spec"]):
                return


@pytest.mark.promise("An owner's rules decide whether its own model is made and sent to other clusters")
async def test_a_refusing_owner_has_no_model_and_evaluates_none(session: Session, tmp_path: Path) -> None:
    run = federated(tmp_path)
    waiting = {"phase": "Waiting", "clusters": [{"name": "bonn", "state": "Ready"}, REFUSAL]}
    model = {"uri": store(tmp_path / "bonn", ["bonn"], ["bonn"]).as_uri(), "sha256": histories.SHA256}

    async def be_the_hub() -> None:
        for name, holds, status in (
            ("heart-alone-bonn", lambda spec: spec["clusters"]["minimum"] == 2, waiting),
            (
                "heart-alone-bonn",
                lambda spec: spec["clusters"]["minimum"] == 1,
                {"phase": "Completed", "model": model},
            ),
            ("heart-alone-ulm", lambda spec: True, waiting),
            ("heart-alone-ulm", lambda spec: spec.get("stop"), {"phase": "Stopped"}),
        ):
            await until(session, name, holds)
            await session.api.replace_status(KIND, name, "lab", status)

    rivals, _ = await asyncio.gather(compared(session, run, starts=True), be_the_hub())

    assert list(rivals.local_models["bonn"].evaluations) == ["bonn"]
    assert "PolicyDenied" in rivals.local_models["bonn"].missing["ulm"]
    assert "PolicyDenied" in rivals.local_models["ulm"].problem
    assert "Erika" not in repr(rivals)
    assert await compared(session, run, starts=False) == rivals


@pytest.mark.parametrize(
    ("spec", "starts", "note"),
    [
        ({}, False, "--compare"),
        ({"privacy": {"secureAggregation": "Required"}}, True, "spec.privacy.secureAggregation"),
        ({"privacy": {"differentialPrivacy": {"epsilon": "1"}}}, True, "spec.privacy.differentialPrivacy"),
        ({"confidential": "Required"}, True, "spec.confidential"),
    ],
)
async def test_nothing_starts_unasked_or_against_a_promise(
    session: Session, tmp_path: Path, spec: dict[str, Any], starts: bool, note: str
) -> None:
    assert note in (await compared(session, federated(tmp_path, **spec), starts=starts)).note
    assert not (await session.api.list(KIND, "lab")).items


def test_owners_read_what_the_training_does_and_no_promise_fits_it(tmp_path: Path) -> None:
    manifest = alone_on_hub.manifest_of(federated(tmp_path), "ulm")
    validation.parse(manifest, "the comparison")
    assert manifest["spec"]["purpose"].startswith("Research. Comparison: only ulm trains")

    manifest["spec"]["privacy"] = {"differentialPrivacy": {"epsilon": "1"}}
    with pytest.raises(ManifestError, match="a model of one cluster shows its updates"):
        validation.parse(manifest, "the comparison")


@pytest.mark.promise("An owner's rules decide whether its own model is made and sent to other clusters")
def test_a_rule_for_one_training_does_not_allow_its_comparison(tmp_path: Path) -> None:
    def is_allowed(training: str, *named: str) -> bool:
        policy = trainers.policy_of({"name": "heart", "trainings": [{"name": name} for name in named]})
        request = dataclasses.replace(trainers.REQUEST, training=training)
        return isinstance(combining.decide(request, [policy], trainers.NOW), decision.Allowed)

    alone = alone_on_hub.manifest_of(federated(tmp_path), "ulm")["metadata"]["name"]
    assert is_allowed("heart", "heart")
    assert not is_allowed(alone, "heart")
    assert is_allowed(alone, "heart", "heart-alone-*")


def test_long_names_stay_distinct() -> None:
    names = {comparisons.name_baseline("t" * 52, cluster) for cluster in ("bonn", "ulm")}
    assert [len(name) for name in names] == [52, 52]
