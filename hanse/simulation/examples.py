"""Finds the federation that a user means: a directory, or an example that comes with Hanse."""

from __future__ import annotations

from pathlib import Path

from federation.api import manifests
from hanse.apps.checks import bare_apps
from hanse.common.installed import bundled
from hanse.common.session.session import Session
from hanse.simulation.local import scenario


def federation(session: Session, place: Path | None) -> Path:
    """Return the directory with the requested federation. The examples are installed with Hanse."""
    if place is None:
        has_edges = Path(scenario.EDGES).is_dir()
        if Path(manifests.TRAINING_FILE).is_file() or (has_edges and manifests.training_file(Path())):
            return Path()
        session.note("this runs an example; to create your own federation, run `hanse new DIR`")
        return bundled.SIMULATIONS / "hospitals"
    if place.is_file() and place == manifests.training_file(place.parent):  # as `hanse apply` accepts it
        return place.parent
    bare_apps.refuse(place)
    installed = bundled.SIMULATIONS / place.name
    is_named = place == Path(bundled.SIMULATIONS.name, place.name)
    if is_named and not place.exists() and (installed / manifests.TRAINING_FILE).is_file():
        return installed
    return place
