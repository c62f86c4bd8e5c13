"""Keeps one copy of each array that several clients of a process have received."""

from __future__ import annotations

import collections
import sys


class SharedArrays:
    """Belongs to one thread. Arrays are immutable bytes, whose digests their links have verified."""

    def __init__(self) -> None:
        self._arrays = collections.OrderedDict[bytes, bytes]()

    def get(self, digest: bytes) -> bytes | None:
        return self._arrays.get(digest)

    def share(self, digest: bytes, content: bytes) -> bytes:
        """Return the first copy with this digest. Each call also forgets up to two that no client holds."""
        shared = self._arrays.setdefault(digest, content)
        for _ in range(2):
            oldest = next(iter(self._arrays))
            if sys.getrefcount(self._arrays[oldest]) <= 2:  # bytes allow no weak references
                del self._arrays[oldest]
            else:
                self._arrays.move_to_end(oldest)
        return shared
