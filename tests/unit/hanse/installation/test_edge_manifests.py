"""The manifests that install an edge, made from an invitation."""

from __future__ import annotations

import json
import pathlib
from typing import Any

import pytest

from edge_agent.agent import config as agent_config
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.gate_control import gate_claim
from edge_agent.agent.platforms import kubernetes_backend
from edge_agent.gate import config as gate_config
from federation.runtime import pods
from hanse.common.installed import manifest_files
from hanse.installation import edge_manifests
from tests.fakes.invitations import CA_HASH, TOKEN, invitation


def find(manifests: list[dict[str, Any]], kind: str, name: str) -> dict[str, Any]:
    (manifest,) = (m for m in manifests if m["kind"] == kind and m["metadata"]["name"] == name)
    return manifest


def test_the_invitation_is_the_agents_configuration() -> None:
    """The agent reads the ConfigMap's JSON as it is; the token is in the Secret alone."""
    manifests = edge_manifests.agent(invitation(labels={"region": "europe"}))
    text = find(manifests, "ConfigMap", "hanse-agent")["data"]["config.json"]
    read = json.loads(text)
    assert agent_config.AgentConfig.model_validate_json(text).pin() == CA_HASH
    assert read == {
        "cluster": "zurich",
        "enrollment_address": "hub.example.org:443",
        "ca_pin": CA_HASH,
        "token_file": "/etc/hanse/join/token",
        "state_directory": "/var/lib/hanse/state",
        "labels": {"region": "europe"},
        "kubernetes": {},
    }
    assert TOKEN not in text
    assert find(manifests, "Secret", "hanse-join")["stringData"] == {"token": TOKEN}
    mounts = find(manifests, "Deployment", "hanse-agent")["spec"]["template"]["spec"]["containers"][0]
    paths = {mount["name"]: mount["mountPath"] for mount in mounts["volumeMounts"]}
    assert read["token_file"] == f"{paths['join']}/token"
    # The directory is below the volume's root, because the root belongs to another user.
    assert read["state_directory"] == f"{paths['state']}/state"
    assert mounts["args"] == ["--config", f"{paths['config']}/config.json"]


def test_where_a_proxy_leads_out_clients_go_through_the_gate() -> None:
    """The gate reaches the proxy and clients the gate: the proxy would lead them anywhere."""
    manifests = edge_manifests.agent(invitation(proxy="http://proxy.example.org:3128"))
    text = find(manifests, "ConfigMap", "hanse-agent")["data"]["config.json"]
    assert agent_config.AgentConfig.model_validate_json(text).proxy == "http://proxy.example.org:3128"
    assert _ways(find(manifests, "NetworkPolicy", "hanse-agent-door")) == [[3128], [53, 53], [5353, 5353]]
    (port,) = find(manifests, "Service", kubernetes_backend.GATE_SERVICE)["spec"]["ports"]
    (rule,) = find(manifests, "NetworkPolicy", "hanse-gate")["spec"]["ingress"]
    assert [port["port"]] == [allowed["port"] for allowed in rule["ports"]] == [gate_config.PORT]
    assert [peer["podSelector"]["matchLabels"]["app.kubernetes.io/component"] for peer in rule["from"]] == [
        "client"
    ]
    with pytest.raises(edge_manifests.InvalidInvitation, match=r"--proxy: proxy .*:1080: want http"):
        invitation(proxy="socks5://proxy:1080")


def test_the_gate_shares_one_volume_with_the_agent() -> None:
    pod = find(edge_manifests.agent(invitation()), "Deployment", "hanse-agent")["spec"]["template"]["spec"]
    agent, gate = pod["containers"]
    (shared,) = (mount["mountPath"] for mount in gate["volumeMounts"] if mount in agent["volumeMounts"])
    assert {"name": "HANSE_GATE_DIRECTORY", "value": shared} in agent["env"]
    paths = client_workloads.AgentPaths(pathlib.Path(edge_manifests.STATE_DIRECTORY), pathlib.Path(shared))
    assert paths.gate_state.is_relative_to(gate_claim.MOUNT_PATH)
    assert not paths.routes.is_relative_to(gate_claim.MOUNT_PATH), "certificates do not stay after leaving"
    assert not any(path.is_relative_to(shared) for path in (paths.identity, paths.pass_authority))


def test_behind_a_proxy_with_an_ip_address_the_agent_reaches_only_the_proxy_and_dns() -> None:
    manifests = edge_manifests.agent(invitation("192.0.2.1:443", proxy="http://192.0.2.9:3128"))
    ways = _ways(find(manifests, "NetworkPolicy", "hanse-agent-door"))
    assert ways == [["192.0.2.9/32", 3128], [53, 53], [5353, 5353]]


def test_the_proxys_password_reaches_the_agent_in_a_secret_alone(tmp_path: pathlib.Path) -> None:
    url = "http://kiel:herring%2F7@proxy.example.org:3128"
    manifests = edge_manifests.agent(invitation(proxy=url))
    (secret,) = (manifest for manifest in manifests if "herring" in json.dumps(manifest))
    assert secret == find(edge_manifests.invitation_manifests(invitation(proxy=url)), "Secret", "hanse-proxy")
    text = find(manifests, "ConfigMap", "hanse-agent")["data"]["config.json"]
    config = agent_config.AgentConfig.model_validate_json(text)
    pod = find(manifests, "Deployment", "hanse-agent")["spec"]["template"]["spec"]
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    mounted = {mount["mountPath"]: volumes[mount["name"]] for mount in pod["containers"][0]["volumeMounts"]}
    assert mounted[str(config.proxy_login_directory)]["secret"]["secretName"] == "hanse-proxy"
    for key, value in secret["stringData"].items():
        (tmp_path / key).write_text(value)
    assert config.model_copy(update={"proxy_login_directory": tmp_path}).proxy_with_login() == url


def test_another_password_replaces_the_pod_and_cannot_be_guessed_from_it() -> None:
    def mark(password: str, token: str) -> str:
        return edge_manifests.mark(
            invitation(proxy=f"me:{password}@proxy", token=token, is_member=True), "agent:1"
        )

    assert mark("old", TOKEN) == mark("old", TOKEN) != mark("new", TOKEN)
    assert mark("old", "") != mark("old", "")


def test_an_upgrade_does_not_take_the_old_pod_for_the_new_one() -> None:
    member = invitation(token="", is_member=True)
    old, again, new = (edge_manifests.read_mark(edge_manifests.agent(member, tag=tag)) for tag in "112")
    assert old == again != new
    assert edge_manifests.read_mark(edge_manifests.invitation_manifests(member)) == ""


@pytest.mark.parametrize(
    "hub, want",
    [
        ("172.30.0.10:30443", [["172.30.0.10/32", 30443]]),
        ("[2001:db8::1]:443", [["2001:db8::1/128", 443]]),
        ("hub.example.org:443", [[443], [53, 53], [5353, 5353]]),
        ("hub.example.org:8443", [[8443], [53, 53], [5353, 5353]]),
    ],
)
def test_the_agents_way_out(hub: str, want: list[list[Any]]) -> None:
    """The agent can reach the API server and the door. It can use DNS only if the hub's address is a name.

    The invitation contains the network policy for the door, so users who take the other manifests from Git
    also have it.
    """
    manifests = edge_manifests.agent(invitation(hub))
    door = find(edge_manifests.invitation_manifests(invitation(hub)), "NetworkPolicy", "hanse-agent-door")
    assert find(manifests, "NetworkPolicy", "hanse-agent-door") == door
    own = find(manifests, "NetworkPolicy", "hanse-agent")
    assert own["spec"]["podSelector"] == door["spec"]["podSelector"]
    assert _ways(own) == [[443, 6443, 16443]]
    assert _ways(door) == want


@pytest.mark.parametrize(
    "changes",
    [
        {"token": "hanse_abcdefgh." + "y" * 43},
        {"hub": "hub.example.org:8443"},
        {"ca_hash": "sha256:" + "b2" * 32},
        {"cluster": "geneva"},
    ],
)
def test_another_invitation_replaces_the_agents_pod(changes: dict[str, Any]) -> None:
    """Its template differs in a digest, so that no pod of an earlier attempt stays; the token is not told."""

    def template(invited: edge_manifests.Invitation) -> dict[str, Any]:
        pod_template = find(edge_manifests.agent(invited), "Deployment", "hanse-agent")["spec"]["template"]
        return dict(pod_template["metadata"])

    before, after = template(invitation()), template(invitation(**changes))
    assert template(invitation()) == before
    assert "hanse.dev/invitation" in before.pop("annotations")
    assert after.pop("annotations") != template(invitation())["annotations"]
    assert before == after
    assert "x" * 43 not in json.dumps(template(invitation()))


def _ways(policy: dict[str, Any]) -> list[list[Any]]:
    return [
        [
            *(to["ipBlock"]["cidr"] for to in rule.get("to", []) if "ipBlock" in to),
            *(port["port"] for port in rule["ports"]),
        ]
        for rule in policy["spec"]["egress"]
    ]


def test_images_are_the_releases_or_where_they_are_said_to_be() -> None:
    """`--registry` changes every image, including those in the agent's settings."""
    for registry, place in ((None, "registry.example/hanse"), ("localhost/hanse", "localhost/hanse")):
        manifests = edge_manifests.agent(invitation(), registry=registry)
        container = find(manifests, "Deployment", "hanse-agent")["spec"]["template"]["spec"]["containers"][0]
        environment = {entry["name"]: entry.get("value") for entry in container["env"]}
        assert container["image"].startswith(f"{place}/edge-agent:")
        assert environment["HANSE_AGENT_IMAGE"] == container["image"]
        assert environment["HANSE_CLIENT_IMAGE"].startswith(f"{place}/client:")


@pytest.mark.parametrize(
    "pinned, want",
    [
        ({"newTag": "0.1.0"}, ":0.1.0"),
        ({"digest": CA_HASH}, f"@{CA_HASH}"),
        ({"newTag": "0.1.0", "digest": CA_HASH}, f":0.1.0@{CA_HASH}"),
    ],
)
def test_a_release_may_name_its_images_by_digest(pinned: dict[str, str], want: str) -> None:
    """As kustomize has it, so that both ways to join run the same image."""
    entry = {"name": "hanse/client", "newName": "registry.example/hanse/client", **pinned}
    assert manifest_files.reference(entry, None) == f"registry.example/hanse/client{want}"
    assert manifest_files.reference(entry, "localhost/hanse") == f"localhost/hanse/client{want}"


def test_another_namespace() -> None:
    """With --namespace nothing is left in the usual one."""
    manifests = edge_manifests.agent(invitation(), namespace="learning")
    assert {m["metadata"].get("namespace", "learning") for m in manifests} == {"learning"}
    assert find(edge_manifests.setup(namespace="learning"), "Namespace", "learning")
    assert find(manifests, "RoleBinding", "hanse-agent")["subjects"][0]["namespace"] == "learning"


@pytest.mark.parametrize(
    "changes, want",
    [
        ({"hub": "hub.example.org"}, "want HOST:PORT"),
        ({"hub": "hub.example.org:0"}, "want HOST:PORT"),
        ({"ca_hash": "sha256:12"}, "want sha256: and 64 hexadecimal digits"),
        ({"token": TOKEN[:-1]}, "--token: not a join token, or not all of it"),
        ({"token": ""}, "--token: not a join token"),
        ({"cluster": "Zürich"}, "want 1 to 63 of a-z"),
        ({"labels": {"a b": "c"}}, "not a label"),
    ],
)
def test_what_cannot_be_an_invitation_is_refused(changes: dict[str, Any], want: str) -> None:
    """A mistyped word is named before anything is applied."""
    with pytest.raises(edge_manifests.InvalidInvitation, match=want):
        invitation(**changes)


def test_the_agent_leaves_a_lost_node_as_soon_as_its_clients() -> None:
    pod = find(edge_manifests.agent(invitation()), "Deployment", "hanse-agent")["spec"]["template"]["spec"]
    assert pod["tolerations"] == list(pods.leaving_lost_nodes([]))
    patient = {"key": "node.kubernetes.io/unreachable", "operator": "Exists"}
    assert pods.leaving_lost_nodes([patient]) == (patient, pod["tolerations"][1])
