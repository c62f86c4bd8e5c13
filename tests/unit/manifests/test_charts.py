"""The Helm charts make what the Kustomize manifests make."""

from __future__ import annotations

import pathlib

import pytest

from tests.fakes import fast_yaml, kubectl
from tests.unit.manifests.rendered_objects import by_hand, by_name

ROOT = pathlib.Path(__file__).parents[3]


@pytest.mark.controlplane  # for its kubectl
@pytest.mark.parametrize("side", ["hub", "edge"])
def test_a_chart_makes_the_objects_of_the_manifests(side: str) -> None:
    """Namespace and definitions, which `helm uninstall` keeps, and the installation itself."""
    parts = ("setup", "base", "creators") if side == "hub" else ("setup", "base")
    rendered = [kubectl.rendered(ROOT / "manifests" / side / part) for part in parts]
    want = by_name([manifest for part in rendered for manifest in part])
    assert by_name(list(filter(None, fast_yaml.load_all(by_hand(ROOT / "charts" / side))))) == want
