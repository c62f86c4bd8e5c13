"""Compares the template `study` with statsmodels on the pooled rows."""

from __future__ import annotations

import dataclasses
import re
import warnings
from pathlib import Path

import numpy as np
import pandas as pd
import statsmodels.api as sm
import statsmodels.formula.api as smf

from tools.real_tables import commands, predictions
from tools.real_tables.commands import AGREES, DIFFERS, Verdict

TOLERANCE = 1e-6
"""In standard errors, also with masks."""
LEAST_LEVEL_ROWS = 45


@dataclasses.dataclass(frozen=True)
class Study:
    """centre: the column with the real centres; empty to divide the rows by chance."""

    formula: str
    family: str
    centre: str = ""
    person: str = ""


CHOSEN = {
    "medicaldata/opt": Study("birthweight ~ group + age + bmi + site", "gaussian", "clinic"),
    "medicaldata/indo_rct": Study("outcome ~ rx + age + risk + gender", "binomial", "site"),
    "COUNT/azprocedure": Study("los ~ procedure * sex + admit + age75", "poisson", "hospital"),
    "survival/cancer": Study("Surv(time, status) ~ age + sex + ph_ecog", "cox", "inst"),
    "survival/nwtco": Study("Surv(edrel, rel) ~ histol + C(stage) + age", "cox", "study"),
    "survival/rotterdam": Study("Surv(dtime, death) ~ size + log(nodes + 1) + pgr + hormon", "cox"),
    "survival/gbsg": Study("Surv(rfstime, status) ~ hormon + nodes + age", "cox"),
    "survival/flchain": Study("Surv(futime, death) ~ age * sex + kappa + creatinine", "cox"),
    "ISLR/Default": Study("default ~ income + student + balance", "binomial"),
    "MASS/epil": Study("y ~ trt + lage + v4 + offset(log(base))", "poisson", person="subject"),
    "geepack/ohio": Study("resp ~ age * smoke", "binomial", person="id"),
    "plm/Males": Study("wage ~ school + exper + I(exper ** 2) + union", "gaussian", person="nr"),
}
"""Tables with real centres, times, offsets or persons, which no rule could find."""


def tidy(table: pd.DataFrame) -> pd.DataFrame:
    """Give the columns names that both libraries' formulas accept, and the texts one case."""
    table = table.rename(columns=lambda name: re.sub(r"^(?=\d)|\W", "_", str(name).lower()))
    table = table.loc[:, ~table.columns.duplicated()].replace([np.inf, -np.inf], np.nan)
    texts = [name for name in table if table[name].dtype.kind not in "if"]
    for name in texts:
        table[name] = table[name].map(lambda cell: str(cell).strip().lower(), na_action="ignore")
    return table.replace(["", "na", "nan", "n/a", "?", "-", "."], np.nan)


def study_of(table: pd.DataFrame) -> Study | None:
    """The label of `predictions` is the outcome. Its terms are five numbers or common categories."""
    outcome = predictions.label_of(table)
    if outcome is None or not re.fullmatch(r"[a-z_]\w+", outcome):
        return None
    values = table[outcome].dropna()
    if values.nunique() == 2:
        family = "binomial"
    elif values.dtype.kind in "if":
        family = "poisson" if (values >= 0).all() and (values % 1 == 0).all() else "gaussian"
    else:
        return None
    terms = []
    for name in table.columns[1:].drop(outcome):
        counts, is_number = table[name].value_counts(), table[name].dtype.kind in "if"
        is_common = 2 <= len(counts) <= 5 and counts.min() >= LEAST_LEVEL_ROWS
        is_usable = name not in ("class", "lambda", "site", "in", "return") and table[
            name
        ].count() > 0.8 * len(table)
        if is_usable and (is_common or (is_number and len(counts) > 10)):
            terms.append(name)
    return Study(f"{outcome} ~ {' + '.join(terms[:5])}", family) if terms else None


def judge(
    place: Path, table: pd.DataFrame, study: Study, *, has_masks: bool, has_limits: bool = True
) -> Verdict:
    persons = table[study.person].factorize()[0] if study.person else np.arange(len(table))
    centres = (
        table[study.centre].astype(str)
        if study.centre
        else np.random.default_rng(0).permutation(len(table))[persons] % 3
    )
    table = table.assign(centre=[f"c{name}".replace(".", "") for name in centres])
    table = table.drop(columns=study.centre).dropna(subset="centre") if study.centre else table
    options = [
        "--by",
        "centre",
        "--formula",
        study.formula,
        "--family",
        study.family,
        "--person",
        study.person,
    ]
    has_masks &= table.centre.nunique() >= 3
    # Real centres are often smaller than the limits allow, and their owners may lower these.
    limits = {"minimumPersons: 5": "minimumPersons: 1", "personsPerTerm: 3": "personsPerTerm: 0"}
    masks = ("spec.privacy.secureAggregation=Required",) if has_masks else ()
    card = commands.simulated(place, table, options, masks, {} if has_limits and not study.centre else limits)
    commands.hanse(place, "report", "run")
    ours = pd.read_csv(place / "run/files/coefficients.csv", index_col="term", float_precision="round_trip")
    if not study.person and (recognized := card["configuration"]["runConfig"]["person"]):
        ids = (
            table[recognized]
            .astype(object)
            .fillna(pd.Series(range(len(table)), table.index).map("r{}".format))
        )
        table = table.assign(cluster=table.centre + ids.astype(str))  # a person at two sites counts twice
        study = dataclasses.replace(study, person="cluster")
    theirs = reference(table.assign(site=table.centre.str.replace("_", "-")), study)
    if set(ours.index) != set(theirs.index):
        return Verdict(DIFFERS, f"terms {list(ours.index)}, statsmodels {list(theirs.index)}")
    gaps = (ours - theirs).abs()
    distance = max(gaps.drop(columns="p").div(theirs.standard_error, axis=0).max().max(), gaps.p.max())
    kind = f"{study.family}, masks" if has_masks else study.family
    text = f"{kind}: {len(ours)} terms within {distance:.0e} standard errors"
    return Verdict(AGREES if distance < TOLERANCE else DIFFERS, text)


def reference(table: pd.DataFrame, study: Study) -> pd.DataFrame:
    table = table.dropna(subset=[name for name in table if re.search(rf"\b{name}\b", study.formula)])
    left, right = study.formula.split(" ~ ")
    right, _, offset = right.partition(" + offset(")
    right, options = right.replace("log(", "np.log("), {}
    if study.person:
        options = {"cov_type": "cluster", "cov_kwds": {"groups": table[study.person].factorize()[0]}}

    def events(name: str) -> pd.Series:
        """The later value is the event, unless it is the `n` that Hanse reads as no."""
        return ((table[name] == table[name].max()) ^ (table[name].max() == "n")).astype(int)

    with warnings.catch_warnings(action="ignore"):
        if study.family == "cox":
            time, event = re.findall(r"\w+", left)[1:]
            model = smf.phreg(
                f"{time} ~ {right}", table, status=events(event), strata=table.centre, ties="efron"
            )
            fit = model.fit(tol=1e-12)
        elif study.family == "gaussian":
            fit = smf.ols(f"{left} ~ {right}", table).fit(method="qr", **options)
        else:
            family = sm.families.Binomial() if study.family == "binomial" else sm.families.Poisson()
            table = table.assign(**{left: events(left)}) if study.family == "binomial" else table
            offsets = table.eval(offset[:-1]) if offset else None
            model = smf.glm(f"{left} ~ {right}", table, family=family, offset=offsets)
            fit = model.fit(start_params=model.fit(tol=1e-12).params, tol=1e-12, **options)
    limits = np.asarray(fit.conf_int())
    columns = {
        "estimate": fit.params,
        "standard_error": fit.bse,
        "lower": limits[:, 0],
        "upper": limits[:, 1],
    }
    names = [name.replace("np.", "") for name in fit.model.exog_names]
    return pd.DataFrame(
        {key: np.asarray(column) for key, column in (columns | {"p": fit.pvalues}).items()}, index=names
    )
