"""Reads what a cluster's owner and a namespace ask of pods; `pod_defaults.apply` puts it into a pod."""

from __future__ import annotations

import contextlib

import pydantic
import yaml

from federation.api.text import yaml_text
from federation.kube import client, errors, stores
from federation.runtime import pod_defaults


class InvalidDefaults(errors.KubernetesError):
    """The owner's ConfigMap cannot be read. No pod starts until it is corrected."""


async def read(api: stores.Store, home_namespace: str, namespace: str) -> pod_defaults.Environment:
    """Return the environment of a pod in a namespace. Raises: KubernetesError.

    home_namespace: that of the coordinator or the agent; empty if there is none.
    """
    limit_ranges: list[client.Object] = []
    with contextlib.suppress(errors.Forbidden):  # a user's own role may not allow it
        for limit_range in (await api.list("LimitRange", namespace)).items:
            limit_ranges += limit_range["spec"].get("limits") or ()
    return pod_defaults.Environment(await read_defaults(api, home_namespace), tuple(limit_ranges))


async def read_defaults(api: stores.Store, home_namespace: str) -> pod_defaults.PodDefaults:
    """Return the owner's settings. Raises: KubernetesError."""
    data: dict[str, str] = {}
    if home_namespace:
        with contextlib.suppress(errors.NotFound, errors.Forbidden):
            data = (await api.get("ConfigMap", pod_defaults.CONFIG_MAP, home_namespace)).get("data") or {}
    place = f"ConfigMap {home_namespace}/{pod_defaults.CONFIG_MAP}"
    if data and pod_defaults.KEY not in data:
        raise InvalidDefaults(
            f"{place} has no key {pod_defaults.KEY}; the cluster's owner must rename its key"
        )
    try:
        return pod_defaults.PodDefaults.model_validate(yaml_text.value(data.get(pod_defaults.KEY, "")) or {})
    except pydantic.ValidationError as error:
        fault = error.errors()[0]
        path = ".".join(map(str, fault["loc"])) or pod_defaults.KEY
        cause = f"{path}: {fault['msg'].removeprefix('Value error, ')}"
    except (yaml.YAMLError, ValueError) as error:
        cause = " ".join(str(error).split())
    raise InvalidDefaults(f"{place} is invalid ({cause}); the cluster's owner must correct it")
