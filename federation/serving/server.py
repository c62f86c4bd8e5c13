"""Serves one model over HTTP, as the Open Inference Protocol V2 says.

    GET  /v2                       /v2/health/live   /v2/health/ready
    GET  /v2/models/NAME           /v2/models/NAME/ready
    POST /v2/models/NAME/infer
    GET  /metrics

`/versions/VERSION` may follow NAME. Errors are JSON with the key `error`.

The event loop only reads and writes. Requests are parsed and answered one at a time in a thread beside it, so
that predictors need not support concurrent calls and probes are answered meanwhile.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import ipaddress
import itertools
import json
import os
import pathlib
import shlex
import socket
import tempfile
import time
import traceback
import urllib.parse
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from typing import Any, TypeVar

from aiohttp import hdrs, web

from federation.models import personal_state, stored_models
from federation.serving import (
    client_certificates,
    file_requests,
    form,
    input_drift,
    prediction_thread,
    predictors,
    protocol,
    request_limits,
    request_metrics,
    steps,
    stopping,
    transfers,
)
from federation.serving.protocol import RequestRefused
from federation.serving.request_limits import Limits
from federation.system import durable, scratch, tasks
from federation.system import version as release
from federation.telemetry import logs, metrics
from federation.wire.network import addresses

PROBES = frozenset({"/v2/health/live", "/v2/health/ready"})

REQUESTS_PER_CONNECTION = 101
"""After this many answers, the server closes the connection of the last one. So clients that keep their
connections reach replicas that were started later. A prime number, because clients may take turns.
"""

_LAST_ANSWER_SECONDS = 10.0
"""How long a stopping server waits for a client to read an answer that is ready."""

_Answer = TypeVar("_Answer")

_log = logs.get_logger(__name__)


@dataclasses.dataclass(frozen=True)
class LoadedModel:
    """A model in service. sha256: of its arrays, in hexadecimal. card: as it is stored."""

    name: str
    version: str
    sha256: str
    predictor: predictors.Predictor
    card: Mapping[str, Any] = dataclasses.field(default_factory=dict)

    @property
    def path(self) -> str:
        return f"/v2/models/{self.name}"


def load(
    stored: stored_models.StoredModel,
    app: pathlib.Path | None,
    *,
    name: str = "",
    version: str = "",
    predictor: str = "",
    state: personal_state.Records | None = None,
) -> LoadedModel:
    """Build the predictor of a stored model.

    app: the app's directory; None if it is installed where this runs.
    name, version: what clients call the model (default: its training's name, and its round).
    predictor: the app's function, `module:function` (default: what the app's pyproject.toml names).
    state: an edge's own; None to serve the shared model.

    Raises: predictors.NoPredictor, federation.apps.errors.AppError, OSError.
    """
    card = stored.card
    return LoadedModel(
        name or str(card.get("training", "")).rpartition("/")[2] or "model",
        version or str(card.get("round", 1)),
        str(card["sha256"]),
        predictors.load(app, stored, predictor, state),
        card,
    )


class ModelServer:
    """Answers requests for one model."""

    def __init__(
        self,
        model: LoadedModel,
        limits: Limits | None = None,
        chain: steps.Chain | None = None,
        *,
        has_form: bool = False,
        on_failure: Callable[[Exception], None] | None = None,
    ) -> None:
        """Prepare the server. `start` makes it listen.

        chain: the steps before and after the model; None for none.
        has_form: `GET /` is a page with which people try the model.
        on_failure: gets each exception of the predictor, instead of the log, which omits its text.

        Raises: predictors.NoPredictor.
        """
        self._on_failure = on_failure or _log_failure
        self._chain = chain or steps.Chain()
        if model.predictor.has_files and self._chain.has_steps:
            raise predictors.NoPredictor(
                "steps cannot pass on the files that this model's predictor takes or returns; remove "
                "spec.steps, and do their work in the predictor"
            )
        self._model = model
        self._resources = contextlib.ExitStack()
        self._uploads: pathlib.Path | None = None
        self._is_idle = asyncio.Event()
        self._is_idle.set()
        self._limits = limits or request_limits.choose(model.predictor)
        self._metrics = request_metrics.RequestMetrics(model.name, model.version, model.sha256)
        self._drift = input_drift.InputDrift(model.predictor.usual)
        self._thread = prediction_thread.PredictionThread()
        self._in_progress = 0
        self._metrics.in_progress.set_function(lambda: self._in_progress)
        self._bytes_in_progress = 0
        self._answers = 0
        self._is_stopping = False
        self._tls: client_certificates.ServerTls | None = None
        self._local_hosts: frozenset[str] = frozenset()
        """The only names that requests may use while the server listens on loopback; otherwise empty."""
        served = web.Application(middlewares=[self._finish])
        served.add_routes(
            [
                web.get("/v2", self._server),
                web.get("/v2/health/live", self._live),
                web.get("/v2/health/ready", self._ready),
                web.get("/metrics", self._read_metrics),
            ]
        )
        for path in ("/v2/models/{name}", "/v2/models/{name}/versions/{version}"):
            served.add_routes(
                [
                    web.get(path, self._metadata),
                    web.get(f"{path}/ready", self._model_ready),
                    web.post(f"{path}/infer", self._infer, expect_handler=transfers.defer_continue),
                ]
            )
        if has_form:
            served.add_routes(form.routes(model.name, model.version, model.predictor, self._limits))
        self._runner = web.AppRunner(
            served,
            access_log=None,
            shutdown_timeout=_LAST_ANSWER_SECONDS,
            handle_signals=False,
        )

    async def start(self, host: str, port: int, tls: client_certificates.ServerTls | None = None) -> str:
        """Start to listen, and return host:port. Port 0 uses any free port.

        tls: None for HTTP without TLS.

        Raises: OSError.
        """
        self._tls = tls
        context = None if tls is None else tls.listening_context
        self._chain.open()
        if self._model.predictor.has_files and self._uploads is None:
            self._uploads = self._resources.enter_context(scratch.directory("uploads"))
        await self._runner.setup()
        if host in addresses.EVERYWHERE and socket.has_dualstack_ipv6():
            both = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True)
            await web.SockSite(self._runner, both, ssl_context=context).start()
        else:
            await web.TCPSite(self._runner, host, port, ssl_context=context, reuse_address=True).start()
        bound = {address[0] for address in self._runner.addresses}
        if all(ipaddress.ip_address(address).is_loopback for address in bound):
            self._local_hosts = frozenset({host.lower(), "localhost", "127.0.0.1", *bound})
        return addresses.join(host, self._runner.addresses[0][1])

    def close_connections(self) -> None:
        """Close each connection with its next answer, from now on.

        A cluster removes a stopping pod from its Services at the same time as it sends SIGTERM, so requests
        still arrive for a moment.
        """
        self._is_stopping = True

    @property
    def is_predicting(self) -> bool:
        """If this still holds after `stop`, Python would wait for the predictor instead of exiting."""
        return self._thread.is_busy

    def abandon_predictions(self) -> None:
        """Refuse the requests that wait for the predictor, so that `stop` does not wait for it either."""
        self._thread.abandon()

    async def stop(self, wait_seconds: float = stopping.LONGEST_PREDICTION_SECONDS) -> None:
        """Stop listening, and wait for requests in progress, unless the predictor hangs."""
        self._is_stopping = True
        for site in self._runner.sites:
            await site.stop()
        # aiohttp's own shutdown would no longer read the bodies that are still arriving.
        if not self._thread.is_hung:
            await tasks.at_most(wait_seconds, self._is_idle.wait())
        self._thread.abandon()
        await self._runner.cleanup()
        self._resources.close()
        await self._chain.close()
        self._thread.close()

    # ---- about the server and the model ------------------------------------------------------------------

    async def _server(self, _: web.Request) -> web.Response:
        about = {"name": "hanse", "version": release.version(), "extensions": ["binary_tensor_data"]}
        return web.json_response(about)

    async def _live(self, _: web.Request) -> web.Response:
        self._thread.check()
        return web.json_response({"live": True})

    async def _ready(self, _: web.Request) -> web.Response:
        self._thread.check()
        if missing := await self._chain.missing():
            raise RequestRefused(503, f"the step {missing} does not answer yet")
        return web.json_response({"ready": True})

    async def _model_ready(self, request: web.Request) -> web.Response:
        self._check_name(request)
        self._thread.check()
        return web.json_response({"name": self._model.name, "ready": True})

    async def _metadata(self, request: web.Request) -> web.Response:
        self._check_name(request)
        predictor, before, after = self._model.predictor, self._chain.before, self._chain.after
        inputs = None if before is None else await before.tensors("inputs")
        outputs = None if after is None else await after.tensors("outputs")
        return web.json_response(
            {
                "name": self._model.name,
                "versions": [self._model.version],
                "platform": "hanse",
                "inputs": [tensor.metadata() for tensor in predictor.inputs] if inputs is None else inputs,
                "outputs": [tensor.metadata() for tensor in predictor.outputs]
                if outputs is None
                else outputs,
            }
        )

    async def _read_metrics(self, _: web.Request) -> web.Response:
        return web.Response(body=self._metrics.text(), headers={"Content-Type": metrics.CONTENT_TYPE})

    def _check_name(self, request: web.Request) -> None:
        """Check the model's name and version in a request's path.

        Raises: RequestRefused for another model or version.
        """
        model, version = self._model, request.match_info.get("version", self._model.version)
        if request.match_info["name"] != model.name:
            raise RequestRefused(
                404, f"there is no model {request.match_info['name'][:100]} here, only {model.name}"
            )
        if version != model.version:
            raise RequestRefused(
                404, f"version {version[:100]} of {model.name} is not served, only {model.version}"
            )

    # ---- predictions -------------------------------------------------------------------------------------

    async def _infer(self, request: web.Request) -> web.StreamResponse:
        began = time.perf_counter()
        status = 500
        try:
            self._check_name(request)
            self._thread.check()
            with self._admitted(request) as reserve:
                infer = self._infer_file if self._uploads else self._infer_tensors
                response = await infer(request, reserve)
            status = 200
        except RequestRefused as error:
            status = error.status
            raise
        finally:
            self._metrics.answered(status, time.perf_counter() - began)
        return response

    async def _infer_tensors(
        self, request: web.Request, reserve: Callable[[int], None]
    ) -> web.StreamResponse:
        chunks: list[bytes] = []
        await transfers.receive(request, chunks.append, reserve, self._limits)
        request_body = protocol.Body(b"".join(chunks), _json_length(request))
        chunks.clear()
        return _to_response(await self._through_all_steps(request_body))

    async def _infer_file(self, request: web.Request, reserve: Callable[[int], None]) -> web.StreamResponse:
        """Store the body in a directory that lasts until the answer is sent."""
        model, json_length = self._model, _json_length(request)

        def answer(upload: file_requests.Upload) -> protocol.Body | file_requests.Download:
            if request.transport is None:  # a prediction may take minutes
                raise RequestRefused(400, "the client has closed its connection")
            return file_requests.answer(model.predictor, model.name, model.version, upload)

        with contextlib.ExitStack() as stack:
            try:
                place = stack.enter_context(tempfile.TemporaryDirectory(dir=self._uploads))
                body = pathlib.Path(place, "body")
                with body.open("wb") as file:  # noqa: ASYNC230  (a thread would cost more than the write)
                    await transfers.receive(request, file.write, reserve, self._limits)
            except OSError as error:
                status = 507 if durable.is_full(error) else 500
                raise RequestRefused(status, f"the server cannot store the file: {error.strerror}") from error
            upload = file_requests.Upload(
                body,
                dict(request.query),
                json_length,
                request.headers.get(hdrs.CONTENT_TYPE, ""),
                request.headers.get(hdrs.ACCEPT, ""),
            )
            answered = await self._run_in_turn(functools.partial(answer, upload))
            if isinstance(answered, protocol.Body):
                return _to_response(answered)
            return await transfers.send(request, answered, self._limits, closes=self._is_stopping)

    async def _through_all_steps(self, request_body: protocol.Body) -> protocol.Body:
        """Prepare a request, ask the model, and finish its answer. Raises: RequestRefused."""
        model = self._model
        try:
            work = functools.partial(self._answer, await self._chain.prepared(request_body))
            answer = await self._run_in_turn(work)
            return await self._chain.refined(request_body, answer, model.name, model.version)
        except protocol.InvalidRequest as error:
            raise RequestRefused(400, str(error)) from error

    @contextlib.contextmanager
    def _admitted(self, request: web.Request) -> Iterator[Callable[[int], None]]:
        """Count a request while it is in progress. Raises: RequestRefused if there is too much to do.

        Yields:
            A function that takes the size of the body so far, and may raise too. A streamed or compressed
            body does not declare its size.
        """
        limits, reserved_bytes = self._limits, 0
        too_busy = RequestRefused(503, "the server has too many requests in progress; try again")

        def reserve(size_bytes: int) -> None:
            nonlocal reserved_bytes
            if size_bytes > limits.body_bytes:
                raise transfers.refuse_size(limits)
            further_bytes = max(size_bytes - reserved_bytes, 0)
            if self._bytes_in_progress + further_bytes > limits.bytes_in_progress:
                raise too_busy
            self._bytes_in_progress += further_bytes
            reserved_bytes += further_bytes

        self._in_progress += 1
        self._is_idle.clear()
        try:
            reserve(request.content_length or 0)
            if self._in_progress > limits.in_progress:
                raise too_busy
            yield reserve
        finally:
            self._in_progress -= 1
            self._bytes_in_progress -= reserved_bytes
            if not self._in_progress:
                self._is_idle.set()

    async def _run_in_turn(self, work: Callable[[], _Answer]) -> _Answer:
        """Run work that calls the predictor, in its thread. Raises: RequestRefused."""

        def run() -> _Answer:
            try:
                return work()
            except RequestRefused:
                raise
            except protocol.InvalidRequest as error:
                raise RequestRefused(400, str(error)) from error
            except Exception as error:  # the app may raise anything; the text may quote a patient's values
                self._on_failure(error)
                raise RequestRefused(
                    500, f"the model's predictor failed with {type(error).__name__}; see the log"
                ) from error

        return await self._thread.run(run)

    def _answer(self, body: protocol.Body) -> protocol.Body:
        """Parse a request, predict, and return the answer's body."""
        model = self._model
        request = model.predictor.read(body)
        outputs = model.predictor(request.inputs)
        warnings = itertools.chain(request.warnings, model.predictor.warnings(request.inputs))
        answer = protocol.write(model.name, model.version, request, outputs, warnings)
        if model.predictor.inputs:  # otherwise clients could name any number of inputs
            for name, window in self._drift.add(request.inputs):
                self._metrics.observe_inputs(name, window)
        return answer

    # ---- all answers -------------------------------------------------------------------------------------

    @web.middleware
    async def _finish(
        self, request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        """Answer errors with JSON, and close some of the connections."""
        try:
            if self._local_hosts and self._tls is None:
                _check_host(request, self._local_hosts)
            if self._tls is not None and request.path not in PROBES:
                _check_certificate(request, self._tls)
            answer = await handler(request)
        except RequestRefused as error:
            answer = web.json_response({"error": self._describe(request, error)}, status=error.status)
            if error.status == 503:
                answer.headers["Retry-After"] = "1"
            if error.closes or (hdrs.EXPECT in request.headers and not request.content.at_eof()):
                answer.force_close()
        except web.HTTPException as error:
            message = f"{error.reason}: {request.method} {request.path[:200]}"
            answer = web.json_response({"error": message}, status=error.status)
            if allowed := error.headers.get("Allow"):
                answer.headers["Allow"] = allowed
        self._answers += 1
        if self._is_stopping or self._answers % REQUESTS_PER_CONNECTION == 0:
            answer.force_close()
        return answer

    def _describe(self, request: web.Request, error: RequestRefused) -> str:
        """Return an error's text. What the form does not show to people goes to the server's terminal."""
        cause = error.__cause__
        if request.headers.get(hdrs.ACCEPT) != file_requests.FORM or error.status != 400:
            return str(error)
        if isinstance(cause, protocol.InvalidRequest) and not cause.for_people:
            self._on_failure(cause)
        return cause.for_people if isinstance(cause, protocol.InvalidRequest) else ""


def _check_host(request: web.Request, local_hosts: frozenset[str]) -> None:
    """Refuse a web page whose name was pointed at this machine (DNS rebinding). Raises: RequestRefused."""
    with contextlib.suppress(ValueError):
        if urllib.parse.urlsplit(f"//{request.headers.get('Host', '')}").hostname in local_hosts:
            return
    raise RequestRefused(
        403,
        "the request's Host is not this machine, and the server listens only on loopback; use the address "
        "that `hanse serve` prints, or pass it --address 0.0.0.0",
    )


def _check_certificate(request: web.Request, tls: client_certificates.ServerTls) -> None:
    """Refuse a client without an accepted certificate. Raises: RequestRefused."""
    if not request.get_extra_info("peercert"):
        raise RequestRefused(403, "this server answers clients with a certificate only")
    if not tls.still_trusts(request.get_extra_info("ssl_object")):
        raise RequestRefused(503, "a CA was removed since this connection began; connect again", closes=True)


def _to_response(answer: protocol.Body) -> web.Response:
    if answer.json_length is None:
        return web.Response(body=answer.data, content_type="application/json")
    headers = {protocol.JSON_LENGTH: str(answer.json_length)}
    return web.Response(body=answer.data, content_type="application/octet-stream", headers=headers)


def _json_length(request: web.Request) -> int | None:
    """Return the length of the JSON before a request's binary data; None if it has only JSON.

    Raises: RequestRefused.
    """
    text = request.headers.get(protocol.JSON_LENGTH)
    if text is None:
        return None
    if not (text.isascii() and text.isdigit() and len(text) < 12):
        raise RequestRefused(400, f"{protocol.JSON_LENGTH} must be a number of bytes")
    return int(text)


def _log_failure(error: Exception) -> None:
    """Log an exception's traceback without its text and without values."""
    places = "".join(traceback.format_tb(error.__traceback__))
    _log.error("prediction failed", error=type(error).__name__, exception=places)


@contextlib.asynccontextmanager
async def serving(
    model: LoadedModel, host: str = "127.0.0.1", port: int = 0, limits: Limits | None = None
) -> AsyncIterator[str]:
    """Serve a model within a block, and yield its URL."""
    server = ModelServer(model, limits)
    address = await server.start(host, port)
    try:
        yield f"http://{address}"
    finally:
        await server.stop()


def request_line(url: str, model: LoadedModel) -> str:
    """Return a curl command with an example request."""
    has_proxy = any(os.environ.get(name) for name in ("http_proxy", "all_proxy", "ALL_PROXY"))
    direct = ["--noproxy", "*"] if has_proxy else []  # a proxy cannot reach this machine's own address
    command, predictor = ["curl", "-s", *direct, f"{url}{model.path}/infer"], model.predictor
    if predictor.file_input is None:
        return shlex.join([*command, "-d", json.dumps(predictor.example())])
    command += ["--data-binary", f"@{predictor.file_input.name}{predictor.file_input.extensions[0]}"]
    if output := next(iter(predictor.file_outputs.values()), None):
        command += ["--fail", "--show-error", "-o", f"{output.name}{output.extensions[0]}"]
    return shlex.join(command)
