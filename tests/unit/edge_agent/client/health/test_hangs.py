"""A client ends if its app hangs beyond its limit, and a slow app gets through."""

import math
import subprocess
import sys
import time
import types
from pathlib import Path

import pytest

from edge_agent.client import config
from edge_agent.client.health import hangs

CLIENT = """
import pathlib, sys, threading, types
from edge_agent.client.health import hangs

watchdog = hangs.Watchdog(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[1], "log"))

def reads_a_dead_disk(message, context):
    watchdog.limit(0.01)
    threading.Event().wait()

message = types.SimpleNamespace(metadata=types.SimpleNamespace(message_type="train"))
watchdog.around(reads_a_dead_disk)(message, None)
"""


def call(watchdog: hangs.Watchdog, message_type: str, hang_seconds: float = 1000, work=lambda: None) -> float:
    """Return the limit of a call whose round ends without it."""

    def app(message, context):
        work()
        return watchdog.limit(hang_seconds)

    message = types.SimpleNamespace(metadata=types.SimpleNamespace(message_type=message_type))
    return watchdog.around(app)(message, None)


@pytest.mark.slow
def test_a_client_that_hangs_says_where_and_its_next_first_call_has_no_limit(tmp_path: Path) -> None:
    ended = subprocess.run(
        [sys.executable, "-c", CLIENT, tmp_path], capture_output=True, text=True, check=False
    )

    assert ended.returncode == config.HUNG
    assert "in reads_a_dead_disk" in ended.stderr
    assert "has worked on one message for 1 s" in (tmp_path / "log").read_text()
    restarted = hangs.Watchdog(tmp_path, None)
    assert [call(restarted, "train"), call(restarted, "train")] == [math.inf, 1000]


def test_the_first_call_of_each_type_gets_more_time(tmp_path: Path) -> None:
    watchdog = hangs.Watchdog(tmp_path, None)
    assert watchdog.limit(1e-9) == math.inf, "no app is at work"
    with pytest.raises(ZeroDivisionError):
        call(watchdog, "train", work=lambda: 1 / 0)
    assert [call(watchdog, kind) for kind in ("train", "evaluate") * 2] == [5000, 5000, 1000, 1000]
    assert {call(watchdog, "train", seconds) for seconds in (0, math.nan, math.inf)} == {math.inf}


def test_an_app_that_is_always_slow_gets_its_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    watchdog, clock = hangs.Watchdog(tmp_path, None), time.monotonic
    call(watchdog, "train", work=lambda: monkeypatch.setattr(time, "monotonic", lambda: clock() + 3000))
    assert call(watchdog, "train") >= 6000
