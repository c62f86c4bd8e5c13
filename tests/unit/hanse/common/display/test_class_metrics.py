"""Which metrics are shown by class, and the numbers that follow from a confusion matrix."""

from __future__ import annotations

import dataclasses
import json
import math
import random

import pytest

from federation.models.round_history import Phase, Reply
from hanse.common.display import class_metrics


def tables(phase: Phase, first_cluster: str = "") -> dict[str, dict[str, list[str]]]:
    breakdown = class_metrics.of_round({"Evaluate": phase}, first_cluster)
    return {
        table.title: {
            row: [cell.text for cell in cells] for row, cells in zip(table.rows, table.cells, strict=True)
        }
        for table in (*breakdown.measures, *breakdown.matrices)
    }


@pytest.mark.parametrize("form", ["recall/{}", "recall.{}", "{}/recall", "recall_{}"])
def test_nested_names_become_rows_in_the_order_of_their_numbers(form: str) -> None:
    metrics = {form.format(10): 0.25, form.format(2): 0.5, "accuracy": 0.4}
    assert list(tables(Phase(metrics=metrics))["recall"].items()) == [("2", ["0.500"]), ("10", ["0.250"])]
    assert class_metrics.general(metrics) == ["accuracy"]


def test_splits_and_thresholds_are_no_classes() -> None:
    names = ["val/loss", "train/loss", "val/mae", "val/mse", "top_1", "top_5", "mAP@0.5", "mAP@0.75"]
    assert class_metrics.general(dict.fromkeys(names, 0.5)) == names


def test_the_matrix_of_all_clusters_is_their_sum_and_not_flowers_average() -> None:
    clusters = {
        "bonn": Reply("Reported", lists={"confusion_matrix": [6, 2, 1, 1]}),
        "kiel": Reply("Reported", lists={"confusion_matrix": [2, 0, 0, 0]}),
        "ulm": Reply("UpdateRefused", lists={"confusion_matrix": [9, 9, 9, 9]}),
    }
    shown = tables(Phase(lists={"confusion_matrix": [5.3, 1.7, 0.8, 0.8]}, clusters=clusters))
    assert shown["confusion_matrix, all clusters"] == {"0": ["8", "2"], "1": ["1", "1"]}
    assert shown["recall, from confusion_matrix"] == {
        "0": ["0.800", "0.750", "1.000"],
        "1": ["0.500", "0.500", "–"],
    }
    assert shown["precision, from confusion_matrix"]["1"] == ["0.333", "0.333", "–"]


def test_lists_of_different_sizes_are_not_added() -> None:
    clusters = {f"edge-{size}": Reply("Reported", lists={"cm": [1] * size}) for size in (4, 9)}
    assert "cm, all clusters" not in tables(Phase(clusters=clusters))


def test_clusters_beyond_the_limit_count_and_can_be_chosen() -> None:
    phase = Phase(
        clusters={f"edge-{number}": Reply("Reported", metrics={"cm/a/b": 1}) for number in range(50)}
    )
    assert tables(phase)["cm, all clusters"]["a"] == ["0", "50"]
    assert "cm, edge-49" in tables(phase, "edge-49").keys() - tables(phase).keys()


def test_any_names_and_numbers_give_valid_json() -> None:
    generator = random.Random(5)
    parts, numbers = (
        ["cm", "recall", "/", "/", ".", "_", "1", "²", "a"],
        [0, 3, -1, 0.5, 1e308, math.nan, math.inf],
    )
    for _ in range(200):
        names = [generator.choice(["", "cm/"]) + "".join(generator.choices(parts, k=3)) for _ in range(20)]
        metrics = {name: generator.choice(numbers) for name in names}
        lists = {name: generator.choices(numbers, k=generator.randrange(6)) for name in ("cm", "recall")}
        phase = Phase(clusters={"bonn": Reply("Reported", metrics=metrics, lists=lists)})
        json.dumps(dataclasses.asdict(class_metrics.of_round({"Evaluate": phase})), allow_nan=False)
