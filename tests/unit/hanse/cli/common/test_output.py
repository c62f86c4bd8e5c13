"""How commands speak to people."""

from __future__ import annotations

import asyncio
import os
import pty
import sys
from pathlib import Path

import pytest
import typer
from typer import testing

from hanse.cli.common import groups, options, output
from hanse.common.session.errors import Failed, Refused


@pytest.mark.parametrize("answer, deletes", [("y", True), ("n", False), ("", False)])
def test_nothing_is_deleted_without_a_yes(
    answer: str, deletes: bool, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """The command asks at the terminal, and only `y` confirms."""
    person, terminal = pty.openpty()
    os.write(person, f"{answer}\n".encode())
    with open(terminal) as stdin:  # noqa: PTH123  # an open descriptor
        monkeypatch.setattr(sys, "stdin", stdin)
        if deletes:
            output.confirm("Delete?", yes=False)
        else:
            with pytest.raises(Refused, match="nothing was deleted"):
                output.confirm("Delete?", yes=False)
    os.close(person)
    assert "Delete? [y/N]" in capfd.readouterr().err


def test_packages_are_installed_where_hanse_is(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """A `pip` elsewhere in PATH would install them for another Python."""
    for path, want in (
        (tmp_path, f"`{sys.executable} -m pip install x`"),
        (Path(sys.executable).parent, "`pip install x`"),
    ):
        monkeypatch.setenv("PATH", str(path))
        output.print_error("run `pip install x`")
        assert want in capsys.readouterr().err


def test_scripts_answer_by_an_option(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without a terminal the command does not ask. It deletes only with `--yes`."""
    with open(os.devnull) as nobody:  # noqa: PTH123
        monkeypatch.setattr(sys, "stdin", nobody)
        output.confirm("Delete?", yes=True)
        with pytest.raises(Refused, match="add --yes"):
            output.confirm("Delete?", yes=False)


def test_common_options_hold_in_the_threads_of_a_command() -> None:
    app = groups.Commands()

    def work() -> None:
        output.note("a hint")
        typer.echo(options.session().command("logs"))

    @app.command(connects=True)
    def run() -> None:
        asyncio.run(asyncio.to_thread(work))

    quiet = testing.CliRunner().invoke(app, ["-q", "--context", "hub"])
    assert (quiet.stdout, quiet.stderr) == ("hanse logs --context hub\n", "")
    assert testing.CliRunner().invoke(app, []).stderr == "hanse: a hint\n"


@pytest.mark.parametrize(("error", "want_code"), [(Failed("the run ended"), 1), (Refused("no such run"), 2)])
def test_an_error_of_the_library_is_one_line_and_an_exit_code(error: Exception, want_code: int) -> None:
    """1: the work failed. 2: the user has to correct the input."""
    app = groups.Commands()

    @app.command()
    def run() -> None:
        raise error

    result = testing.CliRunner().invoke(app, [])
    assert (result.exit_code, result.stderr) == (want_code, f"hanse: {error}\n")
