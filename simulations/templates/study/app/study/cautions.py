"""Says where the rows or the model may not be what the study's author assumes, and what to do."""

import math
from collections.abc import Iterator, Sequence

import numpy as np

from federation.api import sentences
from federation.apps.errors import NoResult
from federation.tables import disagreements, exact_sums, plans
from federation.tables.disclosure import limits, outputs
from federation.tables.settings import Settings

from . import designs, fitting, refusals, steps
from .findings import Findings, FittedModel
from .numerals import format_number, format_p
from .rounds import Sites, Sums

MOST_DISPERSION = 1.5
LEFT_OUT_P = HAZARDS_P = 0.01
DISPERSION_P = 0.001
_MANY_MISSING = 0.25
"""Beside several rows for each person, so many incomplete rows suggest an export with repeating forms."""
_BASELINE = (
    "If a person's values are in several rows, take them from the first, as in `derive: age = first(age)`"
)


def check_rows(plan: plans.Plan, kinds: Sums, sites: Sites) -> None:
    """Raise NoResult if no model can follow."""
    if plan.group and kinds["has-group"] < len(sites.names):
        raise NoResult(f"a site lacks the column {plan.group}; correct group in training.yaml")
    if sites.rows:
        return
    if kinds["gaps"].any():
        raise NoResult(
            f"each row has a missing value, in {_list_missing(plan, kinds)}; check these columns. {_BASELINE}"
        )
    _, applies, _ = kinds["flow"].T
    last = plan.criteria[np.flatnonzero(applies)[-1]]
    raise NoResult(f"no row is left after the criterion {last.label}; correct include")


def check_gap_codes(plan: plans.Plan, kinds: Sums, settings: Settings) -> None:
    """Raise NoResult if a site has found a code for a missing value in its own rows."""
    if not kinds["gap-code"].any():
        return
    entries = map(str.split, exact_sums.texts_in(kinds["gap-code"])[0])
    if codes := {plan.columns[int(place)]: float(code) for place, code in entries}:
        raise NoResult(disagreements.describe_codes(codes, settings))
    raise NoResult("the sites have different codes for missing values, such as -999; list them in gaps")


def check_rare_flags(coefficients: Sequence[designs.Coefficient], moments: Sums) -> None:
    """Raise NoResult for a column of 0 and 1 that is rare at all sites together.

    Under masks, each site adds its few. A rare level would have no name, but a number needs none.
    """
    rows = int(moments["sizes"][0])
    for coefficient, (total, squares) in zip(coefficients, moments["moments"], strict=False):
        is_flag = coefficient.levels == (None,) and total == squares == round(total)
        if is_flag and outputs.is_small(np.array([total, rows - total])).any():
            raise NoResult(
                f"{coefficient.name} singles out fewer than {limits.MINIMUM_PERSONS} persons of all sites; "
                "leave the term out"
            )


def explain_missing_model(
    plan: plans.Plan, place: int, sites: Sites, fault: NoResult, *, has_rows: bool
) -> Iterator[str]:
    """Yield why a further model has no result. Without rows, the fit's own cause would mislead."""
    model, withholding = plan.models[place], sites.withholding[place]
    start = f"The model {model.name} has no result"
    if has_rows:
        yield f"{start}: {fault}."
        if withholding:
            yield f"The model {model.name} is without {withholding}: {_explain_withholding(plan, model)}"
    elif withholding:
        yield f"{start}, because it is withheld at {withholding}: {_explain_withholding(plan, model)}"
    elif model.subset:
        yield f"{start}: no complete analysed row meets {model.subset.label}; correct the condition."
    else:
        yield f"{start}: each analysed row has a missing value in it; check its columns."


def _explain_withholding(plan: plans.Plan, model: plans.Model) -> str:
    cause = (
        "there, its rows or levels have too few persons, or differ from those of another model by too few, "
        "or one of its sums would reveal a person's value."
    )
    steps = (
        "merge its levels, omit a term, widen its condition, or ask the owner to lower "
        "spec.disclosure.minimumPersons."
    )
    if criterion := refusals.spell_completeness(plan, [model]):
        return f"{cause} If a few missing values cause that, add {criterion} to include. Otherwise {steps}"
    return f"{cause} {steps[0].upper()}{steps[1:]}"


def list_warnings(findings: Findings, settings: Settings, uncompared: Sequence[str]) -> Iterator[str]:
    """Yield all warnings. uncompared: the sites that have sent no summary."""
    yield from _about_sites(findings)
    yield from _about_left_out(findings)
    yield from _about_visits(findings)
    yield from _about_codes(findings, settings)
    for fitted in findings.models:
        yield from _about_model(findings, fitted)
    yield from _about_separation(findings)
    if uncompared:
        yield f"Units and scales were not compared for {', '.join(uncompared)}, whose summaries stay there."


def _about_sites(findings: Findings) -> Iterator[str]:
    kinds = findings.kinds
    for count, kind in zip(kinds["files"].tolist(), steps.UNUSED_FILES, strict=True):
        if count:
            files = "1 file" if count == 1 else f"{count} files"
            yield f"The study leaves out {files} {kind}. The sites' logs say where."
    if count := kinds["is-empty"]:
        yield f"At {count} of the sites, each row has a missing value or is excluded, so they add nothing."


def _about_left_out(findings: Findings) -> Iterator[str]:
    plan, kinds = findings.plan, findings.kinds
    weight, difference, variance = findings.description.left_out
    incomplete_rows, columns = kinds["flow"][-1, 0], _list_missing(plan, kinds)
    if variance > 0 and (p := fitting.to_chi_squared_p(difference**2 / variance, 1)) < LEFT_OUT_P:
        size = abs(difference) / weight
        if plan.main.outcome.is_category:
            finding = f"share of events is {100 * size:.0f} points"
        else:
            finding = f"mean outcome is {format_number(size, 3)}"
        lacks_times = plan.main.time and kinds["gaps"][plan.main.factors.index(plan.main.time)]
        advice = " A censored patient needs a time too." if lacks_times else ""
        yield (
            f"The rows with a missing value in {columns} differ from the analysed ones: their {finding} "
            f"{'higher' if difference > 0 else 'lower'} (p {format_p(p)}). Without them, the result may be "
            f"biased.{advice}"
        )
    elif kinds["has-persons"] and columns and incomplete_rows > _MANY_MISSING * findings.sites.rows:
        yield (
            f"Many rows have a missing value in {columns}, and may be those of a repeating form or another "
            f"event. Exclude them with include. {_BASELINE}."
        )


def _about_visits(findings: Findings) -> Iterator[str]:
    if not findings.kinds["has-visits"]:
        return
    counting = "Table 1 counts"
    if findings.plan.main.time:
        counting = "Table 1, the curves' bands, the log-rank test and the test of proportional hazards count"
    yield f"{counting} rows, and a person has several. The models' intervals allow for that."


def _about_codes(findings: Findings, settings: Settings) -> Iterator[str]:
    plan, kinds = findings.plan, findings.kinds
    for name, (from_zero, from_one) in zip(plan.columns, kinds["codings"], strict=True):
        if from_zero and from_one:
            yield (
                f"{name} is 0 or 1 at {from_zero} of the sites, and 1 or 2 at {from_one}. If they mean the "
                "same, have these sites correct their files."
            )
    for name, count in zip(plan.columns, kinds["gap-words"], strict=True):
        if count:
            yield (
                f"{name} has a word such as nil, NA or -, which counts as a missing value. If it is a level, "
                f'map it, as in `values: "{name}: nil=none"`.'
            )
    yield from settings.warn_of_unmatched([place for place, count in enumerate(kinds["matched"]) if count])
    unmatched: dict[str, list[str]] = {}
    for (name, constant), (matching, _, _) in zip(
        sorted(plan.comparisons), kinds["comparisons"], strict=False
    ):
        if not matching:
            unmatched.setdefault(name, []).append(constant)
    for name, constants in unmatched.items():
        yield (
            f"{name} is {sentences.listed(constants)} for nobody, or for too few at each site. Check the "
            "plan's spelling."
        )
    if unknown := [name for name, _ in plan.labels if name not in (*plan.columns, *dict(plan.derived))]:
        yield f"labels names {sentences.listed(unknown)}, which the plan does not use."


def _about_model(findings: Findings, fitted: FittedModel) -> Iterator[str]:
    name, fit, analysed_rows = fitted.model.name, fitted.fit, findings.models[0].rows
    if fitted.place and (sites := findings.sites.withholding[fitted.place]):
        yield f"The model {name} is without {sites}: {_explain_withholding(findings.plan, fitted.model)}"
    elif not fitted.model.subset and fitted.rows < analysed_rows:
        rows = "few" if outputs.is_small(fitted.rows) else f"{fitted.rows:,}"
        yield (
            f"The model {name} has {rows} of the {analysed_rows:,} analysed rows, because the others have a "
            "missing value. To compare models on the same rows, add "
            f"{refusals.spell_completeness(findings.plan, [fitted.model])} to include."
        )
    if fitted.family == "cox" and not fitted.place and (p := fit.hazard_tests[-1][1]) < HAZARDS_P:
        yield (
            f"The hazards of the model main are not proportional (p {format_p(p)}). Report the ratios as "
            "averages over the follow-up; proportional-hazards.csv names the terms."
        )
    if fitted.family == "poisson" and math.isinf(fit.degrees) and "products" not in fit.last_sums:
        pearson, degrees = fit.last_sums["pearson"][0], fitted.rows - len(fitted.coefficients)
        if pearson > MOST_DISPERSION * degrees and fitting.to_chi_squared_p(pearson, degrees) < DISPERSION_P:
            yield (
                f"The counts of the model {name} vary {pearson / degrees:.1f} times as much as a Poisson "
                "model assumes (overdispersion), so its intervals are too narrow. Set `robust: true` in "
                "training.yaml."
            )


def _about_separation(findings: Findings) -> Iterator[str]:
    for site, sums in findings.by_site.items():
        pairs = zip(findings.models[0].coefficients, sums["separated"], strict=True)
        if terms := [findings.name_coefficient(coefficient) for coefficient, flag in pairs if flag]:
            yield (
                f"The rows of {site} alone give no finite estimate of {sentences.listed(terms)} "
                "(separation), so the comparison of the sites lacks it. The model of all rows has it."
            )


def _list_missing(plan: plans.Plan, kinds: Sums) -> str:
    """Return the factors of the first model that have missing values, the one with the most first."""
    pairs = sorted(zip(kinds["gaps"].tolist(), plan.main.factors, strict=True), key=lambda pair: -pair[0])
    return sentences.listed([factor.label for count, factor in pairs if count], 4)
