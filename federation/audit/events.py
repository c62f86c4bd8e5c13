"""An event of the audit log, and its line.

A line is an OCSF 1.9 "API Activity" with the profiles `security_control` and `record_integrity`, as canonical
JSON (RFC 8785). Its fingerprint is the SHA-256 of the line without `fingerprint` and `signatures`, so it
covers the fingerprint of the previous line. The edge signs the fingerprint's 32 bytes with Ed25519. OCSF has
no attribute for a signature's bytes, so they are the value of the signature's `digest`.
"""

from __future__ import annotations

import binascii
import dataclasses
import enum
import hashlib
import json
from collections.abc import Mapping
from typing import Any

import pydantic_core
from cryptography.hazmat.primitives.asymmetric import ed25519

from federation.api.text import untrusted_text

MAXIMUM_LINE_BYTES = 128 * 1024
"""More than the longest line that `to_line` can return."""

_MESSAGE_CHARACTERS = 1024
NAME_CHARACTERS = 320
_MOST_ITEMS = 16
_MAXIMUM_DEPTH = (
    16  # lines have 6 levels; some hundred would overflow the stack when they are printed as YAML
)
_CONTAINERS = frozenset({dict, list})
_LARGEST_JSON_INTEGER = 2**53 - 1
_LAST_MILLISECOND = 253_402_300_799_999  # of the year 9999
_API_ACTIVITY = 6003
_OTHER = 99
_TYPE_UID = _API_ACTIVITY * 100 + _OTHER
_SHA_256 = 3
_CANONICAL_JSON = 2


class Kind(enum.StrEnum):
    """What happened.

    SENDING: at most this many bytes of a long message are about to leave. A line SENT follows.
    SENT, STOPPED: the gate let a message leave, or kept it back.
    ALLOWED, REFUSED, WAITING: the agent decided about a training, or the gate about an aggregator's evidence.
    REPAIRED: a writer removed a line that a crash had left incomplete, or those that the owner had archived.
        Both share a kind, because a verifier takes a line of an unknown kind for damage.
    KEY_REPLACED: the owner replaced the key of the log (see `handovers`), or the gate's key for masks.
    """

    SENDING = "Sending"
    SENT = "Sent"
    STOPPED = "Stopped"
    ALLOWED = "Allowed"
    REFUSED = "Refused"
    WAITING = "Waiting"
    REPAIRED = "Repaired"
    KEY_REPLACED = "KeyReplaced"


_ACTIONS = {
    Kind.SENDING: (1, "Allowed"),
    Kind.SENT: (1, "Allowed"),
    Kind.ALLOWED: (1, "Allowed"),
    Kind.STOPPED: (2, "Denied"),
    Kind.REFUSED: (2, "Denied"),
    Kind.WAITING: (2, "Denied"),
    Kind.REPAIRED: (3, "Observed"),
    Kind.KEY_REPLACED: (3, "Observed"),
}


@dataclasses.dataclass(frozen=True, slots=True)
class Event:
    """What a line states. It must contain no data. Texts are cleaned and shortened in the line.

    training: NAMESPACE/NAME.
    message_type: Flower's, such as train.
    sha256: of the message, in hexadecimal.
    reason, message: why, as a CamelCase word and as a sentence.
    filters, details: at most 16 of each are written. The names of details are ASCII.
    """

    kind: Kind
    training: str = ""
    dataset: str = ""
    app_digest: str = ""
    rule: str = ""
    round: int | None = None
    message_type: str = ""
    size_bytes: int | None = None
    sha256: str = ""
    examples: int | None = None
    filters: tuple[str, ...] = ()
    reason: str = ""
    message: str = ""
    details: Mapping[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True, slots=True)
class Position:
    """A line's place in the chain. The default is the place before the first line.

    kept_from: the oldest line that rotation had not removed when this line was written.
    """

    sequence: int = 0
    fingerprint: str = ""
    kept_from: int = 1


@dataclasses.dataclass(frozen=True, slots=True)
class Entry:
    """A line that was read. `is_intact`: it matches its own fingerprint. Its signature is not checked."""

    event: Event
    cluster: str
    time_milliseconds: int
    position: Position
    previous_fingerprint: str
    signature: bytes
    is_intact: bool


def to_line(
    event: Event, cluster: str, time_milliseconds: int, previous: Position, key: ed25519.Ed25519PrivateKey
) -> tuple[bytes, Position]:
    """Return the line that follows `previous`, with its line break, and its position."""
    sequence = previous.sequence + 1
    chain = hashlib.sha256(key.public_key().public_bytes_raw()).hexdigest()[:16]
    attestation: dict[str, object] = {"chain_uid": chain, "authority_uid": _clean(cluster)}
    if previous.sequence:
        attestation["prev_event"] = {
            "uid": f"{chain}-{previous.sequence}",
            "fingerprint": {"algorithm_id": _SHA_256, "value": previous.fingerprint},
        }
    document = _document(event, previous.kept_from) | {
        "time": time_milliseconds,
        "src_endpoint": {"name": _clean(cluster)},
        "metadata": {
            "version": "1.9.0",
            "product": {"name": "Hanse"},
            "profiles": ["record_integrity", "security_control"],
            "sequence": sequence,
            "uid": f"{chain}-{sequence}",
        },
        "attestation_list": [attestation],
    }
    fingerprint = hashlib.sha256(_canonical(document)).digest()
    attestation |= _seal(fingerprint.hex(), key.sign(fingerprint))
    return _canonical(document) + b"\n", Position(sequence, fingerprint.hex(), previous.kept_from)


def from_line(line: bytes) -> Entry | None:
    """Return None if it is not a line of an audit log."""
    try:
        # This parser and its encoder are two to three times as fast as those of the standard library.
        document = pydantic_core.from_json(line, cache_strings="keys")
        is_sorted = _has_sorted_names(document)
        (attestation,) = document["attestation_list"]
        unsealed = attestation.copy()
        stated_fingerprint = _clean(unsealed.pop("fingerprint")["value"])
        signature = binascii.a2b_base64(unsealed.pop("signatures")[0]["digest"]["value"])
        content = pydantic_core.to_json(document | {"attestation_list": [unsealed]})
        attestation |= _seal(hashlib.sha256(content).hexdigest(), signature)
        sequence = _count(document["metadata"]["sequence"])
        kept_from = _count(document["unmapped"]["kept_from"])
        if not sequence or not kept_from:
            return None
        return Entry(
            event=_event(document),
            cluster=_clean(document["src_endpoint"]["name"]),
            time_milliseconds=min(_count(document["time"]) or 0, _LAST_MILLISECOND),
            position=Position(sequence, stated_fingerprint, kept_from),
            previous_fingerprint=attestation["prev_event"]["fingerprint"]["value"] if sequence > 1 else "",
            signature=signature,
            # Comparing bytes also finds a repeated attribute, which other parsers may read differently.
            is_intact=is_sorted and pydantic_core.to_json(document) == line.rstrip(b"\r\n"),
        )
    except (ValueError, LookupError, TypeError, AttributeError):
        return None


def _has_sorted_names(document: object) -> bool:
    """Return whether all attributes are in the canonical order. Raises: ValueError for too many levels."""
    is_sorted, containers = True, list[Any]([[document]])
    for _ in range(_MAXIMUM_DEPTH + 1):
        children: list[Any] = []
        for container in containers:
            if type(container) is list:
                children += container
                continue
            children += container.values()
            if len(container) > 1 and sorted(container) != [*container]:
                is_sorted = False
        if not (containers := [child for child in children if type(child) in _CONTAINERS]):
            return is_sorted
    raise ValueError("the line has too many levels")


def _document(event: Event, kept_from: int) -> dict[str, object]:
    action_id, action = _ACTIONS[event.kind]
    is_denied = action == "Denied"
    return _present(
        category_uid=6,
        class_uid=_API_ACTIVITY,
        activity_id=_OTHER,
        activity_name=event.kind.value,
        type_uid=_TYPE_UID,
        severity_id=2 if is_denied else 1,
        action_id=action_id,
        action=action,
        status_id=2 if is_denied else 1,
        status_code=_clean(event.reason),
        message=_clean(event.message, _MESSAGE_CHARACTERS),
        actor={"app_name": _clean(event.training)} | _present(app_uid=_clean(event.app_digest)),
        api={"operation": _clean(event.message_type) or event.kind.value},
        policy=_present(name=_clean(event.rule)),
        resources=[{"type": "EdgeDataset", "name": _clean(event.dataset)}] if event.dataset else None,
        unmapped=_present(
            kept_from=kept_from,
            round=_count(event.round),
            bytes=_count(event.size_bytes),
            sha256=_clean(event.sha256),
            examples=_count(event.examples),
            filters=[_clean(name) for name in event.filters[:_MOST_ITEMS]],
            details={_clean(name): _clean(text) for name, text in list(event.details.items())[:_MOST_ITEMS]},
        ),
    )


def _event(document: Mapping[str, Any]) -> Event:
    unmapped = document["unmapped"]
    kind = Kind(document["activity_name"])
    operation = _clean(document["api"]["operation"])
    return Event(
        kind=kind,
        training=_clean(document["actor"]["app_name"]),
        dataset=_clean(document["resources"][0]["name"]) if "resources" in document else "",
        app_digest=_clean(document["actor"].get("app_uid", "")),
        rule=_clean(document.get("policy", {}).get("name", "")),
        round=_count(unmapped.get("round")),
        message_type="" if operation == kind else operation,
        size_bytes=_count(unmapped.get("bytes")),
        sha256=_clean(unmapped.get("sha256", "")),
        examples=_count(unmapped.get("examples")),
        filters=tuple(map(_clean, unmapped.get("filters", ()))),
        reason=_clean(document.get("status_code", "")),
        message=_clean(document.get("message", ""), _MESSAGE_CHARACTERS),
        details={_clean(name): _clean(text) for name, text in unmapped.get("details", {}).items()},
    )


def _seal(fingerprint: str, signature: bytes) -> dict[str, object]:
    """The attributes are in the canonical order, because `from_line` does not sort them."""
    value = binascii.b2a_base64(signature, newline=False).decode()
    digest = {"algorithm": "Ed25519", "algorithm_id": _OTHER, "value": value}
    return {
        "fingerprint": {"algorithm_id": _SHA_256, "value": fingerprint},
        "signatures": [
            {
                "algorithm": "Ed25519",
                "algorithm_id": _OTHER,
                "digest": digest,
                "serialization_id": _CANONICAL_JSON,
            }
        ],
    }


def _canonical(document: object) -> bytes:
    # This equals RFC 8785, because a line has no fractions and its attributes' names are ASCII.
    return json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()


def _present(**attributes: object) -> dict[str, object]:
    return {name: value for name, value in attributes.items() if value or value == 0}


def _clean(text: str, characters: int = NAME_CHARACTERS) -> str:
    return text[:characters] if text.isprintable() else untrusted_text.one_line(text, characters)


def _count(number: int | None) -> int | None:
    return int(number) if number is not None and 0 <= number <= _LARGEST_JSON_INTEGER else None
