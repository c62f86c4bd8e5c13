"""One site's rows, and the limits below which it refuses. They come from the owner's nodeConfig alone."""

import dataclasses
import functools
import math

import numpy as np

from federation.tables import cells, exact_sums, measures, reading

from . import families

SITE = "site"  # in a formula, the name of the edge, unless the table has such a column
MAXIMUM_LEVELS, MAXIMUM_COEFFICIENTS = 50, 500
REASONS = {
    "column": "a site lacks the column of {}; correct the formula, or rename the column there",
    "words": "{} has cells that are no number; map them with values or gaps in training.yaml, or write C(…)",
    "infinite": "{} is not finite for some rows, as log(0) is; change it, or name the value in gaps",
    "negative": "{} is a count or a time, and has negative values; correct them, or name them in gaps",
    "levels": f"{{}} has more than {MAXIMUM_LEVELS} levels, or a very long one; merge them with values",
    "few": "{} singles out too few persons; merge levels with values in training.yaml, or leave it out",
    "group": "the group has too many values, or a very long one; name another in training.yaml",
    "terms": "the model of {} has too many terms for a site's persons; leave terms out, or that site",
}


class Refusal(Exception):
    """args: a key of REASONS, and the factor or term."""


class Site:
    """table: all rows. included: those without a gap in a column of the formula.

    formula, settings and group come from the run config, which the owner approves, and never from a message.
    """

    def __init__(self, node_config, formula, settings, group, name):
        self.formula, self.least = formula, int(node_config.get("minimum-persons", 5))
        self.persons_per_term = float(node_config.get("persons-per-term", 3))
        self.is_masked = bool(node_config.get("hanse.masked"))  # the agent says so if the owner demands masks
        self.table = _table(node_config["data"], settings, formula.outcome.columns[0])
        self.group = group
        rows = len(self.table)
        self.table.columns.setdefault(SITE, cells.Column.of([name])[np.zeros(rows, int)])
        for column in self.table.columns.keys() & {*formula.columns}:
            self.table.columns[column] = _without_unit(self.table[column])
        self.persons = np.arange(rows)
        if settings.person:
            if settings.person not in self.table.columns:
                raise ValueError(
                    f"no table has the column {settings.person}; correct person in training.yaml"
                )
            places = self.table[settings.person].categories()[1]
            self.persons = np.where(places > 0, rows + places, self.persons)
        self.included = ~np.any([self.table[column].is_gap for column in formula.columns], axis=0)
        self.has_persons = bool(settings.person)

    def count_persons(self, places, rows, size):
        """Return how many persons these rows have at each place."""
        if self.has_persons:
            places = np.unique(self.persons[rows] * size + places) % size
        return np.bincount(places, minlength=size)

    def is_small(self, counts):
        return bool(np.any((counts > 0) & (counts < self.least)))

    def has_texts(self, factor):
        """Whether a factor has categories here. Raises: Refusal."""
        if not self.table.columns.keys() >= set(factor.columns):
            raise Refusal("column", factor.label)
        columns = [self.table[name] for name in factor.columns]
        if factor.is_category or not any(column.text_counts for column in columns):
            return factor.is_category
        is_predictor = factor.column and any(factor in term for term in self.formula.terms)
        if not is_predictor or (~np.isnan(columns[0].numbers)).sum() > columns[0].text_counts.total():
            raise Refusal("words", factor.label)
        return True

    def common_levels(self, name, label):
        """Return the values of a factor, each of which enough persons must have. Raises: Refusal."""
        counts = self._persons_by_value(name, self.included)
        if self.is_small(np.array([*counts.values()])):
            raise Refusal("few", label)
        if _are_too_many(counts):
            raise Refusal("levels", label)
        return list(counts)

    def common_groups(self):
        """Return the groups that enough persons have. An id names no groups. Raises: Refusal."""
        counts = self._persons_by_value(self.group, np.ones(len(self.table), bool))
        if _are_too_many(counts) or (self.least > 1 and 2 * len(counts) > sum(counts.values())):
            raise Refusal("group", self.formula.outcome.label)
        return [text for text, count in counts.items() if count >= self.least]

    def _persons_by_value(self, name, rows):
        """The values keep their own spelling."""
        column = self.table[name][rows]
        texts, places = column.categories()
        spellings = {cells.category(text): text for text, _ in reversed(column.text_counts.most_common())}
        counts = zip(texts, self.count_persons(places, rows, len(texts)), strict=True)
        return {spellings.get(text, text): count for text, count in counts if text and count}

    @functools.lru_cache(maxsize=1)  # noqa: B019 - there is one site
    def design(self, levels):
        """Return the included rows as numbers, if no term singles anybody out. Raises: Refusal.

        levels: pairs of a factor's label and its levels. The first is the reference, and an event is second.
        """
        formula, levels = self.formula, dict(levels)
        values = {factor.label: self._values(factor, levels.get(factor.label)) for factor in formula.factors}
        sizes = [[len(levels.get(factor.label, "1")) for factor in term] for term in formula.terms]
        if sum(map(math.prod, sizes)) > MAXIMUM_COEFFICIENTS:
            raise Refusal("terms", formula.outcome.label)
        for term in [(formula.outcome,), *formula.terms]:
            coded = [factor.label for factor in term if factor.label in levels]
            if shape := [len(levels[label]) for label in coded]:
                places = np.ravel_multi_index([values[label] for label in coded], shape)
                if self.is_small(self.count_persons(places, self.included, math.prod(shape))):
                    raise Refusal("few", ":".join(factor.label for factor in term))
        matrix, _, terms = formula.matrix(values, levels)
        persons = np.unique(self.persons[self.included], return_inverse=True)[1]
        if len(persons):
            self._check(matrix, terms, persons)
            for factor in filter(None, (formula.outcome, formula.time, *formula.offsets)):
                self._check_variation(values[factor.label], factor.label, persons)
        offset = sum((values[factor.label] for factor in formula.offsets), np.zeros(len(persons)))
        time = values[formula.time.label] if formula.time else None
        outcome = values[formula.outcome.label].astype(float)
        return families.Rows(matrix, outcome, offset, time, persons if self.has_persons else None)

    def _values(self, factor, levels):
        if levels is not None:
            if ((places := self.table[factor.column][self.included].indices_in(levels)) < 0).any():
                raise Refusal("few", factor.label)  # the hub has left a level out
            return places
        values = factor.values(lambda name: self.table[name].numbers[self.included])
        if not np.isfinite(values).all():
            raise Refusal("infinite", factor.label)
        is_count = factor == self.formula.outcome and self.formula.family == "poisson"
        if (is_count or factor == self.formula.time) and (values < 0).any():
            raise Refusal("negative", factor.label)
        return values

    def _check(self, matrix, terms, persons):
        count, varying = persons.max() + 1, np.flatnonzero(np.ptp(matrix, axis=0))
        if count < self.least or (len(varying) + 1) * self.persons_per_term > count:
            raise Refusal("terms", self.formula.outcome.label)
        for place in varying:
            self._check_variation(matrix[:, place], terms[place], persons)
        # Several terms together can set one row apart. Its leverage is then 1.
        centred = (matrix[:, varying] - matrix[:, varying].mean(axis=0)) / matrix[:, varying].std(axis=0)
        influence = centred @ np.linalg.pinv(centred.T @ centred, rcond=1e-12, hermitian=True)
        leverages = np.einsum("ij,ij->i", influence, centred) + 1 / len(persons)
        if self.least > 1 and leverages.max() > 1 - 1e-6:
            raise Refusal("few", terms[varying[np.abs(influence[leverages.argmax()]).argmax()]])

    def _check_variation(self, values, label, persons):
        """Nearly all of a column's variation may belong to a few persons, as with a rare 1 among zeros."""
        if self.least > 1:
            shares = np.bincount(persons, np.square(values - np.median(values)))
            if np.partition(shares, 1 - self.least)[1 - self.least :].sum() > (1 - 1e-4) * shares.sum():
                raise Refusal("few", label)


def _are_too_many(texts):
    return len(texts) > MAXIMUM_LEVELS or any(
        len(own.encode()) > exact_sums.MAXIMUM_TEXT_BYTES for own in texts
    )


def _table(path, settings, outcome):
    """Read the files that have the outcome. If none has it, `has_texts` refuses."""
    try:
        return reading.read(path, dataclasses.replace(settings, label=outcome), keeps_all_rows=True)
    except reading.NoLabel:
        return reading.read(path, settings, keeps_all_rows=True)


def _without_unit(column):
    """Take `71.5 kg` for a number, unless there are so few values that they may be categories."""
    quantities = (
        [measures.quantity(text) for text in column.text_counts] if len(column.text_counts) > 10 else [None]
    )
    if all(quantities) and len({measures.unit_key(unit) for _, unit in quantities}) == 1:
        return column.with_texts(lambda text: (measures.quantity(text) or [None])[0])
    return column
