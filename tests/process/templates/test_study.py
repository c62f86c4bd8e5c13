"""The template `study`: its tables, its refusals, and its owners' limits."""

from __future__ import annotations

import csv
import json
import re
import subprocess
from pathlib import Path

import numpy as np
import pytest

import hanse
from tests.fakes import handouts, studies
from tests.process.templates import study_sites
from tests.process.templates.study_results import without_ids
from tests.process.templates.study_sites import (
    SITES,
    changed,
    numbers,
    patients,
    rows_of,
    tables,
    with_three_events,
)

study = study_sites.study

pytestmark = [pytest.mark.conformance, pytest.mark.process]


def test_columns_of_any_size_give_the_least_squares_of_the_pooled_rows(study) -> None:
    table = without_ids(patients())
    result = study(
        tables(table), formula="days ~ income + dose + C(arm, ref='PLACEBO') + site", family="gaussian"
    )

    site = np.arange(360) % 3
    matrix = np.column_stack(
        [np.ones(360), table["income"], table["dose"], table["arm"] == "Drug", site == 1, site == 2]
    )
    scales = np.abs(matrix).max(axis=0)
    estimates, (squares,), *_ = np.linalg.lstsq(matrix / scales, table["days"], rcond=None)
    errors = np.sqrt(np.diag(np.linalg.inv((matrix / scales).T @ (matrix / scales))) * squares / 354)
    assert list(rows_of(result["coefficients.csv"])) == [
        *("term", "Intercept", "income", "dose", "C(arm)[T.Drug]", "site[T.chur]", "site[T.sion]")
    ]
    assert numbers(result, 0) == pytest.approx(estimates / scales, rel=1e-8)
    assert numbers(result, 1) == pytest.approx(errors / scales, rel=1e-8)


def test_cox_has_the_robust_errors_and_the_test_of_proportional_hazards_of_their_definitions(study) -> None:
    table = patients()
    result = study(tables(table), formula="Surv(days, died) ~ age + arm", family="cox", person="id")

    assert "The event is died = 2" in result["method.txt"]
    matrix, estimates = np.column_stack([table["age"], table["arm"] == "placebo"]), numbers(result, 0)
    score, information, residuals = np.zeros(4), np.zeros((4, 4)), np.zeros((360, 2))
    for event in np.flatnonzero(table["died"] == 2):
        at_risk = (table["days"] >= table["days"][event]) & (np.arange(360) % 3 == event % 3)
        shares = at_risk * np.exp(matrix @ estimates)
        shares /= shares.sum()
        centred = np.hstack([matrix, matrix * table["days"][event]])
        centred = centred - shares @ centred
        score, information = score + centred[event], information + centred.T @ (centred * shares[:, None])
        residuals += centred[:, :2] * ((np.arange(360) == event) - shares)[:, None]
    by_person = np.column_stack([np.bincount(table["id"], column) for column in residuals.T])
    influence = by_person @ np.linalg.inv(information[:2, :2])
    assert score[:2] == pytest.approx([0, 0], abs=1e-7)
    assert numbers(result, 1) == pytest.approx(np.sqrt(np.square(influence).sum(axis=0)))
    printed = float(rows_of(result["proportional-hazards.csv"])["all terms"][0])
    assert printed == pytest.approx(score @ np.linalg.solve(information, score), rel=1e-3)


def test_table_one_the_curves_and_the_sites_own_estimates(study) -> None:
    table = patients(900)
    table["age"] = np.where(np.arange(900) < 30, "", table["age"])
    config = {"formula": "Surv(days, died) ~ age + arm", "family": "cox", "group": "arm", "times": "50, 100"}

    result = study(tables(table), **config)

    drug, described = table["arm"] == "Drug", rows_of(result["table-1.csv"])
    ages = table["age"][30:][drug[30:]].astype(float)
    assert described[""] == ["all", "arm Drug", "arm placebo", "SMD"]
    assert described["age: mean (SD)"][1] == f"{ages.mean():.2f} ({ages.std(ddof=1):.2f})"
    quartiles = map(float, re.findall(r"[\d.]+", described["age: median (quartiles)"][1]))
    assert list(quartiles) == pytest.approx(np.percentile(ages, [50, 25, 75]), abs=1.5)
    assert (described["rows"][0], rows_of(result["sites.csv"])["bern"]) == ("870", ["290", "10"])
    assert rows_of(result["flow.csv"])["have a missing value in age"] == ["900", "30"]
    days, died = table["days"][30:][drug[30:]], table["died"][30:][drug[30:]] == 2
    survival = np.prod(
        [1 - died[(days > start) & (days <= start + 50)].sum() / (days > start).sum() for start in (0, 50)]
    )
    second = list(csv.DictReader(result["survival.csv"].splitlines()))[1]
    assert (float(second["survival"]), int(second["at_risk"])) == (pytest.approx(survival), (days > 50).sum())
    assert "Log-rank test on the exact times, stratified by site" in result["data-use.json"]
    alone = study({"bern": tables(table)["bern"]}, **config)
    own = next(csv.DictReader(result["site-coefficients.csv"].splitlines()))
    assert (own["site"], float(own["estimate"])) == ("bern", pytest.approx(numbers(alone, 0)[0]))


def test_many_levels_are_agreed_and_stay_text(study) -> None:
    table = patients(1800)
    table["ward"] = np.array([f"=<b>Süd {row % 3}-{row // 3 % 12}" for row in range(1800)])
    result = study(tables(table), formula="age ~ ward", family="gaussian", group="ward")
    assert len(numbers(result, 0)) == 36
    assert "<b>" not in result["forest.svg"]
    cells = [
        cell
        for name in result
        if name.endswith(".csv")
        for row in csv.reader(result[name].splitlines())
        for cell in row
    ]
    assert not any(cell.startswith("=") for cell in cells)


@pytest.mark.promise("A study that has no result says why, and names the term")
@pytest.mark.parametrize(
    ("formula", "column", "sentence"),
    [
        (
            "died ~ age + x",
            lambda t, n: (t["died"] == 2) & (n % 2 == 0),
            "x[T.True] predicts the outcome perfectly",
        ),
        ("died ~ age + x", lambda t, n: t["died"] + n / 1000, "x predicts the outcome perfectly"),
        ("died ~ age + arm + x", lambda t, n: 2 * t["age"] + 5, "x follows from age (they are collinear)"),
        ("died ~ C(arm, ref='aspirin')", None, "no site has the level aspirin of C(arm), only Drug, placebo"),
        (
            "died ~ arm * x",
            lambda t, n: (t["arm"] == "Drug") & (n % 2 == 0),
            "arm[T.placebo]:x[T.True] does not vary",
        ),
        ("x ~ age", lambda t, n: 0 * n, "x has the values 0, so there are no events"),
        ("died ~ log(x)", lambda t, n: n, "bern refused: log(x) is not finite"),
        (
            "died ~ x",
            lambda t, n: np.where(n == 4, "<2", n),
            "chur refused: x has cells that are not numbers",
        ),
        ("died ~ weight", None, "a site lacks the column of weight"),
        ("Surv(days, died) ~ age + site", None, "site[T.chur] does not vary within a site"),
        ("died ~ C(arm, Sum)", None, "may name only a reference"),
        ("died ~ age +", None, "the formula cannot be used"),
    ],
)
def test_a_model_without_a_result_gets_a_sentence_and_no_table(study, formula, column, sentence) -> None:
    family = "cox" if "Surv" in formula else "binomial"
    result = study(changed(**{"x": column} if column else {}), formula=formula, family=family)
    assert sentence in result["error"]
    assert "coefficients.csv" not in result


@pytest.mark.promise("A study's formula runs no code of the hub")
@pytest.mark.parametrize(
    "term",
    [
        "{open('made', 'w')}",
        "I(open('made', 'w').fileno())",
        "log(age.tofile('made'))",
        "I([open('made', 'w') for _ in age])",
        "offset(__import__('os').mkdir('made'))",
        "C(open('made', 'w'))",
        "I(income + cut(age, c(0, 83, 99)))",
        "I(age ** 99)",
    ],
)
def test_a_formula_has_only_columns_and_a_few_functions(study, term: str) -> None:
    result = study(changed(), formula=f"days ~ arm + {term}", family="gaussian")
    assert "the formula cannot be used" in result["error"]
    assert "made" not in result


@pytest.mark.promise("A site refuses a study's term that singles out fewer than five persons by accident")
@pytest.mark.parametrize(
    ("formula", "column", "person", "subject"),
    [
        ("age ~ x", lambda t, n: np.where(n < 12, "secret", np.where(n % 2, "a", "b")), "", "x singles out"),
        ("age ~ x", lambda t, n: 1.0 * (n < 12), "", "x singles out"),
        ("age ~ x", lambda t, n: 1.0 * (n < 24), "id", "x singles out"),
        (
            "age ~ arm:x",
            lambda t, n: np.where((n < 6) | (t["arm"] == "Drug") & (n % 2 == 0), "a", "b"),
            "",
            "arm:x singles",
        ),
        ("age ~ I(1 / (id - 30.000001) ** 2)", None, "", "singles out"),
        ("I(1 / (id - 30.000001) ** 2) ~ age", None, "", "singles out"),
        ("x ~ age", lambda t, n: 1.0 * (n < 3), "", "x singles out"),
        ("age ~ arm + offset(x)", lambda t, n: 1.0 * (n < 3), "", "offset(x) singles out"),
        ("age ~ income + x", lambda t, n: t["income"] + 1e7 * (n == 0), "", "singles out"),
        ("age ~ C(x) * (income + dose + days)", lambda t, n: n // 3 % 12, "", "too many terms"),
    ],
)
def test_a_site_refuses_what_would_show_a_few_persons(study, formula, column, person, subject) -> None:
    result = study(
        changed(**{"x": column} if column else {}), formula=formula, family="gaussian", person=person
    )
    assert result["error"].startswith(("site bern", "sites bern"))
    assert subject in result["error"]
    assert not np.any(result["sent"].get("moments", 0))
    assert int.from_bytes(b"secr") not in np.ravel(result["sent"].get("levels", []))


@pytest.mark.parametrize(
    ("rare", "usual", "row"), [("a", "b", "x: a"), (1, 0, "x: 1"), (2, 1, "x: mean (SD)")]
)
def test_small_counts_leave_only_under_masks_that_the_owner_demands(study, rare, usual, row) -> None:
    sites = changed(x=lambda t, n: np.where((n < 12) | (t["arm"] == "Drug") & (n % 2 == 0), rare, usual))
    config = {"formula": "age ~ x", "family": "gaussian", "group": "arm"}

    plain, masked = study(sites, **config), study(sites, {"hanse.masked": True}, **config)

    table = rows_of(plain["table-1.csv"])
    if rare == "a":  # the model prints the rows of each level, from which those of all sites follow
        assert "x: withheld" not in table and table[row] == rows_of(masked["table-1.csv"])[row]
    else:
        assert int(table["x: withheld"][2]) > 0
    counts = np.concatenate([np.ravel(plain["sent"][f"counts-{place}"]) for place in (0, 1)])
    assert counts[counts > 0].min() >= 5
    is_placebo = patients()["arm"] == "placebo"
    small = is_placebo[:12].sum()
    cell = f"{1 + small / is_placebo.sum():.3f} (" if "mean" in row else f"{small} ("
    assert rows_of(masked["table-1.csv"])[row][2].startswith(cell)


@pytest.mark.promise("A refusal names the site, and each step that it names gives a result")
def test_each_step_after_a_site_with_three_events_works(study) -> None:
    sites, config = with_three_events(), {"formula": "died ~ age", "family": "binomial"}

    error = study(sites, **config)["error"]

    assert error.startswith(
        "site sion refused: died singles out too few persons; have the owners demand secure aggregation"
    )
    assert "lower spec.disclosure.minimumPersons" in error
    assert 'leave-out: "sion"' in error
    masked, lowered = (
        study(sites, own, **config) for own in ({"hanse.masked": True}, {"minimum-persons": 2})
    )
    assert masked["coefficients.csv"] == lowered["coefficients.csv"]
    without = study(sites, **config, **{"leave-out": "sion"})
    assert (
        without["coefficients.csv"]
        == study({name: sites[name] for name in SITES[:2]}, **config)["coefficients.csv"]
    )
    assert (
        "of 240 rows from 120 persons at 2 sites, without sion. "
        in json.loads(without["data-use.json"])["summary"]
    )
    assert "name some of the sites" in study(sites, **config, **{"leave-out": "Sitten"})["error"]


@pytest.mark.parametrize(
    "config", [{"formula": "died ~ age * site"}, {"formula": "died ~ age", "leave-out": "bern"}]
)
def test_masks_lift_nothing_for_a_sum_that_may_be_one_sites(study, config: dict) -> None:
    result = study(with_three_events(), {"hanse.masked": True}, family="binomial", **config)
    assert result["error"].startswith("site sion refused")


def with_one_dose_in_an_arm() -> dict[str, str]:
    """At Bern, only the first patient of the placebo arm has a dose."""
    return changed(
        arm=lambda t, n: np.array(["placebo", "low", "high"])[n // 6 % 3],
        x=lambda t, n: np.where((n % 3 == 0) & (n > 0) & (n // 6 % 3 == 0), 0, 40.25 + n % 50),
    )


@pytest.mark.promise("Masks hide nothing in a cell to which only one site adds")
@pytest.mark.parametrize(
    ("formula", "omitted", "formulas"),
    [
        ("age ~ arm + x", "x or arm", ["age ~ arm", "age ~ x"]),
        pytest.param("x ~ arm + age", "arm", ["x ~ age"], marks=pytest.mark.full),
    ],
)
def test_each_step_after_the_only_dose_in_an_arm_works(
    study, formula: str, omitted: str, formulas: list
) -> None:
    sites = with_one_dose_in_an_arm()
    config = {"formula": formula, "family": "gaussian"}

    refused = study(sites, **config)

    assert refused["error"] == (
        "site bern refused: a sum would reveal one person's x, because everyone else in a group that arm "
        "defines has 0, or the same minimum or maximum; have the owners demand secure aggregation, as "
        "`hanse simulate --masks` does; or merge levels of arm with values in training.yaml; or "
        f"omit {omitted} from the formula; or ask the owner to lower spec.disclosure.minimumPersons to 1; or "
        'go on with `leave-out: "bern"` in runConfig'
    )
    assert not np.any(refused["sent"].get("moments", 0))
    masked, unlimited = (
        study(sites, node, **config) for node in ({"hanse.masked": True}, {"minimum-persons": 1})
    )
    assert masked["coefficients.csv"] == unlimited["coefficients.csv"]
    omissions = [{"formula": shorter} for shorter in formulas]
    for change in ({"values": "arm: low=placebo"}, {"leave-out": "bern"}, *omissions):
        assert "coefficients.csv" in study(sites, **config | change), change


@pytest.mark.full
def test_an_additional_model_with_a_lone_value_is_complete_without_its_term(study) -> None:
    sites, config = with_one_dose_in_an_arm(), {"formula": "age ~ arm", "family": "gaussian"}
    withheld, complete = (study(sites, **config, models=f"a: age ~ {terms}") for terms in ("arm + x", "x"))
    assert re.search("a is without bern.*reveal a person's value.*omit a term", withheld["data-use.json"])
    assert "a is without" not in complete["data-use.json"]


def test_the_term_site_would_show_a_sites_three_events_under_masks(study) -> None:
    config = {"formula": "died ~ age + site", "family": "binomial"}
    step = "leave out each term that has one value at that site"

    masked = study(with_three_events(), {"hanse.masked": True}, **config)["error"]
    plain = study(with_three_events(), **config)["error"]

    assert masked.startswith(f"site sion refused: died singles out too few persons; {step}")
    assert f"enough persons with that value, and {step}" in plain


@pytest.mark.parametrize("values", ["age: 93=3000", "age: 93=60.001"])
@pytest.mark.parametrize("node_config", [{}, {"hanse.masked": True}])
def test_a_setting_cannot_mark_one_person(study, values: str, node_config: dict) -> None:
    sites = changed(age=lambda t, n: np.where(n == 0, 93, t["age"]))
    assert (
        "bern refused: age singles out"
        in study(sites, node_config, formula="days ~ age", family="gaussian", values=values)["error"]
    )


def test_one_persons_dose_is_in_no_sum_of_a_column(study) -> None:
    sites = changed(x=lambda t, n: np.where(n % 3, n % 4 * 50, 8750 * (n == 0)))
    result = study(sites, formula="days ~ I(x + income)", family="gaussian", **{"table-one": "days, x"})
    assert not np.any(result["sent"]["columns"][1][1:])
    assert not np.any(result["sent"]["moments-1"])
    assert rows_of(result["table-1.csv"])["x: withheld"] == ["120"]
    assert "at bern" not in result["data-use.json"]


def test_one_death_follows_neither_from_table_one_nor_from_a_curve(study) -> None:
    sites = changed(
        arm=lambda t, n: np.where(n < 300, "a", "b"),
        died=lambda t, n: np.where(n < 300, t["died"], 1 + (n == 300)),
    )
    config = {"formula": "Surv(days, died) ~ age", "family": "cox", "group": "arm"}

    masked, plain = study(sites, {"hanse.masked": True}, **config), study(sites, **config)

    table = rows_of(masked["table-1.csv"])
    assert (table["rows"][:3], table["died: 1"][1:3], table["died: 2"][1:3]) == (
        ["360", "300", "60"],
        ["hidden"] * 2,
        ["hidden"] * 2,
    )
    curve = list(csv.DictReader(masked["survival.csv"].splitlines()))
    assert {row["group"] for row in curve} == {"all"}
    assert not any(0 < int(row["events"]) < 5 for row in curve)
    assert "These curves are without bern" in plain["data-use.json"]
    assert not np.any(plain["sent"]["survival"])


@pytest.mark.parametrize("small_arms", ["b", "bc"])
def test_the_events_of_withheld_persons_do_not_follow_from_those_of_the_model(study, small_arms: str) -> None:
    """At sion, each small arm has five patients, of whom one or two have died."""
    rows = np.arange(360)
    arms, died = np.array(list("abc"))[rows // 3 % 3], 1 + rows // 9 % 2
    for deaths, arm in enumerate(small_arms, start=1):
        own = np.flatnonzero((arms == arm) & (rows % 3 == 2))
        arms[own[5:]], died[own[:5]] = "a", 1 + (np.arange(5) < deaths)
    sites = tables(patients() | {"arm": arms, "died": died})

    result = study(sites, formula="died ~ age", family="binomial", group="arm", **{"table-one": "died"})

    table, deaths = rows_of(result["table-1.csv"]), int(np.sum(died == 2))
    assert f"which {deaths} rows have" in result["data-use.json"]
    assert table["died: 2"][0].startswith(f"{deaths} (") and "died: withheld" not in table
    assert [cell == "hidden" for cell in table["died: 2"][1:4]] == [False, *[small_arms == "bc"] * 2]


def test_table_one_and_the_model_do_not_differ_by_one_person(study) -> None:
    result = study(
        changed(age=lambda t, n: np.where(n == 0, "", t["age"])), formula="days ~ age", family="gaussian"
    )
    assert np.sum(result["sent"]["counts-0"][0][:200]) == result["sent"]["rows"][0] == 119


def test_an_id_names_no_groups_even_under_masks(study) -> None:
    result = study(changed(), {"hanse.masked": True}, formula="age ~ arm", family="gaussian", group="id")
    assert "the group has too many values" in result["error"]
    assert "counts-0" not in result["sent"]


@pytest.mark.parametrize("term", ["C(x, ref=-1)", "C(x, Treatment(-1))", "C(x, Treatment(reference=-1))"])
def test_a_reference_keeps_its_sign(study, term: str) -> None:
    result = study(changed(x=lambda t, n: n // 3 % 4 - 2), formula=f"age ~ {term}", family="gaussian")
    assert list(rows_of(result["coefficients.csv"]))[2:] == ["C(x)[T.-2]", "C(x)[T.0]", "C(x)[T.1]"]


@pytest.mark.parametrize(("dead", "other", "warnings"), [("DECEASED", "LIVING", 0), ("gone", "at home", 1)])
def test_an_event_in_words_is_known_or_gets_a_warning(study, dead, other, warnings) -> None:
    sites = changed(x=lambda t, n: np.where(t["died"] == 2, dead, other))
    result = study(sites, formula="x ~ age + income", family="binomial")
    use = json.loads(result["data-use.json"])
    assert f"The event is x = {dead}" in use["summary"]
    assert sum("only because it sorts" in text for text in use["warnings"]) == warnings
    assert len(set(rows_of(result["effects.csv"])["income"][2].split(" to "))) == 2


def test_files_and_sites_that_add_nothing_are_named(study) -> None:
    sites = changed(age=lambda t, n: np.where(n % 3 == 2, "", t["age"]))
    without_last = "\n".join(line.rpartition(",")[0] for line in sites["bern"].splitlines())
    sites["bern"] = {"a.csv": sites["bern"], "b.csv": without_last, "c.csv": "ward,beds\nnorth,20\nsouth,30"}
    use = json.loads(study(sites, formula="days ~ age", family="gaussian")["data-use.json"])
    assert "of 360 rows from 120 persons at 2 sites, without sion." in use["summary"]
    assert "leaves out 1 file without the outcome" in " ".join(use["warnings"])
    assert "At 1 of the sites, each row has a missing value" in " ".join(use["warnings"])


def test_a_misspelt_column_is_refused_with_the_nearest_name(tmp_path: Path) -> None:
    (tmp_path / "t.csv").write_text(tables(patients())["bern"].replace("income", "Net income", 1))
    options = {"partition": tmp_path / "t.csv", "family": "gaussian"}
    with pytest.raises(hanse.Error, match="no column aeg; did you mean age"):
        hanse.new(tmp_path / "trial", formula="days ~ log(`net income`) + aeg", **options)
    assert hanse.new(
        tmp_path / "trial", formula="days ~ np.log(Age + 1e3) + C(arm, ref='Drug') - 1", **options
    )


def command(place: Path, *words: str) -> subprocess.CompletedProcess:
    return studies.run(place, "hanse.cli.main", *words)


@pytest.fixture
def trial(tmp_path: Path) -> Path:
    header, *_ = (texts := tables(patients()))["bern"].splitlines()
    lines = [f"{site},{line}" for site, text in texts.items() for line in text.splitlines()[1:]]
    (tmp_path / "t.csv").write_text("\n".join([f"hospital,{header}", *lines]))
    options = {"by": "hospital", "formula": "died ~ age + arm + income", "family": "binomial", "group": "arm"}
    return hanse.new(tmp_path / "trial", partition=tmp_path / "t.csv", **options)


@pytest.mark.full
@pytest.mark.promise("A study gives the same table with the masks and the release of its handout")
def test_masks_a_release_and_a_restart_change_no_estimate(study, trial: Path, tmp_path: Path) -> None:
    for words in (("simulate", "trial", "--pool"), ("handout", "trial", "--masks")):
        ended = command(tmp_path, *words)
        assert ended.returncode == 0, ended.stdout + ended.stderr
    assert "no forest plot by site" in ended.stderr
    handout = handouts.accept(trial)
    assert "purpose: A study of how died is associated with age" in (handout / "training.yaml").read_text()

    ended = command(tmp_path, "simulate", str(handout), "--pool", "--keep", "run", "--drill", "aggregator@4")

    assert ended.returncode == 0, ended.stdout + ended.stderr
    plain = study(changed(), formula="died ~ age + arm + income", family="binomial")
    files = {path.name: path.read_text(errors="replace") for path in (tmp_path / "run/files").iterdir()}
    assert numbers(files, 0) == pytest.approx(numbers(plain, 0), rel=1e-10)
    assert files["sites.csv"] == plain["sites.csv"]
    assert "site-estimates.csv" not in files
    assert "hidden" not in files["table-1.csv"]
    assert "no metric leaves" not in ended.stdout + ended.stderr
    assert command(tmp_path, "report", "run").returncode == 0
    page = (tmp_path / "run/report.html").read_text()
    digest = json.loads((tmp_path / "run/card.json").read_text())["app_digest"]
    for text in (
        "This is the logistic regression",
        "Odds ratios",
        "no forest plot by site, because secure aggregation",
        "Table 1",
        "image/svg+xml",
        digest,
        "Save study.docx",
    ):
        assert text in page


@pytest.mark.full
def test_the_option_that_a_refusal_names_includes_the_site(trial: Path, tmp_path: Path) -> None:
    (trial / "edges/sion/data/data.csv").write_text(with_three_events()["sion"])

    refused = command(tmp_path, "simulate", "trial", "--pool", "-o", "json")
    masked = command(tmp_path, "simulate", "trial", "--pool", "--masks", "--keep", "run")

    assert re.search("sion refused: .*`hanse simulate --masks`", json.loads(refused.stdout)["message"])
    assert masked.returncode == 0, masked.stdout + masked.stderr
    assert rows_of((tmp_path / "run/files/sites.csv").read_text())["sion"] == ["120", "0"]


@pytest.mark.full
def test_the_release_of_a_handout_keeps_the_forest_plot_by_site(trial: Path, tmp_path: Path) -> None:
    command(tmp_path, "simulate", "trial", "--pool", "--keep", "plain")
    command(tmp_path, "handout", "trial", "--run", "plain")

    ended = command(tmp_path, "simulate", str(handouts.accept(trial)), "--pool", "--keep", "run")

    assert ended.returncode == 0, ended.stdout + ended.stderr
    plain, released = (tmp_path / run / "files/site-estimates.csv" for run in ("plain", "run"))
    assert released.read_text() == plain.read_text()
    assert released.with_name("sites.svg").exists()


def test_a_private_data_set_is_refused(trial: Path, tmp_path: Path) -> None:
    (trial / "edges/privacy.yaml").write_text("{unit: Record, parts: 2, replyTime: WhenReady}")
    ended = command(tmp_path, "simulate", "trial", "--private", "-o", "json")
    assert "it cannot use a private dataset" in json.loads(ended.stdout)["message"], ended.stdout


@pytest.mark.full
def test_public_tables_get_the_answer_of_statsmodels() -> None:
    words = ["--template", "study", "--seed", "0", "--table", "survival/gbsg", "--table", "MASS/epil"]
    ended = studies.run(studies.ROOT, "tools.real_tables", *words)
    assert "seed 0: 2 agrees" in ended.stdout, ended.stdout + ended.stderr
