"""Builds the command of a sandbox, and says what a machine lacks to run one."""

from __future__ import annotations

import contextlib
import importlib.util
import math
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence

from edge_agent.sandboxes import system_calls
from federation.api import meta
from federation.runtime import interface, variables
from federation.system import interpreter, library_settings, operating_system

OLDEST_VERSION = (0, 6)
"""That of RHEL 9 and Ubuntu 22.04. It lacks --disable-userns and --size, so no sandbox uses them."""

_HOST_NAME = "client"
_PATH = "/usr/local/bin:/usr/bin:/bin"
_SYSTEM = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/alternatives", "/etc/ld.so.cache")
_FOR_NETWORK = (
    *("/etc/hosts", "/etc/resolv.conf", "/etc/nsswitch.conf", "/etc/ssl/certs"),
    *("/etc/pki/ca-trust", "/etc/pki/tls/certs", "/etc/pki/tls/cert.pem"),  # /etc/pki/tls also has keys
)
_SCRATCH = {"/dev/shm": ".shm", "/tmp": ".tmp"}  # noqa: S108  (the sandbox's own)
"""For each: where `enclosure` mounts it, in the workload's directory."""
_ENCLOSE = (
    'for place in "$1" "$2"; do mkdir -p "$place" && mount -n -t tmpfs -o "size=$0" tmpfs "$place" || exit; '
    'done; mount -n -o remount,bind,ro /dev && shift 2 && exec "$@"'
)
_OF_NAMESPACES = re.compile(r"^unshare: |^mount: |namespace|[ug]id map|RTM_NEW|mount proc")
"""Matches the errors of a process that gets no user namespace, or no rights in it."""
_PACKAGES = ("coordinator", "edge_agent", "federation", "hanse")
_INSTALL = {
    "debian": "apt install bubblewrap libseccomp2` (Debian 12, Ubuntu 22.04 or later)",
    "rhel": "dnf install bubblewrap libseccomp` (RHEL 9 or later)",
}


def program() -> str:
    return shutil.which("bwrap", path=_PATH) or ""


def shared_paths() -> list[pathlib.Path]:
    """Return what every sandbox can read: the system's programs, this Python, and Hanse."""
    specs = map(importlib.util.find_spec, _PACKAGES)
    packages = [pathlib.Path(spec.origin).parent for spec in specs if spec and spec.origin]
    paths = [*map(pathlib.Path, (*_SYSTEM, sys.base_prefix, sys.prefix)), *packages]
    return [path for path in dict.fromkeys(paths) if path.exists() and not set(path.parents) & set(paths)]


def generated_files(sandbox: interface.Sandbox) -> dict[str, str]:
    """Libraries look up the user's name and localhost. The machine's own files list persons and hosts."""
    files = {
        "/etc/passwd": f"hanse:x:{os.getuid()}:{os.getgid()}::/tmp:/bin/sh\n",
        "/etc/group": f"hanse:x:{os.getgid()}:\n",
    }
    hosts = {"/etc/hosts": f"127.0.0.1 localhost {_HOST_NAME}\n::1 localhost\n"}
    return files if sandbox.has_network else files | hosts


def enclosure(workload: interface.Workload, scratch_bytes: int) -> list[str]:
    """Return what precedes bwrap: a mount namespace around the sandbox, for what bwrap cannot do itself.

    - It gets no later mount of the machine. In the sandbox, such a mount would be writable.
    - It has /tmp and /dev/shm with a size.
    - Its /dev is read-only. Devices still work, but no sandbox can signal through the time of /dev/null.
    """
    places = [str(workload.directory / name) for name in _SCRATCH.values()]
    unshare = ("unshare", "--user", "--map-root-user", "--mount", "--propagation", "private")
    return [*unshare, "/bin/sh", "-c", _ENCLOSE, str(scratch_bytes), *places]


def options(workload: interface.Workload, devices: Sequence[pathlib.Path]) -> list[str]:
    """Return the namespaces and mounts. A later mount covers an earlier one, so the order matters."""
    sandbox, directory = workload.sandbox, workload.directory
    words = ["--unshare-all", "--unshare-user", "--uid", str(os.getuid()), "--gid", str(os.getgid())]
    words += ["--cap-drop", "ALL", "--die-with-parent", "--new-session", "--hostname", _HOST_NAME]
    words += ["--proc", "/proc", "--dev", "/dev"]

    def bind(option: str, *paths: pathlib.PurePath | str) -> None:
        words.extend(word for path in paths for word in (option, str(path), str(path)))

    for scratch, name in _SCRATCH.items():
        words += ["--bind", str(directory / name), scratch]
    bind("--ro-bind", *shared_paths())
    if sandbox.has_network:
        words.append("--share-net")
        bind("--ro-bind-try", *_FOR_NETWORK)
    if devices:
        bind("--dev-bind", *devices)
        bind("--ro-bind", "/sys")  # CUDA finds the GPUs there
    # Never the directory itself: it has files of other workloads, and the agent follows links in it.
    words += ["--perms", "0700", "--dir", str(directory)]
    own_files = [directory / name for name in workload.files if directory / name not in sandbox.writes]
    bind("--ro-bind", *sandbox.reads, *own_files)
    bind("--bind", *sandbox.writes)
    return [*words, "--chdir", str(directory)]


def environment(workload: interface.Workload, inherited: Mapping[str, str]) -> dict[str, str]:
    """Return the variables of bwrap itself. An app can read them in /proc/1/environ, even with --clearenv."""
    for_libraries = variables.select_settings(
        inherited, (*variables.SANDBOX_PREFIXES, *library_settings.THREADS)
    )
    if cpu := workload.resources.limits.get("cpu"):  # more threads than that would block each other
        for_libraries |= library_settings.thread_limits(max(1, math.ceil(meta.quantity(cpu))), {})
    return {
        "PATH": f"{pathlib.Path(sys.executable).parent}:{_PATH}",
        "HOME": "/tmp",  # noqa: S108  (the sandbox's own)
        "USER": "hanse",
        "LANG": "C.UTF-8",
        **interpreter.import_path({}),
        **library_settings.OFFLINE,
        **for_libraries,
        **workload.environment,
    }


def lacking() -> str:
    """Return what the machine's owner has to install or switch on, as a sentence; empty if nothing."""
    if not operating_system.is_linux():
        return "a sandbox needs Linux; use a virtual machine with Debian, Ubuntu or RHEL"
    if not program() or not system_calls.is_available():
        return f"{'libseccomp' if program() else 'bubblewrap'} is not installed; {_how_to_install()}"
    printed = subprocess.run([program(), "--version"], capture_output=True, text=True).stdout.strip()
    if tuple(map(int, re.findall(r"\d+", printed))) < OLDEST_VERSION:
        return f"{printed} is older than {'.'.join(map(str, OLDEST_VERSION))}; {_how_to_install()}"
    for name, value in (("user.max_user_namespaces", 15000), ("kernel.unprivileged_userns_clone", 1)):
        if _kernel_setting(name) == "0":
            return (
                f"user namespaces are switched off; write {name}={value} into /etc/sysctl.d/hanse.conf, and "
                "run `sudo sysctl --system`"
            )
    return ""


def is_restricted_by_apparmor() -> bool:
    """Whether only programs with an AppArmor profile may use user namespaces, as from Ubuntu 24.04."""
    return _kernel_setting("kernel.apparmor_restrict_unprivileged_userns") == "1"


def advice(error: str) -> str:
    """Return the next step for a machine that lacks nothing, and on which a sandbox fails with this line."""
    if not _OF_NAMESPACES.search(error):
        return "correct that; the agent tries again"
    if is_restricted_by_apparmor():
        return (
            "AppArmor restricts user namespaces; run `sudo hanse join --machine`, which gives the service a "
            "profile that allows them"
        )
    return "let this user create user namespaces; a container or an added option of the service can forbid it"


def _how_to_install() -> str:
    families: list[str] = []
    with contextlib.suppress(OSError):
        release = platform.freedesktop_os_release()
        families = [release["ID"], *release.get("ID_LIKE", "").split()]
    commands = [_INSTALL[family] for family in families if family in _INSTALL][:1] or _INSTALL.values()
    return "run " + " or ".join(f"`sudo {command}" for command in commands)


def _kernel_setting(name: str) -> str:
    with contextlib.suppress(OSError):
        return pathlib.Path("/proc/sys", *name.split(".")).read_text().strip()
    return ""
