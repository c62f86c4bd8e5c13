"""What sets up a team, and which role a refusal names."""

import types
from typing import Any

import pytest
import yaml

from coordinator.operator.kube import memory
from federation.kube import errors
from hanse.common.api_server import kube_api
from hanse.common.installed import bundled
from hanse.common.session.errors import Refused
from hanse.hub.administration import teams
from tests.fakes import terminal

FILES = ("namespace", "members", "claim")


def test_the_manifest_for_gitops_is_what_the_command_prints() -> None:
    printed = terminal.hanse("teams", "create", "cardiology", "--group", "cardiologists", "--print").stdout
    stored = "---\n".join((bundled.MANIFESTS / f"team/{name}.yaml").read_text() for name in FILES)
    assert list(yaml.safe_load_all(printed)) == list(yaml.safe_load_all(stored))


@pytest.mark.parametrize(
    ("verb", "resource", "group", "namespace", "needed"),
    [
        ("create", "pods", "", "heart", "the role hanse-data-scientist in namespace heart"),
        ("list", "edgeclusters", "hanse.dev", "", "the role hanse-clusters-view"),
        ("patch", "edgeclusters", "hanse.dev", "", "the role hanse-hub-operator"),
        ("get", "deployments", "apps", "hanse-system", "the role hanse-clusters-view"),
        ("create", "secrets", "", "hanse-system", "Kubernetes' role edit in namespace hanse-system"),
        ("patch", "edgepolicies", "hanse.dev", "hanse", "the role hanse-datasets-edit in namespace hanse"),
        ("create", "namespaces", "", "", "this permission"),
    ],
)
def test_a_refusal_names_the_role(verb: str, resource: str, group: str, namespace: str, needed: str) -> None:
    scope = f'in the namespace "{namespace}"' if namespace else "at the cluster scope"
    text = (
        f'{resource} "hanse-coordinator" is forbidden: User "ann" cannot {verb} resource "{resource}" in API '
        f'group "{group}" {scope}'
    )
    assert kube_api.sentence(errors.Forbidden(text, status=403)).endswith(f"administrator for {needed}")


@pytest.mark.parametrize("name", ["hanse", "second-consortium"])
async def test_no_team_gets_the_namespace_of_an_edge(name: str) -> None:
    metadata = {"name": "hanse-agent", "namespace": "second-consortium"}
    api = memory.MemoryStore([{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata}])
    session: Any = types.SimpleNamespace(api=api)
    with pytest.raises(Refused, match="namespace of an edge"):
        await teams.create(session, teams.Team(name, users=["ann"]), "hanse-system")
    assert not (await api.list("RoleBinding")).items
