"""Ends a training and its export to a tracker."""

from __future__ import annotations

from coordinator.aggregator import final_report, hub_messages
from coordinator.operator.aggregators import exports
from coordinator.operator.planning import snapshot
from federation.runtime import interface as runtimes
from tests.fakes import controller_scene

KEY, DONE = controller_scene.KEY, controller_scene.DONE
Scene = controller_scene.Scene


async def finish(scene: Scene, finished: final_report.Finished = DONE) -> None:
    scene.edges.aggregator = snapshot.Aggregator(progress=hub_messages.Progress(round=3, finished=finished))
    await scene.notify()


async def end_export(scene: Scene, reason: str) -> None:
    (name,) = (name for name in scene.runtime.running if name.startswith(exports.PREFIX))
    del scene.runtime.running[name]
    scene.runtime.happened.put_nowait(
        runtimes.Exited(name, int(reason != "Logged"), None, (), reason, "Said.")
    )
    await scene.settle()


TRACKED = {"tracking": {"mlflow": {"url": "https://mlflow.example"}}}
