"""Lets work that an agent of 0.12.0 has allowed continue under the rules that omit `approval`.

Such a rule allowed trainings without asking, and now requires an approval. In the stored state of each
such training and model service, an agent of 0.13.0 has recorded what the work consists of and which rules
omit the field. The work needs no approval under these rules until its terms change or the owner sets the
field. Everything else in the rules still applies, and so does a rejection.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Sequence

from edge_agent.policy import rules
from edge_agent.policy.decision import Request
from federation.api.owner_rules import approvals

RuleNames = tuple[tuple[str, str], ...]
"""The name of a policy and of its rule, for each rule."""


def identify(request: Request) -> str:
    """Return a digest of a request's terms without its rounds, which a running training may raise."""
    run_config = json.loads(request.run_config)
    run_config.pop(approvals.ROUNDS_KEY, None)
    return dataclasses.replace(request, rounds=0, run_config=json.dumps(run_config)).terms.id


def waive(request: Request, candidates: Sequence[rules.Rule]) -> Sequence[rules.Rule]:
    """Return the rules, without the need for an approval in those whose approval the request keeps."""
    if not request.kept_rules:
        return candidates
    return [
        dataclasses.replace(rule, manual_approval=False)
        if rule.omits_approval
        and not rule.has_rejected_code
        and (rule.policy, rule.name) in request.kept_rules
        else rule
        for rule in candidates
    ]
