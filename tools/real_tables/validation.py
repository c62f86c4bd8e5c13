"""Compares the linear template with scikit-learn under the settings time, threshold and folds.

    python -m tools.real_tables.validation [--masks]

pandas chooses the latest rows and builds the inputs, and scikit-learn fits and measures its own model. Only
the rows of a fold come from Hanse, because a hash chooses them. A difference raises an AssertionError.
"""

from __future__ import annotations

import json
import sys
import tempfile
from pathlib import Path

import numpy as np
import pandas as pd
from safetensors.numpy import load_file
from sklearn import linear_model, metrics, model_selection

from federation.analytics import reading
from federation.analytics.settings import Settings
from federation.analytics.training import model_metrics, records, splits
from federation.analytics.training.schema import Schema
from tools.real_tables import commands

PLANTS = ("east", "north", "west")
HOURS = 1500
SENSORS = ["heat", "vibration"]
CASES = (
    ("wear", {"time": "stamp"}),
    ("failure", {"time": "stamp", "threshold": 0.2}),
    ("failure", {"folds": 4, "fold": 2, "threshold": 0.3}),
    ("wear", {"folds": 4, "fold": 3}),
)


def make_table(label: str, *, has_times: bool) -> pd.DataFrame:
    """Return synthetic hourly readings in random order. Their times include the repeated autumn hour."""
    draw, count = np.random.default_rng(3), len(PLANTS) * HOURS
    hours = pd.date_range("2025-09-06 02:00", periods=HOURS, freq="h", tz="UTC").tz_convert("Europe/Berlin")
    table = pd.DataFrame({"plant": np.repeat(PLANTS, HOURS), "stamp": [*map(str, hours)] * len(PLANTS)})
    table[SENSORS] = draw.normal(size=(count, len(SENSORS))).round(3)
    strain = 1.3 * table["heat"] + table["vibration"] + np.tile(np.sin(hours.hour / 4), len(PLANTS))
    table["wear"] = (20 + 3 * strain + draw.normal(size=count)).round(3)
    table["failure"] = np.where(draw.random(count) < 1 / (1 + np.exp(3.5 - strain)), "yes", "no")
    return table[["plant", *(["stamp"] if has_times else []), *SENSORS, label]].sample(frac=1, random_state=0)


def split(place: Path, schema: Schema, settings: dict) -> tuple[pd.DataFrame, pd.DataFrame]:
    """Return the training rows and the held-out rows of all plants."""
    parts = []
    for plant in PLANTS:
        directory = place / "study/edges" / plant / "data"
        rows = pd.read_csv(directory / "data.csv")
        if "time" in settings:
            ordered = rows.sort_values("stamp", key=lambda stamps: pd.to_datetime(stamps, utc=True))
            parts.append(model_selection.train_test_split(ordered, test_size=0.2, shuffle=False))
        else:
            table = reading.read(directory, Settings())
            lottery = splits.draw_for_model(
                table, [schema.label, *schema.inputs], "", read_seed(place, plant)
            )
            is_held_out = lottery.assign_folds(settings["folds"]) == settings["fold"]
            parts.append((rows[~is_held_out], rows[is_held_out]))
    training, held_out = zip(*parts, strict=True)
    return pd.concat(training), pd.concat(held_out)


def read_seed(place: Path, plant: str) -> int:
    return int((place / "study/edges" / plant / "site.yaml").read_text().split("split-seed:")[1].split()[0])


def build_inputs(rows: pd.DataFrame, schema: Schema) -> np.ndarray:
    """The penalty depends on the scales, so these are the model's."""
    columns = [(rows[name] - mean) / spread for name, (mean, spread) in schema.numbers.items()]
    if "stamp" in rows:
        clock = pd.to_datetime(rows["stamp"].str[:19]).dt
        day, week = clock.hour / 24, (clock.day_of_week + clock.hour / 24) / 7
        columns += [wave(2 * np.pi * phase) for phase in (day, week) for wave in (np.sin, np.cos)]
    return np.column_stack(columns)


def compute_expected(training: pd.DataFrame, held_out: pd.DataFrame, schema: Schema, settings: dict) -> dict:
    inputs, truth = build_inputs(held_out, schema), held_out[schema.label]
    if not schema.classes:
        model = linear_model.Ridge().fit(build_inputs(training, schema), training[schema.label])
        return {
            "mae": metrics.mean_absolute_error(truth, model.predict(inputs)),
            "r2": metrics.r2_score(truth, model.predict(inputs)),
            "rmse": metrics.root_mean_squared_error(truth, model.predict(inputs)),
        }
    model = model_selection.FixedThresholdClassifier(
        linear_model.LogisticRegression(solver="newton-cholesky", tol=1e-12), threshold=settings["threshold"]
    ).fit(build_inputs(training, schema), training[schema.label])
    cells = [f"confusion/{actual}/{predicted}" for actual in schema.classes for predicted in schema.classes]
    bins = model_metrics.bin_scores(model.predict_proba(inputs), schema)
    return {
        **dict(zip(cells, metrics.confusion_matrix(truth, model.predict(inputs)).ravel(), strict=True)),
        "accuracy": metrics.accuracy_score(truth, model.predict(inputs)),
        "sensitivity": metrics.recall_score(truth, model.predict(inputs), pos_label="yes"),
        "average-precision": metrics.average_precision_score(truth == "yes", bins),
    }


def compare(place: Path, label: str, settings: dict, *, has_masks: bool) -> None:
    make_table(label, has_times="time" in settings).to_csv(place / "table.csv", index=False)
    options = [*(["--time", "stamp"] if "time" in settings else []), *(["--masks"] if has_masks else [])]
    commands.hanse(place, "new", "study", "--partition", "table.csv", "--by", "plant", *options)
    for site in place.glob("study/edges/*/site.yaml"):  # otherwise an edge joins bins with few rows
        site.write_text(
            site.read_text().replace("    split-seed:", "    minimum-persons: 1\n    split-seed:")
        )
    overrides = [f"--set=spec.app.runConfig.{key}={value}" for key, value in settings.items()]
    commands.hanse(place, "simulate", "study", "--keep", "run", *overrides)

    measured = json.loads((place / "run/card.json").read_text())["kept_metrics"]["Evaluate"]["metrics"]
    _, schema = records.unpack(load_file(place / "run/model.safetensors"))
    expected = compute_expected(*split(place, schema, settings), schema, settings)
    tolerance = 1e-4 if has_masks else 1e-6  # a gate rounds each edge's metrics to four decimals
    np.testing.assert_allclose(
        [measured[name] for name in expected], [*expected.values()], rtol=0, atol=tolerance
    )
    print(f"{label} {settings}: agrees in", *(f"{name}={value:.6g}" for name, value in expected.items()))


if __name__ == "__main__":
    with commands.one_fork_server():
        for label, settings in CASES:
            with tempfile.TemporaryDirectory() as directory:
                compare(Path(directory), label, settings, has_masks="--masks" in sys.argv)
