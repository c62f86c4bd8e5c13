"""A training without dropouts pauses for each member, whether or not the open round waits for it."""

from __future__ import annotations

import dataclasses

import pytest
import scene
import test_round_needs

from coordinator.aggregator import final_report
from coordinator.aggregator.rounds import events
from coordinator.operator.planning import desired, runs, snapshot
from federation.api.training import read_status
from tests.fakes import confidential, specs

Stage = desired.Stage


def set_round(planned: test_round_needs.PlannedTraining, rules: dict, **fields) -> None:
    spec = specs.spec(round=rules, clusters={"minimum": 2, **fields})
    spec = planned.training.spec.model_copy(update={"round": spec.round, "clusters": spec.clusters})
    planned.training = dataclasses.replace(planned.training, spec=spec)


@pytest.fixture
def planned() -> test_round_needs.PlannedTraining:
    """Three clusters, of which two would be enough, have trained. Only c's evaluation is still open."""
    planned = test_round_needs.PlannedTraining("abc", needs_members=True)
    set_round(planned, {})
    planned.handle(events.NodesAsked(0, False))
    planned.ask("abc")
    planned.answer("abc")
    planned.ask("abc", kind=events.Kind.EVALUATE)
    planned.answer("ab", kind=events.Kind.EVALUATE)
    assert planned.reconcile() is Stage.RUNNING
    return planned


@pytest.mark.parametrize("name", "ac")
def test_it_pauses_until_the_member_is_back(planned, name: str) -> None:
    assert planned.report(**{name: test_round_needs.CLOSED}) is Stage.WAITING
    assert planned.reconcile() is Stage.WAITING and not planned.failed
    assert f"waiting for {name}" in desired.plan(planned.snap()).quorum.message
    assert planned.report(**{name: test_round_needs.READY}) is not Stage.WAITING


@pytest.mark.parametrize("minimum", [2, 3])
def test_the_quorum_is_reached_until_a_member_waits(planned, minimum: int) -> None:
    set_round(planned, {}, minimum=minimum)
    assert desired.plan(planned.snap()).quorum.is_reached
    planned.reports["c"] = test_round_needs.CLOSED
    assert "needs every cluster that has taken part" in desired.plan(planned.snap()).quorum.message


def test_the_advised_fraction_ends_the_pause(planned) -> None:
    assert planned.report(c=test_round_needs.CLOSED) is Stage.WAITING
    assert "set spec.round.minimumFraction" in desired.plan(planned.snap()).quorum.message
    set_round(planned, {"minimumFraction": "0.5"})
    assert planned.reconcile() is not Stage.WAITING


def test_a_selector_without_the_member_ends_the_pause(planned) -> None:
    assert planned.report(c=test_round_needs.CLOSED) is Stage.WAITING
    planned.changes["c"] = {"labels": {"retired": "yes"}}
    set_round(planned, {}, selector={"matchExpressions": [{"key": "retired", "operator": "DoesNotExist"}]})
    assert planned.reconcile() is not Stage.WAITING


def test_a_spare_cluster_does_not_keep_the_slot_of_a_member_that_was_away(planned) -> None:
    set_round(planned, {}, maximum=3)
    planned.names += "0"
    planned.report(a=test_round_needs.CLOSED)
    assert planned.report(c=snapshot.Report("REFUSED", "PolicyDenied")) is Stage.WAITING
    planned.report(a=test_round_needs.READY, c=test_round_needs.READY)
    assert [entry.cluster for entry in desired.plan(planned.snap()).members if entry.placed] == list("abc")


def test_a_member_that_leaves_pauses_it(planned) -> None:
    planned.changes["a"] = {"left": True}
    assert [planned.reconcile(), planned.reconcile()] == [Stage.WAITING] * 2


def test_a_member_that_refuses_in_the_pause_is_still_needed(planned) -> None:
    assert planned.report(c=test_round_needs.CLOSED) is Stage.WAITING
    assert planned.report(c=snapshot.Report("REFUSED", "PolicyDenied")) is Stage.WAITING
    assert planned.report(c=test_round_needs.READY) is Stage.STARTING


@pytest.mark.parametrize(
    ("report", "stage"),
    [
        (snapshot.Report("REFUSED", "Halted"), Stage.WAITING),
        (snapshot.Report("REFUSED", "PolicyDenied"), Stage.RUNNING),  # the aggregator fails the training
        (snapshot.Report("WAITING", "Unschedulable"), Stage.RUNNING),
    ],
    ids=["halted", "denied", "no node"],
)
def test_only_a_wait_for_the_owner_pauses_it(planned, report: snapshot.Report, stage: Stage) -> None:
    assert planned.report(c=report) is stage


def test_a_pause_lasts_until_the_members_client_can_start(planned) -> None:
    assert planned.report(c=test_round_needs.CLOSED) is Stage.WAITING
    assert planned.report(c=snapshot.Report("WAITING", "Unschedulable")) is Stage.WAITING


def test_it_pauses_for_a_member_that_has_lost_its_slot(planned) -> None:
    planned.changes["c"] = {"wait": snapshot.SlotWait("It waits behind lab/other.", is_asked=True)}
    assert [planned.reconcile(), planned.reconcile()] == [Stage.WAITING] * 2


def test_a_cluster_that_never_took_part_does_not_pause_it(planned) -> None:
    planned.names += "d"
    assert planned.report(d=test_round_needs.CLOSED) is Stage.RUNNING


def test_a_cluster_is_a_member_from_its_first_message() -> None:
    planned = test_round_needs.PlannedTraining("abc", needs_members=True)
    set_round(planned, {})
    planned.ask("abc", number=1)
    assert planned.report(c=test_round_needs.CLOSED) is Stage.WAITING


@pytest.mark.parametrize(("reason", "waits"), [("ServerAppFailed", False), ("SuspendRequested", True)])
def test_an_aggregator_that_has_ended_needs_its_members_only_after_a_pause(planned, reason, waits) -> None:
    planned.reports["c"] = test_round_needs.CLOSED
    running = planned.snap()
    progress = dataclasses.replace(running.aggregator.progress, finished=final_report.build(reason, "Ended."))
    ended = dataclasses.replace(
        running, aggregator=dataclasses.replace(running.aggregator, progress=progress)
    )
    quorum = desired.plan(ended).quorum
    assert (quorum.must_pause, quorum.reason == "WaitingForClusters") == (waits, waits)


def test_a_pause_does_not_hide_that_the_aggregator_has_crashed_for_good(planned) -> None:
    planned.reports["c"] = test_round_needs.CLOSED
    running = planned.snap()
    aggregator = dataclasses.replace(running.aggregator, exit=snapshot.Exit("exit status 1"))
    assert not desired.plan(dataclasses.replace(running, aggregator=aggregator)).quorum.must_pause


def test_an_app_that_runs_fedbuff_itself_has_no_members() -> None:
    planned = test_round_needs.PlannedTraining("abc", needs_members=True)
    set_round(planned, {})
    planned.ask("abc", waits=False, is_of_fedbuff=True)
    planned.answer("abc")
    planned.write()
    assert planned.report(c=test_round_needs.CLOSED) is Stage.RUNNING


def test_a_confidential_training_with_dropouts_has_no_members_to_wait_for() -> None:
    planned = test_round_needs.PlannedTraining("abc", fraction="1")
    settings = scene.training(1, spec=confidential.SPEC).spec.confidential
    spec = planned.training.spec.model_copy(update={"confidential": settings})
    planned.training = dataclasses.replace(planned.training, spec=spec)
    planned.ask("abc")
    planned.reports["c"] = test_round_needs.CLOSED
    assert not desired.plan(planned.snap()).quorum.awaited_members


def test_a_confidential_training_waits_without_a_pause_and_without_a_deadline(planned) -> None:
    settings = scene.training(1, spec=confidential.SPEC).spec.confidential
    spec = planned.training.spec.model_copy(update={"confidential": settings})
    planned.training = dataclasses.replace(planned.training, spec=spec)
    assert planned.report(c=test_round_needs.CLOSED) is Stage.RUNNING
    planned.handle(events.TimePassed(planned.now + 5000))
    assert not planned.failed


@pytest.mark.parametrize(
    ("fields", "digest"),
    [
        (
            {"round": {"minimumFraction": "0"}, "model": {"keepRounds": 3}},
            "1fda0149cc0e0a995db047bbadb8351c9f58068a2300929486e63de3b6d6dfec",
        ),
        (
            {"round": {"minimumFraction": "0", "deadlineSeconds": 9}, "model": {"keepRounds": 1}},
            "0b87c7f2213f116dd187e6a6b2e6649e9f92c480c1b52ffde03a644d2e107acf",
        ),
        (
            {"round": {"minimumFraction": "0.0"}},
            "31c9a99be72c20e2d9df93b66c54cc03718f553c6bf539c63f74cd9322573895",
        ),
        (
            {"round": {"minimumFraction": "0.5"}},
            "3eb3e438d5b59e6880c40415f9b82d07262abcb0d74e47fc3474145ac6a231f9",
        ),
    ],
)
def test_a_spec_that_0_12_has_stored_keeps_its_digest(fields: dict, digest: str) -> None:
    """That release has computed the digests."""
    assert runs.digest(specs.spec(**fields)) == f"sha256:{digest}"


def test_the_last_message_names_a_selected_cluster_that_never_took_part(planned) -> None:
    planned.names += "de"
    planned.changes["e"] = {"offered": frozenset()}
    planned.reports["d"] = snapshot.Report("REFUSED", "PolicyDenied")
    running = planned.snap()
    progress = dataclasses.replace(
        running.aggregator.progress, finished=final_report.build("AllRoundsDone", "Done.")
    )
    ended = dataclasses.replace(
        running, aggregator=dataclasses.replace(running.aggregator, progress=progress)
    )
    message = read_status(scene.rendered(ended)).condition("Completed").message
    assert message.endswith("The training was without d in all rounds.")
