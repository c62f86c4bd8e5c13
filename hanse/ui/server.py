"""Serves the page on 127.0.0.1: its files, the data as JSON, and a stream that says what has changed.

GET /?token=TOKEN      gives the browser its cookie and its pass, once (see `guard`)
GET /static/NAME       the page's files
GET /api/NAME          data; needs the cookie, and the pass as ?pass=
POST /api/notes        changes name, note or tags of a simulation; also needs the page's origin
/api/owner/NAME        the owner's page; see `owner_pages`
GET /api/changes       server-sent events with version numbers. The page then asks for what it shows.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import re
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from aiohttp import web

from federation.models import stored_models
from federation.system import tasks
from hanse.common.display import app_files
from hanse.common.session.errors import SimulationError
from hanse.results import usage
from hanse.ui import (
    guard,
    owner_pages,
    round_table,
    run_directories,
    search,
    source,
    sweep_page,
    sweeps,
    trainings,
)

HOST: Final = "127.0.0.1"
STATIC: Final = Path(__file__).with_name("static")

CHANGES_SECONDS: Final = 0.2
"""The shortest time between two events of a stream."""

HEARTBEAT_SECONDS: Final = 15.0
"""An idle stream sends a comment this often, so that a proxy or a lost browser is noticed."""

MAXIMUM_LOG_LINES: Final = 500
MODEL_FILES: Final = (stored_models.MODEL, stored_models.CARD)

_NO_TRAINING: Final = (
    "There is no such training, because it was removed or the link is incomplete. Choose one from the list."
)

_HEADERS: Final = {
    "Content-Security-Policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
    ),
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}

_Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


class Server:
    """The page's server."""

    def __init__(self, sources: Sequence[source.Source], *, port: int = 0) -> None:
        """Store the sources. port: 0 for any that is free."""
        self._sources = list(sources)
        self._guard = guard.Guard()
        self._port = port
        self._ending = asyncio.Event()
        self._following: dict[source.Source, asyncio.Task[None]] = {}
        self.notes: list[str] = []
        """Sentences about sources that are missing."""
        app = web.Application(middlewares=[self._guarded])
        app.router.add_get("/", self._page)
        app.router.add_get("/static/{name:.+}", _static)
        app.router.add_get("/api/changes", self._changes)
        for name, handler in {
            "access": self._access,
            "trainings": self._trainings,
            "search": self._search,
            "training": self._training,
            "series": self._series,
            "outcomes": self._outcomes,
            "round": self._round,
            "classes": self._classes,
            "app-files": self._app_files,
            "log": self._log,
            "model": self._model,
            "compare": self._compare,
            "sweep": self._sweep,
            "results": self._results,
            "clusters": self._clusters,
            "services": self._services,
        }.items():
            app.router.add_get(f"/api/{name}", handler)
        app.router.add_get("/api/file", self._file)
        app.router.add_get("/api/app-file", self._app_file)
        app.router.add_post("/api/notes", self._notes)
        self.owner = owner_pages.Pages([runs for runs in sources if isinstance(runs, run_directories.Runs)])
        app.add_routes(self.owner.routes())
        app.on_shutdown.append(self._end_streams)
        self._runner = web.AppRunner(app, access_log=None, shutdown_timeout=1.0)

    async def start(self) -> None:
        """Follow the sources and listen. Raises: OSError if the port is taken."""
        await self._runner.setup()
        await web.TCPSite(self._runner, HOST, self._port).start()
        self._port = self._runner.addresses[0][1]
        for origin in self._sources:
            self._following[origin] = asyncio.create_task(origin.follow())

    def add(self, further: source.Source) -> None:
        """Follow another source, which was slow to reach."""
        self._sources.append(further)
        self._following[further] = asyncio.create_task(further.follow())

    async def stop(self) -> None:
        """End all streams, and stop following and listening."""
        for task in self._following.values():
            task.cancel()
        await asyncio.gather(*self._following.values(), return_exceptions=True)
        await self._runner.cleanup()
        await self.owner.close()

    def address(self, *keys: str) -> str:
        """Return an address that opens the page in one browser. keys: the trainings that it shows first."""
        quoted_keys = ",".join(quote(key, safe="") for key in keys)
        route = {0: "", 1: f"#/training/{quoted_keys}"}.get(len(keys), f"#/compare/{quoted_keys}")
        return f"http://{HOST}:{self._port}/?token={self._guard.new_token()}{route}"

    def address_of_edge(self, key: str) -> str:
        """Like `address`, for the owner's page of an edge."""
        return f"{self.address()}#/owner/{quote(key, safe='')}"

    async def _end_streams(self, _: web.Application) -> None:
        self._ending.set()

    # -- who may ask -----------------------------------------------------------------------------------

    @web.middleware
    async def _guarded(self, request: web.Request, handler: _Handler) -> web.StreamResponse:
        if why := guard.refusal(request.headers):
            return _refused(403, why)
        if request.method not in ("GET", "HEAD") and (why := guard.refusal_to_change(request.headers)):
            return _refused(403, why)
        if request.path.startswith("/api/") and not self._guard.accepts(
            request.cookies.get(self._cookie, ""), request.query.get("pass", "")
        ):
            return _refused(
                401, "this browser may not use the web UI yet; open the address that `hanse ui` prints, once"
            )
        try:
            answer = await handler(request)
        except source.Unavailable as error:
            return _refused(404, str(error))
        except (FileNotFoundError, PermissionError) as error:
            return _refused(404, f"{error.filename}: {error.strerror}")
        if not answer.prepared:
            for name, value in _HEADERS.items():
                answer.headers.setdefault(name, value)
        return answer

    @property
    def _cookie(self) -> str:
        """The name of the cookie. Browsers send the cookies of a host to all its ports."""
        return f"hanse-ui-{self._port}"

    async def _page(self, request: web.Request) -> web.StreamResponse:
        token = request.query.get("token")
        if token is None:
            return _file_response("page.html")
        answer = web.Response(status=303, headers={"Location": "/"})
        if cookie := self._guard.redeem(token):
            answer.set_cookie(self._cookie, cookie, httponly=True, samesite="Strict", path="/")
            answer.headers["Location"] = f"/?pass={self._guard.page_pass}"
        return answer

    # -- what has changed ------------------------------------------------------------------------------

    async def _changes(self, request: web.Request) -> web.StreamResponse:
        keys = request.query.getall("key", [])
        answer = web.StreamResponse(
            headers={**_HEADERS, "Content-Type": "text/event-stream", "Cache-Control": "no-store"}
        )
        await answer.prepare(request)
        sent_versions: dict[str, Any] = {}
        loop = asyncio.get_running_loop()
        sent_at = loop.time()
        with contextlib.suppress(ConnectionError):
            while not self._ending.is_set():
                now = await self._versions(keys)
                if now != sent_versions:
                    sent_versions, sent_at = now, loop.time()
                    await answer.write(f"data: {json.dumps(now)}\n\n".encode())
                elif loop.time() - sent_at > HEARTBEAT_SECONDS:
                    sent_at = loop.time()
                    await answer.write(b": still here\n\n")
                await tasks.at_most(CHANGES_SECONDS, self._ending.wait())
        return answer

    async def _versions(self, keys: Sequence[str]) -> dict[str, Any]:
        """Return values that change with anything, and with each of these trainings."""
        versions: dict[str, Any] = {}
        for key in keys:
            with contextlib.suppress(source.Unavailable):
                origin, training = self._find(key)
                versions[key] = [training.version, (await origin.table(key)).version]
        return {"all": [len(self.notes), *(origin.changes for origin in self._sources)], "shown": versions}

    # -- data ------------------------------------------------------------------------------------------

    def _find(self, key: str) -> tuple[source.Source, trainings.Entry]:
        """Return a training and its source. Raises: Unavailable."""
        for origin in self._sources:
            if (training := origin.training(key)) is not None:
                return origin, training
        raise source.Unavailable(_NO_TRAINING)

    def _find_remaining(self, request: web.Request) -> list[tuple[source.Source, trainings.Entry]]:
        """Return those trainings of a comparison that still exist. Raises: Unavailable if none does."""
        remaining = []
        for key in request.query.getall("key", []):
            with contextlib.suppress(source.Unavailable):
                remaining.append(self._find(key))
        if not remaining:
            raise source.Unavailable(_NO_TRAINING)
        return remaining

    def _list_entries(self) -> list[trainings.Entry]:
        return [entry for origin in self._sources for entry in origin.all_trainings()]

    async def _table(self, request: web.Request) -> tuple[trainings.Entry, round_table.RoundTable]:
        origin, training = self._find(request.query.get("key", ""))
        return training, await origin.table(training.key)

    async def _access(self, _: web.Request) -> web.Response:
        """A browser does not tell a script why a stream was refused, so the page asks here."""
        return _json({})

    async def _search(self, request: web.Request) -> web.Response:
        return _json(search.apply(request.query.get("text", ""), self._list_entries()))

    async def _trainings(self, _: web.Request) -> web.Response:
        entries = self._list_entries()
        summaries = [entry.row for entry in entries]
        notes = [*self.notes, *(note for origin in self._sources if (note := origin.note()))]
        return _json({"trainings": summaries, "sweeps": sweeps.rank_sweeps(entries), "notes": notes})

    async def _training(self, request: web.Request) -> web.Response:
        training, table = await self._table(request)
        names = table.names()
        curves = {"series": names, "mainSeries": trainings.main_series(training, names), "share": table.share}
        curves["directions"] = trainings.directions(training, names)
        extras = {"usage": usage.summarize(training.training, table.times)}
        document = trainings.detail(training, table.missed) | curves | extras
        if training.place and document["phase"] != "Completed" and training.record.is_over:
            document["resume"] = await asyncio.to_thread(
                run_directories.suggest_resume, training.record.files
            )
        return _json(document)

    async def _series(self, request: web.Request) -> web.Response:
        _, table = await self._table(request)
        return _json(table.series(request.query.get("name", ""), _number(request, "after")))

    async def _outcomes(self, request: web.Request) -> web.Response:
        _, table = await self._table(request)
        return _json(table.outcomes(_number(request, "after")))

    async def _round(self, request: web.Request) -> web.Response:
        _, table = await self._table(request)
        line = table.line(_number(request, "round"))
        if not line:
            raise source.Unavailable("there is no record of this round")
        return web.Response(text=line, content_type="application/json", headers={"Cache-Control": "no-store"})

    async def _log(self, request: web.Request) -> web.Response:
        origin, training = self._find(request.query.get("key", ""))
        process = request.query.get("process", "")
        return _json({"lines": await origin.log(training.key, process, MAXIMUM_LOG_LINES)})

    async def _model(self, request: web.Request) -> web.Response:
        """Fetch the model, so that the page can show an error before the browser downloads it."""
        origin, training = self._find(request.query.get("key", ""))
        path = await origin.file(training.key, MODEL_FILES[0])
        return _json({"bytes": path.stat().st_size})

    async def _file(self, request: web.Request) -> web.StreamResponse:
        origin, training = self._find(request.query.get("key", ""))
        name = request.query.get("name", "")
        if name not in MODEL_FILES:
            raise source.Unavailable(f"a model has the files {' and '.join(MODEL_FILES)}")
        path = await origin.file(training.key, name)
        return _download(path, f"{training.file_name}{Path(name).suffix}")

    async def _app_files(self, request: web.Request) -> web.Response:
        origin, training = self._find(request.query.get("key", ""))
        previews = await asyncio.to_thread(app_files.previews, await origin.results(training.key))
        return _json({"files": list(map(dataclasses.asdict, previews))})

    async def _app_file(self, request: web.Request) -> web.StreamResponse:
        origin, training = self._find(request.query.get("key", ""))
        paths = await asyncio.to_thread(app_files.paths, await origin.results(training.key))
        if (path := paths.get(request.query.get("name", ""))) is None:
            raise source.Unavailable("the app has saved no such file")
        return _download(path, path.name)

    async def _classes(self, request: web.Request) -> web.Response:
        training, table = await self._table(request)
        number = _number(request, "round") if "round" in request.query else training.kept_round
        return _json(table.classes(number, request.query.get("cluster", "")))

    async def _notes(self, request: web.Request) -> web.Response:
        origin, training = self._find(request.query.get("key", ""))
        try:
            fields = json.loads(await request.read())
        except (RecursionError, ValueError, web.HTTPRequestEntityTooLarge):
            fields = None
        if not isinstance(fields, dict) or fields.keys() - {"name", "note", "tags"}:
            return _refused(400, "send a JSON object with name, note or tags, of at most 1 MiB")
        try:
            await origin.annotate(training.key, fields)
        except SimulationError as error:
            return _refused(400, str(error))
        except OSError as error:
            return _refused(409, f"{training.place}: {error.strerror}")
        return _json({})

    async def _compare(self, request: web.Request) -> web.Response:
        compared = self._find_remaining(request)
        tables = [await origin.table(training.key) for origin, training in compared]
        metrics = round_table.all_metrics(tables, [training.kept_round for _, training in compared])
        names = [table.names() for table in tables]
        return _json(
            trainings.comparison([training for _, training in compared], names) | {"metrics": metrics}
        )

    async def _sweep(self, request: web.Request) -> web.Response:
        entries = self._list_entries()
        runs = [
            entry.keyed_record for entry in entries if request.query.get("tag") in entry.record.notes.tags
        ]
        if not runs:
            raise source.Unavailable(
                "there is no such sweep, or its runs were removed; choose one from the list"
            )
        return _json(await asyncio.to_thread(sweep_page.describe, runs))

    async def _results(self, request: web.Request) -> web.Response:
        compared = self._find_remaining(request)
        tables = [await origin.table(training.key) for origin, training in compared]
        kept_rounds = [training.kept_round for _, training in compared]
        partitions = [training.record.report.partition for _, training in compared]
        return _json(round_table.side_by_side(tables, kept_rounds, partitions, request.query.get("name", "")))

    async def _clusters(self, _: web.Request) -> web.Response:
        groups = [group for origin in self._sources for group in origin.groups()]
        return _json(
            {
                "groups": [
                    {
                        "title": group.title,
                        "note": group.note,
                        "isLive": group.is_live,
                        "clusters": group.clusters,
                    }
                    for group in groups
                ],
                "notes": self.notes,
            }
        )

    async def _services(self, _: web.Request) -> web.Response:
        listings = [origin.services() for origin in self._sources]
        notes = [*self.notes, *(listing.note for listing in listings if listing.note)]
        return _json({"services": [row for listing in listings for row in listing.rows], "notes": notes})


def _json(document: Any) -> web.Response:
    """Return JSON. Numbers that are not finite do not occur. Escapes let it hold names that are not UTF-8."""
    text = json.dumps(document, separators=(",", ":"), allow_nan=False)
    return web.Response(text=text, content_type="application/json", headers={"Cache-Control": "no-store"})


def _download(path: Path, name: str) -> web.FileResponse:
    """Return a file that a browser saves or shows in an <img>, and never runs as a page or a script."""
    safe_name = re.sub(r"[^A-Za-z0-9._-]", "-", name)
    headers = {
        "Content-Type": app_files.image_type(path) or "application/octet-stream",
        "Content-Disposition": f'attachment; filename="{safe_name}"',
        "Content-Security-Policy": "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:",
        "Cache-Control": "no-cache",
    }
    return web.FileResponse(path, headers=headers)


def _refused(status: int, why: str) -> web.Response:
    answer = _json({"error": why})
    answer.set_status(status)
    answer.headers.update(_HEADERS)
    return answer


def _number(request: web.Request, name: str) -> int:
    text = request.query.get(name, "0")
    return int(text) if text.isdecimal() and len(text) < 16 else 0


async def _static(request: web.Request) -> web.StreamResponse:
    return _file_response(request.match_info["name"])


_SERVED: Final = frozenset(
    path.relative_to(STATIC).as_posix() for path in STATIC.rglob("*") if path.is_file()
)


def _file_response(name: str) -> web.StreamResponse:
    if name not in _SERVED:
        raise source.Unavailable("there is no such file")
    return web.FileResponse(STATIC / name, headers={"Cache-Control": "no-cache"})
