"""Reads a wheel from its index, or from this machine."""

from __future__ import annotations

import contextlib
import functools
import os
import ssl
import urllib.parse
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import httpx

from hanse.apps.packages import cache, indexes, resolver
from hanse.common.session.errors import Failed

ATTEMPTS = 3
SILENCE_SECONDS = 120.0


def size(source: resolver.Resolver, wheel: resolver.Wheel) -> int | None:
    """Return a wheel's bytes if its index tells them."""
    if wheel.size is None and isinstance(wheel.source, str):
        with (
            contextlib.suppress(httpx.HTTPError, KeyError, ValueError),
            _client(source, wheel.source) as client,
        ):
            return int(client.head(wheel.source).raise_for_status().headers["content-length"]) or None
    return wheel.size


def chunks(source: resolver.Resolver, wheel: resolver.Wheel) -> Iterator[bytes]:
    """Yield a wheel's bytes. After a lost connection, the download continues where it was."""
    if isinstance(wheel.source, Path):
        yield from cache.chunks_of(wheel.source)
        return
    received = 0
    for attempt in range(1, ATTEMPTS + 1):
        headers = {"Range": f"bytes={received}-"} if received else {}
        try:
            with (
                _client(source, wheel.source) as client,
                client.stream("GET", wheel.source, headers=headers) as answer,
            ):
                if not answer.is_success:
                    raise Failed(
                        f"{answer.url.host} answers {answer.status_code} {answer.reason_phrase} for "
                        f"{wheel.name}; check the index and its password"
                    )
                repeated = 0 if answer.status_code == httpx.codes.PARTIAL_CONTENT else received
                for chunk in answer.iter_raw():
                    fresh, repeated = chunk[repeated:], max(repeated - len(chunk), 0)
                    received += len(fresh)
                    yield fresh
            return
        except httpx.HTTPError as error:
            if attempt == ATTEMPTS:
                raise Failed(
                    f"{wheel.name} cannot be fetched: {str(error) or type(error).__name__}; try again"
                ) from error


def _client(source: resolver.Resolver, url: str) -> httpx.Client:
    """Return a client with uv's login, certificates and proxy. uv has no command that saves a wheel."""
    variables, address = source.environment, urllib.parse.urlsplit(url)
    insecure = [*variables.get("UV_INSECURE_HOST", "").split(), *source.uv.get("allow-insecure-host", ())]
    is_unchecked = any(host.split("://")[-1] in (address.hostname, address.netloc) for host in insecure)
    # httpx reads this process's variables itself. Only pip's proxy is missing there.
    proxy, exempt = variables.get("HTTPS_PROXY"), urllib.request.proxy_bypass(address.netloc)
    roots, client_certificate = variables.get("SSL_CERT_FILE"), variables.get("SSL_CLIENT_CERT")
    return httpx.Client(
        auth=indexes.login(url, variables, source.uv),
        headers={"Accept-Encoding": "identity"},
        follow_redirects=True,
        timeout=SILENCE_SECONDS,
        proxy=None if exempt or proxy == os.environ.get("HTTPS_PROXY") else proxy,
        verify=_tls(roots, client_certificate, is_unchecked=is_unchecked),
    )


@functools.cache
def _tls(roots: str | None, own_certificate: str | None, *, is_unchecked: bool) -> ssl.SSLContext:
    """Return the TLS settings for an index. Raises: OSError."""
    context = httpx.create_ssl_context(verify=not is_unchecked)
    context.load_default_certs()  # as uv does with `system-certs`
    if roots:
        context.load_verify_locations(roots)
    if own_certificate:
        context.load_cert_chain(own_certificate)
    return context
