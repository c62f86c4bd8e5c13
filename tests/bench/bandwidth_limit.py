"""Two trainings on a link of 8 Mbit/s: what they use of it, and how long other traffic waits meanwhile.

The other traffic is a ping across the bottleneck every 20 ms. The kernel answers it and stamps the answer, so
a busy machine hardly changes its round trip. Each case first measures the idle link for comparison.
"""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import os
import socket
import statistics
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

from tests.bench import parts
from tests.fakes import shaped_link

LINK_MEGABITS, LIMIT_MEGABITS = 8, 2
TRAININGS, MODEL_BYTES = 2, 2_500_000
PING_SECONDS, IDLE_SECONDS = 0.02, 3.0

_PING = struct.Struct("!BBHIQ")
_PING_WIRE_BYTES = 14 + 20 + _PING.size
_SO_TIMESTAMPNS = 35


@dataclasses.dataclass(frozen=True)
class Mark:
    """The start of a phase. sent_bytes: towards `edge` and `hub`."""

    at_ns: int
    sent_bytes: dict[str, int]


@dataclasses.dataclass(frozen=True)
class Phase:
    megabits: float
    median_ms: float
    p95_ms: float


def _make_ping() -> bytes:
    now_ns = time.time_ns()
    total = sum(struct.unpack("!8H", _PING.pack(8, 0, 0, 0, now_ns)))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return _PING.pack(8, 0, ~total & 0xFFFF, 0, now_ns)


@contextlib.contextmanager
def pinging(link: shaped_link.Link) -> Iterator[dict[int, float]]:
    """Yield the round trips in milliseconds, by the time of sending. A lost ping takes infinitely long."""
    round_trips: dict[int, float] = {}
    stop = threading.Event()

    def ping(raw: socket.socket) -> None:
        while not stop.wait(PING_SECONDS):
            request = _make_ping()
            round_trips[_PING.unpack(request)[-1]] = float("inf")
            raw.sendto(request, (shaped_link.PROVIDER_IP, 0))
            collect(raw)
        time.sleep(0.5)
        collect(raw)

    def collect(raw: socket.socket) -> None:
        with contextlib.suppress(BlockingIOError):
            while True:
                packet, ((_, _, stamp),), _, _ = raw.recvmsg(256, 64, socket.MSG_DONTWAIT)
                seconds, nanoseconds = struct.unpack("ll", stamp)
                sent_ns = _PING.unpack(packet[-_PING.size :])[-1]
                round_trips[sent_ns] = (seconds * 10**9 + nanoseconds - sent_ns) / 1e6

    with shaped_link.open_socket(link.edge, socket.SOCK_RAW, socket.IPPROTO_ICMP) as raw:
        raw.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
        thread = threading.Thread(target=ping, args=(raw,))
        thread.start()
        try:
            yield round_trips
        finally:
            stop.set()
            thread.join()


def measure_phases(
    limit_megabits: float, round_trip_ms: int, model_bytes: int, trainings: int = TRAININGS
) -> dict[str, Phase]:
    """Return the figures of the phases `idle`, `download` and `upload`."""
    with shaped_link.create(LINK_MEGABITS, round_trip_ms) as link, pinging(link) as round_trips:

        def mark() -> Mark:
            return Mark(time.time_ns(), {side: link.count_bytes(side) for side in ("edge", "hub")})

        marks = {"idle": mark()}
        time.sleep(IDLE_SECONDS)
        marks["start"] = mark()
        command = [
            "ip",
            "netns",
            "exec",
            link.edge,
            sys.executable,
            "-m",
            "tests.bench.limited_edge",
            link.hub,
        ]
        command += map(str, (round(limit_megabits * 10**6), trainings, model_bytes))
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as edge:
            for line in edge.stdout or ():
                marks[line.strip()] = mark()
        if edge.returncode:
            raise RuntimeError(f"the trainings ended with exit code {edge.returncode}")
    phases = {}
    for (name, first), (_, last) in itertools.pairwise(marks.items()):
        delays = sorted(
            delay for sent_ns, delay in round_trips.items() if first.at_ns <= sent_ns < last.at_ns
        )
        side = "hub" if name == "upload" else "edge"
        wire_bytes = last.sent_bytes[side] - first.sent_bytes[side] - len(delays) * _PING_WIRE_BYTES
        megabits = 8000 * wire_bytes / (last.at_ns - first.at_ns)
        phases[name] = Phase(megabits, statistics.median(delays), delays[int(0.95 * len(delays))])
    return phases


def _measure(run: parts.Run) -> None:
    if sys.platform != "linux" or os.geteuid():
        run.target("on the wire (needs Linux and root)", 105, None, "% of the limit")
        return
    cases = [(LIMIT_MEGABITS, 10)] if run.quick else [(LIMIT_MEGABITS, 10), (LIMIT_MEGABITS, 100), (0, 10)]
    rows = []
    for limit, round_trip_ms in cases:
        rate = f"{limit} Mbit/s" if limit else "no limit"
        case = f"{rate}, round trip {round_trip_ms} ms"
        with run.step(case):
            phases = measure_phases(limit, round_trip_ms, MODEL_BYTES // 10 if run.quick else MODEL_BYTES)
            for name in ("idle", "download", "upload"):
                phase = phases[name]
                figures = (
                    f"{abs(phase.megabits):.2f} Mbit/s",
                    f"{phase.median_ms:.1f} ms",
                    f"{phase.p95_ms:.1f} ms",
                )
                rows.append((f"{case}: {name}", *figures))
                if limit and name != "idle":
                    share = 100 * phase.megabits / limit
                    run.target(f"{case}: {name} on the wire", 85, share, "% of the limit", at_least=True)
                    run.target(f"{case}: {name} on the wire, at most", 105, share, "% of the limit")
                    run.target(f"{case}: {name}, 95th percentile of pings", 30, phase.p95_ms, "ms")
    run.table(("limit and phase", "on the wire", "ping, median", "ping, 95th percentile"), rows)


PART = parts.Part("bandwidth", "A bandwidth limit", 130, _measure)
