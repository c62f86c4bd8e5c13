"""Each field of each resource, empty, null and missing: no protection falls away by itself.

The fields come from the schemas, so a new field is tried without a change here. A new protection has to be
added to the complete examples.
"""

import copy
import datetime as dt
import functools
import itertools
import json
import operator
from collections.abc import Iterator
from typing import Any

import pytest

from edge_agent.agent.owner import owner_objects
from edge_agent.policy import combining, decision
from federation.api import errors, meta, resources
from federation.api.schemas import checking, schema, validation

NOW = dt.datetime(2026, 3, 3, 12, tzinfo=dt.UTC)
DIGEST = "sha256:" + "9f" * 32
Place = tuple[str | int, ...]

RULE = {
    "name": "strict",
    "effect": "Allow",
    "serve": "Allow",
    "appOutput": "Allow",
    "serveTls": {"secretName": "ward"},
    "trainings": [{"hub": "hub", "namespace": "lab", "name": "study"}],
    "creators": ["ada"],
    "purposes": ["research"],
    "datasets": ["heart"],
    "apps": {"digests": [DIGEST], "signedBy": ["board"]},
    "images": ["client:1"],
    "packages": {"names": ["scipy"], "maximumSize": "1G", "fromHub": [DIGEST]},
    "runConfig": {
        "fixed": {"label": "sick"},
        "choices": [{"name": "task", "values": ["binary"]}],
        "ranges": [{"name": "rate", "minimum": "0", "maximum": "1"}],
        "free": ["seed"],
    },
    "strategies": ["FedAvg"],
    "privacy": {
        "differentialPrivacy": {"maximumEpsilon": "3"},
        "secureAggregation": {"knownMembers": 5},
        "attestation": {"knownMembers": 5},
        "trainer": "Reviewed",
    },
    "limits": {
        "cpu": "1",
        "memory": "1Gi",
        "gpus": 0,
        "rounds": 9,
        "egressBytesPerDay": "1Mi",
        "minimumExamples": 9,
        "replicas": 2,
        "idleSeconds": 60,
    },
    "queue": {"name": "lab", "priorityClass": "low"},
    "release": {
        "arrays": ["w"],
        "maximumArrayBytes": "8",
        "maximumReplies": 9,
        "repliesPerRound": 3,
        "metrics": "Never",
        "metricNames": ["f1"],
        "eachRoundMetrics": ["f1"],
        "integerMetrics": ["f1"],
        "limitsFrom": "Approval",
        "metricDecimals": 1,
        "metricRecord": "m",
        "minimumExamples": 9,
        "clipNorm": "1",
        "integerClipNorm": "1",
        "epsilon": "1",
        "roundTo": "1",
        "replyIntervalSeconds": 60,
        "replyDeadlineSeconds": 50,
        "filters": [{"name": "cap", "settings": {"at": "1"}}],
    },
    "schedule": {"windows": ["Tue 10:00-14:00"]},
    "approval": "Manual",
    "approvedWith": "lab/study",
}
LIMITS_FROM = ("rules", 0, "release", "limitsFrom")
SPECS = {
    "EdgePolicy": {"publish": "Nothing", "rules": [RULE]},
    "EdgeDataset": {
        "name": "heart",
        "volume": {"configMap": {"name": "heart"}},
        "privacy": {"recordKey": "id", "epsilon": "1", "metrics": [{"name": "f1"}]},
    },
    "FederatedTraining": {
        "dataset": "heart",
        "app": {"source": {"configMap": {"name": "app"}}},
        "clusters": {"minimum": 3},
        "privacy": {"secureAggregation": "Required"},
    },
    "ModelService": {"model": {"training": "study"}, "tls": {"secretName": "tls"}},
    "EdgeCluster": {"acceptance": "Pending"},
}


def spec_schema(kind: str) -> schema.Schema:
    return schema.generate(resources.KINDS[kind])["properties"]["spec"]


def fields(node: schema.Schema, place: Place = ()) -> Iterator[tuple[Place, schema.Schema]]:
    for name, child in node.get("properties", {}).items():
        yield (*place, name), child
        yield from fields(child, (*place, name))
    if "items" in node:
        yield from fields(node["items"], (*place, 0))


def document(kind: str, spec: dict[str, Any], applied: dict[str, Any] | None = None) -> dict[str, Any]:
    metadata: dict[str, Any] = {"name": "owner"}
    if applied is not None:
        annotation = json.dumps({"spec": applied})
        metadata["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": annotation}
    return {"apiVersion": meta.API_VERSION, "kind": kind, "metadata": metadata, "spec": spec}


def changed(spec: dict[str, Any], place: Place, value: Any = ...) -> dict[str, Any]:
    """Return the spec with this value; without one, without the field. Missing parents are added."""
    node = spec = copy.deepcopy(spec)
    for key, following in itertools.pairwise(place):
        node = node[key] if key == 0 else node.setdefault(key, [{}] if following == 0 else {})
    node[place[-1]] = value
    if value is ...:
        del node[place[-1]]
    return spec


def parsed(manifest: dict[str, Any]) -> Any:
    """Return the spec with its defaults; None if it is refused."""
    try:
        return validation.parse(manifest, "test").spec.manifest()
    except errors.InvalidManifest:
        return None


def is_protection(kind: str, place: Place) -> bool:
    return place[0] in resources.KINDS[kind].PROTECTIONS and place != ("rules",)


def test_the_examples_are_valid_and_the_policy_has_every_field() -> None:
    assert SPECS.keys() == resources.KINDS.keys()
    assert all(parsed(document(kind, spec)) for kind, spec in SPECS.items())
    for place, _ in fields(spec_schema("EdgePolicy")):
        assert functools.reduce(operator.getitem, place, SPECS["EdgePolicy"]) is not None


@pytest.mark.promise("A field that is empty or has no value never lifts a protection")
@pytest.mark.parametrize("kind", SPECS)
def test_a_null_is_refused_in_a_protection_and_elsewhere_means_the_stated_default(kind: str) -> None:
    for place, field in fields(spec_schema(kind)):
        with_null, without = changed(SPECS[kind], place, None), changed(SPECS[kind], place)
        if not is_protection(kind, place):
            result = parsed(document(kind, with_null))
            assert result is None or ("default" in field and result == parsed(document(kind, without))), place
            continue
        assert parsed(document(kind, with_null)) is None, place
        # What `kubectl apply` stores of it, before and after the API server's defaults.
        for stored in (without, checking.with_defaults(spec_schema(kind), without)):
            assert parsed(document(kind, stored, applied=with_null)) is None, place


@pytest.mark.parametrize("kind", SPECS)
def test_an_empty_value_is_refused_or_kept_and_never_counts_as_a_missing_protection(kind: str) -> None:
    for place, field in fields(spec_schema(kind)):
        empty = {"object": {}, "array": []}.get(field.get("type"), "")
        if (result := parsed(document(kind, changed(SPECS[kind], place, empty)))) is None:
            continue
        value = functools.reduce(operator.getitem, place, result)
        if empty != {}:
            assert value == empty, place  # no default has replaced it
        elif is_protection(kind, place) and "properties" in field:
            assert value, place  # its defaults protect


@pytest.mark.parametrize("kind", SPECS)
def test_a_missing_field_is_refused_or_has_the_stated_default_and_changes_no_other(kind: str) -> None:
    for place, field in fields(spec_schema(kind)):
        # Under limitsFrom, a missing limit is the approved one; see test_projects.py.
        is_limit = kind == "EdgePolicy" and place != LIMITS_FROM
        spec = changed(SPECS[kind], LIMITS_FROM) if is_limit else SPECS[kind]
        without = changed(spec, place)
        if (result := parsed(document(kind, without))) is None:
            continue
        value = functools.reduce(operator.getitem, place[:-1], result).get(place[-1])
        if "default" in field:
            assert result == parsed(document(kind, changed(without, place, field["default"]))), place
        else:
            assert not value, place
        if kind == "EdgePolicy":
            assert changed(result, place) == changed(spec, place), place


REQUEST = decision.Request(
    "hub",
    "north",
    "lab",
    "study",
    "heart",
    DIGEST,
    "client:1",
    "client:1",
    "FedAvg",
    purpose="research",
    creator="ada",
)


@pytest.mark.parametrize(
    "place",
    [
        ("trainings",),
        ("creators",),
        ("purposes",),
        ("datasets",),
        ("images",),
        ("strategies",),
        ("apps", "digests"),
        ("apps", "signedBy"),
    ],
)
def test_a_list_without_its_last_entry_allows_nothing(place: Place) -> None:
    def is_allowed(rule: dict[str, Any], applied: dict[str, Any]) -> bool:
        stored = document("EdgePolicy", {"rules": [rule]}, {"rules": [applied]})
        policies = owner_objects.read([], [stored]).policies
        return isinstance(combining.decide(REQUEST, policies, NOW), decision.Allowed)

    lax = {"name": "lax", "approval": "Automatic"}
    assert is_allowed(lax, lax)
    assert not is_allowed(changed(lax, place, []), changed(lax, place, []))
    assert not is_allowed(changed(lax, place), changed(lax, place, None))


def test_a_value_that_was_set_after_the_apply_counts() -> None:
    applied = {"rules": [{"name": "a", "datasets": None}, {"name": "b", "images": None}]}
    edited = {"rules": [{"name": "new"}, {"name": "a", "datasets": ["heart"]}]}
    assert parsed(document("EdgePolicy", edited, applied))


def test_a_stored_policy_with_an_empty_field_says_why_it_allows_nothing() -> None:
    stored = document("EdgePolicy", {"rules": [{"name": "read", "apps": {}}]})
    owned = owner_objects.read([], [stored])
    assert isinstance(combining.decide(REQUEST, owned.policies, NOW), decision.Refused)
    status = owner_objects.invalid_status(owned.invalid[0], owned, NOW)
    (enforced,) = (condition for condition in status.conditions if condition.type == "Enforced")
    assert (enforced.status, enforced.reason) == ("False", "InvalidRule")
    assert enforced.message.startswith("spec.rules[0].apps: is empty; give digests or signedBy")

    again = owner_objects.read([], [stored | {"status": status.manifest()}])
    later = NOW + dt.timedelta(hours=1)
    assert owner_objects.invalid_status(again.invalid[0], again, later) == again.invalid[0].status


def test_an_invalid_private_data_set_keeps_its_name_from_one_without_privacy() -> None:
    public = changed(SPECS["EdgeDataset"], ("privacy",))
    broken = document("EdgeDataset", public, applied=public | {"privacy": None})
    twin = document("EdgeDataset", public) | {"metadata": {"name": "twin"}}
    owned = owner_objects.read([broken, twin], [])
    assert owner_objects.declared(owned, {}).offers == ()
    status = owner_objects.invalid_status(owned.invalid[0], owned, NOW)
    assert all("spec.privacy: has no value" in condition.message for condition in status.conditions)
