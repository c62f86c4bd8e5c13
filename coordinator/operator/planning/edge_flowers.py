"""Finds the edges whose Flower is older than the app requires. Pure.

An edge's Flower follows from its version of Hanse. The edge still takes part, because Flower's templates
require the newest version whether or not the app uses anything new.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from coordinator.operator.planning import snapshot
from federation.api import sentences
from federation.api.fields import client_settings
from federation.api.statuses import reasons
from federation.apps import flower_versions
from federation.system import releases
from federation.system.version import VERSION

_ANY_PATCH = 999


def find_outdated(snap: snapshot.Snapshot, selected: Sequence[str]) -> Iterator[client_settings.Finding]:
    """Yield a finding for each version of Flower that selected clusters have, and the app does not allow."""
    app = snap.training.app
    if not isinstance(app, snapshot.App) or snap.training.spec.client.image:  # it may have any Flower
        return
    newest = flower_versions.TESTED[-1]
    for minor, flower in (
        (releases.OLDEST_MINOR, flower_versions.OF_PREVIOUS_RELEASE),
        (releases.OWN_MINOR, newest),
    ):
        if not (requirement := _find_unmet(app, flower)):
            continue
        with_that_flower = {edge.name for edge in snap.clusters if releases.read_minor(edge.version) == minor}
        if not (outdated := sorted(with_that_flower.intersection(selected))):
            continue
        if _find_unmet(app, newest):
            step = "Run `hanse app lock`, so that the app brings its own Flower."
        else:
            step = f"If the app needs the newer version, ask the owners to upgrade to Hanse {VERSION}."
        message = (
            f'The app requires "{requirement}", but runs on Flower {flower} at {sentences.listed(outdated)}. '
            f"{step}"
        )
        yield client_settings.Finding(reasons.TrainingReason.FLOWER_TOO_OLD, message)


def _find_unmet(app: snapshot.App, minor_version: str) -> str:
    return flower_versions.find_unmet_requirement(app.requirements, f"{minor_version}.{_ANY_PATCH}")
