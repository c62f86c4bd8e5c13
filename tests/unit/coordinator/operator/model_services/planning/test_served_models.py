"""Which model a ModelService gets, and what its status says."""

from __future__ import annotations

import decimal
from typing import Any

import pytest

from coordinator.operator.model_services.planning import served_models
from federation.api import service
from federation.api.statuses import conditions, server_pods
from tests.fakes import specs

URI = "pvc://hanse-models/cardiology/hospitals"


def in_phase(phase: str, directory: str = "", **model: Any) -> served_models.Trained:
    status: dict[str, Any] = {"phase": phase}
    if directory:
        status["model"] = {"uri": f"{URI}/{directory}", "sha256": "5b" * 32, "round": 20}
    return served_models.trained({"spec": {"model": model}, "status": status})


def in_service(version: str, name: str = "hospitals") -> service.ModelInService:
    return service.ModelInService(training=name, version=version, uri=f"{URI}/{version}")


@pytest.mark.parametrize(
    ("version", "trained", "before", "want"),
    [
        (None, in_phase("Completed", "20"), None, "20"),
        (None, in_phase("Completed", "20-2"), in_service("20"), "20-2"),
        (None, in_phase("Running", "7-2"), in_service("20"), "20"),
        (None, in_phase("Failed", "7-2"), in_service("20"), "20"),
        (None, None, in_service("20"), "20"),
        (None, in_phase("Completed", "20"), in_service("30", "others"), "20"),
        ("19", in_phase("Completed", "20"), in_service("20"), "19"),
        ("19", in_phase("Stopped", "19"), None, "19"),
        ("19", None, in_service("20"), "19"),
        (None, None, None, "NoTraining"),
        (None, None, in_service("20", "others"), "NoTraining"),
        ("20", None, None, "NoTraining"),
        (None, in_phase("Running", "7"), None, "WaitingForModel"),
        (None, in_phase("Stopped", "7"), None, "TrainingFailed"),
        (None, in_phase("Failed"), None, "TrainingFailed"),
    ],
)
def test_the_model_that_is_served(
    version: str | None,
    trained: served_models.Trained | None,
    before: service.ModelInService | None,
    want: str,
) -> None:
    """It is the named version, or the newest of a completed training, or else the one in service."""
    requested = service.ServedModel(training="hospitals", version=version)
    chosen = served_models.choose(requested, trained, before)
    if isinstance(chosen, served_models.State):
        assert chosen.reason == want
    else:
        assert (chosen.version, chosen.uri) == (want, f"{URI}/{want}")


def test_where_the_model_is_read() -> None:
    """The store of the training applies: a directory of a claim, or a bucket with its endpoint and Secret."""
    requested = service.ServedModel(training="hospitals")
    claim = served_models.choose(requested, in_phase("Completed", "20"), None)
    assert isinstance(claim, service.ModelInService)
    store = served_models.store_of(claim)
    assert (store.claim, store.url) == (
        "hanse-models",
        "file:///var/lib/hanse/models/cardiology/hospitals/20",
    )

    trained = in_phase("Completed", "20", **specs.spec(
        model={"store": "s3://b", "endpoint": "https://10.0.0.5:9000", "credentials": {"secretName": "key"}}
    ).model.manifest())  # fmt: skip
    assert trained.model is not None
    bucket = served_models.choose(
        requested,
        served_models.Trained(
            trained.phase, trained.model.model_copy(update={"uri": "s3://b/x/20"}), trained.spec
        ),
        None,
    )
    assert isinstance(bucket, service.ModelInService)
    store = served_models.store_of(bucket)
    assert (store.url, store.secret, store.address) == ("s3://b/x/20", "key", ("10.0.0.5", 9000))


def deployment(generation: int = 1, late: bool = False, **status: int) -> dict[str, Any]:
    """A Deployment of generation 1 that its controller has seen at this one."""
    progressing = {"type": "Progressing", "status": str(not late)}
    return {
        "metadata": {"generation": 1},
        "status": {"observedGeneration": generation, "conditions": [progressing], **status},
    }


@pytest.mark.parametrize(
    ("deployment_state", "fault", "progress", "reason"),
    [
        ({"metadata": {"generation": 1}}, "", "Reconciling", "Starting"),
        (deployment(replicas=2, updatedReplicas=2, availableReplicas=2), "", "Ready", "Serving"),
        (deployment(replicas=5, updatedReplicas=5, availableReplicas=3), "", "Ready", "Serving"),
        (deployment(0, replicas=2, updatedReplicas=2, availableReplicas=2), "", "Reconciling", "RollingOut"),
        (deployment(replicas=3, updatedReplicas=1, availableReplicas=2), "", "Reconciling", "RollingOut"),
        (deployment(replicas=3, updatedReplicas=1, availableReplicas=2), "x", "Reconciling", "PodsFail"),
        (deployment(late=True, replicas=2, updatedReplicas=2), "x", "Stalled", "PodsFail"),
    ],
)
def test_the_state_of_a_service(
    deployment_state: dict[str, Any], fault: str, progress: str, reason: str
) -> None:
    """It is ready if enough pods have the wanted model and no older pod is left."""
    state = server_pods.of_pods(deployment_state, 2, "version 20", fault)
    assert (state.progress, state.reason) == (conditions.Progress(progress), reason)


def test_what_a_pod_says_reaches_the_status_as_text() -> None:
    """Without control characters, and only of containers that are not ready."""
    container = {"ready": False, "state": {"terminated": {"exitCode": 1, "message": "no\x1b[31m\npredictor"}}}
    pod = {"metadata": {"name": "heart-1"}, "status": {"containerStatuses": [container]}}
    assert server_pods.fault_of([pod]) == "Pod heart-1 does not start: no [31m predictor."
    waiting = {"state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}}
    pod["status"] = {"containerStatuses": [waiting]}
    assert "no such image" in server_pods.fault_of([pod])
    pod["status"] = {"containerStatuses": [{"ready": True, "state": {"running": {}}}]}
    assert server_pods.fault_of([pod]) == ""


@pytest.mark.parametrize(
    ("rollout", "old", "new", "takes_over"),
    [
        (None, "0.84", "0.10", True),
        ({"metric": "auc"}, "0.84", "0.84", True),
        ({"metric": "auc"}, "0.84", "0.83", False),
        ({"metric": "auc", "maximumLoss": "0.01"}, "0.84", "0.83", True),
        ({"metric": "auc", "maximumLoss": "0.01"}, "0.84", "0.829", False),
        ({"metric": "auc", "mode": "Min"}, "0.84", "0.83", True),
        ({"metric": "auc", "mode": "Min"}, "0.83", "0.84", False),
        ({"metric": "auc"}, "0.84", "nan", False),
        ({"metric": "auc"}, "0.84", None, False),
        ({"metric": "auc"}, None, "0.10", True),
    ],
)
def test_a_worse_model_does_not_take_over(
    rollout: dict[str, str] | None, old: str | None, new: str | None, takes_over: bool
) -> None:
    """The clusters' evaluation of both decides. A version that the spec names is served in any case."""
    before = in_service("20").model_copy(update={"metrics": {} if old is None else {"auc": old}})
    evaluation = {"round": 20, "phase": "Evaluate", "values": {"loss": "1"} | ({"auc": new} if new else {})}
    status = {
        "phase": "Completed",
        "metrics": [evaluation, {**evaluation, "round": 19, "values": {"auc": "9"}}],
    }
    status["model"] = {"uri": f"{URI}/20-2", "sha256": "5b" * 32, "round": 20}
    trained = served_models.trained({"spec": {}, "status": status})
    spec = service.ModelServiceSpec.model_validate({"model": {"training": "hospitals"}, "rollout": rollout})

    chosen = served_models.choose(spec.model, trained, before, spec.rollout)
    assert isinstance(chosen, service.ModelInService)
    assert chosen.version == ("20-2" if takes_over else "20")
    assert (
        "Version 20-2 of hospitals does not take over" in served_models.why_kept(spec, trained, chosen)
    ) is (not takes_over)
    named = service.ServedModel(training="hospitals", version="20-2")
    assert served_models.choose(named, trained, before, spec.rollout).version == "20-2"  # type: ignore[union-attr]


@pytest.mark.parametrize(
    ("rollout", "mode", "remark"),
    [
        ({"metric": "loss"}, "Min", "assumes from the name that lower loss is better"),
        ({"metric": "dose"}, "Min", ""),
        ({"metric": "dose", "mode": "Max"}, "Max", ""),
        ({"metric": "yield"}, "Max", "does not know the metric yield"),
        ({"metric": "loss", "mode": "Max"}, "Max", "although the name says the opposite"),
    ],
)
def test_a_rollout_takes_its_mode_from_the_training_or_the_name(
    rollout: dict[str, str], mode: str, remark: str
) -> None:
    trained = served_models.trained({"spec": {"model": {"keep": {"metric": "dose", "mode": "Min"}}}})
    spec = service.ModelServiceSpec.model_validate({"model": {"training": "hospitals"}, "rollout": rollout})
    completed, sentence = served_models.with_mode(spec, trained)
    assert completed.manifest()["rollout"]["mode"] == mode
    assert remark in sentence if remark else not sentence
    assert completed.rollout is not None
    assert completed.rollout.allows(decimal.Decimal(2), decimal.Decimal(1)) is (mode == "Max")
