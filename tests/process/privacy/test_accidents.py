"""Nothing leaves an edge by accident, under a rule that sets neither `release` nor `appOutput`."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import re
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from coordinator.operator.model_services.planning import evaluations
from federation.api import meta, service
from hanse.projects.handout import handouts
from tests.fakes import careless_apps, resources, terminal, waiting
from tests.fakes.careless_apps import MARKER, MISTAKES, Mistake
from tests.process import federations, hubs, running

pytestmark = pytest.mark.slow

EDGE = "edge-1"


def write_project(directory: Path, mistake: Mistake) -> Path:
    edges = {EDGE: {"place": "$(MOUNT_PATH)"}}
    spec = {"clusters": {"minimum": 1}, "purpose": "A test"}
    files = federations.SimulationFiles(
        edges, spec, mistake.server_app, mistake.client_app, mistake.pyproject
    )
    files.write(directory)
    (directory / "edges" / EDGE / "data" / "rows.csv").write_text(careless_apps.ROWS)
    return directory


class Hub:
    """A hub with one edge that is not simulated."""

    def __init__(self, federation: hubs.Running) -> None:
        self.federation, self._place, self._store = federation, federation.place, federation.coordinator.store

    async def start(self, name: str, mistake: Mistake) -> None:
        app = write_project(self._place / "projects" / name, mistake) / "app"
        spec = {"app": {"source": {"path": str(app)}}, "dataset": "numbers", "clusters": {"minimum": 1}}
        await self._store.create(resources.training(name, federations.NAMESPACE, **spec))

    async def wait_for_end(self, name: str) -> dict[str, Any]:
        while True:
            status = (await self._store.get("FederatedTraining", name, federations.NAMESPACE)).get(
                "status", {}
            )
            if status.get("phase") in ("Completed", "Failed"):
                return dict(status)
            assert all(entry["state"] != "Refused" for entry in status.get("clusters", ())), status
            await asyncio.sleep(0.1)

    async def train(self, name: str, mistake: Mistake) -> dict[str, Any]:
        await self.start(name, mistake)
        return await self.wait_for_end(name)

    async def evaluate(self, name: str) -> dict[str, Any]:
        """Evaluate a training's model as a ModelService does."""
        trained = await self._store.get("FederatedTraining", name, federations.NAMESPACE)
        stored = trained["status"]["model"]
        model = service.ModelInService(training=name, version="2", uri=stored["uri"])
        owner = {"metadata": {"name": "risk", "namespace": federations.NAMESPACE, "uid": ""}}
        evaluation = evaluations.training(
            owner, trained, model, meta.LabelSelector(), [EDGE], 1, 0, stored["sha256"]
        )
        del evaluation["metadata"]["ownerReferences"]
        await self._store.create(evaluation)
        return await self.wait_for_end(evaluation["metadata"]["name"])

    async def find_markers(self) -> set[str]:
        """Return the files and the kinds of resources in which the hub has a marker."""
        files = [self._place / "aggregator.log", *running.files(self._place / "state")]
        contents = {}
        for file in files:
            with contextlib.suppress(FileNotFoundError, IsADirectoryError):
                contents[file.name] = contents.get(file.name, b"") + file.read_bytes()
        for kind in ("FederatedTraining", "EdgeCluster", "Event"):
            contents[kind] = json.dumps((await self._store.list(kind)).items).encode()
        return {name for name, content in contents.items() if MARKER.search(content)}


@contextlib.asynccontextmanager
async def run_hub(place: Path, **rule: str) -> AsyncIterator[Hub]:
    scenario = write_project(place / "scenario", MISTAKES["key"])
    (scenario / "training.yaml").unlink()
    policy = federations.policy([federations.allow_all() | rule])
    federations.write_yaml(scenario / "edges" / EDGE / "policy.yaml", policy)
    settings = {
        "aggregator_log": place / "aggregator.log",
        "retries_failed_trainings": True,
    }  # keeps journals
    async with hubs.of_scenario(place, scenario, **settings) as federation:
        yield Hub(federation)


def read_messages(status: dict[str, Any]) -> str:
    return "\n".join(entry.get("message", "") for entry in (*status["conditions"], *status["clusters"]))


@pytest.mark.promise("An app's mistakes carry no row to the hub")
@pytest.mark.timeout(900)
async def test_the_hub_has_no_marker_after_any_mistake(tmp_path: Path, capfd) -> None:
    async with run_hub(tmp_path) as hub:
        for name, mistake in MISTAKES.items():
            status = await hub.train(name, mistake)
            assert status["phase"] == "Failed", name
            assert mistake.explanation in read_messages(status), name
            assert await hub.find_markers() == set(), name
        assert not MARKER.search("".join(capfd.readouterr()).encode())  # the coordinator's log
        logs = running.files(tmp_path / f"{EDGE}-state" / "logs", "*")
        assert any(b"KeyError: 'MARKER003'" in log.read_bytes() for log in logs)


async def test_the_line_in_the_status_lets_the_record_leave(tmp_path: Path) -> None:
    async with run_hub(tmp_path) as hub:
        refused = await hub.train("undeclared", MISTAKES["labels"])
        (line,) = set(re.findall(r"`(sends = .*?)`", read_messages(refused)))
        declared = await hub.train("declared", careless_apps.declare(MISTAKES["labels"], line))
        assert declared["phase"] == "Completed"
        assert await hub.find_markers()


async def test_an_evaluation_for_a_service_omits_the_record_and_reports_it(tmp_path: Path) -> None:
    pyproject = federations.PYPROJECT.replace("fraction-evaluate = 1.0", "fraction-evaluate = 0.0")
    async with run_hub(tmp_path, serve="Allow") as hub:
        await hub.train("trained", dataclasses.replace(MISTAKES["labels"], pyproject=pyproject))
        status = await hub.evaluate("trained")
        assert status["phase"] == "Completed", read_messages(status)
        assert "At edge-1, the evaluation's lists, text or arrays were omitted" in read_messages(status)
        assert await hub.find_markers() == set()


async def test_the_text_leaves_only_while_the_owner_allows_the_apps_output(tmp_path: Path) -> None:
    began, hold = tmp_path / "began", tmp_path / "hold"
    hold.touch()
    waits = f"open({str(began)!r}, 'a').write('x')\n    "
    waits += f"while pathlib.Path({str(hold)!r}).exists(): time.sleep(0.05)\n    "
    code = "import time\n" + MISTAKES["key"].client_app.replace("{}[names", waits + "{}[names")
    async with run_hub(tmp_path, appOutput="Allow") as hub:
        assert "KeyError: 'MARKER003'" in read_messages(await hub.train("allowed", MISTAKES["key"]))

        await hub.start("withdrawn", Mistake("", code))
        await waiting.until_async(began.exists)
        hub.federation.rule(EDGE)
        await waiting.until_async(lambda: began.read_text() == "xx")  # a new client has the message
        hold.unlink()
        messages = read_messages(await hub.wait_for_end("withdrawn"))
        assert "KeyError" in messages and "`hanse logs lab/withdrawn`" in messages
        assert not MARKER.search(messages.encode())


@pytest.mark.promise("A simulation runs an app with undeclared records, and its handout waits for the line")
def test_a_sweep_prints_the_line_too(tmp_path: Path) -> None:
    project = write_project(tmp_path / "project", MISTAKES["labels"])
    sweep = running.complete(tmp_path, "simulate", project, "--sweep", "spec.round.deadlineSeconds=500,600")
    assert 'sends = ["metrics"]' in " ".join((sweep.stdout + sweep.stderr).split()), sweep.diagnostics()


@pytest.mark.parametrize("pool", ["--pool", "--no-pool"])
def test_a_simulation_prints_the_line_that_the_handout_needs(tmp_path: Path, pool: str) -> None:
    project = write_project(tmp_path / "project", MISTAKES["labels"])
    (tmp_path / "first").mkdir()
    first = running.complete(tmp_path / "first", "simulate", project, pool)
    assert 'sends = ["metrics"]' in " ".join((first.stdout + first.stderr).split()), first.diagnostics()
    (results,) = (report.parent for report in (tmp_path / "first").rglob("report.json"))
    assert json.loads((results / "report.json").read_text())["state"] == "Completed"
    refused = terminal.hanse("handout", project, "--run", results)
    assert refused.exit_code == 2 and 'sends = ["metrics"]' in " ".join(refused.output.split())
    (results / "replies.json").unlink()  # as in a run of 0.13.0
    assert "simulate again" in " ".join(terminal.hanse("handout", project, "--run", results).output.split())
    assert not (project / handouts.DIRECTORY).exists()

    declared = careless_apps.declare(MISTAKES["labels"], 'sends = ["metrics"]')
    (project / "app" / "pyproject.toml").write_text(declared.pyproject)
    (tmp_path / "second").mkdir()
    second = running.simulate(tmp_path / "second", project, pool)
    assert second.report["undeclaredRecords"] == []
    assert terminal.hanse("handout", project, "--run", second.report["results"]).exit_code == 0
