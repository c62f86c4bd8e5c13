"""No sum of products that the linear template or a study sends is the number of one person in a group."""

from __future__ import annotations

import collections
import datetime as dt
import itertools
from pathlib import Path

import numpy as np
import pytest

from federation.analytics import reading
from federation.analytics.disclosure import lone_values, studies, training
from federation.analytics.settings import Settings
from federation.analytics.training import usage
from federation.analytics.training.schema import Schema

SECRET = 77.25
NUMBERS = ("troponin", "other")
SCHEMA = Schema(
    label="y", classes=["0", "1"], numbers=dict.fromkeys(NUMBERS, (0, 1)), texts={"hiv": ["yes", "no"]}
)


def read(
    directory: Path, lines: list[str], node_config: dict | None = None, **config: object
) -> tuple[reading.Table, Settings]:
    (directory / "a.csv").write_text("\n".join(lines))
    settings = Settings.of(config, node_config or {})
    return reading.read(directory, settings), settings


def to_features(table: reading.Table, _: Schema) -> np.ndarray:
    """Return the numbers with 0 for a missing one, and then their flags, as the template does."""
    values = np.column_stack([table[name].numbers for name in NUMBERS])
    return np.column_stack([np.nan_to_num(values), np.isnan(values), table["hiv"].indices_in(["yes"]) == 0])


def divide(
    directory: Path, rows: list[tuple], node_config: dict | None = None, *, sends_products: bool = True
) -> training.Division:
    """rows: the patient, hiv, troponin, another number and the label. Nobody is held out."""
    lines = ["patient_id,hiv,troponin,other,y", *(",".join(map(str, row)) for row in rows)]
    table, settings = read(directory, lines, node_config, **{"validation-fraction": 0.99})
    return training.divide(table, SCHEMA, settings, 0, to_features, sends_products=sends_products)


def list_patients(group: str, measured: int = 1, visits: int = 1) -> list[tuple]:
    """Return 80 patients. Of the first 20, who form the group, `measured` have troponin, and 40 others."""
    draw, rows = np.random.default_rng(0), []
    for number in range(80):
        is_in_group, mixed = number < 20, number // 2 % 2
        troponin = "" if is_in_group or number % 6 < 2 else draw.integers(40, 120)
        if number < measured:
            troponin = SECRET + number
        hiv = "yes" if (is_in_group if group == "category" else number % 3 == 0) else "no"
        age = draw.integers(20, 90)
        other = {"two numbers": int(is_in_group), "missing": "" if is_in_group else age}.get(group, age)
        label = int(is_in_group) if group == "class" else mixed
        rows += [(f"P{number}", hiv, troponin, other, label)] * visits
    return rows


def find_changes(directory: Path, rows: list[tuple], place: int = 2) -> tuple[list[float], list[float]]:
    """Return the numbers of a column that the edge has taken out, and those that it has put in."""
    features = divide(directory, rows).training.features
    before = collections.Counter(row[place] or 0 for row in rows)
    after = collections.Counter(features[:, place - 2].tolist())
    assert after.total() == len(rows)
    return list((before - after).elements()), list((after - before).elements())


def assert_averaged(changes: tuple[list[float], list[float]], secret: float = SECRET, count: int = 5) -> None:
    removed, added = changes
    assert secret in removed
    assert added == pytest.approx([sum(removed) / count] * count)


@pytest.mark.promise("The linear template hides a number that only one person in a group has")
@pytest.mark.parametrize("visits", [1, 3])
@pytest.mark.parametrize("background", ["", 0, 0.5, 150])
@pytest.mark.parametrize("group", ["category", "two numbers", "missing", "class"])
def test_the_only_exception_in_a_group_is_averaged_with_four_others(
    tmp_path: Path, group: str, background: object, visits: int
) -> None:
    rows = list_measured_patients(group, background) * visits

    removed, added = find_changes(tmp_path, rows)

    assert_averaged((removed, added), count=visits + 4)
    assert removed.count(SECRET) == visits and background not in removed
    assert divide(tmp_path, rows).withheld[1:] == [training.CHANGES_CELLS, 0, 0]


def test_a_lone_value_that_is_the_columns_median_does_not_stay(tmp_path: Path) -> None:
    troponins = [row[2] for row in list_patients("class")[1:] if row[2]]
    median = sum(sorted(troponins)[19:21]) / 2 + 0.125
    assert_averaged(find_changes(tmp_path, list_measured_patients("class", "", median)), median)


def list_two_doses(shared: int) -> list[tuple]:
    """Return 90 patients. A third have each dose, and the first `shared` ones have both."""
    rows = []
    for number in range(90):
        first, second = (40.25 + number) * (number % 3 == 1), (20.5 + number) * (number % 3 == 2)
        if number < shared:
            first, second = SECRET + 100 + number, 61.75 + number
        rows.append((f"P{number}", "yes" if number // 6 % 2 else "no", first, second, number // 3 % 2))
    return rows


def test_the_only_patient_with_two_measurements_has_both_averaged(tmp_path: Path) -> None:
    assert_averaged(find_changes(tmp_path, list_two_doses(shared=1)), SECRET + 100)
    assert_averaged(find_changes(tmp_path, list_two_doses(shared=1), place=3), 61.75)
    assert divide(tmp_path, list_two_doses(shared=2)).withheld[1:] == [0, 0, 0]


def test_a_site_refuses_the_only_patient_with_two_measurements(tmp_path: Path) -> None:
    refusal = judge_study(tmp_path, list_two_doses(shared=1), {})
    assert (refusal.subject, refusal.grouping) == ("other", "troponin")
    assert judge_study(tmp_path, list_two_doses(shared=2), {}) is None


def list_patients_of_one_class() -> list[tuple]:
    """Return the patients, of whom the first and half of those without a troponin are in class 1."""
    return [
        (*row[:4], int(row[2] == SECRET or (row[2] == "" and row[4]))) for row in list_patients("category")
    ]


def test_a_value_next_to_an_averaged_one_is_averaged_too(tmp_path: Path) -> None:
    """The first patient is alone among those with HIV, and in the class only the last has a value too."""
    rows = [*list_patients_of_one_class(), ("P", "no", 91.125, 50, 1)]
    removed, _ = find_changes(tmp_path, rows)
    assert {SECRET, 91.125} <= set(removed)


def test_a_lone_label_and_a_lone_date_are_averaged(tmp_path: Path) -> None:
    """Of 20 patients with HIV, only the first has hours in intensive care, and a date for them."""
    hours = [SECRET, *[0] * 29, *(40.5 + number for number in range(30))]
    days = [dt.date(2020, 1, 1) + dt.timedelta(int(hour)) if hour else "" for hour in hours]
    lines = [f"{'yes' if row < 20 else 'no'},{days[row]},{hours[row]}" for row in range(60)]
    table, settings = read(tmp_path, ["hiv,day,hours", *lines], **{"validation-fraction": 0.99})
    schema = Schema(label="hours", target=(0, 1), dates={"day": (0, 1)}, texts={"hiv": ["yes", "no"]})

    def to_days(side: reading.Table, _: Schema) -> np.ndarray:
        return np.column_stack([np.nan_to_num(schema.numbers_in(side, "day")), side["hiv"].equals("yes")])

    division = training.divide(table, schema, settings, 0, to_days, sends_products=True)

    examples, first_day = division.training, (days[0] - dt.date(1970, 1, 1)).days
    has_hiv = examples.features[:, 1] == 1
    for values, secret in ((examples.targets, SECRET), (examples.features[:, 0], first_day)):
        assert values[has_hiv].sum() != secret
        assert np.count_nonzero(values == values[has_hiv].sum()) >= 5
    assert not (examples.features[:, 0] % 1).any(), "a date gets no time of day"
    assert first_day - 40 < examples.features[has_hiv, 0].sum() < first_day
    assert examples.targets.sum() + division.held_out.targets.sum() == pytest.approx(sum(hours))
    assert "training labels are replaced" in " ".join(usage.describe_withheld(schema, division.withheld))


@pytest.mark.parametrize(
    ("measured", "start"), [(3, "all cells of troponin"), (41, "some cells of troponin")]
)
def test_the_warning_says_whether_the_whole_column_is_hidden(
    tmp_path: Path, measured: int, start: str
) -> None:
    rows = list_patients("category")
    patients = [row[0] for row in rows if row[2]][:measured]
    division = divide(tmp_path, [(*row[:2], row[2] if row[0] in patients else "", *row[3:]) for row in rows])

    _, warning = usage.describe_withheld(SCHEMA, division.withheld)

    assert warning.startswith(start)
    assert division.training.features[:, 0].any() == start.startswith("some")


@pytest.mark.parametrize(
    ("measured", "node_config", "sends_products"),
    [(2, {}, True), (1, {"minimum-persons": 1}, True), (1, {}, False)],
)
def test_other_values_stay(tmp_path: Path, measured: int, node_config: dict, sends_products: bool) -> None:
    rows = list_patients("category", measured)
    division = divide(tmp_path, rows, node_config, sends_products=sends_products)
    assert SECRET in np.vstack([division.training.features, division.held_out.features])
    assert division.withheld[1:] == [0, 0, 0]


@pytest.mark.parametrize("seed", range(20))
def test_no_product_with_a_flag_has_one_value_in_a_sparse_table(tmp_path: Path, seed: int) -> None:
    draw = np.random.default_rng(seed)
    rows = [
        (
            f"P{number}",
            "yes" if draw.random() < 0.2 else "no",
            *(draw.uniform(40, 120) if draw.random() < 0.25 else "" for _ in NUMBERS),
            number % 2,
        )
        for number in range(60)
    ]
    examples = divide(tmp_path, rows).training

    flags = [*examples.features[:, 2:].T.astype(bool), examples.targets == 1]
    for values, flag in itertools.product(examples.features[:, :2].T, flags):
        own_values = without_the_mean(examples, values)
        assert 1 not in (np.count_nonzero(own_values[flag]), np.count_nonzero(own_values[~flag]))


def without_the_mean(examples: training.Examples, values: np.ndarray) -> np.ndarray:
    """Return 0 for a value that five people share, because the hub can subtract it from a sum."""
    keys = examples.persons.keys
    return np.array([value * (len(set(keys[values == value])) < 5) for value in values])


def list_measured_patients(group: str, background: float, secret: float = SECRET) -> list[tuple]:
    """Return the patients, with a background instead of a missing troponin, and a secret for the first."""
    rows = [(*row[:2], background if row[2] == "" else row[2], *row[3:]) for row in list_patients(group)]
    return [(*rows[0][:2], secret, *rows[0][3:]), *rows[1:]]


@pytest.mark.parametrize(("secret", "stays"), [(1, True), (4, True), (5, False), (3.5, False)])
def test_a_sum_like_a_small_count_stays(tmp_path: Path, secret: float, stays: bool) -> None:
    division = divide(tmp_path, list_measured_patients("category", 0, secret))
    assert (secret in division.training.features[:, 0]) == stays


def test_averaging_leaves_no_written_value_with_too_few_people(tmp_path: Path) -> None:
    """Five patients have the value that `values` has written, and the first is alone in the group."""
    rows = list_measured_patients("category", "", secret=999)
    rows[-4:] = [(*row[:2], 999, *row[3:]) for row in rows[-4:]]
    lines = ["patient_id,hiv,troponin,other,y", *(",".join(map(str, row)) for row in rows)]
    config = {"validation-fraction": 0.99, "values": f"troponin: 999={SECRET}"}
    table, settings = read(tmp_path, lines, **config)

    division = training.divide(table, SCHEMA, settings, 0, to_features, sends_products=True)

    assert SECRET not in division.training.features


def test_averaging_leaves_no_value_that_dominates_the_others(tmp_path: Path) -> None:
    """The two extreme values hide each other, until the lone one is averaged."""
    rows = list_measured_patients("category", "", secret=900.5)
    rows[-1] = (*rows[-1][:2], 1900.5, *rows[-1][3:])
    removed, _ = find_changes(tmp_path, rows)
    assert {900.5, 1900.5} <= set(removed)


def draw_sparse_patients(seed: int) -> list[tuple]:
    """Return 60 patients with two visits, of whom a quarter have a troponin above 0, and with a score."""
    draw, rows = np.random.default_rng(seed), []
    for number in range(60):
        hiv, score = "yes" if draw.random() < 0.2 else "no", draw.choice(3, p=[0.7, 0.15, 0.15])
        troponins = draw.uniform(40, 120, 2) * (draw.random() < 0.25)
        rows += [(f"P{number}", hiv, troponin, score, int(number < 12)) for troponin in troponins]
    return rows


def has_product_of_one_person(persons, troponins, factors) -> bool:
    """Whether a sum of troponin times a factor, counted from either end, has only one person's terms."""
    for factor in factors:
        for origin in (min(factor), max(factor)):
            rows = zip(persons, troponins, factor, strict=True)
            if len({person for person, troponin, value in rows if troponin * (value - origin)}) == 1:
                return True
    return False


@pytest.mark.parametrize("seed", range(20))
def test_the_template_changes_a_table_with_zeros_only_if_a_sum_is_one_persons(
    tmp_path: Path, seed: int
) -> None:
    rows = draw_sparse_patients(seed)
    persons, hiv, troponins, scores, labels = zip(*rows, strict=True)
    was_exposed = has_product_of_one_person(persons, troponins, [np.equal(hiv, "yes") * 1, scores, labels])

    division = divide(tmp_path, rows)

    examples = division.training
    troponins, *factors = examples.features.T
    own_troponins = without_the_mean(examples, troponins)
    assert not has_product_of_one_person(examples.persons.keys, own_troponins, [*factors, examples.targets])
    assert division.withheld[1] == was_exposed


def judge_study(directory: Path, rows: list[tuple], node_config: dict) -> studies.Refusal | None:
    """Check `y ~ hiv + other + troponin`."""
    lines = ["patient_id,hiv,troponin,other,y", *(",".join(map(str, row)) for row in rows)]
    table, _ = read(directory, lines, node_config)
    outcome, *numbers = (
        studies.Term(name, [name], table[name].numbers[:, None]) for name in ("y", "other", "troponin")
    )
    codes = table["hiv"].indices_in(["no", "yes"])
    hiv = studies.Term("hiv", ["hiv"], codes[:, None] * 1.0, [codes])
    try:
        studies.Check(table, np.arange(len(table)), {}).check_model(outcome, [hiv, *numbers], [])
    except studies.Refusal as refusal:
        return refusal
    return None


def test_a_site_refuses_exactly_the_models_in_which_a_sum_is_one_persons(tmp_path: Path) -> None:
    verdicts = set()
    for seed in range(20):
        rows = draw_sparse_patients(seed)
        persons, hiv, troponins, scores, labels = zip(*rows, strict=True)
        is_exposed = has_product_of_one_person(persons, troponins, [np.equal(hiv, "yes") * 1, scores, labels])

        refusal = judge_study(tmp_path, rows, {})

        verdicts.add(is_exposed)
        assert (refusal and (refusal.subject, refusal.remedies)) == (
            ("troponin", studies.Remedy.MASKS) if is_exposed else None
        ), seed
        assert judge_study(tmp_path, rows, {"hanse.masked": True}) is None
        assert judge_study(tmp_path, rows, {"minimum-persons": 1}) is None
    assert verdicts == {True, False}


def test_a_site_advises_to_merge_the_level_with_the_only_dose(tmp_path: Path) -> None:
    lines = ["arm,dose,y"]
    for number in range(90):
        dose = SECRET if number == 0 else 0 if number % 3 == 0 else 40.25 + number
        lines.append(f"{'abc'[number % 3]},{dose},{number * 7 % 61}")

    def check(levels: list[str], **config: object) -> None:
        table, _ = read(tmp_path, lines, **config)
        outcome, dose = (studies.Term(name, [name], table[name].numbers[:, None]) for name in ("y", "dose"))
        codes = table["arm"].indices_in(levels)
        arm = studies.Term("arm", ["arm"], np.eye(len(levels))[codes, 1:], [codes])
        studies.Check(table, np.arange(len(table)), {}).check_model(outcome, [arm, dose], [])

    with pytest.raises(studies.Refusal) as refused:
        check(["a", "b", "c"])
    assert (refused.value.subject, refused.value.grouping) == ("dose", "arm")
    assert studies.Remedy.MERGING in refused.value.remedies
    check(["b", "c"], values="arm: a=b")


def list_troponins(directory: Path, rows: list[tuple]) -> list[float]:
    return sorted(divide(directory, rows).training.features[:, 0])


def test_a_value_that_is_alone_in_its_category_and_its_class_is_averaged_once(tmp_path: Path) -> None:
    assert_averaged(find_changes(tmp_path, list_patients_of_one_class()))


def test_a_class_with_a_lone_value_among_too_few_exceptions_is_averaged_with_backgrounds(
    tmp_path: Path,
) -> None:
    """The mean of three exceptions would be that of too few people."""
    exceptions = {0: SECRET, 30: 70.5, 31: 80.5}
    rows = [
        (f"P{number}", "no", exceptions.get(number, 150 * (number >= 50)), number * 7 % 61, int(number < 20))
        for number in range(80)
    ]
    assert_averaged(find_changes(tmp_path, rows))


@pytest.mark.parametrize("level", [0, 4])
def test_a_sum_over_all_but_one_end_of_a_score_hides_its_only_value(tmp_path: Path, level: int) -> None:
    """Everybody else with a troponin has this level, so the product shows the first patient's."""
    rows = [("P", "no", SECRET, abs(level - 1), 0)]
    rows += [(f"A{number}", "no", 0, number % 5, number % 2) for number in range(50)]
    rows += [(f"B{number}", "no", 60.5 + number, level, number % 2) for number in range(30)]
    assert_averaged(find_changes(tmp_path, rows))


def test_two_people_with_one_visit_each_are_not_one_person_with_two(tmp_path: Path) -> None:
    rows = list_patients("category", measured=2)
    rows.append(rows[-1])
    assert {SECRET, SECRET + 1} <= set(list_troponins(tmp_path, rows))


def test_a_column_with_two_values_is_a_category(tmp_path: Path) -> None:
    rows = [(*row[:2], 0 if row[2] == "" else SECRET, *row[3:]) for row in list_patients("category")]
    assert list_troponins(tmp_path, rows).count(SECRET) == 41


def test_a_small_step_below_the_ceiling_of_a_score_stays(tmp_path: Path) -> None:
    assert 148 in list_troponins(tmp_path, list_measured_patients("category", 150, secret=148))


def test_a_site_refuses_the_only_dose_in_a_cell_of_an_interaction(tmp_path: Path) -> None:
    lines = ["arm,sex,dose"]
    for number in range(80):
        dose = SECRET if number == 0 else 0 if number % 4 == 0 else 40.25 + number
        lines.append(f"{'ab'[number % 2]},{'fm'[number // 2 % 2]},{dose}")
    table, _ = read(tmp_path, lines, {"minimum-persons": 2})
    codes = [table["arm"].indices_in(["a", "b"]), table["sex"].indices_in(["f", "m"])]
    dose = studies.Term("dose", ["dose"], table["dose"].numbers[:, None])
    both = studies.Term("arm:sex", ["arm", "sex"], (codes[0] * codes[1])[:, None] * 1.0, codes)
    arm = studies.Term("arm", ["arm"], codes[0][:, None] * 1.0, codes[:1])
    check = studies.Check(table, np.arange(len(table)), {})

    check.check_model(dose, [arm], [])
    with pytest.raises(studies.Refusal) as refused:
        check.check_model(dose, [both, arm], [])
    assert (refused.value.subject, refused.value.grouping) == ("dose", "arm:sex")


def test_zero_is_a_background_also_among_negative_values(tmp_path: Path) -> None:
    rows = [
        (*row[:2], row[2] - 200 * (row[0] > "P5" and row[2] > 0), *row[3:])
        for row in list_measured_patients("category", 0)
    ]
    assert min(row[2] for row in rows) < 0
    assert_averaged(find_changes(tmp_path, rows))


def test_masks_keep_the_only_value_in_a_class(tmp_path: Path) -> None:
    division = divide(tmp_path, list_measured_patients("class", 0, secret=130.25), {"hanse.masked": True})
    assert 130.25 in np.vstack([division.training.features, division.held_out.features])


def test_a_column_whose_values_are_all_lone_keeps_its_lower_and_upper_half(tmp_path: Path) -> None:
    """Each of 12 wards has one patient with a troponin, of 10.5 to 21.5."""
    lines = [f"w{row % 12},{10.5 + row if row < 12 else ''},{row // 12 % 2}" for row in range(120)]
    table, settings = read(tmp_path, ["ward,troponin,y", *lines], **{"validation-fraction": 0.99})
    wards = [f"w{ward}" for ward in range(12)]
    schema = Schema(label="y", classes=["0", "1"], numbers={"troponin": (0, 1)}, texts={"ward": wards})

    def to_troponins(side: reading.Table, _: Schema) -> np.ndarray:
        return np.nan_to_num(side["troponin"].numbers)[:, None]

    examples = training.divide(table, schema, settings, 0, to_troponins, sends_products=True).training

    assert collections.Counter(examples.features[:, 0].tolist()) == {0: 108, 13: 6, 19: 6}


def refuses_falls(directory: Path, counts: list, values: np.ndarray, columns: list[str], **origins) -> bool:
    """Judge a term with these values. The first 30 patients form an arm."""
    lines = [f"{'ab'[row >= 30]},{count},{row * 7 % 61}" for row, count in enumerate(counts)]
    table, _ = read(directory, ["arm,falls,y", *lines])
    codes = table["arm"].indices_in(["a", "b"])
    arm = studies.Term("arm", ["arm"], codes[:, None] * 1.0, [codes])
    outcome = studies.Term("y", ["y"], table["y"].numbers[:, None])
    derived = {
        name: studies.Origin.combine([studies.Origin.of_file(table, column) for column in inputs], [])
        for name, inputs in origins.items()
    }
    check = studies.Check(table, np.arange(len(table)), derived)
    try:
        check.check_model(outcome, [arm, studies.Term("term", columns, values[:, None])], [])
    except studies.Refusal as refusal:
        return refusal.grouping == "arm" or pytest.fail(f"it has another cause: {refusal.reason}")
    return False


def list_falls(first: int, floor: int = 0) -> list[int]:
    return [floor + falls for falls in (first, *[0] * 29, *(number % 9 for number in range(60)))]


@pytest.mark.parametrize("floor", [0, 10])
@pytest.mark.parametrize(("falls", "is_refused"), [(2, False), (7, True)])
def test_a_small_count_stays_one_under_a_logarithm(tmp_path: Path, falls, is_refused, floor) -> None:
    counts = list_falls(falls, floor)
    assert refuses_falls(tmp_path, counts, np.log1p(counts), ["falls"]) == is_refused


def test_a_small_count_times_a_measurement_shows_that_measurement(tmp_path: Path) -> None:
    counts = list_falls(2)
    products = np.array(counts) * np.linspace(70.3, 80, len(counts))
    assert refuses_falls(tmp_path, counts, products, ["falls", "y"])
    assert refuses_falls(tmp_path, counts, products, ["product"], product=["falls", "y"])


def test_an_excess_over_a_threshold_is_no_small_count(tmp_path: Path) -> None:
    """The others in the arm have 0 to 3, which the term does not tell apart."""
    counts = [4, *(number % 4 for number in range(29)), *(number % 9 for number in range(60))]
    assert refuses_falls(tmp_path, counts, np.maximum(np.array(counts) - 3, 0) * 7.5, ["falls"])


def test_a_score_with_five_levels_defines_the_groups_of_both_ends(tmp_path: Path) -> None:
    table, _ = read(tmp_path, ["score", *"1" * 3, *"2345" * 2])
    scores = np.append(table["score"].numbers[:-1], np.nan)
    groups = {"".join(map(str, group * 1)) for group in lone_values.group_by_number(scores, table.persons)}
    assert {"00011111110", "11111101110", "00000000001"} <= groups


def test_a_lone_value_is_found_at_the_start_of_a_long_table(tmp_path: Path) -> None:
    table, _ = read(tmp_path, ["age", *(str(row % 70) for row in range(50_001))])
    values = np.append(SECRET, np.full(50_000, np.nan))
    suspects = lone_values.list_suspects("troponin", values, table.persons)
    ((_, _, rows),) = lone_values.find(suspects, [np.ones(50_001, bool)], table.persons)
    assert np.flatnonzero(rows).tolist() == [0]
