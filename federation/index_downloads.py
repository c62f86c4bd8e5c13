"""Downloads the wheels of a lock from the package indexes that an operator or an owner has named.

A lock gives only the name of a package and of its wheel, and has no URL. Each request goes to a server in the
settings, also after a link or a redirect. The caller checks the hash.

Source: the simple repository API of the Python packaging specifications (PEP 503, PEP 691).
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import html.parser
import json
import pathlib
import ssl
import urllib.parse
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from typing import BinaryIO

import aiohttp
import yarl
from packaging import utils as package_names

from federation import http_requests
from federation.api.fields import package_indexes
from federation.api.text import untrusted_text
from federation.apps import lock as locks

MAXIMUM_PAGE_BYTES = 32 * 1024 * 1024
MAXIMUM_REDIRECTS = 5
SILENCE_SECONDS = 60.0
REQUEST_SECONDS = 1800.0
"""A download that takes longer continues with another request."""
TRIES = 3
"""How often in a row a request may bring nothing."""
RETRY_SECONDS = 1.0

_JSON = "application/vnd.pypi.simple.v1+json"
_REDIRECTS = frozenset({301, 302, 303, 307, 308})
_BROKEN = (aiohttp.ClientError, TimeoutError)


class NotFetched(Exception):
    """No index gave the wheel. The text is a part of a sentence, and has no password.

    place: a detail that names a host.
    """

    def __init__(self, text: str, place: str = "") -> None:
        super().__init__(text)
        self.place = untrusted_text.one_line(place, 300)


class Indexes:
    """Holds the indexes and their logins.

    secrets: has a directory for each index with a Secret, named by the index's position.
    is_private: errors go to another organisation, so they name no host.
    """

    def __init__(
        self, indexes: Sequence[package_indexes.Index], secrets: pathlib.Path, *, is_private: bool = False
    ) -> None:
        self._is_private = is_private
        self._indexes = [_Index(index, secrets / str(number)) for number, index in enumerate(indexes)]

    async def fetch(self, wheel: locks.Blob, target: BinaryIO, advance: Callable[[int], None]) -> None:
        """Append the rest of a wheel from the first index that has it. Raises: NotFetched, OSError."""
        causes = []
        for index in self._indexes:
            try:
                return await index.fetch(wheel, target, advance)
            except NotFetched as error:
                details = f" ({error.place})" if error.place else ""
                causes.append(f"the mirror {error}" if self._is_private else f"{index.host} {error}{details}")
        raise NotFetched(f"{wheel.name} was not fetched: {'; '.join(causes)}")


class _Index:
    def __init__(self, settings: package_indexes.Index, secret: pathlib.Path) -> None:
        self._settings = settings
        self._secret = secret
        self.host = settings.origins[0][1]

    async def fetch(self, wheel: locks.Blob, target: BinaryIO, advance: Callable[[int], None]) -> None:
        timeout = aiohttp.ClientTimeout(
            REQUEST_SECONDS, sock_connect=SILENCE_SECONDS, sock_read=SILENCE_SECONDS
        )
        connector, failures = aiohttp.TCPConnector(ssl=self._trusted_roots()), 0
        async with aiohttp.ClientSession(connector=connector, timeout=timeout) as session:
            while (offset := target.tell()) < wheel.size:
                try:
                    await self._download(session, await self._find(session, wheel), wheel, target, advance)
                    failure = NotFetched("has a shorter file than the app's lock says")
                except _BROKEN as error:
                    failure = _failure(error)
                failures = 0 if target.tell() > offset else failures + 1
                if failures >= TRIES:
                    raise failure
                await asyncio.sleep(RETRY_SECONDS if failures else 0.0)

    async def _find(self, session: aiohttp.ClientSession, wheel: locks.Blob) -> str:
        """Return the URL of a wheel."""
        name = package_names.parse_wheel_filename(wheel.name)[0]
        accepted = {"Accept": f"{_JSON}, text/html;q=0.1"}
        async with self._answer(session, f"{self._settings.url.rstrip('/')}/{name}/", accepted) as answer:
            page = await http_requests.read(answer, MAXIMUM_PAGE_BYTES)
        try:
            links = _links_in_json(page) if answer.content_type == _JSON else _links_in_html(page)
            named = {url: sha256 for url, sha256 in links.items() if _file_name(url) == wheel.name}
            for url, sha256 in named.items():
                if sha256 in ("", wheel.sha256):
                    return urllib.parse.urljoin(str(answer.url), url)
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError, AssertionError):
            raise NotFetched("does not answer like a package index") from None
        raise NotFetched("has it with another hash than the app's lock" if named else "does not have it")

    async def _download(
        self,
        session: aiohttp.ClientSession,
        url: str,
        wheel: locks.Blob,
        target: BinaryIO,
        advance: Callable[[int], None],
    ) -> None:
        offset = target.tell()
        headers = {"Accept-Encoding": "identity"} | ({"Range": f"bytes={offset}-"} if offset else {})
        async with self._answer(session, url, headers) as answer:
            repeated = 0 if answer.status == 206 else offset
            async for chunk in answer.content.iter_any():
                fresh, repeated = chunk[repeated:], max(repeated - len(chunk), 0)
                advance(target.write(fresh[: wheel.size - target.tell()]))
                if target.tell() >= wheel.size:
                    return

    @contextlib.asynccontextmanager
    async def _answer(
        self, session: aiohttp.ClientSession, url: str, headers: Mapping[str, str]
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Yield a successful answer. Only the index's own server gets the login."""
        to_proxy = self._login("Proxy-Authorization", "proxy-") if self._settings.proxy else {}
        for _ in range(MAXIMUM_REDIRECTS + 1):
            place, origin = self._allowed(url)
            login = self._login("Authorization") if origin == self._settings.origins[0] else {}
            async with session.get(
                place,
                headers={**headers, **login, **(to_proxy if place.scheme == "http" else {})},
                allow_redirects=False,
                proxy=self._settings.proxy,
                proxy_headers=to_proxy or None,
            ) as answer:
                if answer.status in (200, 206):
                    yield answer
                    return
                if answer.status >= 500:
                    answer.raise_for_status()
                if answer.status not in _REDIRECTS:
                    raise NotFetched(_refusal(answer.status))
                with contextlib.suppress(ValueError):
                    url = urllib.parse.urljoin(url, answer.headers.get("Location", ""))
        raise NotFetched(f"redirects more than {MAXIMUM_REDIRECTS} times")

    def _allowed(self, url: str) -> tuple[yarl.URL, package_indexes.Origin]:
        """Return the URL with only its checked parts, so that no other parser finds another host in it."""
        try:
            origin, parts = package_indexes.origin(url), urllib.parse.urlsplit(url)
        except ValueError:
            raise NotFetched("links to something that is not an HTTP address") from None
        scheme, host, port = origin
        if origin not in self._settings.origins:
            raise NotFetched("links to a server that is not in its file_servers", f"{scheme}://{host}:{port}")
        path, query = (urllib.parse.quote(part, "%/:@!$&'()*+,;=?") for part in (parts.path, parts.query))
        server = str(yarl.URL.build(scheme=scheme, host=host, port=port))
        return yarl.URL(f"{server}{path}{'?' if query else ''}{query}", encoded=True), origin

    def _login(self, header: str, prefix: str = "") -> dict[str, str]:
        user, password = (self._key(prefix + name).rstrip(b"\r\n") for name in ("username", "password"))
        encoded = base64.b64encode(user + b":" + password).decode()
        return {header: f"Basic {encoded}"} if user or password else {}

    def _trusted_roots(self) -> ssl.SSLContext:
        context = ssl.create_default_context()
        if authority := self._key("ca.crt"):
            try:
                context.load_verify_locations(cadata=authority.decode())
            except (ssl.SSLError, ValueError, TypeError):
                raise NotFetched("has a Secret whose ca.crt is not a certificate in PEM") from None
        return context

    def _key(self, name: str) -> bytes:
        path = self._secret / name
        return path.read_bytes() if path.is_file() else b""


def _refusal(status: int) -> str:
    if status in (401, 403, 407):
        return f"refuses the request (status {status}), so its Secret needs a valid login"
    return "does not have it" if status == 404 else f"answers with status {status}"


def _failure(error: BaseException) -> NotFetched:
    """The texts of other errors than these have URLs, which may be signed."""
    if isinstance(error, aiohttp.ClientResponseError):
        return NotFetched(_refusal(error.status))
    if isinstance(error, aiohttp.ClientSSLError):
        return NotFetched("has a certificate that is not trusted, so its Secret needs ca.crt", str(error))
    if isinstance(error, aiohttp.ClientConnectorError):
        return NotFetched("cannot be reached", str(error))
    if isinstance(error, http_requests.TooLarge):
        return NotFetched(f"lists too many files: {error}")
    return NotFetched(
        "does not answer in time" if isinstance(error, TimeoutError) else "breaks the connection"
    )


def _file_name(url: str) -> str:
    return urllib.parse.unquote(url.partition("?")[0].rpartition("/")[2])


def _links_in_json(page: bytes) -> dict[str, str]:
    """Return the SHA-256 of each file by its URL; empty if the index does not tell it."""
    files = json.loads(page)["files"]
    return {file["url"].partition("#")[0]: file.get("hashes", {}).get("sha256", "") for file in files}


def _links_in_html(page: bytes) -> dict[str, str]:
    links: dict[str, str] = {}

    class Anchors(html.parser.HTMLParser):
        def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
            if tag == "a":
                url, _, fragment = (dict(attrs).get("href") or "").partition("#")
                links[url] = fragment.removeprefix("sha256=") if fragment.startswith("sha256=") else ""

    Anchors().feed(page.decode(errors="replace"))
    return links
