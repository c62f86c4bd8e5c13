"""Installs the agent as a service of systemd: its user, its own copy of Hanse, and its unit."""

from __future__ import annotations

import contextlib
import hashlib
import os
import pwd
import re
import shutil
import stat
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from federation.apps import contents
from federation.apps import environment as app_environment
from federation.system import durable, version
from hanse.common.installed import bundled
from hanse.common.session.errors import Failed, Refused
from hanse.edge import machines
from hanse.edge.machine import apparmor
from hanse.installation.distribution import source, wheels

USER = "hanse"
STATE = Path("/var/lib/hanse")
ENVIRONMENTS = Path("/opt/hanse")
UNCOMPILED = "/(tests|kubernetes|matplotlib|fontTools|_bundled)/"
"""Matches the modules that no client imports."""

_LOCK = bundled.REQUIREMENTS / "runtime.txt"
_ENVIRONMENT_NAME = re.compile(r"[0-9][\w.]*-[0-9a-f]{8}")
_UNIT = """\
# Written by `hanse join --machine`, again at each upgrade. Put changes into `systemctl edit hanse-agent`.
[Unit]
Description=Hanse's edge agent
Wants=network-online.target
After=network-online.target remote-fs.target
StartLimitIntervalSec=0

[Service]
User={user}
# After a boot, the devices of GPUs often exist only once root has used them. A sandbox cannot create them.
ExecStartPre=-+/bin/sh -c 'exec >/dev/null 2>&1; timeout 30 nvidia-smi -L; nvidia-modprobe -u -c 0; :'
ExecStart={launcher}{environment}/bin/python -P -m edge_agent --config {config}
Restart=always
RestartSec=2
# The configuration is invalid, or the hub does not admit this edge.
RestartPreventExitStatus=2 3
StateDirectory=hanse
StateDirectoryMode=0700
RuntimeDirectory=hanse
RuntimeDirectoryMode=0700
Environment=TMPDIR={state}
# This profile exists only where AppArmor restricts user namespaces.
AppArmorProfile=-{profile}
# The agent gives each client a cgroup with its limits, and ends the clients itself.
Delegate=yes
TasksMax=infinity
OOMPolicy=continue
KillMode=mixed
# Each of these would break the sandbox: ProtectKernelTunables, ProtectHostname, RestrictNamespaces,
# RestrictSUIDSGID, ProcSubset, and leaving out AF_NETLINK.
NoNewPrivileges=yes
ProtectSystem=strict
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK

[Install]
WantedBy=multi-user.target
"""


def check_machine() -> None:
    """Refuse a machine that cannot run the agent as a service. Raises: Refused."""
    foreground = "or run the agent as an ordinary user, with --foreground"
    if not Path("/run/systemd/system").is_dir():
        raise Refused(f"this machine does not run systemd; use one that does, {foreground}")
    if os.geteuid() != 0:
        raise Refused(f"only root installs a service; run this command with sudo, {foreground}")


def environment() -> Path:
    """Return the directory for this Hanse. Two builds of one version get different ones."""
    if Path(sys.prefix).parent == ENVIRONMENTS and _ENVIRONMENT_NAME.fullmatch(Path(sys.prefix).name):
        return Path(sys.prefix)
    digest = hashlib.sha256(_LOCK.read_bytes())
    for original in source.files().values():
        digest.update(original.read_bytes())
    return ENVIRONMENTS / f"{version.VERSION}-{digest.hexdigest()[:8]}"


def environments() -> list[Path]:
    """Return those that Hanse has made."""
    return sorted(path for path in ENVIRONMENTS.glob("*") if _ENVIRONMENT_NAME.fullmatch(path.name))


def is_built(directory: Path) -> bool:
    return (directory / "complete").exists()


def python() -> tuple[Path, str]:
    """Return an interpreter that the service's user can run, and its version. Raises: Refused."""
    running = (Path(sys.executable).resolve(), "{}.{}".format(*sys.version_info[:2]))
    installed = [
        (Path(place, f"python{number}"), number)
        for number in contents.IMAGE_PYTHONS
        for place in ("/usr/bin", "/usr/local/bin")
    ]
    # With the Python of the images, an app gets the same versions of its packages as on a cluster.
    preferred = (contents.IMAGE_PYTHON, running[1])
    for path, number in sorted(
        [*installed, running], key=lambda entry: [entry[1] != one for one in preferred]
    ):
        is_open = path.exists() and all(part.stat().st_mode & stat.S_IXOTH for part in path.resolve().parents)
        if is_open and number in contents.IMAGE_PYTHONS:
            return path, number
    check_own_python()
    raise Refused(
        f"the service's user cannot run {running[0]}; install Python {contents.IMAGE_PYTHON} for all users"
    )


def check_own_python() -> None:
    """Raise Refused if no app's lock has wheels for the Python that runs this command."""
    if (number := "{}.{}".format(*sys.version_info[:2])) not in contents.IMAGE_PYTHONS:
        first, last = contents.IMAGE_PYTHONS[0], contents.IMAGE_PYTHONS[-1]
        raise Refused(
            f"this is Python {number}, and the packages of apps are locked for {first} to {last}; install "
            "Hanse with one of these"
        )


def build(directory: Path, progress: Callable[[str], None]) -> None:
    """Install the locked packages, checked by their hashes, and a copy of this Hanse. Raises: Failed."""
    interpreter, number = python()
    shutil.rmtree(directory, ignore_errors=True)  # of an interrupted command
    packages, own_python = directory / app_environment.site_packages(number), directory / "bin" / "python"
    mask = os.umask(0o022)
    try:
        _run(str(interpreter), "-m", "venv", "--without-pip", str(directory))
        progress(f"installing Hanse's packages into {directory}")
        wheels.install(_LOCK.read_text(), packages, number, progress)
        source.install(packages, directory / "bin" / "hanse", str(own_python))
        progress("compiling them, so that clients start quickly")
        subprocess.run(
            [own_python, "-m", "compileall", "-q", "-j0", "-x", UNCOMPILED, packages], capture_output=True
        )
        os.sync()
        durable.replace(directory / "complete", b"")
    except wheels.WheelsMissing as error:
        raise Failed(
            f"Hanse's packages could not be installed into {directory}; pip's index must be reachable, "
            "behind a proxy with --proxy"
        ) from error
    finally:
        os.umask(mask)


def account() -> pwd.struct_passwd | None:
    with contextlib.suppress(KeyError):
        return pwd.getpwnam(USER)
    return None


def add_account() -> pwd.struct_passwd:
    """Also create its directory. Raises: Failed."""
    if account() is None:
        options = ("--system", "--user-group", "--no-create-home", "--shell", "/usr/sbin/nologin")
        _run(shutil.which("useradd") or "/usr/sbin/useradd", *options, "--home-dir", str(STATE), USER)
    user = pwd.getpwnam(USER)
    STATE.mkdir(mode=0o700, exist_ok=True)
    os.chown(STATE, user.pw_uid, user.pw_gid)
    return user


def unit(directory: Path, config: Path, *, enters_profile_as_root: bool = False) -> str:
    # With `!`, systemd applies all settings except the user. setpriv then changes it, inside the profile.
    setpriv = f"!setpriv --reuid={USER} --regid={USER} --init-groups --inh-caps=-all "
    launcher = setpriv if enters_profile_as_root else ""
    return _UNIT.format(
        launcher=launcher, user=USER, environment=directory, config=config, state=STATE, profile=apparmor.NAME
    )


def start(directory: Path, config: Path) -> None:
    """Start the agent now and with the machine. A running one ends first. Raises: Failed."""
    text = unit(directory, config, enters_profile_as_root=apparmor.would_be_stacked())
    durable.replace(machines.UNIT_FILE, text.encode())
    machines.UNIT_FILE.chmod(0o644)
    for words in (("daemon-reload",), ("enable", machines.UNIT), ("restart", machines.UNIT)):
        _run("systemctl", *words)


def remove() -> None:
    """Stop the service, and delete its unit. Raises: Failed."""
    if machines.UNIT_FILE.exists():
        _run("systemctl", "disable", "--now", machines.UNIT)
        machines.UNIT_FILE.unlink()
        _run("systemctl", "daemon-reload")
        machines.systemctl("reset-failed", machines.UNIT)
    apparmor.remove()


def _run(*command: str) -> None:
    done = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL)
    if done.returncode:
        raise Failed(f"`{' '.join(command)}` failed: {(done.stderr or done.stdout).strip()}")
