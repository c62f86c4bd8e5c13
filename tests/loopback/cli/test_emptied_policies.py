"""What a real kubectl and API server make of a policy whose list has lost its last entry."""

import datetime as dt
import pathlib

import pytest

from edge_agent.agent.owner import owner_objects
from edge_agent.policy import combining, decision
from federation.kube import client
from tests.fakes import controlplane, kubectl, resources

pytestmark = pytest.mark.controlplane

POLICY = """\
apiVersion: hanse.dev/v1alpha1
kind: EdgePolicy
metadata: {name: owner}
spec:
  rules:
    - name: read
      datasets:
        - heart
      apps:
        digests:
          - sha256:DIGEST
""".replace("DIGEST", "9f" * 32)
NOW = dt.datetime(2026, 3, 3, tzinfo=dt.UTC)


def without(text: str) -> str:
    return "".join(line for line in POLICY.splitlines(keepends=True) if text not in line)


@pytest.mark.parametrize("verb", ["apply", "replace"])
async def test_a_list_without_entries_is_refused_or_allows_nothing(
    control_plane: controlplane.ControlPlane, api: client.Client, tmp_path: pathlib.Path, verb: str
) -> None:
    namespace = f"emptied-{verb}"
    await api.apply(resources.namespace(namespace))

    def send(text: str, verb: str = verb) -> str:
        (tmp_path / "policy.yaml").write_text(text)
        arguments = (verb, "-n", namespace, "-f", str(tmp_path / "policy.yaml"))
        return kubectl.run(*arguments, kubeconfig=control_plane.kubeconfig).stderr

    assert not send(POLICY, "apply" if verb == "apply" else "create")
    assert "give digests or signedBy" in send(without("sha256"))
    assert not send(without("- heart"))

    owned = owner_objects.read([], [await api.get("EdgePolicy", "owner", namespace)])
    request = decision.Request("hub", "north", "lab", "study", "stroke", "sha256:" + "9f" * 32, "")
    assert isinstance(combining.decide(request, owned.policies, NOW), decision.Refused)
    status = owner_objects.invalid_status(owned.invalid[0], owned, NOW).manifest()
    stored = await api.replace_status("EdgePolicy", "owner", namespace, status)
    assert "spec.rules[0].datasets: has no value" in stored["status"]["conditions"][0]["message"]


async def test_a_trainer_needs_named_apps_and_images(
    control_plane: controlplane.ControlPlane, api: client.Client, tmp_path: pathlib.Path
) -> None:
    await api.apply(resources.namespace("trainers"))

    def send(text: str) -> str:
        (tmp_path / "policy.yaml").write_text(f"{text}      privacy: {{trainer: Reviewed}}\n")
        arguments = ("apply", "-n", "trainers", "-f", str(tmp_path / "policy.yaml"))
        return kubectl.run(*arguments, kubeconfig=control_plane.kubeconfig).stderr

    assert not send(POLICY)
    assert "name them in apps.digests" in send(POLICY.partition("      apps:")[0])
    assert "name each image without *" in send(f"{POLICY}      images: ['*@sha256:*']\n")
