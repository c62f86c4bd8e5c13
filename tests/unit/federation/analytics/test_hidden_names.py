"""Under `spec.columns.allow`, no error and no result has the name of a column that the owner has omitted."""

import json
from pathlib import Path

import pytest

from federation.analytics import histograms, reading
from federation.analytics.reader.table_formats import Unreadable
from federation.analytics.settings import Settings
from federation.apps import owner_settings

OWNER = {owner_settings.COLUMNS: json.dumps({"allow": ["age", "y"]})}


def save(directory: Path, *lines: str) -> Path:
    (directory / "a.csv").write_text("\n".join(lines))
    return directory / "a.csv"


@pytest.mark.parametrize("last_row", ["Total;870;30;29.670", "Mean;29;1;989"])
def test_an_ambiguous_number_in_a_hidden_column_is_no_error_above_totals(
    tmp_path: Path, last_row: str
) -> None:
    rows = [f"north;{2 * row};{2 * (row % 2)};{'980' if row else '1.250'}" for row in range(30)]
    file = save(tmp_path, "ward;age;y;viral_load", *rows, last_row)
    settings = Settings.of({"label": "y"}, OWNER)

    assert reading.read(file, settings)["age"].numbers.tolist() == list(range(0, 60, 2))
    assert histograms.count([file], {}, settings.limits)["rows"] == 30
    with pytest.raises(Unreadable, match=r"column viral_load: a number such as 1\.250"):
        reading.read(file, Settings.of({"label": "y"}, {}))


def test_a_guessed_person_column_counts_the_people_without_its_name(tmp_path: Path) -> None:
    file = save(tmp_path, "subject_no,age,y", *(f"S{row % 3},{row},{row % 2}" for row in range(30)))
    hidden, open_ = (reading.read(file, Settings.of({}, owner)) for owner in (OWNER, {}))

    assert hidden.persons.count == open_.persons.count == 3
    assert "counted by subject_no" in str(open_.refuse("too few", ""))
    assert "subject_no" not in f"{hidden.person} {hidden.refuse('too few', '')}"
    assert "have its owner set spec.columns.person" in str(hidden.refuse("too few", ""))


def test_a_table_without_rows_does_not_name_its_last_column(tmp_path: Path) -> None:
    file = save(tmp_path, "age,y,viral_load")
    with pytest.raises(
        reading.NoLabel, match=r"^the dataset has a header and no row; its owner must add rows$"
    ):
        reading.read(file, Settings.of({}, OWNER), keeps_all_rows=True)
