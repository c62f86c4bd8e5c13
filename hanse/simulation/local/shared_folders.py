"""Finds edges that read the same data, as after `cp -r` of an edge whose hostPath is absolute."""

from __future__ import annotations

import collections
import os
import re
from pathlib import Path

from federation.api import sentences
from federation.api.dataset import MOUNT_PATH_TEXT, Volume
from federation.apps import config, errors
from hanse.apps.checks import script_checks
from hanse.simulation.local.scenario import EDGES, PARTITION_ID, Scenario

_OF_ONE_EDGE = re.compile(r"(.*-)?(file(name)?|csv|path|dir|folder|data(set)?|id|index|number|split|fold)")
"""A client's argument with such a name usually says which data it reads."""


def warnings(scenario: Scenario) -> list[str]:
    """Return a sentence for each folder from which several edges read the training's data.

    Edges may share a folder outside `edges` if each names its own file or partition in it.
    """
    has_numbers = scenario.app_directory is None or _tells_edges_apart(scenario.app_directory)
    edges_directory = (scenario.directory / EDGES).resolve()
    edges_by_data = collections.defaultdict[tuple[Path, object], set[str]](set)
    for edge in scenario.edges:
        for spec in (dataset.spec for dataset in edge.datasets):
            paths = frozenset(value for value in spec.node_config.values() if MOUNT_PATH_TEXT in str(value))
            is_used = paths and spec.name == scenario.training.spec.dataset
            if is_used and spec.volume.host_path is not None and not edge.is_copy:
                folder = Path(os.path.realpath(spec.volume.host_path.path))
                part = (paths, spec.node_config.get(PARTITION_ID) if has_numbers else None)
                edges_by_data[folder, None if edges_directory in folder.parents else part].add(edge.name)
    return [
        f"{' and '.join(sorted(edges))} read their data from the same folder, {folder}; give each edge its "
        "own in spec.volume.hostPath: `path: data` is the folder next to the edge's manifest"
        for (folder, _), edges in edges_by_data.items()
        if len(edges) > 1
    ]


def find_copied_data(scenario: Scenario) -> list[str]:
    """Return a sentence if `--edges` has added edges that read the rows of others.

    They do not if the app divides one source by `partition-id`: one volume of all edges, or a download.
    """
    copies = [edge.name for edge in scenario.edges if edge.is_copy]
    if not copies:
        return []
    originals = (dataset.spec for edge in scenario.edges if not edge.is_copy for dataset in edge.datasets)
    specs = [spec for spec in originals if spec.name == scenario.training.spec.dataset]
    sources = {spec.volume.model_dump_json() for spec in specs if has_files(spec.volume)}
    if len(sources) <= 1 and all(PARTITION_ID in spec.node_config for spec in specs):
        return []
    return [
        f"--edges gives the same data to several edges, so their rows count twice or more (copies: "
        f"{sentences.listed(copies, 3)}); `hanse new --partition FILE --edges {len(scenario.edges)}` "
        "divides a table instead"
    ]


def has_files(volume: Volume) -> bool:
    return volume.host_path is None or any(Path(volume.host_path.path).glob("[!.]*"))


def _tells_edges_apart(app: Path) -> bool:
    try:
        return script_checks.tells_edges_apart(app)
    except errors.AppError:  # the check of the app reports it
        return True


def find_equal_arguments(scenario: Scenario) -> list[str]:
    """Return a sentence for each file or number that the run config gives to the scripts of all edges."""
    scripts = None if scenario.app_directory is None else config.load(scenario.app_directory).scripts
    if scripts is None or len(scripts.clients) > 1 or len(scenario.edges) == 1:
        return []
    node_configs = [dataset.spec.node_config for edge in scenario.edges for dataset in edge.datasets]
    if PARTITION_ID in scripts.client.placeholders or scripts.client == scripts.server:
        return []
    return [
        f"all edges start `{scripts.client.text}` with the same {name}; if each needs its own, set {name} in "
        "spec.nodeConfig of each edge"
        for name in sorted(scripts.client.placeholders)
        if _OF_ONE_EDGE.fullmatch(name) and not any(name in node_config for node_config in node_configs)
    ]
