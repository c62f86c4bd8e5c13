"""An aggregator's whole program, between a fake hub and clients that are threads of the test.

Each wait ends with the aggregator's process, so a crash fails a test at once.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import pathlib
import threading
from collections.abc import Callable, Coroutine, Iterator
from typing import Any

import pytest
from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from safetensors.numpy import load_file

from coordinator.aggregator import config
from federation.apps import bundle
from federation.system import forkserver, interpreter
from federation.trust import identity as identities
from federation.wire import hanse_pb2 as pb
from tests.fakes import certificates, exchange, hub, masked_edges, waiting
from tests.process import running

DAY_SECONDS = 86_400
STEPS = {"zurich": 1.0, "geneva": 3.0}
"""What each cluster adds to the model in a round."""
PROJECT = """
[project]
name = "job"
version = "1"
dependencies = ["torch"]
[tool.flwr.app.config]
seed = 0
num-server-rounds = 3
"""
CLIENT_APP = '[tool.flwr.app.components]\nclientapp = "job:client"\n'
BOTH_APPS = f'{CLIENT_APP}serverapp = "job:app"\n'


class Training:
    """One training, whose aggregators share a journal and a model store.

    Attributes:
        spec, settings, environment: For the next aggregator.
        asked: The cluster and the round of each training message that a client has got.
    """

    def __init__(
        self, directory: pathlib.Path, loop: asyncio.AbstractEventLoop, stack: contextlib.ExitStack
    ) -> None:
        self.directory, self._loop, self._stack = directory, loop, stack
        self.authority = certificates.Authority()
        identity = identities.AggregatorIdentity(exchange.DOMAIN, exchange.NAMESPACE, exchange.NAME)
        hub.credentials_of(self.authority, identity, directory / "secret")
        self.spec: dict[str, Any] = {"app": {"source": {"path": "app"}}, "dataset": "heart"}
        self.settings: dict[str, Any] = {}
        self.environment: dict[str, str] = {}
        self.asked: list[tuple[str, int]] = []
        self.journal, self.termination_log = directory / "journal", directory / "termination-log"

    def call(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    def on_loop(self, work: Callable[[], Any]) -> Any:
        async def run() -> Any:
            return work()

        return self.call(run())

    def pack(self, code: str, entry_points: str = BOTH_APPS) -> None:
        (app := self.directory / "app").mkdir()
        (app / "pyproject.toml").write_text(PROJECT + entry_points)
        (app / "job.py").write_text(code)
        packed = bundle.pack(app)
        (self.directory / "app.fab").write_bytes(packed.data)
        self.settings |= {"app_bundle": self.directory / "app.fab", "app_digest": packed.digest}

    def start(self, program: str = "coordinator.aggregator", records: list[str] | None = None) -> None:
        """Start a hub with this history and an aggregator, in place of the earlier ones and their clients."""
        self._stack.close()
        self.termination_log.unlink(missing_ok=True)
        self.hub = self.on_loop(lambda: hub.AggregatorsHub(self.directory, self.authority))
        self.hub.records = records
        hub_address = self.call(self.hub.start())
        self._stack.callback(lambda: self.call(self.hub.stop()))
        (self.directory / "config.json").write_text(self._build_config(hub_address).model_dump_json())
        with (self.directory / "log").open("wb") as log:
            self.process = running.Command(
                interpreter.command(program, "--config", "config.json"),
                directory=self.directory,
                environment=os.environ | self.environment,
                server=forkserver.given(),
                stdin=0,
                stdout=log.fileno(),
                stderr=log.fileno(),
            )
        self._stack.callback(self.process.kill)

    def _build_config(self, hub_address: str) -> config.AggregatorConfig:
        return config.AggregatorConfig(
            namespace=exchange.NAMESPACE,
            name=exchange.NAME,
            spec=self.spec,
            hub_address=hub_address,
            hub_server_name=identities.CoordinatorIdentity(exchange.DOMAIN).server_name,
            initial_credentials=self.directory / "secret",
            credential_directory=self.directory / "credentials",
            trust_domain=exchange.DOMAIN,
            work_directory=self.directory / "scratch/work",
            journal_directory=self.journal,
            model_store=f"file://{self.directory}/models",
            termination_log=self.termination_log,
            start_grace_seconds=DAY_SECONDS,
            start_deadline_seconds=DAY_SECONDS,
            link_grace_seconds=DAY_SECONDS,
            delivery_seconds=DAY_SECONDS,
            **{"uid": "u1"} | self.settings,
        )

    def until(self, holds: Callable[[], object]) -> None:
        waiting.until(lambda: holds() or self.process.poll() is not None, self.read_log)
        assert holds(), self.read_log()

    @property
    def address(self) -> str:
        self.until(self.hub.exchange_address.done)
        return self.hub.exchange_address.result()

    def expect(self, *clusters: str) -> None:
        self.on_loop(lambda: self.hub.expect(clusters))

    def direct(self, **directive: Any) -> None:
        self.on_loop(lambda: self.hub.send(pb.AggregatorDirective(**directive)))

    def connect(self, *clusters: str, answer: exchange.Answer | None = None) -> None:
        """Put these clusters on the roster, and start their clients."""
        self.expect(*clusters)
        for cluster in clusters:
            issued = hub.credentials_of(self.authority, exchange.identity(cluster), self.directory / cluster)
            client = exchange.Client(self.address, issued, cluster, answer or self.answer)
            self._stack.callback(client.start().join)

    def wait_for_event_loop(self) -> None:
        """Wait until the aggregator's event loop has finished its current step, and has refused a caller."""
        stranger = exchange.identity("zurich", training="other")
        issued = hub.credentials_of(self.authority, stranger, self.directory / "stranger")
        client = exchange.Client(self.address, issued, "zurich", None).start()
        self._stack.callback(client.join)
        self.until(client.ended.done)

    def answer(self, message: Message, context: Context) -> Message:
        cluster = next(name for name in STEPS if exchange.node(name) == context.node_id)
        weights = message.content["arrays"]["0"].numpy()
        content = RecordDict({"metrics": MetricRecord({"num-examples": 5, "size": float(weights[0])})})
        if message.metadata.message_type == "train":
            self.asked.append((cluster, message.content["config"]["server-round"]))
            content["arrays"] = ArrayRecord([weights + STEPS[cluster]])
        return Message(content, reply_to=message)

    def wait(self) -> pb.TrainingFinished:
        """Return the aggregator's last report, once its process has ended."""
        with waiting.explained(self.read_log):
            status = self.process.wait()
        assert self.hub.finished.done(), self.read_log()
        finished = self.hub.finished.result()
        assert status == (0 if finished.succeeded else 1), self.read_log()
        assert json.loads(self.termination_log.read_text())["reason"] == finished.reason
        return finished

    def complete(self, *clusters: str) -> pb.TrainingFinished:
        self.start()
        self.connect(*clusters)
        finished = self.wait()
        assert finished.succeeded, finished
        return finished

    def read_log(self) -> str:
        return (self.directory / "log").read_text()


class Gates(masked_edges.MaskedEdges):
    """The edges alone, for an aggregator in another process."""

    def start(self) -> None:
        self.federation.expect(*self.edges)
        for edge in self.edges.values():
            self._start_gate(edge)


def answer_with_nan(message: Message, context: Context) -> Message:
    arrays = ArrayRecord([message.content["arrays"]["0"].numpy() * float("nan")])
    return Message(
        RecordDict({"arrays": arrays, "metrics": MetricRecord({"num-examples": 5})}), reply_to=message
    )


def locate_model(finished: pb.TrainingFinished) -> pathlib.Path:
    return pathlib.Path(finished.model_uri.removeprefix("file://"))


def read_weight(finished: pb.TrainingFinished) -> float:
    return load_file(locate_model(finished) / "model.safetensors")["0"][0]


@pytest.fixture
def training(tmp_path: pathlib.Path, forks: None) -> Iterator[Training]:
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    with exchange.server_process(), contextlib.ExitStack() as stack:
        yield Training(tmp_path, loop, stack)
    asyncio.run_coroutine_threadsafe(_end_other_tasks(), loop).result()
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


async def _end_other_tasks() -> None:
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
