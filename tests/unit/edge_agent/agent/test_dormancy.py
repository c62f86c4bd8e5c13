"""When the lifecycle lets a failed assignment rest, and what wakes it."""

import dataclasses

import pytest

from edge_agent.agent import events, instructions, lifecycle
from edge_agent.agent.clients import client_workloads
from edge_agent.policy import decision
from federation.api.statuses import reasons
from federation.wire.messages import assignments

RUNNING = assignments.Assignment("u", "lab", "study", "rows", f"sha256:{'5c' * 32}", aggregator_address="a:1")
FAILED = dataclasses.replace(RUNNING, aggregator_address="", on_hold=True, failed=True)
ALLOWED = events.Decided("u", decision.Allowed("all"))
REFUSED = events.Decided("u", decision.Refused(reasons.ClusterReason.POLICY_DENIED, "none", "not today"))
PREPARED = (events.BundleFetched("u", RUNNING.app_digest), events.CertificateIssued("u", RUNNING.identity))


def receive(assignment):
    return events.AssignmentsReceived((assignment,))


def start_client():
    machine = lifecycle.AssignmentStateMachine()
    machine.handle(0, receive(RUNNING), ALLOWED)
    machine.handle(0, *PREPARED)
    assert machine.states() == {"u": lifecycle.State.RUNNING}
    return machine


def test_a_failed_assignment_rests_only_once_its_client_is_gone_and_keeps_its_files():
    machine = start_client()
    machine.handle(1, receive(FAILED), ALLOWED)
    assert (machine.rest(), machine.assignments()) == ([], (FAILED,))
    machine.handle(2, events.ClientExited("u", 0, "stopped"), ALLOWED)
    assert machine.rest() == [instructions.DropCertificate("u", FAILED)]
    assert (machine.handle(3, receive(FAILED)), machine.assignments()) == ([], ())
    assert machine.list_assigned() == [FAILED]
    assert machine.has_client(client_workloads.make_name("u", "study"))


@pytest.mark.parametrize("failed", [False, True], ids=["a retry", "a hub that only lifts the hold"])
def test_no_client_starts_by_the_decision_from_before_the_rest(failed):
    machine = start_client()
    machine.handle(1, receive(FAILED))
    machine.handle(2, events.ClientExited("u", 0, "stopped"), ALLOWED)
    machine.rest()
    steps = machine.handle(3, receive(dataclasses.replace(RUNNING, failed=failed)))
    steps += machine.handle(3, REFUSED)
    assert all(isinstance(step, instructions.Report) for step in steps)
    assert machine.states() == {"u": lifecycle.State.REFUSED}


def test_a_new_session_gets_the_report_about_a_failed_training_only_at_its_retry():
    machine = lifecycle.AssignmentStateMachine()
    (refusal,) = machine.handle(0, receive(FAILED), REFUSED)
    machine.rest()
    assert machine.reports() == ()
    assert machine.handle(1, receive(RUNNING)) + machine.handle(1, REFUSED) == [refusal]
    assert machine.reports() == (refusal,)


@pytest.mark.parametrize(
    ("assignment", "happened"),
    [
        (dataclasses.replace(FAILED, failed=False), (REFUSED,)),
        (dataclasses.replace(FAILED, on_hold=False), (REFUSED,)),
        (FAILED, ()),
    ],
    ids=["suspended", "not on hold", "not decided"],
)
def test_other_assignments_do_not_rest(assignment, happened):
    machine = lifecycle.AssignmentStateMachine()
    machine.handle(0, receive(assignment), *happened)
    assert (machine.rest(), machine.assignments()) == ([], (assignment,))


def test_a_certificate_that_is_on_its_way_is_dropped_too_and_a_retry_requests_another():
    machine = lifecycle.AssignmentStateMachine()
    machine.handle(0, receive(RUNNING), ALLOWED)
    machine.handle(1, receive(FAILED), ALLOWED)
    assert machine.rest() == []
    machine.handle(2, *PREPARED)
    assert machine.rest() == [instructions.DropCertificate("u", FAILED)]
    assert instructions.RequestCertificate("u", RUNNING) in machine.handle(3, receive(RUNNING), ALLOWED)


def test_the_name_of_an_expired_assignment_stays_until_it_is_withdrawn():
    machine, name = lifecycle.AssignmentStateMachine(), client_workloads.make_name("u", "study")
    machine.handle(0, receive(FAILED), ALLOWED)
    machine.rest()
    assert instructions.Discard("u", FAILED) in machine.handle(1, events.StateExpired(FAILED))
    assert machine.has_client(name)
    machine.handle(2, events.AssignmentsReceived(()))
    machine.wake("u")
    assert not machine.has_client(name) and machine.assignments() == ()


def test_an_assignment_does_not_rest_before_its_timer_has_fired():
    machine = lifecycle.AssignmentStateMachine()
    machine.handle(0, receive(RUNNING), ALLOWED)
    machine.handle(1, receive(FAILED), ALLOWED)
    lost = events.CertificateNotIssued("u", RUNNING.identity, reasons.ClusterReason.LINK_LOST, "lost", True)
    machine.handle(2, lost)
    assert machine.rest() == []
    machine.handle(machine.due_at())
    assert machine.rest() == [instructions.DropCertificate("u", FAILED)]
