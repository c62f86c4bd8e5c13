"""Finding the model with which a training starts."""

from typing import Any

import pytest

from coordinator.operator.planning import prerequisites, snapshot
from federation.api.training import read_status
from tests.fakes import specs

APP = snapshot.App("sha256:" + "0" * 64)
MODEL = {"uri": "pvc://hanse-models/lab/base/4", "sha256": "5b" * 32, "round": 4}


def starting_from(first: dict[str, Any], status: dict[str, Any] | None = None) -> snapshot.Training:
    return snapshot.Training(
        "lab", "next", "u", 1, specs.spec(model={"from": first}), read_status(status or {}), APP
    )


def earlier(phase: str, **status: Any) -> dict[str, Any]:
    ended = [{"type": phase, "status": "True"}]
    app = {"source": {"configMap": {"name": "x"}}}
    spec = {"app": app, "dataset": "d", "model": {"credentials": {"secretName": "key"}}}
    return {"spec": spec, "status": {"phase": phase, "conditions": ended, **status}}


def test_the_model_of_an_earlier_training() -> None:
    """Also of one that failed: a training that a site left can continue."""
    for phase in ("Completed", "Failed", "Stopped"):
        resolved = prerequisites.with_first_model(
            starting_from({"training": "base"}), earlier(phase, model=MODEL), started=False
        ).first_model
        assert resolved is not None
        assert (resolved.url, resolved.sha256, resolved.training) == (MODEL["uri"], MODEL["sha256"], "base")


def test_a_retraining_starts_from_the_model_of_its_last_run() -> None:
    training = starting_from({"training": "next"}, {"model": MODEL, "earlierModel": MODEL})
    resolved = prerequisites.with_first_model(training, earlier("Pending", model=MODEL), started=False)
    assert (resolved.app, resolved.first_model.url) == (APP, MODEL["uri"])


@pytest.mark.parametrize(
    ("name", "resource", "message"),
    [
        ("base", None, "there is no training base in namespace lab"),
        ("base", earlier("Running"), "waits for the model of training base, which is Running"),
        ("base", earlier("Failed"), "training base is Failed and has no model"),
        ("next", earlier("Running"), "names this training itself"),
    ],
)
def test_a_training_without_its_first_model_does_not_start(name: str, resource: Any, message: str) -> None:
    """Once it has started, it does not need the other one any more."""
    waits = prerequisites.with_first_model(starting_from({"training": name}), resource, started=False)
    assert isinstance(waits.app, snapshot.Problem)
    assert message in waits.app.message
    begun = starting_from({"training": name}, {"startedAt": "2026-01-01T00:00:00Z"})
    assert prerequisites.with_first_model(begun, resource, started=False).app == APP


@pytest.mark.parametrize(
    ("url", "mounted", "want"),
    [
        ("pvc://m/lab/base/4", "m", ("file:///var/lib/hanse/models/lab/base/4", "", "")),
        ("pvc://n/base.safetensors", "m", ("file:///var/lib/hanse/first-model/base.safetensors", "n", "")),
        ("s3://b/base.safetensors", "m", ("s3://b/base.safetensors", "", "key")),
    ],
)
def test_what_an_aggregator_mounts_for_it(url: str, mounted: str, want: tuple[str, str, str]) -> None:
    output = specs.spec(model={"credentials": {"secretName": "key"}}).model
    store = prerequisites.first_model_store(snapshot.FirstModel(url, "", output), mounted)
    assert (store.url, store.claim, store.secret) == want
    for refused_url in ("pvc://m/.journals/u", "file:///etc/x"):
        with pytest.raises(prerequisites.UnusableStoreError):
            prerequisites.first_model_store(snapshot.FirstModel(refused_url, "", output), mounted)
