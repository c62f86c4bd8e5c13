"""Saves the logs of a simulation's pods to files, like a run with local processes.

Most pods are deleted when the training ends, and the clusters after the run, so the logs are followed while
they are written. A missing log does not make the simulation fail.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

from federation.kube import client, containers, errors, object_watch

DRAIN_SECONDS = 10.0
"""How long to wait for the last lines after the training. Its pods end within seconds."""


@dataclasses.dataclass(frozen=True)
class Source:
    """The pods of one process of the federation.

    ends: they end with the training.
    container: the one that runs the process, if the pod has several. Empty means all.
    """

    name: str
    api: client.Client
    namespace: str
    labels: str
    ends: bool = False
    container: str = ""


@contextlib.asynccontextmanager
async def saving(sources: Sequence[Source], directory: Path) -> AsyncIterator[None]:
    """Write the pods' logs to DIRECTORY/NAME.log while the body runs, and for a short time after it."""
    await asyncio.to_thread(directory.mkdir, mode=0o700, exist_ok=True)
    followers = [_Follower(source, directory / f"{source.name}.log") for source in sources]
    tasks = [asyncio.create_task(follower.run()) for follower in followers]
    try:
        yield
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(DRAIN_SECONDS):
                for follower in followers:
                    if follower.source.ends:
                        await follower.drain()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class _Follower:
    """Reads the logs of one source's containers from the first to the last line."""

    def __init__(self, source: Source, file: Path) -> None:
        self.source = source
        self._file = file
        self._followed: set[str] = set()
        self._readers: set[asyncio.Task[None]] = set()

    async def run(self) -> None:
        """Find containers and read their logs, until cancelled."""
        api, namespace, labels = self.source.api, self.source.namespace, self.source.labels
        with contextlib.suppress(errors.KubernetesError):
            async with (
                asyncio.TaskGroup() as readers,
                object_watch.following(api, "Pod", namespace, labels=labels) as changes,
            ):
                async for present in changes:
                    for pod in present.values():
                        self._start_readers(pod, readers)

    async def drain(self) -> None:
        """Wait until all containers that were found have ended and their logs are read."""
        while self._readers:
            await asyncio.wait(self._readers)

    def _start_readers(self, pod: client.Object, readers: asyncio.TaskGroup) -> None:
        for status in (pod.get("status") or {}).get("containerStatuses") or ():
            if self.source.container and status["name"] != self.source.container:
                continue
            container = status.get("containerID")  # a restarted container has another id
            if container and container not in self._followed:
                self._followed.add(container)
                reader = readers.create_task(self._read(pod["metadata"]["name"], status["name"]))
                self._readers.add(reader)
                reader.add_done_callback(self._readers.discard)

    async def _read(self, pod: str, container: str) -> None:
        with contextlib.suppress(errors.KubernetesError, OSError):
            log = containers.follow_log(self.source.api, self.source.namespace, pod, container=container)
            with self._file.open("a", encoding="utf-8", buffering=1) as file:
                async with contextlib.aclosing(log) as lines:
                    async for line in lines:
                        file.write(f"{line}\n")
