"""An authentication plugin for MLflow's client, which sees each request and each response.

Without a plugin, the client would send a password from ~/.netrc or ~/.mlflow/credentials to the server, and
would read a response of any size into memory. Its errors also omit the HTTP status, which the user needs to
tell a wrong password from a redirect or an overloaded server.
"""

from __future__ import annotations

import base64
import functools
import os
from collections.abc import Callable, Mapping
from typing import Any, Final

from federation import http_requests

NAME: Final = "hanse"
"""The value of MLFLOW_TRACKING_AUTH that selects this plugin."""

USERNAME: Final = "MLFLOW_TRACKING_USERNAME"
PASSWORD: Final = "MLFLOW_TRACKING_PASSWORD"  # noqa: S105
TOKEN: Final = "MLFLOW_TRACKING_TOKEN"  # noqa: S105
CREDENTIALS: Final = (USERNAME, PASSWORD, TOKEN)
"""MLflow's names for its environment variables, which are also the keys of a Secret."""

MAXIMUM_ANSWER_BYTES: Final = 64 * 2**20
"""A run is returned with the last value of each metric. This is enough for 300,000 of them."""


class RejectedError(Exception):
    """A response with a status that is not about the request's content. The text is its body or Location."""

    def __init__(self, status: int, detail: str) -> None:
        super().__init__(detail)
        self.status = status


class _Provider:
    def get_name(self) -> str:
        return NAME

    def get_auth(self) -> Callable[[Any], Any]:
        return _prepare


@functools.cache
def register() -> None:
    """Add the plugin to this process. An entry point would also load it into the user's own MLflow."""
    from mlflow.tracking.request_auth import registry

    registry._request_auth_provider_registry.register(_Provider)


def build_authorization(credentials: Mapping[str, str]) -> str:
    """Return the Authorization header, or an empty string. A token takes precedence. Raises: ValueError."""
    if token := credentials.get(TOKEN, "").strip():
        if not token.isprintable():
            raise ValueError(f"{TOKEN} has a line break or a control character; remove it")
        return f"Bearer {token}"
    if name := credentials.get(USERNAME, "").strip():
        user = f"{name}:{credentials.get(PASSWORD, '').strip()}"
        return f"Basic {base64.b64encode(user.encode()).decode()}"
    return ""


def _prepare(request: Any) -> Any:
    request.headers.pop("Authorization", None)
    if authorization := build_authorization(os.environ):
        request.headers["Authorization"] = authorization
    request.register_hook("response", _check)
    return request


def _check(response: Any, **_: object) -> None:
    """Read a response before MLflow does. Raises: RejectedError, http_requests.TooLarge, OSError."""
    body = bytearray()
    with response:
        for chunk in response.iter_content(2**16):
            body += chunk
            if len(body) > MAXIMUM_ANSWER_BYTES:
                raise http_requests.TooLarge(MAXIMUM_ANSWER_BYTES)
    response._content = bytes(body)
    status = response.status_code
    if 300 <= status < 400:
        raise RejectedError(status, response.headers.get("Location", "another address"))
    if status in (401, 403, 429) or status >= 500:
        raise RejectedError(status, body.decode(errors="replace"))
