"""Reads what a pod that a command starts on the hub must know of that cluster."""

from __future__ import annotations

from federation.kube import client, errors
from federation.runtime import pods
from hanse.common.session.errors import Refused


async def read(api: client.Client, hub_namespace: str) -> pods.Platform:
    return pods.Platform(
        assigns_users=await api.serves(pods.OPENSHIFT),
        image_pull_secrets=await _pull_secrets(api, hub_namespace),
    )


async def _pull_secrets(api: client.Client, hub_namespace: str) -> tuple[str, ...]:
    """Return none if the settings cannot be read. Most registries need none, and a failed pull is named."""
    from hanse.hub import hub_settings  # commands that start no pod do not wait for the hub's modules

    try:
        settings = await hub_settings.read(api, hub_namespace)
        return tuple(hub_settings.kubernetes_setting(settings, "image_pull_secrets"))
    except (Refused, errors.Forbidden, AttributeError, TypeError):
        return ()
