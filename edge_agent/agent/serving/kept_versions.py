"""Lets the versions that an agent of 0.12.0 has recorded be served and evaluated without an approval. Pure.

These are the versions that a service has stored at this edge, and those that the hub had already offered.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable

from edge_agent.agent.serving import bookkeeping, choice
from edge_agent.policy import decision, kept_approvals
from federation.wire.messages import assignments


def take_over(
    record: choice.Record,
    rules: kept_approvals.RuleNames,
    build_request: Callable[[choice.Record, str], decision.Request],
) -> choice.Record:
    """Return a record of 0.12.0 with what its versions keep.

    Args:
        record: As it was stored, before the hub's current request.
        rules: Those that omit `approval`.
        build_request: Returns the request to serve a model of a record, by the model's name.
    """
    if not rules:
        return dataclasses.replace(record, kept_approvals={})
    requests = {name: build_request(record, name) for name in record.stored}
    for model in filter(None, (record.wanted, record.wanted.trial)):
        name = choice.name_of(model)
        requests[name] = build_request(dataclasses.replace(record, wanted=model), name)
    used_images = {stored.client_image or "" for stored in record.stored.values()}
    kept = {}
    for name, request in requests.items():
        version = record.wanted.find_version(name) or record.stored.get(name, choice.Evaluation())
        kept[name] = choice.KeptApproval(
            rules=rules,
            service_terms=kept_approvals.identify(request),
            dataset=request.dataset,
            code_digest=version.code_digest,
            client_images=tuple(sorted({"", version.image or "", *used_images})),
        )
    return dataclasses.replace(record, kept_approvals=kept)


def add_kept_rules(record: choice.Record, name: str, request: decision.Request) -> decision.Request:
    """Return the request to serve a model, with the rules whose approval it keeps."""
    kept = (record.kept_approvals or {}).get(name or choice.name_of(record.wanted))
    if kept is None or kept.service_terms != kept_approvals.identify(request):
        return request
    return dataclasses.replace(request, kept_rules=kept.rules)


def find_kept_rules(
    record: choice.Record, name: str, evaluation: assignments.Assignment
) -> kept_approvals.RuleNames:
    """Return the rules under which the evaluation of a model needs no approval."""
    kept = (record.kept_approvals or {}).get(name)
    if kept is None or evaluation.image not in kept.client_images:
        return ()
    is_same = (evaluation.dataset, bookkeeping.digest_code(evaluation)) == (kept.dataset, kept.code_digest)
    return kept.rules if is_same else ()
