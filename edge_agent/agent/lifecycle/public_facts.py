"""All that the hub may learn about a client that has run under a `release`.

Exit codes, termination messages, and the times of exits and idle stops are covert channels, because an app
chooses them. The report and the route of such a *concealed* client are therefore functions of `PublicFacts`
alone. This module cannot import the machine or its states, so only a change to this file, or to
`Entry.public_facts`, can disclose more.
"""

from __future__ import annotations

import dataclasses

from edge_agent.agent import events, instructions
from edge_agent.policy import decision as policy
from federation.api.statuses import reasons
from federation.wire.messages.assignment_states import AssignmentState

AWAITS_RESUME = "prepared; waits until the training resumes"


@dataclasses.dataclass(frozen=True, slots=True)
class PublicFacts:
    """What the hub, the owner, the gate and the queue have decided. Nothing here comes from the app.

    Attributes:
        decision: None while the policy has not decided about the current assignment.
        waits_for_quota: The queue holds the client back, and neither an exit nor an idle stop came before.
    """

    uid: str
    is_assigned: bool
    is_on_hold: bool
    decision: policy.Decision | None
    gate_hold: events.GateHolds | None
    waits_for_quota: bool


def build_report(facts: PublicFacts) -> instructions.Report | None:
    """Return the report about a concealed client; None until the policy has decided."""
    uid = facts.uid
    if not facts.is_assigned:
        return report_withdrawal(uid)
    if facts.decision is None:
        return None
    if not isinstance(facts.decision, policy.Allowed):
        return report_objection(uid, facts.decision)
    if facts.is_on_hold:
        return instructions.Report(uid, AssignmentState.PREPARING, "", AWAITS_RESUME)
    if facts.waits_for_quota:
        reason = str(reasons.ClusterReason.WAITING_FOR_QUOTA)
        message = "it waits for quota, and restarts when the edge's Kueue admits it"
        return instructions.Report(uid, AssignmentState.WAITING, reason, message)
    if facts.gate_hold is not None and facts.gate_hold.reason:
        return report_gate_hold(facts.gate_hold)
    return instructions.Report(uid, AssignmentState.RUNNING, "", "the gate answers for the client")


def is_route_open(facts: PublicFacts) -> bool:
    """Whether the gate speaks for a concealed client, which it does whether or not the client runs."""
    if facts.waits_for_quota:  # otherwise the gate would answer with an error after its deadline
        return False
    is_filtered = isinstance(facts.decision, policy.Allowed) and facts.decision.release is not None
    return is_filtered and not facts.is_on_hold


def report_withdrawal(uid: str) -> instructions.Report:
    reason = str(reasons.ClusterReason.TRAINING_ENDED)
    return instructions.Report(
        uid, AssignmentState.STOPPED, reason, "the hub no longer requests this training"
    )


def report_objection(uid: str, decision: policy.Refused | policy.Waiting) -> instructions.Report:
    state = AssignmentState.REFUSED if isinstance(decision, policy.Refused) else AssignmentState.WAITING
    return instructions.Report(uid, state, str(decision.reason), decision.message)


def report_gate_hold(hold: events.GateHolds) -> instructions.Report:
    # A hub starts no aggregator for edges that wait, and this edge may lack nothing but the aggregator.
    is_available = hold.reason == reasons.ClusterReason.AGGREGATOR_UNREACHABLE
    state = AssignmentState.RUNNING if is_available else AssignmentState.WAITING
    return instructions.Report(hold.uid, state, str(hold.reason), hold.message)
