"""Tests for the owner's objects in a namespace: what is offered and allowed, and what their statuses say."""

from __future__ import annotations

import datetime as dt
from typing import Any

import pytest

from edge_agent.agent.clients import setups
from edge_agent.agent.datasets import offers, volume_states, volumes
from edge_agent.agent.owner import owner_objects
from edge_agent.policy import combining
from edge_agent.policy import decision as policy
from federation.api import meta
from federation.api import policy as policy_api
from federation.api.owner_rules import approvals
from federation.api.statuses import conditions
from federation.runtime import pods
from tests.fakes import client_pods
from tests.unit.edge_agent.agent.owner.owner_datasets import NOW, dataset


def own(all_conditions: tuple[meta.Condition, ...]) -> tuple[meta.Condition, ...]:
    """Leave out Ready, Reconciling and Stalled, which tests/fakes/resource_states.py shows."""
    return tuple(condition for condition in all_conditions if condition.type not in conditions.TYPES)


def a_policy(name: str = "owner", **rule: Any) -> dict[str, Any]:
    return {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgePolicy",
        "metadata": {"name": name, "namespace": "hanse", "generation": 1},
        "spec": {"rules": [{"name": "all", "approval": "Automatic", **rule}]},
    }


VOLUMES = {
    "a PVC": (
        {"persistentVolumeClaim": {"claimName": "heart"}},
        {"persistentVolumeClaim": {"claimName": "heart", "readOnly": True}},
    ),
    "a ConfigMap": ({"configMap": {"name": "rows"}}, {"configMap": {"name": "rows"}}),
    "a directory of the node": (
        {"hostPath": {"path": "/srv/heart"}},
        {"hostPath": {"path": "/srv/heart", "type": "Directory"}},
    ),
    "a driver's volume": (
        {"csi": {"driver": "csi.example", "attributes": {"share": "heart"}}},
        {"csi": {"driver": "csi.example", "readOnly": True, "volumeAttributes": {"share": "heart"}}},
    ),
}


@pytest.mark.parametrize("case", VOLUMES)
def test_a_volume_is_mounted_read_only_at_its_place(case: str) -> None:
    """As the pod will have it."""
    volume, source = VOLUMES[case]
    read = owner_objects.read([dataset(volume=volume, mountPath="/srv/data")], [])
    (offer,) = owner_objects.declared(read, {}).offers
    assert offer.mount is not None
    assert (str(offer.mount.path), offer.mount.source, offer.mount.read_only) == ("/srv/data", source, True)


@pytest.mark.parametrize("one_node", [True, False])
def test_a_claim_of_one_node_is_offered_as_such(one_node: bool) -> None:
    """So that its clients are put where it is."""
    read = owner_objects.read([dataset()], [])
    (offer,) = owner_objects.declared(
        read, {"heart": volume_states.Volume(exists=True, one_node=one_node)}
    ).offers
    assert offer.mount is not None
    assert offer.mount.one_node is one_node


NOT_MOUNTABLE = {
    "a handle": ({"volume": {"csi": {"driver": "d.example", "volumeHandle": "h"}}}, "volumeHandle"),
    "over the client's own": ({"mountPath": "/hanse/state"}, "choose another spec.mountPath"),
    "over everything": ({"mountPath": "/"}, "choose another spec.mountPath"),
    "over scratch": ({"mountPath": "/tmp"}, "choose another spec.mountPath"),
    "results beside the data": (
        {place: {"persistentVolumeClaim": {"claimName": "disk"}} for place in ("volume", "results")},
        "name another PVC in spec.results",
    ),
}


@pytest.mark.parametrize("case", NOT_MOUNTABLE)
def test_a_volume_that_no_pod_can_have_is_offered_as_unavailable(case: str) -> None:
    """The same sentence for the hub and in the owner's status."""
    fields, want = NOT_MOUNTABLE[case]
    read = owner_objects.read([dataset(**fields)], [])
    (offer,) = owner_objects.declared(read, {}).offers
    assert offer.mount is None
    assert want in (offer.unavailable or "")
    with pytest.raises(volumes.NotMountable, match=want):
        volumes.mount(read.datasets[0])
    status = owner_objects.dataset_status(read.datasets[0], read, volume_states.Volume(), (), NOW)
    assert status.conditions[0].reason == "VolumeNotSupported"


def test_a_client_gets_the_groups_of_a_share_and_is_replaced_when_they_change() -> None:
    def offer(**fields: object) -> offers.Offer:
        return owner_objects.declared(owner_objects.read([dataset(**fields)], []), {}).offers[0]

    with_groups = offer(supplementalGroups=[5000, 20])
    context = pods.pod(client_pods.make(offer=with_groups))["spec"]["securityContext"]
    assert (context["runAsUser"], context["supplementalGroups"]) == (65532, [20, 5000])
    assert setups.of_offer(with_groups) != setups.of_offer(offer())


STATUSES = {
    "there": (volume_states.Volume(exists=True), (), ("True", "VolumeFound"), ("False", "NoTraining")),
    "not there": (
        volume_states.Volume(exists=False, message="none of that name"),
        (),
        ("False", "VolumeNotFound"),
        ("False", "NoTraining"),
    ),
    "the agent cannot check it": (
        volume_states.Volume(),
        (),
        ("Unknown", "VolumeNotLookedAt"),
        ("False", "NoTraining"),
    ),
    "in use": (
        volume_states.Volume(exists=True),
        ("c/h",),
        ("True", "VolumeFound"),
        ("True", "TrainingRuns"),
    ),
}


@pytest.mark.parametrize("case", STATUSES)
def test_the_owner_sees_how_a_data_set_stands(case: str) -> None:
    """Available and InUse, of the generation that was read."""
    volume_state, used_by, available, in_use = STATUSES[case]
    read = owner_objects.read([dataset()], [])
    status = owner_objects.dataset_status(read.datasets[0], read, volume_state, used_by, NOW)
    assert [(condition.type, condition.status, condition.reason) for condition in own(status.conditions)] == [
        ("Available", *available),
        ("InUse", *in_use),
    ]
    assert status.observed_generation == 3


def test_the_owner_sees_that_the_agent_left() -> None:
    """Whatever was known of an object is not known from then on."""
    manifest = dataset()
    read = owner_objects.read([manifest], [a_policy()])
    previous = owner_objects.dataset_status(
        read.datasets[0], read, volume_states.Volume(exists=True), ("c/h",), NOW
    )
    stored = owner_objects.read([manifest | {"status": previous.manifest()}], []).datasets[0]
    status = owner_objects.status_after_leaving(stored, NOW)
    assert [(condition.type, condition.status, condition.reason) for condition in own(status.conditions)] == [
        ("Available", "Unknown", "AgentLeft"),
        ("InUse", "Unknown", "AgentLeft"),
    ]
    assert own(owner_objects.status_after_leaving(read.policies[0], NOW).conditions) == ()


def test_a_status_said_again_later_is_the_same() -> None:
    """So that nothing is written when nothing changed."""
    read = owner_objects.read([dataset()], [])
    first = owner_objects.dataset_status(read.datasets[0], read, volume_states.Volume(exists=True), (), NOW)
    stored = {**dataset(), "status": first.manifest()}
    again = owner_objects.read([stored], [])
    assert again.datasets[0].status == first
    later = NOW + dt.timedelta(hours=1)
    assert (
        owner_objects.dataset_status(again.datasets[0], again, volume_states.Volume(exists=True), (), later)
        == first
    )


def test_of_two_data_sets_with_one_name_the_older_counts() -> None:
    """Whatever the order of the list; the younger one's status names the older."""
    old = dataset("zz", metadata={"creationTimestamp": "2025-01-01T00:00:00Z"}, mountPath="/old")
    young = dataset("aa")
    read = owner_objects.read([young, old], [])
    (offer,) = owner_objects.declared(read, {}).offers
    assert offer.mount is not None
    assert str(offer.mount.path) == "/old"
    status = owner_objects.dataset_status(
        read.datasets[1], read, volume_states.Volume(exists=True), ("c/h",), NOW
    )
    assert [(condition.status, condition.reason) for condition in own(status.conditions)] == [
        (meta.ConditionStatus.FALSE, "NameTaken"),
        (meta.ConditionStatus.FALSE, "NoTraining"),
    ]
    assert "EdgeDataset zz is older" in status.conditions[0].message


def test_what_is_being_deleted_is_gone() -> None:
    """A deletion takes effect at once, even if a finalizer keeps the object."""
    going = {"deletionTimestamp": "2026-01-02T00:00:00Z"}
    refusal = a_policy()
    refusal["metadata"] |= going
    assert owner_objects.read([dataset(metadata=going)], [refusal]) == owner_objects.Owned()


REQUEST = policy.Request("hub", "zurich", "cardiology", "hospitals", "heart-disease", "", "")


def test_a_policy_that_cannot_be_read_denies_everything() -> None:
    """What it would deny is not known; another policy's Allow does not help."""
    broken = a_policy("broken", effect="Perhaps")
    read = owner_objects.read([], [a_policy(), broken])
    assert "EdgePolicy broken" in read.unreadable
    decision = combining.decide(REQUEST, owner_objects.declared(read, {}).policies, NOW)
    assert isinstance(decision, policy.Refused)
    assert "not-readable" in decision.message
    without = owner_objects.read([], [a_policy()])
    assert isinstance(
        combining.decide(REQUEST, owner_objects.declared(without, {}).policies, NOW), policy.Allowed
    )


@pytest.mark.parametrize("key", ["Größe", "region of origin", "a" * 64 + "/x" * 2])
def test_what_is_no_label_stays_here_and_its_owner_sees_it(key: str) -> None:
    """The API server bounds the keys of a map by nothing."""
    read = owner_objects.read([dataset(labels={key: "x", "region": "europe"})], [])
    (offer,) = owner_objects.declared(read, {}).offers
    assert offer.labels == {"region": "europe"}
    status = owner_objects.dataset_status(read.datasets[0], read, volume_states.Volume(exists=True), (), NOW)
    available, _ = own(status.conditions)
    assert available.status == "True"
    assert f"the hub is not told the label {key[:63]!r}" in available.message


def test_a_data_sets_status_says_where_results_are() -> None:
    """The owner named the place, and each training has its own directory there."""
    place = {"persistentVolumeClaim": {"claimName": "hanse-results"}}
    read = owner_objects.read([dataset(results=place)], [])
    available, *_ = owner_objects.dataset_status(
        read.datasets[0], read, volume_states.Volume(exists=True), (), NOW
    ).conditions
    assert "results of each training are in PVC hanse-results, below NAMESPACE/NAME" in available.message


def test_a_data_set_that_cannot_be_read_is_not_offered() -> None:
    """And said in the log, by its name."""
    read = owner_objects.read([dataset(volume={"hostPath": {"path": "relative"}})], [])
    assert owner_objects.declared(read, {}).offers == ()
    assert list(read.unreadable) == ["EdgeDataset heart"]


def test_a_status_of_another_version_does_not_hide_the_spec() -> None:
    """It is overwritten."""
    stored = {**dataset(), "status": {"conditions": "of another shape"}}
    read = owner_objects.read([stored], [])
    assert read.unreadable == {}
    assert read.datasets[0].status is None


def test_a_policys_status_lists_what_waits_for_approval() -> None:
    """The owner sees it without looking at the hub; a long list is cut, as the schema wants."""
    (policy,) = owner_objects.read([], [a_policy(approval="Manual")]).policies
    many = [
        approvals.ApprovalRequest(terms=approvals.Terms(training=f"lab/{number}", dataset="heart"), rule="r")
        for number in range(1000)
    ]
    assert owner_objects.policy_status(policy, NOW, many[:1]).awaiting_approval == ("lab/0",)
    status = owner_objects.policy_status(policy, NOW, many)
    assert (len(status.awaiting_approval), len(status.requests)) == (100, 30)
    assert owner_objects.policy_status(policy, NOW).manifest()["requests"] == [], "unlike an older agent's"


def test_long_run_configs_do_not_make_a_policys_status_too_large_to_store() -> None:
    (policy,) = owner_objects.read([], [a_policy(approval="Manual")]).policies
    terms, text = approvals.Terms(training="lab/a", dataset="heart"), "x" * 32_000
    waiting = [approvals.ApprovalRequest(terms=terms, rule="r", whole_run_config=text)] * 30
    status = owner_objects.policy_status(policy, NOW, waiting)
    assert [request.whole_run_config for request in status.requests] == [text] * 4 + [None] * 26


def test_a_policys_status_names_the_rule_that_cannot_be_enforced() -> None:
    """The schema lets a zone through that does not exist."""
    (good,) = owner_objects.read([], [a_policy()]).policies
    assert owner_objects.policy_status(good, NOW).conditions[0].status == "True"
    nowhere = a_policy(schedule={"windows": ["Mon 10:00-11:00 Atlantis/Capital"]})
    (bad,) = owner_objects.read([], [nowhere]).policies
    (condition,) = own(owner_objects.policy_status(bad, NOW).conditions)
    assert (condition.status, condition.reason) == ("False", "InvalidRule")
    assert "Atlantis/Capital" in condition.message
    assert "rule all cannot be enforced" in condition.message


def test_a_policy_says_that_its_queues_do_nothing_without_kueue() -> None:
    spec = {"rules": [{"name": "gpus", "queue": {"name": "cardiology"}}, {"name": "others"}]}
    manifest = {"apiVersion": "hanse.dev/v1alpha1", "kind": "EdgePolicy", "metadata": {"name": "p"}}
    policy = policy_api.EdgePolicy.model_validate(manifest | {"spec": spec})
    enforced = owner_objects.policy_status(policy, NOW, lacks_kueue=True).conditions[0]
    assert (enforced.status, enforced.reason) == ("True", "QueueIgnored")
    assert "the clients of gpus wait for no quota" in enforced.message
    assert owner_objects.policy_status(policy, NOW).conditions[0].reason == "Valid"
