"""Tests for the agent's table of assignments: scenarios and laws."""

import dataclasses

import hypothesis
import pytest
from hypothesis import strategies as st

from edge_agent.agent import events, instructions, lifecycle
from edge_agent.agent.lifecycle import State, Trigger
from edge_agent.policy import decision as policy
from federation.api.owner_rules.release import Release
from federation.api.statuses import reasons
from federation.wire.messages.assignment_states import AssignmentState
from tests.unit.edge_agent.agent.lifecycle_events import (
    ADDRESSED,
    DIGEST,
    FETCHED,
    ISSUED,
    LATER,
    MOVED,
    NO,
    PLAIN,
    UID,
    YES,
    decided,
    died,
    kinds,
    running,
    wanted,
)


def test_from_the_hubs_wish_to_its_end() -> None:
    """Decide, prepare, wait for the aggregator, run, end, be forgotten."""
    table = lifecycle.AssignmentStateMachine()
    assert kinds(table.handle(0, wanted(PLAIN))) == []
    assert table.states() == {UID: State.DECIDING}
    assert kinds(table.handle(1, decided(YES))) == ["PREPARING", "FetchBundle", "RequestCertificate"]
    assert kinds(table.handle(2, ISSUED)) == []
    assert kinds(table.handle(3, FETCHED)) == ["PREPARING"]
    assert table.states() == {UID: State.READY}
    assert kinds(table.handle(4, wanted(ADDRESSED))) == ["StartClient", "PREPARING"]
    assert kinds(table.handle(5, died(0))) == ["STOPPED TrainingEnded"]
    assert table.states() == {UID: State.ENDED}
    assert kinds(table.handle(6, wanted())) == ["STOPPED TrainingEnded", "Discard"]
    assert table.states() == {}


def test_a_training_that_rests_keeps_what_its_client_kept() -> None:
    """Its client ends, and no state is deleted. When the training continues, the next client starts."""
    table = running()
    on_hold = dataclasses.replace(PLAIN, on_hold=True)
    assert kinds(table.handle(1, wanted(on_hold))) == ["StopClient"]
    assert table.states() == {UID: State.STOPPING}
    assert kinds(table.handle(2, died(0), decided(YES))) == ["PREPARING"]
    assert table.states() == {UID: State.READY}
    assert "until the training resumes" in table.reports()[0].message
    assert kinds(table.handle(3, wanted(MOVED))) == ["StartClient", "PREPARING"]
    table.handle(4, wanted(on_hold), died(0), decided(YES))
    assert kinds(table.handle(5, wanted())) == ["STOPPED TrainingEnded", "Discard"]


def test_a_client_that_was_sent_home_is_started_for_the_training_that_goes_on() -> None:
    """This also holds if the hub was unreachable during the pause, and the aggregator has the same address as
    before.
    """
    table = running()
    assert kinds(table.handle(1, died(0))) == ["STOPPED TrainingEnded"]
    assert kinds(table.handle(2, wanted(ADDRESSED))) == []
    goes_on = dataclasses.replace(ADDRESSED, generation=3)
    assert kinds(table.handle(3, wanted(goes_on))) == ["StartClient", "PREPARING"]
    changed = dataclasses.replace(goes_on, generation=4)
    assert kinds(table.handle(4, wanted(changed))) == []
    assert kinds(table.handle(5, died(0), wanted(changed))) == ["STOPPED TrainingEnded"]
    assert table.states() == {UID: State.ENDED}, "another change of the spec does not restart the client"


def test_a_client_that_was_sent_home_before_its_agent_knew_can_go_on() -> None:
    """The hub waits for that word: what it had heard is that the client ended."""
    table = running()
    assert kinds(table.handle(1, died(0))) == ["STOPPED TrainingEnded"]
    assert kinds(table.handle(2, wanted(dataclasses.replace(PLAIN, on_hold=True)))) == ["PREPARING"]
    assert "until the training resumes" in table.reports()[0].message
    assert kinds(table.handle(3, wanted(ADDRESSED))) == ["StartClient", "PREPARING"]


@pytest.mark.parametrize("together", [False, True])
def test_a_client_that_was_sent_home_while_the_hub_was_away_is_started_if_it_is_still_wanted(
    together: bool,
) -> None:
    """The training was paused without a user's request, so neither its address nor its spec has changed."""
    table = running()
    assert kinds(table.handle(1, died(0))) == ["STOPPED TrainingEnded"]
    if not together:
        assert kinds(table.handle(2, events.SessionOpened())) == [], (
            "the hub has not sent its assignments yet"
        )
    happened = [events.SessionOpened()] * together + [wanted(ADDRESSED)]
    assert kinds(table.handle(3, *happened)) == ["StartClient", "PREPARING"]
    assert kinds(table.handle(4, events.SessionOpened(), wanted(ADDRESSED))) == [], "it runs"


def test_an_aggregator_without_an_address_ends_no_client() -> None:
    """It may be on its way back; only a training that rests ends them."""
    table = running()
    assert kinds(table.handle(1, wanted(PLAIN))) == []
    assert table.states() == {UID: State.RUNNING}


def test_an_installed_app_is_not_fetched() -> None:
    """It is part of the image; only the certificate is awaited."""
    table = lifecycle.AssignmentStateMachine()
    installed = dataclasses.replace(ADDRESSED, client_app="pkg:app")
    assert kinds(table.handle(0, wanted(installed), decided(YES))) == ["PREPARING", "RequestCertificate"]
    assert kinds(table.handle(1, ISSUED)) == ["StartClient", "PREPARING"]


def test_a_refusal_is_reported_once_and_healed_by_a_new_policy() -> None:
    """The same decision says nothing twice; another message does; permission prepares at once."""
    table = lifecycle.AssignmentStateMachine()
    assert kinds(table.handle(0, wanted(ADDRESSED), decided(NO))) == ["REFUSED ImageNotAllowed"]
    assert kinds(table.handle(1, decided(NO))) == []
    assert kinds(table.handle(2, decided(dataclasses.replace(NO, message="other words")))) == [
        "REFUSED ImageNotAllowed"
    ]
    assert kinds(table.handle(3, decided(LATER))) == ["WAITING OutsideSchedule"]
    assert kinds(table.handle(4, decided(YES))) == ["PREPARING", "FetchBundle", "RequestCertificate"]


@pytest.mark.parametrize("decision, want", [(NO, State.REFUSED), (LATER, State.WAITING)])
def test_a_revoked_permission_ends_the_running_client(decision: policy.Decision, want: State) -> None:
    """The hub gets the reason at once. When the client has ended, the assignment is in the state that the
    policy requires.
    """
    table = running()
    assert kinds(table.handle(1, decided(decision)))[0] == "StopClient"
    assert table.states() == {UID: State.STOPPING}
    assert table.reports()[0].message == decision.message
    assert kinds(table.handle(2, died(0))) == []
    assert table.states() == {UID: want}


def test_permission_given_back_starts_without_preparing_again() -> None:
    """App and certificate are still here."""
    table = running()
    table.handle(1, decided(NO), died(0))
    assert kinds(table.handle(2, decided(YES))) == ["StartClient", "PREPARING"]


def test_no_longer_wanted_ends_the_client_and_removes_its_files() -> None:
    """Files go only after the client is gone."""
    table = running()
    assert kinds(table.handle(1, wanted())) == ["StopClient"]
    assert kinds(table.handle(2, died(0))) == ["STOPPED TrainingEnded", "Discard"]
    assert table.states() == {}


def test_wanted_again_while_the_client_stops() -> None:
    """The change of mind is honoured once the client is gone."""
    table = running()
    table.handle(1, wanted())
    assert kinds(table.handle(2, wanted(ADDRESSED))) == []
    assert kinds(table.handle(3, died(None))) == ["StartClient"]
    assert table.states() == {UID: State.RUNNING}


def test_a_dying_client_is_restarted_with_backoff_and_then_failed() -> None:
    """Doubling backoff, the count in words, the end of the log kept."""
    table = running()
    first = table.handle(10, died())
    assert kinds(first) == ["PREPARING ClientExited"]
    assert first[0] == instructions.Report(
        UID,
        AssignmentState.PREPARING,
        "ClientExited",
        "the client exited with 1; restart 1 of 2 in 1 s",
        ("Traceback", "boom"),
    )
    assert table.due_at() == 11
    assert kinds(table.handle(10.9)) == []
    assert kinds(table.handle(11)) == ["StartClient", "PREPARING ClientExited"]
    table.handle(12, died())
    assert table.due_at() == 14
    assert kinds(table.handle(14)) == ["StartClient", "PREPARING ClientExited"]
    last = table.handle(15, died())
    assert last == [
        instructions.Report(
            UID,
            AssignmentState.FAILED,
            "ClientExited",
            "the client exited with 1 after 2 restarts; see the end of its log and fix the app",
            ("Traceback", "boom"),
        )
    ]
    assert table.states() == {UID: State.FAILED}
    assert kinds(table.handle(99, decided(YES), decided(LATER))) == []


def test_an_end_that_explains_itself_stays_whole_sentences() -> None:
    """What is said of the restarts follows the remedy; the app is not blamed for what its node did."""
    put_out = "the client was ended by SIGKILL: The node ran short. Ask for what it needs."
    table = running()
    output = []
    for now in (10, 20, 30):
        table.handle(now - 1)
        output += table.handle(now, dataclasses.replace(died(), detail=put_out))
    assert [report.message for report in output if isinstance(report, instructions.Report)] == [
        f"{put_out} Restart 1 of 2 in 1 s",
        f"{put_out} Restart 2 of 2 in 2 s",
        f"{put_out} It failed after 2 restarts.",
    ]


def test_a_client_that_ran_long_starts_with_a_fresh_count() -> None:
    """Trouble after ten quiet minutes is new trouble."""
    table = running()
    for start in (0, 1000, 2000, 3000):
        table.handle(start + lifecycle.STABLE_SECONDS, died())
        table.handle(start + lifecycle.STABLE_SECONDS + 1)
        assert table.states() == {UID: State.RUNNING}


def test_a_refused_bundle_fails_and_a_changed_assignment_heals() -> None:
    """A wrong digest cannot get better by trying; another app can."""
    table = lifecycle.AssignmentStateMachine()
    table.handle(0, wanted(ADDRESSED), decided(YES), ISSUED)
    broken = events.BundleNotFetched(
        UID, DIGEST, reasons.ClusterReason.DIGEST_MISMATCH, "it is another app", may_retry=False
    )
    assert kinds(table.handle(1, broken)) == ["FAILED DigestMismatch"]
    other_app = dataclasses.replace(ADDRESSED, app_digest="sha256:" + "00" * 32)
    assert kinds(table.handle(2, wanted(other_app))) == []
    assert table.states() == {UID: State.DECIDING}  # what was allowed was another app
    assert kinds(table.handle(3, decided(YES))) == ["PREPARING", "FetchBundle"]


def test_preparing_tries_again_while_the_link_is_away() -> None:
    """Only what failed is asked again, after the backoff."""
    table = lifecycle.AssignmentStateMachine()
    table.handle(0, wanted(ADDRESSED), decided(YES), ISSUED)
    away = events.BundleNotFetched(
        UID, DIGEST, reasons.ClusterReason.LINK_LOST, "the hub is unreachable", may_retry=True
    )
    assert kinds(table.handle(1, away)) == ["PREPARING LinkLost"]
    assert kinds(table.handle(1.5)) == []
    assert kinds(table.handle(2)) == ["FetchBundle"]


def test_a_changed_assignment_restarts_the_client() -> None:
    """A new run config needs a new decision and a new process."""
    table = running()
    changed = dataclasses.replace(ADDRESSED, run_config='{"lr": 1}')
    assert kinds(table.handle(1, wanted(changed))) == ["StopClient"]
    table.handle(2, died(0))
    assert table.states() == {UID: State.DECIDING}
    (start,) = table.handle(3, decided(YES))
    assert isinstance(start, instructions.StartClient)
    assert start.assignment == changed


def test_more_rounds_leave_the_client_alone() -> None:
    """The client continues if the policy allows the new number of rounds. Otherwise it is stopped with the
    reason.
    """
    table = running()
    extended = dataclasses.replace(ADDRESSED, rounds=9, generation=2)
    assert kinds(table.handle(1, wanted(extended))) == []
    assert kinds(table.handle(1, decided(YES))) == []
    most = dataclasses.replace(extended, rounds=99, generation=3)
    assert kinds(table.handle(2, wanted(most))) == []
    refused = policy.Refused(reasons.ClusterReason.LIMIT_EXCEEDED, "rule", "allows 9 rounds")
    assert kinds(table.handle(2, decided(refused))) == ["StopClient", "REFUSED LimitExceeded"]


LARGER = dataclasses.replace(ADDRESSED, limits={"memory": "8Gi"}, maximum_restarts=9, generation=2)


@pytest.mark.promise("A change of spec.client applies from a client's next start")
def test_a_running_client_keeps_its_resources_and_the_next_gets_the_new_ones() -> None:
    table = running()
    table.handle(1, events.ClientStarted(UID))
    assert table.handle(2, wanted(LARGER), decided(YES)) == []
    assert [assignment.limits for assignment in table.assignments()] == [{}], "the owner judges what runs"
    (report,) = table.handle(3, died())
    assert "restart 1 of 9" in report.message
    assert table.assignments() == (LARGER,)
    assert "StartClient" not in kinds(table.handle(60)), "the policy has not seen the new resources"
    assert table.handle(61, decided(YES))[0] == instructions.StartClient(UID, LARGER, YES)


def test_under_a_release_other_resources_apply_at_once_and_not_when_the_app_chooses() -> None:
    table = lifecycle.AssignmentStateMachine()
    filtered = decided(dataclasses.replace(YES, release=Release()))
    table.handle(0, wanted(ADDRESSED), filtered, FETCHED, ISSUED)
    table.handle(1, events.ClientStarted(UID))
    assert kinds(table.handle(2, wanted(LARGER))) == ["StopClient"]
    assert table.assignments() == (LARGER,)


def test_other_resources_replace_a_client_that_finds_no_node() -> None:
    table = running()
    table.handle(1, events.ClientWaiting(UID, reasons.ClusterReason.UNSCHEDULABLE, "no node has room"))
    assert kinds(table.handle(2, wanted(LARGER))) == ["StopClient"]
    assert instructions.StartClient(UID, LARGER, YES) in table.handle(3, died(None), decided(YES))


def test_more_rounds_are_decided_before_a_client_starts() -> None:
    """The decision was for fewer rounds, so it is made again in every state before the client runs."""
    table = lifecycle.AssignmentStateMachine()
    table.handle(0, wanted(PLAIN), decided(YES), FETCHED, ISSUED)
    assert table.states() == {UID: State.READY}
    assert kinds(table.handle(1, wanted(dataclasses.replace(ADDRESSED, rounds=9)))) == []
    assert table.states() == {UID: State.DECIDING}
    assert kinds(table.handle(1, decided(YES))) == ["StartClient", "PREPARING"]


def test_a_moved_aggregator_restarts_the_client() -> None:
    """Its config names the address; an ended client starts as well."""
    table = running()
    assert kinds(table.handle(1, wanted(MOVED))) == ["StopClient"]
    assert kinds(table.handle(2, died(0))) == ["StartClient"]
    table.handle(3, died(0))
    assert table.states() == {UID: State.ENDED}
    assert kinds(table.handle(4, wanted(ADDRESSED))) == ["StartClient", "PREPARING"]


def test_a_wait_of_the_pod_is_reported_while_it_lasts() -> None:
    table = running()
    wait = events.ClientWaiting(UID, reasons.ClusterReason.NETWORK_NOT_READY, "no address")
    assert kinds(table.handle(1, wait)) == ["WAITING NetworkNotReady"]
    assert kinds(table.handle(2, events.ClientWaitEnded(UID))) == ["PREPARING"]


def test_a_hold_of_the_gate_is_reported_while_it_lasts() -> None:
    table = running()
    table.handle(1, events.ClientStarted(UID))
    hold = events.GateHolds(UID, reasons.ClusterReason.NETWORK_NOT_READY, "no name server")
    assert kinds(table.handle(2, hold, hold)) == ["WAITING NetworkNotReady"]
    assert kinds(table.handle(3, events.GateHolds(UID), events.GateHolds(UID))) == ["RUNNING"]


def test_an_edge_that_does_not_reach_the_aggregator_says_so_and_stays_available() -> None:
    table = running()
    table.handle(1, events.ClientStarted(UID))
    hold = events.GateHolds(UID, reasons.ClusterReason.AGGREGATOR_UNREACHABLE, "the clock is late")
    assert kinds(table.handle(2, hold, hold)) == ["RUNNING AggregatorUnreachable"]
    assert kinds(table.handle(3, events.GateHolds(UID))) == ["RUNNING"]


def test_a_client_that_waits_for_a_node_is_not_reported_as_running_by_its_gate() -> None:
    table = running()
    table.handle(1, events.ClientWaiting(UID, reasons.ClusterReason.UNSCHEDULABLE, "no node"))
    hold = events.GateHolds(UID, reasons.ClusterReason.NETWORK_NOT_READY, "no name server")
    assert table.handle(2, hold, events.GateHolds(UID)) == []


def test_an_aggregator_that_is_away_leaves_the_client_running() -> None:
    """The client waits for it; no address is no other address."""
    table = running()
    assert kinds(table.handle(1, wanted(PLAIN))) == []
    assert table.states() == {UID: State.RUNNING}


def test_outcomes_for_what_is_gone_are_ignored() -> None:
    """A slow fetch may end after its training."""
    table = lifecycle.AssignmentStateMachine()
    assert table.handle(0, FETCHED, ISSUED, died(), decided(YES)) == []


FACTS = st.sampled_from(
    [
        wanted(),
        wanted(PLAIN),
        wanted(ADDRESSED),
        wanted(MOVED),
        wanted(dataclasses.replace(ADDRESSED, app_digest="sha256:" + "00" * 32)),
        decided(YES),
        decided(NO),
        decided(LATER),
        FETCHED,
        ISSUED,
        events.BundleNotFetched(UID, DIGEST, reasons.ClusterReason.LINK_LOST, "away", may_retry=True),
        events.CertificateNotIssued(
            UID, PLAIN.identity, reasons.ClusterReason.CREDENTIALS_REFUSED, "no", may_retry=False
        ),
        events.GateHolds(UID),
        events.GateHolds(UID, reasons.ClusterReason.NETWORK_NOT_READY, "no name server"),
        events.SessionOpened(),
    ]
)


@hypothesis.given(st.lists(FACTS | st.sampled_from([died(0), died(1), died(None)]), max_size=40))
def test_law_one_client_at_most_and_only_when_allowed(happened: list[events.Event]) -> None:
    """Over any history: no start while one runs, none unless policy's last word was yes."""
    table = lifecycle.AssignmentStateMachine()
    alive, last = False, None
    for now, fact in enumerate(happened):
        if isinstance(fact, events.ClientExited) and not alive:
            continue  # what does not run does not exit
        before = table.states().get(UID)
        if isinstance(fact, events.ClientExited):
            alive = False
        if isinstance(fact, events.Decided):
            last = fact.decision
        for instruction in table.handle(float(now * 100), fact):
            if isinstance(instruction, instructions.StartClient):
                assert not alive
                assert isinstance(last, policy.Allowed)
                alive = True
            if isinstance(instruction, instructions.Discard):
                assert not alive
        after = table.states().get(UID)
        assert after is not State.RUNNING or alive
        if before is not None and after is not None:
            assert after in reachable(before)
        assert not alive or after in (State.RUNNING, State.STOPPING)


@hypothesis.given(st.lists(FACTS, max_size=20), FACTS)
def test_law_a_level_said_twice_says_nothing_new(happened: list[events.Event], fact: events.Event) -> None:
    """Wanted lists and decisions are levels: repeated, they move nothing."""
    table = lifecycle.AssignmentStateMachine()
    for earlier in happened:
        table.handle(0, earlier)
    if isinstance(fact, events.AssignmentsReceived | events.Decided):
        table.handle(0, fact)
        states = table.states()
        assert table.handle(0, fact) == []
        assert table.states() == states


def reachable(state: State) -> set[State]:
    reached, edge = {state}, [state]
    while edge:
        for target in lifecycle.TRANSITIONS[edge.pop()].values():
            if target not in reached:
                reached.add(target)
                edge.append(target)
    return reached


def test_every_state_and_trigger_is_in_the_table() -> None:
    """Each state has its row and can be reached, each trigger is of use, GONE is the only end."""
    assert set(lifecycle.TRANSITIONS) == set(State)
    assert reachable(State.DECIDING) == set(State)
    assert {trigger for row in lifecycle.TRANSITIONS.values() for trigger in row} == set(Trigger)
    assert [state for state, row in lifecycle.TRANSITIONS.items() if not row] == [State.GONE]


def test_the_hub_hears_what_the_client_waits_for() -> None:
    """No node has room: said with the runtime's sentence, and taken back once it runs."""
    table = running()
    unschedulable = reasons.ClusterReason.UNSCHEDULABLE
    waiting = events.ClientWaiting(UID, unschedulable, "no node has 64 cores; ask for less")
    assert table.handle(1, waiting) == [
        instructions.Report(
            UID, AssignmentState.WAITING, "Unschedulable", "no node has 64 cores; ask for less"
        )
    ]
    assert table.handle(2, waiting) == []
    assert kinds(table.handle(3, events.ClientStarted(UID))) == ["RUNNING"]
    assert table.states() == {UID: State.RUNNING}


def test_a_client_that_is_being_stopped_waits_for_nothing() -> None:
    """The reason why its pod waits is not reported, because the client is no longer needed."""
    table = running()
    table.handle(1, decided(NO))
    waiting = events.ClientWaiting(UID, reasons.ClusterReason.UNSCHEDULABLE, "no room")
    assert table.handle(2, waiting, events.ClientStarted(UID)) == []


def found() -> lifecycle.AssignmentStateMachine:
    table = lifecycle.AssignmentStateMachine()
    assert kinds(table.handle(0, events.ClientFound(ADDRESSED))) == []
    assert kinds(table.handle(1, decided(YES), events.ClientStarted(UID))) == ["RUNNING"]
    return table


def test_a_client_that_outlived_its_agent_is_taken_over() -> None:
    """Nothing is prepared or started again when the hub asks for what runs; its end is as any other."""
    table = found()
    assert kinds(table.handle(2, wanted(ADDRESSED), decided(YES))) == []
    assert kinds(table.handle(3, died(0))) == ["STOPPED TrainingEnded"]


FOUND_ENDS = {
    "the hub no longer requests this training": (wanted(),),
    "the hub asks for something else": (wanted(dataclasses.replace(ADDRESSED, strategy="FedAdam")),),
    "the aggregator is elsewhere": (wanted(MOVED),),
    "policy refuses, with the hub away": (decided(NO),),
}


@pytest.mark.parametrize("case", FOUND_ENDS)
def test_a_found_client_is_stopped(case: str) -> None:
    """As one that this agent started."""
    assert "StopClient" in kinds(found().handle(2, *FOUND_ENDS[case]))


def test_a_found_client_that_dies_is_prepared_anew() -> None:
    """This agent has neither its app nor its key."""
    table = found()
    assert kinds(table.handle(5, died())) == ["PREPARING ClientExited"]
    assert kinds(table.handle(7)) == ["PREPARING ClientExited", "FetchBundle", "RequestCertificate"]
    assert kinds(table.handle(8, FETCHED, ISSUED)) == ["StartClient", "PREPARING ClientExited"]


def test_an_ended_client_starts_again_when_its_aggregator_is_back_at_the_same_address() -> None:
    """All of a hub's aggregators have one address; that it was gone in between tells them apart."""
    table = running()
    table.handle(1, died(0))
    assert kinds(table.handle(2, wanted(PLAIN))) == []
    assert kinds(table.handle(3, wanted(ADDRESSED)))[-2:] == ["StartClient", "PREPARING"]


def test_what_the_cluster_does_to_a_client_is_no_failure_of_its_own() -> None:
    """Disruptions such as drained nodes have a higher limit than the client's own failures. Above this limit
    they count as failures.

    So endless disruptions also end.
    """
    table, now = running(), 0.0
    forgiven = lifecycle.FORGIVEN_DISRUPTIONS
    for disrupted in (*[True] * forgiven, False, *[True] * (PLAIN.maximum_restarts - 1)):
        now += 300
        table.handle(now, dataclasses.replace(died(), disrupted=disrupted))
        assert table.states() == {UID: State.RESTARTING}
        now += 200
        table.handle(now)
        assert table.states() == {UID: State.RUNNING}
    table.handle(now + 1, dataclasses.replace(died(), disrupted=True))
    assert table.states() == {UID: State.FAILED}


@pytest.mark.parametrize(
    "ending", [decided(NO), wanted(dataclasses.replace(PLAIN, on_hold=True))], ids=["refused", "suspended"]
)
def test_the_route_of_a_concealed_client_closes_for_its_owner_and_for_the_hub(ending: events.Event) -> None:
    table = running()
    table.handle(1, decided(dataclasses.replace(YES, release=Release())), events.ClientStarted(UID))
    assert table.appears_running(UID)
    table.handle(2, ending)
    assert not table.appears_running(UID)


def test_a_laxer_rule_for_the_next_app_reveals_nothing_of_the_filtered_one() -> None:
    table = lifecycle.AssignmentStateMachine()
    table.handle(0, events.ClientFound(ADDRESSED, is_filtered=True))
    table.handle(1, wanted(dataclasses.replace(ADDRESSED, image="reviewed")), decided(YES))
    assert table.is_filtered(UID)
    assert not table.appears_running(UID)
    assert "boom" not in repr(table.handle(2, died()))
    assert not table.is_filtered(UID)


FAILED_TRAINING = dataclasses.replace(PLAIN, on_hold=True, failed=True)


@pytest.mark.parametrize("is_connected", [True, False])
def test_a_retry_gives_a_failed_client_all_its_restarts_again(is_connected: bool) -> None:
    table, retried = running(), dataclasses.replace(ADDRESSED, generation=2)
    for now in (100, 200, 300):
        table.handle(now, died())
        table.handle(now + 90)
    assert table.states() == {UID: State.FAILED}
    if is_connected:
        table.handle(400, wanted(FAILED_TRAINING), decided(YES))
    to_do = kinds(table.handle(500, wanted(retried), decided(YES)))
    assert "StartClient" in to_do and "Discard" not in to_do
    table.handle(501, died())
    assert table.states() == {UID: State.RESTARTING}


def test_nothing_is_fetched_for_a_failed_training() -> None:
    table = lifecycle.AssignmentStateMachine()
    assert kinds(table.handle(0, wanted(FAILED_TRAINING), decided(YES))) == ["PREPARING"]
    assert "FetchBundle" in kinds(table.handle(1, wanted(PLAIN), decided(YES)))


def test_the_state_of_a_training_that_was_just_retried_does_not_expire() -> None:
    assert running().handle(1, events.StateExpired(FAILED_TRAINING)) == []


def test_a_certificate_counts_only_for_the_identity_that_has_asked() -> None:
    table, renamed = lifecycle.AssignmentStateMachine(), dataclasses.replace(ADDRESSED, name="other")
    table.handle(0, wanted(ADDRESSED), decided(YES))
    assert kinds(table.handle(1, wanted(renamed))) == ["STOPPED TrainingEnded", "Discard"]
    assert "StartClient" not in kinds(table.handle(2, decided(YES), FETCHED, ISSUED))
    assert "StartClient" in kinds(table.handle(3, events.CertificateIssued(UID, renamed.identity)))
