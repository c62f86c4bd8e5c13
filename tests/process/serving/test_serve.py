"""`hanse serve` as users run it: it prints a command that asks the model, and ends at Ctrl-C."""

from __future__ import annotations

import json
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from typer import testing

from hanse.cli import root
from tests.fakes import stored_models
from tests.process import conftest, running

pytestmark = pytest.mark.process


@pytest.mark.promise("`hanse serve` answers with a finished simulation's model, and prints how to ask it")
def test_the_printed_command_gets_a_prediction(tmp_path: Path, start: conftest.Starter) -> None:
    """It works when it is pasted into a shell, and the server leaves nothing behind."""
    stored_models.of_hospitals(tmp_path / "run")
    run = start("serve", tmp_path / "run", "--port", 0)
    run.until(lambda: "curl" in run.stdout and run.stdout.endswith("\n"), "it prints the command")
    command = re.search(r"^query it +(curl .*)$", run.stdout, re.MULTILINE)
    assert command is not None
    assert run.listening()
    assert run.addresses == {"0100007F"}  # 127.0.0.1

    answered = subprocess.run(["bash", "-c", command[1]], capture_output=True, text=True, check=True)
    answer = json.loads(answered.stdout)
    assert (answer["model_name"], answer["model_version"]) == ("hospitals", "20")
    assert 0 < answer["outputs"][0]["data"][0] < 1

    run.signal(signal.SIGINT)
    assert run.wait() == 0, run.diagnostics()
    assert run.stderr == ""
    run.assert_nothing_left()


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        (["nowhere"], "nowhere: no such directory; give the directory of a run"),
        (["unable"], "unable: there is no card.json; pass the directory of a stored model"),
        (["run", "--app", "nowhere"], "there is no app directory nowhere"),
        (["run", "--app", "unable"], "names no predictor; add [tool.hanse] with predictor"),
        (["own"], "own: the app's pyproject.toml names no predictor; add [tool.hanse] with predictor"),
        (["bare"], "the app is not stored with this model; pass its directory with --app DIR"),
        (["run", "--address", "256.0.0.1"], "cannot listen at 256.0.0.1"),
    ],
)
def test_what_cannot_be_served_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, arguments: list[str], why: str
) -> None:
    """One sentence says what to do."""
    stored_models.of_hospitals(tmp_path / "run")
    (stored_models.of_hospitals(tmp_path / "bare") / "app.fab").unlink()
    unable = shutil.copytree(running.ROOT / "simulations" / "starter" / "app", tmp_path / "unable")
    project = unable / "pyproject.toml"
    project.write_text(project.read_text().partition("[tool.hanse]")[0])
    stored_models.store(tmp_path / "own", {}, app=unable)
    monkeypatch.chdir(tmp_path)
    result = testing.CliRunner().invoke(root.app, ["serve", *arguments])
    assert (result.exit_code, why in " ".join(result.output.split())) == (2, True), result.output
