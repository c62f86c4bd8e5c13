"""A guest's files as a virtual machine that boots its own kernel, and reaches one address.

QEMU emulates the CPU, so `hanse` needs about a minute to start. Commands go through a serial port.
"""

from __future__ import annotations

import base64
import contextlib
import ipaddress
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence

from tests.fakes import guests, sandbox_host

SUITE = "trixie"
"""Debian 13 has AppArmor 4, as Ubuntu 24.04 has, and a kernel whose AppArmor mediates user namespaces."""
PACKAGES = ("apparmor", "iproute2", "linux-image-cloud-amd64")

_UNNEEDED_UNITS = (
    *("systemd-udevd.service", "systemd-udev-trigger.service", "systemd-udev-load-credentials.service"),
    *("systemd-udevd-control.socket", "systemd-udevd-kernel.socket"),
    *("ldconfig.service", "systemd-journal-catalog-update.service", "systemd-hwdb-update.service"),
    *("modprobe@.service", "systemd-modules-load.service", "kmod-static-nodes.service", "getty.target"),
    *("dev-hugepages.mount", "sys-kernel-debug.mount", "sys-kernel-tracing.mount", "timers.target"),
)
"""Emulated, these would double the time of a boot."""
_READY = "ready"
_SHELL = """\
modprobe virtio_net
ip address add {address} dev eth0
ip link set eth0 up
exec 3<> /dev/ttyS1
stty raw -echo <&3
echo {ready} >&3
while read -r commands <&3; do
    bash -ec "$(base64 -d <<< $commands)" < /dev/null > /run/printed 2>&1 3>&-
    echo "$? $(base64 -w0 /run/printed)" >&3
done
"""
_UNIT = """\
[Unit]
ConditionVirtualization=vm
After=multi-user.target
[Service]
ExecStart=/bin/bash /root/shell
"""


class VirtualMachine:
    """way_out: the only HOST:PORT that it reaches. enter: a command that enters that address's network."""

    def __init__(self, guest: guests.Guest, way_out: str, enter: Sequence[str]) -> None:
        sandbox_host.install("qemu-system-x86_64", "qemu-system-x86")
        sandbox_host.install("mke2fs", "e2fsprogs")
        sandbox_host.install("socat", "socat")
        network = ipaddress.ip_network(f"{way_out.partition(':')[0]}/24", strict=False)
        guest.path("/root/shell").write_text(_SHELL.format(address=f"{network[-4]}/24", ready=_READY))
        guest.path("/etc/systemd/system/shell.service").write_text(_UNIT)
        for unit in _UNNEEDED_UNITS:
            guest.path(f"/etc/systemd/system/{unit}").symlink_to("/dev/null")
        disk, self._console = guest.root.with_name("disk"), guest.root.with_name("serial")
        subprocess.run(["mke2fs", "-q", "-t", "ext4", "-d", guest.root, disk, "6G"], check=True)
        (kernel,) = guest.root.glob("boot/vmlinuz-*")
        settings = (
            "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet mitigations=off norandmaps init_on_alloc=0 "
            "systemd.default_timeout_start_sec=1h systemd.wants=shell.service systemd.getty_auto=no"
        )
        restricted = (
            f"user,model=virtio-net-pci,restrict=on,ipv6=off,net={network},host={network[-2]},dns={network[-3]},"
            f"guestfwd=tcp:{way_out}-cmd:{shlex.join(enter)} socat - tcp:{way_out}"
        )
        self._command = [
            *("qemu-system-x86_64", "-m", "3G", "-display", "none", "-monitor", "none"),
            *("-accel", "tcg", "-cpu", "Nehalem,+rdrand"),  # numpy needs x86-64-v2
            *("-kernel", kernel, "-append", settings, "-nic", restricted),
            *("-drive", f"file={disk},format=raw,if=none,id=disk,cache=unsafe"),
            *("-device", "nvme,serial=1,drive=disk"),
            *("-serial", f"file:{self._console}", "-serial", "stdio"),
        ]

    @contextlib.contextmanager
    def booted(self) -> Iterator[None]:
        """Start it, and cut its power afterwards."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen(self._command, text=True, **pipes) as self._qemu:
            try:
                assert self._read_line() == _READY
                yield
            finally:
                self._qemu.kill()

    def reboot(self) -> None:
        self._send("systemctl reboot")
        while not self._read_line().endswith(_READY):
            pass

    def run(self, commands: str, *, status: int = 0) -> str:
        """Type commands in the owner's home, and return all that they have printed."""
        began_at = time.monotonic()
        self._send(f"COLUMNS=200 runuser -u {guests.OWNER} -- bash -ec {shlex.quote(f'cd; {commands}')}")
        ended, _, encoded = self._read_line().partition(" ")
        printed = base64.b64decode(encoded).decode(errors="replace")
        print(f"$ {commands}  # {time.monotonic() - began_at:.0f} s\n{printed}", file=sys.stderr, flush=True)
        assert int(ended) == status, f"{commands}\n{printed}"
        return printed

    def _send(self, commands: str) -> None:
        print(base64.b64encode(commands.encode()).decode(), file=self._qemu.stdin, flush=True)

    def _read_line(self) -> str:
        line = self._qemu.stdout.readline()
        assert line, f"QEMU has ended\n{self._console.read_text(errors='replace')[-4000:]}"
        return line.strip()
