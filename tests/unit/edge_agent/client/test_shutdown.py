"""What SIGTERM does to a client, at work and between two messages."""

import signal
import subprocess
import sys

import pytest

CLIENT = """
import atexit, os, signal
from edge_agent.client import shutdown

def ask(*_):
    os.kill(os.getpid(), signal.SIGTERM)

atexit.register(print, "last data sent")
app = shutdown.Shutdown().interruptible(ask if {at_work} else lambda *_: None)
app(None, None)
ask()
"""


@pytest.mark.parametrize(
    ("at_work", "status", "stdout"), [(True, -signal.SIGTERM, ""), (False, 143, "last data sent\n")]
)
def test_an_app_at_work_ends_at_once_and_an_idle_one_in_order(
    at_work: bool, status: int, stdout: str
) -> None:
    """Trackers send their last data at an end in order; the agent may ask as soon as a reply was sent."""
    ended = subprocess.run(
        [sys.executable, "-c", CLIENT.format(at_work=at_work)], stdout=subprocess.PIPE, text=True, check=False
    )

    assert (ended.returncode, ended.stdout) == (status, stdout)


ENDING_CLIENT = """
import os, signal, threading
from edge_agent.client import shutdown

process = shutdown.Shutdown(goodbye_seconds=300)
process.interruptible(lambda *_: None)(None, None)
goodbye = threading.Timer({delay}, process.begins, ({status}, "the training is over"))
goodbye.start()
if not {delay}:
    goodbye.join()
os.kill(os.getpid(), signal.SIGTERM)
"""


@pytest.mark.slow
@pytest.mark.parametrize(("delay", "status"), [(0, 0), (0.2, 0), (0, 1)])
def test_an_idle_client_exits_as_its_goodbye_says_whether_sigterm_comes_before_or_after_it(
    delay: float, status: int
) -> None:
    ended = subprocess.run(
        [sys.executable, "-c", ENDING_CLIENT.format(delay=delay, status=status)], check=False
    )
    assert ended.returncode == status
