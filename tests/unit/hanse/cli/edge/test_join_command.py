"""What `hanse join` prints."""

from __future__ import annotations

import json

import pytest
from typer import testing

from hanse.cli import root
from hanse.edge.membership import installed, joining
from hanse.installation import edge_manifests
from tests.fakes import fast_yaml
from tests.fakes.invitations import CA_HASH, TOKEN, invitation


def test_the_command_prints_manifests() -> None:
    """Without --apply the command writes YAML to standard output, and needs no cluster."""
    command = ["join", "hub.example.org:443", "--token", TOKEN, "--ca-hash", CA_HASH, "--name", "zurich"]
    full_result = testing.CliRunner().invoke(root.app, command)
    part = testing.CliRunner().invoke(root.app, [*command, "--label", "region=europe", "--only-invitation"])
    assert full_result.exit_code == part.exit_code == 0
    kinds = [manifest["kind"] for manifest in fast_yaml.load_all(full_result.stdout)]
    assert kinds[0] == "ServiceAccount"
    assert kinds[-3:] == ["Deployment", "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"]
    invitations = list(fast_yaml.load_all(part.stdout))
    assert [manifest["kind"] for manifest in invitations] == ["NetworkPolicy", "ConfigMap", "Secret"]
    assert json.loads(invitations[1]["data"]["config.json"])["labels"] == {"region": "europe"}


def test_deleting_what_the_command_prints_deletes_nothing_of_the_owners() -> None:
    """The namespace and the CRDs are printed separately, and the command prints how to apply them first."""
    command = ["join", "hub.example.org:443", "--token", TOKEN, "--ca-hash", CA_HASH, "--name", "zurich"]
    full_result = testing.CliRunner().invoke(root.app, [*command, "-n", "learning"])
    printed = {manifest["kind"] for manifest in fast_yaml.load_all(full_result.stdout)}
    assert not printed & {"Namespace", "CustomResourceDefinition", "PersistentVolumeClaim"}
    assert (
        "first run: hanse join --only-setup -n learning | kubectl apply --server-side -f -"
        in full_result.stderr
    )
    first = testing.CliRunner().invoke(root.app, ["join", "--only-setup", "-n", "learning"])
    assert first.exit_code == 0, first.output
    assert list(fast_yaml.load_all(first.stdout)) == edge_manifests.setup(namespace="learning")


def test_the_command_prints_json() -> None:
    """The same objects as one list, which kubectl takes, too."""
    command = ["join", "hub.example.org:443", "--token", TOKEN, "--ca-hash", CA_HASH, "--name", "zurich"]
    document = json.loads(testing.CliRunner().invoke(root.app, [*command, "-o", "json"]).stdout)
    assert (document["apiVersion"], document["kind"]) == ("v1", "List")
    assert document["items"] == edge_manifests.agent(invitation())


def test_the_command_refuses_in_one_sentence() -> None:
    """What is wrong comes on standard error, with exit code 2."""
    short = testing.CliRunner().invoke(root.app, ["join", "hub:443", "--name", "zurich"])
    assert (short.exit_code, short.stderr) == (
        2, "hanse: missing --token, --ca-hash; use the whole command that `hanse token create` prints\n",
    )  # fmt: skip
    result = testing.CliRunner().invoke(
        root.app, ["join", "hub", "--token", TOKEN, "--ca-hash", CA_HASH, "--name", "zurich"]
    )
    assert result.exit_code == 2
    assert result.stderr == "hanse: HUB 'hub': want HOST:PORT, such as hub.example.org:443\n"


@pytest.mark.parametrize(
    ("hub", "ca", "token", "has_joined", "asks"),
    [
        ("second.example:443", "b", TOKEN, True, True),
        ("first.example:443", "b", TOKEN, True, False),  # the hub has changed its CA
        ("moved.example:443", "a", TOKEN, True, False),
        ("moved.example:443", "b", "", True, False),  # only its own hub knows the edge's key
        ("second.example:443", "b", TOKEN, False, False),  # the first line had a slip
    ],
)
def test_only_the_line_of_another_hub_needs_a_confirmation(hub, ca, token, has_joined, asks) -> None:
    settings = {
        "enrollment_address": "first.example:443",
        "ca_pin": "sha256:" + "a" * 64,
        "cluster": "zurich",
    }
    installation = installed.Installed(settings, has_joined=has_joined)
    invitation = joining.invitation(joining.Request(hub, token, "sha256:" + ca * 64), installation)
    assert ("second agent" in joining.describe_change_of_hub(invitation, installation)) == asks
    assert (
        "another machine" in joining.describe_change_of_hub(invitation, installation, on_machine=True)
    ) == asks


def test_two_agents_share_only_the_binding_whose_parameters_have_no_namespace() -> None:
    first, second = (
        {
            item["metadata"]["name"]
            for item in edge_manifests.setup(namespace=name)
            if "Binding" in item["kind"]
        }
        for name in ("hanse", "hanse-second")
    )
    assert len(first) == len(second) == 3 and first & second == {"hanse-keep-agent"}
