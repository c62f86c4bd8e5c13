"""Finds out what has changed since a simulation ended early: the app, the training, or an edge's data.

A fingerprint has a digest for each input, by a name for users. It does not depend on where the files are.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import itertools
import json
import os
from collections.abc import Callable, Container, Iterator, Mapping
from pathlib import Path
from typing import Any

from federation.api import manifests
from federation.apps import bundle, owner_settings
from hanse.results import earlier_runs, outcomes
from hanse.simulation.local import dataset_writes, scenario

MAXIMUM_FILES = 10_000
"""How many files of a dataset are compared."""

READ_BYTES = 64 * 1024 * 1024
"""How much of a dataset is read. Further files are compared by size and time of modification."""

REPORTED_WRITES = 20
"""How many of the files that an app has written into one dataset a report lists."""

DATA_FILE = "data-digests.json"
"""Among a run's results: for each edge, the digest of its dataset's files at the run's end."""

_Contents = list[tuple[str, object]]
"""The name of each file, with its digest or else its size and time."""

_MAY_CHANGE = (
    "spec.app.source",  # the app's files are compared
    "spec.client.onStateLoss",
    "spec.clusters.minimum",
    "spec.model.from",  # the journal has a copy
    "spec.model.keepRounds",
    "spec.round.deadlineSeconds",
    "spec.round.minimumFraction",
    "spec.server.onDivergence",
    "spec.signatures",
    "spec.tracking",
)


def app_files(plan: scenario.Scenario) -> dict[str, bytes]:
    """Return the files that are packed; none for an installed app. Raises: AppError."""
    return {} if plan.code_directory is None else bundle.read(bundle.pack(plan.code_directory).data)


def list_dataset_directories(plan: scenario.Scenario) -> dict[str, Path]:
    """Return the directory of the training's dataset at each edge that has it on this machine."""
    return {
        edge.name: Path(dataset.spec.volume.host_path.path)
        for edge in plan.edges
        for dataset in edge.datasets
        if dataset.spec.name == plan.training.spec.dataset and dataset.spec.volume.host_path is not None
    }


def list_dataset_writes(plan: scenario.Scenario) -> dict[str, list[str]]:
    """Return `datasetWrites` of a run's report."""
    list_once = functools.cache(dataset_writes.list_written)
    directories = list_dataset_directories(plan).items()
    return {edge: names[:REPORTED_WRITES] for edge, path in directories if (names := list_once(path))}


def compute(
    plan: scenario.Scenario,
    packed: Mapping[str, bytes],
    data_files: Mapping[Path, Container[str]] | None = None,
) -> dict[str, str]:
    """Return the fingerprint of a scenario. Files that an app has added to a dataset are not part of it.

    Args:
        plan: The scenario.
        packed: See `app_files`.
        data_files: While the app runs, the result of `dataset_writes.begin`.
    """
    digests = {
        f"{name} of the app": hashlib.sha256(content).hexdigest()
        for name, content in packed.items()
        if not name.startswith(".")  # the bundle's own list of files
    }
    digests["the name of the training"] = _digest(plan.title)
    for path, value in _fields("spec", plan.training.manifest(defaults=False)["spec"]):
        if not path.startswith(_MAY_CHANGE):
            digests[path] = _digest(value)

    @functools.cache  # copies of an edge share their files
    def read_once(directory: Path) -> _Contents:
        return _contents(directory, (data_files or {}).get(directory))

    for edge in plan.edges:
        digests[f"the data of {edge.name}"] = _digest(list(_data(edge, read_once)))
    if plan.data_directory is not None:
        digests["the files of spec.server.data"] = _digest(_contents(plan.data_directory))
    return digests


def changes(before: Mapping[str, str], now: Mapping[str, str]) -> list[str]:
    """Return the names of the inputs that differ, are new or are gone."""
    names = (name for name in {**before, **now} if not name.startswith(_MAY_CHANGE))
    return [name for name in names if before.get(name) != now.get(name)]


def digest_data(plan: scenario.Scenario, results: Path) -> str:
    """Return one digest of all data of a run that has ended."""
    edges = earlier_runs.read_json(results / DATA_FILE) or _data_digests(plan)
    return _digest([edges, _contents(plan.data_directory) if plan.data_directory else None])


def digest_source(path: Path) -> str:
    """Return the digest of a file or a folder. Raises: OSError."""
    if path.is_dir():
        return _digest(_contents(path))
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def record_data(plan: scenario.Scenario, results: Path) -> None:
    with contextlib.suppress(OSError):  # the model is worth more than this check
        (results / DATA_FILE).write_text(json.dumps(_data_digests(plan)), "utf-8")


def edges_with_other_data(plan: scenario.Scenario, results: Path) -> list[str]:
    """Return the edges whose files differ from those of a run; none for the run of an older release."""
    before = earlier_runs.read_json(results / DATA_FILE)
    return [name for name, digest in _data_digests(plan).items() if before.get(name, digest) != digest]


def _data_digests(plan: scenario.Scenario) -> dict[str, str]:
    """Copies of an edge share their files, which are read once."""

    @functools.cache
    def of_directory(path: str) -> str:
        return _digest(_contents(Path(path)))

    def parts(edge: scenario.Edge) -> Iterator[object]:
        for volume in (
            dataset.spec.volume
            for dataset in edge.datasets
            if dataset.spec.name == plan.training.spec.dataset
        ):
            if volume.host_path is not None:
                yield of_directory(volume.host_path.path)
            named = volume.config_map and volume.config_map.name
            for resource in edge.resources:
                if isinstance(resource, manifests.ConfigMap) and resource.name == named:
                    yield dict(resource.data), dict(resource.binary_data)

    return {edge.name: _digest(list(parts(edge))) for edge in plan.edges}


def _fields(path: str, value: object) -> Iterator[tuple[str, object]]:
    if isinstance(value, dict):
        for key, entry in value.items():
            yield from _fields(f"{path}.{key}", entry)
    else:
        yield path, value


def _data(edge: scenario.Edge, read_contents: Callable[[Path], _Contents]) -> Iterator[object]:
    for resource in edge.resources:
        if isinstance(resource, manifests.ConfigMap):
            yield dict(resource.data), dict(resource.binary_data)
    for dataset in edge.datasets:
        node_config = dict(dataset.spec.node_config)
        node_config.pop(owner_settings.RANDOM_PART, None)  # it follows from the data
        yield dataset.spec.name, node_config
        if dataset.spec.privacy is not None:
            yield dataset.spec.privacy.manifest()
        if dataset.spec.volume.host_path is not None:
            yield from read_contents(Path(dataset.spec.volume.host_path.path))


def _contents(directory: Path, data_files: Container[str] | None = None) -> _Contents:
    contents: _Contents = []
    bytes_left = READ_BYTES
    caches = dataset_writes.list_created(directory)
    names = (str(path.relative_to(directory)) for path in _files(directory))
    data_names = (name for name in names if name not in caches and (data_files is None or name in data_files))
    for name in itertools.islice(data_names, MAXIMUM_FILES):
        path = directory / name
        try:
            details = path.stat()
            if path.is_file() and details.st_size <= bytes_left:
                bytes_left -= details.st_size
                contents.append((name, hashlib.sha256(path.read_bytes()).hexdigest()))
            else:
                contents.append((name, (details.st_size, int(details.st_mtime))))
        except OSError:
            contents.append((name, None))
    return contents


def _files(directory: Path) -> Iterator[Path]:
    """Yield the files in a fixed order, without hidden ones, lock files of editors, and results of runs."""
    ignored = (".", "~$", "__pycache__")
    for parent, directories, names in os.walk(directory):
        if outcomes.LOCK_FILE in names:
            directories.clear()
            continue
        directories[:] = sorted(name for name in directories if not name.startswith(ignored))
        yield from (Path(parent, name) for name in sorted(names) if not name.startswith(ignored))


def _digest(value: Any) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=repr).encode()).hexdigest()
