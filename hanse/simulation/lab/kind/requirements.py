"""Checks whether Docker's machine can carry a lab. Without that, a node would fail only after minutes."""

from __future__ import annotations

import dataclasses
import json
import math
import platform
import shutil
from pathlib import Path

INOTIFY_LIMIT = Path("/proc/sys/fs/inotify/max_user_instances")
INOTIFY_PER_CLUSTER = 41
"""An estimate. With cgroup v2, containerd takes an instance for each container (containerd issue 10468)."""
INOTIFY_OF_THE_MACHINE = 24
"""Nodes run as root, and share root's instances with systemd and Docker. A user cannot count those."""
ADVISED_INOTIFY = 512
"""As in kind's known issues."""

GIB = 2**30
MEMORY_GIB_PER_CLUSTER = 1.2
DISK_GIB_PER_CLUSTER = 1.5
DISK_GIB_OF_IMAGES = 3.0


@dataclasses.dataclass(frozen=True)
class Engine:
    """What is known of Docker's machine.

    inotify_limit: None if Docker runs on another kernel, as on a Mac.
    disk: Docker's directory, or else the user's home, where a virtual machine has its disk.
    """

    cgroup_version: str
    memory_bytes: int
    inotify_limit: int | None
    disk: Path
    free_bytes: int


@dataclasses.dataclass(frozen=True)
class Finding:
    """remedy: empty if the requirement is met. is_certain: it rests on no estimate."""

    name: str
    text: str
    remedy: str = ""
    is_certain: bool = False


def read_engine(docker_info: str) -> Engine:
    """Read the JSON of `docker info`, and look at this machine."""
    info = json.loads(docker_info)
    shares_kernel = info.get("KernelVersion") == platform.release() and INOTIFY_LIMIT.exists()
    disk = Path(info["DockerRootDir"]) if shares_kernel else Path.home()
    return Engine(
        cgroup_version=str(info.get("CgroupVersion") or "1"),  # Docker names it since it supports v2
        memory_bytes=int(info["MemTotal"]),
        inotify_limit=int(INOTIFY_LIMIT.read_text()) if shares_kernel else None,
        disk=disk,
        free_bytes=_measure_free_bytes(disk),
    )


def _measure_free_bytes(directory: Path) -> int:
    try:
        return shutil.disk_usage(directory).free
    except (FileNotFoundError, PermissionError):
        return _measure_free_bytes(directory.parent)


def check(engine: Engine, clusters: int, *, has_stock_image: bool, is_new: bool = True) -> list[Finding]:
    """Return a finding for each requirement. is_new: the clusters have not taken their disk space yet."""
    findings = [_check_inotify(engine, clusters), _check_memory(engine, clusters)]
    if has_stock_image:
        findings.append(_check_cgroups(engine))
    if is_new:
        findings.append(_check_disk(engine, clusters))
    return findings


def _check_inotify(engine: Engine, clusters: int) -> Finding:
    needed = INOTIFY_OF_THE_MACHINE + INOTIFY_PER_CLUSTER * clusters
    need = f"{clusters} clusters need about {needed} instances"
    if engine.inotify_limit is None:
        return Finding("inotify", f"{need}; not checked, because Docker runs on another kernel")
    advised = math.ceil(needed / ADVISED_INOTIFY) * ADVISED_INOTIFY
    remedy = f"run `sudo sysctl -w fs.inotify.max_user_instances={advised}`"
    text = f"{need}, and the limit is {engine.inotify_limit}"
    return Finding("inotify", text, remedy if engine.inotify_limit < needed else "")


def _check_cgroups(engine: Engine) -> Finding:
    if engine.cgroup_version != "1":
        return Finding("cgroups", f"Docker uses cgroup v{engine.cgroup_version}")
    remedy = (
        "add systemd.unified_cgroup_hierarchy=1 to GRUB_CMDLINE_LINUX in /etc/default/grub, and run "
        "`sudo update-grub && sudo reboot`; in WSL, run `wsl.exe --update`"
    )
    if engine.inotify_limit is None:
        remedy = "update Docker's virtual machine, for Docker Desktop with `docker desktop update`"
    text = "Docker uses cgroup v1, on which the kubelet of kind's image does not start"
    return Finding("cgroups", text, remedy, is_certain=True)


def _check_memory(engine: Engine, clusters: int) -> Finding:
    needed_gib, total_gib = MEMORY_GIB_PER_CLUSTER * clusters, engine.memory_bytes / GIB
    text = f"{clusters} clusters need {needed_gib:.1f} GiB, and Docker has {total_gib:.1f} GiB"
    remedies = ["give the machine more memory"]
    if engine.inotify_limit is None:
        colima = f"colima stop && colima start --memory {math.ceil(needed_gib) + 1}"
        remedies = ["raise it in Docker Desktop under Settings, Resources", f"run `{colima}`"]
    if (edges := int(total_gib / MEMORY_GIB_PER_CLUSTER) - 1) > 0:
        remedies.append(f"pass `--edges {edges}`")
    return Finding("memory", text, ", or ".join(remedies) if total_gib < needed_gib else "")


def _check_disk(engine: Engine, clusters: int) -> Finding:
    needed_gib, free_gib = DISK_GIB_OF_IMAGES + DISK_GIB_PER_CLUSTER * clusters, engine.free_bytes / GIB
    text = f"{clusters} clusters need {needed_gib:.1f} GiB, and {free_gib:.1f} GiB are free at {engine.disk}"
    remedy = "make room there; `docker builder prune` deletes Docker's build cache"
    return Finding("disk for clusters", text, remedy if free_gib < needed_gib else "")
