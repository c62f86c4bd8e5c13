"""Reads the last lines that an edge has kept of its ended clients."""

from __future__ import annotations

import base64

from federation.kube import client
from federation.runtime import pods
from hanse.common.api_server import kube_api

_COMPONENT = "client-log"
LABEL = f"{pods.COMPONENT}={_COMPONENT}"


def is_log(secret: client.Object) -> bool:
    """Return whether a Secret holds a client's lines instead of credentials."""
    return (secret["metadata"].get("labels") or {}).get(pods.COMPONENT) == _COMPONENT


async def read(api: client.Client, namespace: str, labels: str = LABEL) -> dict[str, list[str]]:
    """Return the lines of each kept log with these labels, by its name. Raises: KubernetesError."""
    logs = {}
    for config_map in (await api.list("ConfigMap", namespace, labels=labels)).items:
        name = config_map["metadata"]["name"]
        if secret := await kube_api.absent_is_none(api.get("Secret", name, namespace)):
            logs[name] = base64.b64decode(secret["data"][pods.LOG_KEY]).decode(errors="replace").splitlines()
    return logs
