"""The law of the division, for random tables: a change of one person changes one part only."""

from __future__ import annotations

import dataclasses
import gzip
import json
import random
import tempfile
from pathlib import Path

import pytest
from arro3 import core, io

from edge_agent.parts import persons
from tests.unit.edge_agent.divided_programs import divided

NUMBERS = ["1", "61", "0.5", "1250", "-3"]
WORDS = ["f", "m", "smoker", "flu"]
ODD_VALUES = [
    *("", "NA", "<20", "kg", "Total", "average", "id", "age", "sep=;", "```", "é", "1,5", "1.250"),
    *("a|b|c|d|e", "a;b;c;d;e", "a\tb\tc", "a b c d", 'six "feet"', '5"', '"open', "two\nlines", "7,1\n8,2"),
]
LETTERS = "bcdfghjklmnpqrstvwxz"


@dataclasses.dataclass
class Clinic:
    """A way to save tables, and a table of persons, both chosen by a seed."""

    rng: random.Random

    def __post_init__(self) -> None:
        rng = self.rng
        self.has_key = rng.random() < 0.5
        self.kinds = [rng.choice([NUMBERS, NUMBERS, WORDS]) for _ in range(rng.randint(1, 3))]
        self.names = (["id"] if self.has_key else []) + ["age", "dose", "note"][: len(self.kinds)]
        keys = [f"Mü{letter}" if rng.random() < 0.5 else f"P-{ord(letter)}" for letter in LETTERS]
        self.rows = [([key] if self.has_key else []) + list(map(rng.choice, self.kinds)) for key in keys]

    def neighbour(self) -> list[list[str]]:
        """Return the rows with other values for one person. With a key, that person may also move or go."""
        rng, rows = self.rng, list(self.rows)
        place = rng.choice([0, 0, len(rows) - 1, rng.randrange(len(rows))])
        key = rows.pop(place)[: self.has_key]
        for _ in range(rng.randrange(3) if self.has_key else 1):
            values = [rng.choice(ODD_VALUES if rng.random() < 0.7 else kind) for kind in self.kinds]
            if any(values) and values != ["```"]:  # without a key, an empty line is one record less
                rows.insert(rng.choice([0, place, len(rows)]) if self.has_key else place, key + values)
            elif not self.has_key:
                rows.insert(place, key + ["1"] * len(values))
        return rows


def text_tables(clinic: Clinic) -> tuple[dict[str, object], list[dict[str, bytes]]]:
    rng = clinic.rng
    separator, end = rng.choice(",;\t| "), rng.choice(["\n", "\r\n"])
    encoding, last_end = rng.choice(["utf-8", "utf-8-sig", "cp1252"]), rng.choice(["", end])
    name, pack = rng.choice([("t.csv", bytes), ("t.csv.gz", gzip.compress)])
    is_quoted, is_numbered = rng.random() < 0.7, rng.random() < 0.3 and separator != " "
    header_lines = rng.choice([None, None, 1, 2] + ([] if clinic.has_key or is_numbered else [0]))

    def line(cells: list[str]) -> str:
        def written(cell: str) -> str:
            # Even a careless program quotes line breaks.
            needs_quotes = "\n" in cell or (is_quoted and (not cell or set(cell) & {separator, '"'}))
            return '"{}"'.format(cell.replace('"', '""')) if needs_quotes else cell

        return separator.join(map(written, cells))

    def numbered(number: str, cells: list[str]) -> list[str]:
        return [number, *cells] if is_numbered else cells

    def file(rows: list[list[str]]) -> dict[str, bytes]:
        heading = [clinic.names, ["-"] * len(clinic.names)][: 1 if header_lines is None else header_lines]
        lines = [line(numbered("", cells)) for cells in heading]
        lines += [line(numbered(str(number), cells)) for number, cells in enumerate(rows)]
        if clinic.has_key and header_lines is None and len(clinic.names) > 2:
            lines = [f"{len(rows)}_rows", *lines, line(numbered("", ["Total", str(len(rows)), "0"]))]
        content = (end.join(lines) + last_end).encode(encoding)
        if encoding == "utf-8":  # one program has added a row in Windows' encoding
            content = content.replace("é".encode(), "é".encode("cp1252"))
        return {name: pack(content)}

    return {"header_lines": header_lines}, [file(clinic.rows), file(clinic.neighbour())]


def parquet_tables(clinic: Clinic) -> tuple[dict[str, object], list[dict[str, bytes]]]:
    rng = clinic.rng
    group_rows, is_ordered = rng.choice([3, 7, 1000]), rng.random() < 0.3

    def file(rows: list[list[str]]) -> dict[str, bytes]:
        """Return what pandas saves after `astype("category")` and a filter."""
        columns = {
            name: core.Array(list(values), core.DataType.string())
            for name, values in zip(clinic.names, zip(*rows, strict=True), strict=True)
        }
        last = clinic.names[-1]
        count = len(set(columns[last].to_pylist()))
        codes = core.DataType.int8() if count < 5 else core.DataType.int16()
        columns[last] = columns[last].cast(core.DataType.dictionary(codes, core.DataType.string()))
        columns["__index_level_0__"] = core.Array(list(range(len(rows))), core.DataType.int64())
        category = {"num_categories": count, "ordered": is_ordered}
        described = {
            "index_columns": ["__index_level_0__", {"kind": "range", "stop": len(rows)}],
            "columns": [
                {"name": last, "field_name": last, "pandas_type": "categorical", "metadata": category}
            ],
            "attributes": {"rows": rows},
        }
        table = core.Table.from_pydict(columns, metadata={"pandas": json.dumps(described), "of": str(rows)})
        with tempfile.NamedTemporaryFile() as saved:
            io.write_parquet(table, saved.name, max_row_group_size=group_rows)
            return {"t.parquet": Path(saved.name).read_bytes()}

    if is_ordered:  # arro3 orders categories as they appear, and the order of a list is public
        clinic.rows = [[*row[:-1], clinic.kinds[-1][0]] for row in clinic.rows]
    return {}, [file(clinic.rows), file(clinic.neighbour())]


@pytest.mark.promise("A change of one person changes one part of a private dataset")
@pytest.mark.parametrize(("tables", "count"), [(text_tables, 300), (parquet_tables, 40)])
def test_a_change_of_one_person_changes_one_part_only(tmp_path, rng, tables, count):
    first_seed, compared = rng.randrange(1 << 32), 0
    for seed in range(first_seed, first_seed + count):
        clinic = Clinic(random.Random(seed))
        settings, versions = tables(clinic)
        settings["record_key"] = "id" if clinic.has_key else None
        try:
            before, after = (
                divided(tmp_path / f"{seed}-{number}", files, named=tuple(files), **settings)
                for number, files in enumerate(versions)
            )
        except persons.NotDivisible:
            continue
        compared += 1
        assert sum(old != new for old, new in zip(before, after, strict=True)) <= 1, (
            seed,
            settings,
            versions,
        )
    assert compared > count / 4, "refusals must not hide the law"
