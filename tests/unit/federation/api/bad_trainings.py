"""Trainings that validation must refuse."""

# ruff: noqa: E501 - each wanted sentence stands in one piece

from __future__ import annotations

import copy
from typing import Any


def with_field(document: dict[str, Any], path: str, value: Any) -> dict[str, Any]:
    """A copy with a field set; mappings on the way are made."""
    changed = copy.deepcopy(document)
    *above, last = path.split(".")
    node = changed
    for key in above:
        node = node.setdefault(key, {})
    node[last] = value
    return changed


def a_training(**changes: Any) -> dict[str, Any]:
    """The smallest training; `changes` are paths with __ for dots, below spec."""
    document: dict[str, Any] = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "FederatedTraining",
        "metadata": {"name": "hospitals"},
        "spec": {"app": {"source": {"path": "app"}}, "dataset": "heart-disease"},
    }
    for path, value in changes.items():
        document = with_field(document, "spec." + path.replace("__", "."), value)
    return document


def without(document: dict[str, Any], *path: str) -> dict[str, Any]:
    result = copy.deepcopy(document)
    node = result
    for part in path[:-1]:
        node = node[part]
    del node[path[-1]]
    return result


# ---- bad manifests: the exact sentence -----------------------------------------------------------------

BAD_TRAININGS = {
    "unknown field": (
        a_training(clusers={}), 'spec.clusers: unknown field; did you mean "clusters"?'),
    "unknown field of another case": (
        a_training(updatechecks={}), 'spec.updatechecks: unknown field; did you mean "updateChecks"?'),
    "unknown field without a near one": (
        a_training(frobnicate=1), "spec.frobnicate: unknown field"),
    "missing field": (
        without(a_training(), "spec", "dataset"), "spec.dataset: is required and missing"),
    "no value": (
        a_training(dataset=None), "spec.dataset: has no value; give one or leave the field out"),
    "below the range": (
        a_training(round__deadlineSeconds=0), "spec.round.deadlineSeconds: must be at least 1, not 0"),
    "above the range": (
        a_training(clusters__maximum=1001), "spec.clusters.maximum: must be at most 1000, not 1001"),
    "text for a number": (
        a_training(clusters__minimum="three"), 'spec.clusters.minimum: must be a whole number, not "three"'),
    "boolean for a number": (
        a_training(clusters__minimum=True), "spec.clusters.minimum: must be a whole number, not true"),
    "number for text": (
        a_training(round__minimumFraction=0.75),
        'spec.round.minimumFraction: must be text, not 0.75; write it in quotes: "0.75"'),
    "fraction above one": (
        a_training(round__minimumFraction="1.5"),
        'spec.round.minimumFraction: must be a decimal number from 0 to 1 such as "0.75", not "1.5"'),
    "line feed after a match": (
        a_training(round__minimumFraction="0.5\n"),
        'spec.round.minimumFraction: must be a decimal number from 0 to 1 such as "0.75", not "0.5\\n"'),
    "text for a boolean": (
        a_training(suspend="yes"), 'spec.suspend: must be true or false, not "yes"'),
    "no such value": (
        a_training(round__lateReplies="discard"),
        'spec.round.lateReplies: must be Discard or NextRound, not "discard"; did you mean "Discard"?'),
    "a list in the run config": (
        a_training(app__runConfig={"layers": [1, 2]}),
        "spec.app.runConfig.layers: must be text, a number, true or false, not a list"),
    "not a number in the run config": (
        a_training(app__runConfig={"rate": float("nan")}), "spec.app.runConfig.rate: must be a finite number"),
    "a mapping where a field with dots is due": (
        a_training(strategy={"name": "FedAvg", "rounds": 1, "parameters": {"a.b": {}}}),
        'spec.strategy.parameters["a.b"]: must be text, a number, true or false, not a mapping'),
    "a bad quantity": (
        a_training(client__resources__limits__memory="2GB"),
        'spec.client.resources.limits.memory: must be a quantity such as "500m", "2" or "4Gi", not "2GB"'),
    "a fractional quantity without quotes": (
        a_training(client__resources__limits__cpu=0.5),
        'spec.client.resources.limits.cpu: must be text or a whole number, not 0.5; write it in quotes: "0.5"'),
    "a bad digest": (
        a_training(app__digest="sha256:12"),
        'spec.app.digest: must be sha256: and 64 lower-case hexadecimal digits, not "sha256:12"'),
    "rule: two sources": (
        a_training(app__source__oci__reference="registry.example/app:1"),
        "spec.app.source: give exactly one of configMap, image, oci and path"),
    "rule: no source": (
        a_training(app__source={}), "spec.app.source: give exactly one of configMap, image, oci and path"),
    "rule: maximum below minimum": (
        a_training(clusters={"minimum": 3, "maximum": 2}),
        "spec.clusters.maximum: maximum must be at least minimum"),
    "rule: selector without values": (
        a_training(clusters__selector__matchExpressions=[{"key": "region", "operator": "In"}]),
        "spec.clusters.selector.matchExpressions[0].values: In and NotIn need values; Exists and DoesNotExist take none"),
    "rule: selector with values too many": (
        a_training(clusters__selector__matchExpressions=[{"key": "a", "operator": "Exists", "values": ["x"]}]),
        "spec.clusters.selector.matchExpressions[0].values: In and NotIn need values; Exists and DoesNotExist take none"),
    "rule: delta alone": (
        a_training(privacy__differentialPrivacy__delta="0.00001"),
        "spec.privacy.differentialPrivacy.delta: delta needs epsilon"),
    "rule: image without a ServerApp": (
        a_training(app__source={"image": {"clientApp": "hospitals.client:app"}}),
        "spec: an app in an image needs either app.source.image.serverApp or strategy, not both"),
    "a value twice in a set": (
        a_training(clusters__selector__matchExpressions=[{"key": "a", "operator": "In", "values": ["x", "x"]}]),
        'spec.clusters.selector.matchExpressions[0].values[1]: "x" is already in '
        "spec.clusters.selector.matchExpressions[0].values[0]"),
    "a name that is no label": (
        {**a_training(), "metadata": {"name": "Hospitals"}},
        "metadata.name: must be lower-case letters, digits and '-', beginning and ending with a letter or digit, "
        'not "Hospitals"'),
    "a name too long": (
        {**a_training(), "metadata": {"name": "h" * 53}}, "metadata.name: must have at most 52 characters, not 53"),
    "no name": (
        {**a_training(), "metadata": {}}, "metadata.name: is required and missing"),
    "no metadata": (
        without(a_training(), "metadata"), "metadata: is required and missing"),
    "metadata of another type": (
        {**a_training(), "metadata": "hospitals"}, 'metadata: must be a mapping, not "hospitals"'),
    "unknown metadata": (
        {**a_training(), "metadata": {"name": "a", "lables": {}}},
        'metadata.lables: unknown field; did you mean "labels"?'),
}  # fmt: skip
