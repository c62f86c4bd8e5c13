"""Chooses and changes the rows from which a template computes its model and its metrics. Pure.

An edge does not refuse a training for a rare input. It replaces the cell or leaves the row out, and says so:

    a category of too few persons                     counts as a missing value
    missing values of too few, or an extreme number   get the column's usual value at this edge
    the only person's number in a group               is averaged with others, if sums of products leave
    too few persons whom the inputs set apart         the rows are left out, if sums of products leave

No row is ever chosen by its label. An edge that dropped its few deaths would train on survivors, and the
model's risks would be too low. So an edge keeps a rare class where no sum of that class leaves by itself.
Otherwise it stays out as a whole, and so it does for an extreme label.

The check runs on all rows, and again on the training rows, because the hub reads sums of both.

A held-out set that is too small grows to the limit, or is dropped if too few would remain. If one fold has
too few people, or under a linear model too few of a class, no fold holds anyone out, because the hub could
subtract the other folds from the total. An edge also stays out if more than a quarter of its rows are set
apart, or if the inputs determine the label for all but a few people.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from federation.analytics import reading
from federation.analytics.disclosure import averaging, blending
from federation.analytics.disclosure.blending import GAP, StaysOut
from federation.analytics.disclosure.blending import Cause as Cause  # the templates use it from here
from federation.analytics.disclosure.limits import Withheld
from federation.analytics.disclosure.persons import Persons, find_varying
from federation.analytics.reader.cells import Flags, Floats, Indices
from federation.analytics.settings import Settings
from federation.analytics.training import findings, model_check, model_metrics, newton, splits
from federation.analytics.training.schema import Schema

METRIC: Final = "hanse.withheld."
"""Begins the name of a metric for each flag of `Division.withheld`. Masks let no list leave."""
DROPS_ROWS, STAYS_OUT, HOLDS_OUT_NOBODY, LACKS_TIMES, HAS_SMALL_FOLD, AVERAGES_LABELS = 1, 2, 4, 8, 16, 32
"""The first of these flags is their sum. STAYS_OUT is never added to another."""
CHANGES_CELLS, HIDES_COLUMN = 1, 2
"""The flag of an input is one of these, or 0."""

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
        """Return `model_metrics.histograms` with enough persons in each bin.

        Both classes have the same bins. Bins that were joined for each class alone would separate them.
        """
        places = self.persons.join_bins(model_metrics.bin_scores(probabilities, schema), model_metrics.BINS)
        cells = (self.targets * model_metrics.BINS + places)[places >= 0]
        return np.bincount(cells, minlength=2 * model_metrics.BINS).reshape(2, model_metrics.BINS)


@dataclasses.dataclass(frozen=True)
class Division:
    """Holds the training rows and the held-out rows of an edge.

    clusters: for each held-out row, the number of its person, or of its copies.

    withheld: a flag about the rows, and one for each input; or STAYS_OUT and its Cause.
    refusal: why the edge uses no row; empty if it does.
    blocks: for each held-out row, the number of its block of time; None without the setting `time`.
    """

    training: Examples
    held_out: Examples
    clusters: Indices
    withheld: list[int]
    refusal: str = ""
    blocks: Indices | None = None


def to_metrics(flags: Sequence[int], schema: Schema) -> dict[str, int]:
    """Every edge sends the same names, because the hub warns of a metric that some edges lack."""
    metrics = {f"{METRIC}{place}": 0 for place in range(len(schema.inputs) + 1)}
    return metrics | {f"{METRIC}{place}": flag for place, flag in enumerate(flags)}


def read_flags(metrics: Mapping[str, Any], schema: Schema) -> list[int]:
    """Return `Division.withheld` from the metrics of a reply, without the cause of STAYS_OUT."""
    flags = [round(metrics.get(f"{METRIC}{place}", 0)) for place in range(len(schema.inputs) + 1)]
    return [STAYS_OUT] if flags[0] == STAYS_OUT else flags


def read_cause(metrics: Mapping[str, Any]) -> Cause:
    """Return why the edge of a reply with STAYS_OUT stays out."""
    code = round(metrics.get(f"{METRIC}1", 0))
    return Cause(code) if code in list(Cause) else Cause.TOO_FEW_PERSONS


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
    if schema.split and not schema.seen and not table.limits.is_private:
        _compare_with_model(table, schema, settings)
    divider = _Divider(schema, settings, to_features, sends_products)
    try:
        return divider.divide(table, seed)
    except StaysOut as refusal:
        nobody = divider.to_examples(table.rows(np.zeros(0, np.intp)))
        no_rows = np.zeros(0, np.intp)
        blocks = no_rows if settings.time else None  # all edges must send the same metrics
        return Division(nobody, nobody, no_rows, [STAYS_OUT, int(refusal.cause)], str(refusal), blocks)


@dataclasses.dataclass(frozen=True)
class _Divider:
    """Holds the arguments of `divide` that all its steps need."""

    schema: Schema
    settings: Settings
    to_features: Callable[[reading.Table, Schema], Floats]
    sends_products: bool

    def divide(self, table: reading.Table, seed: object) -> Division:
        """Divide the rows, or raise StaysOut."""
        schema, settings = self.schema, self.settings
        self._check_labels(table)
        changed = dict.fromkeys(table.kept & {*schema.inputs}, HIDES_COLUMN)
        original, table = table, _blend(table, schema, changed)
        names = [schema.label, *schema.inputs]
        if schema.split:
            lottery = splits.draw_for_model(original, names, settings.person, seed)
        else:
            lottery = splits.draw(table, names, settings.person, seed)
        starts, has_small_fold = None, False
        if settings.time:
            if schema.split:
                starts = splits.find_starts_for_model(table, settings.validation_fraction)
            else:
                starts = splits.find_starts(table, settings.person)
            split = lottery.hold_out(_find_latest(starts, settings.validation_fraction, table.persons))
        elif settings.folds:
            folds = lottery.assign_folds(settings.folds)
            has_small_fold = self._has_small_fold(table, folds)
            split = lottery.hold_out((folds == settings.fold) & (not has_small_fold))
        else:
            split = lottery.hold_out(lottery.find_lowest(settings.validation_fraction))
            split = hold_out_enough(split, table.persons)
        # To hold out fewer of one class would choose rows by their label. So the edge holds out nobody.
        if self._needs_all_rows(table):
            split = _hold_out_nobody(split)
        changed_in_all_rows = dict(changed)
        try:
            training = self._choose_training(table, split.training, changed)
        except StaysOut:
            if not len(split.held_out):
                raise
            split, changed = _hold_out_nobody(split), changed_in_all_rows
            training = self._choose_training(table, split.training, changed)

        about_rows = DROPS_ROWS if len(training.targets) < len(split.training) else 0
        if has_small_fold:
            about_rows += HAS_SMALL_FOLD
        elif table.limits.is_active and not len(split.held_out):
            about_rows += HOLDS_OUT_NOBODY
        if schema.label in changed:
            about_rows += AVERAGES_LABELS
        if table.lacks_times:
            about_rows += LACKS_TIMES
        flags = [about_rows, *(changed.get(name, 0) for name in schema.inputs)]
        blocks = None if starts is None else splits.assign_blocks(starts[split.held_out])
        held_out = self.to_examples(table.rows(split.held_out))
        return Division(training, held_out, split.persons, flags, blocks=blocks)

    def _has_small_fold(self, table: reading.Table, folds: Indices) -> bool:
        """Whether any fold has too few persons, or too few of a class whose sums the hub reads.

        The runs of a sweep give the hub each fold's sums by subtraction, including those of a fold that is
        never held out. Rows borrowed from another fold could be subtracted too. So one small fold means that
        the edge holds out nobody in any run.
        """
        classes = self.schema.targets(table) if self._shows_classes(table) else np.zeros(len(table))
        rows_by_class = (classes == place for place in np.unique(classes))
        return any(table.persons[rows].find_rare(folds[rows]).any() for rows in rows_by_class)

    def to_examples(self, table: reading.Table) -> Examples:
        return Examples(self.to_features(table, self.schema), self.schema.targets(table), table.persons)

    def _shows_classes(self, table: reading.Table) -> bool:
        """Whether the hub reads this edge's sums of each class. A gradient of a linear model has them."""
        return bool(self.schema.classes) and self.sends_products and not table.limits.is_masked

    def _needs_all_rows(self, table: reading.Table) -> bool:
        """Whether a class would usually have too few persons left to train on."""
        if not self._shows_classes(table) or not table.limits.is_active:
            return False
        needed = math.ceil(table.persons.minimum / (1 - self.settings.validation_fraction))
        return bool(Persons(table.persons.keys, needed).find_rare(self.schema.targets(table)).any())

    def _check_labels(self, table: reading.Table) -> None:
        """Raise StaysOut unless the labels of all these rows may enter a sum."""
        if not self.schema.classes:
            blending.check_numeric_labels(table, self.schema.targets(table))
            return
        if not table.persons.are_enough:
            raise StaysOut(table, Cause.TOO_FEW_PERSONS)
        label = table[table.label]
        is_rare = table.persons.find_rare(label.category_indices())
        if (label[is_rare].indices_in(self.schema.classes) < 0).any():
            raise StaysOut(table, Cause.UNNAMED_CLASS)
        if is_rare.any() and self._shows_classes(table):
            raise StaysOut(table, Cause.RARE_CLASS)

    def _choose_training(self, table: reading.Table, rows: Indices, changed: dict[str, int]) -> Examples:
        """Return these rows, without those that their inputs set apart. Raises: StaysOut."""
        least_rows = (1 - _MOST_SET_APART) * len(rows)
        while True:
            self._check_labels(table.rows(rows))
            examples = self.to_examples(self._blend_training(table.rows(rows), changed))
            # A wider model sends no products, and has more columns than rows anyway.
            is_wide = len(find_varying(examples.features)) > newton.MAXIMUM_COEFFICIENTS
            if is_wide or not self.sends_products:
                return examples
            is_apart = examples.persons.find_set_apart(examples.features)
            if not is_apart.any():
                break
            rows = rows[~is_apart]
            if len(rows) < least_rows:
                raise StaysOut(table, Cause.SET_APART)
        # The summary has sums of all rows, and those of the training rows can be subtracted from them.
        has_small_rest = table.persons[np.delete(np.arange(len(table)), rows)].are_few
        if has_small_rest or self._labels_set_apart(table, examples):
            raise StaysOut(table, Cause.SET_APART)
        return examples

    def _blend_training(self, table: reading.Table, changed: dict[str, int]) -> reading.Table:
        """Return these rows without rare cells and lone values."""
        table = _blend(table, self.schema, changed)
        if not self.sends_products:
            return table
        averaged = averaging.hide_lone_values(table, self.schema, shows_classes=self._shows_classes(table))
        changed.update(dict.fromkeys(averaged, CHANGES_CELLS))
        return dataclasses.replace(table, columns={**table.columns, **averaged})

    def _labels_set_apart(self, table: reading.Table, examples: Examples) -> bool:
        """Whether the inputs give the label of all persons but a few."""
        labels = examples.targets
        if self.schema.classes:
            if not self._shows_classes(table):
                return False
            labels = np.eye(len(self.schema.classes))[labels]
        return bool(examples.persons.find_set_apart(np.column_stack([examples.features, labels])).any())


def _blend_categories(places: Indices, persons: Persons) -> Indices:
    """Return for each row the row whose category it gets, or GAP. places: GAP for a missing value."""
    is_gap = (places == GAP) | persons.find_rare(places)
    sources = np.where(is_gap, GAP, np.arange(len(places)))
    # The sums of all rows, less those of each category, are the sums of the missing values.
    if persons[is_gap].are_few and not is_gap.all():
        usual_place = np.bincount(places[~is_gap]).argmax()
        sources[is_gap] = np.argmax(places == usual_place)  # the first row that has it
    return sources


def _blend(table: reading.Table, schema: Schema, changed: dict[str, int]) -> reading.Table:
    """Return a table whose inputs set no few persons apart. changed: gets each changed column's flag."""
    columns = dict(table.columns)
    checked_names = schema.inputs if table.limits.is_active else ()
    for name in checked_names:
        column = table[name]
        if name in schema.texts:
            places = column.indices_in(schema.texts[name])
            is_gap = places == GAP
            sources = _blend_categories(np.where(table.names_persons(name), GAP, places), table.persons)
        else:
            values = schema.numbers_in(table, name)
            is_gap = np.isnan(values)
            sources = blending.blend_numbers(values, table.persons, table.find_rewritten(name))
        unchanged_sources = np.where(is_gap, GAP, np.arange(len(table)))
        if (sources != unchanged_sources).any():
            columns[name] = column[sources].with_value(sources == GAP, None)
            changed[name] = HIDES_COLUMN if (sources == GAP).all() else CHANGES_CELLS
    return dataclasses.replace(table, columns=columns)


def _check_columns(table: reading.Table, schema: Schema, settings: Settings) -> None:
    """The schema comes in a message. It must agree with the run config, which the owner has reviewed."""
    if settings.label not in ("", schema.label) or {*settings.ignore} & {*schema.inputs}:
        raise Withheld("the model has other columns than label and ignore allow; correct training.yaml")
    if settings.time in {*schema.inputs} - {*schema.cycles} - {""}:
        raise Withheld(f'the model uses the trend of the time column "{settings.time}"; train a new model')
    if table.limits.person in schema.inputs:
        raise Withheld(f"{table.limits.person} names the persons of this edge; list it in ignore")
    table.require(schema.inputs)
    table.check_label(is_class=bool(schema.classes))


def _compare_with_model(table: reading.Table, schema: Schema, settings: Settings) -> None:
    """Refuse what the hub would have refused if it had summaries. Raises: Disagreement."""
    disagreements = model_check.examine(table, schema, settings)
    if not schema.censored:  # the training is from 0.13.0, which looked only for codes
        disagreements = findings.Findings(settings, codes=disagreements.codes)
    disagreements.refuse()


def _find_latest(starts: Indices, fraction: float, persons: Persons) -> Flags:
    """Return the latest rows, from an earlier time if they have too few persons; none if too few remain."""
    cut_off = splits.find_cut_off(starts, fraction)
    latest_first = np.argsort(-starts)
    last_rows = latest_first[
        np.unique(persons.keys[latest_first], return_index=True)[1]
    ]  # one of each person
    is_held_out = starts >= min(cut_off, np.sort(starts[last_rows])[-persons.minimum])
    are_enough = persons[is_held_out].are_enough and persons[~is_held_out].are_enough
    return is_held_out & are_enough


def hold_out_enough(split: splits.Split, persons: Persons) -> splits.Split:
    """Hold out the persons with the lowest lots until there are enough; nobody if too few would remain."""
    if persons.minimum <= 1 or persons[split.held_out].are_enough:
        return split
    keys_by_lot = persons.keys[np.argsort(split.lots, kind="stable")]
    first_rows = np.sort(np.unique(keys_by_lot, return_index=True)[1])
    rows = np.concatenate([split.held_out, split.training])
    is_held_out = np.isin(persons.keys[rows], keys_by_lot[first_rows[: persons.minimum]])
    training, held_out = rows[~is_held_out], rows[is_held_out]
    if not (persons[held_out].are_enough and persons[training].are_enough):
        return _hold_out_nobody(split)
    clusters = np.unique(persons.keys[held_out], return_inverse=True)[1]
    return splits.Split(training, held_out, clusters, split.lots)


def _hold_out_nobody(split: splits.Split) -> splits.Split:
    nobody = np.zeros(0, np.intp)
    return splits.Split(np.concatenate([split.held_out, split.training]), nobody, nobody, split.lots)
