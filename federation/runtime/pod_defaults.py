"""What the owner of a cluster sets for every pod that Hanse starts there. Pure.

The settings are in the ConfigMap `hanse-pod-defaults`, in the namespace of the coordinator or the agent. A
hub sends none of this to an edge. `apply` is the one function that puts them into a pod, and it also fits the
pod to the LimitRanges of its namespace. `pod_environments` reads both from the API server.

The SELinux level is unset by default, because OpenShift assigns its own, and setting one can relabel an
owner's PVC.
"""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import math
import re
from collections.abc import Iterable, Mapping
from decimal import Decimal
from typing import Annotated, Any, Literal

import pydantic
from pydantic.alias_generators import to_camel

from federation.api import meta
from federation.runtime import interface

Object = dict[str, Any]

CONFIG_MAP = "hanse-pod-defaults"
KEY = "pods.yaml"

_COMPONENT = "app.kubernetes.io/component"
_RESERVED_KEYS = frozenset({_COMPONENT, "app.kubernetes.io/name", "app.kubernetes.io/managed-by"})
_RESERVED_DOMAINS = ("hanse.dev", "kueue.x-k8s.io")
"""NetworkPolicies, admission policies and queues select pods by these keys."""

_RESERVED_VARIABLES = frozenset(
    {"HOME", "HOST_IP", "POD_IP", "POD_NAME", "POD_NAMESPACE"}
    | {
        "RANK",
        "LOCAL_RANK",
        "WORLD_SIZE",
        "MASTER_ADDR",
        "MASTER_PORT",
        "GLOO_SOCKET_IFNAME",
        "NCCL_SOCKET_IFNAME",
    }
)

_APP_COMPONENTS = frozenset({"aggregator", "client", "model-server", "edge-model-server"})
"""These pods run an app. A training or an owner's rule sets their limits, so Hanse does not change those."""

_SELINUX_LEVEL = re.compile(r"s[0-9]{1,2}(:c[0-9]{1,4}([,.]c[0-9]{1,4}){0,31})?")

_RESOURCE_NAMES = ("cpu", "memory", "ephemeral-storage")


def _checked_amount(text: str) -> str:
    meta.quantity(text)
    return text


_Amount = Annotated[
    str,
    pydantic.BeforeValidator(lambda value: str(value) if isinstance(value, int | float) else value),
    pydantic.AfterValidator(_checked_amount),
]
_Amounts = dict[Literal["cpu", "memory", "ephemeral-storage"], _Amount]


class _Model(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(extra="forbid", frozen=True, alias_generator=to_camel)


class Toleration(_Model):
    """A toleration as in a pod's spec."""

    key: str | None = None
    operator: Literal["Equal", "Exists"] | None = None
    value: str | None = None
    effect: Literal["", "NoSchedule", "PreferNoSchedule", "NoExecute"] | None = None
    toleration_seconds: int | None = None

    @pydantic.model_validator(mode="after")
    def _check(self) -> Toleration:
        if self.operator == "Exists" and self.value:
            raise ValueError("with operator Exists a toleration has no value; leave one of the two out")
        if self.operator != "Exists" and not self.key:
            raise ValueError("name the taint's key; operator Exists without a key tolerates every taint")
        if self.toleration_seconds is not None and self.effect != "NoExecute":
            raise ValueError("tolerationSeconds needs the effect NoExecute")
        return self


class Resources(_Model):
    requests: _Amounts = pydantic.Field(default_factory=dict)
    limits: _Amounts = pydantic.Field(default_factory=dict)


class Variable(_Model):
    """An environment variable as in a container's spec. Apps can read it, so it cannot name a Secret."""

    name: Annotated[str, pydantic.Field(pattern=r"^[A-Za-z_][A-Za-z0-9_]*$")]
    value: str

    @pydantic.field_validator("name")
    @classmethod
    def _check_name(cls, name: str) -> str:
        if name in _RESERVED_VARIABLES or name.startswith("HANSE_"):
            raise ValueError(f"Hanse sets {name} itself; leave it out")
        return name


class SeLinuxOptions(_Model):
    """The SELinux level of all pods, so that one can read the files that another has written to a PVC."""

    level: str

    @pydantic.field_validator("level")
    @classmethod
    def _check_level(cls, level: str) -> str:
        if not _SELINUX_LEVEL.fullmatch(level):
            raise ValueError(f"{level!r} is not an SELinux level; write one such as s0:c123,c456")
        return level


class PodDefaults(_Model):
    """The content of the ConfigMap. What a pod has itself takes precedence."""

    labels: meta.Labels = pydantic.Field(default_factory=dict)
    annotations: dict[str, str] = pydantic.Field(default_factory=dict)
    node_selector: meta.Labels = pydantic.Field(default_factory=dict)
    tolerations: tuple[Toleration, ...] = ()
    priority_class_name: str = ""
    resources: Resources = Resources()
    env: tuple[Variable, ...] = ()
    """Only clients get these. They replace Hanse's defaults, such as the number of threads."""
    se_linux_options: SeLinuxOptions | None = None
    """Unset by default, because OpenShift assigns its own level, and a level can relabel an owner's PVC."""

    @pydantic.field_validator("labels", "annotations", "node_selector")
    @classmethod
    def _check_keys(cls, entries: dict[str, str], field: pydantic.ValidationInfo) -> dict[str, str]:
        for key in entries:
            if not meta.is_label(key, ""):
                raise ValueError(f"{key!r} is not a valid key")
            is_reserved = key in _RESERVED_KEYS or key.partition("/")[0].endswith(_RESERVED_DOMAINS)
            if is_reserved and field.field_name != "node_selector":
                raise ValueError(f"Hanse sets {key} itself; leave it out")
        return entries

    def filled(self, resources: interface.Resources) -> interface.Resources:
        """Return requests and limits with the defaults for what they leave out."""
        requests, limits = dict(resources.requests), dict(resources.limits)
        for name, amount in self.resources.requests.items():
            requests.setdefault(name, _least(amount, limits.get(name)))
        for name, amount in self.resources.limits.items():
            limits.setdefault(name, _most(amount, requests.get(name)))
        return interface.Resources(requests, limits)


@dataclasses.dataclass(frozen=True)
class Environment:
    """What a namespace asks of a pod. limit_ranges: the entries of `spec.limits` of its LimitRanges."""

    defaults: PodDefaults = dataclasses.field(default_factory=PodDefaults)
    limit_ranges: tuple[Mapping[str, Any], ...] = ()


def apply(pod: Mapping[str, Any], environment: Environment) -> Object:
    """Return a pod or a pod template with the owner's settings, fitted to the namespace's LimitRanges."""
    result, defaults = copy.deepcopy(dict(pod)), environment.defaults
    metadata, spec = result["metadata"], result["spec"]
    _add_missing(metadata, "labels", defaults.labels)
    _add_missing(metadata, "annotations", defaults.annotations)
    _add_missing(spec, "nodeSelector", defaults.node_selector)
    if defaults.tolerations:  # the first toleration for a taint counts, so the owner's come first
        added = [entry.model_dump(by_alias=True, exclude_none=True) for entry in defaults.tolerations]
        spec["tolerations"] = [
            *added,
            *(entry for entry in spec.get("tolerations", ()) if entry not in added),
        ]
    if defaults.priority_class_name:
        spec.setdefault("priorityClassName", defaults.priority_class_name)
    apply_selinux_level(spec, defaults)
    component = (metadata.get("labels") or {}).get(_COMPONENT)
    runs_app = component in _APP_COMPONENTS
    main = spec["containers"][0]
    if component == "client" and defaults.env:
        variables = {entry.name: entry.model_dump() for entry in defaults.env}
        remaining = [entry for entry in main.get("env", ()) if entry["name"] not in variables]
        main["env"] = [*remaining, *variables.values()]
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        stated = container.get("resources") or {}
        filled = defaults.filled(interface.Resources(stated.get("requests", {}), stated.get("limits", {})))
        requests, limits = dict(filled.requests), dict(filled.limits)
        # A pod's minimum is for the sum of its containers, so the main container alone meets it.
        types = ("Container", "Pod") if container is main else ("Container",)
        ranges = [entry for entry in environment.limit_ranges if entry.get("type") in types]
        for name in _RESOURCE_NAMES:
            _fit(name, requests, limits, ranges, may_change_limit=not (runs_app and container is main))
        container["resources"] = {**stated, "requests": requests, "limits": limits}
    return result


def apply_selinux_level(pod_spec: Object, defaults: PodDefaults) -> None:
    """Put the owner's SELinux level, if there is one, into the spec of a pod."""
    if defaults.se_linux_options is not None:
        context = pod_spec.get("securityContext") or {}
        options = {**defaults.se_linux_options.model_dump(), **context.get("seLinuxOptions", {})}
        pod_spec["securityContext"] = {**context, "seLinuxOptions": options}


def apply_to_template(manifest: Mapping[str, Any], environment: Environment) -> Object:
    """Return a Job or a Deployment whose pods have the owner's settings. It gets the labels itself too."""
    metadata = dict(manifest["metadata"])
    _add_missing(metadata, "labels", environment.defaults.labels)
    template = apply(manifest["spec"]["template"], environment)
    return {**manifest, "metadata": metadata, "spec": {**manifest["spec"], "template": template}}


def apply_to_deployments(manifests: Iterable[Object], environment: Environment) -> list[Object]:
    """Return the objects of a model server with the owner's settings."""
    return [
        apply_to_template(manifest, environment) if manifest["kind"] == "Deployment" else manifest
        for manifest in manifests
    ]


def _add_missing(parent: Object, field: str, entries: Mapping[str, str]) -> None:
    if entries:
        parent[field] = {**entries, **(parent.get(field) or {})}


def _fit(
    name: str,
    requests: dict[str, str],
    limits: dict[str, str],
    ranges: Iterable[Mapping[str, Any]],
    *,
    may_change_limit: bool,
) -> None:
    """Change one resource of a container as little as the LimitRanges allow.

    What an app asks for is never lowered. The API server then refuses the pod, and the status says why.
    """
    for entry in ranges:
        minimum, maximum, default_limit, ratio = (
            (entry.get(part) or {}).get(name) for part in ("min", "max", "default", "maxLimitRequestRatio")
        )
        if may_change_limit and name in limits:
            limits[name] = _least(_most(limits[name], minimum), maximum)
        if name not in requests:  # the API server then takes the limit, or the LimitRange's default
            continue
        if may_change_limit:
            requests[name] = _least(requests[name], maximum)
        requests[name] = _most(requests[name], _least(minimum, limits.get(name)) if minimum else None)
        if name not in limits and default_limit and _most(default_limit, requests[name]) != default_limit:
            limits[name] = requests[name]
        if ratio and (limit := limits.get(name, default_limit)):
            requests[name] = _most(requests[name], _divided(name, limit, ratio))


def _divided(name: str, limit: str, ratio: str) -> str | None:
    """Return the smallest request for a limit: in millicores, or in bytes."""
    with contextlib.suppress(ValueError, ArithmeticError):
        smallest = meta.quantity(limit) / meta.quantity(ratio)
        return f"{math.ceil(smallest * 1000)}m" if name == "cpu" else str(math.ceil(smallest))
    return None


def _most(amount: str, other: str | None) -> str:
    return other if other is not None and _difference(other, amount) > 0 else amount


def _least(amount: str, other: str | None) -> str:
    return other if other is not None and _difference(other, amount) < 0 else amount


def _difference(first: str, second: str) -> Decimal:
    """Return 0 for an invalid quantity, which the API server refuses with its own message."""
    try:
        return meta.quantity(first) - meta.quantity(second)
    except ValueError:
        return Decimal(0)
