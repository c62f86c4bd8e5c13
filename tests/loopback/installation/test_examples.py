"""The manifests in examples/: a real API server accepts each of them, and the index lists them all."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml

from federation.api.schemas import validation
from federation.kube import client

EXAMPLES = Path(__file__).parents[3] / "examples"
MANIFESTS = {path.name: path.read_text("utf-8") for path in sorted(EXAMPLES.glob("*.yaml"))}
HUB_KINDS = ("FederatedTraining", "ModelService", "ServiceAccount", "Role", "RoleBinding", "CronJob")


@pytest.mark.controlplane
@pytest.mark.parametrize("name", MANIFESTS)
async def test_the_server_accepts_the_example(api: client.Client, name: str) -> None:
    """The server checks fields strictly and evaluates the CRDs' rules. A dry run leaves nothing behind."""
    namespace = f"example-{name.removesuffix('.yaml')}"  # other tests share this server
    await api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    documents = list(yaml.safe_load_all(MANIFESTS[name]))
    assert documents

    for document in documents:
        assert document["metadata"]["namespace"] == (
            "cardiology" if document["kind"] in HUB_KINDS else "hanse"
        )
        if document["apiVersion"].startswith("hanse.dev/"):
            validation.parse(document, name)
        document["metadata"]["namespace"] = namespace
        applied = await api.apply(document, dry_run=True)
        assert applied.keys() >= document.keys()
        assert applied.get("spec", {}).keys() >= document.get("spec", {}).keys()


def test_the_nightly_example_has_the_cron_job_that_runs_on_clusters() -> None:
    """`tests/cluster/federation/test_nightly.py` runs the weekly one."""
    _, *nightly = yaml.safe_load_all(MANIFESTS["nightly-retraining.yaml"])
    weekly = (EXAMPLES.parent / "manifests/gitops/jobs/retrain-weekly.yaml").read_text("utf-8")
    assert nightly == list(yaml.safe_load_all(weekly.replace('"0 2 * * 0"', '"0 2 * * *"')))


def test_the_index_lists_every_example() -> None:
    listed = re.findall(r"\]\(([\w-]+\.yaml)\)", (EXAMPLES / "README.md").read_text("utf-8"))
    assert listed
    assert sorted(listed) == sorted(MANIFESTS)
