"""What a round needs while owners let clusters wait: the hub's plan beside the round machine itself."""

from __future__ import annotations

import dataclasses
from fractions import Fraction
from typing import Any

import pytest
import scene

from coordinator.aggregator import final_report, hub_messages, progress_collector
from coordinator.aggregator.rounds import events, instructions, machine
from coordinator.operator.planning import desired, snapshot
from federation.api.statuses import conditions
from federation.api.training import read_status
from federation.wire.messages import assignments

CLOSED = snapshot.Report("WAITING", "OutsideSchedule", "Rule nights opens at 20:00.")
READY = snapshot.Report("PREPARING")


class PlannedTraining:
    """A training whose aggregator is a round machine, and whose hub plans on what that one tells."""

    def __init__(self, clusters: str, minimum: int = 2, fraction: str = "0", **rules: Any) -> None:
        self.names = clusters
        self.now = 0.0
        self.training = scene.training(minimum, spec={"round": {"minimumFraction": fraction}})
        self.rules = events.RoundRules(
            quorum=minimum, minimum_fraction=Fraction(fraction), deadline_seconds=600, **rules
        )
        self.reports = scene.running(*clusters)
        self.away: dict[str, float] = {}
        self.changes: dict[str, dict[str, Any]] = {}
        self.begin()

    def begin(self, resumes_in: int | None = None) -> None:
        self.started = True
        self.failed = ""
        self.progress = progress_collector.Collector()
        self.machine = machine.RoundMachine(
            "cardiology/hospitals", self.rules, self.now, resumes_in=resumes_in
        )
        self.write()
        self.handle(self.roster())
        if resumes_in is None:
            self.connect(self.names)

    def connect(self, names: str) -> None:
        self.handle(*(events.NodeConnected(self.node(name), self.now) for name in names))

    def node(self, name: str) -> int:
        return self.names.index(name) + 1

    def handle(self, *facts: events.Event) -> None:
        for instruction in self.machine.handle(*facts):
            match instruction:
                case instructions.ReportCluster():
                    self.progress.on_cluster_report(instruction, scene.NOW + self.now)
                case instructions.ReportRound():
                    self.progress.on_round_report(instruction, scene.NOW + self.now)
                case instructions.FailTraining(_, message):
                    self.failed = message

    def ask(self, names: str, number: int = 3, kind: events.Kind = events.Kind.TRAIN, **how: Any) -> None:
        self.now += 1
        how = {"waits": True} | how
        messages = tuple(events.Outgoing(f"{kind}{number}{name}", self.node(name)) for name in names)
        batch = f"{kind}{number}{names}"
        self.handle(events.BatchPushed(batch, kind, messages, None, now=self.now, round=number, **how))

    def answer(self, names: str, number: int = 3, kind: events.Kind = events.Kind.TRAIN) -> None:
        self.now += 1
        for name in names:
            message = f"{kind}{number}{name}"
            self.handle(events.ReplyArrived(message, self.node(name), events.Accepted(10), self.now))

    def snap(self) -> snapshot.Snapshot:
        reported = hub_messages.progress_from_wire(hub_messages.progress_to_wire(self.progress.report()))
        aggregator = snapshot.Aggregator(
            started=True, address="127.0.0.1:1", server_name="s", progress=reported
        )
        clusters = (
            scene.cluster(
                name,
                connected=name not in self.away,
                disconnected_at=self.away.get(name),
                **self.changes.get(name, {}),
            )
            for name in self.names
        )
        return scene.snap(
            *clusters,
            training=self.training,
            reports={name: report for name, report in self.reports.items() if name not in self.away},
            aggregator=aggregator if self.started else snapshot.Aggregator(),
            now=scene.NOW + self.now,
        )

    def roster(self) -> events.RosterChanged:
        members = (
            events.RosterEntry(
                self.node(member.cluster), member.cluster, member.expected, member.reason, member.message
            )
            for member in desired.plan(self.snap()).roster
        )
        return events.RosterChanged(tuple(members), self.now)

    def write(self) -> dict[str, Any]:
        """The status, as the hub has it then."""
        self.training = dataclasses.replace(self.training, status=read_status(scene.rendered(self.snap())))
        return self.training.status.stored()

    def reconcile(self) -> desired.Stage:
        """The hub plans, tells the aggregator, and writes the status; one that is to end is gone."""
        self.now += 1
        plan = desired.plan(self.snap())
        if plan.stop is None and self.started:
            self.handle(self.roster())
        self.write()
        if plan.stop is not None:
            self.started = False
        return plan.stage

    def lower(self, minimum: int = 2, fraction: str = "0") -> None:
        """Somebody asks less of the rounds."""
        spec = scene.training(minimum, spec={"round": {"minimumFraction": fraction}}).spec
        self.training = dataclasses.replace(self.training, spec=spec)
        self.rules = dataclasses.replace(self.rules, quorum=minimum, minimum_fraction=Fraction(fraction))
        if self.started:
            self.handle(events.RulesChanged(self.rules, self.now))

    def report(self, **reports: snapshot.Report) -> desired.Stage:
        self.reports |= reports
        return self.reconcile()


@pytest.mark.parametrize(
    ("kind", "recipients", "fraction", "pauses"),
    [
        ("Train", "ab", "0", True),
        ("Train", "abc", "0", False),
        ("Train", "abc", "0.75", True),
        ("Train", "abc", "0.5", False),
        ("Train", "ac", "1", False),
        ("Evaluate", "abc", "1", False),
    ],
)
def test_a_cluster_that_closes_fails_nothing(kind: str, recipients: str, fraction: str, pauses: bool) -> None:
    """Two of three are left, as spec.clusters.minimum asks. A round that needs the third waits for it."""
    training = PlannedTraining("abc", fraction=fraction)
    training.ask(recipients, kind=events.Kind(kind))
    assert training.report(b=CLOSED) is (desired.Stage.WAITING if pauses else desired.Stage.RUNNING)
    assert not training.failed
    if pauses:
        status = training.training.status.stored()
        assert (status["phase"], status["summary"]["reason"]) == ("Waiting", "WaitingForClusters")
        assert "waiting for b." in conditions.find(status, "QuorumReached")["message"]
        assert training.report(a=READY, c=READY) is desired.Stage.WAITING
        assert training.report(b=READY) is desired.Stage.STARTING


def test_an_edge_that_is_shut_down_in_the_pause_is_still_needed() -> None:
    """Outside its hours; an aggregator would soon find its quorum lost."""
    training = PlannedTraining("abc", fraction="1")
    training.ask("abc")
    training.write()
    assert training.report(b=CLOSED) is desired.Stage.WAITING
    assert training.reconcile() is desired.Stage.WAITING
    training.away["b"] = scene.NOW + training.now
    assert training.reconcile() is desired.Stage.WAITING
    training.now += 1000
    assert training.reconcile() is desired.Stage.WAITING
    del training.away["b"]
    assert training.report(b=READY) is desired.Stage.STARTING


def test_a_strategy_without_rounds_needs_nobody() -> None:
    """FedBuff asks another cluster in the place of one that has gone."""
    training = PlannedTraining("abcd")
    training.ask("cd", 2, waits=False)
    training.ask("ab", 3, waits=False)
    training.write()
    assert training.report(b=CLOSED) is desired.Stage.RUNNING
    assert not training.failed


def test_who_closes_while_the_next_aggregator_comes_to_its_round_is_needed() -> None:
    """The new aggregator has sent no messages yet, and the last status contains the clusters that it will
    need.
    """
    training = PlannedTraining("abc", fraction="1")
    training.ask("abc")
    training.write()
    assert training.report(b=CLOSED) is desired.Stage.WAITING
    training.reports = dict.fromkeys("abc", READY)
    assert training.reconcile() is desired.Stage.STARTING
    training.begin(resumes_in=3)
    training.progress.resume_round(3, scene.NOW + training.now)
    assert training.reconcile() is desired.Stage.RUNNING
    assert training.report(b=CLOSED) is desired.Stage.WAITING


def test_what_a_round_needed_is_not_needed_after_it() -> None:
    """A training that was paused in an evaluation continues with spec.clusters.minimum."""
    training = PlannedTraining("abcd", fraction="0.75")
    training.ask("abcd")
    training.answer("abcd")
    training.ask("abcd", kind=events.Kind.EVALUATE)
    training.write()
    assert training.report(b=CLOSED, c=CLOSED, d=CLOSED) is desired.Stage.WAITING
    assert training.report(b=READY) is desired.Stage.STARTING


def test_who_was_not_asked_is_not_needed() -> None:
    """Its client has ended before its edge's word is here, and is lost in this round."""
    training = PlannedTraining("abc", fraction="1")
    training.ask("ab")
    training.write()
    training.handle(
        events.LinkLost(training.node("c"), training.now)
    )  # its client has ended before its edge's word is here
    training.write()
    assert training.report(c=CLOSED) is desired.Stage.RUNNING
    assert not training.failed


def test_a_minimum_that_is_lowered_helps_the_round_in_progress() -> None:
    """An operator who lowers the minimum before a cluster closes means the current round, not only the next
    one.
    """
    training = PlannedTraining("abc", minimum=3)
    training.ask("abc")
    training.write()
    training.lower(minimum=2)
    assert training.report(b=CLOSED) is desired.Stage.RUNNING
    assert not training.failed


@pytest.mark.parametrize(
    "departure",
    [
        {"acceptance": "Expelled"},
        {"labels": {"region": "asia"}},
        {"left": True},
    ],
    ids=["expelled", "selected no more", "left"],
)
def test_a_cluster_that_leaves_in_the_pause_fails_nothing(departure: dict[str, Any]) -> None:
    """The round cannot continue without it. The training waits until the round's requirement is lowered."""
    training = PlannedTraining("abc", fraction="1")
    training.ask("abc")
    training.write()
    assert training.report(b=CLOSED) is desired.Stage.WAITING
    training.changes["b"] = departure
    assert training.reconcile() is desired.Stage.WAITING
    training.lower(fraction="0.5")
    assert training.reconcile() is desired.Stage.STARTING


@pytest.mark.parametrize(("minimum", "fraction"), [(2, "1"), (3, "0")])
@pytest.mark.parametrize("is_evaluation", [False, True])
def test_an_expulsion_in_a_round_pauses_a_training_but_no_evaluation(
    minimum: int, fraction: str, is_evaluation: bool
) -> None:
    """A model service does not wait without end."""
    training = PlannedTraining("abc", minimum, fraction)
    if is_evaluation:
        model = assignments.EvaluatedModel("service", "hospitals", "1")
        training.training = dataclasses.replace(training.training, evaluates=model)
    training.ask("abc")
    training.write()
    training.changes["b"] = {"acceptance": "Expelled"}
    assert (training.reconcile() is desired.Stage.WAITING) != is_evaluation


def test_an_expulsion_that_leaves_the_minimum_pauses_nothing() -> None:
    training = PlannedTraining("abc")
    training.ask("abc")
    training.write()
    training.changes["b"] = {"acceptance": "Expelled"}
    assert training.reconcile() is desired.Stage.RUNNING


@pytest.mark.parametrize(("minimum", "fraction"), [(2, "1"), (3, "0")])
def test_a_needed_cluster_that_has_lost_its_slot_pauses_the_training(minimum: int, fraction: str) -> None:
    training = PlannedTraining("abc", minimum, fraction)
    if fraction == "1":
        training.ask("abc")
    training.write()
    training.changes["b"] = {"wait": snapshot.SlotWait("It waits behind lab/other.", is_asked=True)}
    assert training.reconcile() is desired.Stage.WAITING


@pytest.mark.parametrize(("cause", "pauses"), [("denial", False), ("edit", True), ("expulsion", True)])
def test_too_few_clusters_pause_a_training_only_after_a_users_decision(cause: str, pauses: bool) -> None:
    """Three are required, and a has refused. Refusals alone are left to the aggregator."""
    training = PlannedTraining("abcd", minimum=3)
    training.report(a=snapshot.Report("REFUSED", "PolicyDenied"))
    if cause == "denial":
        training.reports["b"] = training.reports["a"]
    elif cause == "edit":
        training.lower(minimum=4)
        training.training = dataclasses.replace(training.training, generation=4)
    else:
        training.changes["b"] = {"acceptance": "Expelled"}
    assert desired.plan(training.snap()).quorum.must_pause == pauses


def test_refusals_in_a_training_whose_clusters_all_had_a_slot_do_not_pause_it() -> None:
    training = PlannedTraining("abc", minimum=3)
    training.reports["a"] = snapshot.Report("REFUSED", "PolicyDenied")
    assert not desired.plan(training.snap()).quorum.must_pause


def test_a_round_counts_on_a_client_that_waits_for_a_node() -> None:
    training = PlannedTraining("abcd", fraction="0.75")
    training.ask("abcd")
    training.write()
    assert training.report(a=snapshot.Report("WAITING", "Unschedulable"), b=CLOSED) is desired.Stage.RUNNING


def test_a_round_that_a_denial_has_lost_does_not_pause_for_another_cluster() -> None:
    training = PlannedTraining("abcd", fraction="1")
    training.ask("abcd")
    training.write()
    assert training.report(a=snapshot.Report("REFUSED", "PolicyDenied"), b=CLOSED) is desired.Stage.RUNNING
    assert training.failed


def test_an_owner_who_refuses_in_the_pause_fails_nothing() -> None:
    """Owners change their minds."""
    training = PlannedTraining("abc", fraction="1")
    training.ask("abc")
    training.write()
    assert training.report(b=CLOSED) is desired.Stage.WAITING
    assert (
        training.report(b=snapshot.Report("REFUSED", "PolicyDenied", "Rule x says no."))
        is desired.Stage.WAITING
    )
    assert training.report(b=READY) is desired.Stage.STARTING


def goes_on_without_who_answered() -> PlannedTraining:
    """A round of three clusters pauses after `a` has answered. It continues while `a` may not take part."""
    training = PlannedTraining("abc", fraction="1", minimum=1)
    training.ask("abc")
    training.answer("a")
    training.write()
    assert training.report(a=CLOSED) is desired.Stage.RUNNING
    assert training.report(b=CLOSED) is desired.Stage.WAITING
    assert training.report(b=READY) is desired.Stage.STARTING
    return training


def test_what_was_answered_before_the_pause_counts() -> None:
    """The journal has it; its cluster may stay away."""
    goes_on_without_who_answered()


def test_a_reply_that_the_journal_has_counts_though_its_cluster_waits_now() -> None:
    """Else the training would come to another model than if it had not paused, or fail."""
    training = goes_on_without_who_answered()
    training.begin(resumes_in=3)
    members = tuple(events.RosterEntry(training.node(name), name) for name in "abc")
    training.handle(events.Resumed(members, 3, training.now))
    messages = tuple(events.Outgoing(f"Train3{name}", training.node(name)) for name in "abc")
    pushed = events.BatchPushed(
        "again",
        events.Kind.TRAIN,
        messages,
        None,
        waits=True,
        now=training.now,
        round=3,
        answered=frozenset({"Train3a"}),
    )
    training.handle(
        pushed, events.ReplyArrived("Train3a", training.node("a"), events.Accepted(10), training.now)
    )
    assert not training.failed


@pytest.mark.parametrize("minimum", [2, 3])
def test_a_training_that_has_failed_waits_for_nobody(minimum: int) -> None:
    """Its conditions do not say that it will continue."""
    training = PlannedTraining("abc", minimum=minimum, fraction="1")
    training.ask("abc")
    training.write()
    training.reports["b"] = CLOSED
    snap = training.snap()
    over = final_report.Finished(succeeded=False, reason="ServerAppFailed", cause="It divided by zero.")
    progress = dataclasses.replace(snap.aggregator.progress, finished=over)
    status = scene.rendered(
        dataclasses.replace(snap, aggregator=dataclasses.replace(snap.aggregator, progress=progress))
    )
    assert status["phase"] == "Failed"
    quorum = next(condition for condition in status["conditions"] if condition["type"] == "QuorumReached")
    assert quorum["reason"] != "WaitingForClusters"
