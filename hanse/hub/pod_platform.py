"""Reads what a pod that a command starts on the hub must know of that cluster."""

from __future__ import annotations

import json

from federation.kube import client, errors
from federation.runtime import pods
from hanse.session import kube_api


async def read(api: client.Client, hub_namespace: str) -> pods.Platform:
    return pods.Platform(
        assigns_users=await api.serves(pods.OPENSHIFT),
        image_pull_secrets=await _pull_secrets(api, hub_namespace),
    )


async def _pull_secrets(api: client.Client, hub_namespace: str) -> tuple[str, ...]:
    """Return none if the settings cannot be read. Most registries need none, and a failed pull is named."""
    try:
        config_map = await api.get("ConfigMap", kube_api.COORDINATOR, hub_namespace)
        return tuple(json.loads(config_map["data"]["config.json"])["kubernetes"]["image_pull_secrets"])
    except (errors.NotFound, errors.Forbidden, LookupError, TypeError, ValueError):
        return ()
