"""Lets the service create user namespaces where AppArmor restricts them, as from Ubuntu 24.04.

The profile attaches to no program. Only the unit names it, so bubblewrap stays restricted for other users.
Source: https://ubuntu.com/blog/ubuntu-23-10-restricted-unprivileged-user-namespaces

With kernel.apparmor_restrict_unprivileged_unconfined, a profile that a user enters is stacked on `unconfined`
and allows no user namespaces. The unit then enters the profile as root, and switches to its user with
`setpriv`. Ubuntu's own profile for bubblewrap is not sufficient.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

from federation.system import durable
from hanse.common.session.errors import Failed

NAME = "hanse-agent"
FILE = Path("/etc/apparmor.d", NAME)

_STACKING_SETTING = Path("/proc/sys/kernel/apparmor_restrict_unprivileged_unconfined")
_PARSER = "/usr/sbin/apparmor_parser"
# Not flags=(unconfined): a child would then change to Ubuntu's profile for unshare or bwrap.
_PROFILE = f"""\
# Written by `hanse join --machine`. It allows user namespaces, and restricts nothing: the sandbox does that.
abi <abi/4.0>,

profile {NAME} flags=(attach_disconnected,mediate_deleted) {{
  userns,
  capability,
  file rwlkm /{{**,}},
  ix /**,
  mount,
  umount,
  pivot_root,
  network,
  unix,
  dbus,
  mqueue,
  ptrace,
  signal,
}}
"""


def would_be_stacked() -> bool:
    """Whether the profile has no effect if systemd enters it as the service's user, as on Ubuntu 26.04.

    systemd changes the user before it calls aa_change_onexec. With this setting, the kernel then stacks the
    profile on `unconfined`, because the process lacks CAP_MAC_OVERRIDE (security/apparmor/domain.c). And
    `unconfined` may not use user namespaces.
    """
    try:
        return FILE.exists() and _STACKING_SETTING.read_text().strip() == "1"
    except OSError:  # the kernel lacks it
        return False


def install() -> None:
    """Load the profile now, and at each boot. Raises: Failed, OSError."""
    durable.replace(FILE, _PROFILE.encode(), 0o644)
    done = subprocess.run([_PARSER, "--replace", "--skip-cache", FILE], capture_output=True, text=True)
    if done.returncode:
        FILE.unlink()  # it would also fail at each boot
        raise Failed(f"AppArmor does not load the profile {NAME}: {done.stderr.strip()}")


def remove() -> None:
    if FILE.exists():
        if Path(_PARSER).exists():
            subprocess.run([_PARSER, "--remove", FILE], capture_output=True)  # it may not be loaded
        FILE.unlink()
