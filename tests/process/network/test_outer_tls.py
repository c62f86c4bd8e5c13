"""A relay leaves no directory behind, however its process ends."""

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

pytestmark = pytest.mark.process

TWO_RELAYS = """
import os, signal, socket
from federation.trust import outer_tls
relays = [outer_tls.Relay("localhost", socket.socket) for _ in range(2)]
assert all(os.path.exists(relay.path) for relay in relays)
"""


@pytest.mark.slow
def test_the_next_relay_removes_the_directory_of_a_killed_one() -> None:
    with tempfile.TemporaryDirectory() as directory:  # tmp_path is too long for a socket
        environment = os.environ | {"TMPDIR": directory}
        program = TWO_RELAYS + "signal.raise_signal(signal.SIGKILL)"
        killed = subprocess.run([sys.executable, "-c", program], env=environment, check=False)
        assert killed.returncode == -signal.SIGKILL and list(Path(directory).iterdir())
        subprocess.run([sys.executable, "-c", TWO_RELAYS], env=environment, check=True)
        assert not list(Path(directory).iterdir())
