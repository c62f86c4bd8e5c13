"""Writes the file from which a reviewed trainer reads its persons. Each line is one person:

    {"rows": [{"patient_id": "7", "age": "61"}], "files": ["images/7/left.png"]}

So the trainer needs no reader that guesses a format from all rows, and no own idea of which keys are equal.
A cell is its text. Names of columns are in lower case; without a header, they are numbers from 1. Paths begin
at the file's directory.
"""

from __future__ import annotations

import collections
import json
from pathlib import Path, PurePosixPath

from edge_agent.parts import table_parts

FILE = ".hanse-persons.jsonl"
"""No file of the dataset has this name, because hidden files are left out."""


class Persons:
    """Collects rows and files by person, in memory."""

    def __init__(self, *, keeps_rows: bool) -> None:
        self._keeps_rows = keeps_rows
        self._numbers: dict[str, int] = {}
        self._rows = collections.defaultdict[int, list[str]](list)
        self._files = collections.defaultdict[int, list[str]](list)

    def __len__(self) -> int:
        return len(self._numbers)

    def number_of(self, canonical_key: str) -> int:
        return self._numbers.setdefault(canonical_key, len(self._numbers))

    def add_file(self, person: int, name: PurePosixPath) -> None:
        self._files[person].append(str(name))

    def add_table(self, table: table_parts.AssignedTable) -> None:
        """Add each row of a table to its person.

        table: was assigned with `number_of`. Raises: persons.NotDivisible, OSError.
        """
        names = dict(enumerate(map(table_parts.folded, table.columns)))
        for person, cells in zip(table.row_parts, table.cells() if self._keeps_rows else (), strict=False):
            if person is not None and cells:
                row = {names.get(place, str(place + 1)): cell for place, cell in enumerate(cells)}
                if table.has_row_numbers:  # a number shows how many persons are above it
                    row.pop(names[0], None)
                self._rows[person].append(json.dumps(row))

    def write(self, directory: Path) -> None:
        with (directory / FILE).open("w", encoding="ascii") as file:
            for person in self._numbers.values():
                rows, files = ", ".join(self._rows[person]), json.dumps(self._files[person])
                file.write(f'{{"rows": [{rows}], "files": {files}}}\n')
