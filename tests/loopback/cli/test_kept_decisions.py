"""The admission policy that keeps an owner's decisions, with kubectl and a real API server."""

from __future__ import annotations

import json
import pathlib
from typing import Any

import pytest

from federation.api.owner_rules import approvals
from hanse.installation import edge_manifests
from tests.fakes import controlplane, kubectl, resources, waiting
from tests.fakes.terminal import Terminal

pytestmark = pytest.mark.controlplane

NAMESPACE, NEIGHBOUR = "deciding", "undecided"
INVITATION = edge_manifests.Invitation("hub.example:443", "", "sha256:" + "ab" * 32, "zurich", is_member=True)


def policy(name: str, *results: str, namespace: str = NAMESPACE, rule: str = "asks") -> dict[str, Any]:
    verdicts = [
        approvals.Verdict(
            terms=approvals.Terms(training=f"lab/{result.lower()}", dataset="heart"),
            result=result,
            at="2027-01-01T00:00:00Z",
        )
        for result in results
    ]
    annotations = {approvals.ANNOTATION: approvals.annotation_of(verdicts)} if results else {}
    metadata = {"name": name, "namespace": namespace, "annotations": annotations}
    spec = {"rules": [{"name": rule}]}
    return {"apiVersion": "hanse.dev/v1alpha1", "kind": "EdgePolicy", "metadata": metadata, "spec": spec}


@pytest.mark.promise(
    "No manifest overwrites an owner's decisions, and a rejection is deleted only on purpose"
)
def test_decisions_outlast_a_replaced_policy(
    control_plane: controlplane.ControlPlane, tmp_path: pathlib.Path
) -> None:
    cluster = Terminal(control_plane.kubeconfig)

    def refusal(*words: str, manifest: dict[str, Any] | None = None) -> str:
        if manifest is not None:
            (tmp_path / "policy.json").write_text(json.dumps(manifest))
            words += ("-f", str(tmp_path / "policy.json"))
        done = kubectl.run(*words, "-n", NAMESPACE, kubeconfig=control_plane.kubeconfig)
        return done.stderr if done.returncode else ""

    def decided(name: str) -> list[str]:
        annotations = cluster.get("EdgePolicy", name, NAMESPACE)["metadata"].get("annotations", {})
        return [
            verdict.result for verdict in approvals.verdicts_in(annotations.get(approvals.ANNOTATION, ""))
        ]

    manifests = edge_manifests.agent(INVITATION, namespace=NAMESPACE)
    rules, binding = (manifest for manifest in manifests if manifest["kind"] in edge_manifests.GUARD_KINDS)
    # Under another name it outlasts `hanse leave`, as a deleted one does for a moment.
    rules["metadata"]["name"] = binding["metadata"]["name"] = binding["spec"]["policyName"] = "lingering"
    cluster.put(*map(resources.namespace, (NAMESPACE, NEIGHBOUR)), policy("theirs", namespace=NEIGHBOUR))
    cluster.put(policy("approves", "Approved"), policy("purged", "Rejected"), policy("discarded", "Rejected"))
    cluster.do(lambda api: api.create(policy("mine", "Approved", "Rejected")))
    cluster.put(rules, binding)
    try:
        changed = policy("mine", rule="changed")
        waiting.until(lambda: "use kubectl apply" in refusal("replace", "--dry-run=server", manifest=changed))
        assert "would delete a rejection" in refusal("replace", "--force", manifest=changed)
        assert not refusal("apply", manifest=changed)
        assert not refusal("apply", "--server-side", "--field-manager=kustomize-controller", manifest=changed)
        assert decided("mine") == ["Approved", "Rejected"]

        assert cluster.hanse("approve", "lab/approved", "-n", NAMESPACE, "--withdraw").exit_code == 0
        exported_earlier = policy("mine", "Approved", "Rejected")
        assert "would overwrite" in refusal("apply", manifest=exported_earlier)
        assert decided("mine") == ["Rejected"]
        assert not refusal("annotate", "edgepolicy/mine", f"{approvals.ANNOTATION}-")
        assert not refusal("replace", manifest=changed), "nothing is left to lose"

        cluster.put(policy("approves", "Approved"))
        assert not refusal("delete", "edgepolicy/approves"), "an owner can always take back what is allowed"
        assert not refusal("annotate", "edgepolicy/discarded", "hanse.dev/may-delete=true")
        assert not refusal("replace", "--dry-run=server", manifest=policy("discarded"))
        assert not refusal("apply", manifest=policy("discarded", "Approved", "Rejected")), "a backup returns"
        assert not refusal("delete", "edgepolicy/discarded")
        purged = cluster.hanse("leave", "--purge", "--yes", "-n", NAMESPACE)
        assert "edgepolicy/purged" in purged.stdout, purged.output
    finally:
        for guard in (binding, rules):
            cluster.do(lambda api, kind=guard["kind"]: api.delete(kind, "lingering"))
        cluster.do(lambda api: api.delete("EdgePolicy", "theirs", NEIGHBOUR))
