"""Decides which edges of a simulation share processes. `hanse.simulation.pool` runs them."""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import json
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from federation.api.policy import EdgePolicy
from federation.api.text import untrusted_text
from federation.api.training import FederatedTraining
from federation.telemetry import log_reasons
from federation.telemetry.log_reasons import LogReason
from hanse.common.session.errors import SimulationError
from hanse.simulation.local import gpu_sharing, scenario

MOST_UNPOOLED = 16
"""Up to this number each edge has its own processes, as on a cluster. They need about 60 MB an edge."""

_OTHER_OPEN_FILES = 128

_SENTENCES: dict[str, str] = {
    LogReason.LEAVES_POOL: (
        "clients leave the pool and get a process each, because {detail}; that needs more memory"
    ),
    LogReason.NEEDS_ATTENTION: "{cluster}: {detail}",
    LogReason.POOL_DIFFERS: "{detail}; --no-pool keeps them",
    LogReason.POOL_ENDED: (
        "a process with the clients of several edges died; they kept context.state and their random "
        "generators, but not their variables"
    ),
}
"""What the user reads for each reason in the log of a pool, or of a client with ranks."""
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
    gpus: gpu_sharing.Sharing = gpu_sharing.NO_GPUS

    @property
    def first_edges(self) -> list[str]:
        """One edge of each process with clients. All edges of a pool have the same number of GPUs."""
        return [edge.name for edge in (*self.separate, *(pool[0] for pool in self.pools))]

    @property
    def gpu_slots(self) -> int:
        return sum(map(self.gpus.count_gpus, self.first_edges))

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
        yield from self.gpus.describe()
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
    with_ranks: Collection[str] = (),
    gpus: gpu_sharing.Sharing = gpu_sharing.NO_GPUS,
) -> Layout:
    """Divide the edges among a pool for each core. wants_pool: None decides by their number and the GPUs.

    An edge of a drill stays separate, so that only it dies. So does one with private data, whose gate
    replies at a fixed time, and one whose client has several ranks.
    """
    if wants_pool and with_ranks and all(edge.name in with_ranks for edge in edges):
        raise SimulationError("clients with spec.client.processes cannot share a process; omit --pool")
    alone = {*drilled, *with_ranks}
    lacks_slots = gpus.slots is not None and sum(gpus.count_gpus(edge.name) for edge in edges) > gpus.slots
    is_pooling = (len(edges) > MOST_UNPOOLED or lacks_slots) if wants_pool is None else wants_pool
    separate, pooled = list[scenario.Edge](), list[scenario.Edge]()
    for edge in edges:
        is_private = any(dataset.spec.privacy is not None for dataset in edge.datasets)
        (pooled if is_pooling and not is_private and edge.name not in alone else separate).append(edge)
    direct = frozenset(edge.name for edge in pooled if not _needs_gate(edge, training))
    by_gpus = collections.defaultdict[int, list[scenario.Edge]](list)
    for edge in pooled:
        by_gpus[gpus.count_gpus(edge.name)].append(edge)
    on_cpus = _divide(by_gpus.pop(0, []), max(cores, 1))
    for count in range(max(cores, 1), 0, -1):
        on_gpus = [pool for group in by_gpus.values() for pool in _divide(group, count)]
        layout = Layout(tuple(separate), (*on_cpus, *on_gpus), direct, gpus)
        if gpus.slots is None or layout.gpu_slots <= gpus.slots:
            return layout
    raise SimulationError(
        f"--clients-per-gpu leaves a run {gpus.slots} of the {layout.gpu_slots} places on GPUs that it "
        "needs; raise it. Clients cannot take turns with --no-pool, ranks, private data or a drill, nor "
        "across the runs of --parallel"
    )


def _divide(edges: Sequence[scenario.Edge], most_pools: int) -> list[tuple[scenario.Edge, ...]]:
    count = min(most_pools, len(edges))
    # In blocks, because copies of the edges alternate: each pool gets those with much data and with little.
    return [
        tuple(edges[index * len(edges) // count : (index + 1) * len(edges) // count])
        for index in range(count)
    ]


def _needs_gate(edge: scenario.Edge, training: FederatedTraining) -> bool:
    spec = training.spec
    return bool(spec.privacy.secure_aggregation or spec.client.stop_after_idle_seconds) or any(
        rule.release is not None
        or rule.privacy is not None
        or (rule.limits is not None and rule.limits.egress_bytes_per_day is not None)
        for resource in edge.resources
        if isinstance(resource, EdgePolicy)
        for rule in resource.spec.rules
    )


class Incidents:
    """Follows the logs of pools and ranks for each way in which they could not work as planned."""

    def __init__(self, logs: Path, layout: Layout, with_ranks: Collection[str] = ()) -> None:
        paths = [logs / f"pool-{number}.agents.log" for number in range(1, len(layout.pools) + 1)]
        paths += [logs / f"{edge}.client.log" for edge in with_ranks]
        self._sentences = dict(_SENTENCES)
        if layout.gpus.slots is not None:
            self._sentences[LogReason.LEAVES_POOL] += ", and --clients-per-gpu no longer holds"
        self._read_bytes = {path: path.stat().st_size if path.exists() else 0 for path in paths}
        self._told: set[str] = set()

    def new(self) -> Iterator[str]:
        """Yield each sentence once, as soon as a log has its cause."""
        for line in self._new_lines():
            with contextlib.suppress(ValueError, KeyError, AttributeError):
                entry = json.loads(line)
                sentence = self._sentences[log_reasons.read(entry)].format(
                    cluster=entry.get("cluster"), detail=entry.get("detail", "")
                )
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
