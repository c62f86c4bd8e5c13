"""Provides the host tools that a lab needs besides Kubernetes: the machine's own, or unpacked Debian
packages.

Many machines lack containerd, runc, iptables, nft or conntrack, and a lab should not install anything. Each
unpacked tool gets a small launcher script that sets its library path, so that callers need no special
environment.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

from hanse.installation.distribution import cache, debian
from hanse.simulation.lab.releases import HostTools

SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
"""Directories with system tools, also for users whose PATH has no sbin."""

PRESENT = (
    "libc6",
    "libgcc-s1",
    "gcc-12-base",
    "dpkg",
    "tar",
    "debconf",
    "cdebconf",
    "install-info",
    "netbase",
)
"""Dependencies that every machine has, or that unpacked files do not need."""

CANNOT_START = 126
"""The first exit status with which a shell or a loader reports that a program did not start. A tool that does
not support --version ends with a smaller one.
"""


def on_machine(name: str, path: str) -> Path | None:
    """Return the tool with this name from PATH or from the directories of system tools."""
    program = shutil.which(name, path=f"{path}:{SYSTEM_PATH}")
    return None if program is None else Path(program)


def unpack(needed: Iterable[HostTools], root: Path, on_progress: cache.Progress) -> dict[str, Path]:
    """Return launchers for these tools, after unpacking their Debian packages into the cache. The caller
    holds the cache's lock.

    Raises: debian.PackagesMissing.
    """
    tools = list(needed)
    paths: dict[str, Path] = {}
    for tool in tools:
        home = root / f"host-{tool.package}"
        if not (home / "bin").is_dir():
            on_progress(f"unpacking {tool.package} from this machine's package sources")
            packages = debian.closure([tool.package], PRESENT, root / "apt")
            with cache.new_directory(home) as partial:
                debian.unpack(debian.download(packages, partial / "packages", root / "apt"), partial / "root")
                shutil.rmtree(partial / "packages")
                (partial / "bin").mkdir()
                for name in tool.names:
                    _launcher(name, home, partial)
        for name in tool.names:
            if (home / "bin" / name).exists():
                paths[name] = home / "bin" / name
    return paths


def launcher(program: Path, libraries: Iterable[Path], plugins: Path | None) -> str:
    """Return the shell script that starts `program` with its own libraries."""
    lines = ["#!/bin/sh", "# Made by the lab: runs a tool that is unpacked here and not installed."]
    directories = ":".join(map(str, libraries))
    lines.append(
        f'export LD_LIBRARY_PATH={shlex.quote(directories)}"${{LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}}"'
    )
    if plugins is not None:
        lines.append(f"export XTABLES_LIBDIR={shlex.quote(str(plugins))}")
    lines.append(f'exec {shlex.quote(str(program))} "$@"')
    return "\n".join(lines) + "\n"


def _launcher(name: str, home: Path, partial: Path) -> None:
    """Write bin/NAME for a tool in partial/root. Its paths are those of `home`, to which `partial` will be
    renamed.
    """
    # Debian chooses between alternatives: iptables is a link to xtables-nft-multi. Use the package's own
    # name.
    for candidate in (name, name.replace("tables", "tables-nft", 1)):
        for place in ("usr/sbin", "usr/bin", "sbin", "bin"):
            program = partial / "root" / place / candidate
            if program.exists() or program.is_symlink():
                break
        else:
            continue
        break
    else:
        return
    root = partial / "root"
    libraries = sorted(
        {path.parent for kind in ("lib", "usr/lib") for path in root.glob(f"{kind}/*-linux-gnu*/*.so*")}
    )
    plugins = next((path.parent for path in root.glob("usr/lib/*-linux-gnu*/xtables/libxt_*.so")), None)
    moved = [home / path.relative_to(partial) for path in libraries]
    path = partial / "bin" / name
    path.write_text(
        launcher(
            home / program.relative_to(partial),
            moved,
            None if plugins is None else home / plugins.relative_to(partial),
        )
    )
    path.chmod(0o755)


def can_start(tool: Path) -> bool:
    """Whether the tool starts with the libraries that it finds."""
    try:
        done = subprocess.run(
            [tool, "--version"],
            capture_output=True,
            stdin=subprocess.DEVNULL,
            env=dict(os.environ),
        )
    except OSError:
        return False
    return 0 <= done.returncode < CANNOT_START
