"""The lines between the sites and their server: proxies on loopback with a speed and a delay."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Coroutine
from typing import Any, TypeVar

from tests.chaos import proxy as proxies

BYTES_PER_SECOND = 100e6 / 8
ROUND_TRIP_SECONDS = 0.02

_Result = TypeVar("_Result")


class Lines:
    """Use it as a context. The proxies run in a thread of this process."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._proxies: list[proxies.Proxy] = []

    def __enter__(self) -> Lines:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        for proxy in self._proxies:
            self._call(proxy.stop())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def of_one_site(self, server_port: int) -> int:
        """Return the port of a new line to a server on 127.0.0.1. All its connections share the speed."""
        proxy = self._open(proxies.Proxy("127.0.0.1", server_port), "127.0.0.1", 0)
        proxy.is_one_line = True
        return int(proxy.address.rpartition(":")[2])

    def of_each_connection(self, dialled_host: str, server_host: str, port: int) -> None:
        """Give each connection to this address a line of its own, for sites that have one connection."""
        self._open(proxies.Proxy(server_host, port), dialled_host, port)

    @property
    def carried_bytes(self) -> tuple[int, int]:
        """What all lines have carried down and up, with TLS and without the headers of TCP."""
        down, up = (sum(proxy.carried[way] for proxy in self._proxies) for way in ("downward", "upward"))
        return down, up

    def _open(self, proxy: proxies.Proxy, host: str, port: int) -> proxies.Proxy:
        proxy.bytes_per_second, proxy.latency_seconds = BYTES_PER_SECOND, ROUND_TRIP_SECONDS / 2
        self._proxies.append(self._call(proxy.start(host, port)))
        return proxy

    def _call(self, work: Coroutine[Any, Any, _Result]) -> _Result:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()
