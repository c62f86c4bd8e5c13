"""Parquet files of pandas, and Excel workbooks."""

from __future__ import annotations

import datetime as dt
import io
import subprocess
import sys
import zipfile
from pathlib import Path

import arro3.io
import pytest
from arro3.core import Array, DataType, Field, Schema

from federation.analytics.reader import row_reader, table_formats
from tests.fakes import saved_tables

# arro3 has no constructor for an array of this type.
NULLS = next(arro3.io.read_csv(io.BytesIO(b'""\n""\n'), Schema([Field("a", DataType.null())]))).column(0)
READ = f"""
import pathlib, sys
from {row_reader.__package__} import row_reader
path = pathlib.Path(sys.argv[1])
print(*row_reader.chunks(path, row_reader.layout(path)))
"""


def texts(path: Path) -> list[list[str]]:
    return [row for chunk in row_reader.chunks(path, row_reader.layout(path)) for row in chunk]


@pytest.mark.parametrize(
    ("category", "want"),
    [
        (Array([True, None], DataType.bool()), [["1", "true"], ["2", ""]]),
        (NULLS, [["1", ""], ["2", ""]]),
    ],
    ids=["booleans", "empty"],
)
def test_a_category_of_pandas_does_not_abort_the_process(
    tmp_path: Path, category: Array, want: list[list[str]]
) -> None:
    columns = {"age": Array([1, 2], DataType.int64()), "smoker": category}
    path = saved_tables.write_categories(tmp_path / "a.parquet", columns, ["smoker"])
    before = path.read_bytes()

    assert subprocess.check_output([sys.executable, "-c", READ, path], text=True).strip() == str(want)
    assert path.read_bytes() == before


def test_a_workbook_is_read_as_its_user_sees_it(tmp_path: Path) -> None:
    rows: list[list[object]] = [
        [None, "Visits in May"],
        [],
        [None, "Price", "Day", "Paid", "Note"],
        [None, 1.125, dt.date(2024, 5, 1), True, " new "],
        [None, "2,5", None, False, 7],
        [None, 0.1 + 0.2, None, False, "old"],
    ]
    sheets = {"About": [["Made by us"]], "Visits": rows, "Old": rows * 2, "Empty": []}
    path = saved_tables.write_workbook(tmp_path / "a.xlsx", sheets, hidden=["Old"])

    assert texts(path) == [
        ["1.125", "2024-05-01", "true", "new"],
        ["2,5", "", "false", "7"],
        ["0.3", "", "false", "old"],
    ]
    assert list(row_reader.numbers(path, ["price"])) == [
        (f"{path}, row {line}", [price]) for line, price in ((4, 1.125), (5, 2.5), (6, 0.3))
    ]
    assert row_reader.layout(path).left_out == (
        "its largest sheet, Visits, is read, and 2 other sheets are not used",
        "the header is in row 3, and what is above it is not used",
    )


@pytest.mark.parametrize(
    ("rows", "want"),
    [
        ([], "is empty"),
        ([[1, 2], [3, 4]], "no row with the names"),
        ([["price"], [2.5], ["1,250"]], "row 3, column 1 of the table: .* store the cell as a number"),
    ],
)
def test_a_workbook_is_refused_with_the_cause(tmp_path: Path, rows: list[list[object]], want: str) -> None:
    with pytest.raises(row_reader.Unreadable, match=want):
        texts(saved_tables.write_workbook(tmp_path / "a.xlsx", {"One": rows}))


def test_a_workbook_that_unpacks_to_too_much_is_not_opened(tmp_path: Path) -> None:
    path = saved_tables.write_workbook(tmp_path / "a.xlsx", {"One": [["price"], [1]]})
    with zipfile.ZipFile(path, "a") as archive:
        archive.writestr("xl/sharedStrings.xml", "")
        archive.getinfo("xl/sharedStrings.xml").file_size = table_formats.MAXIMUM_WORKBOOK_BYTES
    with pytest.raises(row_reader.Unreadable, match="more than 256 MiB"):
        texts(path)
