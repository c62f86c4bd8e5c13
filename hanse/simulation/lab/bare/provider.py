"""The bare provider: creates a lab from Linux namespaces of this machine, and deletes it completely.

The lab's record is written before anything is created, and all names follow from it. `down` does not rely on
the record, but searches the machine for the lab's names and its mark.
"""

from __future__ import annotations

import datetime as dt
import json
import os
import platform
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from hanse.simulation.lab import base, interface, programs, releases
from hanse.simulation.lab.bare import busybox, components, layout, network, node, system
from hanse.simulation.lab.together import together

ONE_BY_ONE_BYTES = 2**31
"""Larger images are loaded into one node after the other. Each needs space for their layers while it imports
them, and then shares them with the others.
"""

_FROM_MACHINE = ("bin", "dev", "etc", "lib", "lib64", "proc", "run", "sbin", "sys", "usr")
_NEEDED = ("ip", "tc", "nsenter", "unshare", "tee", "umount")


def missing() -> str:
    """Return why this machine cannot run a bare lab, in one sentence; empty if it can."""
    if platform.system() != "Linux":
        return f"a bare lab needs Linux, and this is {platform.system()}"
    if os.geteuid():
        return (
            "a bare lab needs root, because it creates namespaces, control groups and mounts: run it with "
            "sudo"
        )
    lacking = [tool for tool in _NEEDED if shutil.which(tool) is None]
    if lacking:
        return f"a bare lab needs {', '.join(lacking)}: install the packages iproute2 and util-linux"
    if not any(system.hierarchies()):
        return f"a bare lab needs control groups, and there are none in {system.CGROUPS}"
    return ""


def too_few_instances(room: int, clusters: int, limit: int, per_node: int) -> str:
    """Return why there are not enough inotify instances for this many clusters; empty if there are.

    Without them a kubelet starts and then ends with `too many open files`, which does not explain the cause.
    """
    needed = per_node * clusters
    if room >= needed:
        return ""
    enough = -(-(limit + needed - room) // 128) * 128
    return (
        f"{clusters} clusters need {needed} inotify instances, and this machine has {room} left of the "
        f"{limit} that a user may have: run `sysctl -w fs.inotify.max_user_instances={enough}`, take other "
        "labs down, or ask for fewer edges"
    )


class Bare(base.Lab):
    provider = interface.Provider.BARE
    missing = staticmethod(missing)

    @property
    def hub_address(self) -> str:
        saved_state = self._state.read()
        return (layout.IPV6 if saved_state and saved_state[0].ipv6 else layout.IPV4).hub

    # --- up -------------------------------------------------------------------------------------------------

    def _check_version(self, plan: interface.LabSpec) -> None:
        try:
            releases.kubernetes(plan.kubernetes)
        except ValueError as error:
            raise interface.LabError(str(error)) from error

    def _check_machine(self, plan: interface.LabSpec, *, is_new: bool) -> list[str]:
        system.check_cgroups()
        lab = layout.Layout(plan, self._state.directory)
        starting = sum(node.Node(lab, cluster).first_process() is None for cluster in lab.clusters)
        per_node = system.count_inotify_per_node()
        room = system.inotify_room(per_node * starting)
        problem = too_few_instances(room, starting, system.inotify_limit(), per_node)
        if room < system.INOTIFY_PER_NODE * starting:  # the instances of containers are an estimate
            raise interface.LabError(problem)
        return [problem] if problem else []

    def _up(
        self, plan: interface.LabSpec, phase: interface.Phase | None, progress: interface.Progress
    ) -> None:
        if phase is not interface.Phase.UP:
            if phase is None and (strange := system.namespaces(self.name)):
                raise interface.LabError(
                    f"a lab {self.name} is up whose state is not in {self._state.directory} ({strange[0]} is "
                    "there); run `hanse lab down` to remove it, or take another --name"
                )
            self._remove(progress)  # an `up` that was interrupted may have left something
        try:
            tools = programs.ensure(plan.kubernetes, lambda text: progress(self.name, text))
        except (programs.ProgramsMissing, ValueError) as error:
            raise interface.LabError(str(error)) from error
        shell = busybox.read(lambda text: progress(self.name, text))
        lab = layout.Layout(plan, self._state.directory)
        nodes = [node.Node(lab, cluster) for cluster in lab.clusters]
        # Write the record first, so that `down` finds everything that is created from here on.
        self._state.write(plan, interface.Provider.BARE, phase or interface.Phase.STARTING)
        self._network(lab, tools, progress)
        node.copy_programs(lab)
        now = dt.datetime.now(dt.UTC)
        where = components.Tools(tools.bin, tools.cni)
        visible_paths = _visible(tools, lab)

        def begin(cluster_node: node.Node) -> None:
            progress(cluster_node.cluster.name, "starting")
            cluster_node.write(where, visible_paths, now)
            cluster_node.start()
            cluster_node.finish(shell, progress)

        together(begin, nodes, fail_fast=True)
        self._state.write(plan, interface.Provider.BARE, interface.Phase.UP)

    def _network(
        self,
        lab: layout.Layout,
        tools: programs.Programs,
        progress: interface.Progress,
    ) -> None:
        """Create the network, unless it is complete. An incomplete one is deleted first."""
        if set(system.namespaces(self.name)) >= set(lab.namespaces):
            return
        progress(self.name, "making the network")
        system.kill_all(self.name, system.namespaces(self.name))
        system.remove_namespaces(self.name)
        for command in network.build(lab, str(tools.path("nft"))):
            system.run(command)

    # --- deleting -------------------------------------------------------------------------------------------

    def _remove(self, progress: interface.Progress) -> bool:
        names = system.namespaces(self.name)
        killed = system.kill_all(self.name, names)
        if killed:
            progress(self.name, f"ended {killed} processes")
        removed = system.remove_namespaces(self.name)
        groups = system.remove_cgroups(layout.cgroup_root(self.name))
        if left := system.mounts_below(self._state.directory):
            raise interface.LabFailed(
                f"{left[0]} is still mounted; unmount it and run `hanse lab down` again"
            )
        return self._state.remove() or bool(killed or removed or groups)

    # --- state --------------------------------------------------------------------------------------

    def _lab(self) -> layout.Layout:
        return layout.Layout(self._plan, self._state.directory)

    def node(self, cluster: str) -> node.Node:
        """Return the node of a cluster, for tests that run commands on it or stop its programs."""
        lab = self._lab()
        return node.Node(lab, lab.cluster(cluster))

    def _status(self, cluster: str) -> interface.ClusterStatus:
        cluster_node = self.node(cluster)
        problem = cluster_node.problem()
        version = "" if problem else cluster_node.client().version()
        link = "" if cluster == interface.HUB else _link(cluster_node.lab, cluster_node.cluster)
        return interface.ClusterStatus(
            cluster, not problem, version, link, self._kubeconfig(cluster), problem
        )

    def _kubeconfig(self, cluster: str) -> Path:
        return self._lab().cluster(cluster).kubeconfig

    # --- links ----------------------------------------------------------------------------------------------

    def cut(self, edge: str) -> None:
        lab = self._lab()
        _run(network.cut(lab, lab.edge(edge)))

    def limit(self, edge: str, mbit: float) -> None:
        lab = self._lab()
        _run(network.limit(lab, lab.edge(edge), mbit))

    def restore(self, edge: str) -> None:
        lab = self._lab()
        _run(network.restore(lab, lab.edge(edge)))

    # --- second nodes ---------------------------------------------------------------------------------------

    def start_second_node(self, cluster: str, progress: interface.Progress) -> str:
        lab = self._lab()
        first = self.node(cluster)
        second = node.Node(lab, first.cluster.second_node)
        if problem := first.problem():
            raise interface.LabError(f"{cluster} does not work ({problem}); first run `hanse lab up`")
        tools = programs.ensure(lab.plan.kubernetes, lambda text: progress(self.name, text))
        shell = busybox.read(lambda text: progress(self.name, text))
        progress(second.cluster.name, "starting")
        if second.cluster.netns not in system.namespaces(self.name):
            _run(tuple(network.plug_in(lab, first.cluster)))
        second.write(components.Tools(tools.bin, tools.cni), _visible(tools, lab), dt.datetime.now(dt.UTC))
        second.start()
        second.finish(shell, progress)
        return second.cluster.name

    def stop_second_node(self, cluster: str) -> str:
        lab = self._lab()
        first = lab.cluster(cluster)
        if first.second_node.netns not in system.namespaces(self.name):
            raise interface.LabError(
                f"{cluster} has no second node that runs; see `hanse lab start-node --help`"
            )
        _run(network.unplug(lab, first))  # first, so that no connection is closed in an orderly way
        node.Node(lab, first.second_node).switch_off()
        return first.second_node.name

    # --- images, files and ports ----------------------------------------------------------------------------

    def load(self, archives: Sequence[Path], clusters: Sequence[str]) -> None:
        def load(name: str) -> None:
            first = self.node(name)
            second = node.Node(first.lab, first.cluster.second_node)
            for cluster_node in (first, second) if second.running() else (first,):
                for archive in archives:
                    cluster_node.load(archive)

        is_large = sum(archive.stat().st_size for archive in archives) > ONE_BY_ONE_BYTES
        together(load, clusters, 1 if is_large else None)

    def place(self, cluster: str, source: Path, path: str) -> None:
        cluster_layout = self.node(cluster).cluster
        target = Path(f"{cluster_layout.node}{Path('/', path)}")
        if Path("/", path).parts[1] in _FROM_MACHINE:
            raise interface.LabError(
                f"a node has {path} from this machine, read-only; place files below /srv or /mnt"
            )
        target.parent.mkdir(parents=True, exist_ok=True)
        if source.is_dir():
            shutil.copytree(source, target, dirs_exist_ok=True)
        else:
            shutil.copyfile(source, target)
        for copied in (target, *target.rglob("*")) if source.is_dir() else (target,):
            copied.chmod(0o755 if copied.is_dir() else 0o644)

    def kubectl(self, cluster: str) -> tuple[str, ...]:
        tools = programs.ensure(self._plan.kubernetes, lambda _: None)
        return str(tools.path("kubectl")), f"--kubeconfig={self.kubeconfig(cluster)}"

    def share_directory(self, cluster: str, directory: Path) -> Path:
        return directory


def _visible(tools: programs.Programs, lab: layout.Layout) -> tuple[Path, ...]:
    """Return the machine's directories that a node needs: those with its programs and with this Python."""
    directories = {lab.programs, Path(sys.base_prefix).resolve(), tools.bin.parent.resolve()}
    for directory in (tools.bin, tools.cni):
        directories |= {directory, *(path.resolve().parent for path in directory.iterdir())}
    # a directory within another one is already visible
    return tuple(
        sorted(path for path in directories if not any(ancestor in path.parents for ancestor in directories))
    )


def _link(lab: layout.Layout, edge: layout.Cluster) -> str:
    try:
        links, queues = (json.loads(system.run(command) or "[]") for command in network.show(lab, edge))
    except interface.LabFailed:
        return "missing"
    return network.link_state(links, queues)


def _run(commands: Sequence[network.Command]) -> None:
    for command in commands:
        system.run(command)
