"""How the page calls a cluster that is not connected."""

from __future__ import annotations

import pytest

from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from hanse.ui import trainings


@pytest.mark.parametrize(
    ("place", "has_exited", "state"),
    [("run", False, "Starting"), ("run", True, "Excluded"), ("", False, "Excluded")],
)
def test_an_edge_is_starting_while_its_simulation_starts(place: str, has_exited: bool, state: str) -> None:
    status = {
        "phase": "Waiting",
        "clusters": [{"name": "ulm", "state": "Excluded", "reason": "NotConnected"}],
    }
    training = trainings.Entry(
        "key", Record(Training({"status": status}), has_exited=has_exited), place=place
    )
    assert trainings.detail(training)["memberships"][0]["state"] == state
