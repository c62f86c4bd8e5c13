"""Tests for Ctrl-C, SIGTERM and SIGKILL during start-up and during a round: no process or file of a run
outlives the command.
"""

from __future__ import annotations

import os
import signal
import socket
from collections.abc import Callable
from pathlib import Path

import pytest

from hanse.simulation.lab.bare import system
from tests.process import federations, patient, running

pytestmark = [pytest.mark.process, pytest.mark.slow]


# 127.0.0.1 in /proc/net/tcp, and the same address in /proc/net/tcp6.
LOOPBACK = {"0100007F", "0000000000000000FFFF00000100007F"}


def _scenario(tmp_path: Path) -> tuple[Path, Path]:
    """Two edges that train for longer than any test runs, and where they say that they began."""
    signals = tmp_path / "signals"
    signals.mkdir()
    edges = {name: {"behaviour": "pause", "seconds": 86_400} for name in ("edge-1", "edge-2")}
    spec = {"app": {"source": {"path": "app"}, "runConfig": {"signals": str(signals)}}}
    return federations.SimulationFiles(edges, spec).write(tmp_path / "scenario"), signals


def _in_mid_round(run: running.Run, signals: Path) -> None:
    run.until(lambda: len(list(signals.iterdir())) == 2, "both clients train")


def _at_start(run: running.Run, signals: Path) -> None:
    run.until(run.processes, "its first process")


def _while_joining(run: running.Run, signals: Path) -> None:
    endpoints = "*/coordinator/state/endpoints.json"
    run.until(lambda: list(run.temporary.glob(endpoints)), "the coordinator listens")


STAGES = [_at_start, _while_joining, _in_mid_round]


@pytest.mark.promise("A simulation leaves no process behind, even if it is interrupted")
def test_a_run_in_mid_round_and_ctrl_c(start, tmp_path: Path) -> None:
    """While it works its secrets are private and its logs can be read; Ctrl-C leaves nothing but these.

    Keys are the user's alone, ports are on loopback and speak TLS only, and no argument holds a secret.
    """
    scenario, signals = _scenario(tmp_path)
    run = start("simulate", scenario, as_installed=True)
    _in_mid_round(run, signals)
    _assert_private(run)
    (directory,) = (run.place / "hanse-runs").iterdir()

    def written() -> str:
        reader = start("logs", directory)
        assert reader.wait() == 0, reader.diagnostics()
        return str(reader.stdout)

    during = written()
    run.signal(signal.SIGINT)
    assert run.wait() == 130, run.diagnostics()
    run.assert_nothing_left()

    assert run.stderr.count("\n") == 1, run.stderr
    assert run.stderr.endswith(f"hanse logs {directory}\n")
    for text in (during, written()):
        assert "aggregator | the ServerApp says hello" in text
        assert "edge-1.client | training round 1" in text
        assert "edge-2.client | training round 1" in text


def _assert_private(run: running.Run) -> None:
    keys = list(run.key_files())
    assert len(keys) >= 1 + 2 + 2 * 2, "the CA's, the coordinator's, the aggregator's, and two for each edge"
    for key in keys:
        assert running.mode(key) == 0o600, key
        assert running.mode(key.parent) == 0o700, key.parent
    for token in running.files(run.temporary, "*.token"):
        assert running.mode(token) == 0o600
    ports = run.listening()
    assert len(ports) >= 3, "enrollment, control and exchange"
    assert run.addresses <= LOOPBACK
    for port in ports:
        with socket.create_connection(("127.0.0.1", port)) as plain:
            plain.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes(9))
            assert not plain.recv(100).startswith(b"\x00\x00"), f"port {port} speaks HTTP/2 without TLS"
    for pid in run.processes():
        assert not [
            word for word in system.arguments(pid) if b"PRIVATE" in word or word.startswith(b"hanse_")
        ]


@pytest.mark.full
@pytest.mark.parametrize("stage", STAGES, ids=lambda stage: stage.__name__.strip("_"))
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=lambda number: number.name)
def test_interrupted(
    number: signal.Signals, stage: Callable[[running.Run, Path], None], start, tmp_path: Path
) -> None:
    """The command prints one sentence and returns the right exit code. No process, socket or file is left."""
    scenario, signals = _scenario(tmp_path)
    run = start("simulate", scenario, as_installed=True)
    stage(run, signals)
    run.listening()

    run.signal(number)
    code = run.wait()

    assert code in (130, 143), run.diagnostics()
    assert "Traceback" not in run.stderr
    assert run.stderr.count("\n") == 1, run.stderr
    run.assert_nothing_left()


SLOW_MODULE = """
import pathlib, time
try:
    pathlib.Path("importing").touch()
    time.sleep(86_400)
except BaseException:  # as some modules do around what they can be without
    pass
"""


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=lambda number: number.name)
def test_interrupted_while_it_imports(number: signal.Signals, start, tmp_path: Path) -> None:
    """The command also prints one line for Ctrl-C in the first second, during any import."""
    (tmp_path / "slow").mkdir()
    (tmp_path / "slow" / "typer.py").write_text(SLOW_MODULE)
    path = f"{tmp_path / 'slow'}:{running.ROOT}"
    run = start("simulate", tmp_path, environment={"PYTHONPATH": path}, as_installed=True)
    run.until((run.place / "importing").exists, "it imports")

    run.signal(number)

    assert run.wait() == 130, run.diagnostics()
    assert run.stderr == "hanse: interrupted; nothing was started\n"
    run.assert_nothing_left()


@pytest.mark.full
def test_interrupted_twice(start, tmp_path: Path) -> None:
    """An impatient second Ctrl-C leaves nothing behind either."""
    scenario, signals = _scenario(tmp_path)
    run = start("simulate", scenario, as_installed=True)
    _in_mid_round(run, signals)
    run.listening()

    run.signal(signal.SIGINT)
    run.signal(signal.SIGINT)
    run.wait()

    run.until_nothing_is_left()


@pytest.mark.parametrize(
    "stage",
    [pytest.param(_while_joining, marks=pytest.mark.full), _in_mid_round],
    ids=lambda stage: stage.__name__.strip("_"),
)
def test_killed(stage: Callable[[running.Run, Path], None], start, tmp_path: Path) -> None:
    """After SIGKILL of the command its processes end by themselves, and its temporary files go."""
    scenario, signals = _scenario(tmp_path)
    run = start("simulate", scenario, as_installed=True)
    stage(run, signals)
    run.listening()

    run.signal(signal.SIGKILL)
    run.wait()

    run.until_nothing_is_left()


def test_broken_pipe(start, tmp_path: Path) -> None:
    """When an edge agent is killed from outside, the training ends with a reason; it does not hang."""
    scenario, signals = _scenario(tmp_path)
    run = start("simulate", scenario, "-o", "json", environment={patient.GRACE_VARIABLE: "0.1"})
    _in_mid_round(run, signals)

    os.kill(run.pid("edge-1"), signal.SIGKILL)

    assert run.wait() == 1, run.diagnostics()
    assert run.report["state"] == "Failed"
    assert run.report["reason"] == "QuorumLost", run.report
    assert "edge-1" in run.report["message"]
    run.assert_nothing_left()


def test_coordinator_killed(start, tmp_path: Path) -> None:
    """When the coordinator dies the command ends with a sentence; it does not hang."""
    scenario, signals = _scenario(tmp_path)
    run = start("simulate", scenario, "-o", "json")
    _in_mid_round(run, signals)
    coordinator = run.pid("coordinator")

    os.kill(coordinator, signal.SIGKILL)

    assert run.wait() == 1, run.diagnostics()
    assert "Traceback" not in run.stderr
    run.until_nothing_is_left()
