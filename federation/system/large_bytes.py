"""Builds the `bytes` of a large array in place, on huge pages where Linux offers them.

A large block comes straight from the operating system, so filling it causes a page fault for every 4 KiB,
which takes several times as long as the copy itself. numpy avoids that by asking for transparent huge pages,
but Flower keeps its arrays as `bytes`, for which Python does not ask.
"""

from __future__ import annotations

import io

from federation.system import allocator, operating_system


class Builder:
    """Collects the parts of one `bytes` object of a known length, and copies each part only once.

    The parts of a large object are copied as they arrive, so that their memory can be reused. Those of a
    small one are joined at the end, and must not change until then.
    """

    def __init__(self, length: int) -> None:
        self._parts: list[bytes | memoryview] = []
        self._block: io.BytesIO | None = None
        if length >= allocator.MAPPED_BLOCK_BYTES:
            # Zeros use no memory until they are overwritten. As long as a BytesIO has the only reference
            # to its bytes, CPython writes into them, and later returns them, without a copy.
            self._block = io.BytesIO(bytes(length))
            with self._block.getbuffer() as memory:
                operating_system.advise_huge_pages(memory)

    def append(self, part: bytes | memoryview) -> None:
        if self._block is None:
            self._parts.append(part)
        else:
            self._block.write(part)

    def finish(self) -> bytes:
        """Return everything that was appended."""
        if self._block is None:
            return b"".join(self._parts)
        self._block.truncate()
        return self._block.getvalue()
