"""All reasons for which the hub denies a call, shared by both sides.

A denial is sent as a gRPC status, with a sentence for users in its details, and the reason in the trailing
metadata `hanse-denial`. The receiver acts only on the reason, never on the sentence or the status.
"""

from __future__ import annotations

import string
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from federation.api.text import untrusted_text

METADATA_KEY: Final = "hanse-denial"

# A peer's message goes into logs and conditions. Kubernetes also limits the message of a condition.
MAXIMUM_MESSAGE_CHARACTERS: Final = 1024


class Reason(StrEnum):
    """Why a call is denied. The value is sent, and never changes its meaning."""

    UNKNOWN_IDENTITY = "UnknownIdentity"
    NOT_AUTHORISED = "NotAuthorised"
    WRONG_LISTENER = "WrongListener"
    WRONG_TRAINING = "WrongTraining"
    REVOKED = "Revoked"
    EXPELLED = "Expelled"
    CERTIFICATE_EXPIRED = "CertificateExpired"
    TLS_TOO_OLD = "TlsTooOld"
    TOKEN_MALFORMED = "TokenMalformed"  # noqa: S105  # a reason, not a secret
    TOKEN_UNKNOWN = "TokenUnknown"  # noqa: S105
    TOKEN_USED = "TokenUsed"  # noqa: S105
    TOKEN_EXPIRED = "TokenExpired"  # noqa: S105
    TOKEN_FOR_OTHER_CLUSTER = "TokenForOtherCluster"  # noqa: S105
    KEY_UNKNOWN = "KeyUnknown"
    CLUSTER_NAME_INVALID = "ClusterNameInvalid"
    CLUSTER_NAME_TAKEN = "ClusterNameTaken"
    CSR_INVALID = "CsrInvalid"
    UNSUPPORTED_PROTOCOL = "UnsupportedProtocol"
    UNKNOWN_ASSIGNMENT = "UnknownAssignment"
    UNKNOWN_BUNDLE = "UnknownBundle"
    UNKNOWN_BLOB = "UnknownBlob"
    UNKNOWN_TRAINING = "UnknownTraining"
    TRAINING_ENDED = "TrainingEnded"
    NOT_EXPECTED = "NotExpected"
    NOT_ATTESTED = "NotAttested"
    BAD_MESSAGE = "BadMessage"
    SESSION_REPLACED = "SessionReplaced"
    ALREADY_CONNECTED = "AlreadyConnected"
    DUPLICATE_AGENT = "DuplicateAgent"
    BUSY = "Busy"
    SHUTTING_DOWN = "ShuttingDown"
    INTERNAL = "Internal"


@dataclass(frozen=True, slots=True)
class Entry:
    """One reason in the catalogue.

    status: the name of a gRPC status code.
    template: a `str.format` template for the fields of `Denied(reason, **fields)`.
    may_retry: whether the same call with the same identity can succeed later, without a person's action.
    """

    status: str
    template: str
    may_retry: bool = False

    @property
    def fields(self) -> frozenset[str]:
        return frozenset(name for _, name, _, _ in string.Formatter().parse(self.template) if name)


CATALOGUE: Final[dict[Reason, Entry]] = {
    Reason.UNKNOWN_IDENTITY: Entry(
        "UNAUTHENTICATED",
        "the certificate names no identity of this federation: {detail}; join again with a new token",
    ),
    Reason.NOT_AUTHORISED: Entry("PERMISSION_DENIED", "{identity} may not call {method}"),
    Reason.WRONG_LISTENER: Entry(
        "PERMISSION_DENIED", "{method} is not served at this address; use the {listener} address"
    ),
    Reason.WRONG_TRAINING: Entry(
        "PERMISSION_DENIED",
        "the certificate is for training {got} and this aggregator serves {want}; "
        "connect to the aggregator of {got}",
    ),
    Reason.REVOKED: Entry(
        "UNAUTHENTICATED", "the certificate of {identity} is revoked; join again with a new token"
    ),
    Reason.EXPELLED: Entry(
        "PERMISSION_DENIED",
        "cluster {cluster} is expelled from the federation; ask the hub administrator for a new token",
    ),
    Reason.CERTIFICATE_EXPIRED: Entry(
        "UNAUTHENTICATED", "the certificate of {identity} expired at {expired_at}; connect with a renewed one"
    ),
    Reason.TLS_TOO_OLD: Entry(
        "UNAUTHENTICATED",
        "the connection uses {version} and TLS 1.3 is needed; update the caller's TLS library",
    ),
    Reason.TOKEN_MALFORMED: Entry(
        "INVALID_ARGUMENT",
        "this is not a join token, which looks like hanse_<id>.<secret>; copy the whole token",
    ),
    Reason.TOKEN_UNKNOWN: Entry(
        "PERMISSION_DENIED",
        "no such join token at this hub; ask the hub administrator for a new one (hanse token create)",
    ),
    Reason.TOKEN_USED: Entry(
        "PERMISSION_DENIED",
        "the join token {token_id} was used already; ask the hub administrator for a new one (hanse token "
        "create)",
    ),
    Reason.TOKEN_EXPIRED: Entry(
        "PERMISSION_DENIED",
        "the join token {token_id} expired at {expired_at}; ask the hub administrator for a new one (hanse "
        "token create)",
    ),
    Reason.TOKEN_FOR_OTHER_CLUSTER: Entry(
        "PERMISSION_DENIED",
        "the join token {token_id} is for another cluster than {cluster}; use the name that it was made for",
    ),
    Reason.KEY_UNKNOWN: Entry(
        "PERMISSION_DENIED",
        "the hub does not know {cluster} by this key, and there is no token; ask the hub administrator for "
        "one (hanse token create --cluster {cluster})",
    ),
    Reason.CLUSTER_NAME_INVALID: Entry(
        "INVALID_ARGUMENT", "the cluster name is not usable: {detail}; choose another name"
    ),
    Reason.CLUSTER_NAME_TAKEN: Entry(
        "ALREADY_EXISTS",
        "the name {cluster} is another cluster's, or is kept for one; choose another, or ask the hub "
        "administrator for a token for this one (hanse token create --cluster {cluster})",
    ),
    Reason.CSR_INVALID: Entry(
        "INVALID_ARGUMENT", "the certificate request is not acceptable: {detail}; make a new key and request"
    ),
    Reason.UNSUPPORTED_PROTOCOL: Entry(
        "FAILED_PRECONDITION",
        "the caller speaks protocol {their_oldest} to {their_newest} "
        "and this side {our_oldest} to {our_newest}; update the older of the two",
    ),
    Reason.UNKNOWN_ASSIGNMENT: Entry(
        "NOT_FOUND", "cluster {cluster} has no assignment for training {training} and dataset {dataset}"
    ),
    Reason.UNKNOWN_BUNDLE: Entry(
        "NOT_FOUND", "no app bundle {digest} belongs to an assignment of cluster {cluster}"
    ),
    Reason.UNKNOWN_BLOB: Entry("NOT_FOUND", "the hub has no wheel or file {sha256} for this training"),
    Reason.UNKNOWN_TRAINING: Entry("NOT_FOUND", "there is no training {training} at this hub"),
    Reason.TRAINING_ENDED: Entry("FAILED_PRECONDITION", "training {training} has ended"),
    Reason.NOT_EXPECTED: Entry(
        "FAILED_PRECONDITION",
        "cluster {cluster} does not take part in training {training} at present: {detail}",
        may_retry=True,
    ),
    Reason.NOT_ATTESTED: Entry("FAILED_PRECONDITION", "attestation failed: {detail}", may_retry=True),
    Reason.BAD_MESSAGE: Entry("INVALID_ARGUMENT", "a message cannot be understood: {detail}"),
    Reason.SESSION_REPLACED: Entry(
        "ABORTED", "{identity} opened a newer session; only one of them can be open at a time"
    ),
    Reason.ALREADY_CONNECTED: Entry(
        "UNAVAILABLE", "an earlier agent of {cluster} is still connected; wait until it ends", may_retry=True
    ),
    Reason.DUPLICATE_AGENT: Entry(
        "FAILED_PRECONDITION",
        "another agent uses the name and certificate of {cluster}, as after copying a virtual machine, and "
        "it was there first; switch one of them off, or let the copy join with a new token and another name",
        may_retry=True,
    ),
    Reason.BUSY: Entry("UNAVAILABLE", "the hub is busy: {detail}; try again later", may_retry=True),
    Reason.SHUTTING_DOWN: Entry("UNAVAILABLE", "the hub is shutting down; connect again", may_retry=True),
    Reason.INTERNAL: Entry("INTERNAL", "the hub failed to answer {method}; see its log", may_retry=True),
}


@dataclass(frozen=True, slots=True)
class Denial:
    reason: Reason
    message: str
    """One printable line, because a peer may have sent parts of it."""

    @property
    def status(self) -> str:
        """The name of the gRPC status code with which it is sent."""
        return CATALOGUE[self.reason].status

    @property
    def may_retry(self) -> bool:
        """Whether the same call can succeed later, without a person's action."""
        return CATALOGUE[self.reason].may_retry

    def __str__(self) -> str:
        return self.message


class Denied(Exception):
    """Raised by a handler to deny a call: `raise Denied(Reason.UNKNOWN_BUNDLE, digest=..., cluster=...)`.

    The server interceptor converts it to status, details and trailing metadata.
    """

    def __init__(self, reason: Reason | Denial, **fields: object) -> None:
        self.denial = reason if isinstance(reason, Denial) else denial(reason, **fields)
        super().__init__(self.denial.message)

    @property
    def reason(self) -> Reason:
        return self.denial.reason


def denial(reason: Reason, **fields: object) -> Denial:
    """Return a denial with the reason's template filled in.

    Raises: KeyError if a field of the template is missing.
    """
    return Denial(reason, _clean(CATALOGUE[reason].template.format(**fields)))


def trailing_metadata(denied: Denial) -> tuple[tuple[str, str], ...]:
    return ((METADATA_KEY, denied.reason.value),)


def from_rpc_error(error: Any) -> Denial | None:
    """Return the denial of a failed call (`grpc.RpcError` or `grpc.aio.AioRpcError`).

    None if the failure is not a denial, or if this version does not know its reason.
    """
    details = error.details() or ""
    for key, value in error.trailing_metadata() or ():
        if key == METADATA_KEY:
            try:
                return Denial(Reason(value if isinstance(value, str) else value.decode()), _clean(details))
            except ValueError:
                return None
    return None


def _clean(message: str) -> str:
    return untrusted_text.one_line(message, MAXIMUM_MESSAGE_CHARACTERS)
