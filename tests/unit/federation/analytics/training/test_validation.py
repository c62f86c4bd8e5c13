"""The settings time, threshold and folds: which rows are held out, what is refused, and what leaves."""

from __future__ import annotations

import datetime as dt
import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from federation.analytics import reading
from federation.analytics.disclosure import training
from federation.analytics.disclosure.limits import Withheld
from federation.analytics.reader.table_formats import Unreadable
from federation.analytics.settings import Settings
from federation.analytics.training import (
    model_metrics,
    profiling,
    records,
    schema_inference,
    summaries,
    usage,
    validation,
)
from federation.analytics.training.schema import Schema
from federation.apps import owner_settings
from federation.apps.errors import NoResult
from federation.models import app_metrics
from tests.fakes import template_app

app = template_app.app

NO_LIMITS = {"minimum-persons": 1}
BY_ROW = Schema(label="y", target=(0, 1), numbers={"row": (0, 1)})
"""A model whose only input is the number of the row, which shows where each row has gone."""


def hours(count: int) -> list[str]:
    return [str(dt.datetime.fromisoformat("2026-03-02") + dt.timedelta(hours=hour)) for hour in range(count)]


def write(directory: Path, **columns: Iterable[object]) -> Path:
    """Write these columns. Unless it is given, the label `y` has numbers."""
    lists = {name: list(values) for name, values in columns.items()}
    count = len(next(iter(lists.values())))
    lists = {"row": list(range(count)), **lists}
    lists["y"] = lists.pop("y", [row * 7 % 61 + 0.5 for row in range(count)])
    lines = [",".join(map(str, row)) for row in zip(*lists.values(), strict=True)]
    directory.mkdir(exist_ok=True)
    (directory / "a.csv").write_text("\n".join([",".join(lists), *lines]))
    return directory


def divide(
    directory: Path,
    config: dict,
    owner: dict | None = None,
    schema: Schema = BY_ROW,
    *,
    is_linear: bool = False,
) -> training.Division:
    settings = validation.read_settings(config, owner or {})
    table = reading.read(directory, settings)
    return training.divide(
        table, schema, settings, 0, lambda rows, _: rows["row"].numbers[:, None], sends_products=is_linear
    )


def rows_of(examples: training.Examples) -> list[int]:
    return sorted(examples.features[:, 0].astype(int).tolist())


def describe(directory: Path, config: dict) -> tuple[str, Schema, dict]:
    """Return what the edge sends before the first round, and the schema and data-use.json that follow."""
    settings = validation.read_settings(config, {})
    sent = profiling.answer(reading.read(directory, settings), settings)["summary"]["json"]
    by_edge = {"mill": summaries.JSON.validate_json(sent)}
    profile = profiling.Profile(schema_inference.infer(by_edge, settings), by_edge)
    return sent, profile.inferred.schema, usage.document(profile, profile.inferred.schema, settings)


# ---- time ----


@pytest.mark.promise("With time, an edge holds out its latest rows")
def test_the_latest_rows_are_held_out_in_any_order_of_the_file(tmp_path: Path) -> None:
    order = np.random.default_rng(0).permutation(103)
    division = divide(write(tmp_path, stamp=np.array(hours(103))[order]), {"time": "Stamp"})
    assert sorted(order[rows_of(division.held_out)]) == list(range(82, 103))  # 21, as in train_test_split
    assert sorted(order[rows_of(division.training)]) == list(range(82))
    assert division.withheld == [0, 0]


def test_without_the_line_for_time_rows_of_any_age_are_held_out(tmp_path: Path) -> None:
    division = divide(write(tmp_path, stamp=hours(103)), {"time": ""})  # the templates' default
    assert min(rows_of(division.held_out)) < 50 and max(rows_of(division.training)) > 90


def test_the_repeated_hour_in_autumn_is_ordered_by_its_offset(tmp_path: Path) -> None:
    stamps = [f"26/10/2025 02:{minute}+0{offset}:00" for offset in (2, 1) for minute in range(10, 60, 10)]
    config = {"time": "stamp", "validation-fraction": 0.5}
    assert rows_of(divide(write(tmp_path, stamp=stamps), config).held_out) == [5, 6, 7, 8, 9]


@pytest.mark.parametrize(
    ("stamps", "first_held_out"),
    [
        ([1] * 30 + [2] * 30 + [3] * 10, 30),
        ([1] * 95 + [2] * 5, 95),
        ([0] + [1] * 60 + [2] * 5, 1),
        ([1] * 90 + [2] + [3] * 9, 90),
    ],
)
def test_rows_with_equal_times_stay_together(tmp_path: Path, stamps: list[int], first_held_out: int) -> None:
    division = divide(write(tmp_path, cycle=stamps), {"time": "cycle"}, NO_LIMITS)
    assert rows_of(division.held_out) == list(range(first_held_out, len(stamps)))


def test_people_are_ordered_by_their_first_time(tmp_path: Path) -> None:
    """The first pumps run longest, so they have the latest rows. The last row has no pump."""
    pumps = [*range(9), *range(9), ""]
    write(tmp_path, pump=pumps, day=[*range(9), *range(100, 91, -1), 50])
    division = divide(tmp_path, {"time": "day", "person": "pump"}, NO_LIMITS)
    assert rows_of(division.held_out) == [7, 8, 16, 17, 18]
    assert len(set(division.clusters)) == 3


def test_without_a_later_row_the_edge_refuses(tmp_path: Path) -> None:
    for step in (divide, describe):
        with pytest.raises(Withheld, match="all have the same time"):
            step(write(tmp_path, day=[4] * 40), {"time": "day"})


@pytest.mark.parametrize("latecomers", [0, 1])
def test_if_people_begin_together_the_latest_rows_are_held_out(tmp_path: Path, latecomers: int) -> None:
    pumps, days = [*range(10)] * 5 + [99] * latecomers, [*np.repeat(range(5), 10), *[4] * latecomers]
    config = {"time": "day", "person": "pump"}
    schema = BY_ROW.with_split(validation.read_settings(config, {}))
    division = divide(write(tmp_path, pump=pumps, day=days), config, schema=schema)
    assert rows_of(division.held_out) == list(range(40, 50 + latecomers))


def test_people_who_begin_together_and_repeat_their_label_are_held_out_whole_once_time_is_removed(
    tmp_path: Path,
) -> None:
    pumps = [*range(100)] * 5
    write(tmp_path, pump=pumps, day=np.repeat(range(5), 100), y=[pump * 7 % 61 + 0.5 for pump in pumps])

    def divide_with(**config: str) -> training.Division:
        return divide(tmp_path, config, schema=BY_ROW.with_split(validation.read_settings(config, {})))

    with pytest.raises(Withheld, match=r"each repeats one label.*`time: none`"):
        divide_with(time="day", person="pump")
    division = divide_with(person="pump", time="none")
    held_out = {row % 100 for row in rows_of(division.held_out)}
    assert held_out
    assert held_out.isdisjoint(row % 100 for row in rows_of(division.training))


def test_a_model_without_a_recorded_split_still_refuses_people_who_begin_together(tmp_path: Path) -> None:
    write(tmp_path, pump=[*range(10)] * 4, day=np.repeat(range(4), 10))
    with pytest.raises(Withheld, match="begin at the same time"):
        divide(tmp_path, {"time": "day", "person": "pump"})


@pytest.mark.promise("The owner's limits hold on both sides of a split by time")
@pytest.mark.parametrize(
    ("patients", "held_out"),
    [
        (range(10), range(5, 10)),  # two rows are too few, and five remain to train on
        (range(9), ()),
        ([*range(20), *range(5)], range(20, 25)),  # the first patients have come back
        ([*range(150), *[150] * 50], ()),  # nearly all of the held-out rows would be one patient's
        ([0] * 95 + [*range(1, 31)], ()),  # and here of the training rows, although they have five
        ([*range(20), *[20] * 5], range(16, 25)),  # the latest fifth is one patient
        ([0] * 20 + [1, 2, 3, 4, 5], ()),  # the training rows would be one patient
    ],
)
def test_both_sides_have_enough_people(
    tmp_path: Path, patients: Iterable[int], held_out: Iterable[int]
) -> None:
    count = len(patients := list(patients))
    owner = {owner_settings.COLUMNS: '{"person": "who"}'}
    write(tmp_path, who=patients, day=range(count), y=(["a", "b"] * count)[:count])
    schema = Schema(label="y", classes=["a", "b"])
    division = divide(tmp_path, {"time": "day"}, owner, schema)
    assert rows_of(division.held_out) == list(held_out)
    assert len(division.training.targets) == count - len(list(held_out))
    assert division.withheld == [0 if held_out else training.HOLDS_OUT_NOBODY]


@pytest.mark.promise("An edge refuses the label, the person or a denied column as the time")
@pytest.mark.parametrize(
    ("config", "columns", "cause"),
    [
        ({"time": "y"}, {}, "it is the label"),
        ({"time": "day", "label": "day"}, {}, "it is the label"),
        ({"time": "day", "person": "day"}, {}, "identifies the persons"),
        ({"time": "day"}, {"person": "Day"}, "identifies the persons"),
        ({"time": "patient_id"}, {}, "identifies the persons"),
        ({"time": "day"}, {"deny": ["day"]}, "does not let templates use"),
        ({"time": "day"}, {"allow": ["row", "y"]}, "does not let templates use"),
        ({"time": "secret"}, {"allow": ["row", "y"]}, "does not let templates use"),
        ({"time": "typo"}, {}, "no table has that column"),
    ],
)
def test_an_edge_refuses_some_columns_as_the_time(
    tmp_path: Path, config: dict, columns: dict, cause: str
) -> None:
    write(tmp_path, day=range(40), patient_id=[*range(20)] * 2)
    with pytest.raises(Withheld, match=cause):
        divide(tmp_path, config, {owner_settings.COLUMNS: json.dumps(columns)})


@pytest.mark.parametrize(
    ("stamps", "cause"), [(["soon"], "none of its cells can be read"), ([7, "2026-01-05"], "both")]
)
def test_a_column_that_has_no_order_is_refused(tmp_path: Path, stamps: list, cause: str) -> None:
    with pytest.raises(Unreadable, match=cause):
        divide(write(tmp_path, stamp=stamps * 20), {"time": "stamp"})


def test_rows_without_a_time_are_on_neither_side_and_are_reported(tmp_path: Path) -> None:
    write(tmp_path, stamp=["", "broken", -999] * 2 + hours(50))
    (tmp_path / "b.csv").write_text("row,y\n99,1.5\n")
    config = {"time": "stamp", "gaps": "stamp: -999"}

    division, (_, _, use) = divide(tmp_path, config), describe(tmp_path, config)

    assert rows_of(division.training) + rows_of(division.held_out) == list(range(6, 56))
    assert sorted(group["reason"] for group in use["files"]) == [
        "6 rows have no time in stamp, and are not used",
        "fewer than 5 rows have no time in stamp, and are not used",
    ]
    assert "rows without a time are left out" in " ".join(usage.describe_withheld(BY_ROW, division.withheld))


@pytest.mark.promise("An edge's cut-off time never leaves")
@pytest.mark.parametrize("stamps", [hours(200), list(range(1000, 1200))])
def test_nothing_that_leaves_depends_on_when_the_series_began(tmp_path: Path, stamps: list) -> None:
    earlier, later = (
        write(tmp_path / name, stamp=part, heat=[1.5, 2.5] * 50)
        for name, part in (("a", stamps[:100]), ("b", stamps[100:]))
    )
    assert describe(earlier, {"time": "stamp"}) == describe(later, {"time": "stamp"})


def test_what_is_assumed_about_the_times_is_reported(tmp_path: Path) -> None:
    use = describe(write(tmp_path, stamp=[f"{day}/03/2026" for day in range(1, 31)]), {"time": "stamp"})[2]
    assert use["columns"][0]["reason"].endswith("without the trend; dates are read with the day first")


def test_the_time_keeps_its_cycles_and_loses_its_trend(tmp_path: Path, app: Any) -> None:
    _, schema, use = describe(write(tmp_path, stamp=hours(400)), {"time": "stamp", "ignore": "row"})
    features = app.features.matrix(reading.read(tmp_path, Settings()), schema)
    assert (schema.inputs, use["warnings"]) == (["stamp"], [])
    np.testing.assert_allclose(features[:168], features[168:336], atol=1e-9)  # a week later
    assert len(np.unique(features.round(6), axis=0)) == 168

    weights = {"coef": np.arange(4.0)[None], "intercept": np.zeros(1)}
    predictor = app.serve.load(records.pack(weights, schema))
    first, second = predictor({"stamp": np.array(["2026-03-02 05:00", "20310303T050000Z"])})["y"]  # Mondays
    assert first == pytest.approx(second)
    with pytest.raises(ValueError, match="stamp needs a date"):
        predictor({"stamp": np.array(["noon"])})


@pytest.mark.parametrize(("stamps", "config"), [(range(60), {}), (hours(60), {"ignore": "stamp"})])
def test_numbers_and_ignored_times_only_order_the_rows(tmp_path: Path, stamps: list, config: dict) -> None:
    _, schema, _ = describe(write(tmp_path, stamp=stamps, heat=[1.5, 2.5] * 30), {"time": "stamp", **config})
    assert schema.inputs == ["heat"]


def test_a_columns_file_loses_the_trend_and_a_stored_model_is_refused(tmp_path: Path) -> None:
    with_trend = Schema(label="y", target=(0, 1), dates={"stamp": (9, 2)})
    (tmp_path / "columns.json").write_text(with_trend.to_json())
    settings = validation.read_settings({"time": "stamp"}, {})

    schema = profiling.ask(None, settings, tmp_path / "columns.json").inferred.schema

    assert (schema.dates, schema.cycles) == ({}, ["stamp"])
    with pytest.raises(NoResult, match="which has the trend of stamp"):
        profiling.check(with_trend, settings, "the model")
    with pytest.raises(NoResult, match="which has only the cycles of stamp"):
        profiling.check(schema, Settings(), "the model")
    with pytest.raises(Withheld, match="uses the trend"):
        divide(write(tmp_path / "data", stamp=hours(50)), {"time": "stamp"}, schema=with_trend)


@pytest.mark.parametrize("config", [{}, {"folds": 5}])
def test_dates_that_are_held_out_at_random_get_a_warning(tmp_path: Path, config: dict) -> None:
    (warning,) = describe(write(tmp_path, taken=hours(60)), config)[2]["warnings"]
    assert "held out at random" in warning and "`hanse new --time taken`" in warning


def measure(division: training.Division) -> dict:
    return validation.measure(np.zeros(len(division.held_out.targets)), division, BY_ROW, None)


def test_sums_for_intervals_are_by_block_and_blocks_are_not_people(tmp_path: Path) -> None:
    errors = np.random.default_rng(1).uniform(1, 9, 500).round(2)
    metrics = measure(divide(write(tmp_path, day=range(500), y=errors), {"time": "day"}))
    block_sums = (errors[400:] - errors[400:].mean()).reshape(10, 10).sum(axis=1)
    assert (metrics[app_metrics.BLOCKS], metrics[app_metrics.PERSONS]) == (10, 100)
    assert metrics[f"{app_metrics.SQUARES}mae"] == pytest.approx(np.sum(block_sums**2))


@pytest.mark.parametrize(
    ("days", "blocks"), [(range(245), 1), (range(250), 10), (np.repeat(range(15), 40), 3)]
)
def test_few_rows_or_times_make_few_blocks(tmp_path: Path, days: list, blocks: int) -> None:
    assert measure(divide(write(tmp_path, day=days), {"time": "day"}))[app_metrics.BLOCKS] == blocks


def test_many_blocks_do_not_release_the_errors_of_few_people() -> None:
    examples = training.Examples(np.zeros((60, 0)), np.arange(60.0), None)
    metrics = measure(training.Division(examples, examples, np.arange(60) % 4, [], blocks=np.arange(60) // 6))
    assert (metrics[app_metrics.BLOCKS], metrics[f"{app_metrics.SQUARES}mae"]) == (0, 0)


def test_r2_compares_with_the_mean_of_the_held_out_rows() -> None:
    """The labels are far above the model's mean of 0, so a model that only knows their level has no skill."""
    by_edge = []
    for labels in ([9.0, 11.0], [10.0, 12.0, 14.0, 16.0]):
        examples = training.Examples(np.zeros((len(labels), 0)), np.array(labels), None)
        division = training.Division(examples, examples, np.arange(len(labels)), [])
        by_edge.append(validation.measure(np.full(len(labels), 12.0), division, BY_ROW, None))
    assert [metrics["r2"] for metrics in by_edge] == pytest.approx([-4, -0.2])
    assert model_metrics.pooled(by_edge, BY_ROW, 0.2)["r2"] == pytest.approx(0, abs=1e-12)
    del by_edge[0][model_metrics.LABEL_MEAN]
    assert "r2" not in model_metrics.pooled(by_edge, BY_ROW, 0.2)


# ---- folds ----


@pytest.mark.promise("Each row is held out in exactly one fold")
def test_the_folds_divide_the_rows_and_keep_people_whole(tmp_path: Path) -> None:
    write(tmp_path, pump=[*range(150)] * 2)
    divisions = [divide(tmp_path, {"folds": 5, "fold": fold, "person": "pump"}) for fold in range(5)]
    held_out = [rows_of(division.held_out) for division in divisions]
    assert sorted(row for rows in held_out for row in rows) == list(range(300))
    for division, rows in zip(divisions, held_out, strict=True):
        assert 30 < len(rows) < 90 and len({row % 150 for row in rows}) == len(rows) / 2
        assert sorted(rows + rows_of(division.training)) == list(range(300))
    assert held_out[0] == rows_of(divide(tmp_path, {"person": "pump"}).held_out)


@pytest.mark.promise("A small fold is never topped up, and cannot be computed from the others")
def test_one_small_fold_means_that_no_fold_is_held_out(tmp_path: Path) -> None:
    write(tmp_path, heat=range(28))
    configs = [{"folds": 5, "fold": fold} for fold in range(5)]
    sizes = [len(divide(tmp_path, config, NO_LIMITS).held_out.targets) for config in configs]
    assert 0 < min(sizes) < 5 < max(sizes)
    for division in (divide(tmp_path, config) for config in configs):
        assert (len(division.training.targets), len(division.held_out.targets)) == (28, 0)
        assert division.withheld[0] == training.HAS_SMALL_FOLD
        assert "one fold has too few persons" in next(usage.describe_withheld(BY_ROW, division.withheld))


@pytest.mark.parametrize(
    ("is_linear", "is_masked", "holds_out"), [(True, False, False), (True, True, True), (False, False, True)]
)
def test_a_class_that_is_rare_in_a_fold_matters_only_if_its_sums_leave(
    tmp_path: Path, is_linear: bool, is_masked: bool, holds_out: bool
) -> None:
    write(tmp_path, y=["ok" if row % 20 else "broken" for row in range(300)])
    schema = Schema(label="y", classes=["broken", "ok"], numbers={"row": (0, 1)})
    division = divide(tmp_path, {"folds": 5}, {owner_settings.MASKED: is_masked}, schema, is_linear=is_linear)
    assert bool(len(division.held_out.targets)) == holds_out


# ---- threshold ----

CLASSES = Schema(label="y", classes=["broken", "ok"], shares=[0.1, 0.9], numbers={"row": (0, 1)})


@pytest.mark.promise("A threshold applies alike to the metrics and the predictor")
def test_metrics_and_predictor_use_the_same_threshold(app: Any) -> None:
    schema = validation.apply_threshold(CLASSES, validation.read_settings({"threshold": 0.25}, {}))
    risks, targets = np.array([0.1, 0.2, 0.26, 0.4, 0.9]), np.array([1, 0, 1, 0, 0])
    examples = training.Examples(np.zeros((5, 0)), targets, None)
    weights = {"coef": np.array([[-1.0, 0]]), "intercept": np.zeros(1)}

    metrics = validation.measure(
        np.c_[risks, 1 - risks], training.Division(examples, examples, np.arange(5), []), schema, None
    )
    answer = app.serve.load(records.pack(weights, schema))({"row": np.log(risks / (1 - risks))})

    assert answer["y"].tolist() == ["ok", "ok", "broken", "broken", "broken"]
    assert answer["probability"] == pytest.approx([0.9, 0.8, 0.26, 0.4, 0.9])
    assert (metrics["confusion/broken/broken"], metrics["confusion/ok/broken"], metrics["accuracy"]) == (
        2,
        1,
        0.6,
    )
    assert schema.choose_classes(np.array([[0.25, 0.75]])).tolist() == [0]


def test_a_threshold_follows_the_positive_class_and_ends_with_its_setting() -> None:
    schema = validation.apply_threshold(
        CLASSES, validation.read_settings({"threshold": 0.9, "positive": "ok"}, {})
    )
    assert schema.threshold == ("ok", 0.9)
    assert validation.apply_threshold(schema, Settings()).to_json() == CLASSES.to_json()


@pytest.mark.parametrize("schema", [BY_ROW, Schema(label="y", classes=["a", "b", "c"])])
def test_a_threshold_needs_two_classes(schema: Schema) -> None:
    with pytest.raises(NoResult, match="needs a label with two classes"):
        validation.apply_threshold(schema, Settings(threshold=0.2))


# ---- the settings themselves ----


@pytest.mark.parametrize(
    ("config", "cause"),
    [
        ({"time": "day", "folds": 5}, "folds cannot be used with time"),
        ({"time": "day", "numbers": "day"}, "remove it from numbers"),
        ({"time": "day", "categories": "day"}, "remove it from categories"),
        ({"time": "day", "values": "day: 1=999"}, "remove that column from values"),
        ({"fold": 1}, "folds is not set"),
        *(({"folds": folds}, "from 2 to 100") for folds in (1, 101, 2.5, -2, float("nan"))),
        *(({"folds": 5, "fold": fold}, "numbered 0 to 4") for fold in (5, -1, 0.5)),
        *(({"threshold": value}, "between 0 and 1") for value in (1, 20, -0.1, float("nan"))),
        ({"threshold": "high"}, "set it to a number"),
    ],
)
def test_settings_that_cannot_work_are_refused(config: dict, cause: str) -> None:
    with pytest.raises(NoResult, match=cause):
        validation.read_settings(config, {})


@pytest.mark.promise("Keys named time, threshold or fold keep their meaning in an existing app")
def test_an_existing_app_reads_none_of_the_keys() -> None:
    assert Settings.of({"time": "day", "threshold": 30, "folds": "many", "fold": 7}, {}) == Settings()
    assert json.loads(BY_ROW.to_json()).keys() == {"label", "target", "numbers", "texts"}
