"""Lets the versions that an agent of 0.12.0 has recorded be served and evaluated without an approval. Pure.

These are the versions that a service had stored at this edge, and those that the hub had already offered.
An agent of 0.13.0 has listed them in the service's record.
"""

from __future__ import annotations

import dataclasses

from edge_agent.agent.serving import bookkeeping, choice
from edge_agent.policy import decision, kept_approvals
from federation.wire.messages import assignments


def add_kept_rules(record: choice.Record, name: str, request: decision.Request) -> decision.Request:
    """Return the request to serve a model, with the rules whose approval it keeps."""
    kept = record.kept_approvals.get(name or choice.name_of(record.wanted))
    if kept is None or kept.service_terms != kept_approvals.identify(request):
        return request
    return dataclasses.replace(request, kept_rules=kept.rules)


def find_kept_rules(
    record: choice.Record, name: str, evaluation: assignments.Assignment
) -> kept_approvals.RuleNames:
    """Return the rules under which the evaluation of a model needs no approval."""
    kept = record.kept_approvals.get(name)
    if kept is None or evaluation.image not in kept.client_images:
        return ()
    is_same = (evaluation.dataset, bookkeeping.digest_code(evaluation)) == (kept.dataset, kept.code_digest)
    return kept.rules if is_same else ()
