"""Rules that omit `knownMembers` or `approval`, on a real API server."""

import asyncio

import pytest

from federation.api import policy
from federation.api.schemas import crds
from federation.kube import client, errors
from hanse.edge.reviews import omitted_fields
from tests.fakes import resources

pytestmark = pytest.mark.controlplane

NAMESPACE, DEFINITION = "omitted", "edgepolicies.hanse.dev"
CHECKS = (
    "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/rules/items/x-kubernetes-validations"
)
INCOMPLETE = {"name": "masked", "approval": "Manual", "privacy": {"secureAggregation": {}}}


async def test_only_a_stored_rule_may_omit_known_members(api: client.Client) -> None:
    async def refusal(name: str, *rules: dict) -> str:
        try:
            await api.apply(resources.resource("EdgePolicy", name, NAMESPACE, {"rules": list(rules)}))
        except errors.Invalid as error:
            return str(error)
        return ""

    async def until(is_refused: bool, name: str) -> None:
        """The API server takes a moment to use a changed definition."""
        while bool(await refusal(name, INCOMPLETE)) != is_refused:
            if is_refused:
                await api.delete("EdgePolicy", name, NAMESPACE)
            await asyncio.sleep(0.05)

    await api.apply(resources.namespace(NAMESPACE))
    assert "set it to the number of all members" in await refusal("stored", INCOMPLETE)
    schema = crds.definition(policy.EdgePolicy)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    checks = schema["properties"]["spec"]["properties"]["rules"]["items"]["x-kubernetes-validations"]
    try:
        await api.patch("CustomResourceDefinition", DEFINITION, "", [{"op": "remove", "path": CHECKS}])
        await until(False, "stored")
    finally:
        restoring = [{"op": "add", "path": CHECKS, "value": checks}]
        await api.patch("CustomResourceDefinition", DEFINITION, "", restoring)
    await until(True, "new")

    await api.replace_status("EdgePolicy", "stored", NAMESPACE, {"awaitingApproval": ["lab/a"]})
    assert not await refusal("stored", {"name": "plain"}, INCOMPLETE, {"name": "stop", "effect": "Deny"})
    approval, members = await omitted_fields.find_in_cluster(api, NAMESPACE)
    assert approval.effect.endswith('`approval` is omitted in rule "plain" of EdgePolicy stored')
    assert members.effect.endswith('`knownMembers` is omitted in rule "masked" of EdgePolicy stored')

    assert "knownMembers is missing" in await refusal("stored", INCOMPLETE | {"datasets": ["heart"]})
    assert not await refusal("stored", INCOMPLETE | {"privacy": {"secureAggregation": {"knownMembers": 4}}})
    assert await omitted_fields.find_in_cluster(api, NAMESPACE) == []
    await api.delete("EdgePolicy", "stored", NAMESPACE)
