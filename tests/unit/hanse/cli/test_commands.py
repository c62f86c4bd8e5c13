"""The commands as a person types them; what needs processes is in tests/process."""

import inspect
import json
import os
from pathlib import Path

import pytest
from typer import testing

from federation.system import version
from hanse.cli import root
from hanse.cli.common import times
from tests.fakes import terminal
from tests.process import federations


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A working directory with a scenario in it."""
    monkeypatch.chdir(tmp_path)
    federations.SimulationFiles(federations.honest(2)).write(tmp_path / "scenario")
    return tmp_path


def test_version() -> None:
    """`hanse --version` says which release this is, and does nothing else."""
    assert terminal.hanse("--version").output == f"hanse {version.version()}\n"


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_a_shell_completes_commands(shell: str) -> None:
    """The script that `hanse completion` prints asks as this test does."""
    assert "_HANSE_COMPLETE=complete_" + shell in terminal.hanse("completion", shell).stdout
    variables = {
        "_HANSE_COMPLETE": f"complete_{shell}",
        "COMP_WORDS": "hanse trainings su",
        "COMP_CWORD": "2",
        "_TYPER_COMPLETE_ARGS": "hanse trainings su",
        "_TYPER_COMPLETE_FISH_ACTION": "get-args",
    }
    result = testing.CliRunner().invoke(root.app, [], env=variables, prog_name="hanse")
    assert "suspend" in result.stdout
    assert "resume" not in result.stdout


@pytest.mark.parametrize("text, seconds", [("90", 90.0), ("2.5", 2.5), ("90s", 90.0), ("1h30m", 5400.0)])
def test_times_of_options(text: str, seconds: float) -> None:
    """A plain number is in seconds, as it always was."""
    assert times.DURATION.convert(text, None, None) == seconds


TREE = terminal.list_commands()
ONE_FORM = {("app", "manifests"), ("mcp",), ("help",)}
"""What they print is for `kubectl apply -f -`, for an assistant, or for people."""


@pytest.mark.parametrize("path", [path for path, command in TREE.items() if not hasattr(command, "commands")])
def test_json_for_all(path: tuple[str, ...]) -> None:
    """Every command accepts `-o json`. The exceptions are listed here with a reason."""
    options = {name for parameter in TREE[path].params for name in parameter.opts}

    assert ({"-o", "--output"} <= options) == (path not in ONE_FORM)


def test_a_command_that_calls_a_cluster_lets_the_user_choose_it() -> None:
    for path, command in TREE.items():
        if command.callback is not None and "session.run(" in inspect.getsource(command.callback):
            options = {name for parameter in command.params for name in parameter.opts}
            assert "--kubeconfig" in options, f"hanse {' '.join(path)} needs connects=True"


def test_a_mistyped_command_is_corrected_once() -> None:
    """With one suggestion, whichever library makes it."""
    for mistyped in (("simulat",), ("lab", "stat")):
        assert terminal.hanse(*mistyped).stderr.lower().count("did you mean") == 1


def test_logs(run: Path) -> None:
    """All logs in name order, one process's, its last lines, and as JSON; the latest run by default."""
    for age, name in enumerate(("older", "newer")):
        logs = run / "hanse-runs" / name / "logs"
        logs.mkdir(parents=True)
        (logs / "zurich.client.log").write_text(f"one of {name}\ntwo\n")
        (logs / "aggregator.log").write_text("hello\n")
        os.utime(logs.parent, (age, age))

    assert terminal.hanse("logs").stdout.splitlines() == [
        "        aggregator | hello",
        "     zurich.client | one of newer",
        "     zurich.client | two",
    ]
    assert (
        terminal.hanse("logs", "hanse-runs/older", "--from", "zurich.client", "--tail", "1").stdout.split(
            " | "
        )[1]
        == "two\n"
    )
    assert json.loads(terminal.hanse("logs", "--from", "aggregator", "-o", "json").stdout) == {
        "process": "aggregator",
        "line": "hello",
    }


@pytest.mark.parametrize(
    ("arguments", "want"),
    [
        (["logs"], "no runs below hanse-runs/"),
        (["logs", "scenario"], "scenario: no logs"),
        (["logs", "nowhere"], "nowhere: no such directory; give the directory of a run, as hanse simulate "),
        (["logs", "nowhere"], "or NAMESPACE/NAME of a training on a cluster"),
        (["logs", "a/b/c"], "or NAMESPACE/NAME of a training on a cluster"),
        (["logs", "silent"], "silent: this run has no logs, because no process wrote a line;"),
        (["logs", "young"], "young: this run has just started, and no process has written a line yet"),
    ],
)
def test_no_logs(arguments: list[str], want: str, run: Path) -> None:
    """One sentence, exit code 2."""
    (run / "silent").mkdir()
    (run / "silent" / "report.json").write_text("{}")
    (run / "young").mkdir()
    (run / "young" / ".hanse-run").touch()
    result = terminal.hanse(*arguments)

    assert result.exit_code == 2
    assert want in result.stderr


def test_log_of_nobody(run: Path) -> None:
    """The names that there are."""
    (run / "x" / "logs").mkdir(parents=True)
    (run / "x" / "logs" / "aggregator.log").touch()

    early = terminal.hanse("logs", "x", "--from", "zurich")
    (run / "x" / "report.json").write_text("{}")
    late = terminal.hanse("logs", "x", "--from", "zurich")

    assert early.exit_code == late.exit_code == 2
    assert "no such process has started; this run has aggregator" in early.stderr
    assert "no such process; this run has aggregator" in late.stderr


def test_a_log_line_of_an_app_that_nests_too_deeply_is_shown_as_it_is(run: Path) -> None:
    """An app can print any text, and the rest of its log is still shown."""
    (run / "x" / "logs").mkdir(parents=True)
    (run / "x" / "logs" / "aggregator.log").write_text("[" * 5000 + "\nnext\n")
    first, second = terminal.hanse("logs", "x").stdout.splitlines()
    assert first.endswith(" | " + "[" * 5000)
    assert second.endswith(" | next")


def test_the_environment_may_name_the_lab(run: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Commands without --name mean the lab of HANSE_LAB; --name goes before it."""
    monkeypatch.setenv("XDG_STATE_HOME", str(run))
    monkeypatch.setenv("HANSE_LAB", "mine")

    assert "there is no lab mine" in terminal.hanse("lab", "status").output
    assert "there is no lab other" in terminal.hanse("lab", "status", "--name", "other").output


def test_building_an_app_names_what_stays_behind(run: Path) -> None:
    """On stderr, so that what a program reads stays as it was."""
    app = run / "scenario" / "app"
    (app / "start.safetensors").write_bytes(b"")
    built = terminal.hanse("app", "build", str(app), "-o", "json")
    assert built.exit_code == 0
    assert "hanse: not packed: start.safetensors; an app's bundle has only py," in built.stderr
    assert json.loads(built.stdout)["digest"].startswith("sha256:")


def test_an_app_without_a_training_is_not_simulated(run: Path) -> None:
    refused = terminal.hanse("simulate", "scenario/app")
    assert refused.exit_code == 2
    assert "`hanse new DIR --app scenario/app` writes one for it" in refused.stderr
