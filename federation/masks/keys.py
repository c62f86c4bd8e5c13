"""Digests, signatures and key agreement. Each use names its purpose, so that no value serves two."""

from __future__ import annotations

import hashlib

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ed25519, x25519

SECRET_BYTES = 32


def derive(purpose: str, *parts: bytes | str | int) -> bytes:
    """Return 32 bytes: a digest of the parts, or a key if one of them is secret."""
    hasher = hashlib.blake2b(digest_size=SECRET_BYTES, person=b"hanse masks 1")
    for part in (purpose, *parts):
        encoded = part if isinstance(part, bytes) else str(part).encode()
        hasher.update(len(encoded).to_bytes(8) + encoded)
    return hasher.digest()


def verifying_key(signing_key: bytes) -> bytes:
    return ed25519.Ed25519PrivateKey.from_private_bytes(signing_key).public_key().public_bytes_raw()


def fingerprint(gate_key: bytes) -> str:
    """Return the text that owners exchange for a verifying key."""
    return f"sha256:{hashlib.sha256(gate_key).hexdigest()}"


def sign(signing_key: bytes, digest: bytes) -> bytes:
    return ed25519.Ed25519PrivateKey.from_private_bytes(signing_key).sign(digest)


def is_signed(gate_key: bytes, digest: bytes, signature: bytes) -> bool:
    try:
        ed25519.Ed25519PublicKey.from_public_bytes(gate_key).verify(signature, digest)
    except InvalidSignature:
        return False
    return True


def public_key(private_key: bytes) -> bytes:
    return x25519.X25519PrivateKey.from_private_bytes(private_key).public_key().public_bytes_raw()


def agree(private_key: bytes, other_public_key: bytes) -> bytes:
    """Return the secret of two X25519 keys. Raises: ValueError for a key that would make it predictable."""
    peer_key = x25519.X25519PublicKey.from_public_bytes(other_public_key)
    return x25519.X25519PrivateKey.from_private_bytes(private_key).exchange(peer_key)
