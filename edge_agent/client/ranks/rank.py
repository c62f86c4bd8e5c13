"""The program of one rank: it imports the ClientApp, and calls it for each request of the client."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import importlib
import os
import threading
import time
from multiprocessing import reduction
from typing import Any, Final, cast

from flwr.app import ConfigRecord, RecordDict

from edge_agent.client import loading, worker
from edge_agent.client.connection import app_output
from edge_agent.client.health import garbage
from edge_agent.client.ranks import agreement, channel, stacks
from edge_agent.client.replies import error_texts
from edge_agent.client.state import app_generators, saved_generators
from federation.api import error_codes
from federation.apps import breakpoints, declared_records
from federation.apps import errors as app_errors
from federation.flower import host, older_clients, randomness
from federation.flower import messages as flower_messages
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason

log = logs.get_logger(__name__)

_GENERATORS: Final = "hanse.dev/generators"
"""The record of a rank's state that has its random generators. The app does not see it."""


def run(client: channel.Channel) -> None:
    """Answer the client's requests until it closes the channel."""
    setup: channel.Setup = client.receive()[0]
    stacks.install(reduction.recv_handle(client.socket))
    config, number = setup.config, int(os.environ["RANK"])
    logs.configure("client", level=config.log_level)
    logs.bind(cluster=config.cluster, training=f"{config.training_namespace}/{config.training_name}")
    breakpoints.install(lambda: f"{config.cluster}.client, rank {number}")
    noise, output = loading.create_randomness(config), _OutputSender(client)
    with noise.installed(), app_output.collected(output.lines, config.state_directory / "app"):
        loading.prepare_process(config)
        logs.adopt("flwr")
        try:
            rank = _Rank(number, setup, noise)
        except (host.AppNotLoadable, app_errors.AppError) as error:
            log.error("client app not loadable", detail=str(error), exc_info=True)
            output.finish_step(channel.Result(error=loading.describe_error(config, error)), [])
            client.socket.poll(None)  # an exit would look like a crash
            return
        output.finish_step(rank.describe_success(), [])
        collector = garbage.Collector()
        while True:
            try:
                request, (message, state) = client.receive()
            except EOFError:
                return
            collector.on_message(os.fstat(message.descriptor).st_size)
            output.finish_step(*rank.answer(request, message, state))
            del message, state
            collector.collect_if_due()


class _OutputSender:
    """Passes the app's lines to the client, which decides whether they are offered to the gate."""

    def __init__(self, client: channel.Channel) -> None:
        self.lines = app_output.Lines()
        self._client, self._lock = client, threading.Lock()
        threading.Thread(target=self._run, name="output", daemon=True).start()

    def finish_step(self, result: channel.Result, attachments: list[channel.SharedMessage]) -> None:
        """Send the remaining lines, and then the result."""
        self.lines.finish_lines()
        self._send_lines()
        self._client.send(result, attachments)

    def _run(self) -> None:
        with contextlib.suppress(OSError):  # the client has ended
            while True:
                time.sleep(app_output.POLL_SECONDS)
                self._send_lines()

    def _send_lines(self) -> None:
        with self._lock:
            if self.lines:
                batch = self.lines.take()
                gap = [f"({batch.left_out} lines are left out)"] if batch.left_out else []
                self._client.send(channel.Output((*gap, *batch.lines)))


class _Membership:
    """Notices when the app joins a process group, and leads it to the client's store."""

    def __init__(self) -> None:
        self._distributed: Any = importlib.import_module("torch.distributed")
        self._address = {name: os.environ[name] for name in ("MASTER_ADDR", "MASTER_PORT")}
        self.has_joined = False
        join = self._distributed.init_process_group

        @functools.wraps(join)
        def join_at_store(backend: Any = None, init_method: Any = None, *args: Any, **kwargs: Any) -> Any:
            if str(init_method).startswith("tcp://"):
                raise app_errors.ShareableValueError(
                    "with spec.client.processes, call init_process_group without init_method"
                )
            os.environ.update(self._address)  # many apps set a fixed port, on which no store listens
            self.has_joined = True
            return join(backend, init_method, *args, **kwargs)

        vars(self._distributed)["init_process_group"] = join_at_store

    @property
    def is_in_group(self) -> bool:
        return bool(self._distributed.is_initialized())

    def set_port(self, port: int) -> None:
        os.environ["MASTER_PORT"] = self._address["MASTER_PORT"] = str(port)


class _Rank:
    """The loaded app."""

    def __init__(self, number: int, setup: channel.Setup, noise: randomness.Randomness) -> None:
        config, self._number, self._noise = setup.config, number, noise
        self._membership = _Membership()
        app = older_clients.adapted(loading.import_app(config, setup.reference, setup.run_config))
        app_code = self._app_code = loading.locate_app_code(config)
        context = host.make_context(
            *loading.compute_run_and_node_ids(config), config.node_config, setup.run_config
        )
        self._worker = worker.Worker(
            error_texts.withhold_returned(app, app_code.substitute), context, app_code
        )
        self._generators = app_generators.AppGenerators(app_code.has_module)
        self._declared_records = loading.read_declared_records(config)
        self._has_answered = False

    def answer(
        self, request: channel.Request, shared: channel.SharedMessage, state: channel.SharedMessage
    ) -> tuple[channel.Result, list[channel.SharedMessage]]:
        self._membership.set_port(request.store_port)
        self._restore(flower_messages.content_of(state.header, state.copy_array))
        message = flower_messages.to_flower(shared.header, shared.open_array)
        if (round_number := flower_messages.round_of(message)) is not None:
            logs.bind(round=round_number)
        with declared_records.collect() as declared_in_call:
            answer = self._worker.answer(message)
        self._has_answered = True
        if answer.reply.has_error():
            error = answer.reply.error
            return channel.Result(
                error=error.reason or "", error_code=error.code, traceback=answer.traceback_tail
            ), []
        try:
            parts = [flower_messages.content_to_wire(self._export_state())]
            if self._number == 0:
                parts.append(flower_messages.to_wire(answer.reply))
        except flower_messages.MessageNotRepresentable as problem:
            log.error("reply cannot be sent", detail=str(problem))
            reason = f"{type(problem).__name__}: {self._app_code.describe(problem)}"
            return channel.Result(error=reason, error_code=error_codes.APP_RAISED), []
        summary = agreement.summarize(answer.reply.content)
        if self._noise.protects:  # each rank adds its own noise to the weights
            summary = agreement.Summary(summary.metrics)
        result = dataclasses.replace(
            self.describe_success(),
            summary=summary,
            declared_records=(*self._declared_records, *declared_in_call),
        )
        return result, [channel.SharedMessage.write(part) for part in parts]

    def describe_success(self) -> channel.Result:
        is_in_group = self._membership.is_in_group
        return channel.Result(
            has_joined=self._membership.has_joined or is_in_group,
            is_in_group=is_in_group,
            adds_noise=self._noise.protects,
        )

    def _restore(self, state: RecordDict) -> None:
        saved = state.pop(_GENERATORS, None)
        self._worker.restore(state)
        # A running rank never goes back, because equal noise on two results would reveal their difference.
        if saved is not None and not self._has_answered:
            lost = [*cast(list[str], saved["unsaved"]), *self._generators.restore(str(saved["states"]))]
            if lost:
                log.warning(
                    "not restored after the restart", reason=LogReason.NOT_RESTORED, name=", ".join(lost)
                )

    def _export_state(self) -> RecordDict:
        states, unsaved = self._generators.read()
        generators = ConfigRecord({"states": states, "unsaved": unsaved[: saved_generators.MOST_NAMES]})
        return RecordDict({**self._worker.state, _GENERATORS: generators})
