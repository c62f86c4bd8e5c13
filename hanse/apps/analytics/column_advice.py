"""Looks at the first rows of a dataset, and proposes `spec.columns` to its owner. Nothing leaves."""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from federation.analytics import reading
from federation.analytics.disclosure import columns, headers, personal_columns
from federation.analytics.disclosure.limits import Limits
from federation.analytics.disclosure.persons import Persons
from federation.analytics.reader import cells, dates_and_units, notation, table_files
from federation.analytics.studies import plans
from federation.analytics.training import schema_inference, summaries
from federation.api import dataset, sentences
from federation.apps import owner_settings
from hanse.common.display.escapes import visible

_SAMPLED_ROWS, _SAMPLED_FILES, _MOST_CELLS = 2000, 10, 400_000
_WORDS_OF_FREE_TEXT: Final = 5
_MOST_PHRASES: Final = 10
"""So few different long texts are the answers of a form, and no free text."""
_KINDS: Final = {
    "a name": r"name|nom",
    "an id": r"id|uid|uuid|nhs|passport",
    "an address": r"street|phone",
    "a date of birth": r"dob|birth[\W_]?(date|day)|date[\W_]of[\W_]birth|geburtsdatum",
}
"""Endings of which an owner is warned, beside those of `personal_columns`."""
_PERSONAL_KINDS: Final = {"names": "a name", "addresses": "an address", "numbers": "an id"}


@dataclasses.dataclass(frozen=True)
class Advice:
    """Holds what an owner is told about the columns.

    proposal: the value of `spec.columns` that follows the warnings; empty if there are none.
    """

    warnings: tuple[str, ...] = ()
    proposal: str = ""


def examine(
    directory: Path,
    node_config: Mapping[str, object],
    declared: dataset.Columns | None,
    *,
    is_own_list: bool = True,
) -> Advice:
    """Return advice about the columns that the owner has not decided on; none if there is no table.

    is_own_list: the owner has written `declared.allow`, and no other person.
    """
    declared = declared or dataset.Columns()
    limits = _to_limits(declared)
    sample = _read_sample(directory, node_config)
    if not sample:
        return Advice()
    named = limits.listed_columns - {plans.SITE}  # a study adds that one
    warnings = [
        f"spec.columns names {name}, and no table has that column" for name in sorted(named - sample.keys())
    ]
    limits = limits if limits.person in sample else dataclasses.replace(limits, person="")
    person = limits.person or columns.choose_person(sample, limits, must_repeat=False)
    if person and not limits.person:
        warnings.append(
            f"the column {person} seems to say who a person is, and spec.columns.person does not name it"
        )
    if limits.person and (coarser := _find_coarser_person(sample, limits.person)):
        warnings.append(
            f"spec.columns.person is {person}, but {coarser} joins its values, and seems to be the person"
        )
        person = coarser
    permitted = [name for name in sample if name != person and limits.permits(name)]
    # An allowed column is decided, unless another person has written the list.
    undecided = [name for name in permitted if not (is_own_list and limits.vouches_for(name))]
    kinds = {
        name: kind for name in undecided if (kind := _judge(name, sample[name], sample.get(person), limits))
    }
    if kinds:
        listed = sentences.listed([f"{name} ({kind})" for name, kind in kinds.items()], 12)
        warnings.append(f"templates may use these columns, which look personal: {listed}")
    proposal = declared.model_copy(update={"person": None}).manifest(defaults=False) | (
        {"person": person} if person else {}
    )
    proposal |= {"deny": [*declared.deny, *kinds]} if kinds else {}
    return Advice(tuple(map(visible, warnings)), json.dumps(proposal, ensure_ascii=False) if warnings else "")


def confirm_person(
    directory: Path, node_config: Mapping[str, object], declared: dataset.Columns, proposed: str
) -> str:
    """Return spec.columns.person for a dataset from another person's file; empty to let the edge choose.

    The edge must count no more persons than without the file. So the proposed column counts only if the edge
    would choose it too. And the file's list of allowed columns must not hide the column that it would choose.
    """
    sample, proposed = _read_sample(directory, node_config), notation.key(proposed)
    if not sample:  # for images, any name makes each folder a person
        return proposed
    chosen = columns.choose_person(sample, Limits(), proposed, must_repeat=False)
    chosen_with_list = columns.choose_person(sample, _to_limits(declared), proposed, must_repeat=False)
    return chosen if chosen == proposed or chosen != chosen_with_list else ""


def _to_limits(declared: dataset.Columns) -> Limits:
    return Limits.parse({owner_settings.COLUMNS: json.dumps(declared.manifest())})


def _find_coarser_person(sample: Mapping[str, cells.Column], person: str) -> str:
    """Return a column such as patient_id that joins the values of the owner's person; empty if none does."""
    guess = columns.choose_person(sample, Limits())
    if not guess or len(sample[guess].category_counts()) >= len(sample[person].category_counts()):
        return ""
    has_repeats = len(sample[person].category_counts()) < (~sample[person].is_gap).sum()
    return guess if not has_repeats or columns.joins(sample[guess], sample[person]) else ""


def _read_sample(directory: Path, node_config: Mapping[str, object]) -> dict[str, cells.Column]:
    """Return the columns of the first tables. A file that cannot be read is the app's matter."""
    places = {
        key: str(value).replace(dataset.MOUNT_PATH_TEXT, str(directory)) for key, value in node_config.items()
    }
    sample: dict[str, cells.Column] = {}
    try:
        paths = table_files.list_files(
            {key: place for key, place in places.items() if place.startswith(str(directory))}
        ).tables
        for path, layout in table_files.read_layouts(paths[:_SAMPLED_FILES], hides_names=False).items():
            new = {*map(notation.key, layout.header)} - sample.keys()
            sample |= headers.sample(path, layout, min(_SAMPLED_ROWS, _MOST_CELLS // max(len(new), 1)), new)
    except (ValueError, OSError):
        pass
    return sample


def _judge(name: str, column: cells.Column, person: cells.Column | None, limits: Limits) -> str:
    """Return what a column looks like; empty for an ordinary one."""
    for kind, pattern in _KINDS.items():
        if re.fullmatch(rf"(.*[\W_])?({pattern})", name):
            return kind
    if personal := personal_columns.guess(name):
        return _PERSONAL_KINDS[personal]
    texts = list(column.text_counts)
    if not texts:
        summary = summaries.of_column(
            reading.Table(columns={name: column}), name, as_categories=notation.is_concept_id(name)
        )
        return "an id" if columns.may_be_person(name) or schema_inference.is_id(name, [summary]) else ""
    if 2 * column.text_counts.total() < (~column.is_gap).sum() or dates_and_units.are_measures(texts):
        return ""
    is_aligned = person is not None and len(person) == len(column)
    persons = (
        columns.to_persons(person, limits)
        if person and is_aligned
        else Persons.one_per_row(len(column), limits.minimum_persons)
    )
    if 2 * sum(len(text.split()) >= _WORDS_OF_FREE_TEXT for text in texts) > len(texts) > _MOST_PHRASES:
        return "free text"
    return "a text for each person" if columns.names_persons(column, persons) else ""
