"""One authenticated connection to an API server, with retries and renewed credentials.

The kubernetes library loads kubeconfigs, and aiohttp sends the requests. This module
adds what a long-running program needs: token files are read again, requests are retried while the server is
unreachable, and requests are counted, so that tests can check their number.
"""

from __future__ import annotations

import asyncio
import base64
import collections
import contextlib
import dataclasses
import io
import itertools
import json
import logging
import os
import random
import re
import socket
import ssl
import tempfile
import time
import weakref
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any
from urllib.parse import urlencode

import aiohttp
import multidict
import structlog

from federation import http_requests
from federation.kube import errors, kubeconfig, logins, watch_backoff
from federation.system import backoff

_log = structlog.get_logger(__name__)
_requests = logging.getLogger(__name__)
"""One line for each request, for `hanse -v`."""

PATIENCE_SECONDS = 30.0
"""An API server is back 5 to 10 s after a restart. A request waits for that long instead of failing."""

PATIENT_ATTEMPTS = 5
"""After this many attempts, a log line reports that the request is waiting. That takes some seconds."""

LOG_EVERY_ATTEMPTS = 16
"""After this many further attempts the log line is repeated: about once a minute."""

MAXIMUM_DELAY_SECONDS = 60.0
"""The longest delay between attempts, also if the server requests a longer one (`Retry-After`)."""

REQUEST_SECONDS = 60.0
"""The API server itself ends a request after 60 s, so waiting longer is useless."""

MAXIMUM_REFUSAL_BYTES = 8 * 2**20
"""The message of a refusal may quote the whole object."""

TURNS_TO_CLOSE = 50
"""How many turns of the event loop `close` waits until a closed socket is released; it takes about five."""

BROKEN = (aiohttp.ClientError, TimeoutError, OSError, RuntimeError)
"""Errors of a broken connection. aiohttp raises RuntimeError if the connection was closed between two reads
or before the request.
"""

HEARTBEAT_SECONDS = 30.0
"""How often a websocket without data is tested."""

READ_BUFFER_BYTES = 2**21

_NOT_IN_YAML = re.compile(r"[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff\ud800-\udfff]")
"""YAML refuses these characters, or takes them for line breaks, unless they are escaped."""

Query = Sequence[tuple[str, str]]


@dataclasses.dataclass(frozen=True, slots=True)
class Setup:
    """What a kubeconfig or a service account provides.

    configuration: of the kubernetes library, or a `_PodConfiguration`.
    credentials: from a login that has already happened; None if the first request logs in.
    headers: for each request.
    """

    configuration: Any
    login: logins.Login
    credentials: logins.Credentials | None = None
    headers: Sequence[tuple[str, str]] = ()


@dataclasses.dataclass(slots=True)
class _PodConfiguration:
    """Replaces the kubernetes library's configuration in a pod, because importing that takes 11 MiB."""

    host: str
    ssl_ca_cert: str
    verify_ssl: bool = True
    connection_pool_maxsize: int = 100
    ca_cert_data: None = None
    cert_file: None = None
    key_file: None = None
    tls_server_name: None = None
    proxy: None = None  # inside a cluster the API server is reached without one


class Connection:
    """Sends requests to one API server. `requests` counts them by verb, including retries."""

    def __init__(
        self,
        setup: Setup,
        *,
        user_agent: str,
        rng: random.Random,
        patience_seconds: float,
        allowed: Callable[[], bool],
    ) -> None:
        """See `client.Client.connect`."""
        configuration = setup.configuration
        self._configuration = configuration
        self._sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()
        self._tls = _create_tls_context(configuration)
        self._current_session: aiohttp.ClientSession | None = None
        #: The session with the certificate before the current one, so that its requests can finish.
        self._previous_session: aiohttp.ClientSession | None = None
        self._login = setup.login
        self._more_headers = setup.headers
        self._credentials = setup.credentials
        self._logging_in = asyncio.Lock()
        self._user_agent = user_agent
        self._rng = rng
        self.patience_seconds = patience_seconds
        self._allowed = allowed
        self._closed = False
        self.requests: collections.Counter[str] = collections.Counter()

    @property
    def server(self) -> str:
        """The API server's URL, as in the kubeconfig."""
        return str(self._configuration.host)

    async def close(self) -> None:
        """Close the connections. Later requests raise Unreachable."""
        self._closed = True
        for session in (self._current_session, self._previous_session):
            if session is not None:
                await session.close()
        # A cancelled request leaves a TLS connection that waits for the server's answer to its closing
        # message.
        for used in self._sockets:
            with contextlib.suppress(OSError):
                used.shutdown(socket.SHUT_RDWR)
        for _ in range(TURNS_TO_CLOSE):
            if all(used.fileno() < 0 for used in self._sockets):
                break
            await asyncio.sleep(0)

    @contextlib.asynccontextmanager
    async def answer(
        self,
        method: str,
        path: str,
        query: Query = (),
        *,
        action: str,
        verb: str,
        body: Any = None,
        content_type: str = "application/json",
        timeout: aiohttp.ClientTimeout | None = None,
        patience_seconds: float | None = None,
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send one request, and retry it while the server is unreachable. Yield the response before its body
        is read.

        Raises: the error for the server's status; Unreachable.
        """
        patience = self.patience_seconds if patience_seconds is None else patience_seconds
        deadline = time.monotonic() + patience
        renewed = False
        for attempt in itertools.count():
            delay = backoff.seconds(attempt, 0.2, 5.0) * (0.5 + self._rng.random())
            if self._closed or not self._allowed():
                raise errors.Unreachable(f"{action}: not asked any more")
            try:
                credentials = await self._log_in()
                headers = self._headers(credentials)
                headers["Content-Type"] = content_type
                response = await self._send(method, path, query, verb, body, headers, timeout)
                refusal = b"" if response.status < 400 else await _refusal(response)
            except BROKEN as error:
                failure: errors.KubernetesError = self._unreachable(action, error)
                again = _was_not_sent(error) or (method != "POST" and not isinstance(error, ssl.SSLError))
            else:
                if response.status < 400:
                    try:
                        yield response
                    finally:
                        _release(response)
                    return
                failure = errors.from_answer(response.status, refusal, action)
                if response.status == 401 and _is_plain_http(self.server):
                    failure = errors.Forbidden(
                        f"{action}: {self.server} wants credentials, which are not sent over plain http; "
                        "write https:// in the kubeconfig",
                        status=401,
                    )
                not_begun = response.status in (409, 429) and isinstance(failure, errors.Unreachable)
                again = not_begun or (
                    method != "POST" and response.status in (500, 502, 503, 504)
                    and isinstance(failure, errors.Unreachable)
                )  # fmt: skip
                with contextlib.suppress(ValueError):
                    retry_after = float(response.headers.get("Retry-After", ""))
                    delay = max(delay, min(retry_after, MAXIMUM_DELAY_SECONDS))
                if response.status == 401 and not renewed:
                    renewed, again, delay = True, True, 0.0
                    if await self._log_in(refused=credentials) != credentials:
                        continue  # however long the person needed to log in
            if not again or time.monotonic() + delay > deadline:
                raise failure
            if attempt % LOG_EVERY_ATTEMPTS == PATIENT_ATTEMPTS:
                _log.warning("the API server is waited for", error=str(failure))
            await asyncio.sleep(delay)

    async def websocket(
        self, path: str, query: Query, protocol: str, *, heartbeat_seconds: float
    ) -> contextlib.AbstractAsyncContextManager[aiohttp.ClientWebSocketResponse]:
        """Open a websocket. The caller enters the returned context manager."""
        self.requests["connect"] += 1
        url = f"{self._configuration.host}{path}?{urlencode(query)}".replace("http", "ws", 1)
        headers = self._headers(await self._log_in())
        session = self._session()
        headers["Accept"] = "*/*"  # the response is not JSON, and the server checks this header here
        return session.ws_connect(
            url,
            protocols=(protocol,),
            headers=headers,
            heartbeat=heartbeat_seconds,
            max_msg_size=2**25,
            proxy=self._configuration.proxy,
            server_hostname=self._configuration.tls_server_name,
        )

    def _new_socket(self, address: aiohttp.AddrInfoType) -> socket.socket:
        family, kind, protocol, _, _ = address
        new_socket = socket.socket(family, kind, protocol)
        self._sockets.add(new_socket)
        return new_socket

    def _session(self) -> aiohttp.ClientSession:
        if self._current_session is None:
            connector = aiohttp.TCPConnector(
                limit=self._configuration.connection_pool_maxsize,
                ssl=self._tls,
                socket_factory=self._new_socket,
            )
            self._current_session = aiohttp.ClientSession(connector=connector, read_bufsize=READ_BUFFER_BYTES)
        return self._current_session

    async def _send(
        self,
        method: str,
        path: str,
        query: Query,
        verb: str,
        body: Any,
        headers: multidict.CIMultiDict[str],
        timeout: aiohttp.ClientTimeout | None,
    ) -> aiohttp.ClientResponse:
        self.requests[verb] += 1
        url = f"{self._configuration.host}{path}"
        _requests.debug("%s %s", method, url)
        async with asyncio.timeout(REQUEST_SECONDS):  # also a stream without an end must begin
            return await self._session().request(
                method,
                f"{url}?{urlencode(query)}" if query else url,
                headers=headers,
                data=None if body is None else io.BytesIO(_encode(body)),
                proxy=self._configuration.proxy,
                server_hostname=self._configuration.tls_server_name or None,
                timeout=timeout or aiohttp.ClientTimeout(total=REQUEST_SECONDS),
            )

    def _headers(self, credentials: logins.Credentials) -> multidict.CIMultiDict[str]:
        """Return the headers of a request with these credentials. Raises: RuntimeError after `close`."""
        if self._closed:  # else another session would be opened, which would never be closed
            raise RuntimeError("the client was closed")
        headers = multidict.CIMultiDict({"Accept": "application/json", "User-Agent": self._user_agent})
        headers.extend(self._more_headers)
        if credentials.authorization:
            headers["Authorization"] = credentials.authorization
        return headers

    async def _log_in(self, refused: logins.Credentials | None = None) -> logins.Credentials:
        """Return the credentials, renewed if they have expired or were refused. Raises: NotConfigured."""
        async with self._logging_in:
            current = self._credentials
            if current is not None and current is not refused and time.time() < current.renew_at:
                return current
            try:
                renewed = await self._login()
                if current is not None and renewed.certificate != current.certificate:
                    await self._use_certificate(renewed)
            except errors.NotConfigured as error:
                if current is None:
                    raise
                # while a token file is being replaced, the old token is still valid
                _log.warning("login not renewed", error=str(error))
                renewed = dataclasses.replace(current, renew_at=time.time() + logins.READ_AGAIN_SECONDS)
            self._credentials = renewed
            return renewed

    async def _use_certificate(self, credentials: logins.Credentials) -> None:
        """Send further requests on new connections, because a TLS connection keeps its certificate."""
        if self._previous_session is not None:
            await self._previous_session.close()
        with tempfile.NamedTemporaryFile(buffering=0) as pem:  # ssl reads keys only from files
            pem.write(f"{credentials.certificate}\n{credentials.key}".encode())
            self._configuration.cert_file = pem.name if credentials.certificate else None
            self._configuration.key_file = None
            self._tls = _create_tls_context(self._configuration)
        self._previous_session, self._current_session = self._current_session, None

    def _unreachable(self, action: str, error: BaseException) -> errors.Unreachable:
        cause = "no answer in time" if isinstance(error, TimeoutError) else str(error) or type(error).__name__
        return errors.Unreachable(f"{action}: the API server at {self.server} does not answer: {cause}")


def _encode(body: Any) -> bytes:
    """Return JSON that is also YAML, as which the server reads an apply. YAML has no surrogate pairs."""
    text = json.dumps(body, ensure_ascii=False)
    return _NOT_IN_YAML.sub(lambda match: f"\\u{ord(match[0]):04x}", text).encode()


def _create_tls_context(configuration: Any) -> ssl.SSLContext | bool:
    """Read the files that the library's configuration names, or raise NotConfigured.

    Returns True, which means aiohttp's default, for plain HTTP. That saves loading the system's CAs again.
    """
    if configuration.host.startswith("http://") and configuration.verify_ssl and not configuration.cert_file:
        return True
    try:
        context = ssl.create_default_context(
            cafile=configuration.ssl_ca_cert, cadata=configuration.ca_cert_data
        )
        if configuration.cert_file:
            context.load_cert_chain(configuration.cert_file, configuration.key_file)
    except OSError as error:
        raise errors.NotConfigured(
            f"a certificate or key for {configuration.host} cannot be used; correct the kubeconfig: {error}"
        ) from error
    if not configuration.verify_ssl:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    # Python 3.13 requires certificate extensions that the CAs of common cluster tools lack.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


async def _refusal(response: aiohttp.ClientResponse) -> bytes:
    """Return the body of a refusal; nothing if it is too large, because the status suffices."""
    try:
        async with asyncio.timeout(REQUEST_SECONDS):
            return await http_requests.read(response, MAXIMUM_REFUSAL_BYTES)
    except http_requests.TooLarge:
        return b""
    finally:
        _release(response)


def _is_plain_http(server: str) -> bool:
    return server.strip().lower().startswith("http://")


def _release(response: aiohttp.ClientResponse) -> None:
    """Return the connection to the pool, or close it at once if a watch or a log was not read to the end.

    An orderly end of a TLS connection waits for the other side, and would outlive the event loop.
    """
    if not response.content.at_eof() and response.connection is not None:
        transport = response.connection.transport
        if isinstance(transport, asyncio.WriteTransport):
            transport.abort()
    response.release()


def _was_not_sent(error: BaseException) -> bool:
    """Whether the connection failed before the request was sent. An invalid certificate is excluded, because
    a retry cannot help.
    """
    return isinstance(error, aiohttp.ClientConnectorError) and not isinstance(
        error, aiohttp.ClientConnectorCertificateError
    )


async def open_session(
    files: kubeconfig.Files | None = None, *middlewares: aiohttp.ClientMiddlewareType
) -> tuple[str, aiohttp.ClientSession]:
    """Return the server's URL and a session with the current token, for a library that sends requests itself.

    Raises: NotConfigured.
    """
    setup = await load_setup(files, None)
    authorization = (setup.credentials or await setup.login()).authorization
    session = aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(ssl=_create_tls_context(setup.configuration)),
        headers={"Authorization": authorization} if authorization else {},
        middlewares=[watch_backoff.create_middleware(random.Random()), *middlewares],  # noqa: S311  (jitter)
    )
    return str(setup.configuration.host), session


def _load_service_account() -> Setup:
    """Raises: NotConfigured."""
    host, port = (os.environ.get(f"KUBERNETES_SERVICE_{part}") for part in ("HOST", "PORT"))
    if not host or not port:
        raise errors.NotConfigured(
            "this pod's service account: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set"
        )
    token, authority = (kubeconfig.SERVICE_ACCOUNT / name for name in ("token", "ca.crt"))
    for file in (token, authority):
        if not file.is_file() or not file.stat().st_size:
            raise errors.NotConfigured(f"this pod's service account: {file} is missing or empty")
    url = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
    return Setup(_PodConfiguration(url, str(authority)), logins.token_file(token))


async def load_setup(files: kubeconfig.Files | None, context: str | None) -> Setup:
    """Read the kubeconfigs, or without them the pod's service account. Raises: NotConfigured."""
    if files is None:
        return _load_service_account()
    from kubernetes.aio import client, config  # takes half a second, so it waits until here

    configuration = client.Configuration()
    # The library would use a proxy from the environment, but it ignores address ranges in NO_PROXY.
    configuration.proxy = None
    try:
        cluster, user = await asyncio.to_thread(kubeconfig.read, files, context)
        headers = logins.impersonation(user)
        if _is_plain_http(cluster["server"]):
            user = {}  # as in client-go: anybody on the way could read the credentials
        login = logins.of_user(user, cluster)
        certificates = {key: value for key, value in user.items() if key.startswith("client-")}
        credentials = await login() if user.get("exec") else None  # a plugin may return the certificate
        if credentials is not None and credentials.certificate:
            certificates = {
                "client-certificate-data": base64.b64encode(credentials.certificate.encode()).decode(),
                "client-key-data": base64.b64encode(credentials.key.encode()).decode(),
            }
        single_context = {
            "clusters": [{"name": "one", "cluster": cluster}],
            "users": [{"name": "one", "user": certificates}],
            "contexts": [{"name": "one", "context": {"cluster": "one", "user": "one"}}],
            "current-context": "one",
        }
        await config.load_kube_config_from_dict(single_context, client_configuration=configuration)
        proxy = str(cluster.get("proxy-url") or "")
        configuration.proxy = http_requests.proxy_for(configuration.host, os.environ, proxy)
    except (config.ConfigException, OSError, ValueError, TypeError, KeyError, AttributeError) as error:
        raise errors.NotConfigured(f"kubeconfig {kubeconfig.names(files)}: {error}") from error
    return Setup(configuration, login, credentials, headers)
