"""An edge on this machine, with its agent in the foreground, and a hub in the test's process.

The tests run as root, whom the agent refuses. So it runs in a user namespace in which it is another user.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from coordinator.operator import config, local_hub
from edge_agent.agent.machine import agent_status, machine_paths
from hanse.edge import machines
from hanse.installation import edge_manifests
from tests.fakes import sandbox_host, waiting
from tests.process import federations, hubs, patient, running

AS_USER = ("unshare", "--user", "--map-user=1000", "--map-group=1000")
TRAINING = f"{federations.NAMESPACE}/{federations.NAME}"

CLIENT_APP = '''
"""Counts its calls in its state and adds the count to the model. In round `hold`, it waits for the test."""

import json
import pathlib
import time

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()
HOME = pathlib.Path.home()


def look(context):
    return {}


@app.train()
def train(message, context):
    state = context.state.setdefault("count", ConfigRecord({"calls": 0}))
    state["calls"] += 1
    if state["calls"] == context.run_config["hold"] and context.node_config.get("name", "edge-1") == "edge-1":
        (HOME / "seen.new").write_text(json.dumps(look(context)))
        (HOME / "seen.new").replace(HOME / "seen.json")
        while not (HOME / "go").exists():
            time.sleep(0.05)
    model = message.content["arrays"]
    arrays = {name: Array(array.numpy() + np.float32(state["calls"])) for name, array in model.items()}
    content = RecordDict({"arrays": ArrayRecord(arrays), "metrics": MetricRecord({"num-examples": 10})})
    return Message(content, reply_to=message)
'''


def write_training(
    directory: Path,
    *,
    rounds: int = 2,
    hold: int = 0,
    client_app: str = CLIENT_APP,
    edges: int = 1,
    **spec: Any,
) -> Path:
    """After n rounds of CLIENT_APP, each value of the model is 1 + ... + n."""
    strategy = federations.strategy(rounds)
    strategy["name"] = "FedAvg"
    strategy["parameters"]["fraction-evaluate"] = 0.0
    defaults = {
        "app": {"source": {"path": "app"}, "runConfig": {"hold": hold}},
        "strategy": strategy,
        "clusters": {"minimum": edges},
    }
    project = federations.WITHOUT_SERVER_APP + "hold = 0\n"
    files = federations.SimulationFiles(
        federations.honest(edges), defaults | spec, federations.INITIAL_ARRAYS, client_app, project
    )
    return files.write(directory)


class Hub:
    """It has the training of `scenario` and those of `others`, and runs on a thread of its own."""

    endpoints: config.Endpoints

    def __init__(
        self,
        place: Path,
        scenario: Path,
        edges: Sequence[str] = ("edge-1",),
        others: Sequence[Path] = (),
        **changes: Any,
    ) -> None:
        self.place, self.key = place, hubs.KEY
        invited = {edge: hubs.token(edge) for edge in edges}
        self.tokens = {edge: text for edge, (text, _) in invited.items()}
        settings = config.CoordinatorConfig(
            state_directory=place,
            resources=tuple(directory / "training.yaml" for directory in (scenario, *others)),
            join_tokens=tuple(record for _, record in invited.values()),
            link_grace_seconds=patient.DAY_SECONDS,
            start_grace_seconds=patient.DAY_SECONDS,
            stop_grace_seconds=1,
            **changes,
        )
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

        async def start() -> None:
            self.coordinator = local_hub.coordinator(settings)
            self.endpoints = await self.coordinator.start()
            self._working = asyncio.create_task(self.coordinator.run())

        self.do(start())

    def do(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    def invitation(self, edge: str = "edge-1") -> str:
        return edge_manifests.as_one_word(
            self.endpoints.enrollment_address, self.tokens[edge], self.endpoints.ca_pin, edge
        )

    def status(self, name: str = "") -> dict[str, Any]:
        key = self.key._replace(name=name or self.key.name)
        return self.do(self.coordinator.store.get(*key)).get("status") or {}

    def entry(self, edge: str = "edge-1") -> dict[str, Any]:
        return next((entry for entry in self.status().get("clusters", ()) if entry["name"] == edge), {})

    def change(self, **spec: Any) -> None:
        training = self.do(self.coordinator.store.get(*self.key))
        training["spec"] = {
            name: value for name, value in (training["spec"] | spec).items() if value is not None
        }
        self.do(self.coordinator.store.apply(training))

    def model(self) -> Path:
        models = self.place.glob("models/*/*/[0-9]*/model.safetensors")
        return max(models, key=lambda path: int(path.parent.name))

    def files_with(self, text: str) -> list[Path]:
        """Search all that the hub and its aggregators have stored. They may still remove files."""
        paths = []
        for path in (Path(parent, name) for parent, _, names in os.walk(self.place) for name in names):
            with contextlib.suppress(FileNotFoundError):
                if path.is_file() and text.encode() in path.read_bytes():
                    paths.append(path)
        return paths

    def close(self) -> None:
        async def stop() -> None:
            self._working.cancel()
            await asyncio.wait({self._working})
            await self.coordinator.stop()

        self.do(stop())
        self.do(self._loop.shutdown_default_executor())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()


class Site:
    """directory: a short path, because it holds a socket. enter: precedes the agent's command."""

    def __init__(self, directory: Path, enter: Sequence[str] = ()) -> None:
        sandbox_host.require_bubblewrap()
        self.directory, self._enter = directory, enter
        self.log = directory.with_name(f"{directory.name}.log")
        self.agent: subprocess.Popen[bytes] | None = None

    @property
    def at(self) -> machine_paths.MachinePaths:
        machine = machines.in_directory(self.directory)
        assert machine is not None
        return machine_paths.MachinePaths.of(machine.config)

    def start(self, *words: str, variables: Mapping[str, str] | None = None) -> None:
        """Start the agent. Without words, it joins as it did before."""
        command = (sys.executable, "-m", "hanse.cli.main", "join", "--machine", "--foreground", *words)
        self._run(command, variables)

    def boot(self, variables: Mapping[str, str]) -> None:
        """Start the agent as its service does."""
        command = (sys.executable, "-m", "edge_agent", "--config", str(self.directory / "config.json"))
        self._run(command, variables)

    def _run(self, command: Sequence[str], variables: Mapping[str, str] | None) -> None:
        with self.log.open("ab") as log:
            self.agent = subprocess.Popen(
                [*self._enter, *AS_USER, *command],
                env={**os.environ, machines.VARIABLE: str(self.directory), **(variables or {})},
                stdin=subprocess.PIPE,  # its lifeline
                stdout=log,
                stderr=log,
            )

    def join(self, *words: str, variables: Mapping[str, str] | None = None) -> None:
        """Start the agent, and wait until it is connected."""
        before = agent_status.read(self.at).started_at if self.agent else 0.0
        self.start(*words, variables=variables)

        def is_connected() -> bool:
            assert self.agent is not None
            assert self.agent.poll() is None
            current = (
                agent_status.read(self.at)
                if (self.directory / "state").exists()
                else agent_status.AgentStatus()
            )
            return current.is_connected and current.started_at > before

        self.until(is_connected)

    def end(self, number: signal.Signals = signal.SIGTERM) -> None:
        if self.agent is not None:
            self.agent.send_signal(number)
            self.agent.wait()
            assert self.agent.stdin is not None
            self.agent.stdin.close()

    def hanse(self, *words: object, status: int = 0) -> str:
        """Run a command of the owner, and return all that it has printed."""
        place = Path(tempfile.mkdtemp(dir=self.directory.parent, prefix="command-"))
        run = running.Run(
            place, *words, environment={machines.VARIABLE: str(self.directory)}, module="hanse.cli.main"
        )
        ended = run.process.wait()
        printed, said = ((place / name).read_text() for name in ("stdout", "stderr"))
        assert ended == status, f"{printed}{said}\n{self.diagnostics()}"
        return printed if "json" in words else printed + said

    def document(self, *words: object, status: int = 0) -> Any:
        return json.loads(self.hanse(*words, "-o", "json", status=status))

    def declare(self, name: str, manifest: Mapping[str, Any]) -> None:
        federations.write_yaml(self.directory / "new.yaml", manifest)
        (self.directory / "new.yaml").replace(self.at.resources / f"{name}.yaml")

    def held(self, count: int = 1) -> list[Path]:
        """Wait until this many clients or copies hold, and return their directories of state."""
        clients = self.at.agent.clients

        def states() -> list[Path]:
            marks = (*clients.glob("*/state/seen.json"), *clients.glob("*/copies/*/*/seen.json"))
            return sorted(mark.parent for mark in marks)

        self.until(lambda: len(states()) >= count)
        return states()

    def sandboxes(self) -> list[int]:
        """Return the ids of the processes whose commands name a client of this edge."""
        ids = []
        for entry in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if bytes(self.at.agent.clients) in (entry / "cmdline").read_bytes():
                    ids.append(int(entry.name))
        return ids

    def until(self, holds: Callable[[], object]) -> None:
        waiting.until(holds, self.diagnostics)

    def diagnostics(self) -> str:
        logs = [self.log, *sorted(self.directory.glob("state/logs/*"))]
        return "\n".join(f"--- {log}\n{log.read_text()[-4000:]}" for log in logs if log.exists())


@contextlib.contextmanager
def federation(
    place: Path, scenario: Path, edges: Sequence[str] = ("edge-1",), **changes: Any
) -> Iterator[tuple[Hub, Site]]:
    """Yield a hub, and edge-1 as a site that has not joined. place: a short path."""
    site, hub = Site(place / "m"), Hub(place / "hub", scenario, edges, **changes)
    try:
        with waiting.explained(lambda: json.dumps([hub.status().get("phase"), hub.status().get("clusters")])):
            yield hub, site
    finally:
        site.end()
        hub.close()
