"""Tests how much memory glibc returns to the kernel. Each test uses a separate process, because the settings
cannot be undone.
"""

from __future__ import annotations

import gc
import platform
import subprocess
import sys

import pytest

from federation.system import allocator

pytestmark = pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="glibc's allocator only")

PIECES = """
import re, threading
from pathlib import Path
from federation.system import allocator

def resident():
    return int(re.search(r"VmRSS:\\s+(\\d+)", Path("/proc/self/status").read_text())[1]) * 1024

assert allocator.return_large_blocks()
before, blocks = resident(), []

def transfers():  # 64 MB in chunks of 64 KiB; every other one is still in use when they are over
    blocks.extend(b"x" * 65536 for _ in range(1000))
    del blocks[::2]

thread = threading.Thread(target=transfers)
thread.start()
thread.join()
scattered = resident() - before
assert allocator.return_free_pages()
print(scattered, resident() - before)
"""


def test_what_transfers_leave_between_blocks_in_use_is_given_back() -> None:
    """Half of the chunks are freed, but none at the end of the heap. Their pages are returned on request."""
    ended = subprocess.run([sys.executable, "-c", PIECES], capture_output=True, text=True, check=True)
    scattered, left = map(int, ended.stdout.split())
    assert scattered > 60_000_000
    assert left < 40_000_000


def test_clusters_raise_the_collectors_threshold_and_never_lower_it() -> None:
    before = gc.get_threshold()
    try:
        gc.set_threshold(2000)
        allocator.collect_for(3)
        assert gc.get_threshold()[0] == 2000
        allocator.collect_for(1000)
        assert gc.get_threshold()[0] == 100_000
    finally:
        gc.set_threshold(*before)
