"""Runs a client's whole program behind a real gate, one process after the other."""

import contextlib
import json
import os
import threading
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pytest
from flwr.app import ArrayRecord, Message, RecordDict
from flwr.common import FitIns, ndarrays_to_parameters
from flwr.compat.common import recorddict_compat

from coordinator.aggregator.rounds import events
from edge_agent.client import config
from edge_agent.gate import activity, local_certificates
from edge_agent.gate.observations import Obstacle
from federation.system import forkserver, interpreter
from tests.fakes import exchange, gated_edge, waiting
from tests.loopback.clients.wired_client import COMPONENTS, PROJECT
from tests.process import running

ZURICH = exchange.node("zurich")
ARRAYS = RecordDict({"arrays": ArrayRecord([np.ones(2)])})
APP = """
import os, pathlib, random, threading
from flwr.app import ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()
random.seed(7)
print("rows read")

@app.train()
@app.evaluate()
def answer(message, context):
    calls = context.state.setdefault("calls", MetricRecord({"count": 0}))
    calls["count"] += context.run_config["step"]
    context.state["last"] = message.content["arrays"].copy()
    pathlib.Path("notes.txt").write_text(context.node_config["rows"])
    seen = {"count": calls["count"], "draw": random.random(), "ids": f"{context.run_id} {context.node_id}"}
    records = {"arrays": message.content["arrays"], "seen": ConfigRecord(seen)}
    return Message(RecordDict(records), reply_to=message)

@app.query("raises")
def fail(message, context):
    raise KeyError("age")

@app.query("hangs")
def hang(message, context):
    pathlib.Path("hangs").touch(exist_ok=False)  # the next client does not hang
    threading.Event().wait()
"""
SCRIPTS = '[tool.hanse.scripts]\nserver = "job.py"\nclient = "job.py"'
SCRIPT = """
import os, pathlib, threading
import flwr as fl

class Client(fl.client.NumPyClient):
    def __init__(self):
        self.calls = 0
        {start}

    def fit(self, parameters, config):
        self.calls += 1
        {fit}
        return parameters, 1, {{"calls": self.calls}}

fl.client.start_client(server_address="127.0.0.1:9", client=Client().to_client())
pathlib.Path("summary.txt").write_text("done")
"""


class Site:
    """Runs one client after the other on the same directories. A crash fails a test at once."""

    def __init__(self, edge: gated_edge.GatedEdge) -> None:
        self.edge, self.federation = edge, edge.federation
        self.directory = edge.federation.directory / "site"
        (self.directory / "app").mkdir(parents=True)
        (self.directory / "key").write_bytes(b"k" * 32)
        self._may_end = False
        edge.open()

    def write_app(self, code: str, entry_points: str = COMPONENTS) -> None:
        (self.directory / "app/pyproject.toml").write_text(PROJECT + entry_points)
        (self.directory / "app/job.py").write_text(code)

    @contextlib.contextmanager
    def client(self, *, may_end: bool = False, **settings: Any) -> Iterator[running.Command]:
        """Run a client, and kill it after the block."""
        (self.directory / "config.json").write_text(self._build_config(settings).model_dump_json())
        self._may_end = may_end
        self._process = running.Command(
            interpreter.command("edge_agent.client", "--config", "config.json"),
            directory=self.directory,
            environment=os.environ,
            server=forkserver.given(),
            stdin=0,
            stdout=1,
            stderr=2,
        )
        watcher = threading.Thread(target=self._stop_training_at_crash)
        watcher.start()
        try:
            yield self._process
        finally:
            self._may_end = True
            self._process.kill()
            watcher.join()

    def _build_config(self, settings: dict[str, Any]) -> config.ClientConfig:
        usual = {"node_config": {"rows": "Ada"}, "sends_error_text": True, "undeclared_records": "pass"}
        return config.ClientConfig(
            cluster="zurich",
            dataset="heart",
            training_namespace=exchange.NAMESPACE,
            training_name=exchange.NAME,
            training_uid="u",
            aggregator_address=self.edge.address,
            aggregator_server_name=local_certificates.SERVER_NAME,
            credential_directory=self.edge.pass_.path,
            app_directory=self.directory / "app",
            run_config={"step": 2},
            state_directory=self.directory / "state",
            state_key_file=self.directory / "key",
            termination_log=self.directory / "termination-log",
            **usual | settings,
        )

    def _stop_training_at_crash(self) -> None:
        status = self._process.wait()
        if not self._may_end:
            self.federation.handle(events.StopAsked("Stopped", f"the client has ended with {status}"))

    def expect_end(self) -> None:
        self._may_end = True

    def until(self, holds: Callable[[], object]) -> None:
        waiting.until(lambda: holds() or self._process.poll() is not None)
        assert holds()

    def ask(self, message_type: str = "train", content: RecordDict | None = None) -> Message:
        self.federation.started()
        content = content or RecordDict({"arrays": ArrayRecord([np.ones(2)])})
        (reply,) = self.federation.grid.send_and_receive([Message(content, ZURICH, message_type)])
        return reply

    def fit(self) -> int:
        """Return how many calls a script has counted."""
        request = recorddict_compat.fitins_to_recorddict(
            FitIns(ndarrays_to_parameters([np.ones(1)]), {}), True
        )
        return self.ask("train", request).content["fitres.metrics"]["calls"]

    def read_termination_message(self) -> dict[str, str]:
        return json.loads((self.directory / "termination-log").read_text())

    def read_obstacle(self) -> Obstacle | None:
        note = activity.read(self.edge.routes.path, self.edge.route.name)
        return note and note.obstacle


@pytest.fixture
def site(edge: gated_edge.GatedEdge, forks: None) -> Site:
    return Site(edge)
