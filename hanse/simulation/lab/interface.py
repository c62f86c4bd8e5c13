"""Plan, status and errors of a lab: a hub and edges on one machine, with the edges behind NAT.

`hanse lab`, `hanse simulate --on` and the tests on clusters use it. The clusters are Linux namespaces of this
machine (`bare`) or Docker containers (`kind`).
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable
from enum import StrEnum
from pathlib import Path

from federation.api.user_errors import Failed, Refused

READY_TIMEOUT_SECONDS = 900.0
"""How long a lab waits for one of its parts. A busy machine may take minutes for what usually takes seconds.
Most permanent failures are detected earlier, because a program ends repeatedly.
"""
HUB = "hub"
HUB_NODE_PORT = 30443  # as in manifests/hub/lab
MAXIMUM_EDGES = 32
_NAME = re.compile(r"[a-z]([a-z0-9-]{0,28}[a-z0-9])?")


class LabError(Refused):
    """The request or the machine is unsuitable. The message says what to do."""


class LabFailed(Failed):
    """The lab failed: a program ended, or a cluster did not become ready."""

    def __init__(self, text: str, logs: Path | None = None) -> None:
        """Take a sentence, and the directory with the logs of the cluster that it is about."""
        super().__init__(text if logs is None else f"{text}; its logs are in {logs}")
        self.text = text
        self.logs = logs


class Provider(StrEnum):
    BARE = "bare"
    KIND = "kind"


class Phase(StrEnum):
    """The state of a lab in its record."""

    STARTING = "starting"  # `up` is running or was interrupted
    UP = "up"


@dataclasses.dataclass(frozen=True)
class LabSpec:
    """The requested lab. Names are DNS labels. The order of `edges` determines their routers' addresses."""

    name: str
    edges: tuple[str, ...]
    kubernetes: str  # a minor version, such as 1.36
    node_image: str = dataclasses.field(default="", compare=False)
    """What kind's nodes are made of, if not the usual image of this version."""
    ipv6: bool = False
    """Whether all addresses are IPv6. Only the bare provider has such labs."""

    def __post_init__(self) -> None:
        for name in (self.name, *self.edges):
            if not _NAME.fullmatch(name):
                raise LabError(
                    f"{name!r} cannot name a lab or an edge: at most 30 lower-case letters, digits and "
                    "dashes, beginning with a letter"
                )
        if HUB in self.edges or len(set(self.edges)) != len(self.edges):
            raise LabError(
                f"each edge needs a different name, and none may be {HUB!r}: {' '.join(self.edges)}"
            )
        if len(self.edges) > MAXIMUM_EDGES:
            raise LabError(f"a lab has at most {MAXIMUM_EDGES} edges")

    @property
    def clusters(self) -> tuple[str, ...]:
        return (HUB, *self.edges)

    def cluster(self, name: str) -> str:
        """Return the name. Raises: LabError if the lab has no such cluster."""
        if name not in self.clusters:
            raise LabError(f"lab {self.name} has no cluster {name}; it has {', '.join(self.clusters)}")
        return name

    def edge(self, name: str) -> str:
        """Return the name. Raises: LabError if the lab has no such edge."""
        if name == HUB:
            raise LabError(f"the hub has no link to cut or to limit; name an edge: {' '.join(self.edges)}")
        return self.cluster(name)


def numbered(edges: int) -> tuple[str, ...]:
    """Return default names for this many edges."""
    return tuple(f"edge-{number}" for number in range(1, edges + 1))


@dataclasses.dataclass(frozen=True)
class ClusterStatus:
    """The current state of one cluster. `link` is empty for the hub; `problem` is empty if
    everything works.
    """

    name: str
    ready: bool
    version: str
    link: str
    kubeconfig: Path
    problem: str = ""


@dataclasses.dataclass(frozen=True)
class LabStatus:
    name: str
    provider: Provider
    phase: Phase
    directory: Path
    hub_address: str  # where edges connect to the hub
    clusters: tuple[ClusterStatus, ...]

    @property
    def ready(self) -> bool:
        return self.phase is Phase.UP and all(cluster.ready for cluster in self.clusters)


# Called with the name of a cluster or of the lab, and the current step, from any thread.
Progress = Callable[[str, str], None]
