"""A study's expressions mean what they mean in R, and no text runs code or breaks the parser."""

import contextlib

import hypothesis
import pytest
from hypothesis import strategies as st

from federation.analytics import reading, settings
from federation.analytics.formula_language import expressions
from federation.analytics.reader import cells
from federation.analytics.studies import plans
from federation.apps.errors import NoResult

TABLE = reading.Table(
    columns={
        "age": cells.Column.of([50.0, 70.0, None]),
        "body weight": cells.Column.of([2.0, 3.0, 4.0]),
        "ph.ecog": cells.Column.of([0.0, 1.0, 1.0]),
        "class": cells.Column.of(["A", "b", "a"]),
        "seen": cells.Column.of(["2024-01-01", "2024-03-01", None]),
    }
)


@pytest.mark.parametrize(
    ("text", "values"),
    [
        ("-`Body weight`^2 + 1", ["-3", "-8", "-15"]),
        ("(ph.ecog + 1)^2", ["1", "4", "4"]),
        ("age > 60 & ph.ecog == 1", ["no", "yes", ""]),
        ("age > 60 & ph.ecog == 0", ["no", "no", "no"]),
        ("age > 60 | class == 'a'", ["yes", "yes", "yes"]),
        ('!is.na(age) & class != "b"', ["yes", "no", "no"]),
        ("age %in% c(50, 051)", ["yes", "no", "no"]),
        ("ph.ecog == TRUE", ["no", "yes", "yes"]),
        ("cut(age, c(0, 50, Inf))", ["(0,50]", "(50,inf]", ""]),
        ("cut(age, breaks = c(0, 50, 60), right = FALSE)", ["[50,60)", "", ""]),
        ("ifelse(age < 60, 'a & b', class)", ["a & b", "b", ""]),
        ("seen - '2024-01-01'", ["0", "60", ""]),
        ("seen >= '2024-02-01'", ["no", "yes", ""]),
        ("log(ph.ecog - 1) + age", ["", "-inf", ""]),
        ("ph.ecog / ph.ecog >= 0.8", ["", "yes", "yes"]),
        ("is.na(age) == 0", ["yes", "yes", "no"]),
        ("(age > 60) == ph.ecog", ["yes", "yes", ""]),
        ("(age > 60) %in% c(T, NA)", ["no", "yes", "yes"]),
        ("(age > 60) + (ph.ecog == 1)", ["0", "2", ""]),
        ("2 * ph.ecog %in% c(1)", ["0", "2", "2"]),
        ("(2 * ph.ecog) %in% c(1)", ["no", "no", "no"]),
        ("cut(age, c(0, 50, Inf), right = T)", ["(0,50]", "(50,inf]", ""]),
        ("ifelse(age > 60, 60, age) / 10", ["5", "6", ""]),
        ("ifelse(age > 60, NA, age)", ["50", "", ""]),
        ("seen == '1.3.2024'", ["no", "yes", ""]),
        ("seen + 60 == '2024-03-01'", ["yes", "no", ""]),
        ("class == \"Crohn's\" | age == 50 | class == 'x'", ["yes", "no", ""]),
    ],
)
def test_an_expression_has_the_value_that_r_gives(text: str, values: list[str]) -> None:
    names, places = expressions.evaluate(expressions.parse(text), TABLE, lambda _: None).categories()
    assert [names[place] for place in places] == values


@pytest.mark.parametrize("separator", ["\n", "; "])
def test_a_label_may_have_apostrophes(separator: str) -> None:
    labels = {"a": "Crohn's disease", "b": "Born in the '90s", "c": "Patients' choice", "d": "'Yes' or not"}
    text = separator.join(map(": ".join, labels.items()))
    assert dict(plans.parse({"formula": "y ~ x", "family": "gaussian", "labels": text}).labels) == labels


def test_t_is_a_column_where_no_constant_is_usual() -> None:
    plan = plans.parse({"formula": "Surv(T, E) ~ x", "include": "F > 1 & smoker == T"})
    assert sorted(plan.columns) == ["e", "f", "smoker", "t", "x"]


def test_a_plan_lists_the_columns_of_the_files() -> None:
    config = {
        "formula": "Surv(days, status == 1) ~ old * C(ward, ref='a;b') + offset(log(n))",
        "derive": "days <- end - start; old = age >= 65",
        "models": "men: Surv(days, status == 1) ~ old if sex == 'm;'",
        "group": "Arm",
    }
    assert sorted(plans.parse(config).columns) == ["age", "arm", "end", "n", "sex", "start", "status", "ward"]


@pytest.mark.parametrize(
    ("config", "cause"),
    [
        ({"include": "sex = 'f'"}, "include cannot be used: .* `==` compares"),
        ({"derive": "a = b + 1; b = age"}, "b is defined twice, or after its use"),
        ({"derive": "old == age"}, "is not written as"),
        ({"derive": "a = cut(age, c(5, 1, 9))"}, "ascending bounds"),
        ({"derive": "a = cut(age, c(1, 5, 9), labels = c('a', 'b'))"}, "only the options breaks and right"),
        ({"derive": "a = cut(age, c(1, 5, 9), right = yes)"}, "right of cut is TRUE or FALSE"),
        ({"models": "y ~ x"}, "is not written as `crude: died ~ drug`"),
        ({"models": "a: y ~ x; a: y ~ z"}, "two models have one name"),
        ({"models": "a, probit: y ~ x"}, "the family is probit"),
        ({"formula": "y ~ x + (1 | site)"}, "not a list of terms"),
        ({"formula": "y ~ ns(x, 3)"}, "is not allowed"),
        ({"formula": "Surv(t, y) ~ late", "family": "", "derive": "late = t > 9"}, "has the time t"),
    ],
)
def test_a_faulty_plan_names_its_setting(config: dict, cause: str) -> None:
    with pytest.raises(NoResult, match=cause):
        plans.parse({"formula": "y ~ x", "family": "gaussian"} | config)


WORDS = [
    "age",
    "class",
    "seen",
    "1",
    "'a'",
    "`",
    "(",
    ")",
    ",",
    "+",
    "-",
    "*",
    "^",
    "==",
    "<",
    "&",
    "|",
    "!",
    "%in%",
    "c(",
    "cut(",
    "ifelse(",
    "log(",
    "first(",
    "C(",
    "=",
    ":",
    ".",
    "[",
    "Inf",
    "TRUE",
    "lambda",
    "9" * 400,
    "\0",
]


@hypothesis.given(
    st.sampled_from(["formula", "include", "derive"]), st.lists(st.sampled_from(WORDS), max_size=9)
)
def test_any_text_is_a_plan_or_gets_a_sentence(key: str, words: list[str]) -> None:
    text = {"formula": "y ~ ", "include": "", "derive": "x = "}[key] + " ".join(words)
    with contextlib.suppress(NoResult, expressions.NoNumbers):
        plan = plans.parse({"formula": "y ~ x", "family": "gaussian", key: text})
        for expression in (
            *plan.criteria,
            *dict(plan.derived).values(),
            *(factor.expression for factor in plan.factors),
        ):
            assert len(expressions.evaluate(expression, TABLE, lambda _: None)) == 3


@pytest.mark.parametrize("name", ["body mass", "dose, mg: a=b; c", "cost if ill"])
def test_a_name_in_backticks_works_in_each_setting(name: str) -> None:
    quoted = f"`{name.title()}`"
    config = {
        "formula": f"y ~ {quoted}",
        "family": "gaussian",
        "models": f"other: y ~ `{name}`",
        "derive": f"{quoted} = {quoted} * 2",
        "table-one": f"y, C({quoted})",
        "labels": f"{quoted}: Mass",
        "gaps": f"-1; {quoted}: 0",
        "values": f"{quoted}: 1=2; y: 3=4",
        **dict.fromkeys(("group", "person", "ignore"), quoted),
    }

    plan, table_settings = plans.parse(config), settings.Settings.of(config, {})

    assert plan.columns == [factor.column for factor in plan.table_one] == ["y", name]
    assert (plan.group, plan.labels, plan.derived[0][0]) == (name, ((name, "Mass"),), name)
    assert (table_settings.person, table_settings.ignore) == (name, (name,))
    assert table_settings.replacements == (("", "-1", ""), (name, "0", ""), (name, "1", "2"), ("y", "3", "4"))
