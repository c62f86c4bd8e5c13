"""Converts a model to a Kubernetes structural schema, without $ref and null, and with all bounds.

Descriptions are built from a field's sentence and from the schema itself (default, bounds, when it may
change), so they cannot become outdated. `Change.NEVER` becomes CEL transition rules. crds.py writes the
result into a CRD, and validation.py checks manifests against it.
"""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Mapping
from typing import Any

from federation.api import meta

Schema = dict[str, Any]

_KEPT = frozenset(
    {
        "type",
        "format",
        "description",
        "default",
        "enum",
        "properties",
        "required",
        "items",
        "minimum",
        "maximum",
        "minLength",
        "maxLength",
        "minItems",
        "maxItems",
        "minProperties",
        "maxProperties",
        "pattern",
        "additionalProperties",
        "x-kubernetes-int-or-string",
        "x-kubernetes-preserve-unknown-fields",
        "x-kubernetes-list-type",
        "x-kubernetes-list-map-keys",
        "x-kubernetes-validations",
    }
)
_WRITTEN_BY_HANSE = (meta.Change.BY_HUB, meta.Change.BY_AGENT, meta.Change.BY_HANSE)
_IMMUTABLE = (meta.Change.NEVER, meta.Change.UNTIL_STARTED, meta.Change.BUT_ROUNDS)
_DROPPED = frozenset(
    {"title", "const", "anyOf", "propertyNames", meta.DOC_TEXT, meta.DOC_CHANGE, meta.DOC_REFUSAL}
)


@functools.cache
def generate(resource: type[meta.Resource]) -> Schema:
    """Return a resource's structural schema as the API server gets it. Callers must not change it.

    Raises: ValueError if a model uses something that a structural schema cannot express.
    """
    raw = resource.model_json_schema(by_alias=True)
    properties: Schema = {
        "apiVersion": {"type": "string", "description": f"apiVersion is {meta.API_VERSION}."},
        "kind": {"type": "string", "description": f"kind is {resource.INFO.kind}."},
        "metadata": {
            "type": "object",
            "properties": {
                "name": {
                    "type": "string",
                    "maxLength": resource.INFO.maximum_name_length,
                    "pattern": meta.LABEL_PATTERN,
                }
            },
        },
    }
    for name in ("spec", "status"):
        required = name in raw.get("required", ())
        properties[name] = _property(
            name, raw["properties"][name], raw["$defs"], required, resource.INFO.kind
        )
    fields = properties["spec"]["properties"]
    for name in resource.PROTECTIONS:
        # Without its list of rules, a policy allows nothing.
        fields[name] = _keeping_nulls(fields[name], is_optional=fields[name]["type"] != "array")
    root: Schema = {
        "type": "object",
        "description": " ".join((resource.__doc__ or "").split()),
        "required": ["spec"] if "spec" in raw.get("required", ()) else [],
        "properties": properties,
    }
    if resource.CEL:
        root["x-kubernetes-validations"] = [rule.schema() for rule in resource.CEL]
    if not resource.CHANGEABLE_IF:
        return root
    return _unless(_with_exception(root, resource.CHANGEABLE_IN_WORDS), resource.CHANGEABLE_IF)


def _with_exception(node: Schema, condition: str) -> Schema:
    """Return the schema in which each immutable field's description says when it can be updated after all."""
    result = dict(node)
    if node.get("description", "").endswith(_IMMUTABLE):
        result["description"] = f"{node['description'].removesuffix('.')}, unless {condition}."
    if "items" in node:
        result["items"] = _with_exception(node["items"], condition)
    if "properties" in node:
        children = node["properties"].items()
        result["properties"] = {name: _with_exception(child, condition) for name, child in children}
    return result


def _keeping_nulls(node: Schema, *, is_optional: bool) -> Schema:
    """Return the schema in which optional fields are nullable at every depth. See `Resource.PROTECTIONS`."""
    result = {**node, "nullable": True} if is_optional else dict(node)
    if "items" in node:
        result["items"] = _keeping_nulls(node["items"], is_optional=False)
    if "properties" in node:
        result["properties"] = {
            name: _keeping_nulls(child, is_optional=name not in node.get("required", ()))
            for name, child in node["properties"].items()
        }
    return result


def _unless(root: Schema, condition: str) -> Schema:
    """Return the schema with transition rules that do not apply if the condition holds.

    Only a rule of the whole object can read the condition's fields, so all transition rules are moved there.
    """
    moved: list[dict[str, str]] = []
    lifted = _without_transitions(root, "", "", moved)
    rules = [
        rule | {"rule": f"({condition}) || ({rule['rule']})"} if _OLD.search(rule["rule"]) else rule
        for rule in (*lifted.get("x-kubernetes-validations", ()), *moved)
    ]
    return {**lifted, "x-kubernetes-validations": rules}


_OLD = re.compile(r"\boldSelf\b")
_EITHER = re.compile(r"\b(self|oldSelf)\b")


def _without_transitions(node: Schema, path: str, absent: str, moved: list[dict[str, str]]) -> Schema:
    """Return the schema of a field without its transition rules, and append these, for the whole object.

    Rules of the whole object, and of the entries of lists and maps, stay. path: of the field, such as
    `.spec.client`. absent: a condition that the field is missing before or after the change, ending in `||`;
    then the API server compares nothing.
    """
    result = dict(node)
    rules = node.get("x-kubernetes-validations", ())
    if path and rules:
        result["x-kubernetes-validations"] = [rule for rule in rules if not _OLD.search(rule["rule"])]
        if not result["x-kubernetes-validations"]:
            del result["x-kubernetes-validations"]
        moved += [
            {
                **rule,
                "rule": absent + _EITHER.sub(rf"\g<1>{path}", rule["rule"]),
                "fieldPath": path + rule.get("fieldPath", ""),
            }
            for rule in rules
            if _OLD.search(rule["rule"])
        ]
    children = {}
    for name, child in node.get("properties", {}).items():
        place, missing = f"{path}.{name}", absent
        if name not in node.get("required", ()) and "default" not in child:
            missing += f"!has(self{place}) || !has(oldSelf{place}) || "
        children[name] = _without_transitions(child, place, missing, moved)
    return {**result, "properties": children} if children else result


def _property(
    name: str, node: Mapping[str, Any], defs: Mapping[str, Any], required: bool, kind: str
) -> Schema:
    """Return the schema of one named field, beginning with its description."""
    schema = structural(node, defs, kind)
    text, change = node.get(meta.DOC_TEXT), node.get(meta.DOC_CHANGE)
    if text is None:
        raise ValueError(f"{kind}: field {name} has no documentation")
    facts = [] if change in _WRITTEN_BY_HANSE else describe_constraints(schema, is_required=required)
    return {
        "description": " ".join([f"{name} {text}", *describe_choices(schema), *facts, str(change)]),
        **schema,
    }


def describe_choices(schema: Mapping[str, Any]) -> list[str]:
    return [f"Possible values: {', '.join(schema['enum'])}."] if "enum" in schema else []


def describe_constraints(schema: Mapping[str, Any], *, is_required: bool) -> list[str]:
    """Return one sentence for the default and for each bound.

    Nothing is said about an optional field without a default in its schema, because Hanse may apply one that
    the field's own text describes.
    """
    sentences = []
    if is_required:
        sentences.append("Required.")
    elif "default" in schema and schema.get("type") != "object":
        sentences.append(f"Defaults to {json.dumps(schema['default'])}.")
    if "minimum" in schema and schema.get("maximum", 2**62) < 2**62:
        sentences.append(f"Must be between {schema['minimum']} and {schema['maximum']}.")
    if "maxLength" in schema and "enum" not in schema:
        sentences.append(f"Limited to {schema['maxLength']} characters.")
    if "maxItems" in schema:
        sentences.append(f"Limited to {schema['maxItems']} items.")
    if schema.get("type") == "object" and "maxProperties" in schema:
        sentences.append(f"Limited to {schema['maxProperties']} entries.")
    return sentences


def structural(node: Mapping[str, Any], defs: Mapping[str, Any], kind: str) -> Schema:
    """Return `node` without references, null, and keywords that Kubernetes does not support."""
    node = _resolved(node, defs)
    if node.get("x-kubernetes-int-or-string"):
        fields = {key: value for key, value in node.items() if key in _KEPT or key == "anyOf"}
        return {key: value for key, value in fields.items() if (key, value) != ("default", None)}
    unknown = set(node) - _KEPT - _DROPPED
    if unknown or (node.get("anyOf") is not None):
        raise ValueError(f"{kind}: a structural schema cannot say {sorted(unknown) or 'anyOf'}")
    result = {key: value for key, value in node.items() if key in _KEPT and key != "description"}
    if "const" in node:
        result["enum"] = [node["const"]]
    if result.get("default", ...) is None:
        del result["default"]
    if node.get("additionalProperties") is False:
        del result["additionalProperties"]
    elif isinstance(node.get("additionalProperties"), Mapping):
        result["additionalProperties"] = structural(node["additionalProperties"], defs, kind)
    if result.get("type") == "array" and result.get("default") == []:
        del result["default"]
    if result.get("type") == "integer":
        result["format"] = "int32" if result.get("maximum", 2**63) < 2**31 else "int64"
    if "items" in node:
        result["items"] = structural(node["items"], defs, kind)
    if "properties" in node:
        required = set(node.get("required", ()))
        result["properties"] = {
            name: _property(name, child, defs, name in required, kind)
            for name, child in node["properties"].items()
        }
        if "default" in result:
            # The default is written out, because an API server checks it against the object's rules before it
            # fills in the defaults of the fields.
            children = result["properties"].items()
            result["default"] = {name: child["default"] for name, child in children if "default" in child}
        rules = [
            *result.get("x-kubernetes-validations", ()),
            *_unchangeable(node, result["properties"], kind),
        ]
        if rules:
            result["x-kubernetes-validations"] = rules
    return result


def _resolved(node: Mapping[str, Any], defs: Mapping[str, Any]) -> dict[str, Any]:
    """Return the node with its reference resolved and `anyOf: [X, null]` reduced to X. Keywords beside them
    take precedence.
    """
    siblings = dict(node)
    if "$ref" in siblings:
        target = defs[siblings.pop("$ref").removeprefix("#/$defs/")]
        return {**_resolved(target, defs), **siblings}
    branches = siblings.get("anyOf", [])
    if {"type": "null"} in branches and len(branches) == 2:
        del siblings["anyOf"]
        branch = next(branch for branch in branches if branch != {"type": "null"})
        return {**_resolved(branch, defs), **siblings}
    return siblings


def _unchangeable(
    node: Mapping[str, Any], properties: Mapping[str, Schema], kind: str
) -> list[dict[str, str]]:
    """Return transition rules for immutable fields. Each rule is on the outermost object that can change.

    If all fields of an object are `NEVER`, so is the field that contains the object, and only that field
    needs a rule. For fields that CEL cannot read the rule is in `Resource.ADMISSION`.
    """
    fields = node["properties"]
    if all(child.get(meta.DOC_CHANGE) == meta.Change.NEVER for child in fields.values()):
        return []
    required = set(node.get("required", ()))
    rules = []
    for name, child in fields.items():
        if child.get(meta.DOC_CHANGE) != meta.Change.NEVER or not _is_seen(properties[name]):
            continue
        same = f"self.{name} == oldSelf.{name}"
        if name not in required and "default" not in properties[name]:
            same = f"has(self.{name}) == has(oldSelf.{name}) && (!has(self.{name}) || {same})"
        message = (
            child.get(meta.DOC_REFUSAL)
            or f"{name} cannot change after creation; create another {kind} instead"
        )
        rules.append(meta.Rule(same, message, f".{name}").schema())
    return rules


def _is_seen(schema: Schema) -> bool:
    """Return whether CEL in a CRD can read such a field. It cannot read a map of values without a declared
    type.
    """
    values = schema.get("additionalProperties")
    return values is None or "type" in values or "x-kubernetes-int-or-string" in values
