"""Finds the column that says who a person is, and the columns that name persons. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

import numpy as np

from federation.tables import cells
from federation.tables.disclosure.limits import Limits, Withheld
from federation.tables.disclosure.persons import Persons

OWN_SHARE: Final = 0.8
"""If this share of the persons have a value that nobody else has, the column names them."""

_LEAST_PERSONS: Final = 10
"""A column with fewer values is no guess for the person: `subject` may be that of an exam."""
_PERSON_NAME: Final = re.compile(
    r"(patient|pat|person|subject|subj|participant|customer|employee|user|study)[\W_]?"
    r"(id|no|nr|num|number|code|key|name)|patient|person|subject|participant|p?id|usubjid|mrn|ssn|pseudonym"
    r"|(full[\W_]?)?name"
)


def may_be_person(name: str) -> bool:
    """Whether a column's name is one such as `patient_id`."""
    return bool(_PERSON_NAME.fullmatch(name))


def choose_person(
    originals: Mapping[str, cells.Column], limits: Limits, named_by_hub: str = "", *, must_repeat: bool = True
) -> str:
    """Return the column by which persons are counted; empty if each row counts as one.

    The owner's column comes first. Then comes one such as `patient_id` whose values repeat, because the hub
    could name none, or a wrong one. originals: the columns before any setting has rewritten them.
    must_repeat: False for the first rows of a table, whose persons may come again later.

    Raises: Withheld if the owner's column is missing.
    """
    if limits.person and limits.person not in originals:
        raise Withheld(
            f"no table has the column {limits.person}, which spec.columns.person of the data set names; its "
            "owner must correct one of them"
        )
    if limits.person:
        return limits.person
    repeating = [
        (values, name)
        for name, column in originals.items()
        if may_be_person(name) and not limits.vouches_for(name)
        if _LEAST_PERSONS <= (values := len(column.category_counts())) <= (~column.is_gap).sum() - must_repeat
    ]
    return min(repeating)[1] if repeating else named_by_hub * (named_by_hub in originals)


def to_persons(column: cells.Column, limits: Limits) -> Persons:
    """Return the persons that a column names. All rows without a value count as one person."""
    return Persons(column.categories()[1], limits.minimum_persons)


def names_persons(column: cells.Column, persons: Persons) -> bool:
    """Whether nearly each person with a value has one that nobody else has."""
    texts, places = column.categories()
    keys, places = persons.keys[places > 0], places[places > 0]
    pairs = np.unique(keys.astype(np.int64) * len(texts) + places)
    is_own = np.bincount(pairs % len(texts), minlength=len(texts))[places] == 1
    count = len(np.unique(keys))
    return count >= persons.minimum > 1 and len(np.unique(keys[is_own])) >= OWN_SHARE * count
