"""A runtime that records which workloads it should run. The test decides when they end."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from federation.runtime import interface


class FakeRuntime:
    durable = False

    def __init__(self) -> None:
        self.running: dict[str, interface.Workload] = {}
        self.started: asyncio.Queue[interface.Workload] = asyncio.Queue()
        self.happened: asyncio.Queue[interface.WorkloadEvent | None] = asyncio.Queue()
        self.refusals: list[interface.RuntimeFailure] = []

    def refuse(self, refusal: interface.RuntimeFailure, *, times: int) -> None:
        """Reject the next starts."""
        self.refusals = [refusal] * times

    async def start(self, workload: interface.Workload) -> None:
        if self.refusals:
            raise self.refusals.pop()
        self.running[workload.name] = workload
        self.started.put_nowait(workload)
        self.happened.put_nowait(interface.Started(workload.name, "1"))

    async def stop(self, name: str, grace_seconds: float) -> None:
        self.end(name, 0)

    def end(self, name: str, exit_code: int, *tail: str) -> None:
        if self.running.pop(name, None) is not None:
            self.happened.put_nowait(interface.Exited(name, exit_code, None, tail))

    async def list(self) -> tuple[interface.RunningWorkload, ...]:
        return tuple(interface.RunningWorkload(name, "1") for name in sorted(self.running))

    async def events(self) -> AsyncIterator[interface.WorkloadEvent]:
        while (event := await self.happened.get()) is not None:
            yield event

    async def close(self, grace_seconds: float) -> None:
        for name in list(self.running):
            self.end(name, 0)
        self.happened.put_nowait(None)
