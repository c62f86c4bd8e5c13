"""What a failed training keeps through a retry or an edit, and what its status advises."""

import dataclasses

import pytest

from coordinator.aggregator import final_report, hub_messages
from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.planning import retries, snapshot
from federation.api import training as training_api
from federation.api.statuses.training_ending import EndingNotice, NoticeReason
from federation.system import version
from hanse.results import simulation_advice
from tests.fakes import controller_scene
from tests.fakes.controller_scene import DONE, Scene

pytestmark = [
    pytest.mark.asyncio,
    pytest.mark.looptime,
    pytest.mark.parametrize("scene", [{"retries": True}], indirect=True),
]
scene = controller_scene.scene

WITHOUT_MODEL = final_report.build("QuorumLost", "Too few.")
WITH_MODEL = dataclasses.replace(DONE, succeeded=False, reason="QuorumLost")
ON_CHANGE = {"retrainPolicy": "OnChange"}


async def status_of(scene: Scene) -> training_api.FederatedTrainingStatus:
    return training_api.read_status(await scene.status())


async def report(scene: Scene, finished=None, *, number=4, hanse=version.VERSION):
    progress = hub_messages.Progress(round=number, round_started_at=scene.now, finished=finished)
    scene.edges.aggregator = snapshot.Aggregator(progress=progress, version=hanse)
    await scene.notify()
    return await status_of(scene)


@pytest.mark.parametrize("has_earlier_run", [False, True])
async def test_an_edit_waits_while_only_the_journal_has_the_rounds(scene: Scene, has_earlier_run) -> None:
    """The model of an earlier run does not count, although its round would fit."""
    if has_earlier_run:
        await scene.apply(**ON_CHANGE, clusters={"minimum": 1})
        await report(scene, DONE)
    await scene.apply(**ON_CHANGE)
    failed, starts = await report(scene, WITHOUT_MODEL), scene.runtime.starts

    await scene.apply(**ON_CHANGE, dataset="another", retry=1)

    status = await status_of(scene)
    assert (status.phase, status.run, scene.runtime.starts) == ("Failed", failed.run, starts)
    assert "undo the change" in status.condition("Blocked").message
    assert scene.events().count("RoundsNotStored") == 1

    await scene.apply(**ON_CHANGE, retry=1)

    status = await status_of(scene)
    assert (status.phase, status.run, status.current_round) == ("Preparing", failed.run, 4)
    assert not status.condition("Blocked").type


async def test_a_retry_without_a_journal_fails_and_keeps_the_model(scene: Scene) -> None:
    await scene.apply()
    failed = await report(scene, WITH_MODEL)
    await scene.apply(retry=1)
    assert (await status_of(scene)).model is None

    scene.runtime.end(aggregator_workloads.workload_name("uid-3"), final_report.JOURNAL_GONE)
    await scene.settle()

    status = await status_of(scene)
    assert (status.phase, status.model, status.current_round) == ("Failed", failed.model, 4)
    assert status.condition("Failed").reason == "JournalGone"
    assert "trainings retry" not in status.condition("Failed").message


async def test_a_retry_demands_its_journal_only_until_it_has_resumed(scene: Scene) -> None:
    """Later, the loss of the volume is that of any running training."""
    await scene.apply()
    assert not retries.must_resume(await report(scene))
    await report(scene, WITH_MODEL)
    scene.now += 60
    await scene.apply(retry=1)
    assert retries.must_resume(await status_of(scene))
    scene.now += 60
    assert not retries.must_resume(await report(scene))


@pytest.mark.parametrize(
    ("hanse", "is_older"),
    [("0.13.3", True), (version.VERSION, False), ("10.0.0", False), ("<b>", True)],
)
async def test_the_status_shows_an_older_aggregator(scene: Scene, hanse: str, is_older: bool) -> None:
    await scene.apply()
    assert ((await report(scene, hanse=hanse)).condition("UpToDate").status == "False") is is_older


@pytest.mark.parametrize("number", [0, 1, 4])
@pytest.mark.parametrize("reason", ["ServerAppFailed", "QuorumLost"])
async def test_a_failure_names_the_retry_before_any_deletion(scene: Scene, reason: str, number: int) -> None:
    await scene.apply()
    status = await report(scene, final_report.build(reason, "It broke", remedy="repair it"), number=number)
    before_deletion = status.condition("Failed").message.partition("delete")[0]
    assert before_deletion.startswith("It broke") and "repair it" in before_deletion
    assert "`hanse trainings retry cardiology/hospitals`" in before_deletion


@pytest.mark.parametrize("is_final", [False, True])
async def test_the_advice_follows_the_parts_of_a_failure(scene: Scene, is_final: bool) -> None:
    await scene.apply()
    cause = "The app printed: a; b, then delete the training and apply it again"
    failure = final_report.build("QuorumLost", cause, ("a line",), remedy="wait; look")
    if is_final:
        failure = failure.with_notices(EndingNotice(reason=NoticeReason.ROUND_IS_FINAL))
    status = await report(scene, failure, number=4)
    step = "delete the training (kubectl" if is_final else "continue in round 4"
    assert status.condition("Failed").message.startswith(f"{cause}; wait; look, then {step}")
    simulated = simulation_advice.adapt_status(status)
    first_line, details = simulated.condition("Failed").message.split("\n")
    assert first_line.startswith(f"{cause}; wait; look, then run the simulation again.")
    assert (simulated.condition("Ready").message, details) == (first_line, "a line")
    assert simulation_advice.adapt_status(simulated) == simulated
