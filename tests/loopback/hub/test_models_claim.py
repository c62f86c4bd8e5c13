"""The policy that guards a namespace's PVC with its models, on a real API server."""

from pathlib import Path

import pytest
import yaml

from federation.kube import errors
from tests.fakes import kubernetes_edge, resources, waiting

pytestmark = pytest.mark.controlplane
cluster = kubernetes_edge.cluster

ADMISSION = Path(__file__).parents[3] / "manifests/hub/base/admission.yaml"
KIND, NAME = "PersistentVolumeClaim", "hanse-models"


@pytest.mark.promise("The PVC with a team's models is deleted only on purpose, or with its namespace")
async def test_the_claim_is_guarded(cluster: kubernetes_edge.Cluster) -> None:
    api, namespace = cluster.api, f"{cluster.namespace}-team"

    async def refusal(name: str) -> str:
        path = (await api.kind(KIND)).path(namespace, name)
        body = {"kind": "DeleteOptions", "apiVersion": "v1", "dryRun": ["All"]}
        try:
            async with api.http.answer("DELETE", path, body=body, action="delete", verb="delete"):
                return ""
        except errors.Forbidden as error:
            return str(error)

    async def is_unguarded() -> bool:
        return not await refusal(NAME)

    async def annotate(value: str | None) -> None:
        await api.patch(KIND, NAME, namespace, {"metadata": {"annotations": {"hanse.dev/may-delete": value}}})

    await api.create(resources.namespace(namespace))
    for name in (NAME, "own"):
        await api.create(resources.claim(name, namespace))
        await api.patch(KIND, name, namespace, {"spec": {"volumeName": f"{namespace}-{name}"}})
    documents = yaml.safe_load_all(ADMISSION.read_text())
    guards = [entry for entry in documents if entry["metadata"]["name"] == "hanse-keep-models"]
    for guard in guards:
        await api.apply(guard)
    try:
        step = f"kubectl -n {namespace} annotate pvc hanse-models hanse.dev/may-delete=true"
        assert step in await waiting.until_answer(lambda: refusal(NAME))
        assert await refusal("") and not await refusal("own")
        await annotate("true")
        assert await is_unguarded()
        await annotate(None)
        assert not await is_unguarded()
        await api.delete("Namespace", namespace)
        await waiting.until_answer(is_unguarded)
    finally:
        for guard in guards:
            await api.delete(guard["kind"], "hanse-keep-models")
