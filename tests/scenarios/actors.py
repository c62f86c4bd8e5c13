"""What owners and data scientists do to a federation of real processes, and what they can see of it."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import os
import signal
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
from safetensors.numpy import load_file

from edge_agent.gate import gate_key
from federation.api import policy
from federation.apps import bundle
from federation.audit import events, files
from federation.kube import errors, stores
from tests.fakes import resources, waiting
from tests.process import federations, hubs
from tests.scenarios import apps

KIND, NAME = "FederatedTraining", "risk"
ROWS = {"north": 40, "south": 60, "west": 100, "east": 200}
POLL_SECONDS = 0.03


@dataclasses.dataclass(frozen=True)
class Protection:
    """Fields of the owners' rule, of their datasets and of the training. values: of the model."""

    rule: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    dataset: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    training: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    edges: int = 2
    values: int = 100_000


class Owner:
    """Offers the dataset `cardiology` under a protection, and `oncology` without one, each to its team."""

    def __init__(self, place: Path, name: str, protection: Protection) -> None:
        self._place, self._name, self._protection = place, name, protection
        self._resources = place / "scenario" / "edges" / name
        self._resources.mkdir(parents=True)
        self._log = place / "logs" / f"{name}.log"
        self.state = place / f"{name}-state"
        self._offer("cardiology", ROWS[name], protection.dataset)
        self._offer("oncology", ROWS[name], {})
        self.allow()

    def _put(self, name: str, document: Mapping[str, Any]) -> None:
        federations.write_yaml(self._place / "new", document)
        (self._place / "new").replace(self._resources / f"{name}.yaml")

    def _offer(self, name: str, rows: int, spec: Mapping[str, Any]) -> None:
        data = self._place / "data" / self._name / name
        data.mkdir(parents=True, exist_ok=True)
        (data / "rows.csv").write_text("person,age\n" + "".join(f"{7001 + row},50\n" for row in range(rows)))
        dataset = federations.dataset(data, {"name": self._name, "table": "$(MOUNT_PATH)/rows.csv"})
        dataset["metadata"] |= {"name": name, "annotations": {"hanse.dev/reload": str(rows)}}
        dataset["spec"] |= {"name": name, "declare": {"examples": rows}, **spec}
        self._put(name, dataset)

    def allow(self, **changes: Any) -> None:
        protected, plain = (
            {"name": team, "datasets": [team], "trainings": [{"namespace": team, "name": "*"}]}
            for team in ("cardiology", "oncology")
        )
        protected["apps"] = {"digests": [bundle.pack(self._place / "scenario/app").digest]}
        self._put("policy", federations.policy([{**protected, **self._protection.rule, **changes}, plain]))

    async def restore_rule(self) -> None:
        """Restore the rule after a failure. An earlier retry would still meet the rule that has caused it."""
        (gate_log,) = self.state.rglob("gate.log")

        def is_route_closed() -> bool:
            text = gate_log.read_text()
            return text.rfind("route closed") > text.rfind("route opened")

        await waiting.until_async(is_route_closed)
        reads_before = self._log.read_text().count("manifests read")
        self.allow()
        await waiting.until_async(lambda: self._log.read_text().count("manifests read") > reads_before)

    def trust(self, owners: Mapping[str, Owner]) -> None:
        keys = {
            name: gate_key.fingerprint(owner.state / "gate")
            for name, owner in owners.items()
            if owner is not self
        }
        metadata = {"name": "hanse-known-members", "namespace": "hanse"}
        self._put("members", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": keys})

    async def remove_patient(self) -> None:
        """Take the manual's steps: remove the row, reload the dataset, and correct its examples."""
        (log,) = self.state.rglob("gate.log")
        routes_before = log.read_text().count("route opened")
        self._offer("cardiology", ROWS[self._name] - 1, self._protection.dataset)
        await waiting.until_async(lambda: log.read_text().count("route opened") > routes_before)

    def halt(self) -> None:
        halt = federations.policy([{"name": "halted-by-owner", "effect": "Deny"}])
        halt["metadata"] |= {"name": "halt", "annotations": {policy.HALT_ANNOTATION: "true"}}
        self._put("halt", halt)

    def end_halt(self) -> None:
        (self._resources / "halt.yaml").unlink()

    def kill_gate(self) -> None:
        lines = self._log.read_text().splitlines()
        started = [json.loads(line) for line in lines if "gate started" in line]
        os.kill(started[-1]["pid"], signal.SIGKILL)

    def read_audit(self, team: str) -> list[events.Event]:
        segments = files.segments(self.state / "gate" / files.DIRECTORY)
        entries = map(events.from_line, b"".join(segment.read_bytes() for segment in segments).splitlines())
        return [entry.event for entry in entries if entry and entry.event.training == f"{team}/{NAME}"]


class Team:
    """A namespace with one training. No wait outlasts that training."""

    def __init__(self, place: Path, store: stores.Store, name: str) -> None:
        self._place, self._store, self._name = place, store, name
        self._signals = place / f"{name}-signals"
        self._signals.mkdir()
        self.status: dict[str, Any] = {}

    async def apply(self, rounds: int, protection: Protection, **spec: Any) -> None:
        run_config = {"num-server-rounds": rounds, "values": protection.values, "wait-for": protection.edges}
        defaults = {
            "app": {
                "source": {"path": str(self._place / "scenario/app")},
                "runConfig": run_config | {"signals": str(self._signals)},
            },
            "dataset": self._name,
            "clusters": {"minimum": protection.edges},
            "round": {"deadlineSeconds": 86_400},
            "client": {"maximumRestarts": 1},
        }
        await self._store.create(
            resources.training(NAME, self._name, **{**defaults, **protection.training, **spec})
        )

    async def edit(self, **spec: Any) -> None:
        await self._store.patch(KIND, NAME, self._name, {"spec": spec})

    async def retry(self) -> None:
        assert f"hanse trainings retry {self._name}/{NAME}" in self.conditions["Failed"]
        number = self.status["retry"] + 1
        await self.edit(retry=number)
        await self.wait(lambda: self.status.get("retry") == number, may_have_ended=True)

    async def delete(self) -> None:
        await self._store.delete(KIND, NAME, self._name)
        with contextlib.suppress(errors.NotFound):
            await self.wait(lambda: False, may_have_ended=True)

    def signal(self, *names: str) -> None:
        for name in names:
            (self._signals / name).touch()

    def clear(self, *patterns: str) -> None:
        for path in [path for pattern in patterns for path in self._signals.glob(pattern)]:
            path.unlink()

    def read_numbers(self, name: str) -> list[int]:
        path = self._signals / name
        return [int(line) for line in path.read_text().split()] if path.exists() else []

    async def wait(self, holds: Callable[[], object], *, may_have_ended: bool = False) -> None:
        while True:
            self.status = (await self._store.get(KIND, NAME, self._name)).get("status") or {}
            if holds():
                return
            assert may_have_ended or self.status.get("phase") not in ("Completed", "Failed", "Stopped"), (
                self.status
            )
            await asyncio.sleep(POLL_SECONDS)

    async def reach(self, place: str) -> int:
        """Wait until an app is at a place, and return its pid."""
        await self.wait(lambda: self.read_numbers(f"{place}.began"))
        return self.read_numbers(f"{place}.began")[-1]

    async def kill(self, place: str) -> None:
        """Kill the last process that was at a place."""
        os.kill(await self.reach(place), signal.SIGKILL)

    async def wait_for_exit(self, place: str, count: int = 1) -> None:
        """Wait until the first processes that were at a place have ended."""
        pids = self.read_numbers(f"{place}.began")[:count]
        await waiting.until_async(lambda: not any(Path(f"/proc/{pid}").exists() for pid in pids))

    async def wait_for_phase(self, phase: str) -> None:
        await self.wait(lambda: self.status.get("phase") == phase)

    async def wait_for_replies(self, number: int, clusters: Sequence[str]) -> None:
        expected = {(name, "Reported", number) for name in clusters}
        await self.wait(
            lambda: (
                expected
                <= {
                    (entry["name"], entry["state"], entry.get("round"))
                    for entry in self.status.get("clusters", ())
                }
            )
        )

    @property
    def conditions(self) -> dict[str, str]:
        """The messages of the conditions that are true."""
        return {
            entry["type"]: entry["message"]
            for entry in self.status["conditions"]
            if entry["status"] == "True"
        }

    @property
    def stored(self) -> Path:
        return Path(self.status["model"]["uri"].removeprefix("file://"))

    def read_model(self) -> dict[str, np.ndarray]:
        return load_file(self.stored / "model.safetensors")

    def read_card(self) -> dict[str, Any]:
        return dict(json.loads((self.stored / "card.json").read_text()))

    def read_history(self) -> list[dict[str, Any]]:
        """Return each round's replies by cluster."""
        rounds = map(json.loads, (self.stored / "rounds.jsonl").read_text().splitlines())
        return list({line["round"]: line["phases"]["Train"]["clusters"] for line in rounds}.values())

    def read_journal_arrays(self) -> bytes:
        """Return the bytes of all segments. They begin with a reply, and include the spare snapshot."""
        segments = sorted((self._place / "state/aggregators").rglob("segment-*"))
        return b"".join(path.read_bytes() for path in segments if self._name in str(path))


@contextlib.asynccontextmanager
async def run_federation(
    place: Path, protection: Protection, **exceptions: Protection
) -> AsyncIterator[tuple[Team, Team, dict[str, Owner]]]:
    """Yield the team whose data are protected, a second team, and the owners. exceptions: by owner."""
    scenario = federations.SimulationFiles({}, {}, apps.SERVER_APP, apps.CLIENT_APP, apps.PYPROJECT).write(
        place / "scenario"
    )
    (scenario / "training.yaml").unlink()
    owners = {
        name: Owner(place, name, exceptions.get(name, protection)) for name in list(ROWS)[: protection.edges]
    }
    for owner in owners.values():
        owner.trust(owners)
    async with hubs.of_scenario(
        place, scenario, retries_failed_trainings=True, aggregator_log=place / "aggregator.log"
    ) as running:
        store = running.coordinator.store
        yield Team(place, store, "cardiology"), Team(place, store, "oncology"), owners
