"""Compares a training's statement with the egress policy, before the owner is asked or a client starts.

A training that the gate would stop or spoil halfway waits instead. What merely takes something away, such as
a withheld metric, is a warning of `federation.policy.rule_losses`. All inputs are public, so the hub may read
the result.
"""

from __future__ import annotations

import math

from edge_agent.policy import ceilings, findings, projects, rules
from edge_agent.policy.decision import Allowed, Decision, Request, Waiting
from federation.api import sentences
from federation.api.owner_rules import approvals
from federation.api.owner_rules import release as api
from federation.api.statuses import reasons

_Reason = reasons.ClusterReason


def find(request: Request, rule: rules.Rule, *, needs_approval: bool) -> Waiting | None:
    """Return a wait that lists every field of the release which is too narrow; None if all replies fit."""
    statement, release = request.statement, rule.release
    if statement is None or release is None or request.strategy == approvals.EVALUATION:
        return None
    changes = []
    if frozen := [name for name in statement.arrays if not ceilings.allows_array(release, name)]:
        changes.append(
            f"add {sentences.listed([findings.quote(name) for name in frozen], 5)} to release.arrays"
        )
    if statement.array_bytes > release.maximum_bytes:
        changes.append(
            f"raise release.maximumArrayBytes from {release.maximum_bytes} to {statement.array_bytes}"
        )
    needed = statement.count_replies(request.rounds)
    if needed > release.maximum_replies:
        changes.append(f"raise release.maximumReplies from {release.maximum_replies} to {needed}")
    if needs_approval and request.rounds and needed > release.count_approved_replies(request.rounds):
        per_round = math.ceil((needed - api.SPARE_REPLIES) / request.rounds)
        changes.append(f"set release.repliesPerRound to {per_round}")
    if not changes:
        return None
    message = (
        f"{findings.name_rule(rule.name, request.cluster)} lets less leave than this training needs. "
        f"Ask the edge's owner to {', and to '.join(changes)}"
    )
    return Waiting(_Reason.RELEASE_TOO_NARROW, rule.name, None, message)


def check_allowance(request: Request, allowed: Allowed, used_replies: int) -> Decision:
    """Ask the owner again if too little is left of an approval for a training that has not begun.

    used_replies: what earlier trainings have sent under that approval.
    """
    statement = request.statement
    if statement is None or allowed.release is None or request.strategy == approvals.EVALUATION:
        return allowed
    remaining = max((allowed.approved_replies or allowed.release.maximum_replies) - used_replies, 0)
    if (needed := statement.count_replies(request.rounds)) <= remaining:
        return allowed
    cause = (
        f"earlier runs have left {remaining:,} replies of the last one, and this run needs up to {needed:,}"
    )
    return projects.ask_owner(request, allowed.policy, allowed.rule, cause)
