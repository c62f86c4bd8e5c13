"""The forms of a simulation's replies: names, types and shapes, but no values.

`hanse handout` derives the owners' egress policy from them. Each client leaves a file for every form that is
new to it, and the simulation merges these files at its end.
"""

from __future__ import annotations

import enum
import hashlib
import itertools
import math
import pathlib
import shutil
from collections.abc import Hashable, Iterable, Mapping
from typing import NamedTuple

import pydantic

from federation.api.owner_rules import release
from federation.system import durable

MAXIMUM_FORMS = 256
"""An app that invents new arrays in every round has no egress policy anyway."""

_MAXIMUM_VALUES = 2 * release.MAXIMUM_METRIC_NAMES
"""Of one record. More than can pass a gate, so that a handout notices the excess."""


class Kind(enum.StrEnum):
    """The type of a value. If a value has several types, the last of them counts."""

    INTEGER = "integer"
    REAL = "real"
    LIST = "list"
    BOOLEAN = "boolean"
    TEXT = "text"
    BYTES = "bytes"


class ArrayForm(NamedTuple):
    """dtype: empty for an array that is not in numpy's format. Its shape is then its length in bytes."""

    dtype: str
    shape: tuple[int, ...]

    @property
    def size_bytes(self) -> int:
        import numpy as np  # `hanse simulate` starts its fork server without waiting for numpy

        return math.prod(self.shape) * np.dtype(self.dtype or "u1").itemsize


Arrays = dict[str, dict[str, ArrayForm]]
Values = dict[str, dict[str, Kind]]


class Form(pydantic.BaseModel, frozen=True):
    """A message and its reply. All mappings are by the name of a record, and then by the name of an entry.

    sent: the arrays of the hub's message. arrays, metrics, configs: the records of the reply.
    """

    message_type: str
    sent: Arrays = {}
    arrays: Arrays = {}
    metrics: Values = {}
    configs: Values = {}

    @property
    def category(self) -> str:
        """Such as train, without the name of an action."""
        return self.message_type.partition(".")[0]


class Record(pydantic.BaseModel, frozen=True):
    """All forms of one simulation. is_incomplete: there were more than MAXIMUM_FORMS."""

    forms: tuple[Form, ...] = ()
    is_incomplete: bool = False


def leave(directory: pathlib.Path, form: Form) -> None:
    """Store a form under its digest, so that all clients with that form share one file. Raises: OSError."""
    content = form.model_dump_json().encode()
    path = directory / f"{hashlib.sha256(content).hexdigest()}.json"
    directory.mkdir(exist_ok=True)
    path.touch()
    with path.open("r+b") as file:  # nobody truncates it, and all write the same bytes
        file.write(content)


def gather(directory: pathlib.Path, file: pathlib.Path) -> None:
    """Move the clients' forms into the record, which a resumed run has already begun. Raises: OSError."""
    forms = []
    for path in sorted(directory.glob("*.json")):
        try:
            forms.append(Form.model_validate_json(path.read_bytes()))
        except ValueError:  # a power cut can leave an empty file
            continue
    if forms:
        durable.replace(file, merge(read(file) or Record(), forms).model_dump_json().encode())
    shutil.rmtree(directory, ignore_errors=True)


def read(file: pathlib.Path) -> Record | None:
    """Return None if the file is missing or damaged."""
    try:
        return Record.model_validate_json(file.read_bytes())
    except (OSError, ValueError):
        return None


def merge(record: Record, forms: Iterable[Form]) -> Record:
    """Add forms. Of those that a gate treats alike, the largest remains, with the values of all of them."""
    merged: dict[Hashable, Form] = {}
    for form in (*record.forms, *forms):
        key = _classify(form)
        earlier = merged.get(key, form)
        merged[key] = max(earlier, form, key=_count_bytes).model_copy(
            update={
                "metrics": _merge_values(earlier.metrics, form.metrics),
                "configs": _merge_values(earlier.configs, form.configs),
            }
        )
    is_incomplete = record.is_incomplete or len(merged) > MAXIMUM_FORMS
    return Record(forms=tuple(merged.values())[:MAXIMUM_FORMS], is_incomplete=is_incomplete)


def list_arrays(arrays: Arrays) -> list[tuple[str, str, ArrayForm]]:
    """Return the record, the name and the form of each array."""
    return [(record, name, array) for record, entries in arrays.items() for name, array in entries.items()]


def _classify(form: Form) -> Hashable:
    sent = list_arrays(form.sent)
    sent_shapes = {(name, array.shape) for _, name, array in sent}
    return (
        form.message_type,
        tuple((record, name, array.dtype) for record, name, array in sent),
        tuple(
            (record, name, array.dtype, (name, array.shape) in sent_shapes)
            for record, name, array in list_arrays(form.arrays)
        ),
        tuple(form.metrics),
        tuple(form.configs),
    )


def _count_bytes(form: Form) -> int:
    return sum(array.size_bytes for _, _, array in (*list_arrays(form.sent), *list_arrays(form.arrays)))


def _merge_values(earlier: Values, later: Values) -> Values:
    return {record: _merge_kinds(kinds, later[record]) for record, kinds in earlier.items()}


def _merge_kinds(earlier: Mapping[str, Kind], later: Mapping[str, Kind]) -> dict[str, Kind]:
    order, kinds = list(Kind), dict(earlier)
    for name, kind in later.items():
        kinds[name] = max(kind, kinds.get(name, kind), key=order.index)
    return dict(itertools.islice(kinds.items(), _MAXIMUM_VALUES))
