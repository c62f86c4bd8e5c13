"""Collects what a ClientApp prints and logs, so that the link can offer it to the data scientist.

This module decides nothing about the owner's data, because the app runs in the same process. The gate does:
it passes lines only with `appOutput: Allow`. The client's own log gets all lines in any case.

Output that bypasses Python's `sys.stdout`, `sys.stderr` and `logging` is not collected. That is the output of
compiled libraries and of child processes.

Hanse's templates print for the owner what they withhold from the hub, such as the names of other columns.
Owners have approved copies of them that cannot change. So of such an app, only its own calls of `logging` are
collected, which no template makes.

One batch leaves before each reply. While the app works, 60 batches may leave, and then one every 15 seconds.
A batch has up to 200 lines and 32 KiB, and a line up to 2,000 characters; beyond that, the oldest lines are
dropped. An aggregator logs the lines of up to 32 clusters, and 3,000 lines per minute from each.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import logging
import os
import pathlib
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, TextIO

from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason
from federation.wire import hanse_pb2 as pb
from federation.wire import limits

log = logs.get_logger(__name__)

POLL_SECONDS = 0.5
"""How often the link looks for new lines while the app works."""

FREE_FRAMES, SECONDS_PER_FRAME = 60, 15.0
"""Each frame takes a line of the owner's audit log, and the gate delays a client that causes too many. So
after FREE_FRAMES in a row, lines wait for the next reply, or for this time.
"""

_OF_TEMPLATES = (
    "federation.analytics.disclosure",
    "federation.analytics.studies",
    "federation.analytics.training",
    "tabular.data_use",  # in 0.3.0, the templates had their own library
)
"""Each template of each version imports one of these before it reads data."""

PRINTED_FOR_OWNER = (
    "(Hanse's templates print what only the edge's owner may read, so this app's printed lines stay at the "
    "edge. For a line that leaves, call logging.info in the app)"
)

_LOGGERS_OF_THE_LINK = frozenset({"asyncio", "grpc"})


class Lines:
    """The latest lines that have not been sent. Any thread may write."""

    def __init__(self) -> None:
        self._lock = threading.RLock()  # a signal handler of the app may print
        self._pid = os.getpid()
        self._lines: collections.deque[str] = collections.deque()
        self._unfinished: dict[str, str] = {}
        self._bytes = self._left_out = 0
        self._has_explained = False

    def __bool__(self) -> bool:
        return bool(self._lines)

    def write(self, stream: str, text: str) -> None:
        """Add text. Of a line with carriage returns, such as a progress bar, only the last state stays."""
        if os.getpid() != self._pid:
            return  # a forked worker may have inherited the lock while another thread held it
        with self._lock:
            *complete, rest = (self._unfinished.pop(stream, "") + text).split("\n")
            for line in complete:
                self._add(line)
            if rest:
                self._unfinished[stream] = _last_state(rest)

    def write_printed(self, stream: str, text: str) -> None:
        """Add text that the app has printed, unless it is for the owner."""
        if not _is_template():
            self.write(stream, text)
        elif not self._has_explained:
            self._has_explained = True
            self.write("hanse", f"{PRINTED_FOR_OWNER}\n")

    def finish_lines(self) -> None:
        """Treat text without a final line break as a line. Call it when the app has returned."""
        with self._lock:
            for stream in list(self._unfinished):
                self._add(self._unfinished.pop(stream))

    def take(self) -> pb.AppOutput:
        """Return and forget the lines."""
        with self._lock:
            output = pb.AppOutput(lines=self._lines, left_out=min(self._left_out, 2**32 - 1))
            self._lines.clear()
            self._bytes = self._left_out = 0
        return output

    def _add(self, line: str) -> None:
        content = _last_state(line).rstrip("\r").encode(errors="backslashreplace")
        self._lines.append(content.decode())
        self._bytes += len(content)
        # The oldest lines go, because the last one before an exception matters most.
        while len(self._lines) > limits.MAX_OUTPUT_LINES or self._bytes > limits.MAX_OUTPUT_BYTES:
            self._bytes -= len(self._lines.popleft().encode())
            self._left_out += 1


def warn(output: Lines | None, sentence: str, stack: Sequence[str] = ()) -> None:
    """Log a finding about the app. It may quote the app, so it leaves the edge only as the app's lines do."""
    log.warning(
        "client needs attention",
        reason=LogReason.NEEDS_ATTENTION,
        detail=sentence,
        exception="\n".join(stack) or None,
    )
    if output is not None:
        output.write_printed("hanse", "\n".join((f"WARNING hanse: {sentence}", *stack, "")))


def _is_template() -> bool:
    return any(name in sys.modules for name in _OF_TEMPLATES)


def _last_state(line: str) -> str:
    state = line[line.rstrip("\r").rfind("\r") + 1 :]
    most = limits.MAX_OUTPUT_LINE_CHARACTERS
    return state if len(state) <= most else f"{state[: most - 1]}…"


class Pace:
    """Decides whether lines may be sent between two replies. clock: returns seconds."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._frames, self._counted_at = float(FREE_FRAMES), clock()

    def take_turn(self) -> bool:
        now = self._clock()
        self._frames = min(self._frames + (now - self._counted_at) / SECONDS_PER_FRAME, FREE_FRAMES)
        self._counted_at = now
        if self._frames < 1:
            return False
        self._frames -= 1
        return True


class Batches:
    """Decides when the link sends lines. It belongs to the link's thread.

    lines: None if this client collects none.
    """

    def __init__(self, lines: Lines | None, clock: Callable[[], float]) -> None:
        self._lines, self._pace = lines, Pace(clock)
        self._is_due = False
        self.offer = pb.OUTPUT_OFFER_NONE if lines is None else pb.OUTPUT_OFFER_LINES
        self.is_wanted = False
        """Whether the aggregator of the current session has asked for lines."""

    def flush(self) -> None:
        """Make all text due, also an unfinished line."""
        if self._lines is not None:
            self._lines.finish_lines()
            self._is_due = True

    def take_due(self) -> pb.AppOutput | None:
        """Return the batch to send now, if any."""
        was_due, self._is_due = self._is_due, False
        batch = self._lines.take() if was_due and self._lines else None
        return batch if self.is_wanted else None

    def take_last(self) -> pb.AppOutput | None:
        """Return all text of a client that fails before its first session."""
        self.flush()
        return self._lines.take() if self._lines else None

    async def watch(self, on_due: Callable[[], None]) -> None:
        """Make lines due while the app works. It never returns."""
        while self._lines is not None:
            if not self.is_wanted:
                self._lines.take()  # they must not leave later, under another rule
            elif self._lines and self._pace.take_turn():
                self._is_due = True
                on_due()
            await asyncio.sleep(POLL_SECONDS)
        await asyncio.Event().wait()


class _CopiedStream:
    """Behaves as the stream, and copies its text."""

    def __init__(self, stream: TextIO, name: str, lines: Lines) -> None:
        self._stream, self._name, self._lines = stream, name, lines

    def write(self, text: str) -> int:
        written = self._stream.write(text)
        self._lines.write_printed(self._name, text)
        return written

    def writelines(self, texts: Iterable[str]) -> None:
        for text in texts:
            self.write(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


class _CopyingHandler(logging.Handler):
    """Hanse's own loggers do not use `logging`, so these are the records of the app and its libraries."""

    def __init__(self, lines: Lines, app_directory: pathlib.Path) -> None:
        super().__init__(logging.INFO)
        self._lines, self._app_directory = lines, app_directory.resolve()
        self.setFormatter(logging.Formatter("%(levelname)s %(name)s: %(message)s"))

    def emit(self, record: logging.LogRecord) -> None:
        if _is_template() and not pathlib.Path(record.pathname).resolve().is_relative_to(self._app_directory):
            return  # a library's warning can quote a value that the template withholds
        if record.name.partition(".")[0] not in _LOGGERS_OF_THE_LINK:
            with contextlib.suppress(Exception):  # the handler of the client's log reports a wrong format
                self._lines.write("logging", f"{self.format(record)}\n")


@contextlib.contextmanager
def collected(lines: Lines, app_directory: pathlib.Path) -> Iterator[None]:
    """Copy what this process prints and logs during the block."""
    handler, root = _CopyingHandler(lines, app_directory), logging.getLogger()
    root.addHandler(handler)
    stdout: Any = _CopiedStream(sys.stdout, "stdout", lines)
    stderr: Any = _CopiedStream(sys.stderr, "stderr", lines)
    try:
        with contextlib.redirect_stdout(stdout), contextlib.redirect_stderr(stderr):
            yield
    finally:
        root.removeHandler(handler)
