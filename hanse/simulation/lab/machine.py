"""Checks what this machine can run. Each check says what was found and what to do about it.

Users want to know this before they start a long command. The checks change nothing. Only `run_checks`
examines the machine; the other functions are pure.
"""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from federation.system import operating_system
from hanse.installation.distribution import cache
from hanse.simulation.lab import choose, interface, programs, state
from hanse.simulation.lab.bare import provider, system
from hanse.simulation.lab.kind import provider as kind_provider
from hanse.simulation.lab.kind import requirements
from hanse.simulation.local import gpu_sharing, torch_check

PROCESSES, CLUSTERS = "hanse simulate", "hanse lab, and simulate --on"
GPUS = "simulations on a GPU"
PROCESSES_BYTES = 64 * 1024**2
CLUSTER_BYTES = int(1.5 * 1024**3)
"""The disk space for one cluster of a lab, including Hanse's images."""
CLUSTERS_OF_A_LAB = 4
"""A hub and three edges, the default of `hanse lab up`."""


@dataclass(frozen=True, slots=True)
class Check:
    name: str
    wanted_for: str
    """The commands that need it."""
    passed: bool
    finding: str
    to_do: str = ""
    """What to do, in one sentence; empty if the check succeeded."""


def run_checks(variables: Mapping[str, str] = os.environ) -> list[Check]:
    checks = [
        python(sys.version_info[:3]),
        disk("temporary files", PROCESSES, PROCESSES_BYTES, Path(tempfile.gettempdir())),
    ]
    if gpu_sharing.find_devices(variables)[1]:
        checks.append(gpu(*torch_check.run()))
    missing = choose.inspect_machine()
    checks += providers(missing)
    if (
        missing[interface.Provider.KIND] and operating_system.is_linux()
    ):  # only a bare lab needs these programs
        try:
            minor = programs.quickest_minor(variables=variables)
            checks.append(lab_programs(minor, programs.lacking(minor, variables=variables)))
        except programs.ProgramsMissing as error:
            checks.append(Check("programs", CLUSTERS, passed=False, finding="none", to_do=str(error)))
    room = CLUSTER_BYTES * CLUSTERS_OF_A_LAB
    checks.append(disk("the lab's cache", CLUSTERS, CLUSTER_BYTES, cache.directory(variables)))
    if not missing[interface.Provider.KIND]:
        return checks + _check_docker(has_stock_image=not variables.get("HANSE_NODE_IMAGE"))
    checks.append(disk("clusters", CLUSTERS, room, state.home(variables)))
    if operating_system.is_linux():
        per_node = system.count_inotify_per_node()
        checks.append(
            inotify(system.inotify_room(per_node * CLUSTERS_OF_A_LAB), system.inotify_limit(), per_node)
        )
    if not missing[interface.Provider.BARE]:
        try:
            system.check_cgroups()
        except interface.LabError as error:
            checks.append(Check("cgroups", CLUSTERS, passed=False, finding="not usable", to_do=str(error)))
    return checks


def _check_docker(*, has_stock_image: bool) -> list[Check]:
    findings = requirements.check(
        kind_provider.inspect_engine(), CLUSTERS_OF_A_LAB, has_stock_image=has_stock_image
    )
    return [
        Check(finding.name, CLUSTERS, not finding.remedy, finding.text, finding.remedy)
        for finding in findings
    ]


def python(version: Sequence[int]) -> Check:
    text = ".".join(map(str, version))
    to_do = "" if tuple(version) >= (3, 11) else "install Python 3.11 or newer"
    return Check("Python", PROCESSES, not to_do, text, to_do)


def gpu(is_usable: bool, finding: str) -> Check:
    to_do = "" if is_usable else "check that `nvidia-smi` works, and install a torch that fits its driver"
    return Check("GPU", GPUS, is_usable, finding, to_do)


def providers(missing: Mapping[interface.Provider, str]) -> list[Check]:
    """Check the providers of a lab. One is enough, so a missing second one is not a fault."""
    works = [name for name in missing if not missing[name]]
    if works:
        obstacles = [f"{name} cannot be used: {missing[name]}" for name in missing if missing[name]]
        finding = "; ".join([f"provider {' or '.join(works)}", *obstacles])
        return [Check("lab", CLUSTERS, passed=True, finding=finding)]
    finding = "neither the provider kind nor bare can be used"
    return [
        Check(
            "lab",
            CLUSTERS,
            passed=False,
            finding=finding,
            to_do="; or: ".join(missing[name] for name in missing),
        )
    ]


def lab_programs(minor: str, lacking: Sequence[str]) -> Check:
    """Check for Kubernetes and its tools. They are downloaded or built when they are first needed."""
    if not lacking:
        return Check(
            "programs", CLUSTERS, passed=True, finding=f"those of Kubernetes {minor} are in the cache"
        )
    to_do = (
        "no action is needed: the first `hanse lab up` downloads them, or builds those without a package in "
        "up to 25 minutes on two cores"
    )
    return Check(
        "programs", CLUSTERS, passed=True, finding=f"not in the cache: {' '.join(lacking)}", to_do=to_do
    )


def disk(purpose: str, wanted_for: str, needed_bytes: int, directory: Path) -> Check:
    """Check the free space of the disk with this directory, or with its nearest existing parent."""
    existing = next(path for path in (directory, *directory.parents) if path.is_dir())
    free = shutil.disk_usage(existing).free
    to_do = (
        ""
        if free >= needed_bytes
        else f"make room below {existing}: {needed_bytes / 2**30:.1f} GiB are needed"
    )
    return Check(
        f"disk for {purpose}", wanted_for, not to_do, f"{free / 2**30:.1f} GiB free at {directory}", to_do
    )


def inotify(room: int, limit: int, per_node: int) -> Check:
    """Check the inotify instances. kubelets need them to watch files, and their number per user
    is limited.
    """
    to_do = provider.too_few_instances(room, CLUSTERS_OF_A_LAB, limit, per_node)
    finding = (
        f"enough for a bare lab with three edges, of {limit}" if not to_do else f"{room} left of {limit}"
    )
    return Check("inotify", CLUSTERS, not to_do, finding, to_do)
