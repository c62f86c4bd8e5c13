"""Validates manifests without Kubernetes: converts a document to a typed resource, using the CRD's schema and
rules.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import pydantic

from federation.api import meta, resources
from federation.api.errors import InvalidManifest, UnknownKind, Violation
from federation.api.schemas import checking, schema, stored_schemas
from federation.api.text import yaml_text

_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_APPLIED_NULL = "has no value in the applied manifest; give one or leave the field out, and apply it again"

# All fields of Kubernetes' ObjectMeta. meta.ObjectMeta keeps only some of them.
_TEXT: schema.Schema = {"type": "string", "maxLength": 262_144}
_TEXT_MAP: schema.Schema = {"type": "object", "additionalProperties": _TEXT}
_ANYTHING: schema.Schema = {"type": "array", "items": {"x-kubernetes-preserve-unknown-fields": True}}
_METADATA: schema.Schema = {
    "type": "object",
    "required": ["name"],
    "properties": {
        "namespace": {"type": "string", "maxLength": 63, "minLength": 1, "pattern": meta.LABEL_PATTERN},
        "labels": {
            "type": "object",
            "additionalProperties": {"type": "string", "maxLength": 63, "pattern": meta.LABEL_VALUE_PATTERN},
        },
        "annotations": _TEXT_MAP,
        "uid": _TEXT,
        "generation": {"type": "integer"},
        "resourceVersion": _TEXT,
        "creationTimestamp": {"type": "string", "format": "date-time"},
        "deletionTimestamp": {"type": "string", "format": "date-time"},
        "deletionGracePeriodSeconds": {"type": "integer"},
        "finalizers": {"type": "array", "items": _TEXT},
        "ownerReferences": _ANYTHING,
        "managedFields": _ANYTHING,
        "selfLink": _TEXT,
        "generateName": _TEXT,
    },
}


def parse(document: Mapping[str, Any], source: str) -> meta.Resource:
    """Return the document as a typed resource; fields that are not given have their defaults.

    `source` is the document's name in messages, usually its file. A namespaced resource without a namespace
    gets `default`, as with kubectl.

    Raises: UnknownKind; InvalidManifest with all violations.
    """
    kind, name = str(document.get("kind") or ""), name_of(document)
    resource = _resource(document, source, kind, name)
    full = _with_metadata(stored_schemas.by_kind()[kind])
    value = checking.with_defaults(full, document)
    typed = document.typed() if isinstance(document, yaml_text.Document) else None
    pruned = checking.pruned_nulls(full, document, _last_applied(document))
    violations = [Violation(path, _APPLIED_NULL) for path in pruned] or checking.violations(
        full, value, typed
    )
    metadata = value.get("metadata")
    if isinstance(metadata, Mapping) and not resource.INFO.namespaced and "namespace" in metadata:
        violations.append(Violation("metadata.namespace", f"must be left out; every {kind} is cluster-wide"))
    if violations:
        raise InvalidManifest(source, kind, name, violations)
    explicit = checking.without_defaults(value, document)
    if resource.INFO.namespaced:
        explicit["metadata"] = {"namespace": "default", **explicit["metadata"]}
    try:
        return resource.model_validate(explicit)
    except pydantic.ValidationError as error:  # the schema accepted something that the model rejects
        raise InvalidManifest(
            source,
            kind,
            name,
            [
                Violation(".".join(str(part) for part in fault["loc"]), fault["msg"])
                for fault in error.errors()
            ],
        ) from error


def _last_applied(document: Mapping[str, Any]) -> Any:
    """Return the manifest from which `kubectl apply` made the object; None if it did not."""
    try:
        return json.loads(document["metadata"]["annotations"][_LAST_APPLIED])
    except (LookupError, TypeError, ValueError, RecursionError):
        return None


def name_of(document: Mapping[str, Any]) -> str:
    """Return metadata.name for messages; empty if there is none."""
    metadata = document.get("metadata")
    name = metadata.get("name") if isinstance(metadata, Mapping) else None
    return name if isinstance(name, str) else ""


def metadata_schema(maximum_name_length: int, name_pattern: str) -> schema.Schema:
    """Return the schema of an object's metadata. A CRD does not contain it, because the API
    server knows it.
    """
    name = {"type": "string", "minLength": 1, "maxLength": maximum_name_length, "pattern": name_pattern}
    return {**_METADATA, "properties": {"name": name, **_METADATA["properties"]}}


def _resource(document: Mapping[str, Any], source: str, kind: str, name: str) -> type[meta.Resource]:
    version = document.get("apiVersion")
    expected = f"expected {', '.join(resources.KINDS)} of {meta.API_VERSION}, Namespace or ConfigMap of v1"
    if not kind:
        raise UnknownKind(
            source, "", name, "", f"is not a Kubernetes object, since it has no kind; {expected}"
        )
    if kind not in resources.KINDS:
        hint = checking.nearest(kind, resources.KINDS)
        raise UnknownKind(
            source, kind, name, "", f"is of a kind that Hanse does not read{hint or '; ' + expected}"
        )
    if version != meta.API_VERSION:
        was = checking.shown(version) if version is not None else "missing"
        raise UnknownKind(source, kind, name, "apiVersion", f"is {was}; expected {meta.API_VERSION}")
    return resources.KINDS[kind]


def _with_metadata(root: schema.Schema) -> schema.Schema:
    name = root["properties"]["metadata"]["properties"]["name"]
    metadata = metadata_schema(name["maxLength"], name["pattern"])
    required = ["apiVersion", "kind", "metadata", *root.get("required", ())]
    return {**root, "required": required, "properties": {**root["properties"], "metadata": metadata}}
