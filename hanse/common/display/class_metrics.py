"""Finds metrics by class and confusion matrices in a round, as tables for the page and the report. Pure.

    recall/cat  recall.cat  cat/recall  recall_3    a metric of one class
    recall = [0.9, 0.7]                             a metric of the classes 0, 1, ...
    confusion/cat/dog                               how many cats were taken for dogs
    confusion = [5, 1, 2, 7]                        the same row after row, as scikit-learn orders it

Flower averages counts like any metric. So the matrix of all clusters is the sum of theirs, if they have one.
"""

from __future__ import annotations

import dataclasses
import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from federation.api import sentences
from federation.models import app_metrics, round_history

ALL: Final = "all clusters"
HUB: Final = "on the hub"

FEW_ROWS: Final = 10
"""With fewer rows of a class, the 95 % interval of its recall can span half of all values."""

MAXIMUM_CLUSTERS: Final = 20
MAXIMUM_CELLS: Final = 30_000
"""Of all tables together. A browser lays out this many within a second or two."""

_NESTED: Final = (
    re.compile(r"(.+)/([^/]+)"),
    re.compile(r"([^.]*(?:[^.\d]|f1))\.(.+)"),
    re.compile(r"(?!.*top[-_ ])(.+)[-_ ](\d+)"),
)
_MEASURE: Final = re.compile(
    r"precision|recall|f1([-_]score)?|support|acc(uracy)?|auc|iou|dice|loss|sensitivity|specificity", re.I
)
_NO_CLASSES: Final = frozenset({"train", "val", "valid", "validation", "test", "eval"})

_Measured = round_history.Phase | round_history.Reply
_Cells = dict[tuple[str, str], float]
"""Values by row and column."""


@dataclasses.dataclass(frozen=True)
class Cell:
    """Describes one cell of a table.

    shade: from 0 to 1. warning: why the value says little, such as `only 2 rows`.
    """

    text: str = "–"
    shade: float = 0.0
    warning: str = ""


@dataclasses.dataclass(frozen=True)
class MetricTable:
    title: str
    corner: str
    rows: Sequence[str]
    columns: Sequence[str]
    cells: Sequence[Sequence[Cell]]


@dataclasses.dataclass(frozen=True)
class Breakdown:
    """Holds the tables of one round.

    measures: classes by clusters. matrices: actual by predicted classes. note: what is left out.
    """

    measures: Sequence[MetricTable] = ()
    matrices: Sequence[MetricTable] = ()
    note: str = ""


def of_round(phases: Mapping[str, round_history.Phase], first_cluster: str = "") -> Breakdown:
    """Return the tables of a round's evaluation, or else of its training.

    first_cluster: is shown even if there are too many.
    """
    joint = phases.get("Evaluate") or phases.get("Train") or round_history.Phase()
    clusters = {
        name: reply for name, reply in joint.clusters.items() if reply.outcome == round_history.REPORTED
    }
    cluster_names = sorted(clusters, key=lambda name: (name != first_cluster, _natural(name)))[
        :MAXIMUM_CLUSTERS
    ]
    sources: dict[str, _Measured] = {ALL: joint, HUB: phases.get("ServerEvaluate", round_history.Phase())}
    sources |= {name: clusters[name] for name in cluster_names}

    matrices = {source: _matrices(measured) for source, measured in sources.items()}
    matrices[ALL] |= _summed(map(_matrices, clusters.values()))
    measures = _measures(sources, matrices)

    room, is_cut = MAXIMUM_CELLS, len(cluster_names) < len(clusters)

    def fits(cell_count: int) -> bool:
        nonlocal room, is_cut
        is_cut |= cell_count > room
        if cell_count > room:
            return False
        room -= cell_count
        return True

    measure_tables = [
        _measure_table(title, cells, _rows_behind(title, measures, matrices))
        for title, cells in measures.items()
        if fits(len({label for label, _ in cells}) * len(sources))
    ]
    matrix_tables = [
        _matrix_table(f"{name}, {source}", cells)
        for source, named in matrices.items()
        for name, cells in named.items()
        if fits(len(_classes(cells)) ** 2)
    ]
    note = (
        f"At most {MAXIMUM_CLUSTERS} clusters and {MAXIMUM_CELLS:,} numbers are shown; rounds.jsonl has all."
    )
    return Breakdown(measure_tables, matrix_tables, note if is_cut else "")


def general(metrics: Mapping[str, float]) -> list[str]:
    """Return the names of the metrics that are about the whole model."""
    of_classes = {name for family in _families(metrics).values() for name in family.values()}
    return [name for name in metrics if name not in of_classes and not app_metrics.is_detail(name)]


def counts_of(measured: _Measured) -> _Cells:
    """Return a confusion matrix of counts, by actual and predicted class; empty if there is none."""
    complete = (cells for cells in _matrices(measured).values() if len(cells) > 1)
    return next(filter(_are_counts, complete), {})


def rows_by_class(cells: _Cells, *, predicted: bool = False) -> dict[str, float]:
    """Return how many rows have each class, or are predicted to have it."""
    rows: dict[str, float] = {}
    for place, count in cells.items():
        rows[place[predicted]] = rows.get(place[predicted], 0) + count
    return rows


def _is_matrix(name: str, items: Sequence[float]) -> bool:
    return (
        app_metrics.is_confusion_matrix(name) and len(items) > 1 and math.isqrt(len(items)) ** 2 == len(items)
    )


def _matrices(measured: _Measured) -> dict[str, _Cells]:
    matrices: dict[str, _Cells] = {}
    for name, value in measured.metrics.items():
        if match := app_metrics.confusion_cell(name):
            matrices.setdefault(match[1], {})[match[2], match[3]] = value
    for name, items in measured.lists.items():
        if _is_matrix(name, items):
            size = math.isqrt(len(items))
            matrices[name] = {(str(at // size), str(at % size)): item for at, item in enumerate(items)}
    return matrices


def _are_counts(cells: _Cells) -> bool:
    return all(0 <= value < 2**53 and value == int(value) for value in cells.values())


def _summed(of_clusters: Iterable[Mapping[str, _Cells]]) -> dict[str, _Cells]:
    """Return the sums of counts. Numbered classes are the same only in matrices of one size."""
    parts: dict[str, list[_Cells]] = {}
    for named in of_clusters:
        for name, cells in named.items():
            parts.setdefault(name, []).append(cells)
    sums: dict[str, _Cells] = {}
    for name, terms in parts.items():
        classes = {tuple(_classes(cells)) for cells in terms}
        are_positions = all(labels == tuple(map(str, range(len(labels)))) for labels in classes)
        if all(map(_are_counts, terms)) and not (are_positions and len(classes) > 1):
            total = sums[name] = {}
            for cells in terms:
                for place, count in cells.items():
                    total[place] = total.get(place, 0) + count
    return sums


def _families(names: Iterable[str]) -> dict[str, dict[str, str]]:
    """Return the names of nested metrics by measure and class."""
    families: dict[str, dict[str, str]] = {}
    for name in names:
        match = next(filter(None, (pattern.fullmatch(name) for pattern in _NESTED)), None)
        if match is None or app_metrics.is_detail(name):
            continue
        measure, label = match.groups()
        if _MEASURE.fullmatch(label) and not _MEASURE.fullmatch(measure):
            measure, label = label, measure
        if not _NO_CLASSES & {label.lower(), measure.lower()}:
            families.setdefault(measure, {})[label] = name
    return {measure: family for measure, family in families.items() if len(family) > 1}


def _measures(
    sources: Mapping[str, _Measured], matrices: Mapping[str, Mapping[str, _Cells]]
) -> dict[str, _Cells]:
    """Return values by class and source: those that the app reports, then those that follow from counts."""
    families = _families(dict.fromkeys(name for measured in sources.values() for name in measured.metrics))
    reported: dict[str, _Cells] = {}
    derived: dict[tuple[str, str], _Cells] = {}
    for source, measured in sources.items():
        for measure, family in families.items():
            for label, name in family.items():
                if name in measured.metrics:
                    reported.setdefault(measure, {})[label, source] = measured.metrics[name]
        for name, items in measured.lists.items():
            if len(items) > 1 and not _is_matrix(name, items) and not name.startswith(app_metrics.AUXILIARY):
                reported.setdefault(name, {}).update(
                    {(str(at), source): item for at, item in enumerate(items)}
                )
        for name, cells in matrices[source].items():
            for measure, label, value in _from_counts(cells) if _are_counts(cells) else ():
                derived.setdefault((measure, name), {})[label, source] = value
    for (measure, name), cells in derived.items():
        if reported.get(measure, {}).items() <= cells.items():  # it would repeat them
            reported.pop(measure, None)
        reported[f"{measure}, from {name}"] = cells
    return reported


def _from_counts(cells: _Cells) -> Iterator[tuple[str, str, float]]:
    actual, predicted = dict.fromkeys(_classes(cells), 0.0), dict.fromkeys(_classes(cells), 0.0)
    for (row, column), count in cells.items():
        actual[row] += count
        predicted[column] += count
    for label, examples in actual.items():
        hits = cells.get((label, label), 0)
        yield "recall", label, hits / (examples or math.nan)
        yield "precision", label, hits / (predicted[label] or math.nan)
        yield "F1", label, 2 * hits / (examples + predicted[label] or math.nan)
        yield "examples", label, examples


def _natural(label: str) -> list[str]:
    return [part.zfill(20) if part.isdecimal() else part for part in re.split(r"(\d+)", label)]


def _classes(cells: _Cells) -> list[str]:
    return sorted({label for place in cells for label in place}, key=_natural)


def _cell(value: float, scale: float, *, is_count: bool) -> Cell:
    if not math.isfinite(value):
        return Cell()
    shade = round(value / scale, 2) if 0 < value <= scale else 0.0
    return Cell(f"{int(value):,}" if is_count else sentences.number(value), shade)


def _rows_behind(
    title: str, measures: Mapping[str, _Cells], matrices: Mapping[str, Mapping[str, _Cells]]
) -> _Cells:
    """Return from how many rows each value of a measure comes, by class and source, if that is known."""
    measure = title.partition(",")[0].lower()
    if measure == "support" or not _MEASURE.fullmatch(measure):
        return {}
    rows = {} if measure == "precision" else dict(measures.get("support", {}))
    for source, named in matrices.items():
        for cells in filter(_are_counts, named.values()):
            by_class = rows_by_class(cells, predicted=measure == "precision")
            rows |= {(label, source): count for label, count in by_class.items()}
    return rows


def _measure_table(title: str, cells: _Cells, counts: _Cells) -> MetricTable:
    labels = sorted({label for label, _ in cells}, key=_natural)
    sources = list(dict.fromkeys(source for _, source in cells))
    largest = max([1.0, *filter(math.isfinite, cells.values())])
    is_count = largest > 1 and _are_counts(cells)

    def cell(place: tuple[str, str]) -> Cell:
        plain = _cell(cells.get(place, math.nan), largest, is_count=is_count)
        if not (count := counts.get(place, FEW_ROWS)) < FEW_ROWS:
            return plain
        noun = "row" if count == 1 else "rows"
        return Cell(plain.text, warning=f"only {count:.0f} {noun}" if count else "no rows")

    rows = [[cell((label, source)) for source in sources] for label in labels]
    return MetricTable(title, "class", labels, sources, rows)


def _matrix_table(title: str, cells: _Cells) -> MetricTable:
    labels, is_count, rows = _classes(cells), _are_counts(cells), []
    for actual in labels:
        values = [cells.get((actual, predicted), 0) for predicted in labels]
        total = sum(filter(math.isfinite, values), 0.0)
        rows.append([_cell(value, total, is_count=is_count) for value in values])
    return MetricTable(title, "actual ↓\npredicted →", labels, labels, rows)
