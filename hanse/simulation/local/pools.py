"""Decides which edges of a simulation share processes. `hanse.simulation.pool` runs them."""

from __future__ import annotations

import contextlib
import dataclasses
import json
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from federation.api.policy import EdgePolicy
from federation.api.text import untrusted_text
from federation.api.training import FederatedTraining
from hanse.session.errors import SimulationError
from hanse.simulation.local import scenario

MOST_UNPOOLED = 16
"""Up to this number each edge has its own processes, as on a cluster. They need about 60 MB an edge."""

_OTHER_OPEN_FILES = 128

_SENTENCES = {
    "client gets its own process": (
        "clients leave the pool and get a process each, because {detail}; that needs more memory"
    ),
    "pool changes how the app runs": "{detail}; --no-pool keeps them",
    "shared process ended": (
        "a process with the clients of several edges died; they kept context.state and their random "
        "generators, but not their variables"
    ),
}
"""What the user reads for each event in the log of a pool."""
_FILES_PER_GATED_EDGE = 6
"""The open files that an edge with a gate needs. An edge without one needs a single file."""


@dataclasses.dataclass(frozen=True)
class Layout:
    """Says in which process each edge runs.

    separate: the edges with processes of their own. direct: the names of pooled edges without a gate.
    """

    separate: tuple[scenario.Edge, ...]
    pools: tuple[tuple[scenario.Edge, ...], ...]
    direct: frozenset[str]

    @property
    def pooled(self) -> int:
        return sum(map(len, self.pools))

    @property
    def open_files(self) -> int:
        """The most that one process needs: the coordinator, the fork server, or a pool with its gates."""
        of_pools = [
            sum(1 if edge.name in self.direct else _FILES_PER_GATED_EDGE for edge in pool)
            for pool in self.pools
        ]
        return _OTHER_OPEN_FILES + max([self.pooled + _FILES_PER_GATED_EDGE * len(self.separate), *of_pools])

    def notes(self) -> Iterator[str]:
        if self.pools:
            place = "one process" if len(self.pools) == 1 else f"{len(self.pools)} processes"
            yield f"the clients of {self.pooled:,} edges take turns in {place}; --no-pool gives each its own"
        if self.direct:
            yield (
                f"{len(self.direct):,} of them run without a gate and an audit log, because nothing "
                "restricts what they send"
            )


def arrange(
    edges: Sequence[scenario.Edge],
    training: FederatedTraining,
    *,
    wants_pool: bool | None,
    drilled: Collection[str],
    cores: int,
) -> Layout:
    """Divide the edges among a pool for each core. wants_pool: None decides by their number.

    An edge of a drill stays separate, so that only it dies. So does one with private data, whose gate
    replies at a fixed time.
    """
    if (training.spec.client.processes or 1) > 1:
        if wants_pool:
            raise SimulationError(
                "clients with spec.client.processes cannot share a process; leave out --pool"
            )
        wants_pool = False
    is_pooling = len(edges) > MOST_UNPOOLED if wants_pool is None else wants_pool
    separate, pooled = list[scenario.Edge](), list[scenario.Edge]()
    for edge in edges:
        is_private = any(dataset.spec.privacy is not None for dataset in edge.datasets)
        (pooled if is_pooling and not is_private and edge.name not in drilled else separate).append(edge)
    count = min(max(cores, 1), len(pooled))
    # In blocks, because copies of the edges alternate: each pool gets those with much data and with little.
    pools = (
        pooled[index * len(pooled) // count : (index + 1) * len(pooled) // count] for index in range(count)
    )
    direct = frozenset(edge.name for edge in pooled if not _needs_gate(edge, training))
    return Layout(tuple(separate), tuple(map(tuple, pools)), direct)


def _needs_gate(edge: scenario.Edge, training: FederatedTraining) -> bool:
    return bool(training.spec.privacy.secure_aggregation) or any(
        rule.release is not None
        or rule.privacy is not None
        or (rule.limits is not None and rule.limits.egress_bytes_per_day is not None)
        for resource in edge.resources
        if isinstance(resource, EdgePolicy)
        for rule in resource.spec.rules
    )


class Incidents:
    """Follows the pools' logs for each way in which they could not work as planned."""

    def __init__(self, logs: Path, layout: Layout) -> None:
        paths = (logs / f"pool-{number}.agents.log" for number in range(1, len(layout.pools) + 1))
        self._read_bytes = {path: path.stat().st_size if path.exists() else 0 for path in paths}
        self._told: set[str] = set()

    def new(self) -> Iterator[str]:
        """Yield each sentence once, as soon as a log has its cause."""
        for line in self._new_lines():
            with contextlib.suppress(ValueError, KeyError, TypeError):
                entry = json.loads(line)
                sentence = _SENTENCES[entry["event"]].format(detail=entry.get("detail", ""))
                if sentence not in self._told:
                    self._told.add(sentence)
                    yield untrusted_text.text(sentence)

    def _new_lines(self) -> Iterator[bytes]:
        for path, start in self._read_bytes.items():
            with contextlib.suppress(FileNotFoundError), path.open("rb") as log:
                log.seek(start)
                complete, separator, _ = log.read().rpartition(b"\n")
                self._read_bytes[path] = start + len(complete) + len(separator)
                yield from complete.splitlines()
