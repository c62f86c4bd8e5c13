"""The digest that identifies and verifies an array in the protocol: BLAKE3, 32 bytes.

Within a round, a model is hashed once by its sender and once by each receiver. BLAKE3 is several times faster
than SHA-256. It is as hard to forge, which matters because a client may claim to have an array already.
Values that users compare (the digests of model files, apps and certificates) are SHA-256, which common tools
support.
"""

from __future__ import annotations

import blake3

DIGEST_BYTES = 32


def digest(data: bytes | bytearray | memoryview) -> bytes:
    return blake3.blake3(data).digest(DIGEST_BYTES)


def start() -> blake3.blake3:
    """Return a hash object without data, to be updated in parts."""
    return blake3.blake3()
