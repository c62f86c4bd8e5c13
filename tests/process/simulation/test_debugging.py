"""Between an edit and the next run: a breakpoint in a real pseudo-terminal, the app's lines and files."""

from __future__ import annotations

import contextlib
import json
import os
import pty
import re
import select
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from coordinator.models.training_view import Training
from hanse.results import live_status
from tests.cluster.federation import editing
from tests.fakes import waiting
from tests.process import federations, running

pytestmark = [pytest.mark.timeout(600), pytest.mark.slow]

PROMPT = "(Pdb) "
ONLY_TRAIN = {
    "clusters": {"minimum": 1},
    "app": {"source": {"path": "app"}, "runConfig": {"rounds": 2, "fraction-evaluate": 0.0}},
}


class Terminal:
    """A person at `hanse simulate`."""

    def __init__(self, descriptor: int, process: subprocess.Popen[bytes]) -> None:
        self._descriptor, self._process = descriptor, process
        self._unread = ""

    def read_until(self, text: str) -> str:
        """Return what is written up to this text, without the terminal's control sequences."""
        while text not in (plain := re.sub(r"\x1b\[[0-9;?]*[A-Za-z]|\r", "", self._unread)):
            assert self._read(), f"the command ended before {text!r}: {plain}"
        before, _, self._unread = plain.partition(text)
        return before

    def _read(self) -> bool:
        with contextlib.suppress(OSError):  # Linux reports the end of a terminal as an error
            self._unread += (content := os.read(self._descriptor, 65536)).decode(errors="replace")
            return bool(content)
        return False

    def type(self, line: str) -> None:
        os.write(self._descriptor, f"{line}\n".encode())

    def ask(self, line: str) -> str:
        self.type(line)
        return self.read_until(PROMPT)

    def think(self, seconds: float) -> None:
        """Let real time pass, and check that nothing is drawn over the prompt."""
        assert not select.select([self._descriptor], [], [], seconds)[0]

    def exit_code(self) -> int:
        while self._read():
            pass
        return self._process.wait()


@contextlib.contextmanager
def simulating(place: Path, *options: str) -> Iterator[Terminal]:
    person, terminal = pty.openpty()
    variables = {"TERM": "xterm", "COLUMNS": "150", "XDG_STATE_HOME": str(place / "state")}
    with subprocess.Popen(
        [sys.executable, "-m", "hanse.cli.main", "simulate", "study", *options],
        stdin=terminal, stdout=terminal, stderr=terminal, cwd=place, env=os.environ | variables,
    ) as process:  # fmt: skip
        os.close(terminal)
        try:
            yield Terminal(person, process)
        finally:
            process.kill()
            os.close(person)


@pytest.mark.promise("breakpoint() in a simulated app stops at that line, in the user's terminal")
def test_both_apps_stop_in_the_terminal(tmp_path: Path) -> None:
    edit = "name = context.node_config['name']; print('training at', name)\n    if number == 1: breakpoint()"
    server_app = federations.SERVER_APP.replace(
        "    fraction =", "    import pdb; pdb.set_trace()\n    fraction ="
    )
    files = federations.SimulationFiles(
        federations.honest(2), ONLY_TRAIN, server_app, editing.client_app(edit)
    )
    files.write(tmp_path / "study")
    with simulating(tmp_path, "--logs") as terminal:
        assert "aggregator | the ServerApp says hello" in terminal.read_until("aggregator has stopped")
        assert "server_app.py" in terminal.read_until(PROMPT)
        assert "(4, 3)" in terminal.ask("p start['weights'].shape")
        terminal.type("c")
        printed, stopped = "", []
        for _ in range(2):
            printed += terminal.read_until(".client has stopped")
            stopped.append(name := printed.split()[-1])
            assert f"{name}.client | training at {name}" in printed
            assert "client_app.py" in terminal.read_until(PROMPT)
            assert f"'{name}'" in terminal.ask("p name")
            step = terminal.ask("n")
            assert "-> " in step  # the step stays with this edge, although the other waits
            printed += step  # it also shows what a slower edge has printed meanwhile
            assert name.upper() in terminal.ask("print(name.upper())")
            terminal.type("c")
        assert sorted(stopped) == ["edge-1", "edge-2"]
        terminal.read_until("All 2 rounds are done")
        assert terminal.exit_code() == 0


@pytest.mark.full
@pytest.mark.promise("No deadline runs while an app waits at a breakpoint")
@pytest.mark.parametrize("option", ["--no-pool", "--pool"])
def test_no_deadline_runs_at_a_breakpoint(tmp_path: Path, option: str) -> None:
    """Those of the round, of a release and of --timeout. Afterwards the round's deadline runs again."""
    release = {
        "arrays": ["*"],
        "maximumArrayBytes": "1000",
        "replyIntervalSeconds": 0,
        "replyDeadlineSeconds": 22,
    }
    edit = "breakpoint() if number == 1 else time.sleep(600)"
    spec = ONLY_TRAIN | {"round": {"deadlineSeconds": 20}}
    policies = {"edge-1": [federations.allow_all() | {"release": release}]}
    files = federations.SimulationFiles(
        federations.honest(1), spec, client_app=editing.client_app(edit), policies=policies
    )
    files.write(tmp_path / "study")
    dataset = tmp_path / "study/edges/edge-1/dataset.yaml"
    document = yaml.safe_load(dataset.read_text())
    document["spec"]["declare"] = {"examples": 10}
    federations.write_yaml(dataset, document)
    with simulating(tmp_path, option, "--timeout", "100s") as terminal:
        terminal.read_until(PROMPT)
        terminal.think(101)
        terminal.type("c")
        assert "round 2" in terminal.read_until("results ")
        assert terminal.exit_code() == 1
    (report,) = tmp_path.glob("hanse-runs/*/report.json")
    outcome = json.loads(report.read_text())
    assert (outcome["state"], outcome["model"]["round"]) == ("Failed", 1)


@pytest.mark.full
def test_quit_ends_the_run_as_ctrl_c_does(tmp_path: Path) -> None:
    """The check of the app, which imports it first, does not stop."""
    client_app = "breakpoint()\n" + editing.client_app("if number == 2: breakpoint()")
    files = federations.SimulationFiles(federations.honest(1), ONLY_TRAIN, client_app=client_app)
    files.write(tmp_path / "study")
    with simulating(tmp_path) as terminal:
        assert "<module>()" in terminal.read_until(PROMPT)
        assert "train()" in terminal.ask("c")
        (run,) = tmp_path.glob("hanse-runs/*/")
        waiting.until(lambda: Training(live_status.read(run)["training"]).current_round == 2)
        terminal.type("q")
        terminal.read_until("simulate --resume")
        assert terminal.exit_code() == 130


def test_without_a_terminal_lines_and_files_show_what_the_app_did(tmp_path: Path) -> None:
    edit = (
        "import logging, os; logging.getLogger('study').warning('round %d', number); breakpoint(); "
        "os.makedirs('runs', exist_ok=True); open('runs/events', 'a').write(context.node_config['name'])"
    )
    study = federations.SimulationFiles(
        federations.honest(2), ONLY_TRAIN, client_app=editing.client_app(edit)
    )
    run = running.simulate(tmp_path, study.write(tmp_path / "study"), "--pool", "--logs")
    assert run.report["state"] == "Completed"
    for edge in ("edge-1", "edge-2"):
        assert re.findall(rf"{edge}\.client \| WARNING study: (.*)", run.stderr) == ["round 1", "round 2"]
        assert Path(run.report["results"], "edges", edge, "runs/events").read_text() == edge * 2
    assert re.search(r"the breakpoint at client_app.py:\d+ is skipped", run.stderr)
