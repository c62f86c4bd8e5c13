"""What each HTTP request of Hanse needs beyond aiohttp: a limit on the answer's size, and the right proxy.

aiohttp's `read`, `text` and `json` take an answer of any size. Its `trust_env` sends passwords from
~/.netrc and ignores address ranges in NO_PROXY. So neither is used. Callers limit the time with
`ClientTimeout(total=...)`, because a limit for each read never ends an answer that arrives byte by byte.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from urllib.parse import urlsplit

import aiohttp

from federation.wire.network import proxies

_DEFAULT_PORTS = {"http": 80, "https": 443}


class TooLarge(aiohttp.ClientPayloadError):
    """An answer is beyond its limit."""

    def __init__(self, maximum_bytes: int) -> None:
        """Put the limit into the text."""
        super().__init__(f"the answer has more than {maximum_bytes / 2**20:g} MiB")


async def read(response: aiohttp.ClientResponse, maximum_bytes: int) -> bytes:
    """Return an answer's body. The limit applies after decompression.

    Raises: TooLarge and other aiohttp.ClientErrors; TimeoutError.
    """
    if (response.content_length or 0) > maximum_bytes:
        raise TooLarge(maximum_bytes)
    body = bytearray()
    async for chunk in response.content.iter_any():
        body += chunk
        if len(body) > maximum_bytes:
            raise TooLarge(maximum_bytes)
    return bytes(body)


async def lines(response: aiohttp.ClientResponse, maximum_line_bytes: int) -> AsyncIterator[bytes]:
    """Yield the lines of a stream that are complete and not empty. Raises: the errors of `read`."""
    unfinished = bytearray()
    async for chunk in response.content.iter_any():
        unfinished += chunk
        if b"\n" in chunk:
            *complete, unfinished = unfinished.split(b"\n")
            for line in filter(None, complete):
                yield bytes(line)
        if len(unfinished) > maximum_line_bytes:
            raise TooLarge(maximum_line_bytes)


def proxy_for(url: str, environment: Mapping[str, str], configured: str = "") -> str | None:
    """Return the proxy for a URL, chosen like Go's HTTP client does; None if there is none.

    configured: takes precedence over the environment.

    Raises: ValueError for an invalid URL or an unsupported kind of proxy.
    """
    proxy = configured
    if not proxy:
        target = urlsplit(url)
        variable = "HTTPS_PROXY" if target.scheme == "https" else "HTTP_PROXY"
        proxy = environment.get(variable) or environment.get(variable.lower()) or ""
        port = target.port or _DEFAULT_PORTS.get(target.scheme)
        if not proxy or proxies.is_excepted(target.hostname or "", port, environment):
            return None
        if "://" not in proxy:
            proxy = f"http://{proxy}"
    if urlsplit(proxy).scheme not in _DEFAULT_PORTS:
        without_password = proxy.rpartition("@")[2]
        raise ValueError(f"the proxy {without_password} is neither http nor https; name one that is")
    return proxy
