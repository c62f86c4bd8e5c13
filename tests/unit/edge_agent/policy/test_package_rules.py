"""What a policy decides about the packages and files that an app brings."""

import dataclasses
import datetime as dt
from typing import Any

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from edge_agent.policy import combining, decision
from federation.api import errors, policy
from federation.api.owner_rules import app_packages
from federation.api.schemas import validation

DIGEST = "sha256:" + "9f" * 32
PLAIN = decision.Request("hub", "north", "lab", "study", "heart", DIGEST, "client:1", "client:1")
BRINGING = dataclasses.replace(PLAIN, packages=app_packages.Summary(("scikit-learn", "scipy"), 50_000_000))


def decide(request: decision.Request, **fields: Any) -> decision.Decision:
    manifest = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgePolicy",
        "metadata": {"name": "owner"},
        "spec": {"rules": [{"name": "rule", "approval": "Automatic", **fields}]},
    }
    owners = validation.parse(manifest, "policy.yaml")
    assert isinstance(owners, policy.EdgePolicy)
    return combining.decide(request, [owners], dt.datetime(2026, 1, 1, tzinfo=dt.UTC))


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"apps": {"digests": [DIGEST]}, "images": ["client:1"]},
        {"images": ["client:1"], "packages": {"names": ["*"]}},
        {"packages": {"names": ["Scikit_Learn", "sci*"], "maximumSize": "50M"}},
    ],
)
def test_rules_that_allow_packages(fields: dict[str, Any]) -> None:
    assert isinstance(decide(BRINGING, **fields), decision.Allowed)


@pytest.mark.parametrize(
    ("fields", "cause"),
    [
        ({"images": ["client:1"]}, "lists images and no packages"),
        ({"packages": {"names": []}}, 'does not allow the packages "scikit-learn", "scipy".'),
        ({"apps": {"digests": [DIGEST]}, "packages": {"names": ["scipy"]}}, 'the packages "scikit-learn".'),
        (
            {"packages": {"maximumSize": "49M"}},
            "allows at most 49.0 MB of packages and files, but this app brings 50.0",
        ),
        ({"packages": {"maximumSize": "0"}}, "allows at most 0 B"),
    ],
)
def test_rules_that_refuse_packages_still_allow_an_app_without_any(
    fields: dict[str, Any], cause: str
) -> None:
    refused = decide(BRINGING, **fields)
    assert isinstance(refused, decision.Refused) and refused.reason == "PackagesNotAllowed"
    assert cause in refused.message
    assert isinstance(decide(PLAIN, **fields), decision.Allowed)


def test_a_rule_for_signed_apps_must_name_packages() -> None:
    key = ec.generate_private_key(ec.SECP256R1()).public_key()
    pem = key.public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    keys = {policy.SIGNING_KEYS: {"board": pem.decode()}}
    request = dataclasses.replace(BRINGING, signatures=None, config_maps=keys)
    signed = {"signedBy": ["board"]}
    assert "lists signers and no packages" in decide(request, apps=signed).message
    assert isinstance(decide(request, apps=signed, packages={"names": ["*"]}), decision.Allowed)


@pytest.mark.parametrize("fields", [{"packages": {}}, {"effect": "Deny", "packages": {"names": ["torch"]}}])
def test_a_field_that_would_not_limit_is_invalid(fields: dict[str, Any]) -> None:
    with pytest.raises(errors.InvalidManifest):
        decide(PLAIN, **fields)


@pytest.mark.parametrize(
    ("fields", "want"),
    [
        ({}, None),
        ({"packages": {"fromHub": []}}, ()),
        ({"privacy": {"trainer": "Reviewed"}}, ()),
        ({"privacy": {"trainer": "Reviewed"}, "packages": {"names": ["*"]}}, ()),
        ({"privacy": {"trainer": "Reviewed"}, "packages": {"fromHub": [DIGEST]}}, (DIGEST,)),
    ],
)
def test_a_reviewed_trainer_gets_only_the_hubs_wheels_that_its_rule_names(
    fields: dict[str, Any], want: tuple[str, ...] | None
) -> None:
    assert decide(BRINGING, apps={"digests": [DIGEST]}, **fields).hub_wheels == want
