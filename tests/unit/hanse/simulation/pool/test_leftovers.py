"""Threads and processes that outlive a turn are found, and finished ones are not."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

TURNS = """
import concurrent.futures, json, multiprocessing, os, subprocess, sys, threading, types
from multiprocessing import resource_tracker
from hanse.simulation.pool import leftovers

watcher, findings, end = leftovers.Leftovers(), {}, threading.Event()
threading.Thread(target=end.wait, daemon=True).start()  # one of Hanse
with watcher.watching():
    resource_tracker.ensure_running()
    with multiprocessing.get_context("fork").Pool(1) as pool:
        pool.apply(int)
    pool.join()
    uncollected = subprocess.Popen(["false"])
    os.waitid(os.P_PID, uncollected.pid, os.WEXITED | os.WNOWAIT)
    findings["ended"] = watcher.find(), uncollected.wait()

    leftovers.ENDING_SECONDS = 0
    executor = concurrent.futures.ThreadPoolExecutor(1)
    executor.submit(int).result()
    findings["executor"] = watcher.find()
    sys.modules["flwr_datasets.common.telemetry"] = types.SimpleNamespace(state={"executor": executor})
    findings["telemetry"] = watcher.find()

    with subprocess.Popen(["cat"], stdin=subprocess.PIPE):
        findings["process"] = watcher.find()

    outer = threading.Thread(target=threading.Thread(target=end.wait, name="prefetch-3", daemon=True).start)
    outer.start()
    outer.join()
    findings["thread"] = watcher.find()
print(json.dumps(findings))
"""


@pytest.mark.linux
def test_only_what_still_runs_is_found() -> None:
    """In a process of its own, because that of the tests has children."""
    done = subprocess.run([sys.executable, "-c", TURNS], capture_output=True, text=True, check=True)

    assert json.loads(done.stdout) == {
        "ended": ["", 1],
        "executor": "the app keeps the thread 'ThreadPoolExecutor' between messages",
        "telemetry": "",
        "process": "the app keeps a worker process between messages",
        "thread": "the app keeps the thread 'prefetch' between messages",
    }
