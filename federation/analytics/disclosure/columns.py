"""Finds the column that says who a person is, and the columns that name persons. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Final

import numpy as np

from federation.analytics.disclosure.limits import Limits, Withheld
from federation.analytics.disclosure.persons import Persons, find_pairs
from federation.analytics.reader import cells, censored, dates_and_units, notation, times

UNIQUE_SHARE: Final = 0.8
"""If this share of the persons have a value that nobody else has, the column names them."""

MOST_REPEATED: Final = 10
"""If more texts or ids than this repeat in a column, they may be those of persons; see `may_identify`."""

_SAMPLED_TEXTS: Final = 200
_SHARE_OF_MEASUREMENTS: Final = 0.8
"""Half of the quarters, such as `1981 Q2`, look like numbers with a unit."""
_CLOCK_TIME: Final = re.compile(r"\d\d?:\d\d(:\d\d)?([.,]\d+)? ?([ap]m|h|uhr)?", re.IGNORECASE)
_BLOOD_PRESSURE: Final = re.compile(r"([6-9]\d|[12]\d\d) ?/ ?([3-9]\d|1[0-5]\d)( ?mm ?hg)?", re.IGNORECASE)
"""Only plausible ones, because 123/24 may be the number of a case."""
_CAMEL_CASE_ID: Final = re.compile(r".*[a-z](ID|Id|No|Nr|Number)")
_LEAST_PERSONS: Final = 10
"""A column with a vague name and fewer values is no guess for the person: `subject` may be that of an exam.
"""
_LEAST_AGES: Final = 5
"""With fewer different ages, many a category has only one of them."""
_NUMBER: Final = r"[\W_]?(id|no|nr|num|number|nummer|code|key|name)"
_CLEAR_NAME: Final = re.compile(
    rf"((patient|person|proband)(en)?|pat|subject|subj|participant|customer|employee|user|record){_NUMBER}"
    r"|usubjid|mrn|ssn|nhs[\W_]?(no|number)|pseudonym|(last|sur|family|full|nach)[\W_]?name"
)
"""Surely a person's, such as `patient_id` or `surname`."""
_PATIENT_NAME: Final = re.compile(
    rf"((patient|proband)(en)?|pat|subject|subj|participant){_NUMBER}|usubjid|mrn"
)
"""Surely a patient's, such as `subj_no`."""
_SHARED_NAME: Final = re.compile(r"(last|sur|family|nach)[\W_]?name")
_STAFF_NAME: Final = re.compile(rf"(user|employee){_NUMBER}")
_VAGUE_NAME: Final = re.compile(r"patient(in)?|person|subject|participant|(p|study[\W_]?)?id|name")
"""Perhaps a person's, such as `subject` or `id`."""
_OTHER_ID_NAME: Final = re.compile(
    rf"(.*[\W_])?(id|uid|uuid|mrn)|(case|passenger|row)({_NUMBER})?|subj|record|customer|user"
    r"|index|unnamed: 0|column 1"
)
"""The id of something else, such as `visit_id` or the `index` that pandas writes."""
_CODED_ID_NAME: Final = re.compile(r"(.*[\W_])?(no|nr|num|number|nummer|key|card|badge|serial)")
"""That of an id if its values are codes. `room_no` with plain numbers is none."""
_AGE_NAME: Final = re.compile(r"(.*[\W_])?(age|alter|dob|birth.*|geburt.*)([\W_].*)?")


def may_be_person(name: str) -> bool:
    """Whether a column's name is one such as `patient_id`."""
    return bool(_CLEAR_NAME.fullmatch(name) or _VAGUE_NAME.fullmatch(name))


def may_be_id(name: str) -> bool:
    """Whether a name is that of an id, also of a visit or a row. A column `name` may have products."""
    name = re.sub(r"(?<=name)s$", "", name)
    return name != "name" and (may_be_person(name) or bool(_OTHER_ID_NAME.fullmatch(name)))


def is_person_id(name: str) -> bool:
    """Whether a name such as `customer_id` says who a person is, even if no value repeats at this edge."""
    return bool(_CLEAR_NAME.fullmatch(name)) and not name.startswith("record") and not name.endswith("name")


def may_identify(title: str, column: cells.Column) -> bool:
    """Whether a column of texts or ids repeats so many values that only a user knows what they stand for.

    title: the column's name as the file spells it.
    """
    name, texts = notation.key(title), column.text_counts
    if 2 * texts.total() > (~column.is_gap).sum():
        is_suspect = not (
            are_measurements(texts) or times.has_dates(column) or censored.are_among_numbers(column)
        )
    else:
        has_id_name = may_be_id(name) or _CODED_ID_NAME.fullmatch(name) or _CAMEL_CASE_ID.fullmatch(title)
        is_suspect = bool(has_id_name) and not np.nansum(column.numbers % 1)
    if not is_suspect or notation.is_concept_id(name):
        return False
    return int((np.bincount(column.category_indices())[1:] > 1).sum()) > MOST_REPEATED


def are_measurements(texts: Collection[str]) -> bool:
    """Whether nearly all texts are times of day, blood pressures or numbers with a unit, unlike room 3a."""
    sample = sorted(texts)[:: len(texts) // _SAMPLED_TEXTS + 1]
    units = [quantity[1] for text in sample if (quantity := dates_and_units.quantity(text))]
    is_named_unit = len(set(map(dates_and_units.unit_key, units))) == 1 or all(unit[1:] for unit in units)
    readings = sum(bool(_CLOCK_TIME.fullmatch(text) or _BLOOD_PRESSURE.fullmatch(text)) for text in sample)
    return readings + (len(units) if is_named_unit else 0) > _SHARE_OF_MEASUREMENTS * len(sample)


def choose_person(
    originals: Mapping[str, cells.Column], limits: Limits, named_by_hub: str = "", *, must_repeat: bool = True
) -> str:
    """Return the column by which persons are counted; empty if each row counts as one.

    The owner's column comes first. Then comes one that looks like a person's and whose values repeat, because
    the hub could name none, or a wrong one. The hub's column wins if it joins values of that one.

    originals: the columns before any setting has rewritten them.
    must_repeat: False for the first rows of a table, whose persons may come again later.
    Raises: Withheld if the owner's column is missing.
    """
    if limits.person and limits.person not in originals:
        raise Withheld(
            f"no table has the column {limits.person}, which spec.columns.person of the dataset names; its "
            "owner must correct one of them"
        )
    if limits.person:
        return limits.person
    guess = _guess_person(originals, limits, must_repeat=must_repeat)
    if named_by_hub not in originals:
        return guess
    if guess and not joins(originals[named_by_hub], originals[guess]):
        return guess
    return named_by_hub


def choose_split_person(
    originals: Mapping[str, cells.Column], counted_by: str, named_by_hub: str, limits: Limits
) -> str:
    """Return the column whose rows stay on one side of a split; empty if each row stands alone.

    counted_by: the result of `choose_person`.
    """
    if named_by_hub in originals and counted_by:
        named, counted = originals[named_by_hub], originals[counted_by]
        is_finer = not _repeats(named) or joins(counted, named)  # as a stay is than a patient
        return counted_by if is_finer and _repeats(counted) and not joins(named, counted) else named_by_hub
    # A patient who has one row here may have others at another edge, or more tomorrow.
    patients = (name for name in originals if _PATIENT_NAME.fullmatch(name))
    return counted_by or min(filter(limits.may_name, patients), default="")


def _repeats(column: cells.Column) -> bool:
    return bool(column.count_categories() < (~column.is_gap).sum())


def codes_name_persons(name: str, columns: Mapping[str, cells.Column], label: str) -> bool:
    """Whether codes such as P17 are ids, and not diagnoses such as C34.

    They are if the name says so, or if each code's rows share a number or the label, as one person's do.
    """
    if _CODED_ID_NAME.fullmatch(name):
        return True
    for other_name, other in columns.items():
        if other_name == name or (other.text_counts and other_name != label):
            continue
        varies = np.bincount(other.category_indices()).max() < UNIQUE_SHARE * len(other)
        if varies and _determines(columns[name], other):
            return True
    return False


def joins(column: cells.Column, other: cells.Column) -> bool:
    """Whether each repeated value of the other column has one value of this one, as a stay has a patient."""
    return _determines(other, column, share=1)


def _guess_person(originals: Mapping[str, cells.Column], limits: Limits, *, must_repeat: bool) -> str:
    """Return the column with the fewest values that looks like a person's; empty if there is none."""
    ages = [
        column
        for name, column in originals.items()
        if _AGE_NAME.fullmatch(name) and column.count_categories() >= _LEAST_AGES
    ]
    has_patients = any(map(_PATIENT_NAME.fullmatch, originals))
    guesses = []
    for name, column in originals.items():
        has_clear_name = bool(_CLEAR_NAME.fullmatch(name))
        may_be_alias = bool(ages and column.texts) and not _AGE_NAME.fullmatch(name)
        # Beside patient_id, a last name that repeats is that of several patients.
        is_named = may_be_person(name) and not (has_patients and _SHARED_NAME.fullmatch(name))
        if not (is_named or may_be_alias):
            continue
        # An owner may allow patient_id so that a training can group by it. It is still the person.
        if limits.vouches_for(name) and not has_clear_name:
            continue
        # Beside patient_id, user_id is the clerk who has entered the row.
        if has_patients and _STAFF_NAME.fullmatch(name):
            continue
        value_count = column.count_categories()
        if value_count < (2 if has_clear_name else _LEAST_PERSONS):
            continue
        if must_repeat and value_count == (~column.is_gap).sum():
            continue
        # Whatever its name, a text that repeats and always has the same age is a person.
        repeats_often = 2 * value_count <= len(column)
        if is_named or (repeats_often and any(_determines(column, age) for age in ages)):
            is_second_choice = "name" in name or not may_be_person(name)  # two persons can share a name
            guesses.append((value_count, is_second_choice, name))
    # An alias must join the rows of an id. Beside subject_id, `visit` also determines the age of infants.
    ids = [originals[name] for *_, name in guesses if may_be_person(name) and _repeats(originals[name])]
    for *_, name in sorted(guesses):
        if may_be_person(name) or not ids or any(_determines(column, originals[name]) for column in ids):
            return name
    return ""


def _determines(column: cells.Column, other: cells.Column, share: float = UNIQUE_SHARE) -> bool:
    """Whether this share of a column's repeated values go with only one value of another column."""
    if len(column) != len(other):
        return False
    places = column.category_indices()
    is_repeated = np.bincount(places) > 1
    if not is_repeated.any():
        return False
    paired_places, _ = find_pairs(places, other.category_indices())
    has_one_partner = np.bincount(paired_places) == 1
    return bool(np.mean(has_one_partner[is_repeated]) >= share)


def to_persons(column: cells.Column, limits: Limits) -> Persons:
    """Return the persons that a column names. All rows without a value count as one person."""
    return Persons(column.category_indices(), limits.minimum_persons)


def names_persons(column: cells.Column, persons: Persons) -> bool:
    """Whether nearly each person with a value has one that nobody else has."""
    places = column.category_indices()
    is_filled = places > 0
    with_value, places = persons[is_filled], places[is_filled]
    if persons.minimum <= 1 or with_value.count < persons.minimum:
        return False
    paired_places, _ = find_pairs(places, with_value.keys)
    is_unique = np.bincount(paired_places)[places] == 1
    return with_value[is_unique].count >= UNIQUE_SHARE * with_value.count
