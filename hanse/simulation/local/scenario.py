"""Reads a simulation's directory: one training, its clusters, and the resources of each edge's owner.

    DIR/*.yaml               what `kubectl apply` accepts on the hub; the app may be a directory beside it
    DIR/edges/NAME/*.yaml    what it accepts on the edge cluster NAME (a kustomization is supported)

As for kubectl, a manifest's name may also end with .yml or .json.

`hanse simulate` uses the same manifests as real clusters. Only options change them. This module reads,
changes and writes manifests, and starts nothing.
"""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import json
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from coordinator.models import run_record
from federation.api import manifests, meta, sentences
from federation.api.cluster import EdgeCluster
from federation.api.dataset import EdgeDataset
from federation.api.errors import ManifestError
from federation.api.fields import client_settings
from federation.api.policy import MISSING_KNOWN_MEMBERS, Approval, EdgePolicy
from federation.api.schemas import validation
from federation.api.text import yaml_text
from federation.api.training import ConfigMapSource, FederatedTraining
from federation.apps import bundle
from federation.apps import config as app_config
from federation.apps.errors import AppError
from federation.system import durable
from hanse.apps import overrides
from hanse.apps.signatures import signature_files
from hanse.common.session.errors import SimulationError
from hanse.results import edge_reports
from hanse.simulation.local import original_files

EDGES = "edges"
MAXIMUM_EDGES = 1000
PARTITION_ID = "partition-id"
NUM_PARTITIONS = "num-partitions"
"""Flower's names for a simulated node's part of the data."""

EdgeResource = EdgeDataset | EdgePolicy | manifests.ConfigMap


@dataclasses.dataclass(frozen=True)
class Edge:
    """One edge cluster of the scenario, with its owner's resources.

    generated: the ConfigMaps that a kustomization has made of the user's files.
    is_copy: `--edges` has added it, with the data of another edge.
    dataset_files: the manifest of each EdgeDataset, by its name.
    """

    name: str
    resources: tuple[EdgeResource, ...]
    generated: tuple[manifests.Loaded, ...] = ()
    is_copy: bool = False
    dataset_files: Mapping[str, Path] = dataclasses.field(default_factory=dict, compare=False)
    notes: tuple[str, ...] = dataclasses.field(default=(), compare=False)

    @property
    def datasets(self) -> tuple[EdgeDataset, ...]:
        return tuple(resource for resource in self.resources if isinstance(resource, EdgeDataset))


@dataclasses.dataclass(frozen=True)
class Scenario:
    """Everything that a simulation runs. Relative paths in the manifests start at `directory`."""

    directory: Path
    training: FederatedTraining
    clusters: tuple[EdgeCluster, ...]
    edges: tuple[Edge, ...]
    config_maps: tuple[manifests.ConfigMap, ...] = ()
    notes: tuple[str, ...] = dataclasses.field(default=(), compare=False)
    """Sentences about the hub's manifests that the simulation does not use."""
    environment: Path | None = dataclasses.field(default=None, compare=False)
    """The app's packages and files, if it has a lock. See `federation.apps.environment`."""
    partition: Mapping[str, Any] = dataclasses.field(default_factory=dict, compare=False)
    """How its edges' data were divided, if Hanse did that. See `hanse.apps.partitions.recipes`."""
    frozen_app: Path | None = dataclasses.field(default=None, compare=False)
    """A copy of the app's files, which a sweep runs while the user may edit the original."""

    @property
    def title(self) -> str:
        """The training as namespace/name."""
        return f"{self.training.metadata.namespace}/{self.training.metadata.name}"

    @property
    def selected_edges(self) -> list[Edge]:
        """The edges that offer the training's dataset and match its selector."""
        spec, labels = self.training.spec, self._list_labels()
        return [
            edge
            for edge in self.edges
            if any(dataset.spec.name == spec.dataset for dataset in edge.datasets)
            and spec.clusters.selector.matches(labels[edge.name])
        ]

    def resolve_clients(self) -> dict[str, client_settings.Settings]:
        """Return the resources and ranks of each selected edge, as the hub will assign them."""
        resolver, labels = client_settings.Resolver(self.training.spec.client), self._list_labels()
        return {edge.name: resolver.match(labels[edge.name]) for edge in self.selected_edges}

    def list_edges_with_ranks(self) -> list[str]:
        return [name for name, settings in self.resolve_clients().items() if settings.processes > 1]

    def _list_labels(self) -> dict[str, dict[str, str]]:
        labels = {cluster.name: cluster.spec.labels for cluster in self.clusters}
        return {
            edge.name: {**labels.get(edge.name, {}), meta.CLUSTER_LABEL: edge.name} for edge in self.edges
        }

    @property
    def app_directory(self) -> Path | None:
        """The app's directory, if the training uses one."""
        path = self.training.spec.app.source.path
        return None if path is None else (self.directory / path).resolve()

    @property
    def code_directory(self) -> Path | None:
        """The directory that is packed and run."""
        return self.frozen_app or self.app_directory

    @property
    def data_directory(self) -> Path | None:
        """The directory in spec.server.data.path."""
        volume = self.training.spec.server.data
        return (self.directory / volume.path).resolve() if volume and volume.path else None


def read(directory: Path) -> Scenario:
    """Read a simulation's directory.

    Raises: SimulationError with one sentence; federation.api's ManifestError for an invalid manifest.
    """
    if not directory.is_dir():
        problem = "is not a directory" if directory.exists() else "no such directory"
        raise SimulationError(f"{directory}: {problem}; give one with the manifests of a simulation")
    loaded, notes = _manifests(directory)
    hub = [entry.resource for entry in loaded]
    trainings = [resource for resource in hub if isinstance(resource, FederatedTraining)]
    for resource in hub:
        if isinstance(resource, EdgeDataset | EdgePolicy):
            raise SimulationError(
                f"{directory}: {resource.kind} {resource.name} belongs to an edge; move it to {EDGES}/NAME/"
            )
    if len(trainings) != 1:
        training_names = " and ".join(training.name for training in trainings) or _why_none(directory, loaded)
        raise SimulationError(
            f"{directory}: a simulation runs exactly one FederatedTraining, found {training_names}"
        )
    edges = tuple(_edge(path) for path in _edge_directories(directory))
    clusters = tuple(resource for resource in hub if isinstance(resource, EdgeCluster))
    edge_names = {edge.name for edge in edges}
    for cluster in clusters:
        if cluster.name not in edge_names:
            raise SimulationError(
                f"{directory}: EdgeCluster {cluster.name} has no directory {EDGES}/{cluster.name}; "
                f"the edges are {', '.join(sorted(edge_names))}"
            )
    config_maps = tuple(resource for resource in hub if isinstance(resource, manifests.ConfigMap))
    return Scenario(directory, trainings[0], clusters, edges, config_maps, notes)


def _manifests(directory: Path) -> tuple[list[manifests.Loaded], tuple[str, ...]]:
    """Return the resources of the hub or an edge, and sentences about those that a simulation leaves out."""
    entries = manifests.survey_directory(directory)
    loaded = [entry for entry in entries if isinstance(entry, manifests.Loaded)]
    unused = [
        f"{entry.refusal.kind} {entry.refusal.name}"
        for entry in entries
        if isinstance(entry, manifests.Foreign)
    ]
    notes = manifests.about_unlisted(directory, loaded)
    if unused:
        notes.append(f"{directory}: a simulation does not use {sentences.listed(unused)}")
    return loaded, tuple(notes)


def _why_none(directory: Path, loaded: Sequence[manifests.Loaded]) -> str:
    """Return where a training was looked for."""
    if unlisted := manifests.about_unlisted(directory, loaded):
        return f"none; {unlisted[0]}"
    names = [file.name for file in manifests.manifest_files(directory)]
    return (
        f"none in {sentences.listed(names)}; as kubectl does, Hanse reads the directory's own files that "
        "end with .yaml, .yml or .json"
    )


def _edge_directories(directory: Path) -> list[Path]:
    parent = directory / EDGES
    directories = sorted(path for path in parent.iterdir() if path.is_dir()) if parent.is_dir() else []
    if not directories:
        raise SimulationError(
            f"{directory}: no edges; each needs a directory {EDGES}/NAME "
            "with its EdgeDatasets and EdgePolicies"
        )
    return directories


def _edge(path: Path) -> Edge:
    resources: list[EdgeResource] = []
    try:
        loaded, notes = _manifests(path)
    except ManifestError as error:
        # The sentence starts with the file's name, which is the same for all edges, so add the edge's
        # directory.
        text = str(error)
        raise SimulationError(text if str(path) in text else f"{EDGES}/{path.name}/{text}") from error
    for resource in (entry.resource for entry in loaded):
        if not isinstance(resource, EdgeDataset | EdgePolicy | manifests.ConfigMap):
            raise SimulationError(
                f"{path}: {resource.kind} {resource.name} belongs to the hub; move it up to {path.parents[1]}"
            )
        if isinstance(resource, EdgePolicy):
            notes += tuple(_describe_refusals(path.name, resource))
            resource = _with_automatic_default(resource)
        resources.append(resource)
    generated = tuple(entry for entry in loaded if entry.originals)
    files = {entry.resource.name: entry.file for entry in loaded if isinstance(entry.resource, EdgeDataset)}
    return Edge(path.name, tuple(resources), generated, dataset_files=files, notes=notes)


def _with_automatic_default(policy: EdgePolicy) -> EdgePolicy:
    """The user of a simulation owns its edges, so a rule waits for an approval only if it says so."""
    rules = tuple(
        rule.model_copy(update={"approval": Approval.AUTOMATIC}) if rule.omits_approval else rule
        for rule in policy.spec.rules
    )
    return policy.model_copy(update={"spec": policy.spec.model_copy(update={"rules": rules})})


def _describe_refusals(edge: str, policy: EdgePolicy) -> Iterator[str]:
    for rule in policy.spec.rules:
        if rule.omits_known_members:
            yield (
                f'a real edge would refuse the rule "{rule.name}" of {edge}, because '
                f"privacy.secureAggregation.knownMembers {MISSING_KNOWN_MEMBERS}"
            )


@contextlib.contextmanager
def unpacked(scenario: Scenario, place: Path) -> Iterator[Scenario]:
    """Yield the scenario with its app in a directory. An app from a ConfigMap is unpacked into `place`
    meanwhile.

    Raises: SimulationError if the ConfigMap is missing, contains no app, or contains another one than the
    pinned digest.
    """
    source = scenario.training.spec.app.source.config_map
    if source is None:
        yield scenario
        return
    with tempfile.TemporaryDirectory(prefix=".app-", dir=place) as directory:
        yield _unpacked(scenario, source, Path(directory))


def _unpacked(scenario: Scenario, source: ConfigMapSource, place: Path) -> Scenario:
    pinned = scenario.training.spec.app.digest
    title = f"{scenario.title}: spec.app.source.configMap: {source.name}"
    contents = [
        config_map.content(source.key)
        for config_map in scenario.config_maps
        if config_map.name == source.name
    ]
    if not contents or contents[0] is None:
        problem = (
            f"has no key {source.key}" if contents else f"is none of the manifests in {scenario.directory}"
        )
        raise SimulationError(f"{title} {problem}; `hanse app build` makes one of the app's directory")
    digest = bundle.digest(contents[0])
    if pinned and pinned != digest:
        raise SimulationError(
            f"{title} holds {digest}, and spec.app.digest pins {pinned}; correct one of them"
        )
    try:
        bundle.unpack(contents[0], place)
    except AppError as error:
        raise SimulationError(f"{title}: {error}") from error
    return with_app(scenario, place)


def with_app(scenario: Scenario, place: Path) -> Scenario:
    """Return the scenario whose app is in this directory."""
    document = scenario.training.manifest()
    document["spec"]["app"].pop("digest", None)  # packing it again may give another digest
    document["spec"]["app"]["source"] = {"path": str(place)}
    return dataclasses.replace(scenario, training=_training(document, str(scenario.directory)))


def _training(document: dict[str, Any], source: str) -> FederatedTraining:
    document.pop("status", None)
    training = validation.parse(document, source)
    assert isinstance(training, FederatedTraining)
    return training


# -- options -------------------------------------------------------------------------------------------------


def with_settings(scenario: Scenario, settings: Sequence[str]) -> Scenario:
    """Apply `--set` to the training. Raises: ManifestError."""
    return with_training(scenario, overrides.apply(scenario.training, settings)) if settings else scenario


def with_training(scenario: Scenario, training: FederatedTraining) -> Scenario:
    """Return the scenario with another training on the same clusters."""
    return dataclasses.replace(scenario, training=training)


def with_edges(scenario: Scenario, number: int) -> Scenario:
    """Return the scenario with `number` edges.

    For fewer edges, the first ones by name are used. For more, they are copied in turn as cleveland-2,
    cleveland-3 and so on. Datasets whose nodeConfig has partition-id and num-partitions are divided again
    among all edges.

    Raises: SimulationError if number is below 1 or above MAXIMUM_EDGES.
    """
    if not 1 <= number <= MAXIMUM_EDGES:
        raise SimulationError(f"--edges {number}: between 1 and {MAXIMUM_EDGES} edges can be simulated")
    originals = scenario.edges
    names = _names([edge.name for edge in originals], number)
    edges = [
        dataclasses.replace(
            originals[index % len(originals)],
            name=name,
            is_copy=index >= len(originals),
            resources=tuple(
                _partitioned(resource, index, number)
                for resource in originals[index % len(originals)].resources
            ),
        )
        for index, name in enumerate(names)
    ]
    clusters = [cluster for cluster in scenario.clusters if cluster.name in names]
    by_name = {cluster.name: cluster for cluster in scenario.clusters}
    for edge, original in zip(edges, (originals[i % len(originals)] for i in range(number)), strict=True):
        if edge.name != original.name and original.name in by_name:
            metadata = by_name[original.name].metadata.model_copy(update={"name": edge.name})
            clusters.append(by_name[original.name].model_copy(update={"metadata": metadata}))
    notes = (*scenario.notes, *_describe_left_out(originals[:number], originals[number:]))
    return dataclasses.replace(scenario, edges=tuple(edges), clusters=tuple(clusters), notes=notes)


def _describe_left_out(used: Sequence[Edge], unused: Sequence[Edge]) -> list[str]:
    """Return a note about edges whose own data no other edge has."""
    used_volumes = [dataset.spec.volume for edge in used for dataset in edge.datasets]
    names = [
        edge.name
        for edge in unused
        if edge.generated or any(dataset.spec.volume not in used_volumes for dataset in edge.datasets)
    ]
    return [f"--edges {len(used)} leaves out {sentences.listed(names)}, with their data"] if names else []


def _names(originals: list[str], number: int) -> list[str]:
    """Return the original names, then NAME-2, NAME-3, ... in turn, without names that are already used."""
    names = originals[:number]
    used_names = set(originals)
    for index in range(len(originals), number):
        original, copy_number = originals[index % len(originals)], index // len(originals) + 1
        while (name := f"{original}-{copy_number}") in used_names:
            copy_number += 1
        used_names.add(name)
        names.append(name)
    return names


def _partitioned(resource: EdgeResource, index: int, number: int) -> EdgeResource:
    if not isinstance(resource, EdgeDataset):
        return resource
    config = resource.spec.node_config
    if PARTITION_ID not in config or NUM_PARTITIONS not in config:
        return resource
    divided = {**config, PARTITION_ID: index, NUM_PARTITIONS: number}
    return resource.model_copy(update={"spec": resource.spec.model_copy(update={"node_config": divided})})


# -- writing -------------------------------------------------------------------------------------------------


def configuration(scenario: Scenario) -> dict[str, Any]:
    """Return what a run of the scenario consists of. See coordinator/models/run_record.py."""
    spec, directory = scenario.training.spec, scenario.code_directory
    run_config: Mapping[str, Any] = dict(spec.app.run_config)
    digest = ""
    if directory is not None:
        run_config = app_config.merge(app_config.load(directory).defaults, run_config)
        digest = bundle.pack(directory).digest
    return run_record.describe(spec, run_config, digest)


def write_hub(scenario: Scenario, path: Path) -> None:
    """Write the hub's manifests to one file. The app's path becomes absolute, because the file is
    elsewhere.
    """
    document = copy.deepcopy(scenario.training.manifest())
    if scenario.app_directory is not None and scenario.code_directory is not None:
        document["spec"]["app"]["source"]["path"] = str(scenario.code_directory)
        if paths := signature_files.of_app(scenario.app_directory):
            signature_files.attach(document["spec"], paths, bundle.pack(scenario.code_directory).digest)
    if scenario.data_directory is not None:
        document["spec"]["server"]["data"]["path"] = str(scenario.data_directory)
    _write(path, [document, *(cluster.manifest() for cluster in scenario.clusters)])


def write_edge(edge: Edge, directory: Path, *, is_pooled: bool = False) -> None:
    """Write an edge's manifests into its own directory. A pool gets JSON, because YAML is slow to read."""
    directory.mkdir(parents=True, mode=0o700)
    resources = [
        original_files.named_in(resource, edge.generated) if isinstance(resource, EdgeDataset) else resource
        for resource in edge.resources
    ]
    documents = [resource.manifest() for resource in resources]
    if is_pooled:
        durable.replace(directory / "resources.json", json.dumps(documents).encode(), 0o600, disposable=True)
    else:
        policies = [document for document in documents if document["kind"] == "EdgePolicy"]
        if others := [document for document in documents if document not in policies]:
            _write(directory / "resources.yaml", others)
        if policies:  # the owner's page changes them
            _write(directory / edge_reports.POLICIES_FILE, policies)


def _write(path: Path, documents: Iterable[Mapping[str, Any]]) -> None:
    path.touch(mode=0o600)
    path.write_text(yaml_text.dump(documents), encoding="utf-8")
