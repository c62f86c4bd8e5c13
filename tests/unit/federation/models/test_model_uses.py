"""Which stored models trainings and services need."""

import pytest

from coordinator.operator.storage import models_in_use
from federation.kube import stores
from tests.fakes import resources

FIRST_MODEL = {"from": {"url": "s3://models/team/base/7-2/model.safetensors"}}


def protected_versions(resource):
    models = models_in_use.ModelsInUse(lambda namespace, name: None, lambda: None)
    models.observe(stores.Change("ADDED", resource))
    return models.versions("team", "base")


@pytest.mark.parametrize(
    ("phase", "policy", "versions"),
    [("Running", "Never", {"7-2"}), ("Completed", "Never", set()), ("Completed", "OnChange", {"7-2"})],
)
def test_a_first_model_stays_while_a_training_may_start_from_it(phase, policy, versions):
    spec = {"model": FIRST_MODEL, "retrainPolicy": policy}
    training = resources.resource("FederatedTraining", "tuned", "other-team", spec, {})
    training["status"] = {"phase": phase}
    assert protected_versions(training) == versions


def test_every_version_stays_during_a_rollout():
    service = resources.resource("ModelService", "risk", "team", {"model": {"training": "base"}}, {})
    service["status"] = {"model": {"training": "base", "version": "3"}}
    assert protected_versions(service) is None
    service["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    assert protected_versions(service) == {"3"}
