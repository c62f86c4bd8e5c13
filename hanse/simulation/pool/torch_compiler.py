"""Lets the clients of one process use `torch.compile`."""

from __future__ import annotations

import os
import sys
from typing import Final

_LIMITS_OF_A_PROCESS: Final = {"cache_size_limit": 8, "accumulated_cache_size_limit": 256}
"""How often torch compiles one function by default. Every version from 2.6 on knows these names."""


def avoid_workers() -> None:
    """The processes and threads that would build the kernels outlast a turn, and so would end the pool."""
    os.environ.setdefault("TORCHINDUCTOR_COMPILE_THREADS", "1")


def allow_versions_for(client_count: int) -> None:
    """Raise torch's limits, because a library's function is compiled again for each edge's own classes."""
    if (settings := sys.modules.get("torch._dynamo.config")) is not None:
        for name, limit in _LIMITS_OF_A_PROCESS.items():
            setattr(settings, name, max(getattr(settings, name), limit * client_count))
