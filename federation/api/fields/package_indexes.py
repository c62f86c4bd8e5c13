"""A package index in the settings of a hub or an edge. `federation.index_downloads` reads from it."""

from __future__ import annotations

import urllib.parse
from typing import Annotated

import pydantic

Origin = tuple[str, str, int]
_DEFAULT_PORTS = {"http": 80, "https": 443}


def origin(url: str) -> Origin:
    """Return scheme, host and port. Raises: ValueError."""
    parts = urllib.parse.urlsplit(url)
    if parts.scheme not in _DEFAULT_PORTS or not parts.hostname:
        raise ValueError("want a URL that begins with https:// or http://")
    return parts.scheme, parts.hostname, parts.port or _DEFAULT_PORTS[parts.scheme]


def _checked(url: str) -> str:
    if "@" in url or "?" in url or "#" in url:
        raise ValueError("want a URL without a login and a query; put the login into the index's Secret")
    origin(url)
    return url


Url = Annotated[str, pydantic.Field(max_length=1024), pydantic.AfterValidator(_checked)]


class Index(pydantic.BaseModel):
    """An index with the simple API that pip uses."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True, hide_input_in_errors=True)

    url: Url
    """The index, such as https://pypi.org/simple."""
    file_servers: Annotated[tuple[Url, ...], pydantic.Field(max_length=8)] = ()
    """Other servers to which the index may link or redirect, such as https://files.pythonhosted.org."""
    secret: Annotated[str, pydantic.Field(pattern=r"^([a-z0-9][-a-z0-9.]{0,252})?$")] = ""
    """A Secret in the namespace of the pod that fetches. Its optional keys are `username`, `password`,
    `ca.crt`, `proxy-username` and `proxy-password`."""
    proxy: Url | None = None
    """The HTTP proxy to the index, as http://HOST:PORT; empty: none."""

    @property
    def origins(self) -> tuple[Origin, ...]:
        """The only servers that are asked. The index's own comes first."""
        return tuple(map(origin, (self.url, *self.file_servers)))

    @property
    def exits(self) -> tuple[tuple[str, int], ...]:
        """The hosts and ports to which connections are opened."""
        return tuple((host, port) for _, host, port in ([origin(self.proxy)] if self.proxy else self.origins))


Indexes = Annotated[tuple[Index, ...], pydantic.Field(max_length=8)]
