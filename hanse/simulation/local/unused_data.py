"""Warns of an app that does not use its edges' datasets, as far as its source shows.

The warning must not be false. There is none if the app may reach the files without its node config, and it
says "may" unless the source proves that the app never takes the dataset's path.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from federation.api import sentences
from federation.api.dataset import MOUNT_PATH_TEXT, EdgeDatasetSpec
from federation.apps import config, errors
from hanse.apps.checks import dataset_reads, partition_keys
from hanse.simulation.local import fingerprints, scenario, shared_folders

_NEVER_READS = "The app never reads its edge's dataset, so the results say nothing about that data."
_MAY_NOT_READ = "The app may not read its edge's dataset."


def report(plan: scenario.Scenario) -> dict[str, Any]:
    """Return `dataUse` of a run's report.

    Hanse never sees a dataset being read, so `used` is always empty. An edge that is in neither list is
    unknown.
    """
    try:
        files = fingerprints.app_files(plan)
        if plan.code_directory is None or _may_bypass_node_config(plan, plan.code_directory, files):
            return _build_report()
        is_script = config.load(plan.code_directory).scripts is not None
    except (errors.AppError, OSError):  # the user has changed the app during the run
        return _build_report()
    specs, findings = _list_datasets(plan), partition_keys.find(files)
    if dataset_reads.never_takes_path(files, _list_path_keys(specs), is_script=is_script):
        # Without files and without a sign of other data, the app may need none.
        has_data = findings.loaders or any(shared_folders.has_files(spec.volume) for spec in specs)
        warning = f"{_NEVER_READS} {_advise(plan, findings)}" if has_data else ""
        return _build_report([edge.name for edge in plan.selected_edges], warning)
    if any(findings.tested_keys <= spec.node_config.keys() for spec in specs) and findings.switches:
        return _build_report(warning=f"{_MAY_NOT_READ} {_advise(plan, findings)}")
    return _build_report()


def _build_report(unused: Sequence[str] = (), warning: str = "") -> dict[str, Any]:
    return {"used": [], "unused": list(unused), "warning": warning}


def _advise(plan: scenario.Scenario, findings: partition_keys.Findings) -> str:
    """Return sentences with the line to change."""
    if findings.switches:
        given = {key for spec in _list_datasets(plan) for key in spec.node_config}
        missing = [f"{key} ({place})" for key, place in findings.required.items() if key not in given]
        further_step = f" The app also reads {sentences.listed(missing)}; add that there." if missing else ""
        return (
            f"{findings.switches[0]} tests for partition-id or num-partitions, which often selects "
            f"public data. Change that line, or remove both keys from each edge's nodeConfig.{further_step}"
        )
    if plan.code_directory and config.load(plan.code_directory).scripts:
        key = next(iter(_list_path_keys(_list_datasets(plan))), "data")
        return f"Pass {{{key}}} in the client's command in pyproject.toml, or set data-at there."
    place = next(iter([*findings.loaders, *findings.named.values()]), "the ClientApp")
    if keys := _list_path_keys(_list_datasets(plan)):
        return f'In {place}, read the files at context.node_config["{keys[0]}"].'
    return f"Add `data: {MOUNT_PATH_TEXT}` to each edge's nodeConfig, and read that path in {place}."


def _list_datasets(plan: scenario.Scenario) -> list[EdgeDatasetSpec]:
    specs = (dataset.spec for edge in plan.edges for dataset in edge.datasets)
    return [spec for spec in specs if spec.name == plan.training.spec.dataset]


def _list_path_keys(specs: Sequence[EdgeDatasetSpec]) -> list[str]:
    items = (item for spec in specs for item in spec.node_config.items())
    return list(
        dict.fromkeys(key for key, value in items if MOUNT_PATH_TEXT in str(value) or os.sep in str(value))
    )


def _may_bypass_node_config(plan: scenario.Scenario, directory: Path, files: Mapping[str, bytes]) -> bool:
    """Whether the app has links, a command line or a path of its own that lead to the data."""
    specs, app = _list_datasets(plan), config.load(directory)
    commands = app.scripts.clients if app.scripts else ()
    if app.data_at or any(
        key in command.placeholders for key in _list_path_keys(specs) for command in commands
    ):
        return True
    project = plan.directory.resolve()
    folders = {Path(spec.volume.host_path.path) for spec in specs if spec.volume.host_path}
    parents = {project if folder.is_relative_to(project) else folder.parent for folder in folders}
    text = b"\n".join(
        [*files.values(), *map(os.fsencode, map(str, plan.training.spec.app.run_config.values()))]
    )
    mount_paths = "|".join(re.escape(spec.mount_path) for spec in specs)
    has_mount_path = re.search(rf"""(?m)(^|["'])({mount_paths})($|["'/])""".encode(), text) is not None
    return has_mount_path or any(os.fsencode(parent) in text for parent in parents)
