"""Serves made-up datasets as Hugging Face does. As a proxy, it refuses every connection."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import http.server
import json
import re
import threading
from collections.abc import Iterator
from typing import Any

from tests.flower_examples import made_up

_COMMIT = "1" * 40
_files = functools.cache(made_up.files)


@contextlib.contextmanager
def running(real_hub: str) -> Iterator[str]:
    """Yield the value for HF_ENDPOINT. Questions about models go on to the real hub."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.wfile.write(self._headers())

        def do_HEAD(self) -> None:
            self._headers()

        def _headers(self) -> bytes:
            content, path = b"", self.path.partition("?")[0]
            if listing := re.fullmatch(r"/api/datasets/(.+)/revision/\w+", path):
                files = [{"rfilename": name, "size": len(data)} for name, data in _files(listing[1]).items()]
                content = json.dumps({"id": listing[1], "sha": _COMMIT, "siblings": files}).encode()
            elif file := re.fullmatch(r"/datasets/(.+)/resolve/\w+/(.+)", path):
                content = _files(file[1])[file[2]]
            is_of_model = path.startswith("/api/models/")
            self.send_response(200 if content else 307 if is_of_model else 404)
            if is_of_model:
                self.send_header("Location", real_hub + self.path)
            self.send_header("X-Repo-Commit", _COMMIT)
            self.send_header("ETag", f'"{hashlib.sha256(content).hexdigest()}"')
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            return content

        def log_message(self, *arguments: Any) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
