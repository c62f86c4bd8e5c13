"""Sequences in which trainings compete for the slots of edges. The laws are checked after each step."""

from collections.abc import Iterator

import pytest

from coordinator.models import training_status
from tests.sequences import aggregators, hub, laws, machine

TEAM, OTHER_TEAM = hub.TEAMS
TOO_LARGE = {"resources": {"requests": {"memory": "64Gi"}}}
COMPLETED = "Completed", "AllRoundsDone"


class Story(machine.Sequence):
    def apply(self, team: str, name: str, *edges: str, minimum=1, min_nodes=1, seconds=1, **spec) -> None:
        if edges:
            spec["clusters"] = {"minimum": minimum, "selector": machine.select(*edges)}
        self.step(self.world.apply((team, name), minimum=minimum, min_nodes=min_nodes, **spec), seconds)

    def status(self, team: str, name: str):
        return self.run(self.world.find((team, name))).status

    def shown(self, team: str, name: str) -> tuple[str, str]:
        """The columns Phase and Reason of `kubectl get ft`."""
        return self.status(team, name).phase, self.status(team, name).summary.reason


@pytest.fixture
def story() -> Iterator[Story]:
    story = Story()
    yield story
    story.close()


@pytest.mark.promise("A training that cannot run gives its slots back")
@pytest.mark.parametrize("team", hub.TEAMS)
def test_trainings_above_their_quota_keep_nobody_from_an_edge(story: Story, team: str) -> None:
    story.begin(edge_count=1, slots=2)
    story.run(story.world.hub.api.patch("EdgeCluster", "basel", "", {"spec": {"maximumWaitingPerTeam": 2}}))
    for name in ("one", "two"):
        story.apply(TEAM, name, server=TOO_LARGE)
    story.apply(team, "small", seconds=130)
    assert story.shown(team, "small") == COMPLETED
    assert story.shown(TEAM, "one") == ("Waiting", "NotAdmitted")
    story.run(laws.advice_works(story.world))
    assert story.shown(TEAM, "one") == story.shown(TEAM, "two") == COMPLETED


@pytest.mark.slow
@pytest.mark.parametrize("restarts", [False, pytest.param(True, marks=pytest.mark.full)])
def test_a_training_on_a_full_claim_lends_its_slots_and_loses_nothing(story: Story, restarts: bool) -> None:
    story.begin(edge_count=2, slots=1)
    story.apply(TEAM, "first", minimum=2, seconds=30)
    aggregator = story.world.hub.aggregator_of(TEAM, "first")
    story.world.hub.volumes[TEAM].is_full = True
    story.step(None, 60)
    assert all(edge.clients for edge in story.world.edges.values()), "nobody needs its slots yet"
    story.apply(OTHER_TEAM, "long", minimum=2, seconds=30, round={"deadlineSeconds": 86_400})
    assert story.shown(TEAM, "first") == ("Waiting", "StorageFull")
    assert story.shown(OTHER_TEAM, "long") == ("Running", "RoundInProgress")

    story.world.server_fault = "hangs"
    story.world.hub.volumes[TEAM].is_full = False
    story.step(story.world.restart_coordinator(5) if restarts else None, 900)
    assert story.shown(TEAM, "first") == ("Waiting", "TooManyTrainings")
    assert "a training of another team" in training_status.message(story.status(TEAM, "first"))
    assert story.world.hub.aggregator_of(TEAM, "first") is aggregator, "it would lose its quota"

    story.world.server_fault = ""
    story.step(None, 200)
    assert story.shown(TEAM, "first") == story.shown(OTHER_TEAM, "long") == COMPLETED
    assert [len(entry.counted) for entry in aggregator.journal.rounds] == [2] * aggregators.ROUNDS


@pytest.mark.promise("A training that waits in a queue never fails for that")
def test_two_apps_that_need_both_edges_do_not_hold_one_each(story: Story) -> None:
    story.begin(edge_count=2, slots=1)
    story.apply(TEAM, "short", "kiel")
    story.apply(TEAM, "first", min_nodes=2)
    story.apply(OTHER_TEAM, "second", min_nodes=2, seconds=350)
    assert story.shown(TEAM, "first") == story.shown(OTHER_TEAM, "second") == COMPLETED


def test_a_training_whose_pvc_fills_gives_its_slot_to_one_that_waits_already(story: Story) -> None:
    story.begin(edge_count=1, slots=1)
    story.apply(OTHER_TEAM, "long", seconds=10)
    story.apply(TEAM, "first", seconds=10)
    assert story.shown(TEAM, "first") == ("Waiting", "WaitingForClusters")
    story.world.hub.volumes[OTHER_TEAM].is_full = True
    story.step(None, 250)
    assert story.shown(TEAM, "first") == COMPLETED


@pytest.mark.slow
def test_an_app_that_needs_a_full_edge_waits_beyond_its_deadline(story: Story) -> None:
    story.begin(edge_count=2, slots=1)
    story.world.edges["kiel"].fault = "hangs"
    story.apply(OTHER_TEAM, "long", "kiel", round={"deadlineSeconds": 86_400})
    story.apply(TEAM, "first", min_nodes=2, seconds=450)
    assert story.shown(TEAM, "first") == ("Waiting", "WaitingForClusters")
    assert "Its app waits for at least 2 clusters" in story.status(TEAM, "first").clusters[0].message
    story.step(story.world.restart_coordinator(5), 450)
    story.world.edges["kiel"].fault = ""
    story.step(None, 200)
    assert story.shown(TEAM, "first") == COMPLETED


@pytest.mark.full
def test_a_training_on_two_edges_is_not_overtaken_by_a_stream_on_each(story: Story) -> None:
    story.begin(edge_count=2, slots=1)
    story.apply(TEAM, "west-0", "basel", seconds=30)
    story.apply(TEAM, "east-0", "kiel")
    story.apply(TEAM, "both", minimum=2)
    for number in range(1, 5):
        story.apply(OTHER_TEAM, f"west-{number}", "basel")
        story.apply(OTHER_TEAM, f"east-{number}", "kiel")
        story.apply(TEAM, f"west-{number}", "basel", seconds=70)
    assert story.shown(TEAM, "both") == COMPLETED
