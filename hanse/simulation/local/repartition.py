"""Applies the settings `partition.NAME` to a scenario: divides the project's source again, by its recipe.

The parts are stored in the project's directory `partitions`. So all runs with the same recipe read the same
files, and a resume or a report finds them.
"""

from __future__ import annotations

import dataclasses
import hashlib
import os
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

import pydantic

from federation.api.dataset import EdgeDataset
from federation.apps import config as app_config
from federation.apps import owner_settings
from federation.apps.errors import AppError
from hanse.apps.partitions import recipes
from hanse.common import row_copies
from hanse.common.session.errors import SimulationError
from hanse.common.session.reporter import Reporter
from hanse.results import setting_paths
from hanse.simulation.local import fingerprints, scenario

DIRECTORY = "partitions"
VARIABLE_FIELDS = tuple(
    name.removeprefix(setting_paths.PARTITION) for name in setting_paths.PARTITION_SETTINGS
)


def with_settings(plan: scenario.Scenario, settings: Sequence[str], reporter: Reporter) -> scenario.Scenario:
    """Apply `--set` to the partition and to the training. Raises: SimulationError, ManifestError."""
    changes, other_settings = {}, []
    for setting in settings:
        name, _, value = (part.strip() for part in setting.partition("="))
        if is_setting(plan, name):
            changes[name.removeprefix(setting_paths.PARTITION)] = value.strip("'\"")
        elif not name.startswith("spec.") and _app_has(plan, name):
            other_settings.append(setting_paths.RUN_CONFIG + setting.lstrip())
        else:
            other_settings.append(setting)
    return scenario.with_settings(with_partition(plan, changes, reporter), other_settings)


def is_setting(plan: scenario.Scenario, name: str) -> bool:
    """Return whether a name means the project's partition. An app's own setting of that name comes first."""
    return name.startswith(setting_paths.PARTITION) and not _app_has(plan, name)


def _app_has(plan: scenario.Scenario, name: str) -> bool:
    if name in plan.training.spec.app.run_config:
        return True
    try:
        return plan.app_directory is not None and name in app_config.load(plan.app_directory).defaults
    except AppError:  # the check before the run explains it
        return False


def with_partition(
    plan: scenario.Scenario, changes: Mapping[str, object], reporter: Reporter
) -> scenario.Scenario:
    """Return the scenario with these changes of its recipe. Without any, its edges keep their data."""
    recipe = recipes.load(plan.directory)
    if not changes:
        if recipe is None:
            return plan
        plan = dataclasses.replace(plan, partition=recipe.describe())
        return _mark_as_random(plan) if _has_parts_of(plan, recipe) else plan
    if recipe is None:
        raise SimulationError(
            f"{plan.directory} has no {recipes.FILE}, so its partition cannot change; create the project "
            "with `hanse new --partition`"
        )
    if any(dataset.spec.declare.examples for edge in plan.edges for dataset in edge.datasets):
        raise SimulationError(
            f"the edges of {plan.directory} declare their examples, which other parts would not have; create "
            "a project for each partition"
        )
    recipe = _change_recipe(recipe, changes)
    try:
        parts = _provide_parts(plan.directory.resolve(), recipe, reporter)
    except OSError as error:
        advice = f"check `source` in {plan.directory / recipes.FILE}, and the free space in that directory"
        raise SimulationError(f"{error.filename}: {error.strerror}; {advice}") from error
    plan = dataclasses.replace(_with_parts(plan, parts), partition=recipe.describe())
    return _mark_as_random(plan) if recipe.are_random and (plan.directory / recipe.source).is_file() else plan


def _has_parts_of(plan: scenario.Scenario, recipe: recipes.Recipe) -> bool:
    """Whether the edges have the recipe's random parts, and nobody has changed or replaced one since."""
    if not recipe.parts:
        return False
    volumes = [dataset.spec.volume.host_path for edge in plan.edges for dataset in edge.datasets]
    try:
        return all(volumes) and recipe.parts == recipes.digest_parts(
            {Path(volume.path) for volume in volumes if volume}
        )
    except OSError:  # the check before the run explains it
        return False


def _mark_as_random(plan: scenario.Scenario) -> scenario.Scenario:
    """Only the scenario in memory gets the mark, so that no handout can copy it from a site.yaml."""

    def mark(resource: scenario.EdgeResource) -> scenario.EdgeResource:
        if not isinstance(resource, EdgeDataset):
            return resource
        node_config = {**resource.spec.node_config, owner_settings.RANDOM_PART: True}
        return resource.model_copy(
            update={"spec": resource.spec.model_copy(update={"node_config": node_config})}
        )

    edges = (dataclasses.replace(edge, resources=tuple(map(mark, edge.resources))) for edge in plan.edges)
    return dataclasses.replace(plan, edges=tuple(edges))


def _change_recipe(recipe: recipes.Recipe, changes: Mapping[str, object]) -> recipes.Recipe:
    if unknown := sorted(changes.keys() - set(VARIABLE_FIELDS)):
        choices = ", ".join(setting_paths.PARTITION_SETTINGS)
        raise SimulationError(f"partition.{unknown[0]} is not a setting; there are {choices}")
    fields = recipe.model_dump() | dict(changes)
    if str(fields["alpha"]).lower() == recipes.IID:
        fields["alpha"] = None
    try:
        return recipes.Recipe.model_validate(fields)
    except pydantic.ValidationError as error:
        name = str(error.errors()[0]["loc"][0])
        wanted = f"a number or {recipes.IID}" if name == "alpha" else "an integer"
        raise SimulationError(f"partition.{name}={changes[name]}: want {wanted}") from error


def _provide_parts(project: Path, recipe: recipes.Recipe, reporter: Reporter) -> list[Path]:
    """Return a directory for each edge, and write them unless they exist. Raises: OSError."""
    ignored = {"source", "parts"}
    if not recipe.shuffle:  # the parts of 0.8.0 keep their names
        ignored.add("shuffle")
    inputs = recipe.model_dump_json(exclude=ignored) + fingerprints.digest_source(project / recipe.source)
    digest = hashlib.sha256(inputs.encode()).hexdigest()[:8]
    name = f"alpha-{recipe.alpha or recipes.IID}-edges-{recipe.edges or 'all'}-seed-{recipe.seed}-{digest}"
    target = project / DIRECTORY / name
    if not target.exists():
        partition = recipe.divide(project, reporter)
        row_copies.protect_directory(target.parent, project / row_copies.IGNORE_FILE, f"/{DIRECTORY}/")
        with tempfile.TemporaryDirectory(prefix=".", dir=target.parent) as scratch:
            directories = [Path(scratch, name, edge) for edge in partition.rows]
            for directory in directories:
                directory.mkdir(parents=True)
            partition.write(directories)
            if not target.exists():  # another command may have written the same parts meanwhile
                Path(scratch, name).rename(target)
        sizes = partition.rows.values()
        classes = f", divided by {partition.label}" if recipe.alpha else ""
        reporter.note(f"{os.path.relpath(target)} has {min(sizes):,} to {max(sizes):,} rows an edge{classes}")
    return sorted(path for path in target.iterdir() if path.is_dir())


def _with_parts(plan: scenario.Scenario, parts: Sequence[Path]) -> scenario.Scenario:
    """Return the scenario with one edge for each part. The project's edges lend their manifests in turn."""
    resized, dataset = scenario.with_edges(plan, len(parts)), plan.training.spec.dataset
    new_names = {edge.name: part.name for edge, part in zip(resized.edges, parts, strict=True)}
    edges = tuple(
        scenario.Edge(
            part.name,
            tuple(_with_path(resource, dataset, part) for resource in edge.resources),
            dataset_files=edge.dataset_files,
        )
        for edge, part in zip(resized.edges, parts, strict=True)
    )
    clusters = tuple(
        cluster.model_copy(
            update={"metadata": cluster.metadata.model_copy(update={"name": new_names[cluster.name]})}
        )
        for cluster in resized.clusters
    )
    minimum = plan.training.spec.clusters.minimum
    needs_all = minimum is not None and (minimum == len(plan.edges) or minimum > len(parts))
    settings = [f"spec.clusters.minimum={len(parts)}"] if needs_all else []
    return scenario.with_settings(dataclasses.replace(plan, edges=edges, clusters=clusters), settings)


def _with_path(resource: scenario.EdgeResource, dataset: str, part: Path) -> scenario.EdgeResource:
    if not isinstance(resource, EdgeDataset) or resource.spec.name != dataset:
        return resource
    volume = type(resource.spec.volume).model_validate({"hostPath": {"path": str(part)}})
    return resource.model_copy(update={"spec": resource.spec.model_copy(update={"volume": volume})})
