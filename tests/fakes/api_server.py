"""A small API server on loopback that refuses what a test tells it to.

A real API server refuses only once something is wrong with it: a quota's race, a webhook that is down, a
token that is not known yet. This one keeps objects in memory, makes the pods of Jobs, removes what a removed
object owns, and answers chosen requests with a refusal. It checks no schema, no role and no field manager;
tests that need those use `tests/fakes/controlplane.py`.
"""

from __future__ import annotations

import asyncio
import collections
import dataclasses
import itertools
import json
import pathlib
from collections.abc import Mapping
from typing import Any, Self

from aiohttp import web

from coordinator.operator.kube import memory
from federation.kube import kinds
from tests.fakes import controlplane

Object = dict[str, Any]

MESSAGES: Mapping[int, tuple[str, str]] = {
    401: ("Unauthorized", "Unauthorized"),
    403: ("Forbidden", 'forbidden: User "hanse" cannot do that'),
    409: (
        "Conflict",
        'Operation cannot be fulfilled on resourcequotas "compute": the object has been modified',
    ),
    429: ("TooManyRequests", "too many requests, please try again later"),
    500: (
        "InternalError",
        'Internal error occurred: failed calling webhook "policy.example.org": no endpoints',
    ),
}
"""What an API server says with each status, as a reason and a message."""


@dataclasses.dataclass
class Refusal:
    """Requests that are refused: how, and how often still. `was_sent` is set once one was."""

    method: str
    plural: str
    status: int
    times: int
    was_sent: asyncio.Event = dataclasses.field(default_factory=asyncio.Event)


class ApiServer:
    """Serve within `async with`; `kubeconfig` leads there."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.kubeconfig = directory / "api-server.kubeconfig"
        self.served = {kind.plural: kind for kind in kinds.KNOWN.values()}
        self._request_counts: collections.Counter[str] = collections.Counter()
        self._request_arrived = asyncio.Event()
        self._objects: dict[str, Object] = {}
        self._refusals: list[Refusal] = []
        self._numbers = itertools.count(1)
        self._watches: set[asyncio.Queue[tuple[str, str, Object]]] = set()
        application = web.Application()
        application.router.add_route("*", "/{path:.*}", self._answer)
        self.logs: dict[str, str] = {}
        """What pods have written, by their names."""
        self.sent_logs: set[str] = set()
        """The pods whose logs were read."""
        self.metrics: dict[str, str] = {}
        """What pods answer to `GET /metrics`, by NAME:PORT."""
        self.history: list[tuple[int, tuple[str, str, Object]]] | None = None
        """If a test sets a list, a watch also gets the changes since its resourceVersion."""
        self.unknown_fields: set[str] = set()
        """Fields of a container that this version does not have yet; objects with them are refused."""
        self.only_namespace = ""
        """If set, the user has a role in this namespace alone, and all other requests are forbidden."""
        self._runner = web.AppRunner(application, shutdown_timeout=0.1)

    async def __aenter__(self) -> Self:
        await self._runner.setup()
        site = web.TCPSite(self._runner, "127.0.0.1", 0)
        await site.start()
        port = self._runner.addresses[0][1]
        controlplane.write_kubeconfig(self.kubeconfig, f"http://127.0.0.1:{port}", "hanse", "token")
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._runner.cleanup()

    def refuse(self, method: str, plural: str, status: int, times: int = 10**9) -> Refusal:
        """Refuse requests about a kind, `times` of them or until `stop`. method: `*` for all."""
        refusal = Refusal(method, plural, status, times)
        self._refusals.append(refusal)
        return refusal

    def stop(self, refusal: Refusal) -> None:
        """Refuse these no more."""
        refusal.times = 0

    async def until_asked(self, request: str, times: int) -> None:
        """Wait until a request (`GET jobs`, `WATCH pods`) was received `times` times."""
        async with asyncio.timeout(60):
            while self._request_counts[request] < times:
                self._request_arrived.clear()
                await self._request_arrived.wait()

    def names(self, plural: str) -> list[str]:
        return sorted(
            resource["metadata"]["name"]
            for path, resource in self._objects.items()
            if path.split("/")[-2] == plural
        )

    async def _answer(self, request: web.Request) -> web.StreamResponse:
        parts = request.path.strip("/").split("/")
        if parts == ["version"]:
            return web.json_response({"gitVersion": "v1.36.3", "major": "1", "minor": "36"})
        if parts == ["api"]:
            return web.json_response({"kind": "APIVersions", "versions": ["v1"]})
        if parts == ["apis"]:
            return self._groups()
        root, segments = parts[: 2 if parts[0] == "api" else 3], parts[2 if parts[0] == "api" else 3 :]
        if not segments:
            return self._discovery("/".join(root[1:]))
        if self.only_namespace and segments[:2] != ["namespaces", self.only_namespace]:
            return _refused(403, *MESSAGES[403])
        if segments[0] == "namespaces" and len(segments) > 2:
            segments = segments[2:]
        plural, name, subresource = (*segments, "", "")[:3]
        verb = "WATCH" if "watch" in request.query else request.method
        self._request_counts[f"{verb} {plural}"] += 1
        self._request_arrived.set()
        for refusal in self._refusals:
            if refusal.times and refusal.plural == plural and refusal.method in ("*", request.method, verb):
                refusal.times -= 1
                refusal.was_sent.set()
                return _refused(refusal.status, *MESSAGES[refusal.status])
        kind = self.served.get(plural)
        if kind is None:
            return _refused(404, "NotFound", "the server could not find the requested resource")
        path = request.path.removesuffix(f"/{subresource}" if subresource else "")
        if verb == "WATCH":
            return await self._watch(request, plural)
        if request.method == "GET" and not name:
            return web.json_response(
                {"metadata": {"resourceVersion": self._version()}, "items": self._list(request)}
            )
        if subresource == "log" and name in self.logs:
            self.sent_logs.add(name)
            return web.Response(text=self.logs[name])
        if subresource == "proxy" and name in self.metrics:
            return web.Response(text=self.metrics[name])
        body = await request.json() if request.can_read_body else {}
        return self._change(request, kind, path, name, subresource, body)

    def _groups(self) -> web.Response:
        versions = {kind.group: kind.version for kind in self.served.values() if kind.group}
        groups = [
            {"name": group, "versions": [{"version": version}], "preferredVersion": {"version": version}}
            for group, version in versions.items()
        ]
        return web.json_response({"kind": "APIGroupList", "groups": groups})

    def _discovery(self, api_version: str) -> web.Response:
        served = [kind for kind in self.served.values() if kind.api_version == api_version]
        if not served:
            return _refused(404, "NotFound", "the server could not find the requested resource")
        resources = [
            {
                "name": kind.plural, "singularName": kind.kind.lower(), "namespaced": kind.namespaced,
                "kind": kind.kind, "verbs": ["get", "list", "watch", "patch", "create", "delete"],
            }
            for kind in served
        ]  # fmt: skip
        return web.json_response(
            {"kind": "APIResourceList", "groupVersion": api_version, "resources": resources}
        )

    def _list(self, request: web.Request) -> list[Object]:
        plural = request.path.rpartition("/")[2]
        root = request.path.removesuffix(plural)
        return [
            resource
            for path, resource in sorted(self._objects.items())
            if path.startswith(root) and path.split("/")[-2] == plural and _selected(resource, request)
        ]

    async def _watch(self, request: web.Request, plural: str) -> web.StreamResponse:
        queue: asyncio.Queue[tuple[str, str, Object]] = asyncio.Queue()
        self._watches.add(queue)
        for version, change in self.history or ():
            if version > int(request.query.get("resourceVersion") or version):
                queue.put_nowait(change)
        response = web.StreamResponse()
        try:
            await response.prepare(request)
            while True:
                changed, type_, obj = await queue.get()
                if changed == plural and _selected(obj, request):
                    await response.write(json.dumps({"type": type_, "object": obj}).encode() + b"\n")
        finally:
            self._watches.discard(queue)

    def _change(
        self, request: web.Request, kind: kinds.Kind, path: str, name: str, subresource: str, body: Any
    ) -> web.Response:
        if request.method == "POST":
            if subresource == "binding":
                self._objects[path]["spec"]["nodeName"] = body["target"]["name"]
                return web.json_response(body, status=201)
            if kind.kind == "SelfSubjectReview":
                return web.json_response(body | {"status": {"userInfo": {"username": "tester"}}}, status=201)
            if kind.kind == "Job":
                (container,) = body["spec"]["template"]["spec"]["containers"]
                for field in sorted(self.unknown_fields & container.keys()):
                    message = (
                        f'strict decoding error: unknown field "spec.template.spec.containers[0].{field}"'
                    )
                    return _refused(400, "BadRequest", f'Job in version "v1" cannot be handled: {message}')
            metadata = body.setdefault("metadata", {})
            metadata.setdefault("name", f"{metadata.get('generateName', '')}{next(self._numbers)}")
            path = f"{path}/{metadata['name']}"
            if path in self._objects:
                return _refused(409, "AlreadyExists", f'{kind.plural} "{metadata["name"]}" already exists')
            return web.json_response(self._store("ADDED", kind, path, body), status=201)
        existing = self._objects.get(path)
        apply = request.content_type == "application/apply-patch+yaml"
        if existing is None and not apply:
            return _refused(404, "NotFound", f'{kind.plural} "{name}" not found')
        if request.method == "GET":
            return web.json_response(existing)
        if request.method == "DELETE":
            assert existing is not None
            self._remove(path)
            return web.json_response(existing)
        if isinstance(body, list):
            if existing and any(step["path"] == "/status" and step["op"] != "test" for step in body):
                existing = existing | {"status": {}}
            body = {
                operation["path"].split("/")[1]: operation["value"]
                for operation in body
                if operation["op"] != "test"
            }
        merged = body if request.method == "PUT" else memory.merge_patch(existing or {}, body)
        if "dryRun" in request.query:
            return web.json_response(merged)
        return web.json_response(self._store("ADDED" if existing is None else "MODIFIED", kind, path, merged))

    def _store(self, type_: str, kind: kinds.Kind, path: str, body: Object) -> Object:
        body = _copy(body) | {"apiVersion": kind.api_version, "kind": kind.kind}
        metadata = body.setdefault("metadata", {})
        metadata.setdefault("uid", f"uid-{next(self._numbers)}")
        metadata.setdefault("creationTimestamp", "2026-03-01T12:00:00Z")
        metadata["resourceVersion"] = self._version()
        self._objects[path] = body
        self._notify_watches(kind.plural, type_, body)
        if kind.kind == "Job" and not body["spec"].get("suspend"):
            self._make_pod(path, body)
        return body

    def _make_pod(self, path: str, job: Object) -> None:
        """Do what the Job controller does: one pod, owned by the Job."""
        name = f"{job['metadata']['name']}-pod"
        namespace = path.split("/")[-3]
        pod_path = f"/api/v1/namespaces/{namespace}/pods/{name}"
        if pod_path not in self._objects:
            template = _copy(job["spec"]["template"])
            owner = {"kind": "Job", "name": job["metadata"]["name"], "uid": job["metadata"]["uid"]}
            template["metadata"] |= {"name": name, "namespace": namespace, "ownerReferences": [owner]}
            self._store("ADDED", kinds.KNOWN["Pod"], pod_path, template)

    def _remove(self, path: str) -> None:
        removed = self._objects.pop(path)
        self._notify_watches(path.split("/")[-2], "DELETED", removed)
        for dependent_path, dependent in list(self._objects.items()):
            owners = dependent["metadata"].get("ownerReferences") or ()
            if any(owner["uid"] == removed["metadata"]["uid"] for owner in owners):
                self._remove(dependent_path)

    def _notify_watches(self, plural: str, type_: str, obj: Object) -> None:
        event = (plural, type_, _copy(obj))  # its readers do not change it
        if self.history is not None:
            self.history.append((int(self._version()), event))
        for queue in self._watches:
            queue.put_nowait(event)

    def _version(self) -> str:
        return str(next(self._numbers))


def _copy(obj: Object) -> Object:
    return json.loads(json.dumps(obj))


def _refused(status: int, reason: str, message: str) -> web.Response:
    details = {"name": "compute", "kind": "resourcequotas"} if "resourcequotas" in message else {}
    answer = {
        "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": status, "reason": reason,
        "message": message, "details": details,
    }  # fmt: skip
    return web.json_response(answer, status=status)


def _selected(obj: Object, request: web.Request) -> bool:
    return memory.matches(request.query.get("labelSelector", ""), obj["metadata"].get("labels") or {})
