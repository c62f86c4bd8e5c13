"""No later handout destroys what a user has changed in an earlier one."""

from pathlib import Path

import pytest

from hanse.projects.handout import earlier_handouts

GENERATED = ("owners", "training.yaml")


def hand_out(target: Path, version: int) -> list[str]:
    notes = earlier_handouts.begin(target, earlier_handouts.Options(), GENERATED)
    (target / "owners").mkdir()
    for name in ("owners/bern.yaml", "owners/chur.yaml", "training.yaml"):
        (target / name).write_text(f"version {version}")
    earlier_handouts.finish(target, GENERATED)
    return notes


def read_edits(target: Path) -> dict[str, str]:
    files = filter(Path.is_file, (target / ".edits").rglob("*"))
    return {file.relative_to(target / ".edits").as_posix(): file.read_text() for file in files}


def test_changed_and_added_files_outlast_all_later_handouts(tmp_path: Path) -> None:
    target = tmp_path / "handout"
    assert hand_out(target, 1) == []
    (target / "owners/bern.yaml").write_text("first edit")
    (target / "owners/notes.txt").write_text("added")
    (first_note,) = hand_out(target, 2)
    (target / "owners/bern.yaml").write_text("second edit")
    (target / "owners/__pycache__").mkdir()
    (target / "owners/__pycache__/a.pyc").write_text("compiled")
    (second_note,) = hand_out(target, 3)

    assert hand_out(target, 4) == hand_out(target, 5) == []

    assert f"owners/bern.yaml, owners/notes.txt; they are kept in {target}/.edits/1," in first_note
    assert f"{target}/.edits/2," in second_note
    assert read_edits(target) == {
        "1/owners/bern.yaml": "first edit",
        "1/owners/notes.txt": "added",
        "2/owners/bern.yaml": "second edit",
    }
    assert (target / ".previous/training.yaml").read_text() == "version 4"


@pytest.mark.parametrize("is_damaged", [True, False])
def test_all_files_are_kept_if_nothing_says_how_they_were_written(tmp_path: Path, is_damaged: bool) -> None:
    hand_out(tmp_path, 1)
    (tmp_path / ".digests.json").unlink()
    if is_damaged:
        (tmp_path / ".digests.json").touch()
    (note,) = hand_out(tmp_path, 2)
    assert f"may have edits; all are kept in {tmp_path}/.edits/1," in note and "your edits" not in note
    assert list(read_edits(tmp_path).values()) == ["version 1"] * 3
