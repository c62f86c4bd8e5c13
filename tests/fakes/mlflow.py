"""An MLflow server for tests: the part of its HTTP interface that Hanse uses, with its limits and errors.

tests/process/monitoring/test_mlflow.py runs the same export against a real server.
"""

from __future__ import annotations

import base64
import contextlib
import datetime as dt
import itertools
import json
import re
import threading
import urllib.parse
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import yaml

from coordinator.models.runs import Record
from coordinator.models.training_view import Training

_NAME = re.compile(r"[A-Za-z0-9_\-. :/]{1,250}")


class Refused(Exception):
    """An answer with an error code."""

    def __init__(self, code: str, status: int = 400) -> None:
        super().__init__(code)
        self.code, self.status = code, status


class Server:
    """What one has stored. `answers` is False while it is down: then it closes each connection."""

    def __init__(self, password: str = "") -> None:
        self.password = password
        self.answers = True
        self.url = ""
        self.requests: list[str] = []
        self.experiments: dict[str, str] = {}
        self.runs: dict[str, dict[str, Any]] = {}
        self.files: dict[str, bytes] = {}
        self.models: dict[str, list[dict[str, str]]] = {}
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()

    def points(self, run: str, metric: str) -> list[tuple[int, Any]]:
        """A metric's values as (step, value), in the order of their steps."""
        return sorted((step, value) for name, step, _, value in self.runs[run]["points"] if name == metric)

    def handle(self, method: str, path: str, query: dict[str, str], body: bytes) -> dict[str, Any]:
        """Answer a request. Raises: Refused."""
        with self._lock:
            self.requests.append(path.rpartition("/api/2.0/")[2])
            if "/mlflow-artifacts/artifacts/" in path:
                self.files[urllib.parse.unquote(path.partition("/artifacts/")[2])] = body
                return {}
            name = path.partition("/api/2.0/mlflow/")[2]
            if not name:  # as an older server, it does not describe its features
                raise Refused("ENDPOINT_NOT_FOUND", 404)
            answer: Callable[..., dict[str, Any]] = getattr(self, f"_{re.sub('[/-]', '_', name)}")
            return answer(**(query if method == "GET" else json.loads(body)))

    def _experiments_get_by_name(self, experiment_name: str) -> dict[str, Any]:
        if experiment_name not in self.experiments:
            raise Refused("RESOURCE_DOES_NOT_EXIST", 404)
        return {
            "experiment": {"experiment_id": self.experiments[experiment_name], "lifecycle_stage": "active"}
        }

    def _experiments_create(self, name: str) -> dict[str, Any]:
        if name in self.experiments:
            raise Refused("RESOURCE_ALREADY_EXISTS")
        self.experiments[name] = str(next(self._numbers))
        return {"experiment_id": self.experiments[name]}

    def _runs_create(
        self, experiment_id: str, run_name: str, start_time: int, tags: list[dict[str, str]], user_id: str
    ) -> dict[str, Any]:
        assert experiment_id in self.experiments.values() and start_time > 0 and user_id == "unknown"
        run = f"run{next(self._numbers)}"
        self.runs[run] = {
            "name": run_name,
            "experiment": experiment_id,
            "tags": {},
            "parameters": {},
            "points": set(),
            "status": "RUNNING",
        }
        self._runs_log_batch(run, tags=tags)
        return {"run": self._run(run)}

    def _runs_search(self, experiment_ids: list[str], filter: str, **_: Any) -> dict[str, Any]:
        match = re.fullmatch(r"tags\.`([^`]+)` = '([^']*)'", filter)
        assert match, filter
        matching = [
            self._run(name)
            for name, run in self.runs.items()
            if run["experiment"] in experiment_ids and run["tags"].get(match[1]) == match[2]
        ]
        return {"runs": matching} if matching else {}

    def _runs_log_batch(
        self,
        run_id: str,
        metrics: list[dict[str, Any]] | None = None,
        params: list[dict[str, str]] | None = None,
        tags: list[dict[str, str]] | None = None,
    ) -> dict[str, Any]:
        run = self.runs[run_id]
        names = [entry["key"] for entry in (*(metrics or ()), *(params or ()), *(tags or ()))]
        if (
            len(names) > 1000
            or max(len(params or ()), len(tags or ())) > 100
            or not all(map(_NAME.fullmatch, names))
        ):
            raise Refused("INVALID_PARAMETER_VALUE")
        for entry in params or ():
            if run["parameters"].setdefault(entry["key"], entry["value"]) != entry["value"]:
                raise Refused("INVALID_PARAMETER_VALUE")
        for entry in metrics or ():
            run["points"].add((entry["key"], entry["step"], entry["timestamp"], entry["value"]))
        run["tags"] |= {tag["key"]: tag["value"] for tag in tags or ()}
        return {}

    def _runs_update(self, run_id: str, run_uuid: str, status: str, end_time: int) -> dict[str, Any]:
        self.runs[run_id] |= {"status": status, "ended": end_time}
        return {"run_info": self._run(run_uuid)["info"]}

    def _registered_models_create(self, name: str) -> dict[str, Any]:
        if name in self.models:
            raise Refused("RESOURCE_ALREADY_EXISTS")
        self.models[name] = []
        return {}

    def _model_versions_search(self, filter: str, max_results: str) -> dict[str, Any]:
        match = re.fullmatch(r"name='([^']+)' and run_id='([^']+)'( AND tag\..*prompt.*)?", filter)
        assert match, filter
        return {
            "model_versions": [version for version in self.models[match[1]] if version["run_id"] == match[2]]
        }

    def _model_versions_create(self, name: str, **about: str) -> dict[str, Any]:
        self.models[name].append({"version": str(len(self.models[name]) + 1), **about})
        return {"model_version": self.models[name][-1]}

    def _run(self, name: str) -> dict[str, Any]:
        run = self.runs[name]
        experiment = run["experiment"]
        artifacts = f"mlflow-artifacts:/{experiment}/{name}/artifacts"
        pairs = {
            key: [{"key": entry_key, "value": value} for entry_key, value in run[field].items()]
            for key, field in (("tags", "tags"), ("params", "parameters"))
        }
        info = {
            "run_id": name,
            "experiment_id": experiment,
            "artifact_uri": artifacts,
            "lifecycle_stage": "active",
        }
        return {"info": info, "data": {key: value for key, value in pairs.items() if value}}


@contextlib.contextmanager
def serve(password: str = "") -> Iterator[Server]:
    """Run one on a free port. password: that of the user `hanse`; without one, all may do everything."""
    stored = Server(password)

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True  # otherwise each body waits 40 ms for the ACK of its headers

        def do_GET(self) -> None:
            length = int(self.headers.get("Content-Length") or 0)
            body = self._chunks() if self.headers.get("Transfer-Encoding") else self.rfile.read(length)
            if not stored.answers:
                self.close_connection = True
                return
            parts = urllib.parse.urlsplit(self.path)
            expected = base64.b64encode(f"hanse:{stored.password}".encode()).decode()
            if stored.password and self.headers.get("Authorization") != f"Basic {expected}":
                self._answer(401, b"You are not authenticated.")
                return
            try:
                answer = stored.handle(
                    self.command, parts.path, dict(urllib.parse.parse_qsl(parts.query)), body
                )
            except Refused as error:
                text = json.dumps({"error_code": error.code, "message": f"it says {error.code}"})
                self._answer(error.status, text.encode())
            else:
                self._answer(200, json.dumps(answer).encode())

        do_POST = do_PUT = do_GET

        def _chunks(self) -> bytes:
            content = b""
            while size := int(self.rfile.readline(), 16):
                content += self.rfile.read(size)
                self.rfile.readline()
            self.rfile.readline()
            return content

        def _answer(self, status: int, content: bytes) -> None:
            self.send_response(status)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def log_message(self, *_: Any) -> None:
            """Write nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        stored.url = f"http://127.0.0.1:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True)
        thread.start()
        try:
            yield stored
        finally:
            server.shutdown()
            thread.join()


def record(uid: str, name: str, phase: str, started: float, ended: float | None = None, message: str = ""):
    """The record of a training (NAMESPACE/NAME) on the dataset heart-disease. Times are Unix seconds."""
    namespace, _, own_name = name.partition("/")
    times = {"startedAt": started, "completedAt": ended}
    status = {field: dt.datetime.fromtimestamp(at, dt.UTC).isoformat() for field, at in times.items() if at}
    status |= {"phase": phase, "conditions": [{"type": phase, "status": "True", "message": message}]}
    metadata = {"uid": uid, "namespace": namespace, "name": own_name}
    return Record(Training({"metadata": metadata, "spec": {"dataset": "heart-disease"}, "status": status}))


def download_model(files: dict[str, bytes], folder: Path) -> dict[str, str]:
    """Write the model's files. Return its flavor `python_function`."""
    for name, content in files.items():
        file = folder / name.partition("/model/")[2]
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)
    return yaml.safe_load((folder / "MLmodel").read_text())["flavors"]["python_function"]
