"""A package index on this machine (PEP 503), which tells hashes and no sizes."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import hashlib
import http.server
import json
import os
import ssl
import threading
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.fakes import wheels


@dataclasses.dataclass
class Index:
    """cuts: how many of the next downloads end in the middle. login: `user:password`, if it asks for one.

    speaks_json: its pages have the form of PEP 691.
    moved_to: the address of another index, to which it redirects downloads.
    logins: the header Authorization of each request. pages: the packages whose page was asked for.
    """

    address: str = ""
    files: dict[str, bytes] = dataclasses.field(default_factory=dict)
    downloads: list[str] = dataclasses.field(default_factory=list)
    cuts: int = 0
    login: str = ""
    speaks_json: bool = False
    moved_to: str = ""
    logins: list[str | None] = dataclasses.field(default_factory=list)
    pages: set[str] = dataclasses.field(default_factory=set)

    def add(self, *arguments: Any, **options: Any) -> None:
        """Add a wheel: see `wheels.wheel`."""
        name, content = wheels.wheel(*arguments, **options)
        self.files[name] = content

    def add_source(self, *arguments: Any, **options: Any) -> None:
        """Add a source archive: see `wheels.source_archive`."""
        name, content = wheels.source_archive(*arguments, **options)
        self.files[name] = content

    def variables(self, cache: Path) -> dict[str, str]:
        """Return the variables with which Hanse and uv know only this index, and have empty caches."""
        return {
            "UV_DEFAULT_INDEX": f"http://{self.login}{'@' if self.login else ''}{self.address}/simple",
            "UV_INDEX": "",
            "UV_CACHE_DIR": str(cache / "uv"),
            "PIP_CONFIG_FILE": os.devnull,
            "PIP_FIND_LINKS": "",
            "SSL_CERT_DIR": "",  # uv would read each of its files in each call
            "NO_PROXY": "127.0.0.1",
            "XDG_CACHE_HOME": str(cache),
            "HANSE_AUTO_LOCK": "1",
        }


@contextlib.contextmanager
def running(tls: ssl.SSLContext | None = None) -> Iterator[Index]:
    index = Index()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            content = self._headers()
            if content and self.path.startswith("/files/"):
                index.downloads.append(self.path.removeprefix("/files/"))
                if index.cuts:
                    index.cuts -= 1
                    content = content[: len(content) // 2]
            self.wfile.write(content)

        def do_HEAD(self) -> None:
            self._headers()

        def _headers(self) -> bytes:
            _, kind, name, *_ = urllib.parse.urlsplit(self.path).path.split("/")  # as a proxy, it gets URLs
            if kind == "simple":
                index.pages.add(name)
            links = [
                f'<a href="/files/{file}#sha256={hashlib.sha256(content).hexdigest()}">{file}</a>'
                for file, content in index.files.items()
                if file.partition("-")[0] == name.replace("-", "_")
            ]
            content = index.files.get(name, b"") if kind == "files" else "\n".join(links).encode()
            status, form = 200 if content else 404, "text/html"
            if index.speaks_json and kind != "files":
                files = [
                    {"filename": file, "url": f"../../files/{file}", "hashes": {}} for file in index.files
                ]
                content, form = json.dumps({"files": files}).encode(), "application/vnd.pypi.simple.v1+json"
            password = f"Basic {base64.b64encode(index.login.encode()).decode()}"
            if index.login and self.headers["Authorization"] != password:
                status, content = 401, b""
            index.logins.append(self.headers["Authorization"])
            if status == 200 and kind == "files" and index.moved_to:
                status, content = 302, b""
            self.send_response(status)
            if status == 302:
                self.send_header("Location", f"http://{index.moved_to}{self.path}")
            self.send_header("Content-Type", form)
            self.send_header("Content-Length", str(len(content)))
            self.send_header("Cache-Control", "no-store")
            self.end_headers()
            return content

        def log_message(self, *arguments: Any) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        index.address = f"127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield index
        finally:
            server.shutdown()
