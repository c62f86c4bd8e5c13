"""Runs at the hub: agrees on the levels, fits the models from the sites' sums, and writes the results."""

import json
from collections.abc import Mapping
from typing import Any

from flwr.app import Context
from flwr.serverapp import Grid, ServerApp

from federation.apps.errors import NoResult
from federation.tables import disagreements, exact_sums, plans, records, settings, summaries

from . import cautions, descriptions, designs, fitting, levels, results, steps
from .findings import Findings, FittedModel
from .rounds import Request, Sites, Sums, Task

app = ServerApp()


@app.main()
def main(grid: Grid, context: Context) -> None:
    config: Mapping[str, Any] = context.run_config
    plan, own_settings, warnings = plans.parse(config), settings.Settings.of(config, {}), list[str]()
    sites = Sites(grid, config, plan)
    # 1. What do the sites have?
    uncompared = _compare_sites(sites, plan, warnings)
    kinds = _ask_for_kinds(sites, plan, len(own_settings.replacements))
    cautions.check_rows(plan, kinds, sites)
    # 2. Which levels are there?
    leveled = [factor for factor, count in zip(plan.factors, kinds["texts"], strict=True) if count]
    sites.leveled = [factor.label for factor in leveled]
    by_column = levels.collect(sites, [*(factor.column for factor in leveled), *[""] * bool(plan.group)])
    groups, event = by_column.pop("", []), str(config["event"])
    by_model = [
        {
            factor.label: levels.put_in_order(
                formula, factor, by_column[factor.column], event * (factor == plan.main.outcome), warnings
            )
            for factor in formula.factors
            if factor in leveled
        }
        for formula in (model.formula for model in plan.models)
    ]
    sites.agreed = json.dumps([by_model, groups])
    # 3. All models and the description share their rounds.
    is_robust = bool(config["robust"] or config["person"])
    tasks: dict[str, Task[Any]] = {
        f"{f'{place}.' * bool(place)}/model": _fit(plan, place, own, warnings, is_robust=is_robust)
        for place, own in enumerate(by_model)
    }
    done = sites.run(
        tasks | {"/description": descriptions.describe(plan, by_column, len(groups), str(config["times"]))}
    )
    models = [done[key] for key in tasks if done[key]]
    # 4. Each site alone, and the results.
    own = sites.ask_for_estimates(len(models[0].coefficients))
    findings = Findings(config, plan, sites, kinds, groups, models, done["/description"], own)
    results.write(
        findings, [*dict.fromkeys(warnings), *cautions.list_warnings(findings, own_settings, uncompared)]
    )
    context.state["hanse.model"] = records.of(
        {"estimate": models[0].fit.estimates, "standard_error": models[0].fit.errors}
    )


def _compare_sites(sites: Sites, plan: plans.Plan, warnings: list[str]) -> list[str]:
    """Return the sites that have sent no summary. Raises: NoResult if the units differ."""
    answers = sites.ask_each("query")
    with_levels = {plan.group, *(factor.column for factor in plan.factors if factor.is_category)}
    for name in plan.columns:
        parts = {
            site: summaries.COLUMN_JSON.validate_json(own[name])
            for site, own in answers.items()
            if name in own
        }
        if problem := disagreements.about_units(parts):
            raise NoResult(f"{name} {problem}")
        warnings += disagreements.about_categories(name, parts)
        if name in with_levels:  # among the levels, a word is no gap, and a code has no scale
            parts = {site: summaries.ColumnSummary(gap_code=own.gap_code) for site, own in parts.items()}
        warnings += disagreements.about_numbers(name, parts)
    return sorted({*sites.names} - {*answers})


def _ask_for_kinds(sites: Sites, plan: plans.Plan, replacements: int) -> Sums:
    shapes = {
        "texts": (len(plan.factors),),
        "gaps": (len(plan.main.factors),),
        "flow": (len(plan.criteria) + 2,),
        "most-carried": (1,),
        "codings": (len(plan.columns), len(steps.CODINGS)),
        "sought": (len(plan.sought) + 1,),
        "gap-words": (len(plan.columns),),
        "matched": (replacements + 1,),
        "files": (len(steps.UNUSED_FILES),),
        "flags": (len(steps.FLAGS),),
        "person": exact_sums.TEXT_CELLS,
    }
    kinds = sites.ask(Request("kinds", {}, shapes))
    return kinds | dict(zip(steps.FLAGS, kinds["flags"].tolist(), strict=True))


def _fit(
    plan: plans.Plan, place: int, own_levels: designs.Levels, warnings: list[str], *, is_robust: bool
) -> Task[FittedModel | None]:
    """A fault of the first model ends the study. That of another is a warning."""
    model = plan.models[place]
    coefficients = designs.list_coefficients(model.formula, own_levels)
    size, family = len(coefficients), model.formula.family
    moments = yield Request(
        "moments",
        {"model": place},
        {"sizes": (2,)},
        {"moments": (size + 2, 2), "exposure": (1,)} | ({} if place else {"events": (size,)}),
    )
    search = fitting.fit(family, [own.name for own in coefficients], moments, is_robust=is_robust)
    try:
        scales, point, time_scale = next(search)
        while True:
            shapes: dict[str, tuple[int, ...]] = {
                "loss": (1,),
                "gradient": (size,),
                "curvature": (size, size),
            }
            if time_scale:
                shapes |= {"products": (size, size)} if is_robust else {}
                shapes |= {"trend": (size,), "trends": (2, size, size)} if family == "cox" else {}
                shapes |= {"pearson": (1,)} if family == "poisson" else {}
            question = {"model": place, "scales": scales, "point": point, "time-scale": time_scale}
            scales, point, time_scale = search.send((yield Request("fit", question, reals=shapes)))
    except StopIteration as end:
        return FittedModel(model, place, own_levels, coefficients, moments, end.value)
    except NoResult as fault:
        if not place:
            raise
        warnings.append(f"The model {model.name} has no result: {fault}.")
        return None
