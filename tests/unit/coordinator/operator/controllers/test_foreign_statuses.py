"""The controller with a status that another release has written."""

from __future__ import annotations

from typing import Any

import pytest

from coordinator.operator.planning import model_metrics, run_identity, snapshot, status_metrics
from tests.fakes import controller_scene, foreign_statuses, resources

KEY = controller_scene.KEY
Scene, scene = controller_scene.Scene, controller_scene.scene

pytestmark = [pytest.mark.asyncio, pytest.mark.looptime]


async def find(scene: Scene, status: dict[str, Any]) -> None:
    """Let the controller find a training with this status."""
    await scene.apply(suspend=True)
    await scene.store.replace_status(*KEY, status)
    await scene.settle()


async def test_an_end_with_an_unknown_phase_stays_as_it_is(scene: Scene) -> None:
    await find(scene, foreign_statuses.NEWER)
    await scene.apply(suspend=False)
    assert (await scene.status(), scene.runtime.starts) == (foreign_statuses.NEWER, 0)


async def test_an_end_keeps_its_unknown_parts_when_it_is_written_again(scene: Scene) -> None:
    ended = foreign_statuses.NEWER | {"phase": "Completed"}
    await find(scene, ended)
    status = await scene.status()
    ready, *conditions = status["conditions"]
    assert ready["type"] == "Ready"
    assert status | {"conditions": conditions} == ended | {"ending": {"cause": "Done.", "notices": []}}


async def test_a_suspended_training_keeps_the_unknown_parts_of_its_figures(scene: Scene) -> None:
    await find(scene, foreign_statuses.NEWER | {"conditions": []})
    status = await scene.status()
    assert status["phase"] == "Suspended"
    for field in ("round", "metrics", "model"):
        assert status[field] == foreign_statuses.NEWER[field]


@pytest.mark.parametrize("status", foreign_statuses.ALL.values(), ids=foreign_statuses.ALL)
async def test_the_hub_continues_with_any_status(scene: Scene, status: dict[str, Any]) -> None:
    training = resources.training(KEY.name, KEY.namespace, status=status)
    assert [
        *status_metrics.of_trainings([training]),
        *model_metrics.of_trainings([training], lambda *_: None),
    ]
    await find(scene, status)
    assert (await scene.status())["phase"] == (
        "Archived" if status is foreign_statuses.NEWER else "Suspended"
    )


async def test_a_status_is_read_once_for_each_version(scene: Scene) -> None:
    """With a thousand clusters, reading takes milliseconds."""
    await scene.apply()
    known = run_identity.read_run(await scene.store.get(*KEY))
    repeated = run_identity.read_run(await scene.store.get(*KEY), known)
    assert snapshot.read_training(repeated, snapshot.App()).status is known.status
