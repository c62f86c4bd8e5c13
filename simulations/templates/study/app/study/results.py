"""Writes the study's tables and figures, and tells the report to show them."""

import platform
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import formulaic
import numpy as np
import scipy
from scipy import special

from federation.api import sentences
from federation.tables import usage
from federation.tables.cells import Indices
from federation.tables.disclosure import limits, outputs

from . import descriptions, figures, fitting, table_one
from .numerals import format_number, format_p, format_with_interval

if TYPE_CHECKING:
    from .server_app import Study

RATIOS = {"gaussian": "difference", "binomial": "odds ratio", "poisson": "rate ratio", "cox": "hazard ratio"}
MODELS = {"gaussian": "linear", "binomial": "logistic", "poisson": "Poisson", "cox": "Cox"}

Description = tuple[Sequence[descriptions.Column], Sequence[float], fitting.Sums]
Show = Callable[[str, str, Any, str], None]


def write(
    study: "Study",
    fit: fitting.Fit,
    description: Description,
    own_estimates: Mapping[str, Any],
    uncompared: Sequence[str],
) -> None:
    formula, exhibits = study.formula, []

    def show(file: str, title: str, content: Any, note: str = "") -> None:
        if file.endswith(".csv"):
            usage.write_table(file, content)
        else:
            Path(file).write_text(content, "utf-8")
        exhibits.append({"file": file, "title": title, "note": note})

    head = ["term", "estimate", "standard_error", "lower", "upper", "p"]
    figures_by_term = (own.tolist() for own in (fit.estimates, fit.errors, *fit.limits, fit.p))
    usage.write_table("coefficients.csv", [head, *zip(fit.names, *figures_by_term, strict=True)])
    ratio, is_ratio = RATIOS[formula.family], formula.family != "gaussian"
    shown = [np.exp(own.clip(-700, 700)) if is_ratio else own for own in (fit.estimates, *fit.limits)]
    effects = [row for row in zip(fit.names, *shown, fit.p, strict=True) if row[0] != fitting.INTERCEPT]
    printed = [[name, *format_with_interval(*values), format_p(p)] for name, *values, p in effects]
    references = [
        f"{label}: {own[0]}" for label, own in study.levels.items() if label != formula.outcome.label
    ]
    note = (
        f"The reference levels are {'; '.join(references)}. " * bool(references)
        + "coefficients.csv has all digits."
    )
    show("effects.csv", f"{ratio.capitalize()}s", [["term", ratio, "95 % interval", "p"], *printed], note)
    if effects:
        show("forest.svg", "Forest plot", figures.forest([row[:4] for row in effects], ratio, is_ratio))
    columns, times, sums = description
    note = (
        "All rows, also those that the model leaves out. Quartiles come from histograms, and are "
        "approximate. A cell is hidden if it has too few persons, at one site or in all, or if such a cell "
        "would follow from it. Where a site leaves too few persons out of the model or the groups, their "
        "values count as gaps."
    )
    show("table-1.csv", "Table 1", _table_one(study, columns, sums), note)
    if formula.time:
        _show_curves(show, study, times, sums, formula.time.label)
    if formula.time and study.config["person"]:
        study.warnings.append(
            "The curves' bands, the log-rank test and the test of proportional hazards take a person's rows "
            "for independent. The hazard ratios' intervals do not."
        )
    if formula.time:
        each, joint = fitting.proportional_hazards(fit.last_sums)
        tests = [*zip(fit.names, each, [1] * len(each), strict=True), ("all terms", joint, len(each))]
        lines = [
            [name, format_number(value), format_p(_chi_squared_p(value, degrees))]
            for name, value, degrees in tests
        ]
        note = "A small p says that the hazard ratio changes with time (score test of a linear trend)."
        show(
            "proportional-hazards.csv",
            "Are the hazards proportional?",
            [["term", "chi-squared", "p"], *lines],
            note,
        )
    note = (
        "A row with a gap in a column of the formula is left out. A dash is a count that stays at its site."
    )
    counts = [
        [name, *(f"{own[key]:,.0f}" if key in own else "–" for key in ("hanse.rows", "hanse.gaps"))]
        for name, own in sorted(study.sites.metrics.items())
        if name not in study.left_out
    ]
    show("sites.csv", "Rows of each site", [["site", "in the model", "left out"], *counts], note)
    if own_estimates:
        note = (
            f"Each site's {ratio} from its own rows. I² is the share of their variation beyond chance, and p "
            "is that of Cochran's Q. A dash means that a site's rows do not determine the term."
        )
        show(
            "site-estimates.csv",
            "Do the sites agree?",
            _heterogeneity(fit.names, own_estimates, is_ratio),
            note,
        )
    show("method.txt", "Method", _method(study))
    notes = [f"{name}: {ratio} {value} ({interval}), p {p}" for name, value, interval, p in printed[:5]]
    notes += [f"The report has {len(effects) - 5} more."] * (len(effects) > 5)
    if uncompared:
        study.warnings.append(
            f"Units and scales were not compared for {', '.join(uncompared)}, whose summaries stay there."
        )
    used = [{"names": formula.columns, "used": True}]
    task = f"{MODELS[formula.family]} regression: {study.config['formula']}"
    texts = {"task": task, "summary": _summary(study), "notes": notes, "warnings": study.warnings}
    usage.write({**texts, "columns": used, "exhibits": exhibits})


def _summary(study: "Study") -> str:
    (rows, persons), outcome = study.moments["sizes"], study.formula.outcome.label
    text = f"This is the {MODELS[study.formula.family]} regression {study.config['formula']} of {rows:,} rows"
    text += f" from {persons:,} persons" * bool(study.config["person"])
    text += f" at {len(study.sites.names) - study.empty_sites - len(study.left_out)} sites"
    empty = [name for name, own in study.sites.metrics.items() if own.get("hanse.rows") == 0]
    unnamed = [f"{study.empty_sites - len(empty)} with no complete row"] * (study.empty_sites > len(empty))
    lacking = sentences.listed([*sorted({*study.left_out, *empty}), *unnamed])
    text += f", without {lacking}." if lacking else "."
    if outcome in study.levels:
        events = study.moments["moments"][-2, 0]
        is_small = outputs.is_small(np.rint([events, rows - events]).astype(int)).any()
        text += f" The event is {outcome} = {study.levels[outcome][1]}"
        text += "." if is_small else f", which {events:,.0f} rows have."
    return text


def _method(study: "Study") -> str:
    family, errors = study.formula.family, "from the inverse of the information matrix"
    if study.config["person"]:
        errors = f"robust (sandwich), with the rows of each {study.config['person']} of a site as a cluster"
    cox = " Each site has its own baseline hazard, and ties are treated by Efron's method." * (
        family == "cox"
    )
    tests = "t" if family == "gaussian" and not study.config["person"] else "Wald"
    return (
        f"{_summary(study)} Rows with a gap in a column of the formula were left out. The model was fitted "
        "by maximum likelihood with Newton's method, on gradients and information matrices that were summed "
        f"over the sites. This gives the estimates of the pooled rows.{cox} Standard errors are {errors}. "
        f"Intervals (95 %) and two-sided p values are those of {tests} tests, without a correction for "
        f"multiple testing. The software was Hanse {{hanse version}} with Python "
        f"{platform.python_version()}, NumPy {np.__version__}, SciPy {scipy.__version__} and formulaic "
        f"{formulaic.__version__}. The app's digest is {{app digest}}."
    )


def _table_one(study: "Study", columns: Sequence[descriptions.Column], sums: fitting.Sums) -> list[list[str]]:
    pairs = [(sums[f"counts-{place}"], sums[f"moments-{place}"]) for place in range(len(columns))]
    are_whole = (study.moments["columns"][:, 2] == 0).tolist()
    head = ["", "all", *(f"{study.group} {group}" for group in study.groups)]
    return [head, *table_one.to_rows(study.formula.columns, columns, pairs, are_whole, len(study.groups))]


def _show_curves(
    show: Show, study: "Study", times: Sequence[float], sums: fitting.Sums, time_label: str
) -> None:
    sites = sorted(name for name, own in study.sites.metrics.items() if own.get("hanse.withheld"))
    withholding = (
        sentences.listed(sites)
        if len(sites) == sums["withheld"][0]
        else f"{sums['withheld'][0]} of the sites"
    )
    counts = outputs.coarsen_curves(sums["survival"]) if sums["survival"].any() else None
    if withholding:
        study.warnings.append(
            f"The survival curves {'are missing' if counts is None else 'lack some sites'}: "
            f"at {withholding}, a group has too few events or censored patients. Masks that the owners "
            "demand let them leave."
        )
    if sums["survival"].any() and (counts is None or len(counts) < len(study.groups)):
        study.warnings.append(
            f"There is no survival curve for each {study.group or 'group'}, because one has fewer than "
            f"{limits.MINIMUM_PERSONS} events or censored patients."
        )
    if counts is not None:
        groups = study.groups if len(counts) == len(study.groups) else ["all"]
        _survival(
            show,
            groups,
            times,
            counts,
            time_label,
            f"These curves are without {withholding}. " * bool(withholding),
        )


def _survival(
    show: Show, groups: Sequence[str], times: Sequence[float], counts: Indices, time_label: str, caveat: str
) -> None:
    """Kaplan and Meier's estimate for times rounded up to the grid, with Greenwood's log-log bands."""
    events = counts[:, 0, :-1]
    at_risk = np.cumsum(counts.sum(axis=1)[:, ::-1], axis=1)[:, :0:-1]
    with np.errstate(all="ignore"):
        curves = np.cumprod(1 - np.nan_to_num(events / at_risk), axis=1)
        margins = (
            1.959964
            * np.sqrt(np.cumsum(np.nan_to_num(events / at_risk / (at_risk - events)), axis=1))
            / np.log(curves)
        )
        lower, upper = (
            np.where((curves > 0) & (curves < 1), curves ** np.exp(sign * margins), curves)
            for sign in (-1, 1)
        )
    rows = [
        [group, time, *(own[place, at].item() for own in (at_risk, events, curves, lower, upper))]
        for place, group in enumerate(groups)
        for at, time in enumerate(times)
    ]
    usage.write_table(
        "survival.csv", [["group", "time", "at_risk", "events", "survival", "lower", "upper"], *rows]
    )
    listed = ", ".join(f"{time:g}" for time in (times if len(times) < 9 else times[:3]))
    listed += f" … {times[-1]:g}" * (len(times) > 8)
    note = (
        f"{caveat}Times are rounded up to the grid {listed}, also those of censored patients. So a coarse "
        "grid makes the curves too high. Too few patients in one interval count in a neighbouring one, so "
        "the curves are approximate. The bands are 95 % intervals."
    )
    if len(groups) > 1:
        total, failures = at_risk.sum(axis=0), events.sum(axis=0)
        shares, weights = (
            at_risk / np.maximum(total, 1),
            failures * (total - failures) / np.maximum(total - 1, 1),
        )
        excess, variance = (
            (events - shares * failures).sum(axis=1),
            np.diag(shares @ weights) - (shares * weights) @ shares.T,
        )
        statistic = excess @ np.linalg.pinv(variance, rcond=1e-10) @ excess
        p = _chi_squared_p(statistic, max(np.linalg.matrix_rank(variance, 1e-10 * variance.max()), 1))
        note += f" Log-rank test on these times: chi-squared {statistic:.2f}, p {format_p(p)}."
    picture = figures.survival(groups, times, (curves, lower, upper), at_risk, time_label)
    show("survival.svg", "Kaplan-Meier curves", picture, f"{note} survival.csv has the numbers.")


def _heterogeneity(
    names: Sequence[str], own_estimates: Mapping[str, Any], is_ratio: bool
) -> Iterator[list[str]]:
    yield ["term", *own_estimates, "I²", "p"]
    for place, name in enumerate(names):
        pairs = [own.get(str(place)) for own in own_estimates.values()]
        usable = [pair for pair in pairs if pair and pair[1] > 0]
        if name == fitting.INTERCEPT or len(usable) < 2:
            continue
        estimates, errors = np.transpose(usable)
        q = np.sum((estimates - np.average(estimates, weights=errors**-2.0)) ** 2 / errors**2)
        cells = [
            format_number(np.exp(min(pair[0], 700)) if is_ratio else pair[0]) if pair else "–"
            for pair in pairs
        ]
        yield [
            name,
            *cells,
            f"{100 * max(1 - (len(usable) - 1) / max(q, 1e-300), 0):.0f} %",
            format_p(_chi_squared_p(q, len(usable) - 1)),
        ]


def _chi_squared_p(statistic: float, degrees: int) -> float:
    """As `scipy.stats.chi2.sf`. The import of that package would take a second in each process."""
    return float(special.chdtrc(degrees, np.maximum(statistic, 0))) if degrees > 0 else np.nan
