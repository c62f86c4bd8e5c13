"""An empty Debian with its own systemd: as a container, and as a virtual machine, whose kernel has cgroup v2.

debootstrap makes it once, in Hanse's cache. The container shares this machine's network.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import signal
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

from hanse.installation.distribution import cache
from tests.fakes import sandbox_host, waiting

_LAST_LINE = "the script has ended"
SUITE = "bookworm"
OWNER = "anna"
"""A user who may use sudo."""

_FOR_INDEXES = ("PIP_INDEX_URL", "PIP_CERT", "SSL_CERT_FILE", "UV_DEFAULT_INDEX", "UV_CACHE_DIR")
_FOR_SANDBOXES = """\
# The kernel gives a sandbox its /proc only if one without covered parts is mounted. bubblewrap also sets the
# limits of its own user namespace, which a container's read-only /proc/sys prevents.
[Unit]
ConditionVirtualization=container
Before=hanse-agent.service
[Service]
Type=oneshot
ExecStart=mount --mkdir -t proc proc /dev/.proc
ExecStart=mount --bind /dev/.proc/sys/user /proc/sys/user
"""
_CERTIFICATES = Path("/etc/ssl/certs/ca-certificates.crt")


def _base(packages: Sequence[str], suite: str) -> Path:
    sandbox_host.install("debootstrap", "debootstrap")
    home = cache.directory(os.environ) / "-".join(("guest", suite, *packages))
    with cache.locked(home.parent, home.name, print):
        if not home.exists():
            with cache.new_directory(home) as partial:
                included = ",".join(("systemd", "systemd-sysv", "sudo", *packages))
                command = [
                    "debootstrap",
                    "--variant=minbase",
                    f"--include={included}",
                    suite,
                    partial / "root",
                ]
                done = subprocess.run(["unshare", "--mount", *command], capture_output=True, text=True)
                assert done.returncode == 0, done.stdout[-2000:] + done.stderr
    return home / "root"


def _kernel() -> Path:
    """Return Debian's kernel for clouds, which needs no modules to find its disk."""
    home = cache.directory(os.environ) / "guest-kernel"
    if not home.exists():
        with cache.new_directory(home) as partial:
            fetching = (
                "apt-get download $(apt-cache depends linux-image-cloud-amd64 | grep -o 'linux.*-[0-9].*'); "
                "dpkg-deb --fsys-tarfile *.deb | tar -x ./boot; rm *.deb"
            )
            subprocess.run(["bash", "-ec", fetching], cwd=partial, check=True, capture_output=True)
    return next(home.glob("boot/vmlinuz-*"))


class Guest:
    """root: its files. shared: directories of this machine that it sees at the same paths."""

    def __init__(
        self, place: Path, packages: Sequence[str] = (), shared: Sequence[Path] = (), suite: str = SUITE
    ) -> None:
        sandbox_host.install("systemd-nspawn", "systemd-container")
        self.root, self._log, self._shared = place / "root", place / "console", shared
        self._pid = 0
        subprocess.run(["cp", "-a", _base(packages, suite), self.root], check=True)
        # It takes packages from where this machine does.
        (self.root / "etc" / "ssl" / "of-the-host.crt").parent.mkdir(exist_ok=True)
        (self.root / "etc" / "ssl" / "of-the-host.crt").write_bytes(_CERTIFICATES.read_bytes())
        self.variables = {name: os.environ[name] for name in _FOR_INDEXES if name in os.environ}
        self.variables |= dict.fromkeys(("PIP_CERT", "SSL_CERT_FILE"), "/etc/ssl/of-the-host.crt")
        (self.root / "etc" / "hosts").write_text(f"{Path('/etc/hosts').read_text()}\n127.0.0.1 guest\n")
        rules = f'{OWNER} ALL=(ALL) NOPASSWD: ALL\nDefaults env_keep += "{" ".join(_FOR_INDEXES)}"\n'
        (self.root / "etc" / "sudoers.d" / OWNER).write_text(rules)
        units = self.path("/etc/systemd/system")
        (units / "for-sandboxes.service").write_text(_FOR_SANDBOXES)
        (units / "multi-user.target.wants" / "for-sandboxes.service").symlink_to("../for-sandboxes.service")
        subprocess.run(["chroot", self.root, "useradd", "--create-home", OWNER], check=True)

    def path(self, inside: Path | str) -> Path:
        return self.root / Path(inside).relative_to("/")

    @contextlib.contextmanager
    def booted(self, network: Sequence[str] = ()) -> Iterator[None]:
        """Start its systemd, and shut it down afterwards. network: a command that enters another network."""
        command = [
            *network,
            *("systemd-nspawn", "--quiet", "--boot", "--register=no", "--keep-unit", "--console=passive"),
            *("--resolv-conf=copy-host", "--hostname=guest", f"--machine=hanse-{secrets.token_hex(4)}"),
            *(f"--bind={path}" for path in self._shared),
            f"--directory={self.root}",
        ]
        with _own_cgroups() as enter, self._log.open("ab") as log:
            container = subprocess.Popen([*enter, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

            def has_booted() -> bool:
                assert container.poll() is None
                children = Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text().split()
                with contextlib.suppress(OSError, IndexError):
                    self._pid = int(children[-1])
                    return Path(f"/proc/{self._pid}/root/run/systemd/private").exists()
                return False

            try:
                waiting.until(has_booted, self._log.read_text)
                self.run("systemctl is-system-running --wait || true", user="root")
                yield
            finally:
                container.send_signal(signal.SIGTERM)
                container.wait()

    def run(self, commands: str, *, user: str = OWNER, status: int = 0) -> str:
        """Type commands in the user's home, and return all that they have printed."""
        namespaces = ("--mount", "--pid", "--uts", "--ipc", "--net")
        enter = ("nsenter", f"--target={self._pid}", *namespaces, "--root", "--wd")
        path = "/usr/local/bin:/usr/bin:/usr/sbin"
        done = subprocess.run(
            [*enter, "runuser", "-u", user, "--", "bash", "-ec", f"cd; {commands}"],
            env={"PATH": path, "DEBIAN_FRONTEND": "noninteractive", "COLUMNS": "200", **self.variables},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        assert done.returncode == status, f"{commands}\n{done.stdout}"
        return done.stdout

    def run_virtual_machine(self, script: str) -> str:
        """Boot its files with Debian's kernel and no network, run the script, and return the console."""
        sandbox_host.install("qemu-system-x86_64", "qemu-system-x86")
        sandbox_host.install("mke2fs", "e2fsprogs")
        self.path("/root/script").write_text(script)
        self.path("/etc/systemd/system/script.service").write_text(
            "[Unit]\nAfter=multi-user.target\n"
            "[Service]\nExecStart=/bin/bash -e /root/script\nStandardOutput=tty\nTTYPath=/dev/ttyS0\n"
            f"ExecStopPost=/bin/echo {_LAST_LINE}\n"
        )
        disk = self.root.with_name("disk")
        subprocess.run(
            ["mke2fs", "-q", "-t", "ext4", "-d", self.root, disk, "4G"], check=True, capture_output=True
        )
        kernel = _kernel()
        settings = "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet panic=-1 systemd.wants=script.service"
        command = [
            *("nice", "qemu-system-x86_64", "-m", "2G", "-nographic", "-no-reboot", "-nic", "none"),
            *("-cpu", "Nehalem"),  # numpy needs x86-64-v2
            *("-icount", "shift=1,sleep=off"),  # on a busy machine, systemd's time limits would expire
            *("-kernel", kernel, "-append", f"{settings} systemd.mask=serial-getty@ttyS0.service"),
            # The guest's clock jumps while it is idle, so a flush to a busy disk would time out.
            *("-drive", f"file={disk},format=raw,if=none,id=disk,cache=unsafe"),
            *("-device", "nvme,serial=1,drive=disk"),
        ]
        console = _read_console(command)
        disk.unlink()
        return console


def _read_console(command: Sequence[str | Path]) -> str:
    """Run the emulator until the script has ended. A shutdown can hang while it flushes the disk."""
    console = ""
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace"
    ) as emulator:
        try:
            for line in emulator.stdout:
                if _LAST_LINE in line:
                    break
                print(line, end="")  # pytest shows it also after a timeout
                console += line
        finally:
            emulator.kill()
    return console


@contextlib.contextmanager
def _own_cgroups() -> Iterator[list[str]]:
    """Yield what precedes a command to start it in new cgroups, which its systemd takes over."""
    root, name = Path("/sys/fs/cgroup"), f"hanse-guest-{secrets.token_hex(4)}"
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    is_unified = (root / "cgroup.controllers").exists()
    mounts = {"": root} if is_unified else {"": root / "unified", "name=systemd": root / "systemd"}
    groups = [
        mount / own[key].lstrip("/") / name for key, mount in mounts.items() if key in own and mount.exists()
    ]
    for group in groups:
        group.mkdir()
    try:
        entering = "".join(f"echo 0 > {group}/cgroup.procs && " for group in groups)
        yield ["sh", "-c", f'{entering}exec "$@"', "sh"]
    finally:
        for group in groups:
            for directory, _, _ in os.walk(group, topdown=False):
                with contextlib.suppress(OSError):
                    Path(directory).rmdir()
