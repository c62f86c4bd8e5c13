"""`hanse journal` as a person types it, over journals in directories."""

from __future__ import annotations

import json
import os
import sqlite3
from pathlib import Path

import pytest
from typer import testing

from coordinator.aggregator.journal import database, schema
from hanse.cli import root
from tests.unit.coordinator.aggregator.journal.conftest import closed, nodes, pushed, received

FACTS = {"training": "cardiology/hospitals", "uid": "uid-3"}


def invoke(*arguments: object) -> testing.Result:
    """Run `hanse journal ...` in this process."""
    return testing.CliRunner().invoke(root.app, ["journal", *map(str, arguments)])


def journal(directory: Path, facts: dict[str, str] | None = None) -> Path:
    opened = database.Journal(directory, facts or FACTS)
    batch = pushed("b1", "a")
    for entry in (nodes(), batch, received("b1-7"), received("b1-9", 9), closed(batch)):
        opened.append(entry)
    opened.close()
    return directory


def break_it(directory: Path) -> None:
    """One entry rots."""
    with sqlite3.connect(directory / schema.INDEX) as connection:
        connection.execute("update entries set attachment = x'01' where number = 3")
    connection.close()


def test_show_tells_what_happened(tmp_path: Path) -> None:
    """As a table, and as JSON."""
    where = journal(tmp_path / "run" / "state" / "journal")
    result = invoke("show", tmp_path / "run")
    assert result.exit_code == 0, result.output
    assert result.output.splitlines()[0] == "cardiology/hospitals  uid uid-3  format 1"
    (line,) = [line for line in result.output.splitlines() if "basel" in line and "Train" in line]
    assert line.split() == ["2", "1", "Train", "basel", "Accepted", "3", *line.split()[-3:]]
    document = json.loads(invoke("show", where, "-o", "json").output)
    assert document["facts"]["uid"] == "uid-3"
    assert [event["what"] for event in document["happened"]] == ["Nodes", "Batch"]


def test_show_tells_what_an_app_did_otherwise(tmp_path: Path) -> None:
    """The first call that was not repeated after a restart."""
    opened = database.Journal(tmp_path, FACTS)
    opened.ensure_fact(schema.DIVERGED, lambda: "After a restart, call 3 differs.")
    opened.close()
    assert "After a restart, call 3 differs." in invoke("show", tmp_path).output.splitlines()


def test_verify_tells_whole_from_damaged(tmp_path: Path) -> None:
    """By a sentence for each damage, and the exit code."""
    where = journal(tmp_path)
    intact = invoke("verify", where)
    assert (intact.exit_code, intact.output) == (0, "5 entries are as they were written, 0 B of arrays\n")
    break_it(where)
    broken = invoke("verify", where)
    assert broken.exit_code == 1
    assert broken.output == (
        "Entry 3 is not what was written, its checksum differs. The training cannot resume. Restore the "
        "journal from a backup, or create the training again, with spec.model.from to start from a stored "
        "model.\n"
    )
    as_json = invoke("verify", where, "-o", "json")
    assert as_json.exit_code == 1
    assert [damage["entry"] for damage in json.loads(as_json.output)["damages"]] == [3]


@pytest.mark.parametrize("name", ["cardiology/hospitals", "hospitals", "uid-3", ""])
def test_a_training_is_found_by_name(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Below hanse-runs/ or a --keep directory; the latest of several."""
    monkeypatch.chdir(tmp_path)
    other_journal = journal(
        tmp_path / "hanse-runs" / "a" / "journal", FACTS | {"training": "x/y", "uid": "uid-0"}
    )
    older = journal(tmp_path / "hanse-runs" / "b" / "journal")
    for path in (other_journal, older):
        os.utime(path, (1, 1))
    latest = journal(tmp_path / "hanse-runs" / "c" / "journal")
    words = [name] if name else []
    for keep in ([], ["--keep", "hanse-runs"]):
        result = invoke("show", *words, *keep, "-o", "json")
        assert result.exit_code == 0, result.output
        assert (tmp_path / json.loads(result.output)["directory"]) == latest


def test_what_cannot_be_found_or_read_is_one_sentence(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("one", "two"):
        journal(tmp_path / "both" / name)
    (tmp_path / "none").mkdir()
    (tmp_path / "bad").mkdir()
    (tmp_path / "bad" / schema.INDEX).write_bytes(b"no database at all" * 1000)
    for arguments, want in (
        (("show", "both"), "2 journals, name one"),
        (("show", "none"), "no journal there"),
        (("verify", "bad"), "not a database"),
        (("show",), "no journal below hanse-runs"),
        (("show", "nosuch"), "no training of this name has a journal"),
        (("verify", "nosuch"), "on a cluster by NAMESPACE/NAME"),
        (("verify", "/nosuch"), "no such directory"),
        (("verify", "./nosuch"), "no such directory"),
        (("show", "x", "--keep", "nosuch"), "no such directory"),
    ):
        result = invoke(*arguments)
        assert result.exit_code == 2
        assert want in result.output


def test_a_journal_does_not_steer_the_terminal(tmp_path: Path) -> None:
    """Neither by what it says of itself, nor in a refusal that repeats what it says."""
    hostile = "\x1b]0;gone\x07\x1b[2J"
    where = journal(tmp_path / "one", {"training": hostile, "uid": hostile})
    with sqlite3.connect(where / schema.INDEX) as connection:
        connection.execute("insert into facts values ('dropped', ?)", (hostile,))
    connection.close()
    show_result = invoke("show", where)
    refused = invoke("show", f"nosuch{hostile}")
    assert (show_result.exit_code, refused.exit_code) == (0, 2)
    for result in (show_result, refused):
        assert "gone" in result.output
        assert not {"\x1b", "\x07"} & set(result.output)


def test_the_help_says_how_a_command_ends() -> None:
    """And how a training is named."""
    help_text = " ".join(invoke("verify", "--help").output.replace("│", " ").split())
    assert "Exit codes: 0 intact, 1 damaged, 2 not readable" in help_text
