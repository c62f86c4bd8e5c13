"""Says which site has refused what, and which steps lead to a result."""

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from federation.api import sentences
from federation.tables.cells import Indices

from .site import REASONS

_LOWER = "ask the owner to lower {limit} in the data set's nodeConfig"
_STEPS = {
    "column": "correct the formula, or rename the column there",
    "words": "map them with values or gaps in training.yaml, or write C(…)",
    "infinite": "change it, or name the value in gaps",
    "negative": "correct them, or name them in gaps",
    "few": "merge levels with values in training.yaml, or leave the term out",
    "apart": "name the extreme values in gaps, take the logarithm, or leave the term out",
    "terms": "leave terms out",
    "identifier": "leave it out",
    "owner": "leave it out, or ask the owner to change spec.columns of the data set",
    "levels": "merge them with values",
    "group": "name another in training.yaml",
}
_LIMITS = {"few": "minimum-persons", "apart": "minimum-persons", "terms": "persons-per-term"}
_MASKS = "have the owners demand masks, which works if another site has enough persons with that value"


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
    steps = [] if reason == "few" and subject == subjects[0] else [_STEPS[reason]]  # an event has two values
    steps += [_MASKS] * (reason == "few" and subject in simple)
    steps += [_LOWER.format(limit=_LIMITS[reason])] if reason in _LIMITS else []
    if len(sites) + len(left_out) < len(metrics):
        names = ", ".join([*left_out, *(sites or ["NAME"])])
        steps.append(f'go on without that site, with `leave-out: "{names}"` in runConfig')
    cause = REASONS[reason].format(subject)
    return f"{sentences.listed(sites) or 'a site'} refused: {cause}; {'; or '.join(steps)}"
