"""The help of every command fits a terminal of 80 columns, and its examples can be pasted."""

import re
import shlex
import subprocess
from pathlib import Path

import click
import pytest

from hanse.cli.common import groups, help_pages
from tests.fakes import terminal

TREE = terminal.list_commands()
every_command = pytest.mark.parametrize("path", TREE, ids=" ".join)


def read_page(*words: str) -> str:
    result = terminal.hanse(*words, terminal_width=78)  # what click makes of 80 columns
    assert result.exit_code == 0, result.output
    return result.stdout


def parse(words: list[str]) -> tuple[str, ...]:
    """Check the arguments as `hanse` does, without running the command. Return the command's path."""
    path: tuple[str, ...] = ()
    arguments = groups.as_kubectl(words)
    while isinstance(group := TREE[path], click.Group):
        path += (arguments.pop(0) if arguments[0] in group.commands else vars(type(group))["fallback"],)
    TREE[path].make_context(path[-1], arguments)
    return path


@every_command
def test_help_fits_80_columns_and_cuts_nothing(path: tuple[str, ...]) -> None:
    page, command = read_page(*path, "--help"), TREE[path]

    assert max(map(len, page.splitlines())) <= 80
    assert page.isascii(), "no box, no ellipsis, and nothing that a shell would not understand"
    assert f"Usage:\n  {' '.join(['hanse', *path])} " in page
    assert not re.search(r"INTEGER|RANGE|FLOAT|\[x[<>]", page)
    for parameter in command.params:
        text = getattr(parameter, "help", "")
        assert text, parameter.name
        assert text.rstrip(").") in " ".join(page.split())
        if isinstance(parameter, click.Option):
            assert all(re.search(rf"^ +(\S+, )*{name}\b", page, re.MULTILINE) for name in parameter.opts)
        else:
            assert parameter.metavar, "click would show the Python name"
    options = {name for parameter in command.params for name in parameter.opts}
    assert {name for names in help_pages.read_groups(command).values() for name in names} <= options


@pytest.mark.promise("Every command has an example in its help")
@every_command
def test_every_example_parses(path: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "reports").mkdir()  # `hanse gate evidence` wants it to exist
    section = read_page(*path, "--help").partition("\nExamples:\n")[2].partition("\nRun `")[0]

    parsed = []
    for example in section.split("\n\n"):
        comment, command = example.replace("\\\n", "").strip().splitlines()
        assert comment.startswith("# ")
        assert subprocess.run(["bash", "-n"], input=example, text=True).returncode == 0
        parsed.append(
            parse(shlex.split(re.findall(r"\bhanse (?!--)([^|)]*)", command)[-1].split(" -- hanse ")[-1]))
        )

    assert len(parsed) == str(TREE[path].help).count(" # ")
    assert any(words[: len(path)] == path for words in parsed)


@pytest.mark.parametrize("path", [(), ("trainings",), ("trainings", "list"), ("simulate",)], ids=" ".join)
def test_all_ways_to_ask_for_help_give_the_same_page(path: tuple[str, ...]) -> None:
    assert read_page(*path, "--help") == read_page(*path, "-h") == read_page("help", *path)


def test_a_group_without_a_command_prints_its_help() -> None:
    assert "\nCommands:\n  list " in terminal.hanse("trainings").stdout


@pytest.mark.parametrize("words", [("nothing",), ("trainings", "nothing"), ("simulate", "nothing")])
def test_help_refuses_an_unknown_command(words: tuple[str, ...]) -> None:
    result = terminal.hanse("help", *words)

    assert result.exit_code == 2
    assert "has no command 'nothing'" in result.stderr


def test_a_long_example_is_not_folded_inside_quotes() -> None:
    command = "hanse runs edit first --note 'try again --with less' --tag paper"

    folded = help_pages.fold(command, 30)

    assert "\n" in folded
    assert shlex.split(folded.replace("\\\n", "")) == shlex.split(command)
