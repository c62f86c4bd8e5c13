"""The values of the Helm charts. values.yaml, values.schema.json and README.md are made from one schema."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from typing import Any

from federation.wire.bandwidth import rates

Schema = dict[str, Any]

_PORT = {"minimum": 1, "maximum": 65535}
_LABEL_VALUE = "^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$"


def schema(side: str, registry: str, deployment: dict[str, Any]) -> Schema:
    """Return the schema of the chart `hub` or `edge`, with defaults from its Deployment."""
    pod = deployment["spec"]["template"]
    containers = (*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"])
    own_labels = (*pod["metadata"]["labels"], "app.kubernetes.io/managed-by", "hanse.dev/leader")
    of_clients = {"env": _value("array", "Environment variables of clients, each with `name` and `value`.")}
    values = {
        "registry": _value("string", "Registry and path of the images.", default=registry, minLength=1),
        "tag": _value("string", "Tag of the images. Empty: the chart's version.", default=""),
        "namespace": _group(
            create=_value("boolean", "Include the namespace. Only for `helm template`.", default=False)
        ),
        "crds": _group(
            enabled=_value(
                "boolean", "Include the resource definitions. Uninstalling keeps them.", default=True
            )
        ),
        "commonLabels": _texts(
            "More labels for the chart's objects and pods.", own_labels, pattern=_LABEL_VALUE
        ),
        "podLabels": _texts("More labels for the pods.", own_labels, pattern=_LABEL_VALUE),
        "podAnnotations": _texts("More annotations for the pods.", pod["metadata"]["annotations"]),
        "pod": _group(
            affinity=_value("object", "Affinity of the pods."),
            hostAliases=_value("array", "Entries for the pods' /etc/hosts."),
            imagePullSecrets=_value("array", "Secrets for the registry, such as `[{name: login}]`."),
            nodeSelector=_value("object", "Labels of the nodes on which the pods may run."),
            priorityClassName=_value("string", "PriorityClass of the pods."),
            runtimeClassName=_value("string", "RuntimeClass of the pods."),
            tolerations=_value("array", "Taints that the pods tolerate."),
        ),
        "podDefaults": _group(
            labels=_texts(
                "Labels for every pod of Hanse, the chart's own included.", own_labels, pattern=_LABEL_VALUE
            ),
            annotations=_texts(
                "Annotations for every pod of Hanse, the chart's own included.",
                pod["metadata"]["annotations"],
            ),
            nodeSelector=_value("object", "Labels of the nodes for the pods that Hanse starts."),
            tolerations=_value("array", "Taints that the pods that Hanse starts tolerate."),
            priorityClassName=_value("string", "PriorityClass of the pods that Hanse starts."),
            resources=_value("object", "Their requests and limits, where a training or Hanse states none."),
            seLinuxOptions=_value(
                "object", "The SELinux `level` of every pod of Hanse, the chart's own included."
            ),
            **(of_clients if side == "edge" else {}),
        ),
        "resources": _group(**{container["name"]: _resources(container) for container in containers}),
    }
    if side == "hub":
        values |= _of_the_hub(deployment["spec"]["replicas"])
    else:
        values["bandwidth"] = _group(upload=_rate("to"), download=_rate("from"))
    values["global"] = _value("object", "Values of a parent chart. Not used.")
    return {"$schema": "http://json-schema.org/draft-07/schema#", **_group(**values)}


def _of_the_hub(replicas: int) -> dict[str, Schema]:
    return {
        "replicas": _value(
            "integer",
            "Replicas of the coordinator, with leader election. High availability and the "
            "PodDisruptionBudget need 2 or more.",
            default=replicas,
            minimum=0,
        ),
        "door": _group(
            type=_value(
                "string", "Type of the Service for edges.", enum=["ClusterIP", "NodePort", "LoadBalancer"]
            ),
            port=_value(
                "integer",
                "Port of the Service. Edges that have joined keep the old one.",
                default=443,
                **_PORT,
            ),
            nodePort=_value("integer", "Port on every node.", **_PORT),
            annotations=_texts("Annotations of the Service, such as those for a load balancer."),
            externalTrafficPolicy=_value(
                "string", "`Local` shows the edges' addresses.", enum=["Cluster", "Local"]
            ),
            healthCheckNodePort=_value("integer", "Port for the load balancer's health check."),
            loadBalancerClass=_value("string", "Implementation of the load balancer."),
            loadBalancerIP=_value("string", "Address of the load balancer."),
            loadBalancerSourceRanges=_value("array", "Networks that may connect.", items={"type": "string"}),
        ),
        "config": _value(
            "object",
            "Settings of docs/reference/settings.md. A change restarts the coordinators.",
            default={},
        ),
    }


def _rate(preposition: str) -> Schema:
    description = (
        f"Limit for all transfers {preposition} the hub together, from `100kbit` to `10Gbit`, or `none`."
    )
    return _value("string", description, pattern=rates.SCHEMA_PATTERN)


def _value(kind: str, description: str, **keywords: Any) -> Schema:
    return {"type": kind, "description": description, **keywords}


def _group(**values: Schema) -> Schema:
    return {"type": "object", "properties": values, "additionalProperties": False}


def _texts(description: str, own_keys: Iterable[str] = (), **keywords: Any) -> Schema:
    """own_keys: refused, because selectors and policies depend on their values."""
    text = {"type": "string", **keywords}
    return _value(
        "object",
        description,
        default={},
        additionalProperties=text,
        properties=dict.fromkeys(own_keys, False),
    )


def _resources(container: dict[str, Any]) -> Schema:
    quantities = {"type": "object", "additionalProperties": {"type": ["string", "number"]}}
    description = f"Requests and limits of the container `{container['name']}`."
    return _value("object", description, default=container["resources"]) | _group(
        requests=quantities, limits=quantities
    )


def defaults(group: Schema, indent: str = "") -> Iterator[str]:
    """Yield the lines of values.yaml. Values without a default are comments."""
    for name, value in group["properties"].items():
        if "description" not in value:
            has_defaults = any("default" in inner for inner in value["properties"].values())
            yield f"{indent}{name}:{'' if has_defaults else ' {}'}\n"
            yield from defaults(value, indent + "  ")
        elif "default" in value:
            yield f"{indent}# {value['description']}\n{indent}{name}: {json.dumps(value['default'])}\n"
        else:
            yield f"{indent}# {name} ({_kind(value)}): {value['description']}\n"


def table_rows(group: Schema, prefix: str = "") -> Iterator[str]:
    for name, value in group["properties"].items():
        if "description" in value:
            default = f"`{json.dumps(value['default'])}`" if "default" in value else ""
            yield f"| `{prefix}{name}` | {_kind(value)} | {default} | {value['description']} |\n"
        else:
            yield from table_rows(value, f"{prefix}{name}.")


def _kind(value: Schema) -> str:
    return ", ".join(value.get("enum") or [value["type"]])
