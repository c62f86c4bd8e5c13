"""HTTP servers that are not what a client expects: they send other content, too much, or too slowly."""

from __future__ import annotations

import contextlib
import itertools
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Body = Callable[[], Iterable[bytes]]


def endless() -> Iterable[bytes]:
    """One line without an end."""
    return itertools.repeat(b" " * 2**18)


def dripping() -> Iterable[bytes]:
    """Bytes that come often enough for any limit on a single read."""
    while not threading.Event().wait(0.01):
        yield b" "


@contextlib.contextmanager
def serve(
    body: bytes | Body,
    status: int = 200,
    headers: Mapping[str, str] | None = None,
    requests: list[str] | None = None,
    tls: ssl.SSLContext | None = None,
) -> Iterator[str]:
    """Yield the URL of a server that answers all requests alike. requests: gets the head of each."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if requests is not None:
                requests.append(f"{self.requestline}\n{self.headers}")
            with contextlib.suppress(OSError):  # the client has had enough
                self.rfile.read(int(self.headers.get("Content-Length") or 0))
                self.send_response(status)
                for name, value in (headers or {}).items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.writelines([body] if isinstance(body, bytes) else body())

        do_POST = do_PUT = do_HEAD = do_CONNECT = do_GET

        def log_message(self, *_: Any) -> None:
            """Write nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
        thread.start()
        try:
            yield f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()
