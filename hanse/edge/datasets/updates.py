"""Takes a handout's new file into a dataset and a rule that an earlier file has made. Pure.

An offered dataset has the earlier file's proposal in an annotation. Whatever differs from it is the owner's
choice and stays. The rest follows the new file, but no file changes `privacy` or removes an egress policy.
"""

from __future__ import annotations

import dataclasses
import difflib
import json
from collections.abc import Mapping
from typing import Any, Final

from federation.api import meta, policy
from federation.api.schemas import validation
from federation.api.text import yaml_text

ANNOTATION: Final = f"{meta.GROUP}/proposed"

_GITOPS_MARKS: Final = (
    "kustomize.toolkit.fluxcd.io/name",
    "helm.toolkit.fluxcd.io/name",
    "argocd.argoproj.io/tracking-id",
    "argocd.argoproj.io/instance",
    "meta.helm.sh/release-name",
)
_GITOPS_MANAGERS: Final = (
    "kustomize-controller",
    "helm-controller",
    "argocd-controller",
    "argocd-application-controller",
)
_NOT_FROM_FILES: Final = ("volume", "declare")

Object = dict[str, Any]


@dataclasses.dataclass(frozen=True)
class Update:
    """documents: the EdgeDataset and the EdgePolicy afterwards. difference: a unified diff of their specs."""

    documents: tuple[Object, Object]
    difference: tuple[str, ...]
    notes: tuple[str, ...]


def record(proposed: list[Object]) -> str:
    """Return the annotation for the manifests that a file proposes."""
    data, rules = (document["spec"] for document in proposed)
    data = {field: value for field, value in data.items() if field not in _NOT_FROM_FILES}
    return json.dumps([data, rules["rules"]], separators=(",", ":"))


def is_managed(document: Mapping[str, Any]) -> bool:
    """Whether a GitOps tool or Helm would undo a change."""
    metadata = document["metadata"]
    marks = {*(metadata.get("labels") or ()), *(metadata.get("annotations") or ())}
    managers = {entry.get("manager") for entry in metadata.get("managedFields") or ()}
    return bool(marks.intersection(_GITOPS_MARKS) or managers.intersection(_GITOPS_MANAGERS))


def plan(current: tuple[Object, Object], proposed: str, chosen: Mapping[str, Any]) -> Update:
    """Return the objects with a new proposal. Raises: ManifestError.

    proposed: from `record`. chosen: fields of the dataset that the owner sets now, with options.
    """
    data, owners_policy = current
    notes: list[str] = []
    new_data, new_rules = json.loads(proposed)
    earlier = (data["metadata"].get("annotations") or {}).get(ANNOTATION)
    if earlier is None:
        earlier = _guess_earlier(current, new_data, new_rules)
        notes.append(
            "the edge has no record of the earlier file, so it cannot tell whether you had lowered a limit "
            "or removed a column that this changes; if you had, set that again"
        )
    old_data, old_rules = json.loads(earlier)

    spec = _merge_spec(old_data, data["spec"], new_data, "the dataset", notes)
    for field, value in chosen.items():
        spec[field] = {**spec.get(field, {}), **value}
    rules = _merge_rules(old_rules, owners_policy["spec"]["rules"], new_rules, notes)

    owners_data = {field: value for field, value in data["spec"].items() if field not in _NOT_FROM_FILES}
    owners_data |= {field: spec[field] for field in chosen.keys() - {*_NOT_FROM_FILES}}
    by_name = (
        {rule["name"]: rule for rule in each}
        for each in (old_rules, owners_policy["spec"]["rules"], new_rules)
    )
    remembered = [_remember(old_data, owners_data, new_data), list((_remember(*by_name) or {}).values())]
    text = json.dumps(remembered, separators=(",", ":"))
    annotations = {**(data["metadata"].get("annotations") or {}), ANNOTATION: text}
    documents = (
        {**data, "metadata": {**data["metadata"], "annotations": annotations}, "spec": spec},
        {**owners_policy, "spec": {**owners_policy["spec"], "rules": rules}},
    )
    for document in documents:
        validation.parse(strip(document), "the updated manifests")
    before, after = (
        yaml_text.dump(
            {each["kind"]: json.loads(json.dumps(each["spec"], sort_keys=True))} for each in pair
        ).splitlines()
        for pair in (current, documents)
    )
    difference = difflib.unified_diff(before, after, "offered", "new", lineterm="")
    return Update(documents, tuple(difference), tuple(notes))


def strip(document: Mapping[str, Any]) -> Object:
    """Return an object as a repository has it, without what the cluster and the owner's decisions add."""
    metadata = {
        key: document["metadata"][key] for key in ("name", "namespace") if key in document["metadata"]
    }
    if proposed := (document["metadata"].get("annotations") or {}).get(ANNOTATION):
        metadata["annotations"] = {ANNOTATION: proposed}
    return {
        "apiVersion": meta.API_VERSION,
        "kind": document["kind"],
        "metadata": metadata,
        "spec": document["spec"],
    }


def _guess_earlier(current: tuple[Object, Object], new_data: Object, new_rules: list[Object]) -> str:
    """Without a record, only what every handout writes counts as the earlier file's."""
    data, rules = current[0]["spec"], current[1]["spec"]["rules"]
    old_data = (
        new_data | {"columns": {"allow": allowed}}
        if (allowed := data.get("columns", {}).get("allow"))
        else new_data
    )
    limits = {"arrays", "maximumArrayBytes", "maximumReplies", "metricNames", "eachRoundMetrics"}
    old_rules = []
    for rule in rules:
        if new := next((new for new in new_rules if new["name"] == rule["name"]), None):
            old = {key: value for key, value in new.items() if key not in ("trainings", "release")}
            old |= {key: rule[key] for key in ("trainings", "release") if key in rule}
            if "release" in old:
                old["release"] = {
                    key: value
                    for key, value in old["release"].items()
                    if key in limits or (key, value) == ("metrics", "EachRound")
                }
            old_rules.append(old)
    return json.dumps([old_data, old_rules])


def _merge_rules(
    old: list[Object], current: list[Object], new: list[Object], notes: list[str]
) -> list[Object]:
    """The owner's own rules stay, and a rule that the owner has removed does not return."""
    earlier, proposed = ({rule["name"]: rule for rule in rules} for rules in (old, new))
    merged = []
    for rule in current:
        name = rule["name"]
        if name in earlier and name in proposed:
            merged.append(
                _merge_spec(
                    earlier[name],
                    _with_removed_limits(earlier[name], rule),
                    proposed[name],
                    f"rule {name}",
                    notes,
                )
            )
        elif rule != earlier.get(name):
            merged.append(rule)
    known = earlier.keys() | {rule["name"] for rule in current}
    return merged + [rule for name, rule in proposed.items() if name not in known]


def _with_removed_limits(old: Object, rule: Object) -> Object:
    """Write out the default of each limit that the owner has removed. With `limitsFrom`, it would be open."""
    if "release" not in rule or "limitsFrom" in rule["release"]:
        return rule
    effective = policy.PolicyRule.model_validate(rule).manifest()["release"]
    removed = old.get("release", {}).keys() & effective.keys()
    if "eachRoundMetrics" in old.get("release", {}).keys() - rule["release"].keys():
        removed.add("metrics")
    return rule | {"release": {field: effective[field] for field in sorted(removed)} | rule["release"]}


def _merge_spec(old: Object, current: Object, new: Object, title: str, notes: list[str]) -> Object:
    if new.get("privacy") != old.get("privacy"):
        notes.append(f"the file proposes another privacy for {title}, which only you can change")
    fixed: Object = {field: current[field] for field in ("privacy", *_NOT_FROM_FILES) if field in current}
    if "release" in current and "release" not in new:
        notes.append(f"the file has no egress policy for {title}; yours stays, unless you remove it yourself")
        fixed["release"] = current["release"]
    old, new = ({field: value for field, value in spec.items() if field != "privacy"} for spec in (old, new))
    merged: Object = _merge(old, current, new, title, notes)
    return merged | fixed


def _merge(old: Any, current: Any, new: Any, path: str, notes: list[str]) -> Any:
    """Return a value after the update. None stands for an absent one."""
    if current in (old, new):
        return new
    if new == old:
        return current
    if isinstance(current, dict) and isinstance(old or {}, dict) and isinstance(new, dict):
        old = old or {}
        values = {
            key: _merge(old.get(key), current.get(key), new.get(key), f"{path}: {key}", notes)
            for key in current | new
        }
        return {key: value for key, value in values.items() if value is not None}
    if _are_names(old, current, new):
        added = [item for item in new if item not in old and item not in current]
        if not any("*" in item for item in added):  # a pattern could bring back what the owner has removed
            return [item for item in current if item in new or item not in old] + added
    notes.append(f"your own value stays in {path}")
    return current


def _are_names(*values: Any) -> bool:
    return all(isinstance(value, list) and all(isinstance(item, str) for item in value) for value in values)


def _remember(old: Any, current: Any, new: Any) -> Any:
    """Return the next record. Where the owner has chosen, it must differ from their choice, even if a file
    happens to agree with them for now.
    """
    if current == old:
        return new
    if isinstance(current, dict) and all(isinstance(value or {}, dict) for value in (old, new)):
        old, new = old or {}, new or {}
        values = {key: _remember(old.get(key), current.get(key), new.get(key)) for key in old | new}
        return {key: value for key, value in values.items() if value is not None}
    if _are_names(old, current, new):
        removed = [item for item in old if item not in current and item not in new]
        return [item for item in new if item in old or item not in current] + removed
    return old
