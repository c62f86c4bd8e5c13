"""Makes one kind of process misbehave from its start, as files in the directory of failpoints say.

Python imports this module at its start if its directory is in PYTHONPATH, before other modules read the time.

    clock  MODULE SECONDS  the clock of `-m MODULE` is ahead by this time
    twice  MODULE          each message is sent a second time, completely; `twice.visits` counts them
    gate.*                 the failpoints that a gate lacks are added to it

C libraries that read the time themselves (TLS, for certificates) get the true time. Messages are repeated,
and not TLS records, because TLS rejects repeated data on a connection.
"""

import datetime as dt
import itertools
import os
import pathlib
import sys
import time
import weakref


def _skew(seconds: float) -> None:
    true_time, true_time_ns, true = time.time, time.time_ns, dt.datetime

    class OfAny(type):
        def __instancecheck__(cls, instance: object) -> bool:
            return isinstance(instance, true)

    class Skewed(true, metaclass=OfAny):
        @classmethod
        def now(cls, tz: "dt.tzinfo | None" = None) -> "Skewed":
            return cls.fromtimestamp(true_time() + seconds, tz)

        @classmethod
        def utcnow(cls) -> "Skewed":
            return cls.now(dt.UTC).replace(tzinfo=None)

    time.time = lambda: true_time() + seconds
    time.time_ns = lambda: true_time_ns() + round(seconds * 1e9)
    dt.datetime = Skewed  # type: ignore[misc]


def _repeat(visits: pathlib.Path) -> None:
    from federation.wire import limits
    from federation.wire.streams import outbox, transfers

    once = outbox.Outbox._sent
    repeated: weakref.WeakSet[transfers.Outgoing] = weakref.WeakSet()

    def twice(self: outbox.Outbox) -> None:
        once(self)
        if (transfer := self._transfer) is None or transfer.done:
            return
        if transfer in repeated:
            with visits.open("ab") as count:
                count.write(b".")
        else:
            repeated.add(transfer)
            self._frames = itertools.chain(
                [transfer.begin()], transfer.chunks(limits.chunk_bytes(self._chunk_bytes))
            )

    outbox.Outbox._sent = twice  # type: ignore[method-assign]


def _add_failpoints_to_gate() -> None:
    from edge_agent.gate import stream_audit, streaming
    from federation.system import failpoints
    from federation.wire.encoding import frames

    session, audit = streaming.Streaming, stream_audit.StreamAudit
    pass_down, account_for, note_incoming = session._pass_down, session._account_for, audit.note_incoming

    async def open_session(self, *calls) -> None:
        failpoints.reach("gate.session-open")
        await pass_down(self, *calls)

    async def audit_chunk(self, message: bytes) -> bytes:
        message = await account_for(self, message)
        if any(isinstance(frame, frames.Chunk) and frame.data for frame in frames.client_frames(message)):
            failpoints.reach("gate.chunk-audited")
        return message

    def receive_chunk(self, frame) -> bool:
        is_new = note_incoming(self, frame)
        if not is_new and isinstance(frame, frames.Chunk):
            failpoints.reach("gate.chunk-arrived")
        return is_new

    session._pass_down, session._account_for, audit.note_incoming = open_session, audit_chunk, receive_chunk


def _runs(module: str) -> bool:
    arguments = sys.orig_argv
    return "-m" in arguments and arguments[arguments.index("-m") + 1] == module


def _planned(file: pathlib.Path) -> list[str] | None:
    """Return what a file says besides the module, if that is the one that runs here."""
    try:
        module, *parameters = file.read_text().split()
    except OSError:
        return None
    return parameters if _runs(module) else None


def _begin() -> None:
    directory = pathlib.Path(os.environ.get("HANSE_FAILPOINTS", os.devnull))
    if clock := _planned(directory / "clock"):
        _skew(float(clock[0]))
    if _planned(directory / "twice") is not None:
        _repeat(directory / "twice.visits")
    if _runs("edge_agent.gate") and any(directory.glob("gate.*")):
        _add_failpoints_to_gate()


try:
    _begin()
except Exception as error:  # Python would only print it, and the run would pass without its fault
    raise SystemExit(f"the planned fault cannot be added: {error!r}") from error
