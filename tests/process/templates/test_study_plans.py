"""A study's plan: who is included, derived columns, further models, warnings, and the manuscript."""

from __future__ import annotations

import base64
import datetime as dt
import json
import re
import shlex
import subprocess
import zipfile
from pathlib import Path

import numpy as np
import pytest

from tests.fakes import studies
from tests.process.templates import study_sites
from tests.process.templates.study_results import least_squares, records, warnings_of, without_ids
from tests.process.templates.study_sites import changed, numbers, patients, rows_of, tables

pytestmark = [pytest.mark.conformance, pytest.mark.process]

study = study_sites.study


@pytest.mark.promise("A plan's criteria, derived columns and further models give the fits of those rows")
def test_a_plan_gives_each_models_fit_in_the_rounds_of_one(study) -> None:
    table = without_ids(patients(900))
    start = [dt.date(2020, 1, 1) + dt.timedelta(row % 200) for row in range(900)]
    stay = table["days"].round().astype(int)
    table |= {
        "came": np.array(start),
        "left": np.array([day + dt.timedelta(int(own)) for day, own in zip(start, stay, strict=True)]),
    }
    config = {
        "derive": "stay = left - came\nband = cut(age, c(-Inf, 50, 70, Inf), right = FALSE)",
        "include": "age >= 35; !(arm %in% c('none')) & died <= 2",
        "formula": "stay ~ arm + band + I(age^2)",
        "family": "gaussian",
        "labels": "band: Age band",
    }
    models = "crude: stay ~ arm; young: stay ~ arm if age < 60; dead, binomial: died == 2 ~ age"

    result = study(tables(table), models=models, **config)

    kept = table["age"] >= 35
    age, placebo, stay = table["age"][kept], table["arm"][kept] == "placebo", stay[kept]
    fits = {
        name: [
            float(row["estimate"])
            for row in records(result, "model-coefficients.csv")
            if row["model"] == name
        ]
        for name in ("main", "crude", "young", "dead")
    }
    assert fits["main"] == pytest.approx(
        least_squares(stay, placebo, (age >= 50) & (age < 70), age >= 70, age**2)
    )
    assert fits["crude"] == pytest.approx(least_squares(stay, placebo))
    assert fits["young"] == pytest.approx(least_squares(stay[age < 60], placebo[age < 60]))
    assert fits["dead"][1] > 0
    assert rows_of(result["flow.csv"])["do not meet age >= 35"] == ["900", str((~kept).sum())]
    assert rows_of(result["effects.csv"])["Age band: [-Inf,50)"] == [
        str((age < 50).sum()),
        "reference",
        "",
        "",
    ]
    full, reduced = (
        np.square(stay - np.column_stack([np.ones(len(age)), *own]) @ least_squares(stay, *own)).sum()
        for own in ([placebo, age**2, age >= 50, age >= 70], [placebo, age**2])
    )
    (joint,) = records(result, "joint-tests.csv")
    assert float(joint["statistic"]) == pytest.approx(
        (reduced - full) / 2 / (full / (len(age) - 5)), rel=1e-3
    )
    assert "{" not in result["method.txt"]
    for text in (
        "derived as: left minus came",
        "criterion that age is at least 35",
        "in which age is below 60",
    ):
        assert text in result["method.txt"]
    for text in (result["method.txt"], "Age band: [50,70)", "Table 1", "Table 3. All models", "3 pictures"):
        assert text in result["study.docx"]


@pytest.mark.full
def test_ten_models_take_the_rounds_of_one(study) -> None:
    config = {"formula": "died ~ age + arm", "family": "binomial"}
    models = "; ".join(f"from {age}: died ~ arm if age >= {age}" for age in range(34, 70, 4))
    one, ten = (study(tables(without_ids(patients(1800))), models=text, **config) for text in ("", models))
    assert len({row["model"] for row in records(ten, "model-coefficients.csv")}) == 10
    assert ten["rounds"] <= one["rounds"] + 1


@pytest.mark.promise("A site withholds a model whose rows differ from the others' by too few persons")
@pytest.mark.parametrize("node_config", [{}, {"hanse.masked": True}])
@pytest.mark.parametrize(
    "models",
    [
        "a: days ~ age if age != 93",
        "a: days ~ age if arm == 'Drug' & age < 93",
        "b: days ~ age if age < 60; a: days ~ age if age >= 60 & age < 93",
    ],
)
def test_no_difference_of_two_models_is_one_person(study, models: str, node_config: dict) -> None:
    sites = changed(
        age=lambda t, n: np.where(n == 0, 93, t["age"]),
        arm=lambda t, n: np.where(n == 0, "Drug", t["arm"]),
        id=lambda t, n: n,
    )
    result = study(sites, node_config, formula="days ~ age + arm", family="gaussian", models=models)
    assert "The model a is without bern" in warnings_of(result)
    assert not np.any(result["sent"][f"{models.count(';') + 1}.curvature"])


@pytest.mark.parametrize(
    ("config", "sentence"),
    [
        ({"include": "id > 5"}, "id > 5 singles out each person"),
        ({"include": "income == 7"}, "singles out each person"),
        (
            {"derive": "x = age + 0.001 / (age - 92.999)^2", "formula": "days ~ x"},
            "x singles out a few persons",
        ),
        (
            {"derive": "old = age == 93; x = age + old / 1000", "formula": "days ~ x"},
            "x singles out a few persons",
        ),
        ({"formula": "days ~ I(age == 93)"}, "singles out too few persons"),
        ({"include": "age"}, "age is not a condition"),
        ({"include": "age > 200"}, "no row is left after the criterion age > 200"),
        (
            {"formula": "Surv(days, died) ~ arm:log(days)", "family": "cox"},
            "has the time days, which is the outcome",
        ),
    ],
)
def test_a_faulty_or_revealing_plan_gets_a_sentence(study, config: dict, sentence: str) -> None:
    sites = changed(age=lambda t, n: np.where(n == 0, 93, t["age"]))
    assert sentence in study(sites, **{"formula": "days ~ age", "family": "gaussian"} | config)["error"]


@pytest.mark.promise("A study warns where its rows or its model are not what they seem")
@pytest.mark.parametrize(
    ("column", "config", "warning"),
    [
        (lambda t, n: t["age"], {}, None),
        (lambda t, n: t["age"], {"person": ""}, None),
        (lambda t, n: t["age"], {"include": "arm != 'plazebo'"}, "arm is plazebo for nobody"),
        (lambda t, n: t["age"], {"include": "arm %in% c('drug', 'plazebo')"}, "arm is plazebo for nobody"),
        (lambda t, n: t["age"], {"derive": "old = age > 60", "include": "1 != old"}, None),
        (lambda t, n: t["age"], {"include": "arm != 'PLACEBO' & died == 2"}, None),
        (lambda t, n: t["age"], {"derive": "arm = arm == 'Drug'", "include": "arm == TRUE"}, None),
        *(
            (
                lambda t, n: (t["age"] > 60) + (n % 3 == 2) * 1,
                {"formula": "days ~ age"} | config,
                "x is 0 or 1 at 2 of the sites, and 1 or 2 at 1",
            )
            for config in (
                {"include": "x == 1"},
                {"derive": "male = x == 1", "formula": "days ~ male"},
                {"group": "x"},
            )
        ),
        (
            lambda t, n: np.where(n < 90, "", t["age"]),
            {"formula": "days ~ arm", "models": "adjusted: days ~ arm + x"},
            "The model adjusted has 270 of the 360 analysed rows",
        ),
        (
            lambda t, n: np.where(t["arm"] == "Drug", 50 + n % 41, t["days"]),
            {"formula": "Surv(x, died) ~ arm", "family": "cox"},
            "The hazards of the model main are not proportional",
        ),
        (
            lambda t, n: (t["age"] > 60) + (n % 3 == 2) * 1,
            {},
            "x is 0 or 1 at 2 of the sites, and 1 or 2 at 1",
        ),
        (
            lambda t, n: np.where((t["died"] == 1) & (n % 3 > 0), "", t["days"]),
            {"formula": "Surv(x, died) ~ age", "family": "cox"},
            "missing value in x differ from the analysed ones",
        ),
        (lambda t, n: np.array(["nil", "mild", "severe"])[n // 6 % 3], {}, "x has a word such as nil"),
        (lambda t, n: np.array(["nil", "mild", "severe"])[n // 6 % 3], {"values": "x: nil=none"}, None),
        (
            lambda t, n: t["age"],
            {"values": "arm: plazebo=Drug", "gaps": "-999"},
            "No edge has a cell for -999, arm: plazebo=Drug",
        ),
    ],
)
def test_what_may_be_wrong_gets_a_warning(study, column, config: dict, warning: str | None) -> None:
    result = study(
        changed(x=column), **{"formula": "days ~ x", "family": "gaussian", "person": "id"} | config
    )
    others = [
        text for text in json.loads(result["data-use.json"])["warnings"] if not text.startswith("Table 1")
    ]
    assert warning in " ".join(others) if warning else not others


def test_overdispersed_counts_of_single_rows_get_a_warning(study) -> None:
    table = without_ids(patients())
    result = study(tables(table | {"x": table["days"].round()}), formula="x ~ arm", family="poisson")
    assert "(overdispersion)" in warnings_of(result)


def test_robust_errors_are_those_of_the_sandwich(study) -> None:
    table = without_ids(patients()) | {"nights": patients()["days"].round()}
    result = study(tables(table), formula="nights ~ arm", family="poisson", robust=True)
    by_arm = [table["nights"][table["arm"] == arm] for arm in ("Drug", "placebo")]
    assert numbers(result, 1)[1] ** 2 == pytest.approx(
        sum(own.var() / own.mean() ** 2 / len(own) for own in by_arm) * 360 / 358
    )
    assert not warnings_of(result)


def test_the_log_rank_test_is_exact_on_any_grid(study) -> None:
    table = without_ids(patients(900))
    excess = variance = 0
    for event in np.flatnonzero(table["died"] == 2):
        share = np.mean(
            table["arm"][(table["days"] >= table["days"][event]) & (np.arange(900) % 3 == event % 3)]
            == "Drug"
        )
        excess, variance = excess + (table["arm"][event] == "Drug") - share, variance + share * (1 - share)
    result = study(tables(table), formula="Surv(days, died) ~ age", family="cox", group="arm", times="500")
    assert f"chi-squared {excess**2 / variance:.2f}," in result["data-use.json"]


@pytest.mark.parametrize("node_config", [{}, {"hanse.masked": True}])
def test_the_quartiles_of_a_skewed_value_are_within_their_printed_bound(study, node_config: dict) -> None:
    draw = np.random.default_rng(1)
    values = (
        1 + np.where(np.arange(900) % 10, draw.lognormal(2.2, 0.7, 900), draw.lognormal(7.5, 0.5, 900))
    ).round(1)
    result = study(
        tables(without_ids(patients(900)) | {"x": values}),
        node_config,
        formula="age ~ log(x)",
        family="gaussian",
    )
    bound = float(re.search(r"exact one: .*?x ([\d.]+)\.", result["data-use.json"])[1])
    quartiles = map(float, re.findall(r"[\d.]+", rows_of(result["table-1.csv"])["x: median (quartiles)"][0]))
    assert list(quartiles) == pytest.approx(np.percentile(values, [50, 25, 75]), abs=bound + 0.05)
    assert bound <= 2


def test_a_small_cell_hides_ten_persons_and_not_the_variable(study) -> None:
    table = without_ids(patients(1800))
    table["smoker"] = np.where(
        np.arange(1800) % 3 == 0, np.arange(1800) < 6, np.arange(1800) % 4 == 0
    ).astype(int)
    result = study(tables(table), formula="days ~ age", family="gaussian", **{"table-one": "smoker"})
    described = rows_of(result["table-1.csv"])
    assert (described["smoker: withheld"], described["smoker: 1"]) == (["10"], ["at least 300"])


def test_a_site_without_the_reference_still_estimates_the_other_terms(study) -> None:
    table, rows = without_ids(patients(900)), np.arange(900)
    table["stage"] = np.where(rows % 3 == 2, 2 + rows // 3 % 2, 1 + rows // 3 % 3)
    result = study(tables(table), formula="days ~ age + C(stage) + site", family="gaussian")
    own = {
        row["term"]: float(row["estimate"])
        for row in records(result, "site-coefficients.csv")
        if row["site"] == "sion"
    }
    assert own == {
        "age": pytest.approx(least_squares(table["days"][2::3], table["age"][2::3], table["stage"][2::3])[1])
    }


def test_a_later_row_gets_its_persons_baseline(study) -> None:
    table = patients(720)
    is_first = np.arange(720) // 3 % 2 == 0
    sites = tables(
        table | {"age": np.where(is_first, table["age"], ""), "days": np.where(is_first, "", table["days"])}
    )
    assert "each row has a missing value" in study(sites, formula="days ~ age", family="gaussian")["error"]
    result = study(
        sites, formula="days ~ age", family="gaussian", derive="age = first(age)", include="!is.na(days)"
    )
    assert numbers(result, 0) == pytest.approx(
        least_squares(table["days"][~is_first], table["age"][is_first])
    )


WRITE = """
import sys, pandas, pyreadstat
rows = pandas.read_csv(sys.argv[1]).assign(arm=lambda own: 1.0 + (own.arm == "placebo"))
labels = {"variable_value_labels": {"arm": {1: "Drug", 2: "placebo"}}}
pyreadstat.write_sav(rows.fillna({"age": 999}), "a.sav", missing_ranges={"age": [999]}, **labels)
pyreadstat.write_dta(rows, "a.dta", **labels)
pyreadstat.write_xport(pandas.read_csv(sys.argv[1]), "a.xpt")
"""


@pytest.mark.promise("A study reads the files of SPSS, Stata and SAS, with their labels and declared gaps")
def test_files_of_statistics_programs_give_the_result_of_csv(study, tmp_path: Path) -> None:
    sites, config = (
        changed(age=lambda t, n: np.where(n < 30, "", t["age"])),
        {"formula": "days ~ age + arm", "family": "gaussian"},
    )
    (tmp_path / "a.csv").write_text(sites["bern"])
    subprocess.run([studies.python(), "-c", WRITE, "a.csv"], cwd=tmp_path, check=True)
    plain = study(sites, **config)
    for name in ("a.sav", "a.dta", "a.xpt"):
        result = study(
            sites | {"bern": {name: (tmp_path / name).read_bytes().decode("latin-1"), "b.rds": "x"}}, **config
        )
        assert list(rows_of(result["coefficients.csv"])) == list(rows_of(plain["coefficients.csv"]))
        assert numbers(result, 0) == pytest.approx(numbers(plain, 0))
        assert "leaves out 1 file that Hanse cannot read" in warnings_of(result)


def test_a_sas_table_gets_the_labels_of_its_catalog(study) -> None:
    """ReadStat has written both files: 60 made-up rows, whose `arm` is 1 or 2 and has the format ARM."""
    with zipfile.ZipFile(Path(__file__).with_name("sas_files.zip")) as archive:
        files = {name: archive.read(name).decode("latin-1") for name in archive.namelist()}
    result = study({"bern": files, "sion": files}, formula="days ~ arm", family="gaussian")
    assert list(rows_of(result["effects.csv"]))[1:] == ["arm: Drug", "arm: placebo"]
    assert not warnings_of(result)


def test_a_level_among_numbers_is_not_called_a_gap(study) -> None:
    sites = changed(x=lambda t, n: np.array(["1", "2", "3", "unstaged"])[n // 6 % 4], id=lambda t, n: n)
    result = study(sites, formula="days ~ C(x)", family="gaussian")
    assert "x: unstaged" in rows_of(result["effects.csv"])
    assert not warnings_of(result)
    described = study(sites, formula="days ~ age", family="gaussian", **{"table-one": "x"})
    assert "They count as missing" in warnings_of(described)
    assert rows_of(described["table-1.csv"])["x: other"] == ["90"]


def test_the_manuscript_follows_strobe(study) -> None:
    sites = changed(
        x=lambda t, n: np.where(n % 10 == 0, "", 2 + n % 7),
        age=lambda t, n: np.where(n < 30, "", t["age"]),
    )
    result = study(sites, formula="Surv(days, died) ~ x + age", family="cox", group="arm", person="id")
    for text in ("Values were missing in x (36), age (30).", "log-rank test", "Proportional hazards"):
        assert text in result["method.txt"]
    assert re.fullmatch(r"\d\.\d{3} \(\d\.\d{3}\)", rows_of(result["table-1.csv"])["x: mean (SD)"][0])
    titles = ["Figure 1. Who is included", "Table 1", "Table 2. Hazard ratios", "Figure 2. Forest plot"]
    titles += ["Table 6. Do the sites agree?", "Method"]
    assert [line for line in result["study.docx"].splitlines() if line in titles] == titles
    assert json.loads(result["data-use.json"])["exhibits"][0]["title"] == "Hazard ratios"


def test_a_flow_joins_the_steps_between_which_a_site_has_passed_persons_on(study) -> None:
    table, rows = without_ids(patients()), np.arange(360)
    table["age"] = np.where(np.isin(rows, [0, 3, 6, *range(1, 30, 3)]), 25, table["age"])
    result = study(tables(table), formula="days ~ age", family="gaussian", include="age >= 30; died == 2")
    excluded = np.sum((table["age"] < 30) | (table["died"] != 2))
    assert list(rows_of(result["flow.csv"]).items())[1:] == [
        ("do not meet age >= 30, or do not meet died == 2", ["360", str(excluded)])
    ]


def test_the_curves_are_within_their_printed_bounds(study) -> None:
    table = without_ids(patients())
    result = study(tables(table), formula="Surv(days, died) ~ age", family="cox")
    order = np.argsort(table["days"])
    exact = np.append(1, np.cumprod(1 - (table["died"][order] == 2) / np.arange(360, 0, -1)))
    errors = [
        abs(float(row["survival"]) - exact[(table["days"] <= float(row["time"])).sum()])
        for row in records(result, "survival.csv")
        if int(row["at_risk"]) >= 20
    ]
    assert 100 * max(errors) <= sum(map(float, re.findall(r"([\d.]+) points", result["study.docx"]))) < 10


@pytest.mark.full
def test_the_printed_bounds_follow_the_owners_limit(study) -> None:
    table, rows = without_ids(patients(900)), np.arange(900)
    table["age"] = np.where((rows < 90) & (rows % 3 == 0), 25, table["age"])
    config = {"formula": "Surv(days, died) ~ age", "family": "cox", "include": "age >= 30"}

    result = study(tables(table), {"minimum-persons": 60}, **config)

    assert rows_of(result["flow.csv"])["do not meet age >= 30"] == ["900", "30"]
    days, died = (table[name][table["age"] >= 30] for name in ("days", "died"))
    exact = np.append(1, np.cumprod(1 - (died[np.argsort(days)] == 2) / np.arange(870, 0, -1)))
    remaining = int(re.search(r"while (\d+) patients remain", result["study.docx"])[1])
    errors = [
        abs(float(row["survival"]) - exact[(days <= float(row["time"])).sum()])
        for row in records(result, "survival.csv")
        if int(row["at_risk"]) >= remaining
    ]
    assert 100 * max(errors) <= sum(map(float, re.findall(r"([\d.]+) points", result["study.docx"])))


def test_table_one_has_the_plans_spelling_and_no_misleading_difference(study) -> None:
    table, rows = without_ids(patients(900)), np.arange(900)
    table["copd"] = np.where(rows % 3 == 0, rows < 9, rows % 4 == 0).astype(int)
    config = {"formula": "days ~ log(Age) + Arm", "family": "gaussian", "group": "Arm"}
    described = rows_of(study(tables(table), **config)["table-1.csv"])
    assert described[""][1] == "Arm Drug"
    assert float(described["Age: mean (SD)"][-1]) < 0.2
    assert described["Arm: Drug"][-1] == "–"
    result = study(tables(table), **config, **{"table-one": "COPD"})
    assert rows_of(result["table-1.csv"])["COPD: 0"][-1] == "–"
    assert "Warning: Table 1 hides or withholds" in result["study.docx"]


def test_a_further_model_names_its_event_and_counts_it(study) -> None:
    table, models = without_ids(patients()), "old, binomial: died ~ arm if age > 50"
    result = study(tables(table), formula="days ~ age", family="gaussian", models=models)
    events = ((table["died"] == 2) & (table["age"] > 50)).sum()
    assert f"age is above 50. The event is died = 2, which {events} rows have." in result["method.txt"]


def with_old_patients(deaths: int) -> dict[str, str]:
    """Twenty patients are older than all others. They are at bern, and have got the drug."""
    table, old = without_ids(patients(900)), np.arange(20) * 3
    table["age"][old], table["arm"][old], table["died"][old] = 93, "Drug", 1 + (np.arange(20) < deaths)
    return tables(table)


@pytest.mark.parametrize(
    ("config", "subset", "deaths"),
    [
        ({"formula": "died ~ age"}, "age < 93", 16),
        ({"formula": "died ~ arm"}, "age < 93 & arm == 'Drug'", 4),
        ({"formula": "died ~ arm"}, "age < 93 & arm == 'Drug'", 5),
        ({"formula": "died ~ age", "group": "arm"}, "age < 93 & arm == 'Drug'", 16),
        ({"formula": "days ~ age", "family": "gaussian", "table-one": "C(died)"}, "age < 93", 1),
    ],
)
def test_a_further_models_events_differ_from_no_printed_count_by_a_few(study, config, subset, deaths) -> None:
    config = {"family": "binomial", "models": f"a, binomial: died ~ age if {subset}"} | config
    result = study(with_old_patients(deaths), **config)
    assert np.any(result["sent"]["1.moments"]) == (deaths == 5)
    assert ("rows have" in result["method.txt"].partition("The model a")[2]) == (deaths == 5)


def test_a_lowered_limit_prints_no_events_of_further_models(study) -> None:
    config = {"formula": "died ~ age", "family": "binomial", "models": "a: died ~ age if age < 93"}
    result = study(with_old_patients(2), {"minimum-persons": 2}, **config)
    assert "age is below 93. The event is died = 2. " in result["method.txt"]


def test_masks_lift_nothing_at_a_site_that_withholds_a_model(study) -> None:
    """The sum with sion, less the sum without it, would be its three events."""
    sites, masked = study_sites.with_three_events(), {"hanse.masked": True}
    config = {"formula": "died ~ age + arm", "family": "binomial"}
    assert "error" not in study(sites, masked, models="crude: died ~ arm", **config)

    error = study(sites, masked, models="a: died ~ dose", **config)["error"]
    assert error.startswith(
        "site sion refused: died singles out too few persons, and secure aggregation cannot hide"
    )

    config = {"formula": "days ~ age", "family": "gaussian", "table-one": "C(died)"}
    result = study(sites, masked, models="a, binomial: died ~ dose", **config)
    assert "died: withheld" in result["table-1.csv"]


def test_the_sites_estimates_of_a_term_have_the_same_decimals_and_room_for_them(study) -> None:
    table = without_ids(patients()) | {"x": np.random.default_rng(1).normal(0, 6.5, 360)}
    result = study(
        tables(table), formula="x ~ age", family="gaussian", group="arm", labels="x: " + "long " * 9
    )
    assert min(map(int, re.findall(r"(\d+) pt wide", result["study.docx"]))) >= 36  # or 0.267 breaks in two
    cells = " ".join(rows_of(result["site-estimates.csv"])["age"][:-2])
    assert len({*map(len, re.findall(r"\.(\d+)", cells))}) == 1


def test_codes_keep_their_digits(study) -> None:
    codes = np.array(["03", "12", "900000000000207008", "900000000000207009"])
    result = study(changed(x=lambda t, n: codes[n // 6 % 4]), formula="days ~ C(x)", family="gaussian")
    assert list(rows_of(result["effects.csv"]))[1:] == [f"x: {code}" for code in codes]


@pytest.fixture
def tutorial(tmp_path: Path) -> str:
    """The page's text. Its table is in `tmp_path`."""
    page = (studies.ROOT / "docs/guide/study.md").read_text().replace("\\\n", " ")
    (tmp_path / "simulations").symlink_to(studies.ROOT / "simulations")
    subprocess.run(
        ["bash", "-c", re.search(r"(?s)    awk .*?patients\.csv", page)[0]], cwd=tmp_path, check=True
    )
    return page


@pytest.mark.full
def test_the_tutorials_refusal_ends_with_each_step_that_it_names(tutorial: str, tmp_path: Path) -> None:
    def hanse(line: str) -> subprocess.CompletedProcess:
        return studies.run(tmp_path, "hanse.cli.main", *shlex.split(line))

    assert hanse(re.search(r"(?m)^    hanse (new trial .*)$", tutorial)[1]).returncode == 0
    manifest = tmp_path / "trial/training.yaml"
    old, new = re.search(r"replace `(.*?)` with `(.*?)` in the formula", tutorial).groups()
    manifest.write_text(manifest.read_text().replace(f"+ {old}", f"+ {new}"))

    refused = hanse("simulate trial")
    assert refused.returncode and "--masks" in refused.stdout + refused.stderr
    masked = hanse(re.search(r"(?m)^    hanse (simulate trial --masks)$", tutorial)[1])
    assert masked.returncode == 0 and "861 rows at 4 sites" in masked.stdout, masked.stdout + masked.stderr

    merging = re.search(r"merge two kinds with `(.*?)`", tutorial)[1]
    manifest.write_text(re.sub(r"(?m)^( +)formula:.*$", rf"\g<0>\n\1{merging}", manifest.read_text()))
    merged = hanse("simulate trial")
    assert merged.returncode == 0 and "861 rows at 4 sites" in merged.stdout, merged.stdout + merged.stderr


@pytest.mark.promise("The tutorial of a study leads from a file to a Word document")
def test_the_tutorials_plan_gives_a_manuscript(tutorial: str, tmp_path: Path) -> None:
    for line in [*re.findall(r"(?m)^    hanse (new paper .*|simulate paper)$", tutorial), "report"]:
        ended = studies.run(tmp_path, "hanse.cli.main", *shlex.split(line))
        assert ended.returncode == 0, ended.stdout + ended.stderr

    (run,) = tmp_path.glob("hanse-runs/paper-*")
    report = (run / "report.html").read_text()
    link = re.search(r'href="data:[^,]*,([^"]*)" download="study.docx"', report)[1]
    assert base64.b64decode(link) == (run / "files/study.docx").read_bytes()
    assert all(
        title in report
        for title in ("Who is included", "All models", "Joint tests", "no forest plot by site")
    )
