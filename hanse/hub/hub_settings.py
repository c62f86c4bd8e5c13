"""Reads the settings of an installed hub, of any release."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from coordinator.operator import config
from federation.kube import client, stores
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused


async def read(api: client.Client, namespace: str) -> dict[str, Any]:
    """Return a hub's config.json, of any release. Raises: Refused."""
    if (config_map := await stores.find(api, "ConfigMap", kube_api.COORDINATOR, namespace)) is None:
        raise Refused(
            f"there is no hub in namespace {namespace} here; choose it with --context, or install it"
        )
    try:
        return {**json.loads(config_map["data"]["config.json"])}
    except (KeyError, TypeError, ValueError) as error:
        raise Refused("the hub's config.json cannot be read; see `hanse doctor --cluster`") from error


def kubernetes_setting(settings: Mapping[str, Any], name: str) -> Any:
    return (settings.get("kubernetes") or {}).get(name, getattr(config.KubernetesConfig(), name))
