"""Writes the study's first sentence, its flow of rows, and the paragraph on its method."""

import platform

import formulaic
import numpy as np
import scipy

from federation.api import sentences
from federation.system.version import VERSION
from federation.tables.disclosure import outputs

from . import effects
from .findings import KINDS, Findings, FittedModel


def summarize(findings: Findings) -> str:
    own, sites, empty_count = findings.models[0], findings.sites, findings.kinds["is-empty"]
    text = f"This is the {KINDS[own.family]} regression {findings.plan.main.text} of {own.rows:,} rows"
    text += f" from {own.moments['sizes'][1]:,} persons" * bool(findings.config["person"])
    empty = [name for name, metrics in sites.metrics.items() if metrics.get("hanse.rows") == 0]
    unnamed = [f"{empty_count - len(empty)} with no complete row"] * (empty_count > len(empty))
    lacking = sentences.listed([*sorted({*sites.left_out, *empty}), *unnamed])
    text += f" at {len(sites.names) - empty_count} sites{f', without {lacking}' * bool(lacking)}."
    return text + _describe_event(findings, own)


def _describe_event(findings: Findings, own: FittedModel) -> str:
    if (outcome := own.model.formula.outcome).label not in own.levels:
        return ""
    events = round(own.moments["moments"][-2, 0])
    level = f" = {own.levels[outcome.label][1]}" * bool(outcome.expression.column)
    # The sites' check bounds the difference from another model only if each adds its rows, at the full limit.
    is_unchecked = own.place and (findings.sites.withholding[own.place] or findings.kinds["has-low-limit"])
    is_hidden = is_unchecked or outputs.is_small(np.array([events, own.rows - events])).any()
    return f" The event is {outcome.label}{level}{f', which {events:,} rows have' * (not is_hidden)}."


def describe_carried(findings: Findings) -> list[str]:
    (most,) = findings.kinds["most-carried"]
    return [
        "Where a criterion excludes too few persons at a site, they count in the next step. "
        f"A step of the flow chart can be off by up to {most} persons. The analysed rows are exact."
    ] * bool(most)


def list_flow(findings: Findings) -> list[tuple[str, int, int]]:
    """Return each step with the rows before it and those that it removes. Small counts join the next."""
    plan, (before, *removed) = findings.plan, findings.kinds["flow"].tolist()
    reasons = [
        *(f"do not meet {criterion.label}" for criterion in plan.criteria),
        f"have a gap in {sentences.listed([*_list_gaps(findings)], 5) or 'the model'}",
    ]
    steps, waiting, count = [], list[str](), 0
    for reason, own in zip(reasons, removed, strict=True):
        waiting, count = [*waiting, reason], count + own
        if reason == reasons[-1] or not outputs.is_small(count):
            steps.append((", or ".join(waiting), before, count))
            waiting, before, count = [], before - count, 0
    return steps


def _list_gaps(findings: Findings) -> dict[str, int]:
    pairs = zip(findings.plan.main.factors, findings.kinds["gaps"].tolist(), strict=True)
    return {findings.to_title(factor): count for factor, count in pairs if count}


def describe(findings: Findings) -> str:
    plan, config, families = findings.plan, findings.config, {own.family for own in findings.models}
    parts = [summarize(findings)]
    parts += [f"These values counted as missing: {config['gaps']}."] * bool(config["gaps"])
    parts += [f"These values were recoded: {config['values']}."] * bool(config["values"])
    parts += [f"The variable {name} was derived as {expression.label}." for name, expression in plan.derived]
    steps = list_flow(findings)
    parts.append(f"The sites had {steps[0][1]:,} rows.")
    parts += [
        f"{count:,} were excluded because they {reason}."
        for reason, _, count in steps
        if count or plan.criteria
    ]
    if carried := describe_carried(findings):  # the gaps of each variable would show these few
        parts += carried
    elif len(gaps := _list_gaps(findings)) > 1:
        counts = [f"{name} ({'few' if outputs.is_small(count) else count})" for name, count in gaps.items()]
        parts.append(f"Values were missing in {', '.join(counts)}.")
    parts.append("No value was imputed. Table 1 and all models use the remaining rows.")
    parts += ["A further model leaves out those with a gap in its own variables."] * (len(plan.models) > 1)
    for own in findings.models[1:]:
        subset = f", in the rows with {own.model.subset.label}" if own.model.subset else ""
        lacking = f", without {sites}" if (sites := findings.sites.withholding[own.place]) else ""
        parts.append(
            f"The model {own.model.name} is the {KINDS[own.family]} regression "
            f"{own.model.formula.text}{subset}{lacking}.{_describe_event(findings, own)}"
        )
    parts.append(
        "Each model was fitted by maximum likelihood with Newton's method, on gradients and information "
        "matrices that were summed over the sites. This gives the estimates of the pooled rows."
    )
    parts += [
        "In a Cox model each site has its own baseline hazard, and ties are treated by Efron's method."
    ] * ("cox" in families)
    parts += [
        "Survival was estimated by Kaplan-Meier on a grid of times. Proportional hazards were checked by a "
        "score test." + " The log-rank test is stratified by site." * (len(findings.groups) > 1)
    ] * bool(plan.main.time)
    if config["person"] or config["robust"]:
        clusters = f", with the rows of each {config['person']} of a site as a cluster" * bool(
            config["person"]
        )
        parts.append(f"Standard errors are robust (sandwich){clusters}.")
    else:
        parts.append("Standard errors are from the inverse of the information matrix.")
    has_t = any(np.isfinite(own.fit.degrees) for own in findings.models)
    tests = "t and F tests in linear models, and otherwise of Wald tests" if has_t else "Wald tests"
    parts.append(
        f"Intervals (95 %) and two-sided p values are those of {tests}, without a correction for multiple "
        "testing."
    )
    parts += [
        "The sites' own estimates were pooled by inverse variances, with fixed and with random effects "
        "(REML). I² and Cochran's Q describe their heterogeneity."
    ] * any(effects.compare_sites(findings))
    parts.append(
        f"The software was Hanse {VERSION} with Python {platform.python_version()}, NumPy {np.__version__}, "
        f"SciPy {scipy.__version__} and formulaic {formulaic.__version__}."
    )
    return " ".join(parts)
