"""Says which site has refused what, and which steps lead to a result."""

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from federation.api import sentences
from federation.tables import plans
from federation.tables.cells import Indices
from federation.tables.disclosure.studies import REASONS

from . import designs

_LOWER = "ask the owner to lower {limit} in the data set's nodeConfig"
_STEPS = {
    "column": "correct the formula, or rename the column there",
    "words": "map them with values or gaps in training.yaml, or write C(…)",
    "condition": "compare it, as in `age >= 18`",
    "infinite": "change it, or name the value in gaps",
    "negative": "correct them, or name them in gaps",
    "few": "merge levels with values in training.yaml, or leave the term out",
    "apart": "name the extreme values in gaps, take the logarithm, or leave the term out",
    "terms": "leave terms out",
    "identifier": "leave it out, or ask the owner to name the true person in spec.columns.person",
    "owner": "leave it out, or ask the owner to change spec.columns of the data set",
    "levels": "merge them with values",
    "unmasked": "remove the further models that have `if` or a new term",
    "group": "name another in training.yaml",
}
_LIMITS = {
    "small": "minimum-persons",
    "few": "minimum-persons",
    "apart": "minimum-persons",
    "unmasked": "minimum-persons",
    "terms": "persons-per-term",
}
_MASKS = "have the owners demand masks, which works if another site has enough persons with that value"


def list_subjects(plan: plans.Plan) -> list[str]:
    """Return what a site's refusal can name. The outcome is first."""
    terms = [designs.label_of(term) for model in plan.models for term in designs.list_terms(model.formula)]
    others = [*dict(plan.derived), *(condition.label for condition in plan.conditions)]
    return list(dict.fromkeys([*(factor.label for factor in plan.factors), *terms, *others]))


def explain(
    refusals: Indices,
    subjects: Sequence[str],
    metrics: Mapping[str, Mapping[str, Any]],
    simple: Sequence[str],
    left_out: Sequence[str],
) -> str:
    """Return one sentence about the first refusal.

    refusals: reasons x subjects, summed over the sites. metrics: by site; a release may withhold them.
    simple: the subjects that are one column with levels. left_out: the sites that the study already lacks.
    """
    code = int(np.flatnonzero(refusals)[0])
    reason, subject = list(REASONS)[code // len(subjects)], subjects[code % len(subjects)]
    sites = sorted(name for name, own in metrics.items() if own.get("hanse.refused") == code + 1)
    steps = (
        [] if reason == "small" or (reason == "few" and subject == subjects[0]) else [_STEPS[reason]]
    )  # an event has two values
    steps += [_MASKS] * (reason == "few" and subject in simple)
    steps += [_LOWER.format(limit=_LIMITS[reason])] if reason in _LIMITS else []
    if len(sites) < len(metrics):
        names = ", ".join([*left_out, *(sites or ["NAME"])])
        steps.append(f'go on without that site, with `leave-out: "{names}"` in runConfig')
    cause = REASONS[reason].format(subject)
    who = f"site{'s' * (len(sites) > 1)} {sentences.listed(sites)}" if sites else "a site"
    return f"{who} refused: {cause}; {'; or '.join(steps)}"
