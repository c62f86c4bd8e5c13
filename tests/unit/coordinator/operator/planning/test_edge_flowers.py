"""The status lists the edges whose Flower is older than the app requires."""

import dataclasses

import pytest

from coordinator.operator.planning import desired, snapshot, status
from federation.system.version import VERSION
from tests.fakes.earlier_releases import PREVIOUS_VERSION
from tests.unit.coordinator.operator.planning import scene


def warn(requirement: str, **client: str) -> str:
    versions = {"aarau": PREVIOUS_VERSION, "bern": VERSION, "chur": ""}
    clusters = [dataclasses.replace(scene.cluster(name), version=text) for name, text in versions.items()]
    elsewhere = dataclasses.replace(scene.cluster("lima", labels={}), version=PREVIOUS_VERSION)
    app = snapshot.App("sha256:a", requirements=("numpy>=2", requirement))
    training = dataclasses.replace(scene.training(1, spec={"client": client}), app=app)
    snap = scene.snap(*clusters, elsewhere, training=training)
    return status.render(snap, desired.plan(snap)).condition("ClientWarning").message


@pytest.mark.parametrize("requirement", ["flwr", "flwr>=1.22", "flwr>=1.42.1", "flwr==1.30.0"])
def test_an_app_that_allows_every_edges_flower_gets_no_warning(requirement: str) -> None:
    assert warn(requirement) == ""


def test_an_edge_of_the_previous_release_is_told_to_upgrade() -> None:
    assert warn("flwr[simulation]>=1.43") == (
        'The app requires "flwr>=1.43", but runs on Flower 1.42 at aarau. If the app needs the newer '
        f"version, ask the owners to upgrade to Hanse {VERSION}."
    )


def test_a_flower_that_no_release_has_must_be_locked() -> None:
    assert "at aarau. Run `hanse app lock`" in warn("flwr>=1.99")
    assert "at bern. Run `hanse app lock`" in warn("flwr>=1.99")


def test_nothing_is_claimed_about_the_flower_in_a_custom_image() -> None:
    assert warn("flwr>=1.99", image="registry.test/ours:1") == ""
