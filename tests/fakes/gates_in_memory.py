"""Real handlers of gates, each with an honest trainer, on links in memory and a virtual clock.

The test plays the hub. Files, keys, masks, noise, budgets and audit logs are real.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import datetime as dt
import pathlib
import selectors
from collections.abc import AsyncIterator, Callable
from typing import Any

import grpc.aio
import numpy as np
from flwr.app import RecordDict

from edge_agent.audit import writer
from edge_agent.gate import app, egress, holds, routes, sessions
from edge_agent.policy.privacy import budget, integer_grid
from federation.audit import events, files
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, frames
from tests.fakes import filtered_edge, trainers


class VirtualLoop(asyncio.SelectorEventLoop):
    """Time passes only while all tasks wait. Work for threads is done at once, so a run is repeatable."""

    def __init__(self) -> None:
        self.now = 0.0
        loop = self

        class Skipping(selectors.SelectSelector):
            def select(self, timeout: float | None = None) -> list[Any]:
                assert timeout is not None, "all tasks wait for ever"
                loop.now += timeout
                return []

        super().__init__(Skipping())

    def time(self) -> float:
        return self.now

    def run_in_executor(self, executor: Any, work: Callable[..., Any], *arguments: Any) -> Any:
        done: concurrent.futures.Future[Any] = concurrent.futures.Future()
        try:
            done.set_result(work(*arguments))
        except Exception as error:
            done.set_exception(error)
        return asyncio.wrap_future(done, loop=self)


class _End:
    """One end of a call, with the methods of gRPC's that a gate uses."""

    def __init__(self, incoming: asyncio.Queue[Any], outgoing: asyncio.Queue[Any]) -> None:
        self.read, self.write, self._outgoing = incoming.get, outgoing.put, outgoing

    async def send_initial_metadata(self, metadata: Any) -> None:
        pass

    def cut(self) -> None:
        self._outgoing.put_nowait(grpc.aio.EOF)


def _call() -> tuple[_End, _End]:
    there, back = asyncio.Queue[Any](), asyncio.Queue[Any]()
    return _End(there, back), _End(back, there)


class Trainer:
    """Works on one message at a time, as a client does, and ends at a goodbye.

    Each person moves the first value of each array by half a step of the clipping norm.
    """

    def __init__(self, persons: int, seconds: float) -> None:
        self._persons, self._seconds = persons, seconds
        self._peer = filtered_edge.Peer(pb.ClientFrame, frames.aggregator_frames)
        self._waiting = asyncio.Queue[codec.OutgoingMessage]()
        self._withdrawn: set[str] = set()
        self._replies: dict[str, codec.OutgoingMessage] = {}
        self._working = asyncio.create_task(self._work())

    def compute(self, message: codec.OutgoingMessage) -> RecordDict:
        sums = {entry.name: np.zeros(entry.shape) for entry in codec.entries_of(message.header)}
        for values in sums.values():
            values.flat[0] = self._persons * integer_grid.STEPS // 2
        return trainers.sums(sums)

    async def _work(self) -> None:
        while True:
            message = await self._waiting.get()
            if (message_id := message.header.message_id) in self._withdrawn:
                continue
            if message_id not in self._replies:
                await asyncio.sleep(self._seconds)
                self._replies[message_id] = filtered_edge.reply(message_id, self.compute(message))
            await self._peer.send(self._replies[message_id])

    @property
    def has_ended(self) -> bool:
        return self._working.done()

    async def talk(self, call: _End) -> None:
        self._peer = filtered_edge.Peer(pb.ClientFrame, frames.aggregator_frames)
        self._peer.use(call)
        await self._peer.say(hello=pb.ClientHello(protocol=pb.ProtocolRange(oldest=1, newest=1)))
        while True:
            frame = await self._peer.frame()
            if (message := self._peer.take(frame)) is not None:
                await self._peer.say(received=pb.TransferReceived(transfer_id=message.header.message_id))
                self._waiting.put_nowait(message)
            elif not isinstance(frame, frames.Chunk) and frame.HasField("withdrawn"):
                self._withdrawn.add(frame.withdrawn.message_id)
            elif not isinstance(frame, frames.Chunk) and frame.HasField("goodbye"):
                self._working.cancel()
                return


@dataclasses.dataclass(frozen=True)
class Departure:
    """A reply, with the gate's records at the moment at which the hub had it."""

    at: float
    reply: codec.OutgoingMessage
    charges: tuple[float, ...]
    audit_line_count: int


class Edge:
    """A gate and its trainer, as the hub reaches them."""

    def __init__(self, route: routes.Route, state: pathlib.Path, new_trainer: Callable[[], Trainer]) -> None:
        self.route, self.state, self._new_trainer = route, state, new_trainer
        self.departures: dict[str, Departure] = {}
        """By the id of the hub's message."""
        self.hub: filtered_edge.Peer | None = None
        self._trainer = new_trainer()
        self._running = asyncio.create_task(self._run())

    async def restart(self) -> None:
        """As after a changed route or a new process. The trainer goes on, or is started if it has ended."""
        self._running.cancel()
        await asyncio.wait({self._running})
        if self._trainer.has_ended:
            self._trainer = self._new_trainer()
        self._running = asyncio.create_task(self._run())

    async def connected(self) -> filtered_edge.Peer:
        while self.hub is None:
            self.check_is_running()
            await asyncio.sleep(0.25)
        return self.hub

    async def end_session(self, *, says_goodbye: bool) -> None:
        hub, self.hub = await self.connected(), None
        if says_goodbye:
            await hub.say(goodbye=pb.Goodbye(reason="TrainingEnded"))
        hub.call.cut()

    def check_is_running(self) -> None:
        if self._running.done():
            self._running.result()

    def audit_lines(self) -> list[events.Event]:
        return [events.from_line(line).event for line in self._lines()]

    def _lines(self) -> list[bytes]:
        directory = self.state / files.DIRECTORY
        return list(files.lines(files.segments(directory) if directory.exists() else ()))

    def charges(self) -> tuple[float, ...]:
        if not (path := self.state / budget.FILE).exists():
            return ()
        ledger = budget.Ledger.model_validate_json(path.read_bytes())
        account = ledger.account(budget.make_account_key(self.route.uid, self.route.dataset))
        return tuple(account.charges.get("arrays", {}).values())

    async def _run(self) -> None:
        hold_file, now = holds.HoldFile(self.state, self.route), lambda: dt.datetime.now(dt.UTC)
        way_out = egress.Egress("north", self.route, egress.Counts(self.state), hold_file, now)
        audit = writer.AuditLog(self.state, "north")
        outlet = sessions.Outlet("north", self.route, self, way_out, audit, hold_file, self.state, now)
        handler, (at_gate, at_trainer) = app.create_handler(outlet), _call()
        async with asyncio.TaskGroup() as running:
            running.create_task(handler.run())
            running.create_task(handler.serve(sessions.ClientCall(at_gate, 0)))
            running.create_task(self._trainer.talk(at_trainer))

    @contextlib.asynccontextmanager
    async def session(self) -> AsyncIterator[_End]:
        """As `upstream.Upstream.session`."""
        (at_gate, at_hub), hub = _call(), filtered_edge.Peer(pb.AggregatorFrame, frames.client_frames)
        hub.use(at_hub)
        listening = asyncio.create_task(self._listen(hub))
        try:
            yield at_gate
        finally:
            self.hub = None
            listening.cancel()

    async def _listen(self, hub: filtered_edge.Peer) -> None:
        await hub.until("hello")
        await hub.say(welcome=pb.ClientWelcome(protocol=1))
        self.hub = hub
        while True:
            reply = await hub.receive()
            departure = Departure(
                asyncio.get_running_loop().time(), reply, self.charges(), len(self._lines())
            )
            self.departures.setdefault(reply.header.reply_to_message_id, departure)
            await hub.say(received=pb.TransferReceived(transfer_id=reply.header.message_id))
