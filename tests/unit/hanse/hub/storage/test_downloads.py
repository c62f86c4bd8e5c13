"""Where the model of a training is stored, and the pod that reads it there."""

import pathlib

import pytest

from federation.kube import client
from hanse.hub import pod_platform
from hanse.hub.storage import downloads
from tests.fakes import api_server


def test_where_a_model_is() -> None:
    """A claim is read in the cluster, all else by its URL."""
    assert downloads.claim_of("pvc://models/a/b/7") == ("models", "/models/a/b/7")
    assert downloads.claim_of("s3://bucket/a/b/7") is None


@pytest.mark.parametrize(
    ("settings", "is_forbidden", "secrets"),
    [
        ('{"kubernetes": {"image_pull_secrets": ["login"]}}', False, [{"name": "login"}]),
        ('{"kubernetes": {"image_pull_secrets": ["login"]}}', True, []),
        ('{"kubernetes": {}}', False, []),
        ("no JSON", False, []),
    ],
)
async def test_the_reader_has_the_hubs_pull_secrets(
    tmp_path: pathlib.Path, settings: str, is_forbidden: bool, secrets: list
) -> None:
    metadata = {"name": "hanse-coordinator", "namespace": "hanse-system"}
    async with (
        api_server.ApiServer(tmp_path) as server,
        await client.Client.connect(server.kubeconfig) as api,
    ):
        await api.create(
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"config.json": settings}}
        )
        if is_forbidden:
            server.refuse("GET", "configmaps", 403)
        platform = await pod_platform.read(api, "hanse-system")
    assert downloads.reader("reader", "team", "models", "i", platform)["spec"]["imagePullSecrets"] == secrets
