"""Checks a scenario before anything is started.

A simulation that cannot work should report that in one sentence. Faults that only the running system can find
(a ClientApp that raises, a policy that denies) are not checked here.

Starting hub and edges meanwhile would save half a second, or some seconds with a pool and torch. But a broken
app would then have two ways to fail, and leave a run behind.
"""

from __future__ import annotations

import contextlib
import dataclasses
import errno
import os
import shutil
import socket
import tempfile
from collections.abc import Mapping
from pathlib import Path

from federation.api import policy, sentences
from federation.api.fields import metric_directions, model_urls
from federation.apps import bundle, contents, flower_versions
from federation.apps import config as app_config
from federation.apps import errors as app_errors
from federation.apps import lock as locks
from federation.system import scratch
from federation.trust import identity as identities
from hanse.apps.checks import idle_gpus, probe, script_checks, stray_files
from hanse.apps.importer import removed_api, sources
from hanse.apps.packages import needs
from hanse.apps.signatures import signature_files
from hanse.common.session.errors import SimulationError
from hanse.simulation.local import child_variables, missing_files, private, reviewed_apps, shared_folders
from hanse.simulation.local.scenario import EDGES, Scenario

IMPORT_LIMIT_SECONDS = 180.0
"""Importing torch takes half a minute from a cold disk, and more than a minute on a busy machine. An app that
takes longer than this limit hangs.
"""

NEEDED_BYTES = 64 * 1024 * 1024
"""For logs, keys, a copy of the app for each edge, and a small model. If a large model does not fit, the run
reports that itself.
"""


def check(
    scenario: Scenario,
    *,
    results: Path,
    port: int,
    metrics_port: int = 0,
    on_clusters: bool = False,
    imports_app: bool = True,
    fork_server: str = "",
) -> None:
    """Check the app, the dataset, the quorum, the port and the disk.

    on_clusters: whether the app's dependencies are in images, so that this machine need not have them.
    imports_app: False if an earlier check has imported the same app.
    fork_server: starts the process that imports the app; empty for a new interpreter.

    Raises: SimulationError with the first fault.
    """
    if scenario.training.spec.confidential:
        raise SimulationError(
            f"{scenario.title}: spec.confidential needs AMD SEV-SNP, which a simulation does not have; "
            "simulate a copy without it, and without privacy.attestation in the edges' rules"
        )
    _check_names(scenario)
    check_dataset_and_quorum(scenario)
    _check_server_data(scenario, on_clusters)
    private.check_settings(scenario)
    _check_app(scenario, on_clusters, imports_app, fork_server)
    _check_port("--port", port)
    _check_port("--metrics-port", metrics_port)
    for directory in (results.parent, Path(tempfile.gettempdir())):
        _check_free_space(directory)
    if why := model_urls.refusal(f"file://{results}"):
        raise SimulationError(f"{results}: no place for models ({why}); give another directory with --keep")


def notes(scenario: Scenario, *, on_clusters: bool = False) -> list[str]:
    """Return sentences about things that may surprise a user but do not prevent the run.

    on_clusters: whether the run uses real clusters.

    Raises: SimulationError.
    """
    app = scenario.app_directory
    try:
        about_app = [] if app is None else _about_app(app, scenario)
    except app_errors.AppError as error:
        raise SimulationError(f"{scenario.title}: {error}") from error
    return [
        *about_app,
        *scenario.notes,
        *(note for edge in scenario.edges if not edge.is_copy for note in edge.notes),
        *_without_namespace(scenario),
        *dict.fromkeys(f"{file.location}: {file.problem}" for file in missing_files.find(scenario)),
        *shared_folders.warnings(scenario),
        *shared_folders.find_copied_data(scenario),
        *shared_folders.find_equal_arguments(scenario),
        *_about_environment(scenario, on_clusters),
        *([] if on_clusters else child_variables.describe_withheld()),
        *_about_tracking(scenario, on_clusters),
        *_about_keep(scenario),
        *_about_reply_times(scenario),
        *reviewed_apps.notes(scenario),
    ]


def _about_keep(scenario: Scenario) -> list[str]:
    keep = scenario.training.spec.model.keep
    direction = metric_directions.of(keep.metric, keep.mode) if keep else None
    return [f"{direction.sentence()}; check its mode"] if direction and direction.is_unusual else []


def _about_reply_times(scenario: Scenario) -> list[str]:
    """Return why the rounds of a small training take seconds. A private dataset has its own times."""
    intervals = {
        edge.name: rule.release.reply_interval_seconds
        for edge in scenario.selected_edges
        if not any(dataset.spec.privacy for dataset in edge.datasets)
        for resource in edge.resources
        if isinstance(resource, policy.EdgePolicy)
        for rule in resource.spec.rules
        if rule.release is not None and rule.release.reply_interval_seconds
    }
    if not intervals:
        return []
    return [
        f"an egress policy of {sentences.listed(list(intervals))} holds each reply back for up to "
        f"{max(intervals.values())} s, to hide how long the app took; replyIntervalSeconds: 0 sends "
        "immediately"
    ]


def _about_environment(scenario: Scenario, on_clusters: bool) -> list[str]:
    """Return where the variables of spec.server.envFrom come from, if the training has any."""
    objects = [
        f"{kind} {reference.name}"
        for source in scenario.training.spec.server.env_from
        for kind, reference in (("Secret", source.secret_ref), ("ConfigMap", source.config_map_ref))
        if reference is not None
    ]
    if not objects:
        return []
    names = " and ".join(objects)
    if on_clusters:
        namespace = scenario.training.metadata.namespace
        return [f"spec.server.envFrom: the hub's cluster needs {names} in the namespace {namespace}"]
    return [
        f"spec.server.envFrom: {names} exist only on a cluster; here the ServerApp gets the environment "
        "variables of this shell instead"
    ]


def _about_tracking(scenario: Scenario, on_clusters: bool) -> list[str]:
    """Return how to log a simulation, if its manifest names a tracker."""
    mlflow = scenario.training.spec.tracking.mlflow
    if mlflow is None or on_clusters:
        return []
    return [f"spec.tracking applies to clusters; `--track {mlflow.url}` logs a simulation"]


def _about_app(directory: Path, scenario: Scenario) -> list[str]:
    spec = scenario.training.spec
    packed = bundle.pack(directory)
    outdated = signature_files.attach({}, signature_files.of_app(directory), packed.digest)
    promises_privacy = spec.privacy.differential_privacy is not None
    about_scripts = script_checks.notes(directory, promises_privacy=promises_privacy)
    idle = app_config.about_idle_keys(directory, spec.app.run_config)
    idle_devices = idle_gpus.describe(directory, spec.manifest())
    about_files = bundle.about_left_out(packed), stray_files.describe(directory, packed)
    return [note for note in (*about_files, *outdated, *about_scripts, *idle, *idle_devices) if note]


def _without_namespace(scenario: Scenario) -> list[str]:
    """Return the resources that an edge agent would not find on a cluster."""
    return [
        f"{edge.name}: {resource.kind} {resource.name} is in the namespace default; on a cluster, "
        "an edge agent reads "
        "only its own namespace, which is hanse unless you choose another one"
        for edge in scenario.edges
        for resource in edge.resources
        if resource.namespace == "default" and not edge.is_copy
    ]


def _check_names(scenario: Scenario) -> None:
    for edge in scenario.edges:
        if not identities.is_label(edge.name):
            raise SimulationError(
                f"{scenario.directory / EDGES / edge.name}: this is to be the name of a cluster: up to 63 "
                "of a-z, 0-9 and -, with a letter or digit at both ends"
            )


def check_dataset_and_quorum(scenario: Scenario) -> None:
    spec = scenario.training.spec
    offering = [
        edge.name for edge in scenario.edges if any(d.spec.name == spec.dataset for d in edge.datasets)
    ]
    if not offering:
        offered = sorted({dataset.spec.name for edge in scenario.edges for dataset in edge.datasets})
        raise SimulationError(
            f"{scenario.title}: spec.dataset: no edge offers {spec.dataset}; "
            + (f"they offer {', '.join(offered)}" if offered else "no edge offers any dataset")
        )
    selected = scenario.selected_edges
    if spec.clusters.required > len(selected):
        total = len(scenario.edges)
        supply = f"there are {total} edges"
        if len(selected) < total:
            supply = f"{len(selected)} of {total} edges offer {spec.dataset} and match the selector"
        raise SimulationError(
            f"{scenario.title}: spec.clusters.minimum: {spec.clusters.required} clusters are needed "
            f"and {supply}; lower the minimum or add edges"
        )


def _check_server_data(scenario: Scenario, on_clusters: bool) -> None:
    directory = scenario.data_directory
    if directory is not None and not directory.is_dir():
        raise SimulationError(f"{scenario.title}: spec.server.data.path: {directory} is not a directory")
    if directory is None and scenario.training.spec.server.data is not None and not on_clusters:
        raise SimulationError(
            f"{scenario.title}: spec.server.data: its volume exists only on a cluster; add path, a directory "
            "with the same files"
        )


def _check_app(scenario: Scenario, on_clusters: bool, imports_app: bool, fork_server: str) -> None:
    spec = scenario.training.spec
    directory = scenario.app_directory
    try:
        if directory is None:
            image = spec.app.source.image
            if image is None:
                raise SimulationError(
                    f"{scenario.title}: spec.app.source: an app comes from a path, a ConfigMap or an image"
                )
            kinds = {image.client_app: "ClientApp"}
            if image.server_app:
                kinds[image.server_app] = "ServerApp"
        else:
            described = app_config.load(directory)
            app_config.merge(described.defaults, spec.app.run_config)
            kinds = {app_config.client_app(described): "ClientApp"}
            if described.server_app:
                kinds[described.server_app] = "ServerApp"
            script_checks.check(directory, spec.manifest())
            imports_app = imports_app and not described.scripts  # a script starts only beside its data
        _check_server_app(scenario, "ServerApp" in kinds.values())
        if scenario.list_edges_with_ranks():
            # Its import may read LOCAL_RANK or join the process group, so only the ranks can try it.
            kinds = {reference: kind for reference, kind in kinds.items() if kind != "ClientApp"}
        further = child_variables.further_environment() if spec.server.env_from else {}
        variables = {
            **further,
            **child_variables.environment(),
            **child_variables.of_app(scenario.environment),
        }
        failure = _import(directory, kinds, variables, fork_server) if imports_app else None
    except app_errors.AppError as error:
        raise SimulationError(f"{scenario.title}: {error}") from error
    if failure is not None:
        if on_clusters and failure.missing and not _is_own(directory, failure.missing):
            return
        place = f"{directory / failure.place}" if directory and failure.place else scenario.title
        hint = _hint(directory, failure)
        raise SimulationError(
            f"{place}: module {failure.module} of the app: {str(failure).rstrip('.')}{hint}"
        )


def _import(
    directory: Path | None, kinds: Mapping[str, str], environment: Mapping[str, str], fork_server: str
) -> probe.ImportFailure | None:
    """Import an app like the federation's processes do: from its packed files, with the same environment
    variables.

    directory: None for an installed app.

    Raises: AppError if the app cannot be packed.
    """
    with scratch.directory("app") as place:
        copy = place.resolve()
        if directory is not None:
            bundle.unpack(bundle.pack(directory).data, copy)
            for name, path in bundle.declared_files(
                directory
            ).items():  # a run on clusters has no environment
                (copy / name).parent.mkdir(parents=True, exist_ok=True)
                (copy / name).symlink_to(path.resolve())
        failure = probe.check(
            copy,
            list(kinds),
            kinds=kinds,
            limit_seconds=IMPORT_LIMIT_SECONDS,
            environment=environment,
            fork_server=fork_server,
        )
    if failure is None:
        return None
    return dataclasses.replace(failure, reason=failure.reason.replace(str(copy), str(directory)))


def _is_own(directory: Path | None, module: str) -> bool:
    """Whether the app's directory has this module's package."""
    package = module.partition(".")[0]
    return directory is not None and os.path.lexists(app_config.source_root(directory, package) / package)


def _unlocked(directory: Path) -> str:
    """Return the dependencies that the app lists and does not get."""
    with contextlib.suppress(app_errors.AppError, OSError):
        if locks.of_directory(directory) is None:
            return sentences.listed(needs.read(directory).absent(contents.installed()))
    return ""


def _hint(directory: Path | None, failure: probe.ImportFailure) -> str:
    missing = failure.missing
    if missing.startswith("flwr.") or failure.incomplete.partition(".")[0] == "flwr":
        lock = locks.of_directory(directory) if directory else None
        version = lock.flower.version if lock and lock.flower else flower_versions.read_running()
        app = app_config.load(directory) if directory else None
        target, dependencies = (app.flower_target, app.dependencies) if app else ("", ())
        if upgrade := flower_versions.advise_upgrade(
            target, version, "ImportError", failure.reason, dependencies
        ):
            return f"; {upgrade}"
        uses = removed_api.find(sources.read(directory)) if directory else []
        advice = next((f" ({use})" for use in uses if use.startswith(f"{failure.place}:")), "")
        return (
            f"; Hanse runs this app with Flower {version}, which does not have that; change the "
            f"import{advice}"
        )
    if not missing:
        advice = "" if directory is None else bundle.about_file_in(failure.reason, directory)
        return f"; {advice}" if advice else ""
    package = missing.partition(".")[0]
    if _is_own(directory, missing):
        return f"; {missing} is not among the files that are packed, which leaves out links and tests"
    if directory is not None and (step := script_checks.advise_on_own_module(directory, missing)):
        return f"; {step}"
    if directory is not None and (absent := _unlocked(directory)):
        return f"; the app is missing {absent}, because it has no lock; `hanse app lock {directory}` says why"
    return f"; install {package}, add its package to dependencies in pyproject.toml, or fix the import"


def _check_server_app(scenario: Scenario, has_its_own: bool) -> None:
    """Check that the app has a ServerApp, or that spec.strategy defines one that can be created."""
    strategy = scenario.training.spec.strategy
    has_its_own = has_its_own and not (strategy is not None and strategy.replaces_server_app)
    try:
        app_config.check_server_app(of_app=has_its_own, of_strategy=strategy is not None)
    except app_errors.AppError as error:
        raise SimulationError(f"{scenario.title}: {error}") from error
    if strategy is None:
        return
    from coordinator.aggregator.serverapp import (
        loading,  # it imports Flower's strategies, which takes a second
    )

    try:
        loading.from_strategy(loading.StrategySpec(strategy.name, 1, strategy.parameters), attested_app=None)
    except loading.StrategyInvalidError as error:
        raise SimulationError(f"{scenario.title}: {error}") from error


def _check_port(option: str, port: int) -> None:
    if port == 0:
        return
    with socket.socket() as probe_socket:
        probe_socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe_socket.bind(("127.0.0.1", port))
        except OSError as error:
            why = "is in use" if error.errno == errno.EADDRINUSE else f"cannot be used: {error.strerror}"
            alternative = ", or 0 for any that is free" if option == "--port" else ""
            raise SimulationError(
                f"{option} {port}: the port {why}; give another one{alternative}"
            ) from error


def _check_free_space(directory: Path) -> None:
    existing = next(path for path in (directory, *directory.parents) if path.exists())
    if not os.access(existing, os.W_OK):
        raise SimulationError(f"{existing}: no permission to write there; give another directory with --keep")
    free = shutil.disk_usage(existing).free
    if free < NEEDED_BYTES:
        raise SimulationError(
            f"{existing}: the disk is full: {free // 2**20} MiB are free and {NEEDED_BYTES // 2**20} MiB are "
            "needed; free some space"
        )
