"""A site's link in network namespaces, with the kernel's own TCP and queues. It needs root and iproute2.

    edge --- router === provider ~~~ hub

The router is the bottleneck in both directions. A queue at a sender would slow it down instead of filling.
This process delays the packets between provider and hub, because not every kernel has netem.
"""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import ctypes
import dataclasses
import fcntl
import json
import os
import secrets
import select
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeVar

_Result = TypeVar("_Result")

EDGE_IP, PROVIDER_IP, HUB_IP = "192.0.2.2", "198.51.100.2", "203.0.113.2"
_TUNSETIFF, _TUN_WITHOUT_HEADER = 0x400454CA, 0x1001
_ROUTER_IPS = {"edge": "192.0.2.1", "hub": "198.51.100.1"}


@dataclasses.dataclass(frozen=True)
class Link:
    """The names of the namespaces. In the router, each device is named after the side that it leads to."""

    edge: str
    router: str
    provider: str
    hub: str

    def count_bytes(self, towards: str) -> int:
        """Return what has passed the router's queue towards `edge` or `hub`, with all headers."""
        queues = json.loads(run(self.router, "tc", "-s", "-j", "qdisc", "show", "dev", towards))
        return int(queues[0]["bytes"])


def run(namespace: str, *command: str) -> str:
    argv = ("ip", "netns", "exec", namespace, *command)
    return subprocess.run(argv, check=True, stdout=subprocess.PIPE, text=True).stdout


@contextlib.contextmanager
def create(megabits: float, round_trip_ms: float = 0) -> Iterator[Link]:
    """Yield a link whose queues hold 200 ms, as those of many modems do."""
    prefix = f"hanse-link-{secrets.token_hex(3)}"
    link = Link(f"{prefix}-edge", f"{prefix}-router", f"{prefix}-provider", f"{prefix}-hub")
    with contextlib.ExitStack() as created:
        for namespace in dataclasses.astuple(link):
            subprocess.run(("ip", "netns", "add", namespace), check=True)
            created.callback(subprocess.run, ("ip", "netns", "delete", namespace), check=True)
            run(namespace, "ip", "link", "set", "lo", "up")
        for namespace in (link.router, link.provider):
            run(namespace, "sysctl", "-qw", "net.ipv4.ip_forward=1")
        for side, namespace, ip in (("edge", link.edge, EDGE_IP), ("hub", link.provider, PROVIDER_IP)):
            run(link.router, "ip", "link", "add", side, "type", "veth", "peer", "wan", "netns", namespace)
            for place, device, address in ((link.router, side, _ROUTER_IPS[side]), (namespace, "wan", ip)):
                run(place, "ip", "address", "add", f"{address}/24", "dev", device)
                run(place, "ip", "link", "set", device, "gso_max_segs", "1", "up")  # packets as on a wire
            run(namespace, "ip", "route", "add", "default", "via", _ROUTER_IPS[side])
            bucket = ("tbf", "rate", f"{megabits}mbit", "burst", "3100", "latency", "200ms")
            run(link.router, "tc", "qdisc", "add", "dev", side, "root", *bucket)
        run(link.router, "ip", "route", "add", HUB_IP, "via", PROVIDER_IP)
        created.enter_context(_delaying(link, round_trip_ms / 2000))
        run(link.provider, "ip", "route", "add", HUB_IP, "dev", "far")
        run(link.hub, "ip", "address", "add", HUB_IP, "dev", "far")
        run(link.hub, "ip", "route", "add", "default", "dev", "far")
        yield link


@contextlib.contextmanager
def _delaying(link: Link, seconds: float) -> Iterator[None]:
    """Connect provider and hub by their devices `far`."""
    near, far = (_call_inside(namespace, _open_tunnel) for namespace in (link.provider, link.hub))
    for namespace in (link.provider, link.hub):
        run(namespace, "ip", "link", "set", "far", "up")
    stop = threading.Event()

    def carry() -> None:
        under_way = collections.deque[tuple[float, int, bytes]]()
        while not stop.is_set():
            timeout = max(0.0, under_way[0][0] - time.monotonic()) if under_way else 0.1
            for source in select.select([near, far], [], [], timeout)[0]:
                target = far if source == near else near
                under_way.append((time.monotonic() + seconds, target, os.read(source, 2048)))
            while under_way and under_way[0][0] <= time.monotonic():
                os.write(*under_way.popleft()[1:])

    thread = threading.Thread(target=carry)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
        os.close(near)
        os.close(far)


def _open_tunnel() -> int:
    descriptor = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(descriptor, _TUNSETIFF, struct.pack("16sH22x", b"far", _TUN_WITHOUT_HEADER))
    return descriptor


def open_socket(namespace: str, kind: int, protocol: int) -> socket.socket:
    """Return a socket of another namespace."""
    return _call_inside(namespace, lambda: socket.socket(socket.AF_INET, kind, protocol))


def _call_inside(namespace: str, function: Callable[[], _Result]) -> _Result:
    """Only a short-lived thread enters the namespace."""

    def enter_and_call() -> _Result:
        with Path("/run/netns", namespace).open() as file:
            if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), 0):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        return function()

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_call).result()
