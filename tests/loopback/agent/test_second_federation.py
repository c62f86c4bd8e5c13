"""An owner gets the line of a second hub, on a real API server. The steps are those of docs/edge/join.md."""

import json
from operator import methodcaller

import pytest

from federation.kube import client, errors
from tests.fakes import resources, terminal, waiting
from tests.fakes.terminal import Terminal
from tests.loopback.agent.join_steps import become_member, join

cluster = terminal.cluster
pytestmark = pytest.mark.controlplane

BINDING = "ValidatingAdmissionPolicyBinding"


def hub_of(cluster: Terminal, namespace: str) -> str:
    settings = cluster.get("ConfigMap", "hanse-agent", namespace)["data"]["config.json"]
    return json.loads(settings)["enrollment_address"]


@pytest.mark.promise(
    "The line of a second hub takes an edge out of its federation only if its owner confirms that"
)
def test_the_line_of_another_hub_changes_nothing_unasked(cluster: Terminal) -> None:
    join(cluster, "first.example:443", "a", "asked")
    become_member(cluster, "asked")
    refusal = join(cluster, "second.example:443", "b", "asked")
    assert "nothing was changed" in refusal and "second agent: add -n" in refusal
    assert hub_of(cluster, "asked") == "first.example:443"

    join(cluster, "second.example:443", "b", "asked", "--replace-hub")
    assert hub_of(cluster, "asked") == "second.example:443"
    assert cluster.hanse("leave", "-n", "asked").exit_code == 0


async def until_rollback_is_refused(api: client.Client, name: str) -> None:
    """Wait until this policy makes the API server refuse a definition of EdgePolicy without `queue`."""
    older = await api.get("CustomResourceDefinition", "edgepolicies.hanse.dev")
    spec = older["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    del spec["properties"]["rules"]["items"]["properties"]["queue"]
    metadata = {"name": "edgepolicies.hanse.dev"}
    older = {key: older[key] for key in ("apiVersion", "kind", "spec")} | {"metadata": metadata}

    async def is_refused() -> bool:
        try:
            await api.apply(older, dry_run=True)
        except errors.Forbidden as error:
            return f"EdgePolicy {name}" in str(error)
        return False

    await waiting.until_answer(is_refused)


@pytest.mark.full
@pytest.mark.promise("A second agent leaves the admission policies of the first one in force")
def test_each_of_two_agents_is_protected_from_a_rollback(cluster: Terminal) -> None:
    def check_protection(namespace: str) -> None:
        name, rules = f"of-{namespace}", [{"name": "queued", "queue": {"name": "low"}}]
        cluster.put(resources.resource("EdgePolicy", name, namespace, {"rules": rules}))
        cluster.do(lambda api: until_rollback_is_refused(api, name))
        cluster.do(methodcaller("delete", "EdgePolicy", name, namespace))

    join(cluster, "first.example:443", "a", "hanse")
    become_member(cluster, "hanse")
    assert "objects applied" in join(cluster, "second.example:443", "b", "hanse-second")
    assert (hub_of(cluster, "hanse"), hub_of(cluster, "hanse-second")) == (
        "first.example:443",
        "second.example:443",
    )
    check_protection("hanse")
    check_protection("hanse-second")

    assert cluster.hanse("leave", "--purge", "--yes", "-n", "hanse-second").exit_code == 0
    assert cluster.get(BINDING, "hanse-keep-rules-hanse-second") is None
    check_protection("hanse")
    assert cluster.hanse("leave").exit_code == 0
