"""Gives the app of a simulation its lock, and the environment that the lock describes."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import platform
from collections.abc import Iterator
from pathlib import Path

from federation.apps import config, contents, flower_versions
from federation.apps import environment as app_environment
from federation.apps import lock as locks
from federation.apps.errors import AppError
from hanse.apps.checks import host_conflicts, public_data, readiness
from hanse.apps.packages import blobs, cpu_builds, environments, locking, needs, stock_images
from hanse.common.session.errors import SimulationError
from hanse.common.session.session import Session
from hanse.simulation.local import scenario

_LAB_PROCESSOR = platform.machine().replace("arm64", "aarch64")  # a Mac has the first name


def lock(session: Session, plan: scenario.Scenario, *, on_clusters: bool = False) -> None:
    """Lock the app if it lacks a package, declares files, or has a stale lock. Raises: Refused, Failed."""
    spec, app = plan.training.spec, plan.app_directory
    if app is None:
        return
    place: needs.TargetEnvironment | None = environments.this_machine()
    if on_clusters:  # the lab takes the image that the app's dependencies ask for
        place = readiness.place_of(spec.manifest()) and needs.TargetEnvironment.of_images(*stock_images.PARTS)
    try:
        # A wrong `--set` must not wait for the packages, which can take minutes.
        config.merge(config.load(app).defaults, spec.app.run_config)
        was_locked = (app / locks.FILE).exists()
        locking.ensure(session, app, place, is_pinned=bool(spec.app.digest or spec.signatures))
        locked = locks.of_directory(app)
        for note in (
            *host_conflicts.describe_hidden_modules(app),
            *host_conflicts.describe_newer_flower(app, flower_versions.read_running()),
            *(public_data.notes(app) if on_clusters else ()),
            *(public_data.about_declared(locked) if locked else ()),
        ):
            session.note(note)
        is_first_run = locked is not None and not was_locked and not environments.has_gpu()
        if locked is not None and is_first_run and (advice := cpu_builds.advice(locked, needs.read(app))):
            session.note(advice)  # before the download, so that the user can still interrupt it
        if on_clusters and locked is not None:
            blobs.fetch(session, app, contents.blobs_for(locked, [_LAB_PROCESSOR]))  # for the upload
    except AppError as error:
        raise SimulationError(f"{plan.title}: {error}") from error


@contextlib.contextmanager
def prepared(
    session: Session, plan: scenario.Scenario, place: Path, *, on_clusters: bool = False
) -> Iterator[scenario.Scenario]:
    """Yield the plan with its app as a directory, and with the app's environment.

    place: holds an app from a ConfigMap meanwhile. Raises: Refused, Failed.
    """
    with (
        scenario.unpacked(plan, place) as plan,
        environments.of_app(session, None if on_clusters else plan.app_directory) as environment,
        _online_for_data(None if on_clusters else plan.app_directory),
    ):
        yield dataclasses.replace(plan, environment=environment)


@contextlib.contextmanager
def _online_for_data(app: Path | None) -> Iterator[None]:
    """Declared models turn Hugging Face's libraries offline. That must not keep a dataset from the app."""
    name, locked = app_environment.OFFLINE_VARIABLE, locks.of_directory(app) if app else None
    if (
        app is None
        or locked is None
        or not locked.models
        or name in os.environ
        or not public_data.undeclared(app)
    ):
        yield
        return
    os.environ[name] = "0"
    try:
        yield
    finally:
        os.environ.pop(name, None)
