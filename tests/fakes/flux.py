"""Flux's kustomize-controller, as a process beside an API server, and a Git repository that it applies.

Flux's other program, source-controller, is imitated: it puts a commit's files into an archive, serves that by
HTTP, and names it in the status of the GitRepository.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import functools
import hashlib
import http.server
import os
import subprocess
import threading
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

from federation.kube import client
from hanse.simulation.lab import programs
from tests.fakes import controlplane
from tests.programs import FLUX

NAMESPACE = "flux-system"
_AUTHOR = {
    f"GIT_{role}_{field}": "test@hanse.dev" for role in ("AUTHOR", "COMMITTER") for field in ("NAME", "EMAIL")
}


class _Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: Any) -> None:
        pass


@contextlib.contextmanager
def served(directory: Path) -> Iterator[str]:
    """Serve a directory on loopback, and yield its URL."""
    handler = functools.partial(_Quiet, directory=str(directory))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class Repository:
    """A Git repository whose commits Flux applies. `files` is its working tree."""

    def __init__(self, files: Path, archives: Path, url: str) -> None:
        """Create a repository from a directory. archives: a directory that is served at `url`."""
        self.files, self._archives, self._url = files, archives, url
        self._git("init", "--quiet", "--initial-branch=main")

    def _git(self, *arguments: str) -> str:
        done = subprocess.run(
            ["git", *arguments], cwd=self.files, env={**os.environ, **_AUTHOR}, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    async def commit(self, api: client.Client, name: str) -> str:
        """Commit all changes, and tell Flux as source-controller does. Return the revision."""
        self._git("add", "--all")
        self._git("commit", "--quiet", "--message=Change")
        commit = self._git("rev-parse", "HEAD")
        archive = self._archives / f"{commit}.tar.gz"
        self._git("archive", "--format=tar.gz", f"--output={archive}", "HEAD")
        now = f"{dt.datetime.now(dt.UTC):%Y-%m-%dT%H:%M:%SZ}"
        revision = f"main@sha1:{commit}"
        stored = await api.get(await _kind(api), name, NAMESPACE)
        ready = {"type": "Ready", "status": "True", "reason": "Succeeded", "message": f"stored {revision}"}
        artifact = {
            "url": f"{self._url}/{archive.name}", "path": archive.name, "revision": revision,
            "digest": f"sha256:{hashlib.sha256(archive.read_bytes()).hexdigest()}", "lastUpdateTime": now,
        }  # fmt: skip
        status = {
            "observedGeneration": stored["metadata"]["generation"], "artifact": artifact,
            "conditions": [{**ready, "lastTransitionTime": now}],
        }  # fmt: skip
        await api.replace_status(await _kind(api), name, NAMESPACE, status)
        return revision


async def _kind(api: client.Client) -> Any:
    return await api.kind("GitRepository", "source.toolkit.fluxcd.io/v1")


@contextlib.asynccontextmanager
async def running(plane: controlplane.ControlPlane, log: Path) -> AsyncIterator[None]:
    """Run kustomize-controller within a block. It is built at the first call, which takes minutes.

    Raises: programs.ProgramsMissing.
    """
    program = await asyncio.to_thread(programs.ensure_program, FLUX, print)
    with log.open("wb") as output:
        process = await asyncio.create_subprocess_exec(
            str(program), "--metrics-addr=0", "--health-addr=0", "--watch-all-namespaces",
            env={**os.environ, "KUBECONFIG": str(plane.kubeconfig), "RUNTIME_NAMESPACE": NAMESPACE},
            stdin=asyncio.subprocess.DEVNULL, stdout=output, stderr=output,
        )  # fmt: skip
        try:
            yield
        finally:
            if process.returncode is None:
                process.terminate()
            await process.wait()
