"""Which stored models trainings and services need."""

import pytest

from coordinator.models import model_uses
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


def test_every_version_stays_during_a_rollout_unless_the_status_lists_those_of_the_pods():
    service = resources.resource("ModelService", "risk", "team", {"model": {"training": "base"}}, {})
    service["status"] = {"model": {"training": "base", "version": "3"}, "conditions": NOT_READY}
    assert protected_versions(service) is None
    assert protected_versions(service | {"status": service["status"] | {"hubModels": ["base.1"]}}) == {
        "1",
        "3",
    }
    service["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    assert protected_versions(service) == {"3"}


def service_with(status, **model):
    return resources.resource(
        "ModelService", "risk", "team", {"model": {"training": "base", **model}}, status
    )


READY = [{"type": "Ready", "status": "True"}]
NOT_READY = [{"type": "Ready", "status": "False"}]


@pytest.mark.parametrize(
    ("service", "versions"),
    [
        (service_with({}), None),
        (service_with({}, version="5"), {"5"}),
        (service_with({"conditions": NOT_READY}), set()),
        (service_with({"conditions": READY, "offered": {"training": "base", "version": "4"}}), {"4"}),
        (service_with({"conditions": READY, "accepted": {"training": "base", "version": "6"}}), {"6"}),
        (service_with({"conditions": READY, "clusters": [{"version": "2"}, {}]}), {"2"}),
    ],
    ids=[
        "restored without status",
        "pinned",
        "waits for the newest",
        "offered to edges",
        "accepted by the rollout",
        "served at an edge",
    ],
)
def test_the_versions_of_a_service_stay(service, versions):
    assert protected_versions(service) == versions


@pytest.mark.parametrize(
    ("status", "versions"),
    [({"retry": 0}, {"7-2"}), ({"retry": 0, "round": {"current": 1}}, set()), ({}, set())],
)
def test_a_first_model_stays_for_a_retry_until_the_journal_has_its_copy(status, versions):
    training = resources.training("tuned", "team", model=FIRST_MODEL, status={"phase": "Failed", **status})
    assert protected_versions(training) == versions


def test_a_version_stays_until_its_last_user_is_gone():
    changed = []
    models = models_in_use.ModelsInUse(lambda *training: changed.append(training), lambda: None)
    users = [resources.training(name, "team", model=FIRST_MODEL) for name in ("a", "b", "c")]
    for user in (*users, users[0]):
        models.observe(stores.Change("MODIFIED", user))
    remaining = []
    for user in users:
        changed.clear()
        models.observe(stores.Change("DELETED", user))
        remaining.append(models.versions("team", "base"))
    assert remaining == [{"7-2"}, {"7-2"}, set()]
    assert changed == [("team", "base")]


def test_all_versions_stay_until_the_hub_has_listed_its_services():
    completions = []
    models = models_in_use.ModelsInUse(lambda *_: None, lambda: completions.append(models.versions("a", "b")))
    models.await_services()
    assert models.versions("a", "b") is None
    models.services_listed()
    assert completions == [set()]


def test_the_model_before_a_retry_stays_until_the_retry_has_one():
    earlier, later = (
        {"uri": f"s3://models/team/base/{number}", "sha256": "5b" * 32, "round": number} for number in (2, 5)
    )
    training = resources.resource("FederatedTraining", "base", "team", {}, {"earlierModel": earlier})
    assert protected_versions(training) == {"2"}
    training["status"]["model"] = later
    assert protected_versions(training) == {"5"}


def test_a_pin_keeps_the_versions_to_which_hub_and_edges_return() -> None:
    service = {
        "kind": "ModelService",
        "metadata": {"namespace": "team", "name": "risk"},
        "spec": {"model": {"training": "heart", "version": "9"}},
        "status": {"beforePin": {"training": "heart", "version": "8"}, "clusters": [{"baseline": "pilot.7"}]},
    }
    used = {(use.training, use.version) for use in model_uses.of(service)}
    assert used == {("heart", "9"), ("heart", "8"), ("pilot", "7")}


def test_the_trial_and_the_version_that_an_offline_edge_was_starting_stay() -> None:
    trial = {"training": "base", "version": "9", "uri": "pvc://models/team/base/9"}
    service = service_with({"conditions": READY, "trial": trial, "clusters": [{"lastOffered": "base.4"}]})
    assert {(use.version, use.uri) for use in model_uses.of(service)} == {("9", trial["uri"]), ("4", "")}


def test_a_service_without_pods_at_the_hub_needs_no_list_of_them() -> None:
    service = service_with({"conditions": NOT_READY, "model": {"training": "base", "version": "3"}})
    service["spec"]["hub"] = False
    assert protected_versions(service) == {"3"}


def test_all_versions_stay_while_an_edges_report_comes_from_a_backup() -> None:
    restored = [{"name": f"edge-{number}", "restored": True} for number in range(7)]
    status = {"conditions": READY, "clusters": [{"name": "basel"}, *restored]}
    assert protected_versions(service_with(status)) is None
    note = model_uses.describe_unknown_uses(status)
    assert "in use at edge-0" in note and "edge-4" in note and "edge-5" not in note
    assert model_uses.describe_unknown_uses({"clusters": [{"name": "basel"}]}) == ""


@pytest.mark.parametrize(("phase", "versions"), [("Failed", {"7"}), ("Completed", set())])
def test_the_last_completed_model_stays_until_another_run_completes(phase, versions) -> None:
    model = {"uri": "s3://models/team/base/7", "sha256": "5b" * 32, "round": 7}
    run = {"number": 2, "createdAt": "2027-01-01T00:00:00Z", "lastCompletedModel": model}
    training = resources.resource("FederatedTraining", "base", "team", {}, {"phase": phase, "run": run})
    assert protected_versions(training) == versions
    del training["status"]["run"]["lastCompletedModel"]
    assert protected_versions(training) == set()
