"""Files that a node config names and the dataset's ConfigMap lacks. The manifest is wrong, not the app."""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Iterator, Sequence

from coordinator.models.training_status import Status
from federation.api import manifests, sentences
from federation.api.dataset import MOUNT_PATH_TEXT, EdgeDataset
from federation.api.statuses import reasons
from federation.api.text import saved_text, yaml_text
from hanse.simulation.local.scenario import Edge, Scenario


@dataclasses.dataclass(frozen=True)
class MissingFile:
    edge: str
    name: str
    location: str
    problem: str


def find(scenario: Scenario) -> Iterator[MissingFile]:
    for edge in scenario.edges:
        contents = {
            resource.name: resource
            for resource in edge.resources
            if isinstance(resource, manifests.ConfigMap)
        }
        for dataset in edge.datasets:
            volume = dataset.spec.volume.config_map
            content = contents.get(volume.name) if volume is not None else None
            for key, value in dataset.spec.node_config.items():
                start, _, name = str(value).partition(f"{MOUNT_PATH_TEXT}/")
                if content is not None and name and not start and content.content(name) is None:
                    file_names = ", ".join((*content.data, *content.binary_data)) or "no file"
                    problem = (
                        f"spec.nodeConfig.{key} of EdgeDataset {dataset.name} names {name}, and "
                        f"ConfigMap {content.name} has {file_names}"
                    )
                    yield MissingFile(edge.name, name, _location(scenario, edge, dataset, key), problem)


def _location(scenario: Scenario, edge: Edge, dataset: EdgeDataset, key: str) -> str:
    file = edge.dataset_files.get(dataset.name)
    if file is None:
        return edge.name
    source = os.path.relpath(file, scenario.directory)
    for document in yaml_text.documents(saved_text.decode_as_kubectl(file.read_bytes(), source), source):
        line = document.line("spec", "nodeConfig", key)
        if line and document.get("metadata", {}).get("name") == dataset.name:
            return f"{source}, line {line}"
    return source


def explained(status: Status, missing: Sequence[MissingFile]) -> Status:
    """Return the status with the lines to correct in place of each exception about a missing file."""
    reason = reasons.ClusterReason.CLIENT_APP_FAILED
    failed = {entry.name: entry.message or "" for entry in status.clusters if entry.reason == reason}
    messages: dict[str, str] = {}
    for file in missing:
        if f"/{file.name}" in failed.get(file.edge, "").partition("\n")[0]:
            locations = sorted({other.location for other in missing if other.problem == file.problem})
            messages.setdefault(file.edge, f"{sentences.listed(locations)}: {file.problem}")
    if not messages:
        return status
    clusters = tuple(
        entry.model_copy(update={"message": messages[entry.name]}) if entry.name in messages else entry
        for entry in status.clusters
    )
    conditions = list(status.conditions)
    for index, condition in enumerate(conditions):
        if condition.reason == reason and messages.keys() == failed.keys():
            sentence = condition.message.partition("\n")[0]
            message = "\n".join([sentence, *dict.fromkeys(messages.values())])
            conditions[index] = condition.model_copy(update={"message": message})
            if status.ending is not None:
                ending = status.ending.model_copy(update={"remedy": "correct the EdgeDataset"})
                status = status.model_copy(update={"ending": ending})
    return status.model_copy(update={"clusters": clusters, "conditions": tuple(conditions)})
