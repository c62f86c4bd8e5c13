"""The steps of an aggregator that a test plays for the controller."""

import asyncio
import contextlib
import pathlib
from collections.abc import AsyncIterator, Mapping
from typing import Any

from coordinator.aggregator.hub_messages import Progress
from coordinator.operator.planning import snapshot
from federation.runtime import interface as runtimes
from tests.fakes.controller_scene import KEY, START, Scene

PLAYED = {"phase": "Running", "round": {"current": 5, "total": 20}, "startedAt": "2026-06-01T00:00:00Z"}


AGGREGATOR = "aggregator-uid-3"


@contextlib.asynccontextmanager
async def succeeded(
    status: Mapping[str, Any], *, app: snapshot.Problem | None = None, **spec: Any
) -> AsyncIterator[Scene]:
    """A hub that comes to lead and finds another's aggregator running; the spec was changed meanwhile.

    app: what is wrong with the training's, if anything is.
    """
    scene = Scene()
    await scene.cluster("budapest")
    await scene.cluster("zurich")
    await scene.training(**spec)
    await scene.store.replace_status(*KEY, status)
    scene.runtime.durable = True
    scene.runtime.running[AGGREGATOR] = runtimes.Workload(
        AGGREGATOR, ("aggregator",), pathlib.PurePath("/nowhere")
    )
    scene.runtime.happened.put_nowait(runtimes.Started(AGGREGATOR, "1"))
    scene.apps.app = app or scene.apps.app
    work = asyncio.create_task(scene.controller.run(scene.store))
    await scene.settle()
    yield scene
    work.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await work


async def dials(scene: Scene) -> None:
    """The aggregator that runs has found the hub that leads now."""
    scene.edges.aggregator = snapshot.Aggregator(
        address="10.0.0.1:7443", progress=Progress(round=5, round_started_at=START)
    )
    await scene.notify()
