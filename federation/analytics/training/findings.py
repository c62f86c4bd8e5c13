"""Collects all that stops a training, so that one edit of training.yaml resolves it, and words it. Pure.

`schema_drift` compares the edges with each other, `model_check` one edge with a model, and `questions` finds
what only the user knows. Columns are named here as the tables spell them.
"""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final

from federation.analytics import settings as table_settings
from federation.analytics.disclosure.limits import Withheld
from federation.analytics.reader import cells, notation
from federation.analytics.training import gap_codes
from federation.api import sentences
from federation.apps.errors import NoResult

UNKNOWN: Final = "…"
"""Stands in an advised line for the value that the user must fill in."""

_SHOWN_CAUSES: Final = 4
"""The advised line still lists all columns."""
_SHOWN_VALUES: Final = 12
_ANSWERS: Final = (
    frozenset({"yes", "y", "true", "t", "ja", "j", "oui", "1"}),
    frozenset({"no", "n", "false", "f", "nein", "non", "0"}),
)
STAGE: Final = re.compile(r"[ivx]+[a-d]?")
_GRADE: Final = re.compile(rf"{STAGE.pattern}|.{{1,2}}|(.)\1+")
"""A code such as III, IIa, AB or AAA. Its beginning is another code, and no abbreviation of it."""


@dataclasses.dataclass
class Findings:
    """Each dictionary has an entry for each column, and its text continues a sentence about that column.

    Attributes:
        questions: Whole sentences. unlisted: The columns that they may not name to the hub.
        codes: The numbers that may stand for a missing value.
        scales, units: The numbers seem to be in another unit, or their cells say so.
        spellings: Classes or words that `values` can map. mappings: The entries of that setting.
        classes: All that the edges have named, if they disagree on them.
        lacking: Inputs that an edge does not have, or whose categories the model does not know.
    """

    settings: table_settings.Settings
    label: str = ""
    questions: list[str] = dataclasses.field(default_factory=list)
    unlisted: list[str] = dataclasses.field(default_factory=list)
    codes: dict[str, list[float]] = dataclasses.field(default_factory=dict)
    scales: dict[str, str] = dataclasses.field(default_factory=dict)
    units: dict[str, str] = dataclasses.field(default_factory=dict)
    spellings: dict[str, str] = dataclasses.field(default_factory=dict)
    mappings: dict[str, dict[str, str]] = dataclasses.field(default_factory=dict)
    classes: dict[str, str] = dataclasses.field(default_factory=dict)
    lacking: dict[str, str] = dataclasses.field(default_factory=dict)

    def add_codes(self, name: str, codes: Iterable[float]) -> None:
        if all_codes := sorted({*self.codes.get(name, ()), *codes}):
            self.codes[name] = all_codes

    def add_spelling(self, name: str, cause: str, mapping: Mapping[str, str]) -> None:
        self.spellings.setdefault(name, cause)
        self.mappings[name] = {**mapping, **self.mappings.get(name, {})}

    def add_classes(self, names: Iterable[str]) -> None:
        for name in names:
            self.classes.setdefault(cells.category(name), name)

    def refuse(self) -> None:
        """Raise Disagreement if anything was found."""
        if self.describe():
            raise Disagreement(self)

    def describe(self) -> str:
        """Return all causes, each kind with the line that resolves it."""
        parts = list(self.questions)
        if self.unlisted:
            parts.append(f"the columns that spec.columns does not list are {sentences.listed(self.unlisted)}")
        parts += self._describe_codes()
        if self.scales:
            subject = sentences.listed(list(self.scales))
            is_one = len(self.scales) == 1
            causes = f"it {min(self.scales.values())}" if is_one else _list_causes(self.scales)
            parts.append(
                f"{subject} {'seems' if is_one else 'seem'} to be in different units, because {causes}; "
                f"convert the values to one unit, or set {self._advise_numbers()} in training.yaml if they "
                "are right"
            )
        if self.units:
            ignored = [name for name in self.units if notation.key(name) != self.label]
            line = table_settings.advise("ignore", [*self.settings.ignore, *ignored])
            parts.append(_list_causes(self.units) + (f", or set {line} in training.yaml" if ignored else ""))
        if self.spellings:
            parts.append(f"{_list_causes(self.spellings)}; {self._advise_values()}")
        if self.lacking:
            parts.append(f"{_list_causes(self.lacking)}; fix the table, or {self._advise_optional()}")
        return ". Also, ".join(parts)

    def describe_without_cells(self) -> str:
        """Return what an edge that sends no summary may tell the hub: names of columns, and no figure."""
        parts = [*self.questions, *self._describe_codes()]
        kinds = {
            "another scale": self.scales,
            "another unit": self.units,
            "other kinds of values": self.spellings,
            "no values that the model knows": self.lacking,
        }
        if causes := [f"{kind} in {sentences.listed(list(names))}" for kind, names in kinds.items() if names]:
            parts.append(
                f"this edge's table differs from the model's columns, because it has {'; '.join(causes)}; "
                "ask its owner, whose client's log has the details and the line that resolves them"
            )
        return ". Also, ".join(parts)

    def list_causes(self) -> list[str]:
        """Return the causes without the lines, for an app that has no such settings."""
        kinds = (self.scales, self.units, self.spellings, self.lacking)
        causes = [f"{name} {cause}" for kind in kinds for name, cause in kind.items()]
        if self.codes:
            causes.insert(0, gap_codes.describe_cause(self.codes))
        if self.questions:
            where = f" in {sentences.listed(self.unlisted)}" if self.unlisted else ""
            causes.append(f"values repeat{where}, so set `--person COLUMN` if a person has several rows")
        return causes

    def _describe_codes(self) -> Iterator[str]:
        if self.codes:  # this line of `numbers` must not undo that for the scales
            accepting = dataclasses.replace(self.settings, numbers=(*self.settings.numbers, *self.scales))
            yield gap_codes.describe(self.codes, accepting)

    def _advise_numbers(self) -> str:
        return table_settings.advise("numbers", [*self.settings.numbers, *self.scales])

    def _advise_values(self) -> str:
        entries = [(column, old, new) for column, old, new in self.settings.replacements if new]
        for name, mapping in self.mappings.items():
            entries += [(name, old, new) for old, new in list(mapping.items())[:_SHOWN_VALUES]]
        line = json.dumps(table_settings.list_values(entries), ensure_ascii=False)
        steps = [f"set `values: {line}` in training.yaml"]
        if any(new == UNKNOWN for *_, new in entries):
            steps[0] += f", with the meaning in place of each {UNKNOWN}"
        names = set(map(notation.key, self.spellings))
        if self.classes:
            line = table_settings.advise("classes", sorted(self.classes.values(), key=cells.category))
            steps.insert(0, f"set {line} in training.yaml if these classes are all different")
        if names - {self.label}:
            steps.append("list a value in `gaps`, or a column in `ignore` or `categories`")
        return "; or ".join(steps)

    def _advise_optional(self) -> str:
        line = table_settings.advise(table_settings.OPTIONAL, [*self.settings.optional, *self.lacking])
        # An older project does not declare that key, and an override needs a default.
        place = "training.yaml" if self.settings.asks_time else "the run config of app/pyproject.toml"
        return f"set {line} in {place} to let such cells count as missing"


class Disagreement(NoResult, Withheld):
    """The tables do not fit each other or the model. An edge's owner reads more of it than the hub does."""

    def __init__(self, findings: Findings) -> None:
        super().__init__(findings.describe())
        self.findings = findings

    @property
    def shared_text(self) -> str:
        return self.findings.describe_without_cells()


def propose_mapping(values: Collection[str], known: Collection[str]) -> dict[str, str]:
    """Return for each unknown value of an edge the known one that it seems to mean, or UNKNOWN."""
    by_category = {cells.category(name): name for name in known}
    present = set(map(cells.category, values))
    strange = sorted(value for value in values if cells.category(value) not in by_category)
    unused = sorted(by_category.keys() - present)
    are_answers = present <= _ANSWERS[0] | _ANSWERS[1]  # beside 2, a 1 need not mean yes
    mapping = {}
    for value in strange:
        key = cells.category(value)
        matches = [name for name in unused if are_alike(key, name) and (are_answers or not key.isdecimal())]
        mapping[value] = by_category[matches[0]] if len(matches) == 1 else UNKNOWN
    return mapping


def are_alike(first: str, second: str) -> bool:
    """Whether two categories seem to mean the same, as y and yes do."""
    if any({first, second} <= answers for answers in _ANSWERS):
        return True
    short, long = sorted((first, second), key=len)
    if short == "no" or _GRADE.fullmatch(long):  # no is not short for normal
        return False
    return long.isalpha() and long.startswith(short)


def _list_causes(causes: Mapping[str, str]) -> str:
    shown = [f"{name} {cause}" for name, cause in causes.items()][:_SHOWN_CAUSES]
    others = list(causes)[_SHOWN_CAUSES:]
    return "; ".join([*shown, *([f"likewise {sentences.listed(others)}"] if others else [])])
