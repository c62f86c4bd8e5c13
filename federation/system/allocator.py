"""Configures when the C library returns freed memory to the operating system.

By default, glibc soon serves blocks of up to 32 MiB from heaps, one for each of several threads, and returns
their memory late or never. A process that sends and averages models constantly frees such blocks, and would
use up to twice the memory that it needs. Returning all blocks at once is no better: each new block causes a
page fault for every 4 KiB, which takes half the time of an average. So tensors of common sizes stay on one
heap, whose free end is returned when it is large. Free pages that large transfers leave between blocks are
returned separately: by an aggregator before it aggregates, which needs longer blocks, and by a client before
and after it receives a model. Without glibc this module does nothing.
"""

from __future__ import annotations

import gc

from federation.system import operating_system

MAPPED_BLOCK_BYTES = 16 * 1024 * 1024
"""Blocks of at least this size are mapped separately and returned when they are freed. Few tensors are
larger.
"""

KEPT_FREE_BYTES = 64 * 1024 * 1024
"""How much free memory may remain at the end of the heap."""

CLIENT_KEPT_FREE_BYTES = 8 * 1024 * 1024
"""The same for each of a client's heaps. 64 MiB would raise its peak by half a model of 100 MB."""

POOL_KEPT_FREE_BYTES = 128 * 1024 * 1024
"""The same for a process with many clients, whose next turn needs that memory again. With 8 MiB, the page
faults of a small CNN took 7 % of its training's time.
"""

ARENAS = 1
"""The number of heaps in an aggregator. With one heap, the app's thread can reuse what the event loop has
freed. Rounds take as long as with two (1 and 100 MB).
"""

YOUNG_OBJECTS_PER_CLUSTER = 100
"""After this many new objects for each cluster, Python's garbage collector runs."""

_M_TRIM_THRESHOLD = -1
_M_MMAP_THRESHOLD = -3
_M_ARENA_MAX = -8


def return_large_blocks(arenas: int | None = ARENAS, kept_free_bytes: int = KEPT_FREE_BYTES) -> bool:
    """Apply the limits above to this process. arenas: the number of heaps; None for the library's default.

    Returns whether the limits are in force.
    """
    mallopt = operating_system.c_function("mallopt")
    if mallopt is None:
        return False
    settings = [(_M_TRIM_THRESHOLD, kept_free_bytes), (_M_MMAP_THRESHOLD, MAPPED_BLOCK_BYTES)]
    if arenas is not None:
        settings.append((_M_ARENA_MAX, arenas))
    return all([mallopt(name, value) for name, value in settings])


def collect_for(clusters: int) -> None:
    """Let the objects of one message to each cluster die before the garbage collector visits them.

    Otherwise they count as old. Each cluster then causes more collections of all objects, and makes each one
    longer, so the cost of a round grows with the square of the clusters. A higher threshold, such as one
    that an app has set, stays.
    """
    gc.set_threshold(max(gc.get_threshold()[0], YOUNG_OBJECTS_PER_CLUSTER * clusters))


def return_free_pages() -> bool:
    """Return free pages between used blocks to the operating system. Return whether there were any.

    Each page causes a page fault when it is used again.
    """
    malloc_trim = operating_system.c_function("malloc_trim")
    return malloc_trim is not None and bool(malloc_trim(0))
