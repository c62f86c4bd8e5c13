"""Forwards a port of this machine's loopback address to an address in a cluster's network namespace.

The lab's networks are isolated, while kubectl, tests and users are outside. A socket stays in the namespace
in which it was created. So one thread enters the cluster's namespace and creates sockets there, and
everything else happens in this process's own namespace.

Standard library only:  python -I -S forward.py NETNS HOST PORT LISTEN FILE
LISTEN 0 uses any free port. The port is written to FILE.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import ctypes
import os
import socket
import sys
from pathlib import Path

CLONE_NEWNET = 0x40000000
CHUNK_BYTES = 64 * 1024


def enter(namespace: str) -> None:
    """Move only this thread into the namespace."""
    descriptor = os.open(namespace, os.O_RDONLY)
    try:
        if ctypes.CDLL(None, use_errno=True).setns(descriptor, CLONE_NEWNET):
            number = ctypes.get_errno()
            raise OSError(number, os.strerror(number), namespace)
    finally:
        os.close(descriptor)


def make_socket(host: str) -> socket.socket:
    """Return a socket for an IP address, in this thread's namespace."""
    new_socket = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    new_socket.setblocking(False)
    return new_socket


def write_port(file: Path, port: int) -> None:
    """Write the port to the file atomically."""
    part = Path(f"{file}.part")
    part.write_text(str(port), encoding="utf-8")
    part.replace(file)


async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Copy data until the reader ends, then close the writer."""
    try:
        while chunk := await reader.read(CHUNK_BYTES):
            writer.write(chunk)
            await writer.drain()
        writer.write_eof()
    except OSError:
        writer.transport.abort()


async def main() -> None:
    """Listen, write the port to the file, and forward connections until killed."""
    namespace, host, port, listen, file = sys.argv[1:]
    loop = asyncio.get_running_loop()
    in_namespace = concurrent.futures.ThreadPoolExecutor(1, initializer=enter, initargs=(namespace,))

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        outgoing = None
        try:
            upstream = await loop.run_in_executor(in_namespace, make_socket, host)
            await loop.sock_connect(upstream, (host, int(port)))
            far_reader, outgoing = await asyncio.open_connection(sock=upstream)
            await asyncio.gather(pump(reader, outgoing), pump(far_reader, writer))
        except OSError:
            writer.transport.abort()  # for the client this looks like a refused connection
        finally:
            for end in (writer, outgoing):
                if end is not None:
                    end.close()

    server = await asyncio.start_server(serve, "127.0.0.1", int(listen))
    write_port(Path(file), server.sockets[0].getsockname()[1])
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
