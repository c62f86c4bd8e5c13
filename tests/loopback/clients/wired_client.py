"""A client's whole program, started as the agent describes it."""

import contextlib
import dataclasses
import os
import sys
from collections.abc import Iterator

from flwr.app import Message, RecordDict

from edge_agent.agent.clients import client_workloads
from edge_agent.policy import decision
from federation.system import forkserver
from federation.wire.messages import assignments
from tests.fakes import exchange as fakes
from tests.process import running

ASSIGNMENT = assignments.Assignment(
    "u", fakes.NAMESPACE, fakes.NAME, "heart", f"sha256:{'5c' * 32}", run_config='{"step": 2}'
)
PROJECT = """
[project]
name = "job"
version = "1"
[tool.flwr.app.config]
step = 1
"""
COMPONENTS = '[tool.flwr.app.components]\nserverapp = "job:app"\nclientapp = "job:app"'


class Edge:
    def __init__(self, federation: fakes.Federation, entry_points: str, code: str) -> None:
        self.federation, self.results = federation, federation.directory / "results"
        self.paths = client_workloads.AgentPaths(federation.directory / "edge")
        (app := self.paths.bundle(ASSIGNMENT.app_digest)).mkdir(parents=True)
        (app / "pyproject.toml").write_text(PROJECT + entry_points)
        (app / "job.py").write_text(code)
        federation.expect("zurich")

    @contextlib.contextmanager
    def client(self, data_revision: int = 0, **changes: object) -> Iterator[running.Command]:
        """Run a client, and kill it after the block."""
        certificate = self.federation.credentials_of(fakes.identity("zurich")).path
        workload = client_workloads.build_process(
            dataclasses.replace(ASSIGNMENT, **changes),
            decision.Allowed("rule", data_revision=data_revision),
            cluster="zurich",
            paths=self.paths,
            node_config={"rows": "Ada"},
            results=self.results,
            state_key=b"k" * 32,
            upstream=client_workloads.Upstream(self.federation.address, fakes.SERVER_NAME, {}, certificate),
            python=sys.executable,
            log_level="INFO",
        )
        workload.directory.mkdir(parents=True, exist_ok=True)
        for name, content in workload.files.items():
            (workload.directory / name).write_bytes(content)
        process = running.Command(
            workload.argv,
            directory=workload.directory,
            environment=os.environ,
            server=forkserver.given(),
            stdin=0,
            stdout=1,
            stderr=2,
        )
        try:
            self.federation.started()
            yield process
        finally:
            process.kill()

    def ask(self, content: RecordDict, message_type: str = "train") -> Message:
        (reply,) = self.federation.grid.send_and_receive(
            [Message(content, fakes.node("zurich"), message_type)]
        )
        return reply
