"""Sequences that have broken a law. The laws are checked after each of their steps."""

from collections.abc import Iterator

import pytest

from coordinator.models import training_status
from hanse.common.session import errors
from tests.sequences import aggregators, hub, laws, machine, world

FIRST = hub.TEAMS[0], "first"
TYPO = {"clusters": {"selector": {"matchLabels": {"region": "eruope"}}}}
TOO_LARGE = {"server": {"resources": {"requests": {"memory": "64Gi"}}}}

DROPOUTS = {"deadlineSeconds": world.DEADLINE_SECONDS, "minimumFraction": "0"}


class Story(machine.Sequence):
    def train(
        self, *, edges: int = 2, minimum: int = 2, min_nodes: int = 1, seconds: int = 30, **spec
    ) -> None:
        """Return in the second round of a training."""
        self.begin(edge_count=edges)
        self.step(self.world.apply(FIRST, minimum=minimum, min_nodes=min_nodes, **spec), seconds)

    @property
    def training(self):
        return self.run(self.world.find(FIRST))

    @property
    def shown(self) -> tuple[str, str]:
        """The columns Phase and Reason of `kubectl get ft`."""
        return self.training.phase, self.training.status.summary.reason

    @property
    def message(self) -> str:
        return training_status.message(self.training.status)

    def warnings(self) -> list[str]:
        events = self.run(self.world.hub.events.list("Event")).items
        return [event["reason"] for event in events if event["type"] == "Warning"]

    def completes_after_the_advised_steps(self) -> None:
        self.run(laws.advice_works(self.world))
        assert self.shown == ("Completed", "AllRoundsDone"), self.message
        assert self.training.model.round == aggregators.ROUNDS


@pytest.fixture
def story() -> Iterator[Story]:
    story = Story()
    yield story
    story.close()


@pytest.mark.promise("An imported hub continues its trainings")
@pytest.mark.parametrize("how", ["export_and_import", "restore_like_velero"])
@pytest.mark.parametrize("suspends", [False, True])
def test_a_restored_training_accepts_its_old_clients(story: Story, how: str, suspends: bool) -> None:
    story.train()
    story.step(story.world.edit(FIRST, {"suspend": suspends}), 5)
    story.step(getattr(story.world, how)(120), 20)
    story.step(getattr(story.world, how)(120), 1)
    story.completes_after_the_advised_steps()


@pytest.mark.slow
def test_a_training_that_is_hours_old_survives_a_disaster(story: Story) -> None:
    story.train()
    story.step(story.world.edit(FIRST, {"round": {"deadlineSeconds": 86_400}}), 15)
    story.world.edges["kiel"].fault = "hangs"
    story.step(story.world.wait_long(days=0.25), 1)
    assert story.shown == ("Running", "RoundInProgress")
    story.world.edges["kiel"].is_cut_off = True
    story.step(story.world.export_and_import(3600), 70)
    story.world.edges["kiel"].fault = ""
    story.completes_after_the_advised_steps()


@pytest.mark.promise("No model is deleted while a service uses it")
def test_a_served_model_outlasts_worse_retrainings(story: Story) -> None:
    story.train(seconds=100)
    story.step(story.world.serve(FIRST), 10)
    for accuracy in (0.5, 0.6, 0.7):
        story.step(story.world.edit(FIRST, {"app": {"runConfig": {"accuracy": accuracy}}}), 120)
    versions = sorted(card.parent.name for card in story.world.directory.rglob("card.json"))
    assert versions == ["4", "4-3", "4-4"], "the served one, the one that the status named, and the newest"


def test_a_minimum_above_the_number_of_edges_pauses_a_training(story: Story) -> None:
    story.train()
    story.step(story.world.edit(FIRST, {"clusters": {"minimum": 3}}), 70)
    assert story.shown == ("Waiting", "QuorumNotReached")
    story.completes_after_the_advised_steps()


@pytest.mark.parametrize("seconds", [21, 30])
@pytest.mark.parametrize(
    ("cause", "reason"), [("expel", "Expelled"), ("leave", "ClusterLeft"), ("typo", "NotSelected")]
)
def test_a_training_waits_for_a_cluster_that_was_taken_from_it(story: Story, cause, reason, seconds) -> None:
    story.train(min_nodes=2, seconds=seconds)
    world = story.world
    story.step(world.edit(FIRST, TYPO) if cause == "typo" else getattr(world, cause)("kiel"), 70)
    assert story.training.phase == "Waiting"
    assert story.training.clusters[1].reason == reason
    assert "min_available_nodes" not in story.message
    story.step(story.world.wait_long(30), 70)
    story.completes_after_the_advised_steps()


def test_an_app_that_waits_for_more_clusters_names_the_one_that_has_gone(story: Story) -> None:
    story.train(minimum=1, min_nodes=2, round=DROPOUTS)
    story.step(story.world.expel("kiel"), 70)
    assert story.shown == ("Waiting", "AppWaitsForClusters")
    assert "kiel (Expelled" in story.message
    story.completes_after_the_advised_steps()


@pytest.mark.promise("A training in which nobody has trained is not Completed")
@pytest.mark.parametrize(("fault", "reason"), [("fails", "ClientAppFailed"), ("hangs", "DeadlineExceeded")])
def test_one_edge_needs_its_quorum_too(story: Story, fault: str, reason: str) -> None:
    story.train(edges=1, minimum=1)
    story.world.edges["basel"].fault = fault
    story.step(None, 1500)
    assert story.shown == ("Failed", reason)


def test_a_client_that_is_killed_for_memory_is_not_a_lost_link(story: Story) -> None:
    story.train()
    story.world.edges["kiel"].fault = "out of memory"
    reasons = []
    for _ in range(20):
        story.step(None, 1)
        reasons.append(story.training.clusters[1].reason)
    first = reasons.index("OutOfMemory")
    assert "LinkLost" not in reasons[first:]
    story.step(story.world.edit(FIRST, {"client": {"resources": {"limits": {"memory": "4Gi"}}}}), 1)
    story.completes_after_the_advised_steps()


def test_a_slow_server_app_does_not_blame_an_edge(story: Story) -> None:
    story.world.server_fault = "hangs"
    story.train(seconds=70)
    assert "waiting for" not in story.message
    assert "ServerApp" in story.message


def test_a_missing_image_is_a_warning_and_outlasts_the_first_certificate(story: Story) -> None:
    story.world.hub.lacks_image = True
    story.train(seconds=70)
    assert story.shown == ("Waiting", "ImageNotPulled")
    assert story.warnings() == ["ImageNotPulled"]
    story.step(story.world.wait_long(30), 70)
    story.completes_after_the_advised_steps()


def test_a_full_volume_is_shown_in_the_phase(story: Story) -> None:
    story.train()
    story.world.hub.volumes[FIRST[0]].is_full = True
    story.step(None, 70)
    assert story.shown == ("Waiting", "StorageFull")
    story.step(story.world.restart_coordinator(5), 20)
    assert story.training.status.round.current == 2
    story.completes_after_the_advised_steps()


@pytest.mark.promise("Once a fault is gone, a training continues without a restart by hand")
@pytest.mark.parametrize("seconds_before", [1, 30], ids=["at the start", "in a round"])
def test_an_edge_with_a_full_gate_waits_without_pods_and_continues(story: Story, seconds_before: int) -> None:
    story.train(seconds=seconds_before)
    story.world.edges["kiel"].has_full_gate = True
    story.step(None, 300)
    assert story.training.phase == "Waiting"
    assert "kiel" in story.message
    assert not story.world.edges["kiel"].clients
    assert max(story.world.pod_starts.values(), default=0) <= 1
    story.run(laws.trainings_recover(story.world))
    assert story.shown == ("Completed", "AllRoundsDone")
    assert max(story.world.pod_starts.values()) == 1


@pytest.mark.parametrize("coordinator_restarts", [False, True])
def test_other_resources_replace_a_pod_that_was_not_admitted(story: Story, coordinator_restarts) -> None:
    story.begin(edge_count=1)
    story.step(story.world.apply(FIRST, minimum=1, min_nodes=1), 0)
    story.step(story.world.edit(FIRST, {"suspend": True}), 20)
    story.step(story.world.edit(FIRST, TOO_LARGE | {"suspend": False}), 70)
    assert story.shown == ("Waiting", "NotAdmitted")
    if coordinator_restarts:
        story.world.hub.stop_coordinator()
        story.run(story.world.edit(FIRST, {"server": {"resources": {"requests": {"memory": "2Gi"}}}}))
        story.step(story.world.restart_coordinator(5), 200)
        assert story.shown == ("Completed", "AllRoundsDone")
    story.completes_after_the_advised_steps()


def test_a_deleted_claim_is_created_again(story: Story) -> None:
    story.train()
    story.step(story.world.delete_claim(FIRST[0]), 70)
    story.completes_after_the_advised_steps()


def test_an_ended_training_asks_for_no_approval(story: Story) -> None:
    story.begin(edge_count=2, asks_owner=True)
    story.step(story.world.apply(FIRST, minimum=1, min_nodes=1), 200)
    assert story.shown == ("Completed", "AllRoundsDone")
    assert "approv" in story.training.clusters[0].message
    assert "hanse approve" not in story.training.clusters[0].message


def test_restarts_do_not_delay_the_pause_for_a_lost_edge(story: Story) -> None:
    story.train()
    story.world.edges[world.EDGES[0]].uninstall()
    story.step(None, 25)
    story.step(story.world.restart_coordinator(1), 120)
    story.step(story.world.restart_coordinator(90), 120)
    assert story.shown == ("Waiting", "WaitingForClusters"), story.message


def test_a_training_pauses_for_an_edge_that_went_while_no_coordinator_ran(story: Story) -> None:
    story.train()
    story.run(story.world.stop_coordinator())
    story.world.edges[world.EDGES[0]].uninstall()
    story.step(story.world.restart_coordinator(80), 300)
    assert story.shown == ("Waiting", "WaitingForClusters"), story.message


def edges_with_state(story: Story) -> list[str]:
    return [name for name, edge in story.world.edges.items() if edge.saved_states]


@pytest.mark.parametrize("restarts", [False, True])
def test_a_failed_training_continues_after_the_step_that_it_names(story: Story, restarts: bool) -> None:
    story.train()
    story.world.edges["kiel"].fault = "fails"
    story.step(None, 70)
    assert story.shown == ("Failed", "ClientAppFailed")
    assert "continue in round 2 with `hanse trainings retry cardiology/first`" in story.message
    story.world.edges["kiel"].fault = ""
    story.step(story.world.restart_coordinator(5) if restarts else None, 70)
    assert edges_with_state(story) == ["basel", "kiel"]

    story.step(story.world.retry(FIRST), 100)

    assert story.shown == ("Completed", "AllRoundsDone"), story.message
    assert story.training.status.run is None
    assert edges_with_state(story) == []


def test_a_retry_gives_an_overdue_training_its_time_again(story: Story) -> None:
    story.train()
    story.step(story.world.edit(FIRST, {"activeDeadlineSeconds": 55}), 70)
    assert story.shown == ("Failed", "ActiveDeadlineExceeded")
    story.step(story.world.retry(FIRST), 70)
    assert story.shown == ("Completed", "AllRoundsDone"), story.message


def test_who_stops_a_failed_training_frees_its_edges(story: Story) -> None:
    story.train()
    story.world.server_fault = "fails"
    story.step(None, 70)
    story.step(story.world.edit(FIRST, {"stop": True}), 5)
    assert edges_with_state(story) == []
    with pytest.raises(errors.Refused, match=r"cannot continue, because spec\.stop is true"):
        story.run(story.world.retry(FIRST))


@pytest.mark.promise("A training waits while an owner deletes a dataset and declares it again")
@pytest.mark.parametrize(
    ("minimum", "spec", "seconds", "phase"),
    [(2, {}, 1000, "Waiting"), (1, {}, 1000, "Waiting"), (1, {"round": DROPOUTS}, 70, "Running")],
)
def test_a_deleted_data_set_is_waited_for(
    story: Story, minimum: int, spec: dict, seconds: int, phase: str
) -> None:
    story.train(minimum=minimum, **spec)
    story.step(story.world.edges["kiel"].declare_dataset(False), seconds)
    assert (story.training.phase, story.training.current_round) == (phase, 2)
    assert [entry.reason for entry in story.training.clusters if entry.name == "kiel"] == [
        "DatasetUnavailable"
    ]

    story.step(story.world.edges["kiel"].declare_dataset(True), 100)

    assert story.shown == ("Completed", "AllRoundsDone"), story.message
    (journal,) = story.world.journals
    assert [len(entry.counted) for entry in journal.rounds] == [2] * aggregators.ROUNDS


def test_a_training_that_an_upgrade_makes_pending_keeps_its_clients_state(story: Story) -> None:
    story.train()
    story.step(story.world.upgrade(5), 70)
    assert story.shown == ("Pending", "ImageNotAllowed")
    story.step(story.world.restart_coordinator(5), 70)
    assert edges_with_state(story) == ["basel", "kiel"]
    story.completes_after_the_advised_steps()


def test_a_training_that_an_older_export_starts_again_stores_another_version(story: Story) -> None:
    story.train()
    story.step(story.world.edit(FIRST, {"model": {"keepRounds": 2}}), 1)
    story.step(story.world.export(), 100)
    first_model = story.training.model
    story.step(story.world.import_older_export(5), 200)
    assert story.shown == ("Completed", "AllRoundsDone")
    assert story.training.model.uri == f"{first_model.uri}-2"


@pytest.mark.slow
def test_a_restored_service_keeps_the_model_that_its_rollout_chose(story: Story) -> None:
    story.train(seconds=100)
    story.step(story.world.serve(FIRST), 10)
    for accuracy in (0.5, 0.4, 0.3):
        story.step(story.world.edit(FIRST, {"app": {"runConfig": {"accuracy": accuracy}}}), 120)
        story.step(story.world.restore_like_velero(5), 70)
    service = story.run(story.world.hub.api.get("ModelService", FIRST[1], FIRST[0]))
    assert service["status"]["model"]["version"] == "4"


def test_a_data_set_that_goes_just_before_the_first_round_is_waited_for(story: Story) -> None:
    story.train(edges=1, minimum=1, seconds=4)
    assert (story.training.phase, story.training.current_round) == ("Preparing", 0)
    story.step(story.world.edges["basel"].declare_dataset(False), 70)
    story.completes_after_the_advised_steps()


def test_a_failed_run_keeps_its_rounds_when_its_limit_is_raised(story: Story) -> None:
    story.train()
    story.world.edges["kiel"].fault = "fails"
    story.step(None, 70)
    story.world.edges["kiel"].fault = ""
    story.step(story.world.edit(FIRST, {"server": {"resources": {"limits": {"memory": "3Gi"}}}}), 5)
    assert story.training.phase == "Failed"
    story.step(story.world.retry(FIRST), 100)
    assert (story.training.phase, story.training.status.run) == ("Completed", None)


def test_a_client_stops_while_another_edge_hangs_and_outlasts_the_coordinator(story: Story) -> None:
    story.world.idle_seconds = 5
    story.train()
    fast, slow = (story.world.edges[name] for name in world.EDGES[:2])
    slow.fault = "hangs"
    story.step(None, 30)
    assert fast.idle_stops == 1 and not fast.clients
    assert {entry.name: entry.reason for entry in story.training.clusters}[fast.name] == "ClientIdle"
    slow.fault = ""
    story.step(story.world.restart_coordinator(1), 200)
    assert story.shown == ("Completed", "AllRoundsDone"), story.message


def test_edges_keep_their_state_until_the_status_has_recorded_the_end(story: Story) -> None:
    story.train()
    while story.training.current_round < aggregators.ROUNDS:
        story.step(None, 1)
    kiel, uid = story.world.edges["kiel"], story.training.uid
    kiel.is_cut_off = True
    while story.training.phase != "Waiting":
        story.step(None, 10)
    kiel.is_cut_off = False
    for _ in range(10):
        story.world.disturb_api_server("refuses")
        story.step(None, 10)
    assert story.training.phase == "Waiting" and uid in kiel.saved_states
    story.step(None, 2 * world.API_FAULT_SECONDS)
    assert story.shown == ("Completed", "AllRoundsDone") and uid not in kiel.saved_states


def _list_updates(story: Story) -> list[list[str]]:
    return [sorted(updates) for updates in story.world.journals[-1].updates()]


def test_the_first_round_waits_for_a_late_approval(story: Story) -> None:
    story.begin(edge_count=3, asks_owner=True)
    story.step(story.world.apply(FIRST, minimum=None, min_nodes=1), 700)
    assert story.shown == ("Waiting", "WaitingForClusters")
    assert "waiting for basel (ApprovalNeeded)" in story.message
    story.completes_after_the_advised_steps()
    assert _list_updates(story) == [["basel", "kiel", "riga"]] * aggregators.ROUNDS


def _fail_at_kiel(story: Story, minimum: int) -> None:
    story.begin(edge_count=3)
    story.step(story.world.apply(FIRST, minimum=minimum, min_nodes=1), 1)
    while not story.world.journals or not story.world.journals[-1].updates():
        story.step(None, 1)
    story.world.edges["kiel"].fault = "fails"
    story.step(None, 120)
    assert story.shown == ("Failed", "ClientAppFailed")


@pytest.mark.parametrize("how", ["restart_coordinator", "export_and_import", "restore_like_velero"])
def test_a_retry_waits_for_a_member_that_sampling_has_not_drawn(story: Story, how: str) -> None:
    story.world.samples = True
    _fail_at_kiel(story, minimum=2)
    story.world.edges["kiel"].fault, story.world.edges["riga"].is_cut_off = "", True
    story.step(getattr(story.world, how)(1), 20)
    story.step(story.world.retry(FIRST), 400)
    assert story.shown == ("Waiting", "WaitingForClusters") and "waiting for riga." in story.message
    story.completes_after_the_advised_steps()
    assert _list_updates(story) == [["basel"], ["kiel"], ["riga"], ["basel"]]


@pytest.mark.parametrize(
    ("minimum", "advice"), [(1, '"0.5" before'), (3, '"0.5" and spec.clusters.minimum to 2 before')]
)
def test_the_advised_dropouts_keep_the_rounds(story: Story, minimum: int, advice: str) -> None:
    _fail_at_kiel(story, minimum)
    steps = "hanse trainings retry", f"set spec.round.minimumFraction to {advice}", "delete the training"
    places = [story.message.index(step) for step in steps]
    assert places == sorted(places)

    change = {"round": {"minimumFraction": "0.5"}, "clusters": {"minimum": min(minimum, 2)}}
    story.step(story.world.edit(FIRST, change), 1)
    story.step(story.world.retry(FIRST), 200)

    assert story.shown == ("Completed", "AllRoundsDone"), story.message
    assert _list_updates(story)[0] == ["basel", "kiel", "riga"]
