"""An owner is told which columns look personal, and gets a proposal that ends the warnings."""

import json
from pathlib import Path

from federation.api import dataset
from hanse.apps.analytics import column_advice

DATA = {"data": "$(MOUNT_PATH)"}


def write_visits(directory: Path) -> Path:
    rows = [
        f"P{row // 3};Erika {row // 3};W{row // 3}x;{8000 + row // 9};she came on day {row} with "
        f"pain;{row};{row}.1.2024;{'fm'[row // 3 % 2]}"
        for row in range(1, 30)
        for _ in range(2)
    ]
    (directory / "visits.csv").write_text(
        "\n".join(["Patient_ID;Last name;badge;ZIP;remarks;crp;seen;sex", *rows]), "utf-8"
    )
    return directory


def test_the_proposal_names_the_person_and_the_personal_columns(tmp_path: Path) -> None:
    advice = column_advice.examine(write_visits(tmp_path), DATA, None)
    proposal = json.loads(advice.proposal)
    assert proposal == {"person": "patient_id", "deny": ["last name", "badge", "zip", "remarks"]}
    assert "zip (an address), remarks (free text)" in advice.warnings[1]
    assert (
        column_advice.examine(tmp_path, DATA, dataset.Columns.model_validate(proposal))
        == column_advice.Advice()
    )


def test_a_misspelt_column_is_named(tmp_path: Path) -> None:
    columns = dataset.Columns(person="patient_id", allow=("crp", "sxe"))
    assert column_advice.examine(write_visits(tmp_path), DATA, columns).warnings == (
        "spec.columns names sxe, and no table has that column",
    )


def test_other_files_get_no_advice(tmp_path: Path) -> None:
    (tmp_path / "scan.png").write_bytes(b"\x89PNG")
    assert column_advice.examine(tmp_path, DATA, None) == column_advice.Advice()


def test_a_list_that_another_person_has_written_ends_no_warning(tmp_path: Path) -> None:
    listed = dataset.Columns(person="patient_id", allow=("crp", "last name", "site"))
    assert not column_advice.examine(write_visits(tmp_path), DATA, listed).warnings
    (warning,) = column_advice.examine(tmp_path, DATA, listed, is_own_list=False).warnings
    assert warning.endswith("which look personal: last name (a name)")


def test_numbers_that_were_given_out_are_ids_under_any_name(tmp_path: Path) -> None:
    rows = (f"{70000 + row},{row // 2},{943_476_591 + row // 2 * 7919},{40 + row % 31}" for row in range(90))
    (tmp_path / "stays.csv").write_text("\n".join(["fallnr,mrn,pat_nr,age", *rows]))
    proposal = json.loads(column_advice.examine(tmp_path, DATA, None).proposal)
    assert proposal == {"person": "mrn", "deny": ["fallnr", "pat_nr"]}
