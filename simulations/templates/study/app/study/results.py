"""Writes the study's tables and figures, and tells the report to show them."""

import platform
from pathlib import Path

import formulaic
import numpy as np
import scipy
from scipy import special

from federation.tables import usage

from . import descriptions, figures, fitting

RATIOS = {"gaussian": "difference", "binomial": "odds ratio", "poisson": "rate ratio", "cox": "hazard ratio"}
MODELS = {"gaussian": "linear", "binomial": "logistic", "poisson": "Poisson", "cox": "Cox"}
SMALL = 5  # a pooled count below this is not printed


def write(study, fit, description, own_estimates, uncompared):
    formula, exhibits = study.formula, []

    def show(file, title, content, note=""):
        if file.endswith(".csv"):
            usage.write_table(file, content)
        else:
            Path(file).write_text(content, "utf-8")
        exhibits.append({"file": file, "title": title, "note": note})

    head = ["term", "estimate", "standard_error", "lower", "upper", "p"]
    columns = (own.tolist() for own in (fit.estimates, fit.errors, *fit.limits, fit.p))
    usage.write_table("coefficients.csv", [head, *zip(fit.names, *columns, strict=True)])
    ratio, is_ratio = RATIOS[formula.family], formula.family != "gaussian"
    shown = [np.exp(own.clip(-700, 700)) if is_ratio else own for own in (fit.estimates, *fit.limits)]
    effects = [row for row in zip(fit.names, *shown, fit.p, strict=True) if row[0] != fitting.INTERCEPT]
    printed = [[name, *_with_interval(*values), _p(p)] for name, *values, p in effects]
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
        "approximate. A cell is hidden if a site has too few persons for it. Sites whose owners demand masks "
        "hide nothing."
    )
    show("table-1.csv", "Table 1", _table_one(study, columns, sums), note)
    if times and sums["withheld"][0]:
        study.warnings.append(
            f"There are no survival curves, because a site has too few persons of a {study.group}."
        )
    elif times:
        _survival(show, study.groups or ["all"], times, sums["survival"], formula.time.label)
    if formula.time and study.config["person"]:
        study.warnings.append(
            "The curves' bands, the log-rank test and the test of proportional hazards take a person's rows "
            "for independent. The hazard ratios' intervals do not."
        )
    if formula.time:
        each, joint = fitting.proportional_hazards(fit.last_sums)
        tests = [*zip(fit.names, each, [1] * len(each), strict=True), ("all terms", joint, len(each))]
        lines = [[name, _number(value), _p(_chi_squared_p(value, degrees))] for name, value, degrees in tests]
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
    notes = [f"{name}: {ratio} {value} ({limits}), p {p}" for name, value, limits, p in printed[:5]]
    notes += [f"The report has {len(effects) - 5} more."] * (len(effects) > 5)
    if uncompared:
        study.warnings.append(
            f"Units and scales were not compared for {', '.join(uncompared)}, whose summaries stay there."
        )
    used = [{"names": formula.columns, "used": True}]
    task = f"{MODELS[formula.family]} regression: {study.config['formula']}"
    texts = {"task": task, "summary": _summary(study), "notes": notes, "warnings": study.warnings}
    usage.write({**texts, "columns": used, "exhibits": exhibits})


def _summary(study):
    (rows, persons), outcome = study.moments["sizes"], study.formula.outcome.label
    text = f"This is the {MODELS[study.formula.family]} regression {study.config['formula']} of {rows:,} rows"
    text += f" from {persons:,} persons" * bool(study.config["person"])
    text += f" at {len(study.sites.names) - study.empty_sites} sites."
    if outcome in study.levels:
        events = study.moments["moments"][-2, 0]
        text += f" The event is {outcome} = {study.levels[outcome][1]}, which {events:,.0f} rows have."
    return text


def _method(study):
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


def _table_one(study, columns, sums):
    shown = range(len(study.groups) + 1)
    yield ["", "all", *(f"{study.group} {group}" for group in study.groups)]
    all_counts = [sums[f"counts-{place}"] for place in range(len(columns))]
    sizes = [next((own[at].sum() for own in all_counts if not own[at, -1]), None) for at in shown]
    yield ["rows", *("hidden" if size is None else _count(size) for size in sizes)]
    for place, (name, (levels, scale)) in enumerate(zip(study.formula.columns, columns, strict=True)):
        counts, moments = all_counts[place], sums[f"moments-{place}"]
        is_whole = not study.moments["columns"][place, 2]
        cells = [_cells(counts[at], moments[at], levels, scale, is_whole) for at in shown]
        labels = ["mean (SD)", "median (quartiles)"] if levels is None else [*levels, "other"]
        for at, label in enumerate([*labels, "gaps"]):
            if label not in ("other", "gaps") or at < len(labels) - 1 or counts[0, at - len(labels) - 2]:
                yield [f"{name}: {label}", *(own[at] for own in cells)]


def _cells(counts, moments, levels, scale, is_whole):
    *values, gaps, is_withheld = counts
    rows = sum(values)
    if is_withheld or rows < SMALL:
        return ["hidden" if is_withheld or rows else "–"] * (3 if levels is None else len(levels) + 2)
    if levels is not None:
        return [
            f"{count:,} ({100 * count / rows:.1f} %)" if count >= SMALL else _count(count) for count in values
        ] + [_count(gaps)]
    spread = np.sqrt(max(moments[1] - moments[0] ** 2 / rows, 0) / (rows - 1))
    bounds, below = descriptions.bounds(*scale), np.append(0, np.cumsum(values[:-1]))
    quartiles = np.interp(np.array([0.5, 0.25, 0.75]) * below[-1], below, bounds)
    median, low, high = (_number(round(own), 0) if is_whole else _number(own, 3) for own in quartiles)
    return [
        f"{_number(scale[0] + moments[0] / rows)} ({_number(spread)})",
        f"{median} ({low} to {high})",
        _count(gaps),
    ]


def _survival(show, groups, times, counts, time_label):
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
        f"Times are rounded up to the grid {listed}, also those of censored patients. So a coarse grid makes "
        "the curves too high. The bands are 95 % intervals."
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
        note += f" Log-rank test on these times: chi-squared {statistic:.2f}, p {_p(p)}."
    picture = figures.survival(groups, times, (curves, lower, upper), at_risk, time_label)
    show("survival.svg", "Kaplan-Meier curves", picture, f"{note} survival.csv has the numbers.")


def _heterogeneity(names, own_estimates, is_ratio):
    yield ["term", *own_estimates, "I²", "p"]
    for place, name in enumerate(names):
        pairs = [own.get(str(place)) for own in own_estimates.values()]
        usable = [pair for pair in pairs if pair and pair[1] > 0]
        if name == fitting.INTERCEPT or len(usable) < 2:
            continue
        estimates, errors = np.transpose(usable)
        q = np.sum((estimates - np.average(estimates, weights=errors**-2.0)) ** 2 / errors**2)
        cells = [
            _number(np.exp(min(pair[0], 700)) if is_ratio else pair[0]) if pair else "–" for pair in pairs
        ]
        yield [
            name,
            *cells,
            f"{100 * max(1 - (len(usable) - 1) / max(q, 1e-300), 0):.0f} %",
            _p(_chi_squared_p(q, len(usable) - 1)),
        ]


def _with_interval(value, low, high):
    """A ratio for each unit of income is close to 1, and needs more digits."""
    digits = next((own for own in range(4, 13) if high - low >= abs(value) * 10.0 ** (2 - own)), 13)
    return _number(value, digits), f"{_number(low, digits)} to {_number(high, digits)}"


def _number(value, digits=4):
    is_whole = not digits or 10 ** (digits - 1) <= abs(value) < 1e9
    text = f"{value:,.0f}" if is_whole else f"{value:#.{digits}g}"
    return text.replace(
        "-", "\N{MINUS SIGN}", text.startswith("-")
    )  # a spreadsheet would take "-" for a formula


def _count(count):
    return f"< {SMALL}" if 0 < count < SMALL else f"{count:,.0f}"


def _chi_squared_p(statistic, degrees):
    """As `scipy.stats.chi2.sf`. The import of that package would take a second in each process."""
    return special.chdtrc(degrees, np.maximum(statistic, 0)) if degrees > 0 else np.nan


def _p(p):
    return "< 0.001" if p < 0.001 else f"{p:.3f}"
