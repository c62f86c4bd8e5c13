"""`hanse predict` and `hanse serve` with a predictor that crashes or hangs on one file."""

import csv
import re
import signal
import socket
import subprocess
import sys
import urllib.request
from pathlib import Path

import numpy as np
import pytest

from tests.fakes import stored_models, waiting
from tests.process import conftest, federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.linux]

PREDICTOR = """
import ctypes, multiprocessing, os, signal, threading

class Grader:
    inputs = {"scan": ("FILE", [".dat"])}
    outputs = {"mask": ("FILE", [".txt"]), "size": "INT64"}

    def __init__(self, arrays):
        pass

    def __call__(self, inputs, directory):
        content = inputs["scan"].read_text()
        with open(PLACE / "calls", "a") as calls:
            print(content, inputs["scan"], file=calls)
        if content == "crash":
            os.kill(os.getpid(), signal.SIGKILL)
        if content == "hang" and not (PLACE / "repaired").exists():
            threading.Event().wait()
        if content == "lock":
            ctypes.PyDLL(None).system(b"touch locked; while kill -0 $PPID; do sleep 0.1; done")
        if content == "fork":
            worker = multiprocessing.get_context("fork").Process(target=threading.Event().wait)
            worker.start()
            worker.terminate()
            worker.join()
            with multiprocessing.get_context("fork").Pool(2) as pool:
                content = pool.apply(str, [worker.exitcode])
        (directory / "m.txt").write_text(content.upper())
        return {"mask": directory / "m.txt", "size": len(content)}
"""


@pytest.fixture(autouse=True)
def _models(tmp_path: Path) -> None:
    project = federations.PYPROJECT + '[tool.hanse]\npredictor = "tiny.grader:Grader"\n'
    app = federations.SimulationFiles({}, pyproject=project).write(tmp_path / "p") / "app"
    (app / "tiny/grader.py").write_text(
        f"import pathlib\nPLACE = pathlib.Path({str(tmp_path)!r})\n{PREDICTOR}"
    )
    for name, weight in (("model", 1.0), ("other", 2.0)):
        stored_models.store(tmp_path / name, {"w": np.array([weight])}, app=app)
    (tmp_path / "scans").mkdir()
    (tmp_path / "calls").touch()


def write_scans(place: Path, **contents: str) -> None:
    for name, content in contents.items():
        (place / f"scans/{name}.dat").write_text(content)


def read_calls(place: Path) -> list[list[str]]:
    return [line.split() for line in (place / "calls").read_text().splitlines()]


def read_rows(place: Path) -> list[tuple[str, str, str]]:
    with (place / "to/predictions.csv").open() as table:
        return [(row["file"], row["size"], row["error"][:21]) for row in csv.DictReader(table)]


PREDICT = ("predict", "model", "scans", "--to", "to")


@pytest.mark.promise("A crash on one file loses no result, and the next run continues after that file")
def test_the_next_run_goes_past_a_crash_and_no_other_model_does(tmp_path: Path) -> None:
    write_scans(tmp_path, a="x", b="yy", c="crash", d="zzzz", e="crash", f="w")
    crashed = subprocess.run(
        [sys.executable, "-m", "hanse.cli.main", *PREDICT], cwd=tmp_path, capture_output=True, text=True
    )
    assert "c.dat: the predictor crashed" in crashed.stderr and "run the command again" in crashed.stderr
    assert read_rows(tmp_path) == [("a.dat", "1", ""), ("b.dat", "2", "")]
    assert not Path(read_calls(tmp_path)[-1][1]).exists()

    for words in (("other", "scans"), ("model", "scans/a.dat")):
        refused = running.complete(tmp_path, "predict", *words, "--to", "to")
        assert "an unfinished run of another model or for other cases" in refused.stderr
    (tmp_path / "to/f.txt").write_text("drawn by hand")
    assert "to/f.txt exists" in running.complete(tmp_path, *PREDICT).stderr
    (tmp_path / "to/f.txt").unlink()

    running.complete(tmp_path, *PREDICT)
    write_scans(tmp_path, e="mended")
    (tmp_path / "to/a.txt").unlink()
    done = running.complete(tmp_path, *PREDICT)
    assert done.process.returncode == 1 and "predicted 5 of 6 files" in done.stdout, done.diagnostics()
    assert [call[0] for call in read_calls(tmp_path)] == [
        "x",
        "yy",
        "crash",
        "zzzz",
        "crash",
        "x",
        "mended",
        "w",
    ]
    assert sorted(read_rows(tmp_path)) == [
        ("a.dat", "1", ""),
        ("b.dat", "2", ""),
        ("c.dat", "", "the predictor crashed"),
        ("d.dat", "4", ""),
        ("e.dat", "6", ""),
        ("f.dat", "1", ""),
    ]
    assert [(tmp_path / f"to/{name}.txt").read_text() for name in "abe"] == ["X", "YY", "MENDED"]
    assert "exists, and is not replaced" in running.complete(tmp_path, *PREDICT).stderr


def test_ctrl_c_blames_no_file(tmp_path: Path, start: conftest.Starter) -> None:
    write_scans(tmp_path, a="x", b="hang")
    run = start("predict", tmp_path / "model", tmp_path / "scans", "--to", tmp_path / "to")
    run.until(lambda: len(read_calls(tmp_path)) == 2, "it hangs")
    assert "another command is writing" in running.complete(tmp_path, *PREDICT).stderr
    run.signal(signal.SIGINT)
    assert run.wait() == 130, run.diagnostics()
    (tmp_path / "repaired").touch()
    assert running.complete(tmp_path, *PREDICT).process.returncode == 0
    assert read_rows(tmp_path) == [("a.dat", "1", ""), ("b.dat", "4", "")]


def test_another_model_starts_again_once_the_results_are_removed(tmp_path: Path) -> None:
    write_scans(tmp_path, a="x", b="crash")
    running.complete(tmp_path, *PREDICT)
    write_scans(tmp_path, b="fork")
    other = ("predict", "other", "scans", "--to", "to")
    (tmp_path / "to/predictions.csv").unlink()
    assert "remove them all, such as to/a.txt" in running.complete(tmp_path, *other).stderr
    (tmp_path / "to/a.txt").unlink()
    done = running.complete(tmp_path, *other)
    assert done.process.returncode == 0, done.diagnostics()
    assert [(tmp_path / f"to/{name}.txt").read_text() for name in "ab"] == ["X", "-15"]


SERVE_WITHOUT_GRACE = (
    "-c",
    "from hanse.cli import main; from hanse.cli.model import serve; serve.KILL_SECONDS = 0; main.main()",
    *("serve", "model", "--port", "0"),
)
SERVE_IN_POD = ("-m", "federation.serving", "--model=model", "--listen=127.0.0.1:0", "--drain-seconds=0")


@pytest.mark.parametrize("words", [SERVE_WITHOUT_GRACE, SERVE_IN_POD], ids=["command", "pod"])
def test_a_predictor_terminates_its_workers_and_the_server_goes_on(
    tmp_path: Path, words: tuple[str, ...]
) -> None:
    with subprocess.Popen(
        [sys.executable, *words], cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as server:
        try:
            address = next(found for line in server.stdout for found in re.findall(r"127\.0\.0\.1:\d+", line))
            client = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            for _ in range(2):
                with client.open(f"http://{address}/v2/models/hospitals/infer", b"fork") as answer:
                    assert int(answer.read()) == -signal.SIGTERM
        finally:
            server.terminate()


def send(printed: str, content: bytes) -> socket.socket:
    port = re.findall(r"127\.0\.0\.1:(\d+)", printed)[0]
    connection = socket.create_connection(("127.0.0.1", int(port)))
    head = f"POST /v2/models/hospitals/infer HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(content)}"
    connection.sendall(f"{head}\r\n\r\n".encode() + content)
    return connection


def test_a_server_exits_although_its_predictor_hangs(tmp_path: Path, start: conftest.Starter) -> None:
    run = start("serve", tmp_path / "model", "--port", 0)
    run.until(lambda: "curl" in run.stdout, "it listens")
    with send(run.stdout, b"hang") as connection:
        run.until(lambda: read_calls(tmp_path), "it hangs")
        run.signal(signal.SIGTERM)
        run.until(lambda: "press Ctrl-C again" in run.stderr, "it waits")
        run.signal(signal.SIGINT)
        assert b" 503 " in connection.recv(100)
    assert run.wait() == 0, run.diagnostics()
    assert not Path(read_calls(tmp_path)[0][1]).exists()


def test_a_server_is_killed_if_native_code_holds_the_gil(tmp_path: Path) -> None:
    command = [sys.executable, *SERVE_WITHOUT_GRACE]
    with (
        subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as server,
        send(server.stdout.readline(), b"lock"),
    ):
        waiting.until((tmp_path / "locked").exists)
        server.terminate()
        assert server.wait() == -signal.SIGKILL
