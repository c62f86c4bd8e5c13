"""A federation whose manifests and policies change while it runs, as `kubectl patch` would change them.

`hanse simulate` has no way to do that, so the hub is in this process, with its resources in memory; agents,
aggregator and clients are processes.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import json
import os
import secrets
import signal
from collections.abc import AsyncIterator, Callable, Mapping
from pathlib import Path
from typing import Any

from coordinator.operator import config, local_hub, server
from coordinator.operator.enrollment import tokens
from federation.kube import object_watch, stores
from federation.runtime.processes import Child
from federation.system import forkserver, interpreter
from hanse.simulation.local import processes
from tests.fakes import waiting
from tests.process import counting, federations, patient

KEY = stores.Key("FederatedTraining", federations.NAME, federations.NAMESPACE)


@dataclasses.dataclass
class Running:
    """A federation at work, and where its clients say what they do."""

    coordinator: server.Coordinator
    place: Path
    signals: Path

    async def ask_for(self, rounds: int) -> None:
        """Change the number of rounds, and wait until the aggregator knows."""
        training = await self.coordinator.store.get(*KEY)
        training["spec"]["strategy"]["rounds"] = rounds
        await self.coordinator.store.apply(training)
        await self.until(lambda status: status["round"]["total"] == rounds)

    async def change(self, **spec: Any) -> None:
        training = await self.coordinator.store.get(*KEY)
        training["spec"] |= spec
        await self.coordinator.store.apply(training)

    async def at_work(self) -> Path:
        """Wait until a client waits at a gate, and return the directory of its process."""
        marker = self.signals / "at-work"
        await waiting.until_async(lambda: marker.exists() and marker.read_text())
        return Path("/proc", marker.read_text())

    async def ended(self, process: Path) -> None:
        """Wait until the process of this directory is gone."""
        await waiting.until_async(lambda: not process.exists())

    async def until(self, holds: Callable[[dict[str, Any]], bool]) -> dict[str, Any]:
        """Wait until the status is so."""
        async for change in object_watch.follow(self.coordinator.store, KEY.kind):
            status: dict[str, Any] = change.object.get("status") or {}
            assert status.get("phase") != "Failed", status
            if "round" in status and holds(status):
                return status
        raise AssertionError("the store ended")

    def rule(self, edge: str, **changes: Any) -> None:
        """The owner of an edge changes the rule that allows the training."""
        policy_file = self.place / "new-policy.yaml"
        federations.write_yaml(policy_file, federations.policy([federations.allow_all() | changes]))
        policy_file.replace(self.place / "scenario" / "edges" / edge / "policy.yaml")

    async def failed(self) -> dict[str, Any]:
        async for change in object_watch.follow(self.coordinator.store, KEY.kind):
            status: dict[str, Any] = change.object.get("status") or {}
            assert status.get("phase") != "Completed", status
            if status.get("phase") == "Failed":
                return status
        raise AssertionError("the store ended")

    async def retry(self, number: int) -> None:
        """Raise spec.retry, and wait until the hub has seen it."""
        await self.change(retry=number)
        async for change in object_watch.follow(self.coordinator.store, KEY.kind):
            if (change.object.get("status") or {}).get("retry") == number:
                return

    async def completed(self) -> dict[str, Any]:
        return await self.until(lambda status: status["phase"] == "Completed")

    def kill_aggregator(self) -> None:
        """End it as a node that loses power would."""
        home = self.place / "state" / "aggregators"
        for entry in Path("/proc").iterdir():
            with contextlib.suppress(OSError):
                if entry.name.isdigit() and (entry / "cwd").readlink().is_relative_to(home):
                    os.kill(int(entry.name), signal.SIGKILL)
                    return
        raise AssertionError("no aggregator runs")


@contextlib.asynccontextmanager
async def federation(
    place: Path,
    rounds: int,
    gates: tuple[str, ...] = (),
    limits: Mapping[str, int] | None = None,
    minimum: int = 1,
    **hub_settings: Any,
) -> AsyncIterator[Running]:
    """Two edges that train with FedAdam; `minimum` is the quorum.

    A client waits at each gate, `edge-1.train-3`, until its file is removed. `limits` are the most rounds
    that an edge's policy allows.
    """
    signals = place / "signals"
    signals.mkdir()
    for gate in gates:
        (signals / gate).touch()
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": {"signals": str(signals)}},
        "strategy": federations.strategy(rounds),
        "clusters": {"minimum": minimum},
        **(federations.WITH_DROPOUTS if limits else {}),
    }
    policies: dict[str, list[Mapping[str, Any]] | None] = {
        edge: [federations.allow_all() | {"limits": {"rounds": most}}]
        for edge, most in (limits or {}).items()
    }
    directory = federations.SimulationFiles(
        federations.honest(2),
        spec,
        federations.INITIAL_ARRAYS,
        counting.CLIENT_APP,
        federations.WITHOUT_SERVER_APP,
        policies,
    )
    async with of_scenario(place, directory.write(place / "scenario"), **hub_settings) as running:
        yield running


@contextlib.asynccontextmanager
async def of_scenario(place: Path, scenario: Path, **hub_settings: Any) -> AsyncIterator[Running]:
    """Run the files of a simulation, whose app has its signals in `place`."""
    logs, signals = place / "logs", place / "signals"
    logs.mkdir()
    manifest = scenario / "training.yaml"
    invited = {edge.name: token(edge.name) for edge in sorted((scenario / "edges").iterdir())}
    settings = config.CoordinatorConfig(
        state_directory=place / "state",
        resources=(manifest,) if manifest.exists() else (),
        join_tokens=tuple(record for _, record in invited.values()),
        link_grace_seconds=patient.DAY_SECONDS,
        start_grace_seconds=patient.DAY_SECONDS,
        stop_grace_seconds=1,
        **hub_settings,
    )
    coordinator = local_hub.coordinator(settings)
    endpoints = await coordinator.start()
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(coordinator.stop)
        working = asyncio.create_task(coordinator.run())
        stack.callback(working.cancel)
        for edge, (text, _) in invited.items():
            agent = await start_agent(place, scenario / "edges" / edge, endpoints, text, logs)
            stack.push_async_callback(agent.stop, 10.0)
        yield Running(coordinator, place, signals)


def token(edge: str) -> tuple[str, config.JoinToken]:
    """An invitation, and what the hub keeps of it."""
    new_token, record = tokens.create(
        secrets.token_bytes(tokens.ID_BYTES + tokens.SECRET_BYTES),
        expires_at=dt.datetime.now(dt.UTC) + dt.timedelta(hours=1),
        cluster=edge,
        approves=True,
    )
    return new_token.text, config.JoinToken.of(record)


async def start_agent(
    place: Path,
    resources: Path,
    endpoints: config.Endpoints,
    invitation: str,
    logs: Path,
    python: Path | None = None,
) -> Child:
    """An edge agent, which joins by itself. python: another interpreter for it, its gate and its clients."""
    edge = resources.name
    (place / f"{edge}.token").write_text(invitation)
    (place / f"{edge}.token").chmod(0o600)
    path = place / f"{edge}.json"
    path.write_text(
        json.dumps(
            {
                "cluster": edge,
                "enrollment_address": endpoints.enrollment_address,
                "token_file": str(place / f"{edge}.token"),
                "ca_pin": endpoints.ca_pin,
                "trust_domain": endpoints.trust_domain,
                "resource_directory": str(resources),
                "state_directory": str(place / f"{edge}-state"),
                "stop_grace_seconds": 1,
            }
        )
    )
    if python is not None:
        return await Child.start(
            interpreter.command("edge_agent", "--config", str(path), python=str(python)),
            log=logs / f"{edge}.log",
            directory=place,
            environment={**os.environ, forkserver.VARIABLE: ""},
            server="",
        )
    if (source := place / f"{edge}-source").exists():  # a checkout of an earlier release
        return await processes.start(edge, "edge_agent", path, logs, extra={"PYTHONPATH": str(source)})
    server = os.environ.get(forkserver.VARIABLE, "")
    return await processes.start(edge, "edge_agent", path, logs, server=server)
