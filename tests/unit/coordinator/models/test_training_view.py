"""The typed spec of a stored FederatedTraining, which an older or a newer release may have written."""

from typing import Any

import pytest

from coordinator.models.training_view import Training
from federation.api.training import FederatedTrainingSpec
from hanse.projects.reports import own_models

APP = {"source": {"configMap": {"name": "hospitals-app"}}, "runConfig": {"lr": 0.5}}
KEEP = {"keep": {"metric": "auc", "mode": "Min"}}


@pytest.mark.parametrize("resource", [{}, {"spec": None}, {"spec": {}}, {"spec": ["damaged"]}])
def test_a_training_without_a_spec_has_the_defaults_of_the_api(resource: dict[str, Any]) -> None:
    training = Training(resource)
    assert (training.dataset, training.app_config_map, training.deciding_metric) == (None, None, "")
    assert (training.spec.clusters.required, training.spec.round.deadline_seconds) == (1, 600)


@pytest.mark.parametrize(
    "foreign",
    [
        {"fieldOfANewerHub": 1},
        {"round": {"lateReplies": "Sometimes"}},
        {"strategy": {"name": "FedAvg", "rounds": "many"}},
        {"client": {"overrides": [{"processes": 2}]}},
        {"server": "damaged"},
        {"signatures": [None, 5]},
    ],
)
def test_an_unreadable_part_of_a_spec_hides_no_other(foreign: dict[str, Any]) -> None:
    spec = {"app": APP, "dataset": "heart", "model": KEEP, "suspend": True} | foreign
    training = Training({"spec": spec})
    assert (training.dataset, training.app_config_map) == ("heart", "hospitals-app")
    assert (training.deciding_metric, training.direction("auc").mode) == ("auc", "Min")
    assert training.spec.suspend and training.spec.app.run_config == {"lr": 0.5}
    assert foreign.items() <= training.stored_spec.items()


def test_a_valid_spec_is_the_one_that_the_hub_reads() -> None:
    """Commands compute the hub's digests from it."""
    spec = {"app": APP, "dataset": "heart", "model": KEEP}
    assert Training({"spec": spec}).spec == FederatedTrainingSpec.model_validate(spec)


def test_the_protections_of_a_newer_release_still_count() -> None:
    training = Training({"spec": {"confidential": "OnGpus", "privacy": {"shuffling": "Required"}}})
    assert training.is_confidential
    assert own_models.promises(training) == ["spec.privacy.shuffling", "spec.confidential"]
