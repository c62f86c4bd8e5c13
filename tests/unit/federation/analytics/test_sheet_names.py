"""The sheet of a file with few persons may have a person's name, which stays at the edge."""

from pathlib import Path

import pytest

from federation.analytics import histograms, reading
from federation.analytics.disclosure.limits import Limits
from federation.analytics.settings import Settings
from tests.fakes import saved_tables


def describe_for_template(directory: Path) -> str:
    return str(reading.read(directory, Settings(label="ill", limits=Limits())).describe_files())


def describe_for_comparison(directory: Path) -> str:
    files = histograms.Files()
    histograms.count(sorted(directory.iterdir()), {}, files=files)
    return str(list(files.left_out.values()))


@pytest.mark.parametrize("describe", [describe_for_template, describe_for_comparison])
def test_only_the_sheet_of_many_persons_is_named(tmp_path: Path, describe) -> None:
    for file, sheet, persons in (("a.xlsx", "Ward", 40), ("b.xlsx", "Meier", 2)):
        rows = [["age", "ill"], *([30 + number, number % 2] for number in range(persons))]
        saved_tables.write_workbook(tmp_path / file, {sheet: rows, "Notes": [["none"]]})
    description = describe(tmp_path)
    assert "Ward" in description and "Meier" not in description


def test_stray_cells_beside_a_table_are_reported_and_cost_no_row(tmp_path: Path) -> None:
    rows: list[list[object]] = [[30 + row, row % 2] for row in range(12)]
    rows[4] += ["", "ask Eva"]
    saved_tables.write_workbook(tmp_path / "a.xlsx", {"One": [["age", "ill"], *rows, ["", "", 7]]})
    table = reading.read(tmp_path, Settings(label="ill"))
    assert table["age"].numbers.tolist() == list(range(30, 42))
    assert list(table.used.values()) == ["cells to the right of the last named column are not used"]
