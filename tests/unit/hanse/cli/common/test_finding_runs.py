"""Which simulation a command takes: by any listed name, beside unreadable runs, and from older releases."""

import contextlib
import ctypes
import json
import os
import socket
from collections.abc import Iterator
from pathlib import Path

import aiohttp
import pytest

from hanse.results.earlier_runs import RUNS
from hanse.ui import run_directories, server
from tests.fakes import mlflow, stored_models, terminal

LATIN_1 = os.fsdecode(b"m\xfcnster")


@pytest.fixture(autouse=True)
def laptop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", "absent")


def older_run(name: str) -> Path:
    """Write a run without status.json and rounds.jsonl, as the first release did."""
    run = stored_models.of_hospitals(RUNS / "new", version=2).rename(RUNS / name)
    metrics = [{"round": number, "phase": "Evaluate", "values": {"auc": number / 4}} for number in (1, 2)]
    report = {"state": "Completed", "rounds": 2, "training": "cardiology/hospitals", "metrics": metrics}
    (run / "report.json").write_text(json.dumps(report | {"results": str(run), "seconds": {"rounds": 3.5}}))
    (run / "logs").mkdir()
    (run / "logs" / "aggregator.log").write_text("all done\n")
    return run


@contextlib.contextmanager
def unreadable(path: Path) -> Iterator[None]:
    """Forbid reading a path. Root gives up its capabilities in this thread meanwhile."""
    with contextlib.ExitStack() as undo:
        path.chmod(0)
        undo.callback(path.chmod, 0o700)
        if os.geteuid() == 0:
            libc, sets = ctypes.CDLL(None), ctypes.c_uint32 * 6
            header, before = (ctypes.c_uint32 * 2)(0x20080522, 0), sets()
            assert libc.capget(header, before) == libc.capset(header, sets(0, *before[1:])) == 0
            undo.callback(libc.capset, header, before)
        yield


@pytest.mark.slow
@pytest.mark.parametrize("name", ["first try (2026)", LATIN_1], ids=["brackets", "latin-1"])
def test_commands_take_every_name_in_the_list(name: str) -> None:
    older_run(name)
    Path("hospitals").mkdir()  # the scenario has its training's name
    row = terminal.hanse("models", "list", "-o", "wide").stdout.splitlines()[1]
    run, training, _, _, digest, _, model = (cell.strip() for cell in row.split("   ") if cell.strip())
    with mlflow.serve() as tracker, socket.create_server(("127.0.0.1", 0)) as listener:
        port = str(listener.getsockname()[1])  # ends a server after it has opened the run
        for typed in (run, training, "hospitals", digest, model):
            assert "all done" in terminal.hanse("logs", typed).stdout
            assert "auc=0.500" in terminal.hanse("trainings", "rounds", typed).stdout
            assert terminal.hanse("models", "describe", typed).exit_code == 0
            assert terminal.hanse("track", typed, "--to", tracker.url).exit_code == 0
            assert "cannot listen" in terminal.hanse("serve", typed, "--port", port).stderr
            assert "choose another port" in terminal.hanse("ui", typed, "--port", port).stderr
        assert len(tracker.runs) == 1


@pytest.mark.slow
def test_a_run_of_an_older_release_has_its_rounds() -> None:
    older_run("kept")
    result = terminal.hanse("trainings", "rounds", "kept", "-o", "json")
    assert [record["round"] for record in json.loads(result.stdout)] == [1, 2]
    assert "older versions" in result.stderr
    with mlflow.serve() as tracker:
        assert terminal.hanse("track", "kept", "--to", tracker.url).exit_code == 0
        (logged,) = tracker.runs
        assert tracker.points(logged, "evaluate/auc") == [(1, 0.25), (2, 0.5)]


@pytest.mark.parametrize("part", ["", "report.json", "logs"])
def test_commands_skip_an_unreadable_run_and_name_its_owner(part: str) -> None:
    older_run("mine")
    hidden = older_run("theirs") / part
    reason = f"{hidden} belongs to {hidden.owner()}"
    with unreadable(hidden):
        for typed in ("logs", "models list", "trainings rounds hospitals"):
            result = terminal.hanse(*typed.split())
            assert (result.exit_code, f"skipped: {reason}" in result.stderr) == (0, True), typed
        for command in (
            "logs",
            "serve",
            "ui",
            "track",
            "models describe",
            "trainings rounds",
            "journal show",
        ):
            for typed in ("theirs", "hanse-runs/theirs"):
                result = terminal.hanse(*command.split(), typed)
                assert (result.exit_code, result.stderr.count(reason)) == (2, 1), (command, typed)


def test_a_damaged_card_does_not_end_the_list() -> None:
    older_run("whole")
    (older_run("broken") / "card.json").write_text('{"metrics": [1]}')
    listed = terminal.hanse("models", "list")
    assert "whole" in listed.stdout
    assert "broken/card.json is damaged" in listed.stderr


async def test_the_page_lists_the_runs_that_it_can_read() -> None:
    run = older_run(LATIN_1)
    (older_run("broken") / "status.json").write_text('{"training": {"status": 7}}')
    with unreadable(older_run("theirs")):
        simulations = run_directories.Runs(RUNS)
        await simulations.poll()
        page = server.Server([simulations])
        await page.start()
        try:
            address = page.address(run_directories.key_of(run))
            api = f"{address.partition('?')[0]}api"
            async with aiohttp.ClientSession(cookie_jar=aiohttp.CookieJar(unsafe=True)) as browser:
                async with browser.get(address) as opened:
                    query = {"pass": opened.url.query["pass"]}
                listed = await (await browser.get(f"{api}/trainings", params=query)).json()
                (row,), (note,) = listed["trainings"], listed["notes"]
                detail = await (
                    await browser.get(f"{api}/training", params=query | {"key": row["key"]})
                ).json()
        finally:
            await page.stop()
    assert detail["place"] == "hanse-runs/m%FCnster"
    assert "hanse-runs/theirs belongs to" in note
    assert "hanse-runs/broken has damaged" in note
