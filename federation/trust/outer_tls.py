"""Carries connections to the hub inside a second TLS connection, whose server name is the hub's host name.

gRPC sends the name that it verifies as its server name, and the hub's router forwards by that name. A Route,
an Ingress or a firewall may know only the hub's host name. So an edge wraps its connection::

    gRPC --- Unix socket --- Relay === outer TLS, hub.example.org === hub's router --- coordinator.TD

The router recognises the outer connection by its protocol in ALPN, unwraps it, and forwards the inner one as
any other. The outer connection protects nothing and is not verified. Mutual TLS runs inside it, from end to
end.
"""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import socket
import ssl
import threading
from collections.abc import Callable
from typing import Final

import structlog

from federation.system import scratch
from federation.wire.network import addresses

_log = structlog.get_logger(__name__)

HANDSHAKE_SECONDS: Final = 10.0
BLOCK_BYTES: Final = 256 * 1024


def unverified_context(*protocols: str) -> ssl.SSLContext:
    """Return the context of a TLS 1.3 client that accepts any certificate. protocols: for ALPN."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols(protocols)
    return context


class Relay:
    """Wraps each connection to a Unix socket, until the process ends. Only its user can reach the socket.

    It has its own thread, so that work on the program's event loop does not delay gRPC's pings.
    If its process is killed, the next relay removes its directory.
    """

    def __init__(self, host: str, connect: Callable[[], socket.socket]) -> None:
        """Start to listen. connect: blocks, and returns a TCP connection to the hub. Raises: OSError."""
        self._host, self._connect = host, connect
        self._context = unverified_context(addresses.OUTER_TLS_PROTOCOL)
        cleanup = contextlib.ExitStack()
        atexit.register(cleanup.close)
        # The name is short, because a socket's path has at most about 100 bytes.
        directory = cleanup.enter_context(scratch.directory("tls"))
        directory.chmod(0o700)
        self.path = str(directory / "hub")
        listener = socket.create_server(self.path, family=socket.AF_UNIX)
        threading.Thread(target=asyncio.run, args=(self._serve(listener),), name="relay", daemon=True).start()

    async def _serve(self, listener: socket.socket) -> None:
        server = await asyncio.start_unix_server(self._wrap, sock=listener, limit=BLOCK_BYTES)
        await server.serve_forever()

    async def _wrap(self, from_grpc: asyncio.StreamReader, to_grpc: asyncio.StreamWriter) -> None:
        with contextlib.closing(to_grpc):
            try:
                from_hub, to_hub = await asyncio.open_connection(
                    sock=await asyncio.to_thread(self._connect),
                    ssl=self._context,
                    server_hostname=self._host,
                    ssl_handshake_timeout=HANDSHAKE_SECONDS,
                    limit=BLOCK_BYTES,
                )
            except OSError as error:  # gRPC only sees that the socket closes
                _log.warning("outer connection failed", address=self._host, error=str(error) or repr(error))
                return
            with contextlib.closing(to_hub):
                copies = [
                    asyncio.create_task(_copy(from_grpc, to_hub)),
                    asyncio.create_task(_copy(from_hub, to_grpc)),
                ]
                await asyncio.wait(copies, return_when=asyncio.FIRST_COMPLETED)
                for copy in copies:
                    copy.cancel()


async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        while block := await source.read(BLOCK_BYTES):
            target.write(block)
            await target.drain()
