"""Events for an assignment's state machine, and machines in known states."""

import dataclasses

from edge_agent.agent import events, instructions, lifecycle
from edge_agent.agent.lifecycle import State
from edge_agent.policy import decision as policy
from federation.api.statuses import reasons
from federation.wire.messages import assignments

UID = "u1"
DIGEST = "sha256:" + "9f" * 32
PLAIN = assignments.Assignment(UID, "cardiology", "hospitals", "heart-disease", DIGEST, maximum_restarts=2)
ADDRESSED = dataclasses.replace(PLAIN, aggregator_address="127.0.0.1:4000", aggregator_server_name="h.c")
MOVED = dataclasses.replace(ADDRESSED, aggregator_address="127.0.0.1:5000")
YES = policy.Allowed("rule", allows_output=True)
NO = policy.Refused(reasons.ClusterReason.IMAGE_NOT_ALLOWED, "rule", "policy rule refuses")
LATER = policy.Waiting(reasons.ClusterReason.OUTSIDE_SCHEDULE, "rule", None, "policy rule waits")


def wanted(*which: assignments.Assignment) -> events.AssignmentsReceived:
    return events.AssignmentsReceived(which)


def decided(decision: policy.Decision) -> events.Decided:
    return events.Decided(UID, decision)


def died(code: int | None = 1) -> events.ClientExited:
    return events.ClientExited(UID, code, f"the client exited with {code}", ("Traceback", "boom"))


FETCHED = events.BundleFetched(UID, DIGEST)
ISSUED = events.CertificateIssued(UID, PLAIN.identity)


def running(allowed: policy.Allowed = YES) -> lifecycle.AssignmentStateMachine:
    table = lifecycle.AssignmentStateMachine()
    table.handle(0, wanted(ADDRESSED), decided(allowed), FETCHED, ISSUED)
    assert table.states() == {UID: State.RUNNING}
    return table


def kinds(to_do: list[instructions.Instruction]) -> list[str]:
    return [
        f"{instruction.state.value} {instruction.reason}".strip()
        if isinstance(instruction, instructions.Report)
        else type(instruction).__name__
        for instruction in to_do
    ]
