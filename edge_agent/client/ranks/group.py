"""Gives each message to all ranks, and returns the reply of rank 0 when all have answered.

The states and random generators of all ranks are records of the client's `context.state`, so `saved_state`
writes them in one commit. They change only if all ranks have succeeded.

A failure has the same effect as in a client with one process. An exception becomes an error reply, which the
aggregator may try again, and new ranks get the next message. If a rank's process ends, the client ends too.
The agent restarts it, and it gets its message again.
"""

from __future__ import annotations

import contextlib
import importlib.util
import math
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from multiprocessing import connection, reduction
from typing import Final, NoReturn

from flwr.app import Context, Error, Message, RecordDict

from edge_agent.client import worker
from edge_agent.client.connection import app_output
from edge_agent.client.ranks import agreement, channel, launcher
from federation.api import error_codes
from federation.api.statuses import reasons
from federation.apps import declared_records, scripts
from federation.apps import errors as app_errors
from federation.flower import messages as flower_messages
from federation.runtime import interface
from federation.telemetry import logs

log = logs.get_logger(__name__)

FAILURE_GRACE_SECONDS: Final = 1.0
"""How long the other ranks are watched after an exception. Its cause may be that one of them has died."""

NO_PROCESS_GROUP: Final = (
    "the ClientApp has joined no process group, so only the work of rank 0 would count; call "
    "torch.distributed.init_process_group, or remove spec.client.processes"
)

_OF_HANSE: Final = "hanse.dev/"

_Results = dict[int, tuple[channel.Result, list[channel.SharedMessage]]]
"""By rank, in the order of arrival."""


class RankGroup:
    """Takes the place of the ClientApp in a client."""

    def __init__(self, setup: channel.Setup, output: app_output.Lines | None) -> None:
        """Start the ranks, and wait until all have imported the app. Raises: AppError."""
        if setup.reference == scripts.CLIENT_APP:
            raise app_errors.InvalidProject(
                "a Flower script cannot run on several ranks; write a ClientApp, or remove "
                "spec.client.processes"
            )
        if importlib.util.find_spec("torch") is None:
            raise app_errors.InvalidProject(
                "spec.client.processes needs torch; add it to the app's dependencies"
            )
        self._setup, self._output = setup, output
        self._processes: launcher.Processes | None = None
        self._is_store_in_use = False
        self._comparison = agreement.Comparison()
        self._busy_ranks: frozenset[int] = frozenset()
        """The ranks that still work on the current message, until they are reported."""
        self._lock = threading.Lock()
        """Keeps the ranks alive while the link's thread reads their stacks."""
        self.adds_noise = False
        """Whether a rank has used one of Flower's protections."""
        with self._exit_if_rank_lost():
            self._start()

    def __call__(self, message: Message, context: Context) -> Message | worker.Answer:
        with self._exit_if_rank_lost():
            results = self._ask(self._processes or self._start(), message, context.state)
        if (failure := _find_failure(results)) is not None:
            self._kill()
            rank = next(rank for rank, (result, _) in results.items() if result is failure)
            app_output.warn(
                self._output, f"rank {rank} has failed first, so all ranks restart", failure.traceback
            )
            reply = Message(Error(failure.error_code, failure.error), reply_to=message)
            return worker.Answer(reply, failure.traceback)
        trains = message.metadata.message_type.partition(".")[0] == "train"
        if trains and not all(result.has_joined for result, _ in results.values()):
            return Message(Error(error_codes.APP_RAISED, NO_PROCESS_GROUP), reply_to=message)
        first, *others = (results[rank][0].summary for rank in sorted(results))
        if self.adds_noise:  # each rank draws its own, so different weights show no mistake
            first = agreement.Summary(first.metrics)
        for warning in self._comparison.find_warnings(first, others):
            app_output.warn(self._output, warning)
        context.state = merge_states(
            {
                rank: flower_messages.content_of(state.header, state.copy_array)
                for rank, (_, (state, *_)) in results.items()
            }
        )
        result, (_, shared_reply) = results[0]
        declared_records.declare(*result.declared_records)
        return flower_messages.to_flower(shared_reply.header, shared_reply.open_array)

    def report_busy_ranks(self) -> None:
        """Say which ranks have not answered, and where each of them is. Thread-safe."""
        with self._lock:
            ranks, self._busy_ranks = self._busy_ranks, frozenset()
            if self._processes is None or not ranks:
                return
            for rank, stack in self._processes.read_stacks(ranks).items():
                place = f"; it is at {stack[0].strip()}" if stack else ""
                app_output.warn(
                    self._output, f"rank {rank} had not answered when its round ended{place}", stack
                )

    def finish(self) -> None:
        """Let the ranks run their exit handlers."""
        if self._processes is not None:
            self._processes.finish()

    def _start(self) -> launcher.Processes:
        processes = self._processes = launcher.Processes(self._setup.config.processes)
        for rank, rank_channel in processes.channels.items():
            with _detect_loss(processes, rank):
                rank_channel.send(self._setup)
                reduction.send_handle(rank_channel.socket, processes.stack_files[rank].file.fileno(), 0)
        if (failure := _find_failure(self._collect(processes))) is not None:
            self._kill()
            raise app_errors.InvalidProject(str(failure.error))
        log.info("ranks started", count=len(processes.channels))
        return processes

    def _ask(self, processes: launcher.Processes, message: Message, state: RecordDict) -> _Results:
        if not self._is_store_in_use:
            processes.renew_store()
        shared = channel.SharedMessage.write(flower_messages.to_wire(message))
        states = {
            rank: channel.SharedMessage.write(flower_messages.content_to_wire(select_state(state, rank)))
            for rank in processes.channels
        }
        for rank, rank_channel in processes.channels.items():
            with _detect_loss(processes, rank):
                rank_channel.send(channel.Request(processes.store_port), [shared, states.pop(rank)])
        self._busy_ranks = frozenset(processes.channels)
        with _before_sigterm(self.report_busy_ranks):  # it may come before the aggregator's goodbye
            return self._collect(processes)

    def _collect(self, processes: launcher.Processes) -> _Results:
        """Wait for the result of each rank. After an error, the others may wait in a collective for ever."""
        results: _Results = {}
        sockets = [rank_channel.socket for rank_channel in processes.channels.values()]
        deadline = math.inf
        while len(results) < len(sockets) and time.monotonic() < deadline:
            ready = connection.wait(sockets, launcher.POLL_SECONDS)
            processes.check_alive()  # the children of a dead rank may keep its socket open
            for rank, rank_channel in processes.channels.items():
                if rank_channel.socket not in ready:
                    continue
                with _detect_loss(processes, rank):
                    value, attachments = rank_channel.receive()
                if isinstance(value, channel.Output):
                    self._offer_lines(rank, value)
                    continue
                results[rank] = value, attachments
                self._busy_ranks -= {rank}
                if value.error is not None:
                    log.warning("rank failed", name=f"rank {rank}")
                    deadline = min(deadline, time.monotonic() + FAILURE_GRACE_SECONDS)
        self._is_store_in_use = any(result.is_in_group for result, _ in results.values())
        self.adds_noise |= any(result.adds_noise for result, _ in results.values())
        return results

    def _offer_lines(self, rank: int, output: channel.Output) -> None:
        if self._output is not None:
            self._output.write("ranks", "".join(f"[rank {rank}] {line}\n" for line in output.lines))

    def _kill(self) -> None:
        with self._lock:
            if self._processes is not None:
                self._processes.kill()
            self._processes, self._busy_ranks = None, frozenset()

    @contextlib.contextmanager
    def _exit_if_rank_lost(self) -> Iterator[None]:
        try:
            yield
        except launcher.RankLostError as error:
            app_output.warn(self._output, str(error), error.stack)
            self._exit(f"{error}.")

    def _exit(self, cause: str) -> NoReturn:
        try:
            self._kill()
            log.error("rank lost", detail=cause)
            if (termination_log := self._setup.config.termination_log) is not None:
                termination_log.write_text(
                    interface.termination_message(reasons.ClusterReason.CLIENT_EXITED, cause)
                )
        finally:
            os._exit(1)


@contextlib.contextmanager
def _before_sigterm(report: Callable[[], None]) -> Iterator[None]:
    def handle(*_: object) -> None:
        signal.signal(signal.SIGTERM, earlier)
        report()
        signal.raise_signal(signal.SIGTERM)

    earlier = signal.getsignal(signal.SIGTERM)
    signal.signal(signal.SIGTERM, handle)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, earlier)


@contextlib.contextmanager
def _detect_loss(processes: launcher.Processes, rank: int) -> Iterator[None]:
    try:
        yield
    except (EOFError, OSError) as error:
        processes.check_alive(FAILURE_GRACE_SECONDS)  # the launcher knows the exit status
        raise launcher.RankLostError(f"its rank {rank} has ended") from error


def _find_failure(results: _Results) -> channel.Result | None:
    """Return the first error, which has usually caused the others."""
    return next((result for result, _ in results.values() if result.error is not None), None)


def merge_states(states: Mapping[int, RecordDict]) -> RecordDict:
    """Return one state for all ranks. Rank 0's own records keep their names, for the owner's results."""
    merged = RecordDict()
    for rank in sorted(states):
        for name, record in states[rank].items():
            keeps_name = rank == 0 and not name.startswith(_OF_HANSE)
            merged[name if keeps_name else _make_prefix(rank) + name] = record
    return merged


def select_state(merged: RecordDict, rank: int) -> RecordDict:
    """Return one rank's part of the result of `merge_states`."""
    state, prefix = RecordDict(), _make_prefix(rank)
    for name, record in merged.items():
        if name.startswith(prefix) or (rank == 0 and not name.startswith(_OF_HANSE)):
            state[name.removeprefix(prefix)] = record
    return state


def _make_prefix(rank: int) -> str:
    return f"{_OF_HANSE}rank-{rank}/"
