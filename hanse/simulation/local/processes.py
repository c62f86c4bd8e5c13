"""Starts and stops the processes of a simulation, and reads their output.

The coordinator and each edge agent are child processes of the command. They end their own child processes
through lifelines. So everything ends when the command ends, also after Ctrl-C or SIGKILL.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from federation.apps import environment as app_environment
from federation.runtime import processes
from federation.runtime.processes import Child
from federation.system import forkserver, interpreter, library_settings, operating_system


def environment() -> dict[str, str]:
    """Return the environment of a child process: a few of the user's variables."""
    variables = {"FLWR_TELEMETRY_ENABLED": "0", "PYTHONUNBUFFERED": "1"}
    return processes.inherited(os.environ) | interpreter.import_path() | variables


def of_app(directory: Path | None) -> dict[str, str]:
    """Return the variable that names the app's environment to the processes that run the app."""
    return {app_environment.VARIABLE: str(directory or "")}


def further_environment() -> dict[str, str]:
    """Return the user's variables that `environment` leaves out, for a ServerApp that needs them."""
    passed_on = environment()
    return {
        name: value
        for name, value in os.environ.items()
        if name not in passed_on and not name.startswith("HANSE_")
    }


def threads_of_each(clients: int) -> dict[str, str]:
    """Return the variables that divide this machine's cores among clients that train at the same time.

    The user's own setting takes precedence.
    """
    return library_settings.thread_limits(max(operating_system.cores() // clients, 1), os.environ)


async def start(
    name: str,
    module: str,
    config: Path,
    logs: Path,
    *,
    read_stdout: bool = False,
    extra: Mapping[str, str] | None = None,
    server: str = "",
) -> Child:
    """Start `python -P -m module --config config` in a new process group, with a lifeline as its stdin.

    Standard error goes to `logs/<name>.log`, and so does standard output unless it is read.

    extra: additional environment variables.
    server: the fork server that this process and its child processes may use; empty for none.
    """
    return await Child.start(
        interpreter.command(module, "--config", str(config)),
        log=logs / f"{name}.log",
        directory=Path.cwd(),
        environment={**environment(), forkserver.VARIABLE: server, **(extra or {})},
        server=server,
        read_stdout=read_stdout,
    )


_JANITOR = "; ".join(
    (
        "if read -r word; then exit 0; fi",
        "seconds=0",
        'remove() { chmod -R -- u+rwX "$1"; rm -rf -- "$1"; }',
        'while [ "$seconds" -lt 8 ]; do remove "$1"; sleep 1; seconds=$((seconds + 1)); done',
        'remove "$1"',
    )
)
"""A shell script that deletes a directory when its standard input closes. Processes that have lost their
lifeline may write for some seconds, so it deletes the directory again if it reappears.
"""


@dataclass
class Janitor:
    """A shell that deletes a directory with keys if this process ends without doing so."""

    process: asyncio.subprocess.Process

    @classmethod
    async def watch(cls, directory: Path) -> Janitor:
        """Start to guard a directory. The terminal's Ctrl-C does not reach the shell."""
        process = await asyncio.create_subprocess_exec(
            "/bin/sh",
            "-c",
            _JANITOR,
            "hanse-janitor",
            str(directory),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
            env=environment(),
            start_new_session=True,
        )
        return cls(process)

    async def dismiss(self) -> None:
        """End the shell, because the directory was already deleted."""
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            await self.process.communicate(b"done\n")
