"""Measures the peak memory of each process of a simulation.

A killed process cannot report its own peak. The kernel keeps the high-water mark while the process exists, so
reading it periodically is enough. This works only on Linux; on other systems the report has no memory values.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Mapping
from pathlib import Path

from federation.api import meta, sentences
from federation.api.fields import client_settings
from federation.system import operating_system


class PeakMemory:
    """The highest resident memory of each named process below one parent, in bytes."""

    def __init__(self, logs: Path, clients: Mapping[str, client_settings.Settings] | None = None) -> None:
        """Begin without a sample. clients: by edge, for those with their own process."""
        self._clients = {f"{edge}.client": settings for edge, settings in (clients or {}).items()}
        self._reported_fields: set[str] = set()
        self._logs = logs
        self._peaks: dict[int, tuple[str, int]] = {}

    def sample_children(self) -> None:
        """Read the high-water marks of all descendants of this process."""
        if not operating_system.has_proc():
            return
        for pid, name in named_processes(self._logs):
            if peak := operating_system.peak_memory_bytes(pid):
                earlier_name, earlier_peak = self._peaks.get(pid, ("", 0))
                # During a turn, the clients' process of a pool writes to the log of that edge.
                is_pool = earlier_name.endswith(".clients")
                self._peaks[pid] = earlier_name if is_pool else name, max(peak, earlier_peak)

    def find_excesses(self) -> Iterator[str]:
        """Yield a sentence for each limit that a client has newly exceeded. A pool has no limit."""
        for name, peak in self._peaks.values():
            settings = self._clients.get(name)
            if settings is None or settings.resources_field in self._reported_fields:
                continue
            with contextlib.suppress(KeyError, ValueError):  # it has no limit, or one that an edge refuses
                if peak > meta.quantity(limit := settings.resources.limits["memory"]):
                    self._reported_fields.add(settings.resources_field)
                    yield (
                        f"{name} has taken {sentences.size(peak, binary=True)} so far, and a cluster would "
                        f"allow it {limit}; raise {settings.resources_field}.limits.memory"
                    )

    def by_process(self) -> dict[str, int]:
        return dict(sorted(self._peaks.values()))  # of equal names, the highest comes last


def named_processes(logs: Path) -> Iterator[tuple[int, str]]:
    """Yield id and NAME of each descendant that writes to `logs`/NAME.log. Forks share one command line."""
    directory = logs.resolve()
    for pid, log in operating_system.error_files(operating_system.descendants(os.getpid())).items():
        if log.parent == directory:
            yield pid, log.stem
