"""Runs the clients of a pool: `python -m hanse.simulation.pool.hosting TURN_FILE`.

One event loop has the links of all clients. Their apps take turns on the main thread, one message at a time.
Standard input is a socket to the agents' process, with one line of JSON for each order and each notice.
The process ends when that socket does.

A turn may leave something that the next edge would meet: a thread, a worker process, data in a library. That
client then owns the process, and its turn never ends. No other client gets a turn again: each moves to a
process of its own, where it starts from its saved state. Its link here stays up until the new process has
replaced it, because the aggregator would otherwise count the edge as lost.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import functools
import mmap
import os
import pathlib
import queue
import random
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from typing import NoReturn

from flwr.app import Message

from edge_agent.client import app, message_handler, shutdown, startup
from edge_agent.client import config as client_config
from edge_agent.client.connection import link, shared_arrays
from edge_agent.client.health import garbage, hangs
from edge_agent.client.state import saved_state
from federation.api.statuses import reasons
from federation.apps import breakpoints
from federation.apps import environment as app_environment
from federation.flower import generators, randomness
from federation.flower import messages as flower_messages
from federation.system import allocator, operating_system, parent_death
from federation.telemetry import logs
from federation.trust import credentials, tls
from hanse.simulation.pool import (
    app_modules,
    config,
    edge_logs,
    leftovers,
    library_data,
    process_state,
    torch_compiler,
)

_log = logs.get_logger("hanse.simulation.pool.hosting")

_JOBLIB_REMARK = "joblib's workers restart for each message, because they have the data of one edge"


class _Step(enum.Enum):
    IMPORT = enum.auto()
    EXIT_HANDLERS = enum.auto()


Turns = queue.SimpleQueue[tuple["_HostedClient", str | _Step] | None]
"""A client, and the id of a message or another step. None ends the process."""


class _HostedClient:
    """Holds one client of a shared process.

    Raises: OSError.
    """

    state: process_state.ProcessState
    client: app.Client

    def __init__(self, order: config.Start, turns: Turns, arrays: shared_arrays.SharedArrays) -> None:
        self.order = order
        self.settings = settings = client_config.ClientConfig.read(order.config.read_bytes())
        assert settings.state_key_file is not None
        self.saved = saved_state.SavedState(
            settings.state_directory / "kept",
            settings.state_key_file.read_bytes(),
            has_thread=False,
        )
        self.inbox = message_handler.Inbox()
        self.watchdog = hangs.Watchdog(settings.state_directory, settings.termination_log)
        self.exchange = link.ExchangeLink(
            settings.aggregator_address,
            settings.aggregator_server_name,
            credentials.CredentialDirectory(settings.credential_directory),
            on_message=lambda message: turns.put((self, self.inbox.put(message))),
            on_end=lambda _: None,
            on_confirmed=self.saved.on_confirmed,
            on_withdrawn=self.inbox.withdraw,
            on_overdue=self.watchdog.limit,
            rng=random.Random(),  # noqa: S311  (spreads retries, not used for security)
            loop=asyncio.get_running_loop(),
            shared=arrays,
        )
        self.in_turn = threading.Lock()
        self.took_step = {step: asyncio.Event() for step in _Step}
        self.needs_process = ""
        self.is_over = self.is_exiting = False
        self.exit_status: int | None = None
        """Set if the client has failed. Otherwise, the end of its link decides."""

    @property
    def has_exit_handlers(self) -> bool:
        return hasattr(self, "state") and bool(self.state.exit_handlers.calls)

    def logged(self) -> contextlib.AbstractContextManager[None]:
        training = f"{self.settings.training_namespace}/{self.settings.training_name}"
        return edge_logs.written_to(self.order.log, cluster=self.settings.cluster, training=training)


class Host:
    """Runs the clients in turns.

    turn: see `config.TURN_BYTES`. It tells the agents whose app has crashed the process.
    """

    def __init__(self, turn: mmap.mmap) -> None:
        self._turn = turn
        self._turns = Turns()
        self._arrays = shared_arrays.SharedArrays()
        self._loop = asyncio.new_event_loop()
        self._clients: dict[int, _HostedClient] = {}
        self._environment = dict(os.environ)
        self._has_imported = self._is_closing = self._is_leaving = self._has_remarked = False
        self._leftovers, self._library_data = leftovers.Leftovers(), library_data.LibraryData()
        self._owner: _HostedClient | None = None
        self._owners_turn = contextlib.ExitStack()
        self._why_owned = ""
        self._is_owned = asyncio.Event()
        self._agents: asyncio.StreamWriter

    def run(self, agents: socket.socket) -> NoReturn:
        app_modules.share_imported()
        threading.Thread(target=self._run_links, args=(agents,), name="exchange", daemon=True).start()
        collector = garbage.Collector(allocator.POOL_KEPT_FREE_BYTES)
        with self._leftovers.watching():
            while (turn := self._turns.get()) is not None and not self._is_closing:
                hosted, task = turn
                if (work := hosted.inbox.pop(task) if isinstance(task, str) else task) is None:
                    continue
                collector.on_message(flower_messages.array_bytes(work) if isinstance(work, Message) else 0)
                self._take_turn(hosted, work)
                del turn, hosted, work
                collector.collect_if_due()
        self._is_leaving = True
        for hosted in list(self._clients.values()):
            if hosted.has_exit_handlers:
                self._take_turn(hosted, _Step.EXIT_HANDLERS)
        parent_death.leave(0)  # in the turn of an owner, for the exit handlers of its libraries

    # -- the main thread -------------------------------------------------------------------------

    def _take_turn(self, hosted: _HostedClient, work: Message | _Step) -> None:
        with hosted.in_turn, hosted.logged(), self._marked(hosted):
            try:
                torch_compiler.allow_versions_for(len(self._clients))
                if self._owner not in (None, hosted):
                    if work is _Step.IMPORT:
                        hosted.needs_process = self._why_owned
                elif work is _Step.IMPORT:
                    self._import(hosted)
                elif work is _Step.EXIT_HANDLERS:
                    with contextlib.nullcontext() if hosted is self._owner else hosted.state.entered():
                        hosted.state.exit_handlers.run()
                elif not hosted.is_over:
                    with self._entered(hosted, hosted.state.entered, work.metadata.message_type):
                        hosted.client.take(work)
            except Exception:  # it would have ended the client's own process
                _log.exception("client failed")
                hosted.is_over, hosted.exit_status = True, 1
                hosted.exchange.stop()
        if isinstance(work, _Step):
            self._loop.call_soon_threadsafe(hosted.took_step[work].set)

    @contextlib.contextmanager
    def _marked(self, hosted: _HostedClient) -> Iterator[None]:
        self._turn[:] = hosted.order.number.to_bytes(config.TURN_BYTES)
        yield
        self._turn[:] = bytes(config.TURN_BYTES)

    @contextlib.contextmanager
    def _entered(
        self,
        hosted: _HostedClient,
        enter: Callable[[], contextlib.AbstractContextManager[None]],
        message_type: str | None,
    ) -> Iterator[None]:
        """Run a block in the client's state. If it leaves anything behind, the client owns the process."""
        if hosted is self._owner:
            yield
            return
        with contextlib.ExitStack() as turn:
            turn.enter_context(enter())
            try:
                yield
            finally:
                if reason := self._why_not_shared(hosted, message_type):
                    self._owner, self._owners_turn, self._why_owned = hosted, turn.pop_all(), reason
                    self._loop.call_soon_threadsafe(self._is_owned.set)

    def _why_not_shared(self, hosted: _HostedClient, message_type: str | None) -> str:
        """Return why no other client may have a turn after this one; empty if it may."""
        if libraries := [name for name in generators.OTHER_LIBRARIES if name in sys.modules]:
            return f"{libraries[0]} has one random generator for a process"
        try:
            if message_type is not None and leftovers.end_idle_joblib_workers() and not self._has_remarked:
                self._has_remarked = True
                remark = config.Notice(number=hosted.order.number, remark=_JOBLIB_REMARK)
                self._loop.call_soon_threadsafe(self._notify, remark)
            return self._leftovers.find() or self._library_data.find(
                message_type, hosted.state.modules.is_own
            )
        except Exception as error:  # the objects of any library are inspected
            _log.exception("turn not checked")
            return f"what the app leaves between messages cannot be checked ({type(error).__name__})"

    def _import(self, hosted: _HostedClient) -> None:
        state = process_state.ProcessState(hosted.settings, hosted.order.log, self._environment)
        hosted.state = state
        try:
            with self._entered(hosted, state.importing, None):
                hosted.client = app.Client(
                    hosted.settings, state.generators, hosted.exchange, hosted.saved, hosted.watchdog
                )
        except startup.StartupError as error:
            if error.exit_status == client_config.REHEARSED:
                hosted.is_over, hosted.exit_status = True, error.exit_status
                return
            if error.reason is None:
                raise
            if error.reason is reasons.ClusterReason.APP_NOT_LOADABLE and self._has_imported:
                hosted.needs_process = "the app cannot be imported twice in one process"
            elif error.is_transient:
                raise
            hosted.exchange.refuse(error.reason, str(error))
            hosted.exit_status = error.exit_status
            return
        if hosted.client.is_script:
            state.exit_handlers.calls.append(functools.partial(hosted.client.finish))
        self._has_imported = True

    # -- the event loop --------------------------------------------------------------------------

    def _run_links(self, agents: socket.socket) -> None:
        asyncio.set_event_loop(self._loop)
        try:
            self._loop.run_until_complete(self._follow_orders(agents))
        except Exception:
            _log.exception("link failed")
        os._exit(parent_death.EXIT_CODE)

    async def _follow_orders(self, agents: socket.socket) -> None:
        reader, self._agents = await asyncio.open_unix_connection(sock=agents)
        async with asyncio.TaskGroup() as group:
            with contextlib.suppress(ConnectionError):
                async for line in reader:
                    order = config.ORDERS.validate_json(line)
                    if isinstance(order, config.Start):
                        group.create_task(self._serve(order))
                    elif (hosted := self._clients.get(order.number)) is not None:
                        hosted.is_over = True
                        hosted.exchange.stop()
            self._is_closing = True
            self._turns.put(None)
            # The last turn may still be ending. An app that goes on is not waited for; exit handlers are.
            await asyncio.sleep(shutdown.LAST_CALL_SECONDS)
            if self._is_leaving or self._runs_exit_handlers():
                await asyncio.sleep(parent_death.CLEAN_END_SECONDS)
            os._exit(parent_death.EXIT_CODE)

    def _runs_exit_handlers(self) -> bool:
        return any(hosted.is_exiting and hosted.in_turn.locked() for hosted in self._clients.values())

    def _notify(self, notice: config.Notice) -> None:
        self._agents.write(f"{notice.model_dump_json()}\n".encode())

    async def _serve(self, order: config.Start) -> None:
        try:
            hosted = self._clients[order.number] = _HostedClient(order, self._turns, self._arrays)
        except OSError:
            with edge_logs.written_to(order.log):
                _log.exception("client failed")
            self._notify(config.Notice(number=order.number, exit_code=1))
            return
        allocator.collect_for(len(self._clients))
        await self._step(hosted, _Step.IMPORT)
        exit_code = hosted.exit_status or 1
        if not hosted.needs_process and not hosted.is_over:
            self._notify(config.Notice(number=order.number))
            exit_code = await self._run_link(hosted)
        elif exit_code == client_config.REHEARSED and hosted.has_exit_handlers:
            await self._step(hosted, _Step.EXIT_HANDLERS)
        del self._clients[order.number]
        self._notify(
            config.Notice(number=order.number, exit_code=exit_code, needs_process=hosted.needs_process)
        )

    async def _run_link(self, hosted: _HostedClient) -> int:
        """Return the client's exit code, once the agent may remove its files."""
        moving = asyncio.create_task(self._move_when_owned(hosted))
        with hosted.logged():
            end = await hosted.exchange.run()
            if not moving.done() or hosted is self._owner:
                _log.info("training over", reason=end.reason, detail=end.message)
        moving.cancel()
        hosted.is_over = True
        if hosted.in_turn.locked():
            await asyncio.to_thread(hosted.in_turn.acquire)
            hosted.in_turn.release()
        if hosted.has_exit_handlers:
            hosted.is_exiting = True
            await self._step(hosted, _Step.EXIT_HANDLERS)
        return hosted.exit_status or end.exit_status

    async def _step(self, hosted: _HostedClient, step: _Step) -> None:
        self._turns.put((hosted, step))
        await hosted.took_step[step].wait()

    async def _move_when_owned(self, hosted: _HostedClient) -> None:
        await self._is_owned.wait()
        if hosted is not self._owner and not hosted.is_over:
            self._notify(config.Notice(number=hosted.order.number, needs_process=self._why_owned))


def main() -> None:
    app_environment.activate_or_exit()
    agents = socket.socket(fileno=os.dup(0))
    with pathlib.Path(os.devnull).open("rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    allocator.return_large_blocks(arenas=None, kept_free_bytes=allocator.POOL_KEPT_FREE_BYTES)
    operating_system.stop_syncing()  # as in the agents' process
    tls.require()
    torch_compiler.avoid_workers()
    edge_logs.configure("client")
    breakpoints.install(lambda: log.stem if (log := edge_logs.current.get()) else "a client")
    with pathlib.Path(sys.argv[1]).open("r+b") as file, randomness.watching():
        Host(mmap.mmap(file.fileno(), config.TURN_BYTES)).run(agents)


if __name__ == "__main__":
    main()
