"""The settings `time`, `threshold`, `folds` and `fold` of the table templates. Pure.

Nothing else reads these keys from a run config, and only the table templates import this module.
An app of an earlier release can therefore have a `threshold` with its own meaning.

The rest of the library finds the settings in `Settings`, and the threshold in the model's `Schema`.

Folds are not stratified, because an edge never chooses rows by their label. If one fold is too small, an edge
holds out nobody in any fold, because the hub could subtract the other folds from the total.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Final

from federation.analytics import settings as table_settings
from federation.analytics.disclosure import training
from federation.analytics.reader.cells import Floats
from federation.analytics.settings import Settings
from federation.analytics.training import model_metrics
from federation.analytics.training.schema import Schema
from federation.apps.errors import NoResult
from federation.models import app_metrics, operating_points

MAXIMUM_FOLDS: Final = 100


def read_answers(config: Mapping[str, object], node_config: Mapping[str, object] | None = None) -> Settings:
    """Return `read_settings` for a project that must say whether time matters. Raises: NoResult."""
    return dataclasses.replace(read_settings(config, node_config), asks_time=True)


def read_settings(config: Mapping[str, object], node_config: Mapping[str, object] | None = None) -> Settings:
    """Return what `Settings.of` does, together with the four settings. Raises: NoResult."""
    settings = Settings.of(config, node_config)
    answer = str(config.get("time", "")).strip()
    time = "" if table_settings.is_none(answer) else table_settings.name(answer)
    threshold, folds, fold = (_read_number(config, key) for key in ("threshold", "folds", "fold"))
    if not 0 <= threshold < 1:
        raise NoResult(f"threshold is {threshold:g}; set it to a probability between 0 and 1, such as 0.2")
    _check_folds(folds, fold)
    if time:
        _check_time(time, settings, has_folds=bool(folds))
    return dataclasses.replace(
        settings,
        time=time,
        has_no_time=table_settings.is_none(answer),
        threshold=threshold,
        folds=int(folds),
        fold=int(fold),
        validation_fraction=1 / folds if folds else settings.validation_fraction,
    )


def _read_number(config: Mapping[str, object], key: str) -> float:
    try:
        return float(str(config.get(key) or 0))
    except ValueError:
        raise NoResult(f'{key} is "{config[key]}"; set it to a number') from None


def _check_folds(folds: float, fold: float) -> None:
    if fold and not folds:
        raise NoResult(f"fold is {fold:g}, but folds is not set; add `folds: 5` to training.yaml")
    if folds and folds not in range(2, MAXIMUM_FOLDS + 1):
        raise NoResult(f"folds is {folds:g}; set it to a whole number from 2 to {MAXIMUM_FOLDS}")
    if folds and fold not in range(int(folds)):
        raise NoResult(f"fold is {fold:g}, but the {folds:g} folds are numbered 0 to {folds - 1:g}; set one")


def _check_time(time: str, settings: Settings, *, has_folds: bool) -> None:
    if has_folds:
        raise NoResult(
            "folds cannot be used with time, because all folds but the last would be predicted from later "
            "rows; remove folds from training.yaml, or set `time: none`"
        )
    for key, names in (("categories", settings.categories), ("numbers", settings.numbers)):
        if time in names:
            raise NoResult(
                f'the model cannot use the trend of the time column "{time}"; remove it from {key}'
            )
    if any(column == time and new for column, _, new in settings.replacements):
        raise NoResult(f'rows are ordered by the original cells of "{time}"; remove that column from values')


def apply_threshold(schema: Schema, settings: Settings) -> Schema:
    """Return the schema with this training's threshold, or without one. Raises: NoResult.

    The model carries its threshold, so that the edges, the hub and the predictor cannot disagree about it.
    """
    if not settings.threshold:
        return schema.model_copy(update={"threshold": None})
    if len(schema.classes) != 2:
        label = f"has {len(schema.classes)} classes" if schema.classes else "is a number"
        raise NoResult(
            f'threshold needs a label with two classes, but "{schema.label}" {label}; remove threshold from '
            "training.yaml"
        )
    positive = schema.classes[schema.positive(settings.positive)]
    return schema.model_copy(update={"threshold": (positive, settings.threshold)})


def measure(
    predictions: Floats, division: training.Division, schema: Schema, reference: Floats | None
) -> model_metrics.Metrics:
    """Return an edge's metrics on its held-out rows. With `time`, intervals get sums by block of time."""
    targets = division.held_out.targets
    metrics = model_metrics.measure(
        predictions, targets, schema, division.clusters, reference, division.blocks
    )
    return center_r2(metrics, targets)


def check_latest_classes(metrics: model_metrics.Metrics, schema: Schema, settings: Settings) -> None:
    """Raise NoResult if the latest rows have only one of two classes. metrics: pooled over all edges."""
    held_out = [name for name in schema.classes if model_metrics.name_recall(name) in metrics]
    if settings.time and len(schema.classes) == 2 and len(held_out) == 1:
        raise NoResult(
            f'the model cannot be evaluated, because the latest rows by "{settings.time}" all have the '
            f"{schema.label} {held_out[0]}, as when that date depends on the outcome; set time to a date "
            f"that is known beforehand, or set `time: none` and list {settings.time} in ignore"
        )


def center_r2(metrics: model_metrics.Metrics, targets: Floats) -> model_metrics.Metrics:
    """Return the metrics with an r2 that compares with the mean of these rows, as scikit-learn's does.

    Without the settings, r2 compares with the mean of all rows, which a random fifth shares. The latest rows
    can be far from that mean, and would then give a poor model a high r2.
    """
    if "r2" not in metrics:
        return metrics
    mean, variance = (float(targets.mean()), float(targets.var())) if len(targets) else (0.0, 0.0)
    r2 = 1 - metrics["loss"] / variance if variance > 0 else 0.0
    return metrics | {"r2": r2, model_metrics.LABEL_MEAN: mean}


def complete(metrics: model_metrics.Metrics, settings: Settings) -> model_metrics.Metrics:
    """Return the hub's metrics with the average precision, and with the settings that a report must know."""
    if not metrics:
        return metrics
    additions: model_metrics.Metrics = {}
    if app_metrics.POSITIVES in metrics:
        additions["average-precision"] = operating_points.compute_average_precision(
            metrics[app_metrics.POSITIVES], metrics[app_metrics.NEGATIVES]
        )
    if settings.threshold:
        additions[app_metrics.THRESHOLD] = settings.threshold
    if settings.time:
        additions[app_metrics.BY_TIME] = 1
    return metrics | additions
