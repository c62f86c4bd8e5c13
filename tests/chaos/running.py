"""One run from its seed to its result, and many of them beside each other."""

from __future__ import annotations

import asyncio
import shutil
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from federation.runtime import processes
from hanse.simulation.local import fork_servers
from tests.chaos import faults, federation, injection, judging, scenario

LIMIT_SECONDS = 450.0
"""A run takes seconds, and two minutes with the longest pauses. A busy machine can triple that."""


class NoReference(Exception):
    """An undisturbed run failed. The text describes how it ended."""


class Runner:
    """Runs plans in directories below one; those of failed runs stay."""

    def __init__(self, directory: Path, *, is_kept: bool = False) -> None:
        """is_kept: what a run left stays also where it did not fail."""
        self._directory = directory
        self._is_kept = is_kept
        self._references: dict[faults.Shape, judging.Reference] = {}
        self._reference_locks: dict[faults.Shape, asyncio.Lock] = {}
        self._fork_server = ""

    async def all(
        self,
        plans: Iterable[faults.Plan],
        *,
        jobs: int,
        ends_at: float,
        on_result: Callable[[judging.Result], None],
    ) -> None:
        """Run plans, `jobs` at a time, until there is none left or the time (monotonic seconds) is over.

        Raises: NoReference.
        """
        self._directory.mkdir(parents=True, exist_ok=True)
        with fork_servers.shared({}, is_batch=False) as self._fork_server:
            await self._all(iter(plans), jobs, ends_at, on_result)

    async def _all(
        self,
        waiting: Iterator[faults.Plan],
        jobs: int,
        ends_at: float,
        on_result: Callable[[judging.Result], None],
    ) -> None:
        async def work(slot: int) -> None:
            for plan in waiting:
                if time.monotonic() >= ends_at:
                    return
                want, unraised = [await self._reference(shape, slot) for shape in (plan.raised, plan.shape)]
                on_result(await self._run(plan, want, unraised, slot))

        workers = [asyncio.create_task(work(slot)) for slot in range(jobs)]
        try:
            for worker in asyncio.as_completed(workers):
                await worker
        finally:
            for task in workers:
                task.cancel()
            await asyncio.gather(*workers, return_exceptions=True)

    async def _reference(self, shape: faults.Shape, slot: int) -> judging.Reference:
        async with self._reference_locks.setdefault(shape, asyncio.Lock()):
            if shape not in self._references:
                how = ("-declared" if shape.declared else "") + ("-sampled" if shape.sampled else "")
                places = self._places(f"undisturbed-{shape.edges}-{shape.rounds}-{shape.model_bytes}{how}")
                observed = await self._play(places, faults.Plan(0, shape), slot)
                try:
                    if observed.trouble or observed.left:
                        raise ValueError(observed.trouble or "; ".join(observed.left))
                    self._references[shape] = judging.reference(places, observed.status)
                except ValueError as error:
                    raise NoReference(f"{error}; what it left is in {places.root}") from error
                self._remove_files(places)
            return self._references[shape]

    async def _run(
        self, plan: faults.Plan, want: judging.Reference, unraised: judging.Reference, slot: int
    ) -> judging.Result:
        places = self._places(f"seed-{plan.seed}")
        result = judging.judge(places, plan, await self._play(places, plan, slot), want, unraised)
        if not result.wrong:
            self._remove_files(places)
        return result

    def _places(self, name: str) -> scenario.Places:
        root = self._directory / name
        shutil.rmtree(root, ignore_errors=True)
        root.mkdir(mode=0o700, parents=True)
        return scenario.Places(root)

    def _remove_files(self, places: scenario.Places) -> None:
        if not self._is_kept:
            processes.remove_tree(places.root)

    async def _play(self, places: scenario.Places, plan: faults.Plan, slot: int) -> judging.Observation:
        began = time.monotonic()
        run = federation.RunProcesses(places, plan, federation.Hosts.of(slot), self._fork_server)
        injector = injection.Injector(places, plan, run)
        harming: asyncio.Task[None] | None = None
        left: list[str] = []
        trouble = ""
        injector.prepare()
        try:
            async with asyncio.timeout(LIMIT_SECONDS):
                harming = asyncio.create_task(injector.run())
                await run.start()
                await run.ended()
                harming.cancel()
                injector.continue_stopped()
                left = await run.left()
        except TimeoutError:
            trouble = f"not over after {LIMIT_SECONDS:g} s"
        except (federation.FederationLost, OSError) as error:
            trouble = str(error)
        finally:
            injector.continue_stopped()
            if harming is not None:
                harming.cancel()
                (outcome,) = await asyncio.gather(harming, return_exceptions=True)
                if isinstance(outcome, Exception):
                    trouble = trouble or f"the harness failed: {outcome!r}"
            await run.stop()
        seconds = time.monotonic() - began
        observed = judging.Observation(
            run.status, injector.injected, run.restarts, left, seconds, trouble, asked_rounds=run.asked_rounds
        )
        injector.remove_disks()
        return observed
