"""Writes the study's first sentence, and the paragraph on its method."""

import platform
from collections.abc import Iterator

import formulaic
import numpy as np
import scipy

from federation.api import sentences
from federation.system.version import VERSION
from federation.tables import exact_sums
from federation.tables.disclosure import outputs

from . import effects, flow, wording
from .findings import KINDS, Findings, FittedModel


def summarize(findings: Findings, *, in_words: bool) -> str:
    """Return what was fitted, to how many rows, and without which sites."""
    main, sites, empty_count = findings.models[0], findings.sites, findings.kinds["is-empty"]
    if in_words:
        model = wording.describe_model(findings.plan.main, dict(findings.plan.labels))
        text = f"This is the {model}, in {main.rows:,} rows"
    else:
        text = f"This is the {KINDS[main.family]} regression {findings.plan.main.text} of {main.rows:,} rows"
    if findings.config["person"] or sites.has_visits:
        text += f" from {main.moments['sizes'][1]:,} persons"
    text += f" at {len(sites.names) - empty_count} sites"
    empty = [name for name, metrics in sites.metrics.items() if metrics.get("hanse.rows") == 0]
    lacking = sorted({*sites.left_out, *empty})
    if empty_count > len(empty):  # a release has withheld their names
        lacking.append(f"{empty_count - len(empty)} with no complete row")
    if lacking:
        text += f", without {sentences.listed(lacking)}"
    return f"{text}.{_describe_event(findings, main)}"


def describe(findings: Findings) -> str:
    versions = (
        f"The software was Hanse {VERSION} with Python {platform.python_version()}, NumPy {np.__version__}, "
        f"SciPy {scipy.__version__} and formulaic {formulaic.__version__}."
    )
    return " ".join(
        [
            summarize(findings, in_words=True),
            *_describe_variables(findings),
            *_describe_rows(findings),
            *_describe_further_models(findings),
            *_describe_statistics(findings),
            versions,
        ]
    )


def _describe_event(findings: Findings, fitted: FittedModel) -> str:
    outcome = fitted.model.formula.outcome
    if outcome.label not in fitted.levels:
        return ""
    if outcome.expression.column:
        event = f"{outcome.label} = {fitted.levels[outcome.label][1]}"
    else:
        event = f"that {wording.describe(outcome.expression, dict(findings.plan.labels))}"
    # The sites' check bounds the difference from another model only if each adds its rows, at the full limit.
    is_unchecked = fitted.place and (
        findings.sites.withholding[fitted.place] or findings.kinds["has-low-limit"]
    )
    if is_unchecked or outputs.is_small(np.array([fitted.events, fitted.rows - fitted.events])).any():
        return f" The event is {event}."
    return f" The event is {event}, which {fitted.events:,} rows have."


def _describe_variables(findings: Findings) -> Iterator[str]:
    config, labels = findings.config, dict(findings.plan.labels)
    if config["gaps"]:
        yield f"These values counted as missing: {config['gaps']}."
    if config["values"]:
        yield f"These values were recoded: {config['values']}."
    for name, expression in findings.plan.derived:
        yield f"The variable {labels.get(name, name)} was derived as: {wording.describe(expression, labels)}."


def _describe_rows(findings: Findings) -> Iterator[str]:
    plan = findings.plan
    yield f"The sites had {findings.kinds['all-rows'][0]:,} rows."
    if plan.criteria:
        criteria = [wording.describe(criterion, dict(plan.labels)) for criterion in plan.criteria]
        yield f"The criteria for inclusion were: {'; '.join(criteria)}."
    for step in flow.list_steps(findings):
        verb = "was" if step.excluded == 1 else "were"
        yield f"{step.excluded:,} {verb} excluded, as rows that {', or '.join(step.words)}."
    missing = flow.count_missing(findings)
    if len(missing) > 1 and not flow.has_joined_steps(findings):  # these counts would part the steps again
        counts = [
            f"{name} ({'few' if outputs.is_small(count) else count})" for name, count in missing.items()
        ]
        yield f"Values were missing in {', '.join(counts)}."
    yield "No value was imputed. Table 1 and all models use the remaining rows."


def _describe_further_models(findings: Findings) -> Iterator[str]:
    labels = dict(findings.plan.labels)
    if len(findings.plan.models) > 1:
        yield "A further model leaves out those with a missing value in its own variables."
    for fitted in findings.models[1:]:
        text = f"The model {fitted.model.name} is the {wording.describe_model(fitted.model.formula, labels)}"
        if fitted.model.subset:
            text += f", in the rows in which {wording.describe(fitted.model.subset, labels)}"
        if sites := findings.sites.withholding[fitted.place]:
            text += f", without {sites}"
        yield f"{text}.{_describe_event(findings, fitted)}"


def _describe_statistics(findings: Findings) -> Iterator[str]:
    config = findings.config
    yield (
        "Each model was fitted by maximum likelihood with Newton's method, on gradients and information "
        "matrices that were summed over the sites. This gives the estimates of the pooled rows."
    )
    if any(fitted.family == "cox" for fitted in findings.models):
        yield "In a Cox model each site has its own baseline hazard, and ties are treated by Efron's method."
    if findings.plan.main.time:
        yield (
            "Survival was estimated by Kaplan-Meier on a grid of times. Its median was interpolated on such "
            "a grid, with Brookmeyer and Crowley's interval from log-log bands. Proportional hazards were "
            "checked by a score test."
        )
        if len(findings.groups) > 1:
            yield "The log-rank test is stratified by site."
    if config["person"] or findings.sites.has_visits:
        names = exact_sums.texts_in(findings.kinds["person"])[0]
        person = " or ".join(names) or config["person"] or "person"
        if config["person"] and all(map(config["person"].casefold().startswith, names)):
            person = config["person"]  # the sites send only the beginning of a long name
        yield f"Standard errors are robust (sandwich), with the rows of each {person} as a cluster."
    elif config["robust"]:
        yield "Standard errors are robust (sandwich)."
    else:
        yield "Standard errors are from the inverse of the information matrix."
    has_t = any(np.isfinite(fitted.fit.degrees) for fitted in findings.models)
    tests = "t and F tests in linear models, and otherwise of Wald tests" if has_t else "Wald tests"
    yield (
        f"Intervals (95 %) and two-sided p values are those of {tests}, without a correction for multiple "
        "testing."
    )
    if any(effects.compare_sites(findings)):
        yield (
            "The sites' own estimates were pooled by inverse variances, with fixed and with random effects "
            "(REML). I² and Cochran's Q describe their heterogeneity."
        )
