"""The life of a lab, which is the same for each provider, and what a provider must add."""

from __future__ import annotations

import abc
from collections.abc import Sequence
from pathlib import Path

from hanse.simulation.lab import interface, state
from hanse.simulation.lab.together import together

_ONE_NODE = "only labs of the provider bare have second nodes: use `hanse lab up --provider bare`"


class Lab(abc.ABC):
    """Methods block. Several may run in threads at the same time."""

    provider: interface.Provider

    def __init__(self, name: str, directory: Path | None = None) -> None:
        self._state = state.State(name, directory)
        self.name = name

    def check(self, plan: interface.LabSpec) -> list[str]:
        """Refuse what `up` would refuse at once, and return its warnings. It creates nothing.

        Raises: LabError.
        """
        if problem := self.missing():
            raise interface.LabError(problem)
        is_new = self._state.check(plan, self.provider) is not interface.Phase.UP
        if is_new:
            self._check_version(plan)
        return self._check_machine(plan, is_new=is_new)

    def up(self, plan: interface.LabSpec, progress: interface.Progress) -> None:
        """Create the lab, or its missing parts, and wait until every node is ready.

        Raises: LabError if the machine is unsuitable; LabFailed if a cluster does not become ready.
        """
        if problem := self.missing():
            raise interface.LabError(problem)
        with self._state.locked():
            phase = self._state.check(plan, self.provider)
            for warning in self._check_machine(plan, is_new=phase is not interface.Phase.UP):
                progress("warning", warning)
            self._up(plan, phase, progress)

    def down(self, progress: interface.Progress) -> bool:
        """Delete everything that the lab has created, in any state. Return False if there was nothing."""
        if problem := self.missing():
            raise interface.LabError(problem)
        with self._state.locked():
            return self._remove(progress)

    def status(self) -> interface.LabStatus | None:
        """Return None if there is no lab with this name."""
        saved_state = self._state.read()
        if saved_state is None:
            return None
        plan, _, phase = saved_state
        try:
            hub = self.hub_address
        except interface.LabFailed:
            hub = ""
        clusters = tuple(together(self._status, plan.clusters))
        return interface.LabStatus(self.name, self.provider, phase, self._state.directory, hub, clusters)

    def kubeconfig(self, cluster: str) -> Path:
        """Return a kubeconfig with administrator rights for this cluster."""
        path = self._kubeconfig(self._plan.cluster(cluster))
        if not path.exists():
            raise interface.LabError(
                f"cluster {cluster} of lab {self.name} is not up; see `hanse lab status`"
            )
        return path

    @property
    def _plan(self) -> interface.LabSpec:
        saved_state = self._state.read()
        if saved_state is None:
            raise interface.LabError(f"there is no lab {self.name}; bring one up with `hanse lab up`")
        return saved_state[0]

    @staticmethod
    @abc.abstractmethod
    def missing() -> str:
        """Return why this machine cannot run such a lab, in one sentence; empty if it can."""

    @property
    @abc.abstractmethod
    def hub_address(self) -> str:
        """The hub's address for edges, without a port."""

    @abc.abstractmethod
    def _check_version(self, plan: interface.LabSpec) -> None:
        """Check the version of Kubernetes that a plan asks for.

        Raises: LabError if this provider has no such Kubernetes.
        """

    @abc.abstractmethod
    def _check_machine(self, plan: interface.LabSpec, *, is_new: bool) -> list[str]:
        """Return a warning for each estimated lack of the machine. Raise LabError for a certain one."""

    @abc.abstractmethod
    def cut(self, edge: str) -> None:
        """Cut this edge's link to the outside, so that connections stall. `restore` undoes it."""

    @abc.abstractmethod
    def limit(self, edge: str, mbit: float) -> None:
        """Limit this edge's upload and download to this many megabits per second."""

    @abc.abstractmethod
    def restore(self, edge: str) -> None:
        """Remove the cut and the limit of this edge's link."""

    def start_second_node(self, cluster: str, progress: interface.Progress) -> str:
        """Add a node to a cluster, or switch it on again, and wait until it is ready. Return its name.

        It has the first node's images and volumes, but not the files of `place`. Raises: LabError; LabFailed.
        """
        raise interface.LabError(_ONE_NODE)

    def stop_second_node(self, cluster: str) -> str:
        """Switch a cluster's second node off, as a power failure does. Return its name. Raises: LabError."""
        raise interface.LabError(_ONE_NODE)

    @abc.abstractmethod
    def load(self, archives: Sequence[Path], clusters: Sequence[str]) -> None:
        """Import image archives (docker or OCI layout, tar) into the nodes of these clusters.

        Pods use the image names in the archive, with imagePullPolicy Never or IfNotPresent.
        """

    @abc.abstractmethod
    def place(self, cluster: str, source: Path, path: str) -> None:
        """Copy a file or a directory to `path` on this cluster's node, readable by all users there."""

    @abc.abstractmethod
    def kubectl(self, cluster: str) -> tuple[str, ...]:
        """A command that runs kubectl on this cluster as its administrator; it reads our standard input."""

    @abc.abstractmethod
    def share_directory(self, cluster: str, directory: Path) -> Path:
        """Where this cluster's `kubectl` finds a directory of this machine.

        Directories that lie beside each other do so there, too.
        """

    @abc.abstractmethod
    def _up(
        self, plan: interface.LabSpec, phase: interface.Phase | None, progress: interface.Progress
    ) -> None: ...

    @abc.abstractmethod
    def _remove(self, progress: interface.Progress) -> bool: ...

    @abc.abstractmethod
    def _status(self, cluster: str) -> interface.ClusterStatus: ...

    @abc.abstractmethod
    def _kubeconfig(self, cluster: str) -> Path: ...
