"""Decides which requests the page's server answers: only those of the user's own browser. Without I/O.

Other users of this machine can connect to the port, and any web site can send requests to it. So the name
of another host is refused, and the data needs two secrets, which a browser gets for a one-time token:

- A cookie, which no script reads. But the browser sends it to every port of this machine.
- A pass, which the page keeps for its own port only. But it is in the addresses that the page asks for.
"""

from __future__ import annotations

import hmac
import secrets
from collections.abc import Mapping
from urllib.parse import urlsplit

HOSTS = frozenset({"127.0.0.1", "localhost"})
"""The names by which the user's browser reaches the server. A rebound DNS name is another one."""

SECRET_BYTES = 32

_OWN_SITES = frozenset({"", "same-origin", "none"})
"""Values of Sec-Fetch-Site for requests of the page itself, and for addresses that the user typed."""


class Guard:
    """The tokens, the cookie and the pass of one server."""

    def __init__(self) -> None:
        self._secret = secrets.token_urlsafe(SECRET_BYTES)
        self.page_pass = secrets.token_urlsafe(SECRET_BYTES)
        """Only for a browser that has just redeemed a token."""
        self._tokens: set[str] = set()

    def new_token(self) -> str:
        """Return a token that gives the cookie to one browser."""
        token = secrets.token_urlsafe(SECRET_BYTES)
        self._tokens.add(token)
        return token

    def redeem(self, token: str) -> str:
        """Return the cookie's value for a token, which is used up then; empty if it is not valid."""
        matching = next((issued for issued in self._tokens if _same(issued, token)), None)
        if matching is None:
            return ""
        self._tokens.remove(matching)
        return self._secret

    def accepts(self, cookie: str, page_pass: str) -> bool:
        """Whether a request has the cookie that `redeem` returned, and the pass."""
        return _same(cookie, self._secret) and _same(page_pass, self.page_pass)


def refusal(headers: Mapping[str, str]) -> str:
    """Return why a request is not answered, with or without the cookie; empty if it is."""
    host = headers.get("Host", "")
    if _name(f"//{host}") not in HOSTS:
        return (
            "the web UI is served for 127.0.0.1 and localhost only; open the address that `hanse ui` prints"
        )
    origin = headers.get("Origin", "")
    if origin and origin != f"http://{host}":
        return "requests of other web sites are refused"
    if headers.get("Sec-Fetch-Site", "") not in _OWN_SITES and headers.get("Sec-Fetch-Mode") != "navigate":
        return "requests of other web sites are refused"
    return ""


def refusal_to_change(headers: Mapping[str, str]) -> str:
    """Return why a request may not change anything, in addition to `refusal`; empty if it may.

    The cookie is not enough, because a page on another port of this machine has it sent too. No form can send
    JSON, and no script of another origin may.
    """
    is_own = headers.get("Origin") == f"http://{headers.get('Host')}"
    is_json = headers.get("Content-Type", "").partition(";")[0] == "application/json"
    return "" if is_own and is_json else "only the web UI itself may change something"


def _name(address: str) -> str:
    try:
        return urlsplit(address).hostname or ""
    except ValueError:
        return ""


def _same(left: str, right: str) -> bool:
    return hmac.compare_digest(left.encode(errors="replace"), right.encode())
