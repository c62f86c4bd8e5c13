"""Runs a bare lab's commands, and manages its processes, network namespaces and control groups, as root.

It makes no decisions: plans come from `network` and `components`, and names from `layout`.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from hanse.simulation.lab import interface
from hanse.simulation.lab.bare import layout, network

NETNS = Path("/run/netns")
CGROUPS = Path("/sys/fs/cgroup")
KUBELET_CONTROLLERS = ("cpu", "cpuset", "memory", "pids")
LEAVE_ROOT_CGROUP = f"cd {CGROUPS} && mkdir -p init && xargs -rn1 < cgroup.procs > init/cgroup.procs"
"""With cgroup v2, only the machine's own root may have processes and also delegate controllers."""

INOTIFY_PER_NODE = 13
"""kubelet uses seven instances, the API server three, containerd two, and kube-proxy one."""
INOTIFY_OF_CONTAINERS = 12
"""With cgroup v2, containerd also takes one for each container and sandbox. This is an estimate."""

_PROC = Path("/proc")
_GONE_SECONDS = 120.0


def on_a_disk(path: Path) -> bool:
    """Return whether a path is on a disk, and not on a file system without a device."""
    return os.major(path.stat().st_dev) != 0


def run(command: network.Command) -> str:
    """Run the command and return its output.

    Raises: interface.LabFailed with the command's error output.
    """
    try:
        done = subprocess.run(
            command.argv,
            input=command.standard_input,
            capture_output=True,
            text=True,
            check=False,
        )
    except OSError as error:
        raise interface.LabFailed(f"{command.argv[0]} does not start: {error.strerror}") from error
    if done.returncode:
        lines = (done.stderr or done.stdout).strip().splitlines()
        raise interface.LabFailed(
            f"{' '.join(command.argv)} failed: {lines[-1] if lines else done.returncode}"
        )
    return done.stdout


def spawn(argv: Sequence[str], *, log: Path, mark: str) -> int:
    """Start a process that survives this one and is found again by `mark`. Return its id."""
    log.parent.mkdir(parents=True, exist_ok=True)
    with log.open("ab") as output:
        process = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            cwd="/",
            env={**os.environ, layout.MARK: mark},
        )
    # The process keeps running when this program ends, so it is not waited for.
    process.returncode = 0
    return process.pid


# --- processes ----------------------------------------------------------------------------------------------


def processes(lab: str, namespaces: Iterable[str]) -> set[int]:
    """Return this lab's processes: those with its mark, and all others in its network namespaces."""
    inside = {inode for name in namespaces if (inode := _inode(NETNS / name)) is not None}
    marker = f"{layout.MARK}={lab}".encode()
    pids = set()
    for entry in _PROC.iterdir():
        if not entry.name.isdigit() or int(entry.name) == os.getpid():
            continue
        with contextlib.suppress(OSError):
            if _inode(entry / "ns/net") in inside or marker in (entry / "environ").read_bytes().split(b"\0"):
                pids.add(int(entry.name))
    return pids


def pids() -> list[int]:
    return [int(entry.name) for entry in _PROC.iterdir() if entry.name.isdigit()]


def arguments(pid: int) -> list[bytes]:
    """Return the process's arguments; empty if it has ended."""
    try:
        return (_PROC / str(pid) / "cmdline").read_bytes().split(b"\0")
    except OSError:
        return []


def alive(pid: int) -> bool:
    return bool(arguments(pid))


def first_processes() -> Iterator[int]:
    """Yield the processes that are PID 1 in another PID namespace."""
    for pid in pids():
        with contextlib.suppress(OSError):
            status = (_PROC / str(pid) / "status").read_text()
            inner = next(line for line in status.splitlines() if line.startswith("NSpid:")).split()[1:]
            if len(inner) > 1 and inner[-1] == "1":
                yield pid


def kill_all(lab: str, namespaces: Sequence[str]) -> int:
    """Kill this lab's processes and wait until they have ended. Return their number.

    Raises: interface.LabFailed if one does not end.
    """
    killed: set[int] = set()
    deadline = time.monotonic() + _GONE_SECONDS
    while left := processes(lab, namespaces):
        if time.monotonic() > deadline:
            raise interface.LabFailed(
                f"these processes of lab {lab} do not end: {' '.join(map(str, sorted(left)))}"
            )
        for pid in left:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        killed |= left
        _reap(left)
        time.sleep(0.02)
    return len(killed)


def _reap(pids: Iterable[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ChildProcessError):
            os.waitpid(pid, os.WNOHANG)


def _inode(path: Path) -> int | None:
    try:
        return path.stat().st_ino
    except OSError:
        return None


def inotify_room(needed: int) -> int:
    """Return how many more inotify instances this user can create, up to `needed`.

    They are created and closed again, because the kernel does not show the number in use.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    descriptors: list[int] = []
    try:
        while len(descriptors) < needed and (descriptor := libc.inotify_init1(os.O_CLOEXEC)) >= 0:
            descriptors.append(descriptor)
    finally:
        for descriptor in descriptors:
            os.close(descriptor)
    return len(descriptors)


def count_inotify_per_node() -> int:
    has_cgroup_v2 = (CGROUPS / "cgroup.controllers").exists()
    return INOTIFY_PER_NODE + (INOTIFY_OF_CONTAINERS if has_cgroup_v2 else 0)


def inotify_limit() -> int:
    """Return how many inotify instances a user may have."""
    return int((_PROC / "sys/fs/inotify/max_user_instances").read_text())


# --- network namespaces -------------------------------------------------------------------------------------


def namespaces(lab: str) -> list[str]:
    """Return this lab's existing network namespaces, even if they are not in a plan."""
    if not NETNS.is_dir():
        return []
    return sorted(path.name for path in NETNS.iterdir() if path.name.startswith(layout.prefix(lab)))


def remove_namespaces(lab: str) -> int:
    """Delete the namespaces, including their links and rules. Return their number."""
    names = namespaces(lab)
    for name in names:
        run(network.Command(("ip", "netns", "del", name)))
    # `ip netns` mounts this directory when it is first used. The mount is not needed once it is empty.
    if names and not any(NETNS.iterdir()):
        subprocess.run(["umount", str(NETNS)], capture_output=True, check=False)
        with contextlib.suppress(OSError):
            NETNS.rmdir()
    return len(names)


# --- control groups -----------------------------------------------------------------------------------------


def hierarchies() -> Iterator[Path]:
    """Yield the roots of the control group hierarchies: one for version 2, or one for each controller of
    version 1.

    With version 1 there may also be a version 2 hierarchy without controllers, in which container runtimes
    create groups too.
    """
    if (CGROUPS / "cgroup.controllers").exists():
        yield CGROUPS
        return
    for path in sorted(CGROUPS.iterdir()):
        if path.is_dir() and not path.is_symlink():
            yield path


def check_cgroups() -> None:
    """Raise LabError if cgroup v2 cannot give a kubelet its controllers. It changes nothing."""
    if not (CGROUPS / "cgroup.controllers").exists():
        return
    available = (CGROUPS / "cgroup.controllers").read_text().split()
    if lacking := [name for name in KUBELET_CONTROLLERS if name not in available]:
        raise interface.LabError(
            f"a bare lab needs the cgroup controllers {', '.join(lacking)}, and {CGROUPS} lacks them; run it "
            "outside a container, on a kernel that has them enabled"
        )
    is_container = (CGROUPS / "cgroup.type").exists()  # the machine's own root has no such file
    if is_container and (CGROUPS / "cgroup.procs").read_text():
        raise interface.LabError(
            "this container's cgroup has processes, so it cannot delegate controllers to a kubelet; run the "
            f"lab on the machine itself, or first run `({LEAVE_ROOT_CGROUP})`"
        )


def make_cgroups(cluster: layout.Cluster) -> None:
    """Create the cluster's control group in every hierarchy. kubelet requires it. Raises: LabError."""
    check_cgroups()
    for root in hierarchies():
        directory = root
        if (root / "cgroup.controllers").exists():
            _delegate(directory)
        for name in cluster.cgroup.strip("/").split("/"):
            directory = directory / name
            directory.mkdir(exist_ok=True)
            if (root / "cgroup.controllers").exists():
                _delegate(directory)
            elif (directory / "cpuset.cpus").exists():
                for setting in ("cpuset.cpus", "cpuset.mems"):
                    (directory / setting).write_text((directory.parent / setting).read_text())
                (directory / "cgroup.clone_children").write_text("1")


def _delegate(directory: Path) -> None:
    for controller in (directory / "cgroup.controllers").read_text().split():
        try:
            (directory / "cgroup.subtree_control").write_text(f"+{controller}")
        except OSError as error:
            if controller in KUBELET_CONTROLLERS:
                raise interface.LabError(
                    f"{directory} cannot delegate the controller {controller} ({error.strerror}); run the "
                    "lab as root on the machine itself, or use `--provider kind`"
                ) from error


def remove_cgroups(path: str) -> int:
    """Delete this group and its subgroups from all hierarchies. Return the number of hierarchies
    that had it.
    """
    count = 0
    for root in hierarchies():
        top = root / path.strip("/")
        if not top.is_dir():
            continue
        count += 1
        deadline = time.monotonic() + _GONE_SECONDS
        while top.is_dir():
            for directory, _, _ in os.walk(top, topdown=False):
                try:
                    Path(directory).rmdir()
                except FileNotFoundError:
                    pass
                except OSError as error:
                    # a killed process leaves its group slightly later
                    if error.errno not in (errno.EBUSY, errno.ENOTEMPTY) or time.monotonic() > deadline:
                        raise interface.LabFailed(
                            f"the control group {directory} cannot be removed"
                        ) from error
            time.sleep(0.02)
    return count


def mounts_below(directory: Path) -> list[str]:
    """Return the mount points below this directory, as this process sees them."""
    prefix = f"{directory}/"
    mount_points = [line.split()[4] for line in (_PROC / "self/mountinfo").read_text().splitlines()]
    return [path for path in mount_points if path.startswith(prefix)]
