"""Answers the requests of the owner's page, with the library that `hanse approve` and `hanse audit` use.

GET /api/owner/edges                  the edge of the kubeconfig, and those of simulations
GET /api/owner/edge?key=K             what waits, runs and has left; budgets, rules and decisions
GET /api/owner/review?key=K&request=R what a training asks for; `file` and `app` have its code
GET /api/owner/code?key=K&digest=D    an app that the edge has; `file` and `app` also take a digest
GET /api/owner/report?key=K           the file of `hanse audit report`
POST /api/owner/ACTION?key=K          approve, reject, withdraw, stop, lift or verify

An approval names a request, which is a hash of its terms. So it is of the app that the page has shown.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import re
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any, Final

import pydantic
from aiohttp import web

from federation.api import sentences
from federation.apps import errors as app_errors
from federation.kube import errors
from hanse.common.session.errors import Error, Refused, explained
from hanse.common.session.reporter import Reporter
from hanse.common.session.session import Session
from hanse.edge import access, machine_access, machines, simulated_edges
from hanse.edge.reviews import app_reviews, approvals, stops
from hanse.results import edge_reports
from hanse.ui import code_lines, owner_audit, owner_views, run_directories

CLUSTER: Final = "cluster"
"""The key of the kubeconfig's edge."""

MOST_LISTED_RUNS: Final = 10

RECHECK_SECONDS: Final = 60.0
"""How long the page trusts that the edge has an app, or does not. Finding out means reading the app."""

_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}")

_Handler = Callable[[web.Request], Awaitable[web.Response]]
_NO_STORE: Final = {"Cache-Control": "no-store"}
_VERBS: Final = {"patch": "decide about trainings", "create": "stop trainings", "delete": "lift a stop"}


class _Action(pydantic.BaseModel, extra="forbid", strict=True):
    request: str = ""
    training: str = ""
    reason: str = ""
    days: int | None = pydantic.Field(default=None, ge=1, le=approvals.MAXIMUM_VALID_SECONDS // 86_400)


@dataclasses.dataclass
class _Opened:
    """Holds what the page knows of one edge.

    review: the last one, whose files the page asks for. identity: the viewer's name, once it is known.
    app: the last one that was opened by its digest, with that digest.
    stored_apps: by digest, whether the edge has an app, and until when that counts.
    """

    edge: access.Edge
    audit: owner_audit.Follower
    review: approvals.Review | None = None
    identity: str | None = None
    app: tuple[str, app_reviews.App] | None = None
    stored_apps: dict[str, tuple[bool, float]] = dataclasses.field(default_factory=dict)


def key_of(run_key: str, edge: str) -> str:
    return f"{edge}@{run_key}"


class Pages:
    """The edges that the user owns."""

    def __init__(self, runs: Sequence[run_directories.Runs]) -> None:
        self._runs = runs
        self._opened: dict[str, _Opened] = {}
        self._is_first = False
        self.knows_cluster = asyncio.Event()
        """Cleared while the command finds out whether the kubeconfig is that of an edge."""
        self.knows_cluster.set()

    def add_cluster(self, session: Session, namespace: str, *, is_first: bool) -> None:
        """Offer a cluster's edge on the page.

        session: a connected one. is_first: whether the browser begins with this edge.
        """
        self._open(CLUSTER, access.OnCluster(dataclasses.replace(session, reporter=Reporter()), namespace))
        self._is_first = is_first

    def add_machine(self, machine: machines.Machine) -> None:
        self._open(CLUSTER, machine_access.OnMachine(Session(), machine))
        self._is_first = True

    def routes(self) -> list[web.RouteDef]:
        readers = {
            "edges": self._edges,
            "edge": self._edge,
            "review": self._review,
            "code": self._code,
            "file": self._file,
            "app": self._app,
            "report": self._report,
        }
        return [
            *(web.get(f"/api/owner/{name}", self._explaining(reader)) for name, reader in readers.items()),
            web.post("/api/owner/{action}", self._explaining(self._act)),
        ]

    async def close(self) -> None:
        for opened in self._opened.values():
            await opened.audit.close()

    def _explaining(self, handler: _Handler) -> _Handler:
        async def answer(request: web.Request) -> web.Response:
            if request.query.get("key", CLUSTER) == CLUSTER:
                await self.knows_cluster.wait()
            try:
                with explained("the edge"):
                    return await handler(request)
            except Error as error:
                return _json({"error": owner_views.visible(sentences.sentence(str(error)))}, status=409)

        return answer

    def _open(self, key: str, edge: access.Edge) -> None:
        self._opened[key] = _Opened(edge, owner_audit.Follower(edge))

    def _find(self, request: web.Request) -> _Opened:
        key = request.query.get("key", "")
        name, _, run_key = key.partition("@")
        for runs in () if key in self._opened else self._runs:
            if (directory := runs.directory(run_key)) is not None:
                self._open(key, simulated_edges.Simulated(Session(), directory, name))
        if key not in self._opened:
            raise Refused("there is no such edge; start `hanse ui` with the kubeconfig of an edge")
        return self._opened[key]

    # -- reading ---------------------------------------------------------------------------------------

    async def _edges(self, _: web.Request) -> web.Response:
        entries = [(runs, entry) for runs in self._runs for entry in runs.all_trainings()]
        entries.sort(key=lambda pair: pair[1].record.training.created_at or "", reverse=True)
        simulations = [
            {
                "place": entry.place,
                "isLive": not entry.record.is_over,
                "edges": [{"key": key_of(entry.key, name), "name": name} for name in names],
            }
            for runs, entry in entries[:MOST_LISTED_RUNS]
            if (directory := runs.directory(entry.key)) and (names := edge_reports.names(directory))
        ]
        cluster = CLUSTER if CLUSTER in self._opened else None
        return _json({"cluster": cluster, "isFirst": self._is_first, "simulations": simulations})

    async def _edge(self, request: web.Request) -> web.Response:
        opened = self._find(request)
        edge = opened.edge
        with _needing(edge, "see this edge", "list edgepolicies and edgedatasets", "view"):
            policies, datasets = await edge.objects(access.POLICY), await edge.objects(access.DATASET)
        if opened.identity is None:
            opened.identity = await edge.user()
        notes, waiting, decided = [], [], []
        try:
            waiting, decided = approvals.waiting_in(policies), approvals.decided_in(policies)
        except Refused as error:  # the rest of the page helps to find the fault
            notes.append(sentences.sentence(str(error)))
        heads = [head for policy in policies if (head := (policy.get("status") or {}).get("audit"))]
        simulation = edge if isinstance(edge, simulated_edges.Simulated) else None
        audit = opened.audit.shown(heads or None)
        digests = [row["terms"].get("appDigest", "") for row in decided if "terms" in row]
        digests += [app["appDigest"] for app in audit.get("apps", ())]
        document = {
            "name": simulation.name if simulation else "",
            "simulation": simulation and {"isLive": simulation.is_live},
            "namespace": edge.namespace,
            "user": opened.identity,
            "connection": owner_views.connection(datasets),
            "notes": notes,
            "waiting": waiting,
            "decided": decided,
            "datasets": list(map(owner_views.dataset, datasets)),
            "policies": list(map(owner_views.policy, policies)),
            "audit": audit,
            "storedApps": [digest for digest in dict.fromkeys(digests) if await _has_app(opened, digest)],
        }
        return _json(owner_views.visible(document))

    async def _review(self, request: web.Request) -> web.Response:
        opened = self._find(request)
        opened.review = review = (await _reviews(opened.edge, request.query.get("request", "")))[0]
        document = await asyncio.to_thread(owner_views.review, review)
        if not await opened.edge.may("patch", review.policy):
            document["forbidden"] = sentences.sentence(_may_not(opened.edge, "patch"))
        return _json(owner_views.visible(document))

    async def _code(self, request: web.Request) -> web.Response:
        app = await _open_app(self._find(request), request.query.get("digest", ""))
        return _json(owner_views.visible(await asyncio.to_thread(owner_views.code, app)))

    async def _reviewed_app(self, request: web.Request) -> app_reviews.App:
        opened, request_id = self._find(request), request.query.get("request", "")
        if "digest" in request.query:
            return await _open_app(opened, request.query["digest"])
        review = opened.review
        if review is None or review.request.terms.id != request_id:
            opened.review = review = (await _reviews(opened.edge, request_id))[0]
        if review.app is None:
            raise Refused(review.gaps[0])
        return review.app

    async def _file(self, request: web.Request) -> web.Response:
        """A file is named by its number, because the page shows an unusual name with escapes."""
        files = (await self._reviewed_app(request)).files
        paths = {str(number): path for number, path in enumerate(files)}
        if (path := paths.get(request.query.get("number", ""))) is None:
            raise Refused("the app has no such file")
        return _json(await asyncio.to_thread(code_lines.of_file, path, files[path]))

    async def _app(self, request: web.Request) -> web.Response:
        return _attachment((await self._reviewed_app(request)).archive, "app.zip")

    async def _report(self, request: web.Request) -> web.Response:
        audit = self._find(request).audit
        await audit.read_now()
        if audit.reading is None:
            raise Refused("the audit log is empty or cannot be read; the edge's page says why")
        return _attachment((await asyncio.to_thread(audit.reading.html)).encode(), "audit-report.html")

    # -- deciding --------------------------------------------------------------------------------------

    async def _act(self, request: web.Request) -> web.Response:
        opened, name = self._find(request), request.match_info["action"]
        edge = opened.edge
        try:
            action = _Action.model_validate_json(await request.read())
        except (ValueError, web.HTTPRequestEntityTooLarge) as error:
            raise Refused("send a JSON object with request, training, reason or days (1 to 3650)") from error
        try:
            match name:
                case "approve":
                    seconds = action.days and action.days * 86_400
                    await approvals.approve(edge, await _reviews(edge, action.request), valid_seconds=seconds)
                case "reject":
                    await approvals.reject(edge, await _reviews(edge, action.request), action.reason)
                case "withdraw":
                    await approvals.withdraw(edge, action.training)
                case "stop":
                    await stops.stop(edge, action.training)
                case "lift":
                    await stops.lift(edge, action.training)
                case "verify":
                    await opened.audit.read_now()
                case _:
                    raise Refused("there is no such action")
        except errors.Forbidden as error:
            verb = {"stop": "create", "lift": "delete"}.get(name, "patch")
            if error.status == 403 and not await edge.may(verb):
                raise Refused(_may_not(edge, verb)) from error
            raise
        return _json({})


async def _reviews(edge: access.Edge, request_id: str) -> list[approvals.Review]:
    """Return the reviews of exactly this request. Raises: Refused if it no longer waits."""
    with _needing(edge, "see this edge", "list edgepolicies", "view"):
        for row in await approvals.waiting(edge):
            if request_id and row.get("request") == request_id:
                return await approvals.reviews(edge, row["training"], request_id)
    raise Refused("this request no longer waits; the training has changed or ended, or it was decided")


async def _has_app(opened: _Opened, digest: str) -> bool:
    is_stored, valid_until = opened.stored_apps.get(digest, (False, 0.0))
    if _DIGEST.fullmatch(digest) and time.monotonic() >= valid_until:
        try:
            is_stored = await opened.edge.app(digest) is not None
        except (errors.Forbidden, app_errors.AppError):
            is_stored = True  # its page says why it cannot be read
        opened.stored_apps[digest] = is_stored, time.monotonic() + RECHECK_SECONDS
    return is_stored


async def _open_app(opened: _Opened, digest: str) -> app_reviews.App:
    """Return the app with this digest. Raises: Refused."""
    if opened.app is None or opened.app[0] != digest:
        if not _DIGEST.fullmatch(digest):
            raise Refused("this link is incomplete; open the app from the page of your edge")
        with _needing(opened.edge, "read the code of apps", "get configmaps", "view"):
            app = await opened.edge.app(digest)
        if app is None:
            opened.stored_apps.pop(digest, None)
            raise Refused("the edge no longer has this app; ask the training's creator for a copy")
        opened.app = digest, app
    return opened.app[1]


def _may_not(edge: access.Edge, verb: str) -> str:
    return _missing(edge, _VERBS[verb], f"{verb} edgepolicies", "edit")


def _missing(edge: access.Edge, deed: str, permission: str, role: str) -> str:
    return (
        f"you may not {deed}; ask the cluster's administrator for the permission to {permission} in "
        f"namespace {edge.namespace}, which the role `{role}` has"
    )


@contextlib.contextmanager
def _needing(edge: access.Edge, deed: str, permission: str, role: str) -> Iterator[None]:
    try:
        yield
    except errors.Forbidden as error:
        if error.status != 403:
            raise
        raise Refused(_missing(edge, deed, permission, role)) from error


def _json(document: Any, status: int = 200) -> web.Response:
    return web.json_response(document, status=status, headers=_NO_STORE)


def _attachment(content: bytes, name: str) -> web.Response:
    disposition = {"Content-Disposition": f'attachment; filename="{name}"'}
    return web.Response(
        body=content, content_type="application/octet-stream", headers=_NO_STORE | disposition
    )
