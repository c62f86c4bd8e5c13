"""The status of a training that waits for quota."""

import pytest

from coordinator.aggregator.hub_messages import Progress
from coordinator.models import training_status
from coordinator.operator.planning import desired, snapshot
from federation.api.training import read_status
from tests.unit.coordinator.operator.planning import scene

QUEUED = ("WaitingForQuota", "It waits for quota in the queue night.")


@pytest.mark.parametrize("round_number", [0, 3])
@pytest.mark.parametrize(
    ("waiting", "report", "words"),
    [
        (snapshot.Problem(*QUEUED), snapshot.Report("RUNNING"), "aggregator is not running. It waits"),
        (None, snapshot.Report("WAITING", *QUEUED), "waiting for quota at zurich"),
    ],
)
def test_it_says_who_waits_and_clients_end_only_with_their_aggregator(
    round_number, waiting, report, words
) -> None:
    snap = scene.snap(
        scene.cluster("basel"),
        scene.cluster("zurich"),
        reports=scene.running("basel") | {"zurich": report},
        aggregator=snapshot.Aggregator(started=True, waiting=waiting, progress=Progress(round=round_number)),
    )
    status, plan = scene.rendered(snap), desired.plan(snap)
    assert status["summary"]["reason"] == "WaitingForQuota"
    assert words in training_status.message(read_status(status))
    assert plan.aggregator_wanted
    assert plan.assignments["zurich"].on_hold == (waiting is not None)
