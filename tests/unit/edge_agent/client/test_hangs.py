"""A client ends if its app hangs beyond its limit, and only then."""

import subprocess
import sys
from pathlib import Path

CLIENT = """
import pathlib, sys, threading
from edge_agent.client import hangs

watchdog = hangs.Watchdog(pathlib.Path(sys.argv[1]))

def answers(limit, _):
    watchdog.limit(limit)
    print("answered", flush=True)

def reads_a_dead_disk(limit, _):
    watchdog.limit(limit)
    threading.Event().wait()

watchdog.limit(1e-9)  # no app is at work
for limit in (0, float("nan"), float("inf"), 3600):
    watchdog.around(answers)(limit, None)
watchdog.around(reads_a_dead_disk)(0.01, None)
"""


def test_a_client_that_hangs_ends_and_says_where(tmp_path: Path) -> None:
    ended = subprocess.run(
        [sys.executable, "-c", CLIENT, tmp_path / "log"], capture_output=True, text=True, check=False
    )

    assert (ended.returncode, ended.stdout.count("answered\n")) == (1, 4)
    assert "in reads_a_dead_disk" in ended.stderr
    assert "has not answered for 0.01 s" in (tmp_path / "log").read_text()
