"""Reads an edge's tables, and divides their texts into those for training and those that are held out."""

import dataclasses

import numpy as np

from federation.tables import cells, holding_out, reading
from federation.tables.disclosure import training
from federation.tables.disclosure.limits import Withheld
from federation.tables.settings import Settings

from .options import Options


@dataclasses.dataclass(frozen=True)
class Rows:
    """answers: empty for a classifier. labels: each text's place in the classes. persons: from 0."""

    texts: list[str]
    answers: list[str]
    labels: cells.Indices
    persons: cells.Indices


@dataclasses.dataclass(frozen=True)
class Division:
    """unused: how many rows lack a text, a label or an answer, or have a class that is not listed."""

    training: Rows
    held_out: Rows
    unused: int


def divide(path: str, settings: Settings, options: Options) -> Division:
    """Read the tables, or raise ValueError. The owner's limits in `settings` decide which rows are used."""
    table = reading.read(path, dataclasses.replace(settings, label=options.target), keeps_all_rows=True)
    for name in (options.text, options.target):
        if name not in table.columns:
            raise Withheld(f"no table has the column {name}; correct text in training.yaml")
        if name in table.kept:
            raise Withheld(f"this edge's owner does not let templates use {name}; name another column")
    all_rows = len(table)
    table = table.rows(~table[options.text].is_gap & ~table[options.target].is_gap)
    if options.classes:
        labels = table[options.target].indices_in(options.classes)
        table = table.rows(labels >= 0)
    if not table.persons.are_enough:
        raise table.refuse(
            "too few persons have a text with a usable label", "check classes in training.yaml"
        )

    split = _hold_out(table, settings, options)
    if settings.validation_fraction:  # the metrics of a few persons would tell about each of them
        split = training.hold_out_enough(split, table.persons)
    if not table.persons[split.training].are_enough:
        raise table.refuse("too few persons remain for training", "lower validation-fraction")
    return Division(
        _select(table, split.training, options),
        _select(table, split.held_out, options),
        all_rows - len(table),
    )


def _hold_out(table: reading.Table, settings: Settings, options: Options) -> holding_out.Split:
    """Keep each person's rows on one side. Without persons, keep the copies of a text on one side."""
    group = settings.person or table.person or options.text
    if group == table.person and table[group].is_gap.all():  # the owner hides its values, but not who is who
        numbers = cells.Column.of(table.persons.keys.astype(float).tolist())
        table = dataclasses.replace(table, columns=table.columns | {group: numbers})
    return holding_out.split(table, [options.text, options.target], settings.validation_fraction, group)


def _select(table: reading.Table, rows: cells.Indices, options: Options) -> Rows:
    chosen = table.rows(rows)
    return Rows(
        texts=_to_strings(chosen[options.text]),
        answers=[] if options.classes else _to_strings(chosen[options.target]),
        labels=chosen[options.target].indices_in(options.classes),
        persons=np.unique(chosen.persons.keys, return_inverse=True)[1],
    )


def _to_strings(column: cells.Column) -> list[str]:
    """The reader has turned a cell such as 42 into a number."""
    return [
        cells.category(number) if code == cells.NO_TEXT else column.texts[code]
        for number, code in zip(column.numbers.tolist(), column.codes.tolist(), strict=True)
    ]
