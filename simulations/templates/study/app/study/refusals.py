"""Says which site has refused what, and which steps lead to a result.

A refusal travels as two arrays, which masks add up like any others: a 1 for its reason and subject, and a 1
for each remedy that the site's rows allow. For a lone value, the term that defines its group stands in
place of the reason.
"""

import dataclasses
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import numpy as np

from federation.api import gate_terms, sentences
from federation.tables import exact_sums, plans
from federation.tables.disclosure.studies import REASONS, Reason, Refusal, Remedy
from federation.tables.expressions import Expression

from . import designs

_STEPS = {
    Reason.COLUMN: "correct the formula, or rename the column there",
    Reason.WORDS: "map them with values or gaps in training.yaml; or write C(…) for levels, and "
    "as.numeric(…) for the codes of value labels",
    Reason.CONDITION: "compare it, as in `age >= 18`",
    Reason.INFINITE: "change it, or name the value in gaps",
    Reason.NEGATIVE: "correct them, or name them in gaps",
    Reason.TERMS: "leave terms out",
    Reason.IDENTIFIER: "leave it out, or ask the owner to list it in spec.columns.allow",
    Reason.OWNER: "leave it out, or ask the owner to change spec.columns of the data set",
    Reason.LEVELS: "merge them with values",
    Reason.UNMASKED: "remove the further models that have `if` or a new term",
    Reason.GROUP: "name another in training.yaml",
}
_REMEDIES = {
    Remedy.TRUE_PERSON: "if the rows are different persons, ask the owner to set spec.columns.person",
    Remedy.MERGING: "merge levels with values in training.yaml",
    Remedy.LOGARITHM: "take the logarithm",
    Remedy.MISSING_CODES: "if the extreme values are codes such as 999, name them in gaps",
}
_LIMITS = {
    Reason.SMALL: "minimumPersons",
    Reason.FEW: "minimumPersons",
    Reason.APART: "minimumPersons to 1",  # one person stands out under any other limit
    Reason.UNMASKED: "minimumPersons to 1",
    Reason.TERMS: "personsPerTerm",
}
_LONE_VALUE = (
    "a sum would reveal one person's {}, because everyone else in a group that {} defines has 0, or the same "
    "minimum or maximum"
)
_MASKS = "have the owners demand secure aggregation, as `hanse simulate --masks` does"
_OTHER_SITE = "which works if another site has enough persons with that value"
_NO_SITE_TERM = "leave out each term that has one value at that site, as `site` has"


@dataclasses.dataclass(frozen=True)
class Federation:
    """Holds what the hub knows of the sites.

    metrics: by site that takes part; a release may withhold them. left_out: the other sites.
    """

    metrics: Mapping[str, Mapping[str, Any]]
    left_out: Sequence[str]

    def list_refusing(self, code: int | None = None) -> list[str]:
        """Return the sites that have sent the refusal with this place; by default, any."""
        codes = {name: metrics.get("hanse.refused", 0) - 1 for name, metrics in self.metrics.items()}
        return sorted(name for name in codes if codes[name] >= 0 and code in (None, codes[name]))


def list_shapes(plan: plans.Plan) -> exact_sums.Shapes:
    subjects = _list_subjects(plan)
    return {"refusals": (len(Reason) + len(subjects), len(subjects)), "remedies": (len(Remedy),)}


def describe(refusal: Refusal) -> str:
    """Return the cause of a refusal."""
    return _describe(refusal.reason, refusal.subject, _read_grouping(refusal))


def encode(refusal: Refusal, plan: plans.Plan) -> dict[str, Any]:
    """Return a site's arrays for a refusal."""
    subjects, grouping = _list_subjects(plan), _read_grouping(refusal)
    is_reason = [reason is refusal.reason and not grouping for reason in Reason]
    is_grouping = [subject == grouping for subject in subjects]
    is_subject = [subject == refusal.subject for subject in subjects]
    return {
        "refusals": np.outer([*is_reason, *is_grouping], is_subject),
        "remedies": [remedy in refusal.remedies for remedy in Remedy],
    }


def explain(sums: Mapping[str, Any], plan: plans.Plan, federation: Federation) -> str:
    """Return one sentence about the first refusal. sums: those of `encode` over all sites."""
    code = int(np.flatnonzero(sums["refusals"])[0])
    reason, subject, grouping = _decode(code, plan)
    refusal_count = int(sums["refusals"].sum())
    remedies = [
        remedy for remedy, count in zip(Remedy, sums["remedies"], strict=True) if count == refusal_count
    ]
    has_members = len(federation.metrics) >= gate_terms.MINIMUM_MEMBERS
    could_mask = Remedy.MASKS in remedies and not federation.left_out

    steps = []
    if could_mask and has_members:
        # A site that refuses a rare level has not looked at the model's terms yet.
        has_site_term = Remedy.NO_SITE_TERM in remedies or _adjusts_for_site(plan)
        masks = _MASKS if grouping else f"{_MASKS}, {_OTHER_SITE}"
        steps.append(f"{masks}, and {_NO_SITE_TERM}" if has_site_term else masks)
    elif Remedy.NO_SITE_TERM in remedies and Remedy.MASKS not in remedies and not federation.left_out:
        steps.append(f"{_NO_SITE_TERM}, because secure aggregation cannot hide its sums")
    if grouping:
        steps += _list_lone_value_steps(subject, grouping, remedies, plan)
    else:
        steps += _list_model_steps(reason, subject, remedies, plan)
    if reason in _LIMITS:
        steps.append(f"ask the owner to lower spec.disclosure.{_LIMITS[reason]}")
    if refusal_count < len(federation.metrics):
        names = ", ".join([*federation.left_out, *(federation.list_refusing() or ["NAME"])])
        steps.append(f'go on with `leave-out: "{names}"` in runConfig')

    cause = _describe(reason, subject, grouping)
    if could_mask and not has_members:
        cause += f", and secure aggregation (masks) needs {gate_terms.MINIMUM_MEMBERS} sites"
    return f"{_name_sites(federation.list_refusing(code))} refused: {cause}; {'; or '.join(steps)}"


def spell_completeness(plan: plans.Plan, models: Iterable[plans.Model]) -> str:
    """Return the criterion that gives these models the first one's rows; empty without a new factor."""
    in_first = {factor.column for factor in plan.main.factors}
    factors = [
        factor for model in models for factor in model.formula.factors if factor.column not in in_first
    ]
    tests = dict.fromkeys(f"!is.na({_spell(factor.expression)})" for factor in factors)
    return f'"{" & ".join(tests)}"' if tests else ""


def _read_grouping(refusal: Refusal) -> str:
    return getattr(refusal, "grouping", "")  # Hanse 0.13.0 does not look for lone values


def _describe(reason: Reason, subject: str, grouping: str) -> str:
    return _LONE_VALUE.format(subject, grouping) if grouping else REASONS[reason].format(subject)


def _decode(code: int, plan: plans.Plan) -> tuple[Reason, str, str]:
    """Return the reason, the subject and the grouping at this place in the first array of `encode`."""
    subjects = _list_subjects(plan)
    row, column = divmod(code, len(subjects))
    if row < len(Reason):
        return list(Reason)[row], subjects[column], ""
    return Reason.APART, subjects[column], subjects[row - len(Reason)]


def _list_lone_value_steps(
    subject: str, grouping: str, remedies: Sequence[Remedy], plan: plans.Plan
) -> Iterator[str]:
    if Remedy.MERGING in remedies:
        yield f"merge levels of {grouping} with values in training.yaml"
    terms = [term for term in dict.fromkeys((subject, grouping)) if not _is_response(term, plan)]
    if terms:
        yield f"omit {' or '.join(terms)} from the formula"


def _list_model_steps(
    reason: Reason, subject: str, remedies: Sequence[Remedy], plan: plans.Plan
) -> Iterator[str]:
    yield from (step for remedy, step in _REMEDIES.items() if remedy in remedies)
    yield from _list_criteria_steps(reason, subject, remedies, plan)
    if reason in _STEPS:
        yield _STEPS[reason]
    elif reason is not Reason.SMALL and not _is_response(subject, plan):
        yield "leave the term out"


def _list_criteria_steps(
    reason: Reason, subject: str, remedies: Sequence[Remedy], plan: plans.Plan
) -> Iterator[str]:
    """Yield how `include` ends a refusal. Unlike `gaps` and `values`, it also reaches computed columns."""
    factor = next((factor for factor in plan.factors if factor.label == subject), None)
    values = _spell(factor.expression) if factor else "COLUMN"
    is_computed = factor is not None and (not factor.expression.column or factor.column in dict(plan.derived))
    if reason is Reason.INFINITE:
        yield f'exclude these rows by adding "abs({values}) < Inf" to include'
    elif reason is Reason.NEGATIVE:
        yield f'exclude these rows by adding "{values} >= 0" to include'
    elif reason is Reason.LEVELS or (reason is Reason.FEW and Remedy.MERGING in remedies):
        yield f'keep only the common levels by adding "{values} %in% c(…)" to include'
    elif reason is Reason.FEW and is_computed:
        yield "if it has three or more levels, merge the rare one in its definition, or exclude it by include"
    elif reason is Reason.APART and (is_computed or Remedy.MISSING_CODES in remedies):
        yield f'if a few values are impossible, add their limit to include, as in "{values} < LIMIT"'
    elif reason in (Reason.SMALL, Reason.TERMS) and plan.criteria:
        yield "if the criteria leave too few, widen include"
    elif reason is Reason.UNMASKED and (criterion := spell_completeness(plan, plan.models[1:])):
        yield f"if a few missing values cause that, add {criterion} to include"


def _spell(expression: Expression) -> str:
    """Return an expression as a plan has it. The label of a lone column lacks its backticks."""
    label = expression.label
    if expression.column and not re.fullmatch(r"`.*`|[^\W\d][\w.]*", label):
        return f"`{label}`"
    return label.replace('"', "'")


def _list_subjects(plan: plans.Plan) -> list[str]:
    """Return what a site's refusal can name."""
    terms = [designs.label_of(term) for model in plan.models for term in designs.list_terms(model.formula)]
    definitions = [*dict(plan.derived), *(condition.label for condition in plan.conditions)]
    return list(dict.fromkeys([*(factor.label for factor in plan.factors), *terms, *definitions]))


def _adjusts_for_site(plan: plans.Plan) -> bool:
    return any(factor.column == plans.SITE for factor in plan.main.factors)


def _is_response(subject: str, plan: plans.Plan) -> bool:
    return subject in [factor.label for factor in (plan.main.outcome, plan.main.time) if factor is not None]


def _name_sites(names: Sequence[str]) -> str:
    if not names:
        return "a site"
    return f"site {names[0]}" if len(names) == 1 else f"sites {sentences.listed(names)}"
