"""The line with which one key of an audit log hands over to the next. Pure.

The old key signs the line, which names the new key. The new key *endorses* the old one and the line before,
whose fingerprint covers the whole log. So either key verifies the log across the change. With the new key, a
thief of the old one can change no line, not even an earlier one.
"""

from __future__ import annotations

import dataclasses

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ed25519

from federation.audit import events

_PREVIOUS, _NEXT, _ENDORSEMENT = "previous_key", "next_key", "endorsement"


@dataclasses.dataclass(frozen=True, slots=True)
class Handover:
    previous_key: ed25519.Ed25519PublicKey
    next_key: ed25519.Ed25519PublicKey


def event(
    previous_key: ed25519.Ed25519PublicKey, next_key: ed25519.Ed25519PrivateKey, previous_fingerprint: str
) -> events.Event:
    details = {
        _PREVIOUS: previous_key.public_bytes_raw().hex(),
        _NEXT: next_key.public_key().public_bytes_raw().hex(),
        _ENDORSEMENT: next_key.sign(_endorsed(previous_key, previous_fingerprint)).hex(),
    }
    message = "the owner has replaced the key of the audit log"
    return events.Event(events.Kind.KEY_REPLACED, message=message, details=details)


def read(entry: events.Entry) -> Handover | None:
    """Return the handover in a line, if the new key has endorsed it. The line's signature is not checked."""
    if entry.event.kind is not events.Kind.KEY_REPLACED:
        return None
    details = entry.event.details
    try:
        previous_key, next_key = (
            ed25519.Ed25519PublicKey.from_public_bytes(bytes.fromhex(details[name]))
            for name in (_PREVIOUS, _NEXT)
        )
        endorsed = _endorsed(previous_key, entry.previous_fingerprint)
        next_key.verify(bytes.fromhex(details[_ENDORSEMENT]), endorsed)
    except (KeyError, ValueError, InvalidSignature):
        return None
    return Handover(previous_key, next_key)


def _endorsed(previous_key: ed25519.Ed25519PublicKey, previous_fingerprint: str) -> bytes:
    """A line's signature covers exactly 32 bytes, so neither can pass for the other."""
    return f"hanse audit handover {previous_key.public_bytes_raw().hex()} {previous_fingerprint}".encode()
