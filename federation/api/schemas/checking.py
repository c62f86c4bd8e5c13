"""Checks a value against a structural schema: fills in defaults and finds all violations.

It uses the schema that the API server gets (schema.py), in the same order: null values and defaults, then
structure, then CEL rules. Only the API server evaluates rules that compare with the earlier object.
"""

from __future__ import annotations

import copy
import difflib
import json
import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any

from federation.api import meta
from federation.api.errors import Violation
from federation.api.schemas import rules
from federation.api.schemas.schema import Schema
from federation.api.text.yaml_text import child_path as child_path

_TYPES: Mapping[str, tuple[str, tuple[type, ...]]] = {
    "object": ("a mapping", (Mapping,)),
    "array": ("a list", (list,)),
    "boolean": ("true or false", (bool,)),
    "integer": ("a whole number", (int,)),
    "number": ("a number", (int, float)),
    "string": ("text", (str,)),
    "int-or-string": ("text or a whole number", (str, int)),
    "scalar": ("text, a number, true or false", (str, bool, int, float)),
}


def with_defaults(schema: Schema, value: Any) -> Any:
    """Return a copy of `value` in which absent and null fields have their defaults, at every depth.

    A nullable field keeps its null, as in an API server. `violations` then reports it.

    Invariant: idempotent. Given fields never change, except that 3.0 becomes 3 where an integer is required.
    """
    if schema.get("type") == "object" and isinstance(value, Mapping):
        properties = schema.get("properties", {})
        result = {
            name: with_defaults(
                properties[name] if name in properties else schema.get("additionalProperties", {}), child
            )
            for name, child in value.items()
        }
        for name, child in properties.items():
            is_kept = name in result and child.get("nullable")
            if "default" in child and result.get(name) is None and not is_kept:
                result[name] = with_defaults(child, copy.deepcopy(child["default"]))
        return result
    if schema.get("type") == "array" and isinstance(value, list):
        return [with_defaults(schema.get("items", {}), item) for item in value]
    if schema.get("type") == "integer" and isinstance(value, float) and value.is_integer():
        return int(value)
    return value


def without_defaults(value: Any, original: Any) -> Any:
    """Return a copy of what `with_defaults` made of `original`, with the fields alone that are given
    there.
    """
    if isinstance(original, Mapping) and isinstance(value, Mapping):
        present = ((name, child) for name, child in value.items() if original.get(name) is not None)
        return {name: without_defaults(child, original[name]) for name, child in present}
    if isinstance(original, list) and isinstance(value, list):
        return [
            without_defaults(item, original_item) for item, original_item in zip(value, original, strict=True)
        ]
    return value


def violations(schema: Schema, value: Any, typed: Mapping[str, str] | None = None) -> list[Violation]:
    """Return everything that is wrong with `value` (defaults filled in), in document order.

    typed: numbers and booleans as the user wrote them, by path; see `yaml_text.Document`.

    An object's CEL rules are not evaluated if its structure is invalid, because they would report the same
    fault again.
    """
    return _check(schema, value, "", typed or {})


def pruned_nulls(schema: Schema, stored: Any, applied: Any, path: str = "") -> Iterator[str]:
    """Yield the paths of nullable fields that are null in a manifest, and absent or default in its object.

    `kubectl apply` removes each null before the API server sees it. So a list whose last entry was deleted
    becomes an absent list, which matches everything.
    """
    if isinstance(stored, Mapping) and isinstance(applied, Mapping):
        for name, child in schema.get("properties", {}).items():
            if applied.get(name) is not None:
                yield from pruned_nulls(child, stored.get(name), applied[name], child_path(path, name))
            elif name in applied and child.get("nullable"):
                default = child.get("default", ...)
                if stored.get(name, default) == default:
                    yield child_path(path, name)
    elif isinstance(stored, list) and isinstance(applied, list):
        # Someone may have added or removed entries since.
        keys = schema.get("x-kubernetes-list-map-keys")
        earlier = {_identity(item, keys) if keys else index: item for index, item in enumerate(applied)}
        for index, item in enumerate(stored):
            counterpart = earlier.get(_identity(item, keys) if keys else index)
            yield from pruned_nulls(schema.get("items", {}), item, counterpart, f"{path}[{index}]")


def nearest(name: str, choices: Iterable[str]) -> str:
    """Return `; did you mean "X"?` for the most similar known name; empty if none is similar."""
    choices = list(choices)
    folded = {candidate.lower(): candidate for candidate in choices}
    close = difflib.get_close_matches(name.lower(), folded, n=1, cutoff=0.6)
    return f'; did you mean "{folded[close[0]]}"?' if close else ""


def shown(value: Any) -> str:
    """Return a value for use in a sentence, shortened."""
    if isinstance(value, Mapping):
        return "a mapping"
    if isinstance(value, list):
        return "a list"
    text = json.dumps(value, ensure_ascii=False, default=str)
    return text if len(text) <= 80 else text[:76] + '..."'


def _check(schema: Schema, value: Any, path: str, typed: Mapping[str, str]) -> list[Violation]:
    if problem := _wrong_type(schema, value, typed.get(path)):
        return [Violation(path, problem)]
    problems = [Violation(path, message) for message in _wrong_value(schema, value)]
    if isinstance(value, Mapping):
        problems += _check_object(schema, value, path, typed)
    elif isinstance(value, list):
        problems += _check_list(schema, value, path, typed)
    if not problems:
        for rule in schema.get("x-kubernetes-validations", ()):
            if not rules.is_transition(rule["rule"]) and not rules.holds(rule["rule"], value):
                place = (path + rule.get("fieldPath", "")).removeprefix(".")
                problems.append(Violation(place, rule["message"]))
    return problems


def _check_object(
    schema: Schema, value: Mapping[str, Any], path: str, typed: Mapping[str, str]
) -> Iterator[Violation]:
    properties = schema.get("properties", {})
    for name, child in value.items():
        if name in properties:
            child_schema = properties[name]
        elif "additionalProperties" in schema:
            child_schema = schema["additionalProperties"]
        elif schema.get("x-kubernetes-preserve-unknown-fields"):
            continue
        else:
            hint = nearest(name, properties)
            if not hint and "matchLabels" in properties and isinstance(child, str):
                hint = f"; put labels under matchLabels: {{{name}: {child}}}"
            yield Violation(child_path(path, name), f"unknown field{hint}")
            continue
        yield from _check(child_schema, child, child_path(path, name), typed)
    for name in schema.get("required", ()):
        if name not in value:
            yield Violation(child_path(path, name), "is required and missing")


def _check_list(
    schema: Schema, value: Sequence[Any], path: str, typed: Mapping[str, str]
) -> Iterator[Violation]:
    kind = schema.get("x-kubernetes-list-type")
    keys = schema.get("x-kubernetes-list-map-keys", ())
    first_index: dict[Any, int] = {}
    for index, item in enumerate(value):
        item_path = f"{path}[{index}]"
        identity = _identity(item, keys) if kind in ("map", "set") else None
        yield from _check(schema.get("items", {}), item, item_path, typed)
        if identity is None:
            continue
        if identity in first_index:
            duplicate = (
                " and ".join(f"{key} {shown(item[key])}" for key in keys if key in item)
                if keys
                else shown(item)
            )
            yield Violation(item_path, f"{duplicate} is already in {path}[{first_index[identity]}]")
        first_index.setdefault(identity, index)


def _identity(item: Any, keys: Sequence[str]) -> str | None:
    if not keys:
        return json.dumps(item, sort_keys=True, default=str)
    if not isinstance(item, Mapping):
        return None
    return json.dumps([item.get(key) for key in keys], default=str)


def _wrong_type(schema: Schema, value: Any, as_typed: str | None) -> str | None:
    """Return what is wrong with the value's type, or None."""
    if value is None:
        return "has no value; give one or leave the field out"
    if isinstance(value, float) and not math.isfinite(value):
        return "must be a finite number"
    type_name = "int-or-string" if schema.get("x-kubernetes-int-or-string") else schema.get("type")
    if type_name is None and schema.get("maxProperties") != 0:  # otherwise it is meta.SCALAR_SCHEMA
        return None
    description, types = _TYPES[type_name or "scalar"]
    if bool in types if isinstance(value, bool) else isinstance(value, types):
        return None
    if str in types and isinstance(value, float if int in types else int | float):
        text = as_typed or json.dumps(value)
        return f'must be {description}, not {text}; write it in quotes: "{text}"'
    return f"must be {description}, not {shown(value)}"


def _wrong_value(schema: Schema, value: Any) -> list[str]:
    """Return what is wrong with a value of the correct type."""
    if "enum" in schema and value not in schema["enum"]:
        choices = schema["enum"]
        listed = ", ".join(choices[:-1]) + " or " + choices[-1] if len(choices) > 1 else str(choices[0])
        return [f"must be {listed}, not {shown(value)}{nearest(str(value), choices)}"]
    match value:
        case str():
            return _wrong_text(schema, value)
        case bool():
            return []
        case int() | float():
            return _wrong_number(schema, value)
        case list():
            return _wrong_size(schema, len(value), "Items", "items")
        case Mapping():
            return _wrong_size(schema, len(value), "Properties", "entries")
    return []


def _wrong_number(schema: Schema, value: float) -> list[str]:
    if value < schema.get("minimum", value):
        return [f"must be at least {schema['minimum']}, not {value}"]
    if value > schema.get("maximum", value):
        return [f"must be at most {schema['maximum']}, not {value}"]
    return _wrong_text(schema, str(value)) if "pattern" in schema else []


def _wrong_text(schema: Schema, value: str) -> list[str]:
    size = _wrong_size(schema, len(value), "Length", "characters")
    if size:
        return size
    pattern = schema.get("pattern")
    # In Go `$` matches only at the end of the text; in Python it also matches before a final newline.
    if pattern and not re.search(re.sub(r"\$$", r"\\Z", pattern), value):
        words = meta.PATTERN_WORDS.get(pattern)
        hint = meta.PATTERN_HINTS[pattern](value) if pattern in meta.PATTERN_HINTS else ""
        requirement = f"must be {words}" if words else f"must match {pattern}"
        return [f"{requirement}, not {shown(value)}{hint}"]
    if schema.get("format") == "date-time":
        try:
            aware = datetime.fromisoformat(value).tzinfo is not None
        except ValueError:
            aware = False
        return [] if aware else [f"must be a time such as 2026-01-31T12:00:00Z, not {shown(value)}"]
    return []


def _wrong_size(schema: Schema, size: int, keyword: str, unit: str) -> list[str]:
    least, most = schema.get(f"min{keyword}", 0), schema.get(f"max{keyword}", size)
    if size < least:
        return ["must not be empty" if size == 0 else f"must have at least {least} {unit}, not {size}"]
    if size > most:
        return [f"must have at most {most} {unit}, not {size}"]
    return []
