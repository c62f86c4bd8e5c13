"""What the run config says about the columns. Pure. A run config has only texts, so lists are written out:

ignore: name, "weight, net"
gaps: "-999; cholesterol: 0"
values: "outcome: 1=yes, 0=no; sex: w=f"
"""

from __future__ import annotations

import csv
import dataclasses
import io
import json
import re
from collections.abc import Collection, Iterable, Mapping

from federation.analytics.disclosure.limits import Limits
from federation.analytics.reader import notation
from federation.analytics.training import tasks
from federation.api import sentences
from federation.apps import owner_settings
from federation.apps.errors import NoResult

ALL_COLUMNS = ""
NONE = "none"
"""As the value of `person` or `time`, it answers that no column has that role."""
OPTIONAL = "optional-inputs"
_IN_BACKTICKS = re.compile(r"`([^`]+)`")
_QUOTED_COMMA = "\ue000"
"""A character for private use, which stands for a comma while a list is split."""


@dataclasses.dataclass(frozen=True)
class Settings:
    """Names of columns are as `name` writes them. Empty fields leave the choice to the data.

    person: the column that has the same value in all rows of a person.
    categories, numbers: columns that the model uses in this way, whatever they or their values look like.
    classes: those that the label may have. positive: of two classes, the one that is looked for.
    replacements: column, old value and new value. An empty new value is a gap.
    limits: those of the dataset's owner.
    time, threshold, folds, fold: only `training.validation` sets these. `of` must not read their keys,
        because an app of an earlier release may have keys of the same names.
    has_no_person, has_no_time: the setting is NONE, so `person` or `time` is empty.
    asks_time: the project is from 0.14.0 or later, and must say whether time matters; see `questions`.
    optional: inputs that an edge may lack, or whose categories the model need not know.
    is_random_part: a simulation has drawn this edge's rows from the same table as those of the others.
    """

    label: str = ""
    task: str = ""
    person: str = ""
    ignore: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    numbers: tuple[str, ...] = ()
    classes: tuple[str, ...] = ()
    positive: str = ""
    replacements: tuple[tuple[str, str, str], ...] = ()
    validation_fraction: float = 0.2
    limits: Limits = dataclasses.field(default_factory=Limits)
    time: str = ""
    threshold: float = 0.0
    folds: int = 0
    fold: int = 0
    has_no_person: bool = False
    has_no_time: bool = False
    asks_time: bool = False
    optional: tuple[str, ...] = ()
    is_random_part: bool = False

    @classmethod
    def of(cls, config: Mapping[str, object], node_config: Mapping[str, object] | None = None) -> Settings:
        """Read a run config, or raise NoResult. node_config: by default that of the client which calls."""

        def text(key: str) -> str:
            return str(config.get(key, "")).strip()

        fraction = float(text("validation-fraction") or cls.validation_fraction)
        if not 0 < fraction < 1:
            raise NoResult(f"validation-fraction is {fraction}; want a number between 0 and 1")
        if (task := text("task").lower()) not in ("", tasks.CLASSIFICATION, tasks.REGRESSION):
            raise NoResult(f"task is {task}; want {tasks.CLASSIFICATION} or {tasks.REGRESSION}")
        ignore, categories, numbers, optional = (
            tuple(map(name, split_names(text(key)))) for key in ("ignore", "categories", "numbers", OPTIONAL)
        )
        node_config = owner_settings.get_published() if node_config is None else node_config
        limits = Limits.parse(node_config)
        if text("leave-out"):  # those sites add zeros, so a masked sum can be that of this site alone
            limits = dataclasses.replace(limits, is_masked=False)
        return cls(
            label=name(text("label")),
            task=task,
            person="" if is_none(text("person")) else name(text("person")),
            ignore=ignore,
            categories=categories,
            numbers=numbers,
            classes=tuple(split_list(text("classes"))),
            positive=text("positive"),
            replacements=(*_gaps(text("gaps")), *_values(text("values"))),
            validation_fraction=fraction,
            limits=limits,
            has_no_person=is_none(text("person")),
            optional=optional,
            is_random_part=node_config.get(owner_settings.RANDOM_PART) is True,
        )

    @property
    def is_time_open(self) -> bool:
        return self.asks_time and not self.time and not self.has_no_time

    @property
    def held_out_lots(self) -> tuple[float, float]:
        """The part of the range from 0 to 1 whose rows are held out."""
        if self.folds:
            return self.fold / self.folds, (self.fold + 1) / self.folds
        return 0.0, self.validation_fraction

    def has_categories(self, column: str) -> bool:
        """Whether a column has categories even if its cells are numbers."""
        return column in self.categories or (notation.is_concept_id(column) and column not in self.numbers)

    def warn_of_unmatched(self, matched: Collection[int]) -> list[str]:
        """Return a warning if some replacements change no cell. matched: the places of the others."""
        entries = []
        for place, (column, old, new) in enumerate(self.replacements):
            if place not in matched and old.lower() not in notation.NOT_MEASURED - {"none"}:
                entry = f"{old}={new}" if new else old
                entries.append(f"{column}: {entry}" if column else entry)
        if not entries:
            return []
        return [f"No edge has a cell for {sentences.listed(entries)} of values or gaps. Check the spelling."]

    @property
    def named_columns(self) -> dict[str, str]:
        """Each column that a setting names, with that setting."""
        names = {column: "gaps" if not new else "values" for column, _, new in self.replacements}
        for key in ("ignore", "categories", "numbers"):
            names |= dict.fromkeys(getattr(self, key), key)
        names |= {self.person: "person", self.time: "time"}
        return {column: key for column, key in names.items() if column}


def is_none(text: str) -> bool:
    return text.strip().lower() == NONE


def name(text: str) -> str:
    return notation.key(unquote(text))


def unquote(text: str) -> str:
    """Return a column's name without the backticks that a formula needs around it."""
    match = _IN_BACKTICKS.fullmatch(text.strip())
    return match[1] if match else text


def listed(names: Iterable[str]) -> str:
    """Return the text of a setting that lists these names."""
    text = io.StringIO()
    csv.writer(text, lineterminator="").writerow(names)
    return text.getvalue()


def list_gaps(entries: Iterable[tuple[str, str]]) -> str:
    """Return the text of `gaps` or `values` for these pairs of a column and an item."""
    by_column: dict[str, list[str]] = {}
    for column, item in entries:
        by_column.setdefault(column, []).append(listed([item]))
    parts = []
    for column, items in by_column.items():
        quoted = f"`{column}`" if set(column) & set(":;") else column
        parts.append(f"{quoted}: {', '.join(items)}" if column else ", ".join(items))
    return "; ".join(parts)


def list_values(entries: Iterable[tuple[str, str, str]]) -> str:
    """Return the text of `values` for these columns, each with an old and a new value."""
    return list_gaps((column, f"{old}={new}") for column, old, new in entries)


def advise(key: str, names: Iterable[str]) -> str:
    """Return the line of training.yaml that lists these columns."""
    return f"`{key}: {json.dumps(listed(dict.fromkeys(names)), ensure_ascii=False)}`"


def split_list(text: str) -> list[str]:
    return [item.strip() for row in csv.reader([text], skipinitialspace=True) for item in row if item.strip()]


def split_names(text: str) -> list[str]:
    """As `split_list`, but a comma between backticks belongs to a name."""
    protected = _IN_BACKTICKS.sub(lambda match: match[0].replace(",", _QUOTED_COMMA), text)
    return [item.replace(_QUOTED_COMMA, ",") for item in split_list(protected)]


def partition_name(entry: str, sign: str) -> tuple[str, str, str]:
    """As `str.partition`, but a name in backticks at the start may have the sign."""
    entry = entry.lstrip()
    quoted = match[0] if (match := _IN_BACKTICKS.match(entry)) else ""
    before, separator, after = entry.removeprefix(quoted).partition(sign)
    return quoted + before, separator, after


def _by_column(text: str) -> Iterable[tuple[str, str]]:
    while text:
        part, _, text = partition_name(text, ";")
        column, colon, items = partition_name(part, ":")
        if not colon:
            column, items = ALL_COLUMNS, part
        yield from ((name(column), item) for item in split_list(items.strip()))


def _gaps(text: str) -> Iterable[tuple[str, str, str]]:
    return ((column, code, "") for column, code in _by_column(text))


def _values(text: str) -> Iterable[tuple[str, str, str]]:
    for column, item in _by_column(text):
        old, _, new = (part.strip() for part in item.rpartition("="))
        if not (column and old and new):
            raise NoResult(f'values has {item!r}; write it as in "outcome: 1=yes, 0=no; sex: w=f"')
        yield column, old, new
