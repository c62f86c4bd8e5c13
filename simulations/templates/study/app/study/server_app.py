"""Runs at the hub: agrees on the levels, fits the models from the sites' sums, and writes the results."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from flwr.app import Context
from flwr.serverapp import Grid, ServerApp

from federation.apps.errors import NoResult
from federation.tables import disagreements, exact_sums, plans, records, settings, summaries
from federation.tables.formulas import Factor, Formula

from . import cautions, codings, descriptions, designs, fitting, levels, results, steps
from .findings import Findings, FittedModel
from .rounds import Request, Sites, Sums, Task
from .site import list_level_columns

_GROUP = ""
"""In a question for levels, this stands for the column that divides Table 1."""

app = ServerApp()


@app.main()
def main(grid: Grid, context: Context) -> None:
    config: Mapping[str, Any] = context.run_config
    plan = plans.parse(config)
    table_settings = settings.Settings.of(config, {})
    warnings: list[str] = []
    sites = Sites(grid, config, plan)

    # 1. What do the sites have?
    uncompared = _compare_sites(sites, plan, table_settings, warnings)
    kinds = _ask_for_kinds(sites, plan, len(table_settings.replacements), checks_codes=bool(uncompared))
    sites.has_visits = bool(kinds["has-visits"])
    cautions.check_gap_codes(plan, kinds, table_settings)
    codings.check(sites, plan, kinds)
    cautions.check_rows(plan, kinds, sites)

    # 2. Which levels are there?
    categorical = [factor for factor, count in zip(plan.factors, kinds["texts"], strict=True) if count]
    by_column, groups = _collect_levels(sites, plan, categorical, has_labels=bool(kinds["has-labels"]))
    by_model = [
        _order_levels(plan, model.formula, categorical, by_column, str(config["event"]), warnings)
        for model in plan.models
    ]
    sites.agreed = json.dumps([by_model, groups])
    by_model = levels.drop_absent(sites, plan, by_model)
    sites.agreed = json.dumps([by_model, groups])

    # 3. All models and the description share their rounds.
    fits: dict[str, Task[Any]] = {}
    for place, model_levels in enumerate(by_model):
        prefix = f"{place}." if place else ""
        fits[f"{prefix}/model"] = _fit(sites, plan, place, model_levels, config, kinds, warnings)
    describing = descriptions.describe(plan, by_column, len(groups), str(config["times"]))
    done = sites.run(fits | {"/description": describing})
    models = [done[key] for key in fits if done[key]]

    # 4. Each site alone, and the results.
    first_model = models[0]
    by_site = sites.ask_for_estimates(len(first_model.coefficients))
    findings = Findings(config, plan, sites, kinds, groups, models, done["/description"], by_site)
    all_warnings = [*dict.fromkeys(warnings), *cautions.list_warnings(findings, table_settings, uncompared)]
    results.write(findings, all_warnings)
    context.state["hanse.model"] = records.of(
        {"estimate": first_model.fit.estimates, "standard_error": first_model.fit.errors}
    )


def _collect_levels(
    sites: Sites, plan: plans.Plan, categorical: Sequence[Factor], *, has_labels: bool
) -> tuple[dict[str, list[str]], list[str]]:
    """Return the levels of each column, and the groups of Table 1. has_labels: a file has value labels."""
    columns = [factor.column for factor in categorical]
    if plan.group:
        columns.append(_GROUP)
    by_column = levels.collect_texts(sites, "levels", columns, {})
    if has_labels:
        by_column = levels.order_by_codes(sites, by_column)
    groups = by_column.pop(_GROUP, [])
    return by_column, groups


def _order_levels(
    plan: plans.Plan,
    formula: Formula,
    categorical: Sequence[Factor],
    by_column: Mapping[str, list[str]],
    event: str,
    warnings: list[str],
) -> designs.Levels:
    """Return the levels of one model's factors. event: it holds only for the first model's outcome."""
    if formula.outcome != plan.main.outcome:
        event = ""
    return {
        factor.label: levels.put_in_order(formula, factor, by_column[factor.column], event, warnings)
        for factor in formula.factors
        if factor in categorical
    }


def _compare_sites(
    sites: Sites, plan: plans.Plan, table_settings: settings.Settings, warnings: list[str]
) -> list[str]:
    """Return the sites that have sent no summary. Raises: NoResult for a code, or if the units differ."""
    answers = sites.ask_each("query")
    numeric = {}
    for name in plan.columns:
        parts = {
            site: summaries.COLUMN_JSON.validate_json(answer[name])
            for site, answer in answers.items()
            if name in answer
        }
        if problem := disagreements.about_units(parts):
            raise NoResult(f"{name} {problem}")
        warnings += disagreements.about_categories(name, parts)
        if name not in list_level_columns(plan):  # among levels, a code is a level of its own
            numeric[name] = parts
    warnings += disagreements.check_numbers(numeric, table_settings)
    return sorted({*sites.names} - {*answers})


def _ask_for_kinds(sites: Sites, plan: plans.Plan, replacements: int, *, checks_codes: bool) -> Sums:
    """Return the sums of `steps.describe_kinds`, with each of its flags by name.

    checks_codes: the sites look for codes such as -999, because the hub lacks a summary.
    """
    shapes = {
        "texts": (len(plan.factors),),
        "gaps": (len(plan.main.factors),),
        "all-rows": (1,),
        "flow": (len(plan.criteria) + 1, 3),
        "codings": (len(plan.columns), len(steps.CODINGS)),
        "comparisons": (len(plan.comparisons) + 1, 3),
        "gap-words": (len(plan.columns),),
        "matched": (replacements + 1,),
        "files": (len(steps.UNUSED_FILES),),
        "flags": (len(steps.FLAGS),),
        "person": exact_sums.TEXT_CELLS,
        "gap-code": exact_sums.TEXT_CELLS,
    }
    kinds = sites.ask(Request("kinds", {"checks-codes": checks_codes}, shapes))
    return kinds | dict(zip(steps.FLAGS, kinds["flags"].tolist(), strict=True))


def _fit(
    sites: Sites,
    plan: plans.Plan,
    place: int,
    model_levels: designs.Levels,
    config: Mapping[str, Any],
    kinds: Sums,
    warnings: list[str],
) -> Task[FittedModel | None]:
    """Fit one model. A fault of the first model ends the study, and that of another is a warning."""
    model, is_first = plan.models[place], place == 0
    is_robust = bool(config["robust"] or config["person"] or sites.has_visits)
    coefficients = designs.list_coefficients(model.formula, model_levels)
    size, family = len(coefficients), model.formula.family
    # A sum and a sum of squares for each coefficient, the outcome and the time.
    reals: dict[str, tuple[int, ...]] = {"moments": (size + 2, 2), "exposure": (1,)}
    if is_first:
        reals["events"] = (size,)
    moments = yield Request("moments", {"model": place}, {"sizes": (2,)}, reals)
    names = [coefficient.name for coefficient in coefficients]
    search = fitting.fit(family, names, moments, is_robust=is_robust)
    try:
        if not kinds["has-low-limit"]:
            cautions.check_rare_flags(coefficients, moments)
        scales, point, time_scale = next(search)
        while True:
            shapes = _list_shapes(family, size, is_last=bool(time_scale), is_robust=is_robust)
            question = {"model": place, "scales": scales, "point": point, "time-scale": time_scale}
            sums = yield Request("fit", question, reals=shapes)
            scales, point, time_scale = search.send(sums)
    except StopIteration as end:
        return FittedModel(model, place, model_levels, coefficients, moments, end.value)
    except NoResult as fault:
        if is_first:
            raise
        warnings += cautions.explain_missing_model(
            plan, place, sites, fault, has_rows=bool(moments["sizes"][0])
        )
        return None


def _list_shapes(family: str, size: int, *, is_last: bool, is_robust: bool) -> exact_sums.Shapes:
    """Return the shapes of `families.sums`."""
    shapes: dict[str, tuple[int, ...]] = {"loss": (1,), "gradient": (size,), "curvature": (size, size)}
    if is_last and is_robust:
        shapes["products"] = (size, size)
    if is_last and family == "cox":
        shapes |= {"trend": (size,), "trends": (2, size, size)}
    if is_last and family == "poisson":
        shapes["pearson"] = (1,)
    return shapes
