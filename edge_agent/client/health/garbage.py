"""Frees what an app has left of earlier messages.

Flower's records and many models refer to themselves, so only the garbage collector frees them. It counts
objects and not bytes, and so may keep a model for hundreds of messages. A collection after each message would
slow small rounds down, so one follows only a message that may have left much.
"""

from __future__ import annotations

import contextlib
import gc
import sys
import time

from federation.flower import arrays as flower_arrays
from federation.system import allocator, operating_system

GROWTH_BYTES = 32 * 2**20
"""How much more memory than after the last collection the process may have."""

LONG_MESSAGE_SECONDS = 1.0
"""After this much work, a collection costs little. It covers memory that is not measured, as that of JAX."""


class Collector:
    """Belongs to the thread that runs the app. growth_bytes: see GROWTH_BYTES."""

    def __init__(self, growth_bytes: int = GROWTH_BYTES) -> None:
        self._growth_bytes = growth_bytes
        self._least_bytes = _measure_memory()
        self._began_at, self._is_large = 0.0, False

    def on_message(self, array_bytes: int) -> None:
        self._began_at, self._is_large = time.monotonic(), array_bytes >= flower_arrays.SPOOL_FROM_BYTES

    def collect_if_due(self) -> None:
        """Call it after the reply, when nothing refers to the message any more."""
        used_bytes = _measure_memory()
        self._least_bytes = min(self._least_bytes, used_bytes)
        if self._is_large:
            gc.collect()
        elif used_bytes - self._least_bytes >= self._growth_bytes:
            gc.collect()
            allocator.return_free_pages()  # otherwise the next model would not show as growth
            self._least_bytes = _measure_memory()
        elif time.monotonic() - self._began_at >= LONG_MESSAGE_SECONDS:
            gc.collect()


def _measure_memory() -> int:
    """Return the bytes of the process, and of torch's tensors on GPUs."""
    used_bytes = operating_system.resident_bytes()
    cuda = sys.modules.get("torch.cuda")
    if cuda is not None and cuda.is_initialized():
        with contextlib.suppress(RuntimeError):  # the allocator does not know this device
            used_bytes += sum(map(cuda.memory_allocated, range(cuda.device_count())))
    return used_bytes
