"""The commands that a summary suggests, as a shell reads them."""

import subprocess
import sys
from pathlib import Path

import pytest
from rich.console import Console

from federation.api.training import read_status
from hanse.results import outcomes
from hanse.simulation import summary
from hanse.simulation.local import checkpoints
from tests.fakes import stored_models


@pytest.mark.parametrize("state", ["Completed", "Failed"])
def test_whole_lines_can_be_pasted_whatever_the_folder_is_called(
    state: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    study = tmp_path / "Ann's study (2026) $HOME"
    run = stored_models.of_hospitals(study / "run")
    (study / "report.py").touch()
    for name in ("hanse", "python"):
        (study / name).write_text("#!/bin/sh\nprintf '%s\\n' \"$@\"\n")
        (study / name).chmod(0o700)
    monkeypatch.setattr(sys, "executable", str(study / "python"))
    status = {"phase": state, "clusters": [{"name": "kiel", "state": state}]}
    outcome = outcomes.outcome_of("lab/heart", read_status(status), [], {"total": 1.0})
    outcome.results = str(run)

    summary.show(Console(width=60), outcome, checkpoints.Request(directory=str(study)))

    lines = capsys.readouterr().out.splitlines()
    commands = [line.split(maxsplit=1)[1] for line in lines if line.startswith(("next ", "or "))]
    arguments = [subprocess.check_output(["sh", "-c", line], text=True).splitlines() for line in commands]
    if state == "Failed":
        assert ["logs", str(run)] in [words[:2] for words in arguments]
    else:
        assert arguments == [
            ["ui", str(run)],
            [str(study / "report.py")],
            ["serve", str(run)],
            ["simulate", str(study), "--drill", "aggregator@1"],
        ]
