"""Decides whether an idle client is stopped, and refuses a training that breaks a rule's idle limit."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from edge_agent.policy import rules
from edge_agent.policy.decision import Allowed, Decision, Refused, Request, Use
from federation.api.statuses import reasons

FIELD = "spec.client.stopAfterIdleSeconds"

PRIVATE_DATASET = "the copies of a private dataset would lose their state"
STATE_IN_POD = "the edge keeps a client's state in its pod (`client_state: pod`)"


def add_terms(request: Request, binding: Sequence[rules.Rule], decided: Decision) -> Decision:
    """Add the training's idle time, if it meets the lowest limit of the rules that select it.

    An evaluation has only one round, and its client must stay to store the model, so it is never stopped.
    """
    if not isinstance(decided, Allowed) or request.use is not Use.TRAINING:
        return decided
    limits = [(rule.maximum_idle_seconds, rule.name) for rule in binding if rule.maximum_idle_seconds]
    most_seconds, rule_name = min(limits, default=(0, ""))
    if limits and not 0 < request.idle_seconds <= most_seconds:
        message = (
            f'Rule "{rule_name}" on {request.cluster} requires clients to stop when they are idle. '
            f"Set {FIELD} to {most_seconds} or less."
        )
        return Refused(reasons.ClusterReason.LIMIT_EXCEEDED, rule_name, message)
    return dataclasses.replace(
        decided, idle_seconds=request.idle_seconds, idle_rule=rule_name, idle_limit_seconds=most_seconds
    )


def restrict(cluster: str, decided: Allowed, *, keeps_state: bool) -> Decision:
    """Keep a client running if a stop would lose its state. keeps_state: the state outlives a pod."""
    obstacle = PRIVATE_DATASET if decided.privacy is not None else "" if keeps_state else STATE_IN_POD
    if not obstacle or not decided.idle_seconds:
        return decided
    if decided.idle_rule:
        message = describe_refusal(decided.idle_rule, obstacle, cluster)
        return Refused(reasons.ClusterReason.POLICY_DENIED, decided.idle_rule, message)
    return dataclasses.replace(decided, idle_seconds=0, idle_obstacle=obstacle)


def describe_refusal(rule_name: str, obstacle: str, cluster: str = "this edge") -> str:
    return (
        f'Rule "{rule_name}" on {cluster} requires clients to stop when they are idle, but {obstacle}. '
        "Remove that cause, or ask the edge's owner to exempt the training from limits.idleSeconds."
    )
