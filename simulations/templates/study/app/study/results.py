"""Chooses the study's tables and figures, and tells the report to show them."""

from federation.tables import usage

from . import curves, effects, figures, method, table_one
from .findings import KINDS, RATIOS, Findings
from .manuscript import Manuscript
from .numerals import format_number, format_p

_HEAD = ["term", "estimate", "standard_error", "lower", "upper", "p"]
_SHOWN_EFFECTS = 5
_TOO_FEW = "no two sites could estimate a term from their own rows."
_MASKED = (
    "masks hide each site's own estimates. To get it, run the study without secureAggregation in the "
    "training and in the owners' rules, as `hanse handout` without --masks writes them."
)


def write(findings: Findings, warnings: list[str]) -> None:
    plan, main = findings.plan, findings.models[0]
    task, summary = f"{KINDS[main.family]} regression: {plan.main.text}", method.summarize(findings)
    estimated = curves.estimate(findings, warnings) if plan.main.time else None
    described = list(table_one.to_rows(findings))
    if any(table_one.HIDDEN in row[1:] or row[0].endswith(": withheld") for row in described):
        warnings.append("Table 1 hides or withholds some cells, because they would show too few persons.")
    paper = Manuscript(task[0].upper() + task[1:])
    for text in (summary, *(f"Warning: {warning}" for warning in warnings)):
        paper.add_paragraph(text)
    with figures.style():
        _add_patients(paper, findings, described)
        _add_effects(paper, findings)
        if estimated and plan.main.time:
            usage.write_table("survival.csv", estimated.to_rows())
            picture = figures.draw_survival(estimated, findings.to_title(plan.main.time))
            paper.add_figure(
                "survival.svg", "Kaplan-Meier curves", picture, curves.describe(findings, estimated)
            )
        if plan.main.time:
            note = "A small p says that the hazard ratio changes with time (score test of a linear trend)."
            paper.add_table(
                "proportional-hazards.csv",
                "Are the hazards proportional?",
                effects.to_hazard_rows(findings),
                note,
            )
        _add_sites(paper, findings)
    paper.add_text("method.txt", "Method", method.describe(findings))
    paper.save()
    # The document has the order of STROBE, and the report begins with the answer.
    exhibits = sorted(paper.exhibits, key=lambda own: own["file"] not in ("effects.csv", "forest.svg"))
    shown = [
        (own.label, own.values, own.p)
        for own in effects.list_effects(findings, main)
        if own.values and own.p is not None
    ]
    notes = [
        "{}: {} {} ({} to {}), p {}".format(
            label, RATIOS[main.family], *map(format_number, values), format_p(p)
        )
        for label, values, p in shown[:_SHOWN_EFFECTS]
    ]
    notes += [f"effects.csv has {len(shown) - _SHOWN_EFFECTS} more."] * (len(shown) > _SHOWN_EFFECTS)
    texts = {"task": task, "summary": summary, "notes": notes, "warnings": warnings}
    usage.write({**texts, "columns": [{"names": plan.columns, "used": True}], "exhibits": exhibits})


def _add_effects(paper: Manuscript, findings: Findings) -> None:
    main = findings.models[0]
    ratio, listed = RATIOS[main.family], list(effects.list_effects(findings, main))
    usage.write_table("coefficients.csv", [_HEAD, *effects.list_coefficients(main)])
    head = [
        "term",
        "events" if main.model.formula.outcome.is_category else "rows",
        ratio,
        "95 % interval",
        "p",
    ]
    rows = [[own.label, own.counts, *own.format_cells()] for own in listed]
    note = (
        "Each is adjusted for the other terms. A number's effect is that of one unit. coefficients.csv has "
        "all digits."
    )
    paper.add_table("effects.csv", f"{ratio.capitalize()}s", [head, *rows], note)
    if listed:
        paper.add_figure(
            "forest.svg",
            "Forest plot",
            figures.draw_forest(listed, ratio, is_ratio=main.family != "gaussian"),
        )
    if len(findings.models) > 1:
        all_rows = [
            [own.model.name, *row] for own in findings.models for row in effects.list_coefficients(own)
        ]
        usage.write_table("model-coefficients.csv", [["model", *_HEAD], *all_rows])
        note = "The method defines each model. model-coefficients.csv has all digits."
        paper.add_table("models.csv", "All models", effects.to_model_rows(findings), note)
    if tests := list(effects.list_joint_tests(findings)):
        note = (
            "Wald's test that all coefficients of a term are 0. The statistic is chi-squared, or F for a "
            "linear model with ordinary errors."
        )
        paper.add_table(
            "joint-tests.csv",
            "Joint tests",
            [["model", "term", "statistic", "degrees of freedom", "p"], *tests],
            note,
        )


def _add_patients(paper: Manuscript, findings: Findings, described: list[list[str]]) -> None:
    steps = method.list_flow(findings)
    usage.write_table("flow.csv", [["rows that", "before", "excluded"], *steps])
    boxes = [(f"{before:,} rows", f"{count:,} {reason}") for reason, before, count in steps]
    note = " ".join(["A row with a gap in a criterion does not meet it.", *method.describe_carried(findings)])
    paper.add_figure(
        "flow.svg",
        "Who is included",
        figures.draw_flow(boxes, f"{findings.models[0].rows:,} analysed rows"),
        note,
    )
    note = (
        "The analysed rows. SMD is the standardized difference. Withheld rows hide a small cell of a site, "
        "so a rare level is more common than its count and percentage say, and the variable has no SMD. "
        "A small group of a site counts only for all. Hidden cells are small, or would show one. "
        f"{table_one.describe_bounds(findings)}"
    )
    paper.add_table("table-1.csv", "Table 1", described, note.strip())


def _add_sites(paper: Manuscript, findings: Findings) -> None:
    counts = [
        [name, *(f"{own[key]:,.0f}" if key in own else "–" for key in ("hanse.rows", "hanse.gaps"))]
        for name, own in findings.sites.metrics.items()
    ]
    note = "A row is left out by a criterion or a gap. A dash is a count that stays at its site."
    if not (terms := list(effects.compare_sites(findings))):
        note += f" There is no forest plot by site, because {_TOO_FEW if findings.own_estimates else _MASKED}"
    paper.add_table("sites.csv", "Rows of each site", [["site", "in the model", "left out"], *counts], note)
    if not terms:
        return
    family = findings.plan.main.family
    rows = [
        [term.coefficient.name, name, *pair, term.pooled.between]
        for term in terms
        for name, pair in term.estimates.items()
    ]
    usage.write_table(
        "site-coefficients.csv", [["term", "site", "estimate", "standard_error", "tau_squared"], *rows]
    )
    note = (
        f"Each site's {RATIOS[family]} from its own rows, with its 95 % interval. I² is the share of their "
        "variation beyond chance, and p is that of Cochran's Q. A dash means that a site has sent no "
        "estimate of the term."
    )
    paper.add_table("site-estimates.csv", "Do the sites agree?", effects.to_site_rows(findings, terms), note)
    picture = figures.draw_forest(
        terms[0].list_effects(family), RATIOS[family], is_ratio=family != "gaussian", pooled=2
    )
    paper.add_figure(
        "sites.svg", f"Forest plot by site: {findings.name_coefficient(terms[0].coefficient)}", picture
    )
