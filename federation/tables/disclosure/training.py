"""Chooses and changes the rows from which a template computes its model and its metrics. Pure.

An edge does not refuse a training for a rare value. It replaces the cell or leaves the row out, and says so:

    a class, or an extreme label, of too few persons    the rows are left out
    a category of too few persons                       counts as a gap
    gaps of too few persons, or an extreme number       get the column's usual value at this edge
    too few persons whom the columns set apart          the rows are left out, if sums of products leave

The check runs on all rows, and again on the training rows, because the hub reads sums of both.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from federation.tables import holding_out, measuring, newton, reading
from federation.tables.cells import Flags, Floats, Indices
from federation.tables.disclosure.limits import TooFewPersons, Withheld
from federation.tables.disclosure.persons import Persons, find_varying
from federation.tables.schema import Schema
from federation.tables.settings import Settings

METRIC: Final = "hanse.withheld."
"""Begins the name of a metric for each flag of `Division.withheld`. Masks let no list leave."""
STAYS_OUT: Final = 2
GAP: Final = -1

_MOST_SET_APART: Final = 0.25
"""Without a larger share of its rows, an edge would train on a selection and not on its data."""


@dataclasses.dataclass(frozen=True)
class Examples:
    """Holds the rows of one side as numbers.

    features: rows x numbers. targets: numbers of classes, or the scaled label.
    """

    features: Floats
    targets: npt.NDArray[Any]
    persons: Persons

    def may_send_trees(self, leaves: npt.NDArray[Any]) -> bool:
        """Whether each leaf has enough persons, as its value is their mean. leaves: rows x trees."""
        return not any(self.persons.find_rare(tree).any() for tree in leaves.T)

    def count_scores(self, probabilities: Floats, schema: Schema) -> Indices:
        """Return `measuring.histograms` with enough persons in each bin.

        Both classes have the same bins. Bins that were joined for each class alone would separate them.
        """
        places = self.persons.join_bins(measuring.bin_scores(probabilities, schema), measuring.BINS)
        cells = (self.targets * measuring.BINS + places)[places >= 0]
        return np.bincount(cells, minlength=2 * measuring.BINS).reshape(2, measuring.BINS)


@dataclasses.dataclass(frozen=True)
class Division:
    """Holds the training rows and the held-out rows of an edge.

    clusters: for each held-out row, the number of the person whom the training's settings name.

    withheld: for the label and then each input, 1 if values are left out or replaced; or `[STAYS_OUT]`.
    refusal: why the edge uses no row; empty if it does.
    """

    training: Examples
    held_out: Examples
    clusters: Indices
    withheld: list[int]
    refusal: str = ""


def to_metrics(flags: Sequence[int], schema: Schema) -> dict[str, int]:
    """Every edge sends the same names, because the hub warns of a metric that some edges lack."""
    padded = [*flags, *[0] * (len(schema.inputs) + 1 - len(flags))]
    return {f"{METRIC}{place}": flag for place, flag in enumerate(padded)}


def read_flags(metrics: Mapping[str, Any], schema: Schema) -> list[int]:
    """Return `Division.withheld` from the metrics of a reply."""
    flags = [round(metrics.get(f"{METRIC}{place}", 0)) for place in range(len(schema.inputs) + 1)]
    return flags[:1] if flags[0] == STAYS_OUT else flags


def divide(
    table: reading.Table,
    schema: Schema,
    settings: Settings,
    seed: object,
    to_features: Callable[[reading.Table, Schema], Floats],
    *,
    sends_products: bool,
) -> Division:
    """Return the rows to train on and the held-out ones; both empty if too few remain. Raises: ValueError.

    sends_products: the edge sends sums of the products of two features, as for Newton's method.
    """
    _check_columns(table, schema, settings)
    try:
        return _divide(table, schema, settings, seed, to_features, sends_products=sends_products)
    except TooFewPersons as refusal:
        nobody = table.rows(np.zeros(0, np.intp))
        examples = Examples(to_features(nobody, schema), schema.targets(nobody), nobody.persons)
        return Division(examples, examples, np.zeros(0, np.intp), [STAYS_OUT], str(refusal))


def _divide(
    table: reading.Table,
    schema: Schema,
    settings: Settings,
    seed: object,
    to_features: Callable[[reading.Table, Schema], Floats],
    *,
    sends_products: bool,
) -> Division:
    changed = table.kept & {*schema.inputs}
    table = _blend(table.rows(_keep_labels(table, schema, changed)), schema, changed)
    split = holding_out.split(
        table, [schema.label, *schema.inputs], settings.validation_fraction, settings.person, seed
    )
    split = _balance(split, table.persons, table[table.label].categories()[1] if schema.classes else None)
    rows = split.training
    while True:
        rows = rows[_keep_labels(table.rows(rows), schema, changed)]
        side = _blend(table.rows(rows), schema, changed)
        training = Examples(to_features(side, schema), schema.targets(side), side.persons)
        is_apart = _find_set_apart(training, schema) if sends_products else np.zeros(0, np.bool_)
        if not is_apart.any():
            break
        changed.add(schema.label)
        if len(rows := rows[~is_apart]) < (1 - _MOST_SET_APART) * len(split.training):
            raise table.refuse("the model's columns set single persons apart", "list columns in ignore")
    # The summary has sums of all rows, and those of the training rows can be subtracted from them.
    if table.persons[np.setdiff1d(np.arange(len(table)), rows)].are_few:
        raise table.refuse("the rows beside the training rows are those of too few persons", "add rows")
    side = table.rows(split.held_out)
    held_out = Examples(to_features(side, schema), schema.targets(side), side.persons)
    flags = [int(name in changed) for name in (schema.label, *schema.inputs)]
    return Division(training, held_out, split.persons, flags)


def find_usable_labels(table: reading.Table, values: npt.NDArray[Any]) -> Flags:
    """Return the rows whose label may enter a sum, or raise Withheld if they are too few.

    values: numbers of classes (integers), or finite floats.
    """
    persons, is_rewritten = table.persons, table.find_rewritten(table.label)
    if values.dtype.kind == "f":
        is_kept, step = np.ones(len(values), np.bool_), "add rows"
        while (is_exposed := persons[is_kept].find_exposed(values[is_kept], is_rewritten[is_kept])).any():
            is_kept[np.flatnonzero(is_kept)[is_exposed]] = False
    else:
        is_kept, step = ~persons.find_rare(values), "merge classes with values"
    if not persons[is_kept].are_enough:
        raise table.refuse(f"too few persons have a usable {table.label}", step)
    return is_kept


def release_numbers(table: reading.Table, name: str, values: Floats) -> Floats:
    """Return the numbers of a column whose mean and variance may leave. values: NaN for a gap."""
    is_filled = ~np.isnan(values)
    values = values[is_filled]
    sources = _blend_numbers(values, table.persons[is_filled], table.find_rewritten(name)[is_filled])
    return np.asarray(values[sources[sources != GAP]])


def _blend_numbers(values: Floats, persons: Persons, is_rewritten: Flags) -> Indices:
    """Return for each row the row whose number it gets, or GAP. values: NaN for a gap."""
    own, is_gap = np.arange(len(values)), np.isnan(values)
    sources = np.where(is_gap, GAP, own)
    is_changed = is_gap & persons[is_gap].are_few
    # The usual value must be one that remains, or else a rare one would spread.
    while persons[is_kept := ~is_gap & ~is_changed].are_enough:
        sources[is_changed] = own[is_kept][persons[is_kept].find_middle(values[is_kept])]
        rows = np.flatnonzero(sources != GAP)
        is_exposed = persons[rows].find_exposed(values[sources[rows]], is_rewritten[sources[rows]])
        if not is_exposed.any():
            return sources
        if is_changed[sources[rows[is_exposed]]].all():
            break
        is_changed[sources[rows[is_exposed]]] = True
    return np.full(len(values), GAP)


def _blend_categories(places: Indices, persons: Persons) -> Indices:
    """Return for each row the row whose category it gets, or GAP. places: GAP for a gap."""
    is_gap = (places == GAP) | persons.find_rare(places)
    sources = np.where(is_gap, GAP, np.arange(len(places)))
    # The sums of all rows, less those of each category, are the sums of the gaps.
    if persons[is_gap].are_few and not is_gap.all():
        sources[is_gap] = np.argmax(places == np.bincount(places[~is_gap]).argmax())
    return sources


def _blend(table: reading.Table, schema: Schema, changed: set[str]) -> reading.Table:
    """Return a table whose inputs set no few persons apart. changed: gets the names of changed columns."""
    columns = dict(table.columns)
    for name in schema.inputs if table.limits.is_active else ():
        column = table[name]
        if name in schema.texts:
            places = column.indices_in(schema.texts[name])
            is_gap = places == GAP
            sources = _blend_categories(np.where(table.names_persons(name), GAP, places), table.persons)
        else:
            values = schema.numbers_in(table, name)
            is_gap, sources = (
                np.isnan(values),
                _blend_numbers(values, table.persons, table.find_rewritten(name)),
            )
        if (sources != np.where(is_gap, GAP, np.arange(len(table)))).any():
            columns[name] = column[sources].with_value(sources == GAP, None)
            changed.add(name)
    return dataclasses.replace(table, columns=columns)


def _check_columns(table: reading.Table, schema: Schema, settings: Settings) -> None:
    """The schema comes in a message. It must agree with the run config, which the owner has reviewed."""
    if settings.label not in ("", schema.label) or {*settings.ignore} & {*schema.inputs}:
        raise Withheld("the model has other columns than label and ignore allow; correct training.yaml")
    if table.limits.person in schema.inputs:
        raise Withheld(f"{table.limits.person} names the persons of this edge; list it in ignore")
    table.require(schema.inputs)
    table.check_label(is_class=bool(schema.classes))


def _keep_labels(table: reading.Table, schema: Schema, changed: set[str]) -> Flags:
    values = table[table.label].categories()[1] if schema.classes else schema.targets(table)
    is_kept = find_usable_labels(table, values)
    changed.update([schema.label] * (not is_kept.all()))
    return is_kept


def _balance(split: holding_out.Split, persons: Persons, classes: Indices | None) -> holding_out.Split:
    """Move persons between the sides, so that enough are held out, and enough of each class train."""
    if persons.minimum <= 1:
        return split
    by_lot = np.argsort(split.lots, kind="stable")
    balanced = _hold_out_enough(split, persons, by_lot)
    if classes is None:
        return balanced
    is_trained = ~persons[balanced.training].find_rare(classes[balanced.training])
    if len(np.unique(classes[balanced.training[is_trained]])) == len(np.unique(classes)):
        return balanced
    last_of_each_class = [
        _take_persons(persons, by_lot[classes[by_lot] == own][::-1]) for own in np.unique(classes)
    ]
    return _hold_out_enough(
        split, persons, by_lot[~np.isin(persons.keys[by_lot], np.hstack(last_of_each_class))]
    )


def _hold_out_enough(split: holding_out.Split, persons: Persons, candidates: Indices) -> holding_out.Split:
    """Hold out further persons until there are enough; nobody if too few would remain.

    candidates: the rows that may be held out, in the order of their lots.
    """
    order = np.concatenate([split.held_out, split.training])
    is_held_out = np.isin(order, np.intersect1d(split.held_out, candidates))
    if persons[order[is_held_out]].are_enough:
        if is_held_out.sum() == len(split.held_out):
            return split
        owners = split.lots
    else:
        owners = persons.keys.astype(np.uint64)
        is_held_out = np.isin(persons.keys[order], _take_persons(persons, candidates))
    is_held_out &= persons[order[is_held_out]].are_enough and persons[order[~is_held_out]].are_enough
    clusters = np.unique(owners[order[is_held_out]], return_inverse=True)[1]
    return holding_out.Split(order[~is_held_out], order[is_held_out], clusters, split.lots)


def _take_persons(persons: Persons, rows: Indices) -> Indices:
    """Return the keys of the first persons of these rows, as many as the owner's minimum."""
    keys = persons.keys[rows]
    return keys[np.sort(np.unique(keys, return_index=True)[1])[: persons.minimum]]


def _find_set_apart(examples: Examples, schema: Schema) -> Flags:
    """A wider model sends no products, and has more columns than rows anyway."""
    if len(find_varying(examples.features)) > newton.MAXIMUM_COEFFICIENTS:
        return np.zeros(0, np.bool_)
    labels = np.eye(len(schema.classes))[examples.targets] if schema.classes else examples.targets
    return examples.persons.find_set_apart(np.column_stack([examples.features, labels]))
