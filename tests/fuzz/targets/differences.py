"""A block that is sent as a difference. Parts: the block's length as text, and the difference."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from federation.wire.encoding import codec, delta_encoding
from tests.fuzz import inputs

_DIGEST = b"d" * 32
_BASE = np.linspace(-1, 1, 2**18).tobytes()


def seeds() -> Iterator[list[bytes]]:
    changed = np.frombuffer(_BASE).copy()
    changed[::50] += 1e-3
    for width in (1, 2, 4, 8):
        for position, length in ((0, 512), (8192, 4096)):
            pair = delta_encoding.Pair(b"", changed.tobytes(), _DIGEST, _BASE, width)
            yield [str(length).encode(), delta_encoding.encode(pair, position, length) or b""]
        unchanged = delta_encoding.Pair(b"", _BASE, _DIGEST, _BASE, width)
        yield [str(2**20).encode(), delta_encoding.encode(unchanged, 0, 2**20) or b""]


def read(parts: list[bytes]) -> bool:
    digits, encoded = inputs.padded(parts, 2)
    length = int(digits[:20]) if digits.isdigit() else 0
    try:
        block = bytes(delta_encoding.decode(encoded, length, {_DIGEST: _BASE}.get))
    except codec.WireError:
        return False
    assert len(block) == length
    return True
