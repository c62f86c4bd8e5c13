"""Says where the rows or the model may not be what the study's author assumes, and what to do."""

import math
from collections.abc import Iterator, Sequence

from federation.api import sentences
from federation.apps.errors import NoResult
from federation.tables import exact_sums, plans
from federation.tables.disclosure import outputs
from federation.tables.settings import Settings

from . import fitting, method, steps
from .findings import Findings
from .numerals import format_number, format_p
from .rounds import Sites, Sums

MOST_DISPERSION = 1.5
LEFT_OUT_P = HAZARDS_P = 0.01
_BASELINE = (
    "If a person's values are in several rows, take them from the first, as in `derive: age = first(age)`"
)


def check_rows(plan: plans.Plan, kinds: Sums, sites: Sites) -> None:
    """Raise NoResult if no model can follow."""
    if plan.group and kinds["has-group"] < len(sites.names):
        raise NoResult(f"a site lacks the column {plan.group}; correct group in training.yaml")
    if not sites.rows and kinds["flow"][-1]:
        raise NoResult(f"each row has a gap, in {_list_gaps(plan, kinds)}; check these columns. {_BASELINE}")
    if not sites.rows:
        last = max(place for place, count in enumerate(kinds["flow"][1:]) if count)
        raise NoResult(f"no row is left after the criterion {plan.criteria[last].label}; correct include")


def list_warnings(findings: Findings, settings: Settings, uncompared: Sequence[str]) -> Iterator[str]:
    plan, kinds = findings.plan, findings.kinds
    for count, kind in zip(kinds["files"].tolist(), steps.UNUSED_FILES, strict=True):
        if count:
            yield f"The study leaves out {count} file{'s' * (count > 1)} {kind}. The sites' logs say where."
    if kinds["is-empty"]:
        yield f"At {kinds['is-empty']} of the sites, each row has a gap or is excluded, so they add nothing."
    yield from method.describe_carried(findings)
    yield from _about_left_out(findings)
    if kinds["has-visits"] and not settings.person:
        names = " or ".join(exact_sums.texts_in(kinds["person"])[0]) or "COLUMN"
        yield (
            "A person has several rows, and each counts as a patient, so the intervals are too narrow. Set "
            f"`person: {names}`, or choose one row of each with include."
        )
    if settings.person and kinds["has-visits"]:
        tests = ", the curves' bands, the log-rank test and the test of proportional hazards" * bool(
            plan.main.time
        )
        yield (
            f"Table 1{tests} {'count' if tests else 'counts'} rows, and a person has several. The models' "
            "intervals allow for that."
        )
    for name, (low, high) in zip(plan.columns, kinds["codings"], strict=True):
        if low and high:
            yield (
                f"{name} is 0 or 1 at {low} of the sites, and 1 or 2 at {high}. If they mean the "
                "same, have these sites correct their files."
            )
    for name in (name for name, count in zip(plan.columns, kinds["gap-words"], strict=True) if count):
        yield (
            f"{name} has a word such as nil, NA or -, which counts as a gap. If it is a level, map it, as in "
            f'`values: "{name}: nil=none"`.'
        )
    yield from settings.warn_of_unmatched([place for place, count in enumerate(kinds["matched"]) if count])
    unmatched = [pair for pair, count in zip(plan.sought, kinds["sought"], strict=False) if not count]
    for name in dict(unmatched):
        values = sentences.listed([value for own, value in unmatched if own == name])
        yield (
            f"{name} is {values} for nobody, or for too few at each site. Check the plan's spelling. Compare "
            "a condition with TRUE, and a code that has a label with that label."
        )
    if unknown := [name for name, _ in plan.labels if name not in (*plan.columns, *dict(plan.derived))]:
        yield f"labels names {sentences.listed(unknown)}, which the plan does not use."
    yield from _about_models(findings)
    if uncompared:
        yield f"Units and scales were not compared for {', '.join(uncompared)}, whose summaries stay there."


def _about_left_out(findings: Findings) -> Iterator[str]:
    plan, kinds = findings.plan, findings.kinds
    weight, difference, variance = findings.description.left_out
    with_gaps, gaps = kinds["flow"][-1], _list_gaps(plan, kinds)
    if variance > 0 and (p := fitting.to_chi_squared_p(difference**2 / variance, 1)) < LEFT_OUT_P:
        has_events = plan.main.outcome.is_category
        size = (
            f"{100 * abs(difference) / weight:.0f} points"
            if has_events
            else format_number(abs(difference) / weight, 3)
        )
        yield (
            f"The rows with a gap in {gaps} differ from the analysed ones: their "
            f"{'share of events' if has_events else 'mean outcome'} is {size} "
            f"{'higher' if difference > 0 else 'lower'} (p {format_p(p)}). Without them, the result may be "
            "biased." + " A censored patient needs a time too." * bool(plan.main.time and kinds["gaps"][1])
        )
    elif kinds["has-persons"] and with_gaps > findings.sites.rows / 4:
        yield (
            f"{with_gaps:,} rows have a gap in {gaps}, and may be those of a repeating form or another "
            f"event. Exclude them with include. {_BASELINE}."
        )


def _about_models(findings: Findings) -> Iterator[str]:
    for own in findings.models:
        if own.place and (sites := findings.sites.withholding[own.place]):
            yield (
                f"The model {own.model.name} is without {sites}: there, its rows or levels have too few "
                "persons, or differ from those of another model by too few. If a few gaps cause that, "
                "exclude them from all models, as in `include: !is.na(bmi)`."
            )
        elif not own.model.subset and own.rows < (rows := findings.models[0].rows):
            yield (
                f"The model {own.model.name} has {'few' if outputs.is_small(own.rows) else f'{own.rows:,}'} "
                f"of the {rows:,} analysed rows, because the others have a gap. To compare models on the "
                "same rows, exclude these, as in `include: !is.na(bmi)`."
            )
        if own.family == "cox" and not own.place and (p := own.fit.hazard_tests[-1][1]) < HAZARDS_P:
            yield (
                f"The hazards of the model main are not proportional (p {format_p(p)}). Report the "
                "ratios as averages over the follow-up; proportional-hazards.csv names the terms."
            )
        if own.family == "poisson" and math.isinf(own.fit.degrees) and "products" not in own.fit.last_sums:
            pearson, degrees = own.fit.last_sums["pearson"][0], own.rows - len(own.coefficients)
            if pearson > MOST_DISPERSION * degrees and fitting.to_chi_squared_p(pearson, degrees) < 0.001:
                yield (
                    f"The counts of the model {own.model.name} vary {pearson / degrees:.1f} times as much "
                    "as a Poisson model assumes (overdispersion), so its intervals are too narrow. Set "
                    "`robust: true` in training.yaml."
                )


def _list_gaps(plan: plans.Plan, kinds: Sums) -> str:
    pairs = sorted(zip(kinds["gaps"].tolist(), plan.main.factors, strict=True), key=lambda pair: -pair[0])
    return sentences.listed([factor.label for count, factor in pairs if count], 4)
