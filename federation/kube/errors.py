"""The errors of an API server as exceptions, each with one sentence for users.

They are built from the server's `Status` object and keep its message, which also contains the messages of CEL
rules.
"""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Mapping
from typing import Any


@dataclasses.dataclass(frozen=True, slots=True)
class Cause:
    """One fault of an object: the path of the field, and what is wrong with it."""

    field: str
    message: str


class KubernetesError(Exception):
    """A request to the API server failed. The base class of all errors in this package.

    status: the HTTP status; 0 if there was no response.
    reason: the server's reason, such as `AlreadyExists`; may be empty.
    causes: the faults of individual fields, if the server reports them.
    """

    def __init__(
        self, message: str, *, status: int = 0, reason: str = "", causes: tuple[Cause, ...] = ()
    ) -> None:
        super().__init__(message)
        self.status = status
        self.reason = reason
        self.causes = causes

    @property
    def lasting(self) -> bool:
        """Whether the same request will fail again. Quotas, roles, tokens and webhooks may change, so their
        errors are not lasting.
        """
        return isinstance(self, (Invalid, NotConfigured))


class NotFound(KubernetesError):
    """The object or its kind does not exist."""


class UnknownKind(NotFound):
    """The API server has no such path, because the kind is not installed."""


class Conflict(KubernetesError):
    """The object has changed since it was read, or another field manager owns a field. Read it again."""


class AlreadyExists(KubernetesError):
    """An object with this name already exists."""


class Gone(KubernetesError):
    """The server no longer has the changes since that resource version. List again."""


class Forbidden(KubernetesError):
    """These credentials are not allowed to do this, or are unknown."""


class Invalid(KubernetesError):
    """The API server rejects the object. The message is the server's."""


class UndeclaredFields(Invalid):
    """The object has fields that the definition of its kind lacks, as that of an older hub does."""

    @property
    def fields(self) -> frozenset[str]:
        """Their paths, such as `spec.purpose`."""
        return frozenset(cause.field for cause in self.causes)


class Unreachable(KubernetesError):
    """The API server does not answer, or cannot serve requests now."""


class AnswerTooLarge(Unreachable):
    """An answer is beyond the client's limit."""


class CommandFailed(KubernetesError):
    """A command in a container failed."""


class NotConfigured(KubernetesError):
    """There is neither a kubeconfig nor a service account."""


_BY_REASON: Mapping[str, type[KubernetesError]] = {
    "AlreadyExists": AlreadyExists,
    "Conflict": Conflict,
    "Expired": Gone,
    "Gone": Gone,
}
_BY_STATUS: Mapping[int, type[KubernetesError]] = {
    400: Invalid,
    401: Forbidden,
    403: Forbidden,
    404: NotFound,
    409: Conflict,
    410: Gone,
    413: Invalid,
    415: Invalid,
    422: Invalid,
    429: Unreachable,
}


_DENIED = re.compile(
    r'admission webhook "[^"]*" denied the request|ValidatingAdmissionPolicy .* denied request'
)
"""Messages of a cluster's admission policies, which have status 400 or 422 unless the policy sets another
one.
"""
# The server tells these two faults from others only in its message.
_UNDECLARED = re.compile(r"\.?(\S*): (field not declared in schema)")
_UNKNOWN_PATH = re.compile("page not found|could not find the requested resource")


def from_answer(status: int, body: bytes, action: str) -> KubernetesError:
    """Return the error for a response with status 400 or above. `action` names the request (`get jobs
    a/b`).
    """
    try:
        parsed = json.loads(body)
    except (ValueError, RecursionError):
        parsed = {}
    if not isinstance(parsed, dict):
        parsed = {}
    text = body.decode(errors="replace").strip()[:300]
    try:
        return from_status({"code": status, **parsed}, action, text)
    except (ValueError, TypeError, AttributeError):  # the JSON of a gateway, and no Status
        return from_status({"code": status}, action, text)


def from_status(answer: Mapping[str, Any], action: str, text: str = "") -> KubernetesError:
    """Return the error for a `Status` object. `text` is used if it has no message."""
    status = int(answer.get("code") or 0)
    reason = str(answer.get("reason") or "")
    message = str(answer.get("message") or text or f"the API server answered {status}")
    causes = tuple(
        Cause(str(cause.get("field", "")), str(cause.get("message", "")))
        for cause in ((answer.get("details") or {}).get("causes") or ())
    )
    kind = _BY_REASON.get(reason) or _BY_STATUS.get(status)
    if undeclared := _UNDECLARED.findall(message):  # server-side apply answers this with status 500
        kind, causes = UndeclaredFields, tuple(Cause(field, fault) for field, fault in undeclared)
    if kind is NotFound and _UNKNOWN_PATH.search(message):
        kind = UnknownKind
    if kind is Conflict and (answer.get("details") or {}).get("kind") == "resourcequotas":
        kind = Unreachable  # two requests used one quota at the same time, and this one was not carried out
    if kind is Invalid and _DENIED.search(message):
        kind = Forbidden  # the object is valid, and the policy may change
    if kind is None:
        kind = Unreachable if status >= 500 else KubernetesError
    if status == 401:
        message = "the API server does not know these credentials; check the kubeconfig or the token"
    return kind(f"{action}: {message}", status=status, reason=reason, causes=causes)
