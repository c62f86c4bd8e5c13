"""Decides which of an app's metrics are recorded, and which are shown first. Pure.

The limits apply to one reply or one aggregate. They allow precision, recall and F1 of 1,000 classes, and the
confusion matrix of 140.
"""

from __future__ import annotations

import collections
import dataclasses
import functools
import numbers
import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from federation.api import sentences
from federation.api.fields import metric_directions
from federation.models import figure_coverage

MAXIMUM_METRICS: Final = 4000
MAXIMUM_LIST_NUMBERS: Final = 20_000
"""Of all lists together."""
MAXIMUM_NAME_CHARACTERS: Final = 128

STATUS_METRICS: Final = 64
"""The most metrics of a phase in a status."""

AUXILIARY: Final = "hanse."
"""Begins the names of sums from which a report computes intervals and curves. They are no metrics to show."""
ROWS, PERSONS, PAIRS = "hanse.rows", "hanse.persons", "hanse.pairs"
"""An evaluation's rows, its persons, and the sum of the squares of each person's rows."""
SQUARES, CUBES = "hanse.squares.", "hanse.cubes."
"""Before `accuracy`, `mae` or `mse`. Each row has a value of that metric. Subtract their mean, add the rows
of each person, and sum that power over the persons.
"""
DEVIATION, CASES = "hanse.sd.", "hanse.cases."
"""Before a metric that is a mean over independent cases: their sample standard deviation and number."""
BLOCKS: Final = "hanse.blocks"
"""If an evaluation has this number, its SQUARES and CUBES are over so many blocks of time, not persons."""
BY_TIME: Final = "hanse.by-time"
"""1 in the hub's metrics if the latest rows are held out. A gate may withhold an edge's BLOCKS."""
THRESHOLD: Final = "hanse.threshold"
"""In the hub's metrics: the probability from which the positive class is predicted, unless that is 0.5."""
PAIRED: Final = "paired."
"""After SQUARES or CUBES: the same sum of a reference model's value for each row, less this model's."""
BASELINE: Final = "hanse.baseline."
"""Before a metric: its value for a model that always predicts the mean."""
SCORES, POSITIVES, NEGATIVES = "hanse.scores.", "hanse.positives", "hanse.negatives"
"""Lists. SCORES, before the name of a class, has ascending probabilities of that class. The other two count
the rows that have got each, with that class and without it.
"""

_NAMED_METRICS: Final = 3
_MAXIMUM_DIMENSIONS: Final = 4
_DIGITS: Final = re.compile(r"\d+")
_WORD: Final = re.compile(r"[^\W_]+")
_USUAL_ENDINGS: Final = ("accuracy", "acc", "auc", "loss")

PHASES: Final = ("Train", "Evaluate", "ServerEvaluate")
"""The phases whose metrics describe a model."""

_AUXILIARY_NAME: Final = re.compile(rf"(({'|'.join(PHASES)}|Query)[./])?{re.escape(AUXILIARY)}")
_SHOWN_METRICS: Final = 4
_PHASE_RANKS: Final = {"ServerEvaluate": 0, "Evaluate": 1, "Train": 2}
_MAIN_TERMS: Final = (
    {"accuracy"},
    {"auc", "auroc", "rocauc"},
    {"acc"},
    {"f1"},
    {"loss", "logloss", "mlogloss"},
)
_OF_CLASS: Final = re.compile(r"[-_./ ]\d+(?![a-z\d])")
_CONFUSION: Final = re.compile(r"confusion|conf[-_]?mat|(?<![a-z])cm$", re.IGNORECASE)
_CELL: Final = (re.compile(r"(.+)/([^/]+)/([^/]+)"), re.compile(r"(.+)[-_.](\d+)[-_.](\d+)"))
_TOO_MANY: Final = f"the limit is {MAXIMUM_METRICS:,} metrics"
_TOO_LONG: Final = f"the limit is {MAXIMUM_LIST_NUMBERS:,} numbers in all lists"
_NO_NUMBER: Final = "only numbers and lists of numbers are recorded"
_SAME_NAME: Final = f"names must differ in their first {MAXIMUM_NAME_CHARACTERS} characters"


@dataclasses.dataclass(frozen=True, slots=True)
class Recorded:
    """Metrics by name. left_out: one sentence that names the others; empty if there are none."""

    scalars: Mapping[str, float] = dataclasses.field(default_factory=dict)
    lists: Mapping[str, Sequence[float]] = dataclasses.field(default_factory=dict)
    left_out: str = ""
    coverage: figure_coverage.Coverage = figure_coverage.FULL


def record(values: Mapping[str, object], required: str = "") -> Recorded:
    """Copy the metrics within the limits. A matrix becomes one list, row after row.

    required: a metric that no other displaces.
    """
    scalars: dict[str, float] = {}
    lists: dict[str, list[float]] = {}
    omitted: dict[str, list[str]] = collections.defaultdict(list)
    names = leading(values, MAXIMUM_METRICS, required)
    if len(names) < len(values):
        omitted[_TOO_MANY] = sorted(values.keys() - names)
    for full_name in names:
        name, value = full_name[:MAXIMUM_NAME_CHARACTERS], _numeric(values[full_name])
        if value is None:
            omitted[_NO_NUMBER].append(name)
        elif name in scalars or name in lists:
            omitted[_SAME_NAME].append(name)
        elif isinstance(value, list):
            lists[name] = value
        else:
            scalars[name] = float(value)
    room = MAXIMUM_LIST_NUMBERS
    for name in sorted(lists, key=lambda name: len(lists[name])):  # one long list must not displace the rest
        room -= len(lists[name])
        if room < 0:
            omitted[_TOO_LONG].append(name)
            del lists[name]
    causes = "; ".join(f"{_listed(affected)} ({cause})" for cause, affected in omitted.items())
    return Recorded(scalars, lists, f"These metrics are left out: {causes}." if causes else "")


def leading(names: Collection[str], count: int, required: str = "") -> list[str]:
    """Return at most `count` names, sorted. Metrics of the whole model displace those of single classes."""
    if len(names) <= count:
        return sorted(names)
    families = collections.Counter(_DIGITS.sub("", name) for name in names)

    def rank(name: str) -> tuple[bool, int, bool, bool, int, str]:
        is_usual = name.lower().endswith(_USUAL_ENDINGS)
        is_known = metric_directions.of(name[:MAXIMUM_NAME_CHARACTERS]).is_known
        family_size = families[_DIGITS.sub("", name)]
        return name != required, family_size, not is_usual, not is_known, len(_WORD.findall(name)), name

    return sorted(sorted(names, key=rank)[:count])


def main(names: Collection[str], deciding: str = "") -> str:
    """Return the name that says most about a model. deciding: spec.model.keep.metric, which comes first.

    Runs are ranked by this metric. So one with a known direction, such as `rmse`, comes before `epochs`.
    """
    return min(names, key=lambda name: (name != deciding, _rank_name(name)), default="")


@functools.lru_cache(maxsize=8192)  # a list ranks the same names for each run
def _rank_name(name: str) -> tuple[bool, bool, tuple[bool, ...], int, str]:
    terms = metric_directions.terms_in(name)
    lacks_term = tuple(synonyms.isdisjoint(terms) for synonyms in _MAIN_TERMS)
    is_of_class = bool(_OF_CLASS.search(name.lower()) or is_detail(name))
    is_unknown = not metric_directions.of(name).is_known
    return is_of_class, is_unknown, lacks_term, len(_WORD.findall(name)), name


def phase_rank(phase: str) -> int:
    """Return a sort key. An evaluation on the hub says most about a model, and training least."""
    return _PHASE_RANKS.get(phase, len(_PHASE_RANKS))


def shown(names: Collection[str], deciding: str = "") -> list[str]:
    """Return the names for one line, sorted. The main one is among them.

    One cell of a confusion matrix says nothing, so cells appear only if there is no other metric.
    """
    candidates = [name for name in names if name == deciding or not is_detail(name)] or names
    return leading(candidates, _SHOWN_METRICS, main(candidates, deciding))


def is_auxiliary(name: str) -> bool:
    """Whether a name is one of the AUXILIARY sums, also after a phase, as in `Train.hanse.rows`."""
    return bool(_AUXILIARY_NAME.match(name))


def is_detail(name: str) -> bool:
    """Whether a metric says nothing by itself."""
    return name.startswith(AUXILIARY) or bool(confusion_cell(name))


def is_confusion_matrix(name: str) -> bool:
    return bool(_CONFUSION.search(name))


def confusion_cell(name: str) -> re.Match[str] | None:
    """Match a name such as `confusion/cat/dog`. The groups are matrix, actual class and predicted class."""
    matches = (pattern.fullmatch(name) for pattern in _CELL)
    return next((match for match in matches if match and is_confusion_matrix(match[1])), None)


def line(
    values: Mapping[str, Any], deciding: str = "", coverage: figure_coverage.Coverage = figure_coverage.FULL
) -> str:
    """Return `accuracy=0.812 loss=0.430`. values: numbers or decimal strings; None is skipped."""
    names = shown([name for name, value in values.items() if value is not None], deciding)
    figures = {name: f"{name}={sentences.number(float(values[name]))}" for name in names}
    if len(names) > 1 and len({coverage.count(name) for name in names}) == 1 and coverage.describe(names[0]):
        return f"{' '.join(figures.values())} (each from {coverage.describe(names[0])})"
    return " ".join(figure + coverage.remark(name) for name, figure in figures.items())


def for_status(scalars: Mapping[str, float], required: str = "") -> dict[str, float]:
    """Return the STATUS_METRICS leading metrics."""
    return {name: scalars[name] for name in leading(scalars, STATUS_METRICS, required)}


def _numeric(value: object, dimensions: int = _MAXIMUM_DIMENSIONS) -> float | list[float] | None:
    """Return a number or a flat list; None for anything else. A list is read only until it is too long."""
    if hasattr(value, "tolist"):  # strategies of the older API return values of numpy and PyTorch
        value = value.tolist()
    if isinstance(value, int):
        return int(value)
    if isinstance(value, float | numbers.Real):
        return float(value)
    if not dimensions or not isinstance(value, Sequence) or isinstance(value, str | bytes):
        return None
    flat: list[float] = []
    for item in value:
        part = _numeric(item, dimensions - 1)
        if part is None:
            return None
        flat += part if isinstance(part, list) else [part]
        if len(flat) > MAXIMUM_LIST_NUMBERS:
            break
    return flat


def _listed(names: Sequence[str]) -> str:
    printable = ("".join(filter(str.isprintable, name[:40])) for name in names[:_NAMED_METRICS])
    surplus = len(names) - _NAMED_METRICS
    return ", ".join(printable) + (f" and {surplus:,} more" if surplus > 0 else "")
