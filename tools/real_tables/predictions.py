"""Compares a template's model with scikit-learn's.

The coefficients are compared on the same training rows and features. The figures are compared with a
pipeline that shares no code with Hanse: pandas reads the table, and scikit-learn splits it many times.
"""

from __future__ import annotations

import contextlib
import dataclasses
import importlib.util
import re
import shlex
import shutil
import warnings
from pathlib import Path

import numpy as np
import pandas as pd
import yaml
from safetensors.numpy import load_file
from sklearn import compose, ensemble, impute, linear_model, model_selection, neural_network, pipeline
from sklearn import preprocessing as prepare

from federation.analytics import reading
from federation.analytics.disclosure import training
from federation.analytics.disclosure.limits import Limits
from federation.analytics.reader import row_reader
from federation.analytics.settings import Settings
from federation.analytics.training import records, validation
from tools.real_tables import commands
from tools.real_tables.commands import AGREES, DIFFERS, SENTENCE, Verdict

SPLITS = 12
SPREADS = 4
"""A figure agrees if it is within so many standard deviations of the splits' mean."""
TOLERANCE = 1e-6
MOST_ROUNDS = 500
DAYS_A_YEAR = 365.25


def label_of(table: pd.DataFrame) -> str | None:
    """Return the last column that is mostly filled, and has numbers or 2 to 10 texts."""
    for name in reversed(table.columns[1:]):
        column = table[name].dropna()
        is_number = pd.api.types.is_numeric_dtype(column)
        if 2 * len(column) > len(table) and 2 <= column.nunique() <= (np.inf if is_number else 10):
            return name
    return None


def judge(
    place: Path, table: pd.DataFrame, template: str, label: str, *, compares: bool, has_limits: bool = True
) -> Verdict:
    edits = {} if has_limits else {"    split-seed:": "    minimum-persons: 1\n    split-seed:"}
    # Without the limits, a model has all rare levels. L-BFGS then needs the rounds that its warning asks for.
    needs_more_rounds = template == "sklearn" and not has_limits
    settings = (f"spec.app.runConfig.num-server-rounds={MOST_ROUNDS}",) if needs_more_rounds else ()
    card = _simulate(place, table, ["--template", template, "--label", label], settings, edits)
    commands.hanse(place, "report", "run", *() if compares and has_limits else ("--no-alone",))
    withheld = [text for text in card["data_use"]["warnings"] if "persons" in text]
    verdict = dataclasses.replace(_compare(place, table, template, card), withheld=" ".join(withheld[:1]))
    if verdict.word == AGREES and card["data_use"]["without"]:  # it is not the model of the whole table
        return dataclasses.replace(verdict, word=SENTENCE)
    return verdict


def _simulate(place: Path, table: pd.DataFrame, options: list[str], settings: tuple, edits: dict) -> dict:
    """Answer the questions of `hanse new`: nobody is a person, and a sole date is the time if that works."""
    try:
        return commands.simulated(place, table, options, settings, edits)
    except commands.Stopped as stop:
        flags = [shlex.split(flag) for flag in re.findall(r"`(--(?:person|time) .*?)`", str(stop))]
        if not flags:
            raise
    options = options + [word for flag in flags if flag[1] == "none" for word in flag]
    for flag in (flag for flag in flags if flag[0] == "--time" and flag[1] not in ("none", "COLUMN")):
        with contextlib.suppress(commands.Stopped):
            return commands.simulated(place, table, options + flag, settings, edits)
        for directory in ("study", "run"):
            shutil.rmtree(place / directory, ignore_errors=True)
    return commands.simulated(place, table, options, settings, edits)


def _compare(place: Path, table: pd.DataFrame, template: str, card: dict) -> Verdict:
    weights, schema = records.unpack(load_file(place / "run/model.safetensors"))
    use, texts = card["data_use"], []
    if template == "sklearn":
        if any("has not converged" in text for text in use["warnings"]):
            return Verdict(DIFFERS, use["warnings"][-1])
        if any("No training row" in text for text in use["warnings"]):  # scikit-learn would drop the class
            return Verdict(SENTENCE, use["warnings"][-1])
        distance = _distance(
            place, weights, schema, validation.read_settings(card["configuration"]["runConfig"], {})
        )
        texts.append(f"coefficients within {distance:.0e}")
        if not distance < TOLERANCE:
            return Verdict(DIFFERS, texts[0])
    metric = "accuracy" if schema.classes else "mae"
    value = card.get("kept_metrics", {}).get("Evaluate", {}).get("metrics", {}).get(metric)
    if value is None:
        return Verdict(SENTENCE, "; ".join([*texts, "no edge has held out a row"]))
    run_config = card["configuration"]["runConfig"]
    settings = validation.read_settings(run_config, {})
    if grouping := settings.time or settings.person:  # random splits would flatter these rows
        return _compare_held_out(place, template, schema, run_config, value, [*texts, f"split by {grouping}"])
    names = [name.casefold() for name in row_reader.layout(place / "table.csv").header]
    table = table.set_axis(names, axis="columns").dropna(subset=schema.label)
    others = [name for name in table.columns if name not in (schema.label, "rownames")]
    low, high = _usual_range(table, others, schema, template)
    texts.append(f"{metric} {value:.4g}, scikit-learn {low:.4g} to {high:.4g}")
    if low <= value <= high:
        return Verdict(AGREES, "; ".join(texts))
    # Hanse may have left out a column, or read it in another way. Then it must have said so.
    coerced = [
        name
        for name in schema.numbers
        if any(text.startswith(f"{name} has cells ") for text in use["warnings"])
    ]
    table = table.assign(**{name: pd.to_numeric(table[name], errors="coerce") for name in coerced})
    low, high = _usual_range(table, schema.inputs, schema, template, dates=schema.dates)
    unused = [group for group in use["columns"] if not group["used"] and set(group["names"]) & set(others)]
    if low <= value <= high and (unused or schema.dates or coerced):
        reasons = [f"{', '.join(group['names'])}: {group['reason']}" for group in unused]
        reasons += [f"{name}: numbers, with cells that are none" for name in coerced]
        return Verdict(SENTENCE, "; ".join([*texts, *reasons, *(f"{name}: dates" for name in schema.dates)]))
    is_worse = value < low if schema.classes else value > high
    if is_worse and (too_few := [text for text in use["warnings"] if "the rounds were too few" in text]):
        return Verdict(SENTENCE, "; ".join([*texts, *too_few]))
    return Verdict(DIFFERS, "; ".join(texts))


def _compare_held_out(
    place: Path, template: str, schema, run_config: dict, value: float, texts: list[str]
) -> Verdict:
    """Compare a figure with those of scikit-learn's models on the same training rows and held-out rows."""
    settings = validation.read_settings(run_config, {})
    training_rows, (inputs, targets) = _divide(place, schema, settings, is_linear=template == "sklearn")
    scores, spread = [], 0.0
    for model in _models(template, bool(schema.classes)):
        with warnings.catch_warnings(action="ignore"):
            predicted = model.fit(*training_rows).predict(inputs)
        by_row = predicted == targets if schema.classes else np.abs(predicted - targets) * schema.target[1]
        scores.append(by_row.mean())
        spread = max(spread, by_row.std() / np.sqrt(len(by_row)), 1 / len(by_row) if schema.classes else 0)
    margin = spread if template == "sklearn" else SPREADS * spread
    texts = [*texts, f"{value:.4g}, scikit-learn {min(scores):.4g} to {max(scores):.4g} on the same rows"]
    return Verdict(
        AGREES if min(scores) - margin <= value <= max(scores) + margin else DIFFERS, "; ".join(texts)
    )


def _divide(place: Path, schema, settings: Settings, *, is_linear: bool = True) -> list[list[np.ndarray]]:
    """Return the features and targets of all edges' training rows, and those of their held-out rows."""
    module = importlib.util.spec_from_file_location("features", place / "study/app/tabular/features.py")
    module.loader.exec_module(features := importlib.util.module_from_spec(module))
    divisions = []
    for site in sorted(place.glob("study/edges/*/site.yaml")):
        node_config = next(yaml.safe_load_all(site.read_text()))["spec"]["nodeConfig"]
        seed = node_config["split-seed"]
        settings = dataclasses.replace(settings, limits=Limits.parse(node_config))
        table = reading.read(site.with_name("data"), settings)
        divisions.append(
            training.divide(table, schema, settings, seed, features.matrix, sends_products=is_linear)
        )
    sides = ([division.training for division in divisions], [division.held_out for division in divisions])
    return [
        [np.concatenate([part.features for part in side]), np.concatenate([part.targets for part in side])]
        for side in sides
    ]


def _distance(place: Path, weights: dict, schema, settings: Settings) -> float:
    (inputs, targets), _ = _divide(place, schema, settings)
    solver = "newton-cholesky" if weights["coef"].size < 2000 else "newton-cg"
    model = linear_model.LogisticRegression(solver=solver, tol=1e-13, max_iter=500)
    model = model if schema.classes else linear_model.Ridge(solver="svd")
    with warnings.catch_warnings(action="ignore"):  # it cannot always confirm so fine a tolerance
        model.fit(inputs, targets)
    return max(
        np.abs(model.coef_ - weights["coef"]).max(), np.abs(model.intercept_ - weights["intercept"]).max()
    )


def _usual_range(
    table: pd.DataFrame, names: list[str], schema, template: str, dates=()
) -> tuple[float, float]:
    inputs = table[names].replace([np.inf, -np.inf], np.nan)
    for name in dates:
        moments = pd.to_datetime(inputs[name], format="mixed", utc=True)
        inputs[name] = moments.map(_seconds)
        angles = 2 * np.pi * moments.dt.dayofyear / DAYS_A_YEAR  # the templates also use the season
        inputs[f"{name} sine"], inputs[f"{name} cosine"] = np.sin(angles), np.cos(angles)
    names = list(inputs.columns)
    numbers = [name for name in names if pd.api.types.is_numeric_dtype(inputs[name])]
    texts = [name for name in names if name not in numbers]
    inputs = inputs.astype(dict.fromkeys(numbers, float) | dict.fromkeys(texts, str))
    columns = compose.make_column_transformer(
        (pipeline.make_pipeline(impute.SimpleImputer(add_indicator=True), prepare.StandardScaler()), numbers),
        (prepare.OneHotEncoder(handle_unknown="ignore", min_frequency=5, max_categories=100), texts),
        sparse_threshold=0,
    )
    targets = table[schema.label].astype(str if schema.classes else float)
    ranges = []
    for model in _models(template, bool(schema.classes)):
        with warnings.catch_warnings(action="ignore"):
            scores = model_selection.cross_val_score(
                pipeline.make_pipeline(columns, model),
                inputs,
                targets,
                cv=model_selection.ShuffleSplit(SPLITS, test_size=0.2, random_state=0),
                scoring="accuracy" if schema.classes else "neg_mean_absolute_error",
            )
        scores = np.abs(scores[np.isfinite(scores)])
        # A dozen splits can underestimate the spread of an accuracy, which is known.
        known = (
            np.sqrt(0.8 * scores.mean() * (1 - scores.mean()) / (0.2 * len(table))) if schema.classes else 0
        )
        # Hanse's evaluation may have a row that no split gets wrong.
        margin = SPREADS * max(scores.std(), known) + (
            10 / len(table) if schema.classes else 0.01 * targets.std()
        )
        ranges += [scores.mean() - margin, scores.mean() + margin]
    return min(ranges), max(ranges)


def _models(template: str, has_classes: bool) -> list:
    """A network or trees agree if they are between the linear model and scikit-learn's of their own kind."""
    if has_classes:
        linear, network = linear_model.LogisticRegression(max_iter=300), neural_network.MLPClassifier
        trees = ensemble.HistGradientBoostingClassifier
    else:
        linear, network = linear_model.Ridge(), neural_network.MLPRegressor
        trees = ensemble.HistGradientBoostingRegressor
    of_template = {
        "torch": network(hidden_layer_sizes=(32,), learning_rate_init=0.01, max_iter=20, random_state=0),
        # Without XGBoost's penalty, these trees diverge if there are many classes.
        "xgboost": trees(
            learning_rate=0.3, max_iter=10, max_depth=4, min_samples_leaf=2, l2_regularization=1
        ),
    }
    if template == "torch" and not has_classes:
        return [
            linear,
            compose.TransformedTargetRegressor(of_template[template], transformer=prepare.StandardScaler()),
        ]
    return [linear, of_template[template]] if template in of_template else [linear]


def _seconds(moment: pd.Timestamp) -> float:
    return np.nan if pd.isna(moment) else moment.timestamp()
