"""The label and the columns of a model, which turn rows into numbers in the same way at all edges.

`columns.json` of an app, and the array `columns` of a model, have a schema as JSON:

    {"label": "outcome", "classes": ["healthy", "ill"],    a regression has "target": [mean, spread]
     "numbers": {"weight": [mean, spread]}, "texts": {"sex": ["f", "m"]},
     "dates": {"visit": [mean, spread]}, "units": {"weight": "kg"},    optional; dates in days since 1970
     "shares": [0.8, 0.2],                                             optional; of the classes
     "cycles": ["stamp"],              with `time`: dates of which the model gets only weekday and time of day
     "threshold": ["ill", 0.2]}        with `threshold`: this class is predicted from this probability on

A model also records its training in `split` and `seen`. A model that lacks them is from 0.12.0, or was
trained with an edge on that version, which refuses unknown keys. It keeps its split and its answers.

`sample` and `censored` are from 0.14.0. An edge on 0.13.0 refuses them too, unless its project is newer.
"""

from __future__ import annotations

import datetime as dt
import functools
import json
import math
from collections.abc import Sequence
from typing import Annotated, Any, Final, Literal

import numpy as np
import numpy.typing as npt
import pydantic

from federation.analytics import reading
from federation.analytics import settings as table_settings
from federation.analytics.reader import cells, dates_and_units, times
from federation.analytics.training import tasks
from federation.apps.errors import NoResult, ShareableValueError

DAY_ZERO: Final = dt.datetime.fromisoformat("1970-01-01")
READS_LIMITS: Final = "read"
REFUSES_LIMITS: Final = "stop"
"""The values of `Schema.censored`. They are equally long, because a rule may bound the model's bytes."""

_POSITIVE: Final = {
    "case",
    "yes",
    "y",
    "true",
    "positive",
    "ja",
    "oui",
    "ill",
    "sick",
    "dead",
    "died",
    "deceased",
    "death",
    "malignant",
}
_NEGATIVE: Final = {
    "no",
    "n",
    "false",
    "negative",
    "nein",
    "none",
    "healthy",
    "well",
    "normal",
    "alive",
    "living",
    "survived",
    "censored",
}
_Scale = tuple[float, Annotated[float, pydantic.Field(gt=0)]]
_Name = Annotated[str, pydantic.AfterValidator(table_settings.name)]


class HeldOut(pydantic.BaseModel, extra="forbid"):
    """The settings that have chosen the rows on which a model was not trained; see `splits`."""

    lots: tuple[float, float]
    person: str = ""
    time: str = ""


class SeenCells(pydantic.BaseModel, extra="forbid"):
    """The kinds of cells that a training has seen, as far as the edges' summaries show them.

    Attributes:
        with_gaps, without_gaps: Inputs that surely had missing values, and those that surely had none.
        closed: Inputs of which the schema has every category.
        signs: By input, the signs such as % that its numbers had.
    """

    with_gaps: list[str] = []
    without_gaps: list[str] = []
    closed: list[str] = []
    signs: dict[str, str] = {}


class Sample(pydantic.BaseModel, extra="forbid"):
    """What `model_check` must know about the tables from which the columns were found.

    Attributes:
        scales: By column, the mean and spread of each edge that is far from those of all edges together.
        units: By column, the signs such as $ that its cells had, or what the row of units said.
    """

    scales: dict[_Name, list[_Scale]] = {}
    units: dict[_Name, list[str]] = {}


class Schema(pydantic.BaseModel):
    """censored: whether a cell such as >300 counts as its limit. It also makes edges check their tables."""

    model_config = pydantic.ConfigDict(extra="forbid", allow_inf_nan=False, coerce_numbers_to_str=True)

    label: _Name
    classes: list[str] = []
    shares: list[float] = []
    target: _Scale | None = None
    numbers: dict[_Name, _Scale] = {}
    texts: dict[_Name, list[str]] = {}
    dates: dict[_Name, _Scale] = {}
    units: dict[_Name, str] = {}
    cycles: list[_Name] = []
    threshold: tuple[str, Annotated[float, pydantic.Field(gt=0, lt=1)]] | None = None
    split: HeldOut | None = None
    seen: SeenCells | None = None
    sample: Sample | None = None
    censored: Literal["read", "stop"] | None = None

    @classmethod
    def parse(cls, text: bytes | str) -> Schema:
        """Read a schema from its JSON. Raises: NoResult."""
        try:
            schema = cls.model_validate(json.loads(text))
        except pydantic.ValidationError as error:
            fault = error.errors()[0]
            raise NoResult(f"columns.json: {'.'.join(map(str, fault['loc']))}: {fault['msg']}") from None
        except ValueError as error:
            raise NoResult(f"columns.json is not JSON: {error}") from None
        if (schema.target is None) == (len(schema.classes) < 2):
            raise NoResult("columns.json needs either two or more classes, or a target")
        if schema.threshold and (len(schema.classes) != 2 or schema.threshold[0] not in schema.classes):
            raise NoResult("the threshold in columns.json must be for one of two classes; remove it")
        return schema

    def to_json(self) -> str:
        document = self.model_dump(exclude_defaults=True) | {"numbers": self.numbers, "texts": self.texts}
        # Without the blanks, a model with the new keys still fits a rule that was made for 0.13.0.
        return json.dumps(document, indent=None if self.censored else 1)

    def without_training(self) -> Schema:
        """Return only the columns, as columns.json has them."""
        return self.model_copy(update={"split": None, "seen": None, "censored": None})

    def with_split(self, settings: table_settings.Settings) -> Schema:
        split = HeldOut(lots=settings.held_out_lots, person=settings.person, time=settings.time)
        return self.model_copy(update={"split": split})

    @property
    def inputs(self) -> list[str]:
        return [*self.numbers, *self.texts, *self.dates, *self.cycles]

    @property
    def task(self) -> str:
        return tasks.CLASSIFICATION if self.classes else tasks.REGRESSION

    @property
    def description(self) -> str:
        if self.classes:
            return f"{self.task}: predicts {self.label}, one of {len(self.classes)} classes"
        unit = self.units.get(self.label)
        return f"{self.task}: predicts {self.label}, a number{f' in {unit}' if unit else ''}"

    def positive(self, named: str = "") -> int:
        """Return which of two classes is looked for: the named one, one such as yes, or the rarer one."""
        is_rarer = not self.shares or self.shares[1] <= self.shares[0]
        usual = 1 if self.classes == ["0", "1"] else int(is_rarer)
        return positive_of(self.label, self.classes, named, "positive", usual)

    def choose_classes(self, probabilities: cells.Floats) -> cells.Indices:
        """Return the number of the class that the model predicts for each row of rows x classes."""
        if self.threshold is None:
            return np.asarray(probabilities.argmax(axis=1))
        name, least_probability = self.threshold
        positive = self.classes.index(name)
        is_positive = probabilities[:, positive].astype(np.float64) >= least_probability
        return np.where(is_positive, positive, 1 - positive)

    def numbers_in(self, table: reading.Table, name: str) -> cells.Floats:
        """Return a column of numbers or dates without its scale; NaN for a gap. Raises: ValueError."""
        column = table[name]
        if name in self.dates:
            return np.asarray(column.by_text(day, np.nan))
        if name in self.cycles:
            return np.asarray(column.by_text(times.read_clock_days, np.nan))
        if self.censored == READS_LIMITS and name != self.label:
            column = table.read_limits(name)
        if not column.texts:
            return column.numbers
        quantities = column.by_text(functools.partial(self.read_quantity, name), np.nan)
        return np.where(np.isnan(column.numbers), quantities, column.numbers)

    def read_quantity(self, name: str, text: str) -> float:
        """Return the number of a text in a column of numbers; NaN if it has none. Raises: ValueError."""
        unit = self.units.get(name, "")
        value, cell_unit = dates_and_units.quantity(text) or (math.nan, unit)
        if unit and dates_and_units.unit_key(cell_unit) != dates_and_units.unit_key(unit):
            raise ShareableValueError(f"{name} has another unit than {unit}; convert it, or add it to ignore")
        return value if unit else math.nan

    def targets(self, table: reading.Table) -> npt.NDArray[Any]:
        """Return the number of each row's class, or its scaled label. Raises: ValueError."""
        if self.target is not None:
            targets = (self.numbers_in(table, self.label) - self.target[0]) / self.target[1]
            if np.isnan(targets).any():
                raise ShareableValueError(
                    f"{self.label} has text, and a regression needs numbers; correct it"
                )
            return targets
        if ((places := table[self.label].indices_in(self.classes)) < 0).any():
            raise ShareableValueError(
                f"{self.label} has other classes than {', '.join(self.classes)}, perhaps too rare to be "
                "named; map them with values in training.yaml"
            )
        return places.astype(np.int64)


def positive_of(label: str, values: Sequence[str], named: str, setting: str, otherwise: int) -> int:
    """Return the place of the named one of two values, or of one such as yes. Raises: NoResult."""
    names = [cells.category(value) for value in values]
    if named and cells.category(named) not in names:
        raise NoResult(f"{setting} is {named}, and {label} has {' and '.join(values)}; name one of these")
    if not named and sorted(names) == ["f", "t"]:  # PostgreSQL's booleans
        return names.index("t")
    for place, (name, other) in enumerate((names, names[::-1])):
        if name == cells.category(named) if named else name in _POSITIVE or other in _NEGATIVE:
            return place
    return otherwise


@functools.lru_cache(maxsize=50_000)  # each part of a scored file has the same dates again
def day(text: str) -> float:
    """Return the days from 1970 to a date; NaN for any other text."""
    date = dates_and_units.date(text)
    return math.nan if date is None else (date - DAY_ZERO) / dt.timedelta(days=1)
