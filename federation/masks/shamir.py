"""Shamir's secret sharing: `threshold` shares give the secret, and fewer say nothing about it."""

from __future__ import annotations

import hashlib
import math
from collections.abc import Iterable, Mapping

from federation.masks import keys

_PRIME = 2**521 - 1
SHARE_BYTES = 66


def split(secret: bytes, threshold: int, holders: Iterable[int], randomness: bytes) -> dict[int, bytes]:
    """Return the share of each holder, a number from 0. randomness: secret, and used for nothing else."""
    stream = hashlib.shake_256(randomness).digest(SHARE_BYTES * (threshold - 1))
    coefficients = [
        int.from_bytes(stream[at : at + SHARE_BYTES]) for at in range(0, len(stream), SHARE_BYTES)
    ]
    shares = {}
    for holder in holders:
        share = 0
        for coefficient in (*coefficients, int.from_bytes(secret)):
            share = share * (holder + 1) + coefficient
        shares[holder] = (share % _PRIME).to_bytes(SHARE_BYTES)
    return shares


def combine(shares: Mapping[int, bytes]) -> bytes:
    """Return the secret. Too few or wrong shares give other bytes."""
    secret = 0
    for holder, share in shares.items():
        peers = [peer for peer in shares if peer != holder]
        inverse = pow(math.prod(peer - holder for peer in peers), -1, _PRIME)
        secret += int.from_bytes(share) * math.prod(peer + 1 for peer in peers) * inverse
    return (secret % _PRIME).to_bytes(SHARE_BYTES)[-keys.SECRET_BYTES :]
