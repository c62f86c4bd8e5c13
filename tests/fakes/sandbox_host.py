"""What the tests of sandboxes need of this machine. They are marked `machine`, and root installs it."""

from __future__ import annotations

import shutil

import pytest

from edge_agent.sandboxes import bubblewrap
from tools import debian


def install(program: str, *packages: str) -> None:
    if not shutil.which(program):
        debian.apt_get("update")
        debian.apt_get("install", "-y", "--no-install-recommends", *packages)
    if not shutil.which(program):
        pytest.skip(f"there is no {program}; install Debian's package {packages[0]}")


def require_bubblewrap() -> None:
    install("bwrap", "bubblewrap", "libseccomp2")
    if lacking := bubblewrap.lacking():
        pytest.skip(lacking)
