"""Runs Hanse's self-test on the Flower that an app's lock brings, before anyone reviews or runs the app."""

from __future__ import annotations

import os
from pathlib import Path

from federation.apps import environment, flower_versions
from federation.apps import lock as locks
from federation.flower import compatibility
from hanse.apps.packages import environments, needs, resolver
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session


def verify(session: Session, app: Path, lock: locks.Lock) -> None:
    """Test the lock's Flower with its own dependencies, without fetching the app's other packages.

    Raises:
        Refused: The app cannot run on that version.
        Failed: The test could not run.
    """
    flower = lock.flower
    if flower is None or flower_versions.is_tested(flower.version):
        return
    session.note(f"Hanse has not been tested with Flower {flower.version}, so it checks that version now")
    source = resolver.Resolver(app, needs.read(app).for_lock(lock), python=lock.python)
    wheels = source.resolve(lock.machines[0], also=[f"{flower.name}=={flower.version}"], is_alone=True)
    with environments.of_app(session, app, only={wheel.package for wheel in wheels}) as directory:
        try:
            verdict = compatibility.run_self_test({**os.environ, environment.VARIABLE: str(directory)})
        except compatibility.SelfTestError as error:
            raise Failed(
                f"Flower {flower.version} could not be checked, because {error}; try again"
            ) from error
    if refusal := verdict.describe_refusal():
        raise Refused(refusal)
    for limit in (*verdict.list_restrictions(), *verdict.list_fallbacks()):
        session.note(limit)
    if not verdict.failures:
        session.note(f"Flower {flower.version} has passed all checks")
