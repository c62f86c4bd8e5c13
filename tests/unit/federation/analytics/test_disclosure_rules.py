"""Each rule of the check of disclosure. tests/conformance/test_disclosure.py judges whole apps."""

import itertools
import json
from pathlib import Path

import hypothesis
import numpy as np
import pytest
from hypothesis import strategies as st
from hypothesis.extra import numpy as arrays

from federation.analytics import histograms, reading
from federation.analytics.disclosure import headers, images, outputs, studies, training
from federation.analytics.disclosure.limits import Limits, Withheld
from federation.analytics.disclosure.persons import Persons, find_pairs
from federation.analytics.settings import Settings
from federation.analytics.training import model_metrics, summaries, usage
from federation.analytics.training.schema import Schema

NOISE = np.random.default_rng(0).normal(size=(60, 3))


def read(
    directory: Path, lines: list[str], node_config: dict | None = None, **config: object
) -> tuple[reading.Table, Settings]:
    (directory / "a.csv").write_text("\n".join(lines))
    settings = Settings.of(config, node_config or {})
    return reading.read(directory, settings), settings


@pytest.mark.parametrize(
    ("keys", "are_enough"),
    [([0, 1, 2, 3, 4], True), ([0, 1, 2, 3] * 9, False), ([0] * 40 + [1, 2, 3, 4], False), ([], False)],
)
def test_the_threshold_counts_persons(keys: list[int], are_enough: bool) -> None:
    assert Persons(np.array(keys, int), 5).are_enough == are_enough


@hypothesis.given(st.lists(st.tuples(st.integers(0, 6), st.integers(0, 6))))
def test_each_pair_of_indices_is_found_once_and_in_order(rows: list[tuple[int, int]]) -> None:
    left, right = np.array(rows, np.intp).reshape(-1, 2).T
    assert list(zip(*find_pairs(left, right), strict=True)) == sorted(set(rows))


@pytest.mark.parametrize(
    ("extremes", "dominant"),
    [([], 0), ([6], 0), ([3000], 1), ([900, -900], 2), ([900] * 4, 4), ([900] * 5, 0)],
)
def test_a_few_extreme_values_are_dominant(extremes: list[float], dominant: int) -> None:
    values = np.append(extremes, NOISE[:, 0])
    assert np.flatnonzero(Persons.one_per_row(len(values), 5).find_dominant(values)).tolist() == [
        *range(dominant)
    ]


@pytest.mark.parametrize(("rows", "visits", "apart"), [(1, 1, 1), (3, 1, 3), (5, 1, 0), (9, 9, 9), (0, 1, 0)])
def test_two_harmless_columns_can_set_persons_apart(rows: int, visits: int, apart: int) -> None:
    matrix = np.column_stack([NOISE, NOISE[:, 0] + 0.01 * (np.arange(60) < rows)])
    persons = Persons(np.maximum(np.arange(60), visits - 1), 5)
    assert not any(persons.find_dominant(column).any() for column in matrix.T)
    assert persons.find_set_apart(matrix).sum() == apart


@hypothesis.given(st.lists(st.tuples(st.integers(0, 11), st.integers(0, 9)), max_size=60))
def test_each_bin_of_a_histogram_has_five_persons_or_none(rows: list[tuple[int, int]]) -> None:
    keys, places = np.array(rows, int).reshape(-1, 2).T
    counts = Persons(keys, 5).count_in_bins(places, 10)
    assert counts.sum() == (len(rows) if len(set(keys)) >= 5 else 0)
    runs = np.split(keys[np.argsort(places, kind="stable")], np.cumsum(counts[counts > 0]))[:-1]
    assert all(len(set(run)) >= 5 for run in runs)


@pytest.mark.promise("No hidden count of Table 1 follows from the printed ones")
@hypothesis.given(
    arrays.arrays(
        int,
        st.tuples(st.integers(2, 5), st.integers(1, 4)),
        elements=st.sampled_from([0, 1, 1, 2, 4, 5, 9, 30, 77]),
    )
)
def test_no_small_count_is_a_combination_of_printed_ones(counts: np.ndarray) -> None:
    counts = np.vstack([counts, np.full(counts.shape[1], 10)])  # so that no group is small itself
    hidden = outputs.find_hidden(counts, outputs.is_small(counts), np.zeros(counts.shape[1], bool))
    cells = np.eye(counts.size).reshape(*counts.shape, -1)
    shown = np.concatenate([cells.sum(axis=1, keepdims=True), cells[:, :-1]], axis=1)
    empty = cells[~np.outer(counts.any(axis=1), counts.any(axis=0))]
    printed = np.vstack([shown[~hidden], shown.sum(axis=0), empty])
    for secret in cells[outputs.is_small(counts)]:
        assert np.linalg.matrix_rank(np.vstack([printed, secret])) > np.linalg.matrix_rank(printed)
    assert hidden.any() == outputs.is_small(counts).any()


def test_two_hidden_ones_do_not_follow_from_their_sum() -> None:
    counts = np.array([[1], [1], [40], [50]])
    hidden = outputs.find_hidden(counts, outputs.is_small(counts), np.zeros(1, bool))
    assert hidden.ravel().tolist() == [True, True, True, False]


def test_a_curve_shows_no_small_count() -> None:
    counts = np.array([[[1, 2, 9, 0, 6], [0, 3, 3, 0, 20]], [[0, 1, 0, 0, 0], [0, 0, 8, 0, 30]]])
    assert outputs.coarsen_curves(counts[:1]).tolist() == [[[0, 0, 12, 0, 6], [0, 0, 6, 0, 20]]]
    assert outputs.coarsen_curves(counts).sum(axis=2).tolist() == [[19, 64]]
    assert outputs.coarsen_curves(counts[1:]) is None


VISITS = [
    "key,ward,y",
    *(f"{min(row, 21)},{'rare' if row > 20 else 'ab'[row % 2]},{row % 2}" for row in range(30)),
]
OWNER = {"hanse.columns": json.dumps({"person": "Key"})}


@pytest.mark.parametrize(
    ("header", "node_config", "config", "leaves"),
    [
        ("key", {}, {}, True),
        ("key", {}, {"person": "key"}, False),
        ("key", {}, {"person": "key", "gaps": "key: 21"}, False),
        ("key", OWNER, {}, False),
        ("Patient-ID", {}, {}, False),
        ("Patientennummer", {}, {}, False),
        ("NHS number", {}, {}, False),
        ("patient_id", {"hanse.columns": json.dumps({"allow": ["patient_id", "ward", "y"]})}, {}, False),
        ("subject", {"hanse.columns": json.dumps({"allow": ["subject", "ward", "y"]})}, {}, True),
        ("key", OWNER | {"hanse.private": True}, {}, True),
        ("key", {"minimum-persons": 10}, {}, False),
    ],
)
def test_nine_visits_are_one_person_whoever_says_so(tmp_path, header, node_config, config, leaves) -> None:
    table, settings = read(tmp_path, [VISITS[0].replace("key", header), *VISITS[1:]], node_config, **config)
    assert ("rare" in summaries.summarize(table, settings).columns["ward"].categories) == leaves


def test_a_comparison_counts_persons_and_skips_what_the_owner_keeps(tmp_path: Path) -> None:
    rows = [f"{min(row, 30)},{90 if row >= 30 else 50},{row}" for row in range(45)]
    (path := tmp_path / "a.csv").write_text("\n".join(["key,age,weight", *rows]))
    by_rows, by_persons = (
        histograms.count([path], {}, limits)["columns"]
        for limits in (Limits(), Limits(person="key", denied=frozenset({"weight"})))
    )
    assert [[rows for *_, rows in counts["age"] if rows] for counts in (by_rows, by_persons)] == [
        [30, 15],
        [45],
    ]
    assert list(by_persons) == ["age"]


def test_the_owners_person_must_exist_and_a_limit_must_be_a_number(tmp_path: Path) -> None:
    owner = {"hanse.columns": json.dumps({"person": "key", "allow": ["y"]})}
    with pytest.raises(Withheld, match="no table has the column key, which spec"):
        read(tmp_path, [VISITS[0].replace("key", "other"), *VISITS[1:]], owner)
    with pytest.raises(Withheld, match="minimum-persons in the dataset's nodeConfig is not a number"):
        read(tmp_path, VISITS, {"minimum-persons": "ten"})


def test_names_that_the_hub_merges_are_still_no_category(tmp_path: Path) -> None:
    lines = ["alias,age,y", *(f"p{chr(97 + row)},{row},{row % 2}" for row in range(24))]
    merged = "alias: " + ", ".join(f"p{chr(97 + row)}={'ab'[row < 6]}" for row in range(24))
    assert not summaries.summarize(*read(tmp_path, lines, values=merged)).columns["alias"].categories
    allowed = {"hanse.columns": json.dumps({"allow": ["alias", "y"]})}
    assert summaries.summarize(*read(tmp_path, lines, allowed, values=merged)).columns[
        "alias"
    ].categories == {"a": 18, "b": 6}


@pytest.mark.parametrize(
    ("unit", "leaves"),
    [
        ("mmol/l", True),
        ("kg/m²", True),
        ("10^9/L", True),
        ("°C", True),
        ("%", True),
        ("cmH2O", True),
        ("refused", False),
        ("Meier", False),
        ("0791234567", False),
    ],
)
def test_only_a_known_unit_leaves(unit: str, leaves: bool) -> None:
    assert (headers.release_unit(unit, Limits()) == unit) == leaves


@pytest.mark.parametrize("header", ["age,treated", "country,region,code,2019,2020"])
def test_an_odd_header_is_still_confirmed(tmp_path: Path, header: str) -> None:
    rows = (
        f"{row},{'un' * (row % 2)}treated" if "age" in header else f"c{row},r{row % 2},k{row},{row},{row}"
        for row in range(20)
    )
    assert list(read(tmp_path, [header, *rows])[0].columns) == header.split(",")


@pytest.mark.parametrize("columns", [{"person": "key"}, {"allow": ["y"]}])
def test_a_row_of_rare_words_is_no_header_if_it_lacks_the_owners_columns(tmp_path, columns: dict) -> None:
    lines = ["Anna Meier,lupus,Zug", *(f"p{chr(97 + row)},flu,Bern" for row in range(20))]
    with pytest.raises(Withheld, match=r"none of the columns that spec\.columns"):
        read(tmp_path, lines, {"hanse.columns": json.dumps(columns)}, label="y")


def test_an_ambiguous_number_does_not_name_a_column_that_the_owner_keeps(tmp_path: Path) -> None:
    lines = ["y\tAnna Meier", *(f"{row % 2}\t1,250" for row in range(20))]
    with pytest.raises(ValueError, match="column anna meier: a number such as"):
        read(tmp_path, lines, label="y")
    table, _ = read(tmp_path, lines, {"hanse.columns": json.dumps({"allow": ["y"]})}, label="y")
    assert len(table) == 20


def test_an_edge_replaces_rare_cells_says_so_and_holds_out_five_persons(tmp_path: Path) -> None:
    ages = [3000, "", 50.001, *range(40, 77)]
    lines = [
        "age,ward,y",
        *(f"{age},{'c' if row == 5 else 'ab'[row % 2]},{row // 2 % 2}" for row, age in enumerate(ages)),
    ]
    table, settings = read(tmp_path, lines, values="age: 50.001=50.002", **{"validation-fraction": 0.03})
    schema = Schema(label="y", classes=["0", "1"], numbers={"age": (0, 1)}, texts={"ward": ["a", "b", "c"]})

    def to_features(side: reading.Table, _: Schema) -> np.ndarray:
        return np.column_stack([side["age"].numbers, side["ward"].indices_in(["a", "b", "c"])])

    division = training.divide(table, schema, settings, 0, to_features, sends_products=True)

    features = np.vstack([division.training.features, division.held_out.features])
    assert (len(features), len(division.held_out.targets), division.withheld) == (40, 5, [0, 1, 1])
    assert set(features[:, 0]) == set(range(40, 77))
    assert set(features[:, 1]) == {0, 1}


def divide_patients(
    directory: Path,
    labels: list,
    node_config: dict,
    *,
    sends_products: bool = True,
    seed: int = 0,
    values: str = "",
) -> training.Division:
    lines = ["age,y", *(f"{30 + row * 7 % 53},{label}" for row, label in enumerate(labels))]
    table, settings = read(directory, lines, node_config, values=values)
    task = {"classes": ["no", "yes"]} if isinstance(labels[0], str) else {"target": (0, 1)}
    schema = Schema(label="y", numbers={"age": (0, 1)}, **task)
    return training.divide(
        table,
        schema,
        settings,
        seed,
        lambda side, _: side["age"].numbers[:, None],
        sends_products=sends_products,
    )


@pytest.mark.promise("An edge never chooses rows by their label: it uses all of them, or stays out")
@pytest.mark.parametrize(
    ("labels", "cause"),
    [
        (["yes"] * 4 + ["no"] * 96, training.Cause.RARE_CLASS),
        (["maybe"] + ["yes", "no"] * 50, training.Cause.UNNAMED_CLASS),
        ([9000, *range(99)], training.Cause.EXTREME_LABEL),
    ],
)
def test_an_edge_with_a_rare_label_stays_out_as_a_whole(tmp_path, labels: list, cause) -> None:
    division = divide_patients(tmp_path, labels, {})
    assert (len(division.training.targets), len(division.held_out.targets)) == (0, 0)
    assert division.withheld == [training.STAYS_OUT, cause]

    step = usage.explain_absence([cause], edge_count=3)
    node_config = {
        "hanse.masked": "--masks" in step,
        "minimum-persons": 1 if "minimumPersons: 1" in step else 5,
    }
    division = divide_patients(
        tmp_path, labels, node_config, values="y: maybe=no" if "`values`" in step else ""
    )
    assert len(division.training.targets) + len(division.held_out.targets) == len(labels)


@pytest.mark.parametrize(
    ("node_config", "sends_products"),
    [({"hanse.masked": True}, True), ({"minimum-persons": 1}, True), ({}, False)],
)
def test_a_rare_class_is_kept_where_its_sums_do_not_leave(tmp_path, node_config, sends_products) -> None:
    division = divide_patients(
        tmp_path, ["yes"] * 4 + ["no"] * 96, node_config, sends_products=sends_products
    )
    targets = np.append(division.training.targets, division.held_out.targets)
    assert np.bincount(targets).tolist() == [96, 4]


@pytest.mark.parametrize("seed", range(8))
def test_a_class_of_five_persons_is_trained_with_its_true_share(tmp_path: Path, seed: int) -> None:
    division = divide_patients(tmp_path, ["yes"] * 5 + ["no"] * 35, {}, seed=seed)
    assert np.bincount(division.training.targets).tolist() == [35, 5]
    assert division.withheld == [training.HOLDS_OUT_NOBODY, 0]


def test_a_folder_of_few_persons_is_no_class() -> None:
    classes, is_training = ["cat"] * 16 + ["meier"] * 8, np.arange(24) >= 3
    folders = [*map(str, range(16)), *"ab" * 4]
    kept = (
        images.choose(classes, folders, is_training, limits) for limits in (Limits(), Limits(person="folder"))
    )
    assert [[name for name, _ in itertools.groupby(np.array(classes)[rows])] for rows in kept] == [
        ["cat", "meier"],
        ["cat"],
    ]
    assert not images.choose(classes, folders, is_training, Limits())[:3].any()


def test_the_images_of_a_rare_class_are_kept_without_its_name() -> None:
    classes, folders = ["cat"] * 16 + ["lynx"] * 3, [*map(str, range(19))]
    assert images.choose(classes, folders, np.ones(19, bool), Limits(), keeps_rare_classes=True).all()
    assert images.list_rare_classes(classes, folders, Limits()) == {"lynx"}


@pytest.mark.parametrize(("header", "persons"), [("patient_id", 9), ("Surname", 4), ("betreute", 25)])
def test_visits_are_found_at_a_small_site_and_under_an_unknown_name(
    tmp_path, header: str, persons: int
) -> None:
    rows = [
        f"N{chr(97 + person)},{40 + person},{visit % 2}" for person in range(persons) for visit in range(6)
    ]
    table, _ = read(tmp_path, [f"{header},age,y", *rows])
    assert table.persons.count == persons
    assert not table.count_common(header.lower())


@pytest.mark.parametrize(("rows_of_an_id", "expected"), [(12, ("id", 20)), (1, ("visit", 12))])
def test_a_text_that_determines_the_age_is_no_person_if_it_crosses_an_id(
    tmp_path: Path, rows_of_an_id: int, expected: tuple[str, int]
) -> None:
    rows = (f"{row // rows_of_an_id},Month {row % 12},{row % 12},{row % 2}" for row in range(240))
    table, _ = read(tmp_path, ["id,visit,age,y", *rows])
    assert (table.person, table.persons.count) == expected


def test_a_text_that_determines_the_age_is_the_person_if_it_joins_an_id(tmp_path: Path) -> None:
    rows = (f"{row // 2},N{chr(97 + row // 10)},{40 + row // 10},{row % 2}" for row in range(200))
    table, _ = read(tmp_path, ["record_id,betreute,age,y", *rows])
    assert (table.person, table.persons.count) == ("betreute", 20)


def test_the_hubs_person_counts_if_it_joins_the_guessed_ones(tmp_path: Path) -> None:
    lines = ["patient_id,who,day,y", *(f"{row // 2},{row // 10},{row % 7},{row % 2}" for row in range(100))]
    assert [read(tmp_path, lines, person=name)[0].persons.count for name in ("who", "day")] == [10, 50]


def test_joined_scores_do_not_separate_the_classes() -> None:
    schema, draw, aucs = Schema(label="y", classes=["0", "1"]), np.random.default_rng(0), []
    for _ in range(100):
        targets, chances = np.arange(16) % 2, draw.uniform(0.3, 0.7, 16)
        examples = training.Examples(np.zeros((16, 1)), targets, Persons.one_per_row(16, 5))
        counts = examples.count_scores(np.column_stack([1 - chances, chances]), schema)
        assert counts.sum(axis=0)[counts.any(axis=0)].min() >= 5
        aucs.append(model_metrics.of_histograms(counts, schema, 1)["auc"])
    assert np.std(aucs) < 0.16  # the exact AUC of a coin has 0.15


@pytest.mark.parametrize("seed", range(30))
def test_a_subgroup_may_not_lack_a_few_of_a_levels_events(seed: int) -> None:
    draw = np.random.default_rng(seed)
    matrix, outcome = draw.integers(0, 2, (200, 4)), draw.integers(0, 2, 200)
    sets = studies.RowSets(Persons.one_per_row(200, 5))
    sets.add(sets.of_model(matrix, outcome, np.ones(200, bool)))
    sets.add_outcome(outcome)
    is_chosen, lacking = matrix[:, 0] == seed % 2, draw.permutation([seed % 5 + 1, 10])
    for value, count in enumerate(lacking):
        is_chosen[np.flatnonzero(is_chosen & (outcome == value))[:count]] = False

    subgroup = sets.of_model(matrix[is_chosen, :0], outcome[is_chosen], is_chosen)

    assert sets.find_exposed(subgroup).any() == (lacking.min() < 5)


@hypothesis.given(st.lists(st.integers(0, 30), min_size=12, max_size=60), st.integers(1, 12))
def test_joined_intervals_move_fewer_persons_than_the_limit(times: list[int], limit: int) -> None:
    counts = Persons.one_per_row(len(times), limit).count_in_intervals(np.array(times), 31)
    assert counts[counts > 0].min() >= limit
    assert np.abs(np.cumsum(counts - np.bincount(times, minlength=31))).max() < limit


@pytest.mark.parametrize(
    ("losses", "warns"), [([0.9, 0.5, 0.45], True), ([0.9, 0.5, 0.499], False), ([], False)]
)
def test_a_loss_that_still_falls_gets_a_warning(losses: list[float], warns: bool) -> None:
    use = {"warnings": []}
    usage.warn_of_falling_loss(use, losses)
    assert ("Raise num-server-rounds" in "".join(use["warnings"])) == warns
