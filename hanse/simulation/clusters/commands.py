"""Runs `kubectl` and `hanse` commands against one cluster.

A simulation on clusters also tests the commands in README. So everything is installed, joined and fetched
with the commands that a user would type.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path

from federation.system import interpreter
from hanse.common.session.errors import SimulationFailed

ERROR_LINES = 3


async def run(
    argv: Sequence[str],
    kubeconfig: Path,
    *,
    stdin: str | None = None,
    title: str = "",
) -> str:
    """Run a command against a kubeconfig's cluster until it ends, and return its output.

    title: the name of the step for error messages, instead of the command.

    Raises: SimulationFailed with the end of the command's output. If the call is cancelled, the command is
    stopped.
    """
    process = await asyncio.create_subprocess_exec(
        *argv,
        stdin=asyncio.subprocess.DEVNULL if stdin is None else asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        env={**os.environ, **interpreter.import_path(), "KUBECONFIG": str(kubeconfig)},
        start_new_session=True,  # Ctrl-C must reach only the simulation, which stops its commands itself
    )
    try:
        out, error = await process.communicate(None if stdin is None else stdin.encode())
    finally:
        if process.returncode is None:
            process.terminate()
            await process.wait()
    if process.returncode:
        lines = (
            error.decode(errors="replace").strip().splitlines() or out.decode(errors="replace").splitlines()
        )
        last = "; ".join(line.strip() for line in lines[-ERROR_LINES:]) or f"exit status {process.returncode}"
        raise SimulationFailed(f"{title or ' '.join(argv[:3])}: {last}")
    return out.decode(errors="replace")


async def hanse(*arguments: str, kubeconfig: Path, title: str = "") -> str:
    """Run `hanse` with this Python interpreter. See `run`."""
    argv = interpreter.command("hanse.cli.main", *arguments)
    return await run(argv, kubeconfig, title=title or f"hanse {' '.join(arguments[:2])}")
