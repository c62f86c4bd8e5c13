"""`hanse trainings retrain` against the hub's own rules for the next run."""

import pytest

from coordinator.models import model_uses
from coordinator.operator.kube import memory
from coordinator.operator.planning import run_identity, runs, snapshot
from federation.api import training as training_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.hub.submitting import retraining
from tests.fakes import resources
from tests.fakes.stores import Intercepted

pytestmark = pytest.mark.asyncio

KEY = ("FederatedTraining", "wear", "plant")
MOMENT = "2027-01-01T02:00:00Z"


def model(version: str) -> dict:
    number = int(version.partition("-")[0])
    return {"uri": f"pvc://models/plant/wear/{version}", "sha256": f"{number:02}" * 32, "round": number}


class Hub:
    """A training whose runs the test ends. The hub's rules decide whether the next one begins."""

    def __init__(self, **spec) -> None:
        app = {"source": {"configMap": {"name": "wear"}}}
        spec = {"dataset": "motors", "app": app, "retrainPolicy": "OnChange", **spec}
        self.api = memory.MemoryStore([resources.resource(*KEY, spec)])

    async def retrain(self, **options) -> retraining.Retraining:
        return await retraining.retrain(Session().with_api(self.api), "plant/wear", **options)

    async def end(self, phase: str, **fields) -> None:
        training = await self.api.get(*KEY)
        spec = training_api.read_spec(training["spec"])[0]
        condition = {"type": phase, "status": "True", "reason": "Ended", "lastTransitionTime": MOMENT}
        status = {
            "phase": phase,
            "completedAt": MOMENT,
            "conditions": [condition | {"message": "Ended."}],
            "observedGeneration": training["metadata"]["generation"],
            "specDigest": runs.digest(spec),
            "fixedSpecDigest": runs.digest_fixed_fields(spec),
        }
        await self.api.replace_status(*KEY, training.get("status", {}) | status | fields)

    async def fail(self, round_number: int, **fields) -> None:
        await self.end("Failed", retry=0, round={"current": round_number}, **fields)

    async def begin_next_run(self) -> bool:
        run = run_identity.read_run(await self.api.get(*KEY))
        if not runs.is_due(snapshot.read_training(run, snapshot.App())):
            return False
        await self.api.replace_status(*KEY, runs.next_status(run.status, 0.0).stored())
        return True

    async def serve(self, status: dict, training: str = "wear") -> None:
        await self.api.apply(
            resources.resource("ModelService", "alarm", "plant", {"model": {"training": training}})
        )
        await self.api.replace_status("ModelService", "alarm", "plant", status)

    async def read_spec(self) -> dict:
        return (await self.api.get(*KEY))["spec"]


def waiting(reason: str) -> dict:
    return {"conditions": [{"type": "Ready", "status": "False", "reason": reason}]}


@pytest.mark.promise("A scheduled retraining continues after rejected versions and failed runs")
async def test_two_rejected_nights_each_start_a_run_from_the_accepted_version() -> None:
    hub = Hub(model={"from": {"training": "pilot"}})
    await hub.serve({"accepted": {"training": "wear", "version": "9", "uri": model("9")["uri"]}})
    for number, version in enumerate(("9", "9-2", "9-3"), start=2):
        await hub.end("Completed", model=model(version))
        assert not await hub.begin_next_run()
        result = await hub.retrain(service="alarm")
        assert (result.run, result.initial_model) == (number, model("9")["uri"])
        assert ("sha256" in (await hub.read_spec())["model"]["from"]) == (version == "9")
        assert await hub.begin_next_run()
    assert (await hub.read_spec())["model"]["from"] == {"url": model("9")["uri"]}


async def test_a_run_starts_from_the_pinned_version_once_the_hub_has_found_it() -> None:
    hub = Hub()
    older, withdrawn = ({"training": "wear", "version": name, "uri": model(name)["uri"]} for name in "78")
    await hub.end("Completed", model=model("8"))
    await hub.serve({"accepted": withdrawn, "model": withdrawn})
    await hub.api.patch("ModelService", "alarm", "plant", {"spec": {"model": {"version": "7"}}})
    with pytest.raises(Refused, match="has not found version 7 yet"):
        await hub.retrain(service="alarm")
    await hub.api.replace_status("ModelService", "alarm", "plant", {"accepted": withdrawn, "model": older})
    result = await hub.retrain(service="alarm")
    assert result.initial_model == older["uri"] and "alarm has pinned" in result.message


async def test_failed_runs_restart_from_the_last_completed_model_which_stays_stored() -> None:
    hub = Hub()
    await hub.end("Completed", model=model("9"))
    for partial in ("3", "4"):
        assert (await hub.retrain(replace_failed=True)).initial_model == model("9")["uri"]
        assert await hub.begin_next_run()
        await hub.api.patch(*KEY, {"spec": {"model": {"from": None}}})  # as after a run that Git started
        await hub.fail(int(partial) + 1, model=model(partial))
        assert "9" in {use.version for use in model_uses.of(await hub.api.get(*KEY))}
    result = await hub.retrain(replace_failed=True)
    assert (result.initial_model, result.discarded_rounds) == (model("9")["uri"], range(0))
    assert "discards no finished round" in result.message


async def test_a_failed_run_is_replaced_only_with_the_flag_and_only_that_run() -> None:
    hub = Hub()
    await hub.fail(6)
    with pytest.raises(Refused, match=r"--replace-failed.*discards its rounds 1 to 5.*trainings retry"):
        await hub.retrain()
    assert not await hub.begin_next_run()

    result = await hub.retrain(replace_failed=True)
    assert (result.discarded_rounds, result.initial_model) == (range(1, 6), None)
    assert "discards rounds 1 to 5 of the failed run 1" in result.message
    assert await hub.begin_next_run()

    await hub.fail(2)
    await hub.api.patch(*KEY, {"spec": {"retrain": 7}})
    assert not await hub.begin_next_run()


@pytest.mark.parametrize("cause", ["not ended", "suspended", "not processed"])
async def test_a_busy_or_suspended_training_is_skipped(cause: str) -> None:
    hub = Hub(suspend=cause == "suspended")
    await hub.api.replace_status(*KEY, {"phase": "Running"})
    if cause != "not ended":
        await hub.end("Completed", model=model("9"))
    if cause == "not processed":
        await hub.retrain()
    before = await hub.read_spec()
    result = await hub.retrain(replace_failed=True)
    assert not result.started and cause in result.message
    assert await hub.read_spec() == before


@pytest.mark.parametrize(
    ("spec", "message", "step"),
    [
        ({"retrainPolicy": "Never"}, "set spec.retrainPolicy to OnChange", {"retrainPolicy": "OnChange"}),
        ({"stop": True}, "spec.stop is true; remove that field", {"stop": None}),
    ],
)
async def test_the_step_in_a_refusal_works(spec: dict, message: str, step: dict) -> None:
    hub = Hub(**spec)
    await hub.end("Completed", model=model("9"))
    with pytest.raises(Refused, match=message):
        await hub.retrain()
    await hub.api.patch(*KEY, {"spec": step})
    await hub.end("Completed")
    assert (await hub.retrain()).started


async def test_a_service_without_a_known_choice_does_not_start_from_a_rejected_model() -> None:
    hub = Hub()
    await hub.end("Completed", model=model("9"))
    with pytest.raises(Refused, match="there is no ModelService plant/alarm"):
        await hub.retrain(service="alarm")
    await hub.serve({}, training="pilot")
    with pytest.raises(Refused, match="serves the training pilot"):
        await hub.retrain(service="alarm")
    for status in ({}, waiting("ReadingVersion"), waiting("AcceptedVersionMissing")):
        await hub.serve(status)
        with pytest.raises(Refused, match="does not know yet"):
            await hub.retrain(service="alarm")
    await hub.serve(waiting("Starting"))
    result = await hub.retrain(service="alarm")
    assert result.initial_model == model("9")["uri"] and "has not accepted a version yet" in result.message


async def test_a_run_that_somebody_retries_meanwhile_is_not_discarded() -> None:
    hub = Hub()
    await hub.fail(6)
    api = Intercepted(hub.api)

    async def retry_first(method: str, *_) -> None:
        if method == "patch":
            await hub.api.patch(*KEY, {"spec": {"retry": 1}})

    api.before = retry_first
    with pytest.raises(Failed, match="changed meanwhile"):
        await retraining.retrain(Session().with_api(api), "plant/wear", replace_failed=True)
    assert "discardRun" not in await hub.read_spec()
