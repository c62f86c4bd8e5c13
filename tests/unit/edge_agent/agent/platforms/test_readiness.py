"""The agent is ready, for a TCP probe and for the command of earlier manifests, while it has a session."""

import asyncio
import pathlib
import socket

from edge_agent.agent.platforms import readiness
from tests.fakes import ports, waiting


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


async def test_port_and_file_follow_the_session(tmp_path: pathlib.Path) -> None:
    port, path = ports.reserve(), tmp_path / "session-open"
    path.touch()
    ready = readiness.Readiness(path, port)
    running = asyncio.create_task(ready.run())
    assert not path.exists()
    for is_connected in (True, False, True, False):
        ready.show(is_connected)
        await waiting.until_async(lambda wanted=is_connected: is_listening(port) == wanted)
        assert path.exists() == is_connected
    running.cancel()
