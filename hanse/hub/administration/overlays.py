"""Finds the settings of a Kustomize overlay that `hanse install` would drop.

Both apply with kubectl's field manager, so the API server removes what only the overlay had.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from federation.kube import client, stores
from hanse.hub.administration import hub_manifests
from hanse.installation import api_server_ports, applying

_KINDS = ("ConfigMap", "Deployment", "NetworkPolicy", "PodDisruptionBudget", "Service", "ServiceAccount")
"""Roles and admission policies are left out, because each version changes them."""
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


async def list_lost_settings(
    api: client.Client, registry: str, installed: hub_manifests.Installed
) -> list[str]:
    """Return the fields that an installation without options would remove or change, except the images."""
    if installed.deployment is None:
        return []
    template = installed.deployment["spec"]["template"]
    if hub_manifests.SETTINGS_ANNOTATION in (template["metadata"].get("annotations") or {}):
        return []  # `hanse install` was the last to apply it
    ports, lost = await api_server_ports.find(api), []
    for manifest in hub_manifests.programs(hub_manifests.Options(registry), installed):
        key = stores.key_of(manifest)
        live = await stores.find(api, *key) if key.kind in _KINDS else None
        if live is None:
            continue
        completed = await applying.as_owner_has_it(api, api_server_ports.allow(manifest, ports))
        applied = await api.apply(completed, dry_run=True, field_manager=applying.FIELD_MANAGER)
        paths = _compare(_select_settings(live), _select_settings(applied), "", installed.image)
        lost += [f"{key.kind} {key.name} {path}" for path in paths]
    return lost


def _select_settings(resource: client.Object) -> dict[str, Any]:
    settings = {name: value for name, value in resource.items() if name != "status"}
    settings["metadata"] = {name: resource["metadata"].get(name) or {} for name in ("labels", "annotations")}
    if text := (resource.get("data") or {}).get("config.json"):
        settings["data"] = resource["data"] | {"config.json": json.loads(text)}
    return settings


def _compare(before: Any, after: Any, path: str, image: str) -> Iterator[str]:
    """Yield the paths of the values that `after` lacks. It may have more, as a newer version does."""
    if isinstance(before, dict) and isinstance(after, dict):
        for name in sorted(before.keys() - {_LAST_APPLIED}):
            yield from _compare(before[name], after.get(name), f"{path}.{name}", image)
    elif isinstance(before, list) and isinstance(after, list):
        for index, item in enumerate(before):
            if all(any(_compare(item, candidate, path, image)) for candidate in after):
                name = item.get("name") if isinstance(item, dict) else None
                namesake = next(
                    (candidate for candidate in after if name and candidate.get("name") == name), None
                )
                yield from _compare(item, namesake, f"{path}[{name or index}]", image)
    elif before not in (after, image):
        yield path
