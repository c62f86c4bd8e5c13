"""Filters and sorts runs by any metric or setting, and chooses the columns of their table. Pure."""

from __future__ import annotations

import dataclasses
import difflib
import math
import operator
import re
import unicodedata
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from coordinator.models import divergence
from coordinator.models.runs import Record
from federation.api import sentences
from federation.api.fields import metric_directions
from hanse.common.display import noise_intervals, tables
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.results import model_cards, setting_paths

_COMPARISONS: Mapping[str, Callable[[Any, Any], bool]] = {
    "<=": operator.le, ">=": operator.ge, "!=": operator.ne, "==": operator.eq,
    "=": operator.eq, "<": operator.lt, ">": operator.gt, "~": operator.contains,
}  # fmt: skip
_CONDITION = re.compile(rf"([^<>=!~]+)({'|'.join(_COMPARISONS)})(?![<>=])(.*)", re.DOTALL)
_TAG = "tag"
"""In a condition, it stands for each tag of a run, unless a metric or a setting has this name."""


@dataclasses.dataclass(frozen=True)
class Condition:
    """A comparison such as `auc>0.8`. option: what its errors begin with; may be empty."""

    column: str
    sign: str
    operand: str
    text: str
    option: str

    def bind(self, records: Sequence[Record]) -> Callable[[Record], bool]:
        """Return the test of a run. records: all runs. It and the test raise Refused."""
        if _means_tags(self.column, records):
            combine = all if self.sign == "!=" else any
            return lambda record: combine(map(self.accepts, record.notes.tags))
        column = find_column(self.column, records, self.option)
        if column == "state" and self.operand.casefold() == divergence.WORD.casefold():
            return lambda record: self.accepts(record.shown_state)
        return lambda record: self.accepts(value_of(record, column), is_rounded=column in record.metrics)

    def accepts(self, value: Any, *, is_rounded: bool = False) -> bool:
        """Whether a value meets it. is_rounded: the value also equals what a table shows. Raises: Refused."""
        compare = _COMPARISONS[self.sign]
        if value is None:
            return self.sign == "!="
        if self.sign == "~" or not _is_number(value):
            operand = model_cards.shown(unicodedata.normalize("NFC", self.operand))
            return compare(model_cards.shown(value, is_exact=True).casefold(), operand.casefold())
        try:
            number = float(self.operand)
        except ValueError:
            subject = f"{self.option} {self.text}".lstrip()
            raise Refused(f"{subject}: {self.operand!r} is not a number such as 0.8") from None
        if is_rounded and self.sign in ("=", "==", "!=") and sentences.number(value) == self.operand:
            return self.sign != "!="
        return compare(value, number)


def parse_condition(text: str, option: str) -> Condition:
    """Read a condition for the terminal, `import hanse` or the web UI. Raises: Refused."""
    match = _CONDITION.fullmatch(text)
    if match is None:
        form = "in quotes, such as 'auc>0.8'," if option else "such as auc>0.8,"
        raise Refused(f"{option} {text}: write a comparison {form} with =, !=, <, <=, >, >= or ~".lstrip())
    return Condition(match[1].strip(), match[2], match[3].strip().strip("'\""), text, option)


def _means_tags(column: str, records: Sequence[Record]) -> bool:
    return column.casefold() == _TAG and all(value_of(record, column) is None for record in records)


def select(
    records: Sequence[Record],
    *,
    where: Sequence[str] = (),
    tags: Sequence[str] = (),
    sort: str = "",
    reverse: bool = False,
) -> list[Record]:
    """Return the runs with all tags that meet all conditions, such as `auc>0.8`.

    sort: a metric (best first) or another column (smallest first). Runs without a value come last.

    Raises: Refused.
    """
    conditions = [parse_condition(text, "--where").bind(records) for text in where]
    required_tags = {unicodedata.normalize("NFC", tag.strip()) for tag in tags}
    matching = [
        record
        for record in records
        if required_tags <= set(record.notes.tags) and all(holds(record) for holds in conditions)
    ]
    if not sort:
        return matching[::-1] if reverse else matching
    name = find_column(sort, records, "--sort")
    order = direction(records, name)
    ranked = sorted(
        (record for record in matching if value_of(record, name) is not None),
        key=lambda record: _rank(value_of(record, name)),
        reverse=(order is not None and order.is_maximised) != reverse,
    )
    return ranked + [record for record in matching if value_of(record, name) is None]


def main_metric(records: Sequence[Record]) -> str:
    """Return the most telling metric of the last run that has one, and of an evaluation if there is any."""
    candidates = sorted(reversed(records), key=lambda record: record.phase == "Train")
    return next((name for record in candidates for name in record.main_metrics), "")


def direction(records: Sequence[Record], column: str) -> metric_directions.Direction | None:
    """Return which value of a metric is the best; None for another column. Raises: Refused.

    The first run whose spec.model.keep names the metric decides. Without one, the name does.
    """
    name = find_column(column, records, "metric")
    for record in records:
        if record.training.deciding_metric == name:
            return metric_directions.of(name, str(record.settings.get("spec.model.keep.mode")))
    return metric_directions.of(name) if any(name in record.metrics for record in records) else None


def note_direction(session: Session, records: Sequence[Record], column: str, other_order: str) -> None:
    """Say which direction a ranking has assumed. other_order: how the user gets the opposite."""
    order = direction(records, column) if column else None
    if order and (order.source is not metric_directions.Source.STATED or order.is_unusual):
        advice = "" if order.source is metric_directions.Source.CONVENTION else f"; if not, {other_order}"
        session.note(tables.plain(order.sentence() + advice))


def differing_settings(records: Sequence[Record]) -> list[str]:
    """Return the settings that differ, the app's own first. A run without a report knows only some."""
    names = dict.fromkeys(name for record in records for name in record.settings)
    has_reports = any("app" in record.settings for record in records)

    def differs(name: str) -> bool:
        values = [
            record.settings.get(name)
            for record in records
            if name in record.settings or "app" in record.settings or not has_reports
        ]
        return any(value != values[0] for value in values)

    return sorted(filter(differs, names), key=lambda name: name.startswith("spec."))


def named_columns(records: Sequence[Record], where: Sequence[str], sort: str) -> list[str]:
    """Return the metrics and settings that conditions and the order refer to."""
    compared = [parse_condition(text, "--where").column for text in where]
    typed = [sort, *(name for name in compared if not _means_tags(name, records))]
    names = [find_column(name, records, "--where") for name in typed if name]
    return [name for name in names if name not in _FACTS]


_FACTS: Mapping[str, Callable[[Record], Any]] = {
    "run": lambda record: record.run,
    "name": lambda record: record.notes.name,
    "training": lambda record: record.training.full_name,
    "state": lambda record: record.state,
    "rounds": lambda record: record.rounds,
    "created": lambda record: record.training.created_at or "",
    "tags": lambda record: ", ".join(record.notes.tags),
    "note": lambda record: record.notes.note,
}
"""The columns that every run has."""


def setting_columns(records: Sequence[Record], names: Sequence[str]) -> list[str]:
    """Return the columns of settings. One that is named like a fact or a metric gets its full path."""
    other_columns = {*_FACTS, *(name for record in records for name in record.metrics)}
    return [setting_paths.path_of(name) if name in other_columns else name for name in names]


def value_of(record: Record, column: str) -> Any:
    """Return a run's value in a column; None if it is missing or NaN."""
    if column in _FACTS:
        return _FACTS[column](record)
    value = record.metrics.get(column)
    if value is None:
        value = record.settings.get(column.removeprefix(setting_paths.RUN_CONFIG))
    return None if isinstance(value, float) and math.isnan(value) else value


def cell(record: Record, column: str) -> str:
    """Return a value for people. Metrics are rounded and settings are not."""
    value = record.shown_state if column == "state" else value_of(record, column)
    return model_cards.shown(value, is_exact=column not in record.metrics)


def labelled_cell(record: Record, column: str) -> str:
    """Return a value for a table of runs, with what a reader must know about a figure."""
    text, partial = cell(record, column), record.partial_metrics.get(column)
    if text and partial:
        text += f" ({partial})"
    return text + noise_intervals.label_metric(record, column)


def find_column(typed: str, records: Sequence[Record], option: str) -> str:
    name = typed.strip()
    for record in records:  # as `hanse runs compare` names them
        if (metric := name.removeprefix(f"{record.phase}.")) in record.metrics:
            return metric
    if not records or any(value_of(record, name) is not None for record in records):
        return name
    columns = {
        column.casefold(): column
        for record in records
        for column in (*record.metrics, *record.settings, *_FACTS)
    }
    if name.casefold() in columns:  # tables have upper-case headings
        return columns[name.casefold()]
    close = difflib.get_close_matches(name, list(columns.values()), 1)
    hint = (
        f"did you mean {close[0]}?" if close else f"there are {sentences.listed(list(columns.values()), 10)}"
    )
    raise Refused(f"{option} {name}: no run has such a metric or setting; {hint}".lstrip())


def _is_number(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _rank(value: Any) -> tuple[bool, float, str]:
    return (False, value, "") if _is_number(value) else (True, 0.0, str(value).casefold())
