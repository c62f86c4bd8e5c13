"""`hanse apply` after an edit, on a real API server and with a team's role. The test writes the statuses."""

from __future__ import annotations

import concurrent.futures
from collections.abc import Iterator
from operator import methodcaller
from pathlib import Path
from typing import Any

import pytest

from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.planning import runs
from federation.api import training as training_api
from federation.runtime import pods
from tests.cluster.federation import editing
from tests.fakes import controlplane, waiting
from tests.fakes.terminal import Terminal
from tests.loopback.cli import hub_objects as roles
from tests.loopback.cli.hub_objects import TEAM, THEN, TRAINING

pytestmark = pytest.mark.controlplane

hub = roles.hub

MODEL = {"uri": f"pvc://hanse-models/{TEAM}/tides/2", "sha256": "5b" * 32, "round": 2}
RUNNING = {"phase": "Running", "startedAt": THEN, "round": {"current": 3}}
LOG = (
    '{"event": "client output", "level": "info", "timestamp": "", "cluster": "riga", "line": "31 rows"}\n'
    "the first try\n"
)


def ended(phase: str, **fields: Any) -> dict[str, Any]:
    condition = {
        "type": phase,
        "status": "True",
        "reason": phase,
        "message": "Over.",
        "lastTransitionTime": THEN,
    }
    return RUNNING | {"phase": phase, "completedAt": THEN, "conditions": [condition]} | fields


STORAGE_FULL = ended("Running")["conditions"][0] | {"reason": "StorageFull"}


class Tries:
    """A scientist's project, whose training is applied once."""

    def __init__(self, hub: Terminal, directory: Path) -> None:
        self.hub = hub
        self.project = editing.Project(directory, hub.kubeconfig, TEAM, "tides")
        self.project.create(clusters=1)
        self.apply()

    def hanse(self, *words: str, code: int = 0) -> str:
        result = self.hub.hanse(*words, kubeconfig=self.hub.kubeconfig.with_name("scientist.kubeconfig"))
        assert result.exit_code == code, (result.output, result.exception)
        return " ".join(result.output.split())

    def apply(self, *options: str, code: int = 0) -> str:
        return self.hanse("apply", str(self.project.directory), "--no-watch", *options, code=code)

    def stored(self) -> dict[str, Any]:
        training = self.hub.get(TRAINING, "tides", TEAM)
        assert training is not None
        return training

    def reach(self, status: dict[str, Any]) -> dict[str, Any]:
        """Give the training a status and a kept log. Return it."""
        name = pods.log_name(aggregator_workloads.workload_name(self.stored()["metadata"]["uid"]))
        self.hub.put(roles.core("ConfigMap", name, data={pods.LOG_KEY: LOG}))
        return self.hub.do(methodcaller("replace_status", TRAINING, "tides", TEAM, status))


@pytest.fixture
def tries(hub: Terminal, tmp_path: Path) -> Iterator[Tries]:
    yield Tries(hub, tmp_path)
    hub.do(lambda api: controlplane.discard_training(api, "tides", TEAM))
    hub.do(methodcaller("delete_all", "ConfigMap", TEAM, labels="app.kubernetes.io/name=hanse"))


def test_an_edit_starts_an_ended_training_again_and_keeps_its_log(tries: Tries) -> None:
    before = tries.reach(ended("Completed", model=MODEL))
    assert "no log of a previous attempt" in tries.hanse("logs", "tides", "-n", TEAM, "--previous", code=2)
    assert "riga.client | 31 rows" in tries.hanse("logs", f"{TEAM}/tides", "-f")
    tries.apply()
    tries.project.edit("print(1)")
    assert "would start over" in tries.apply("--dry-run=server")
    assert tries.stored() == before

    assert MODEL["uri"] in tries.apply()
    after = tries.stored()
    assert after["metadata"]["uid"] != before["metadata"]["uid"]
    assert after["spec"]["app"]["digest"] != before["spec"]["app"]["digest"]
    previous = ("logs", f"{TEAM}/tides", "--previous")
    assert tries.hanse(*previous) == "riga.client | 31 rows aggregator | the first try"
    assert tries.hanse(*previous, "--from", "riga.client") == "riga.client | 31 rows"
    config_maps = tries.hub.do(methodcaller("list", "ConfigMap", TEAM)).items
    (kept,) = (entry["metadata"] for entry in config_maps if "previous" in entry["metadata"]["name"])
    assert [owner["uid"] for owner in kept["ownerReferences"]] == [after["metadata"]["uid"]]


def test_a_training_starts_from_its_own_last_model(tries: Tries) -> None:
    from_itself = ("--set", "spec.model.from.training=tides")
    assert "has not ended with a model yet" in tries.apply(*from_itself, code=2)

    tries.reach(ended("Completed", model=MODEL))
    assert "starts from its model of round 2" in tries.apply(*from_itself)
    second = tries.reach(RUNNING)
    assert second["spec"]["model"]["from"] == {"url": MODEL["uri"], "sha256": MODEL["sha256"]}

    tries.apply(*from_itself)
    assert tries.stored() == second


@pytest.mark.promise("hanse apply asks before it ends a training, or deletes finished rounds")
@pytest.mark.parametrize(
    ("status", "options", "words"),
    [
        (RUNNING, (), ("is Running in round 3. It is stopped", "--yes")),
        (RUNNING | {"phase": "Waiting"}, (), ("is Waiting in round 3. It is stopped", "--yes")),
        (RUNNING | {"phase": "Suspended"}, (), ("stores the model of its last finished round", "--yes")),
        (RUNNING | {"conditions": [STORAGE_FULL]}, ("--yes",), ("only its journal has", "trainings delete")),
        (ended("Failed", retry=0), ("--yes",), ("only its journal has", "trainings retry")),
    ],
)
def test_nothing_is_lost_without_consent(tries: Tries, status: dict, options: tuple, words: tuple) -> None:
    before, app = tries.reach(status), tries.hub.get("ConfigMap", "tides-app", TEAM)
    tries.project.edit("print(1)")
    refusal = tries.apply(*options, code=2)
    assert all(word in refusal for word in words), refusal
    assert (tries.stored(), tries.hub.get("ConfigMap", "tides-app", TEAM)) == (before, app)


@pytest.mark.parametrize("stores_model", [True, False])
def test_a_running_training_is_replaced_only_after_it_has_stored_its_model(
    tries: Tries, stores_model: bool
) -> None:
    uid = tries.reach(RUNNING)["metadata"]["uid"]
    tries.project.edit("print(1)")

    def stop() -> None:
        waiting.until(lambda: tries.stored()["spec"]["stop"])
        tries.reach(ended("Stopped", conditions=[], **({"model": MODEL} if stores_model else {})))

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        stopping = thread.submit(stop)
        printed = tries.apply("--yes", code=0 if stores_model else 1)
        stopping.result()
    assert (tries.stored()["metadata"]["uid"] != uid) is stores_model
    if not stores_model:
        assert "without a stored model" in printed and "repeat the command" in printed
        tries.apply("--yes")
    assert not tries.stored()["spec"]["stop"]


def test_a_training_that_a_service_follows_is_not_replaced_in_silence(tries: Tries) -> None:
    tries.reach(ended("Completed", model=MODEL))
    tries.hub.put(roles.resource("ModelService", "forecast", {"model": {"training": "tides"}}))
    try:
        assert "ModelService forecast" in tries.apply("--set", "spec.app.runConfig.rounds=3", code=2)
    finally:
        tries.hub.do(methodcaller("delete", "ModelService", "forecast", TEAM))


def test_with_on_change_the_object_stays_for_the_hubs_next_run(tries: Tries) -> None:
    on_change = ("--set", "spec.retrainPolicy=OnChange")
    tries.apply(*on_change)
    digest = runs.digest(training_api.read_spec(tries.stored()["spec"])[0])
    uid = tries.reach(ended("Failed", retry=0, specDigest=digest))["metadata"]["uid"]
    tries.project.edit("print(1)")
    assert "hanse trainings retry" in tries.apply(*on_change, "--yes", code=2)
    tries.reach(ended("Failed", retry=0, specDigest=digest, model=MODEL))
    tries.apply(*on_change)
    assert tries.stored()["metadata"]["uid"] == uid
    assert "the first try" in tries.hanse("logs", f"{TEAM}/tides", "--previous")
