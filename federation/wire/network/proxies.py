"""Chooses the HTTP proxy that `HTTPS_PROXY` and `NO_PROXY` define, and reads its login.

gRPC reads only lower-case variables, while other libraries read both. So the proxy is chosen here for all.
"""

from __future__ import annotations

import base64
import ipaddress
import pathlib
import re
import urllib.parse
from collections.abc import Mapping, MutableMapping

from federation.wire.network import addresses

DEFAULT_PORT = 80

_PROXIES = ("HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy")
_EXCEPTIONS = ("NO_PROXY", "no_proxy")
VARIABLES = (*_PROXIES, *_EXCEPTIONS)
"""The variables that a process must inherit to reach the hub."""

LOGIN_SECRET = "hanse-proxy"  # noqa: S105  # a name
"""The Secret of an edge with the login at its proxy."""
_LOGIN_KEYS = ("username", "password")


class ProxyUnusable(ValueError):
    """The proxy's URL is invalid. The text has the reason."""


def choose(address: str, environment: Mapping[str, str]) -> str:
    """Return the proxy for host:port as http://HOST:PORT, with the user name if there is one; empty for no
    proxy.

    Raises: ProxyUnusable.
    """
    configured = next((environment[name] for name in _PROXIES if environment.get(name)), "")
    if not configured or is_excepted(*addresses.split(address), environment):
        return ""
    return checked(configured)


def except_host(address: str, environment: MutableMapping[str, str]) -> None:
    """Let connections to the host of host:port bypass the proxy, by adding it to `NO_PROXY`."""
    listed = next((environment[name] for name in _EXCEPTIONS if environment.get(name)), "")
    environment.update(
        dict.fromkeys(_EXCEPTIONS, ",".join(filter(None, (listed, addresses.split(address)[0]))))
    )


def checked(url: str) -> str:
    """Return a proxy's complete URL, with its login percent-encoded. Raises: ProxyUnusable."""
    scheme, _, server = _split(url)
    try:
        parts = urllib.parse.urlsplit(f"//{server}")
        host, port = parts.hostname, parts.port or DEFAULT_PORT
    except ValueError as error:
        raise ProxyUnusable(f"proxy {server}: {error}; want http://HOST:PORT") from error
    if scheme != "http" or not host:
        raise ProxyUnusable(f"proxy {scheme}://{server}: want http://HOST:PORT")
    return _with_login(f"http://{addresses.join(host, port)}", login_of(url))


def _split(url: str) -> tuple[str, str, str]:
    """Return scheme, login and the rest. Unlike with urlsplit, a password may contain / ? # and [."""
    scheme = re.match(r"([A-Za-z0-9+.-]+)://", url)
    login, _, server = url[scheme.end() if scheme else 0 :].rpartition("@")
    return scheme[1].lower() if scheme else "http", login, server


def login_of(proxy: str) -> dict[str, str]:
    """Return the login in a proxy's URL as the data of LOGIN_SECRET; empty if there is none."""
    _, login, _ = _split(proxy)
    user, _, password = map(urllib.parse.unquote, login.partition(":"))
    return dict(zip(_LOGIN_KEYS, (user, password), strict=True)) if login else {}


def without_login(proxy: str) -> str:
    """Return a proxy's URL as ConfigMaps, arguments and messages may contain it."""
    return f"http://{_split(proxy)[2]}"


def _with_login(proxy: str, login: Mapping[str, str]) -> str:
    quoted = ":".join(urllib.parse.quote(part, safe="", errors="replace") for part in login.values())
    return f"http://{quoted}@{_split(proxy)[2]}" if login else proxy


def with_mounted_login(proxy: str, directory: pathlib.Path) -> str:
    """Return a checked URL with the login from an optional Secret. A login in the URL takes precedence.

    Raises: ProxyUnusable.
    """
    if login_of(proxy) or not any(directory.glob("[!.]*")):  # kubelet's own entries begin with a dot
        return proxy
    try:
        login = {key: (directory / key).read_text("utf-8-sig").rstrip("\r\n") for key in _LOGIN_KEYS}
    except (FileNotFoundError, UnicodeDecodeError):
        raise ProxyUnusable(
            f"Secret {LOGIN_SECRET} needs the keys username and password, both in UTF-8; correct it"
        ) from None
    return _with_login(proxy, login)


def login_refusal(proxy: str) -> str:
    """Return what the owner of an edge should do about a proxy's status 407."""
    server = addresses.join(*place(proxy))
    fault = "rejects the user or password" if login_of(proxy) else "needs a user and password"
    return (
        f"the proxy {server} {fault} (status 407); run `hanse join --proxy http://USER:PASSWORD@{server} "
        f"--apply`, or put them into Secret {LOGIN_SECRET} and restart the agent"
    )


def grpc_options(proxy: str) -> list[tuple[str, str | int]]:
    """Return the options of a channel that uses this proxy, or none if it is empty."""
    if not proxy:
        return [("grpc.enable_http_proxy", 0)]
    options: list[tuple[str, str | int]] = [("grpc.http_proxy", without_login(proxy))]
    # gRPC ignores a proxy whose URL has an @ in its login, even as %40.
    if authorization := authorization_of(proxy):
        options.append(("grpc.http_connect_headers", f"Proxy-Authorization:{authorization}"))
    return options


def place(proxy: str) -> tuple[str, int]:
    """Return a proxy's host and port."""
    return addresses.split(proxy.rpartition("@")[2].removeprefix("http://"))


def authorization_of(proxy: str) -> str:
    """Return the value of the header Proxy-Authorization; empty without a login."""
    login = ":".join(login_of(proxy).values())
    return f"Basic {base64.b64encode(login.encode()).decode()}" if login else ""


def is_excepted(host: str, port: int | None, environment: Mapping[str, str]) -> bool:
    """Whether a host is reached without the proxy: all loopback addresses, and those in `NO_PROXY`.

    A name in `NO_PROXY` matches itself and its subdomains, an address or a network matches itself, and `*`
    matches all.
    """
    host = host.lower().rstrip(".")
    try:
        ip = addresses.ip(host)
    except ValueError:
        ip = None
    if host == "localhost" or (ip is not None and ip.is_loopback):
        return True
    listed = next((environment[name] for name in _EXCEPTIONS if environment.get(name)), "")
    for entry in listed.lower().split(","):
        name = entry.strip()
        if name == "*":
            return True
        if ip is not None:
            try:
                if ip in ipaddress.ip_network(name.strip("[]"), strict=False):
                    return True
            except ValueError:
                pass
        name, _, wanted_port = name.partition(":") if name.count(":") == 1 else (name, "", "")
        if not name or (wanted_port and wanted_port != str(port)):
            continue
        if host == name.strip("[]") or host.endswith(f".{name.lstrip('*').lstrip('.')}"):
            return True
    return False
