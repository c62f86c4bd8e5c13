"""Installs this checkout of Hanse on a Debian with a real systemd."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes import guests, waiting
from tests.process import running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.machine, pytest.mark.timeout(3600)]


@pytest.fixture
def place() -> Iterator[Path]:
    """On a disk, because a guest has device files and programs with the set-user-ID bit."""
    directory = Path(subprocess.check_output(["mktemp", "-d", "/var/tmp/hanse-XXXXXX"], text=True).strip())
    yield directory
    shutil.rmtree(directory)


def uv_cache() -> Path:
    command = [Path(sys.prefix, "bin", "uv"), "cache", "dir"]
    directory = Path(subprocess.check_output(command, text=True).strip())
    directory.mkdir(parents=True, exist_ok=True)
    return directory


def shared_directories() -> list[Path]:
    """Return what a container must see to run the Python of the tests."""
    return sorted({running.ROOT, Path(sys.prefix), Path(sys.base_prefix), uv_cache()} - {Path("/usr")})


def with_this_hanse(place: Path, *packages: str, suite: str = guests.SUITE) -> guests.Guest:
    """Return a guest whose command `hanse` is that of the tests, which saves installing it."""
    guest = guests.Guest(place, ("bubblewrap", "python3", *packages), shared_directories(), suite)
    guest.variables["UV_CACHE_DIR"] = str(uv_cache())
    guest.path("/usr/local/bin/hanse").symlink_to(Path(sys.prefix, "bin", "hanse"))
    guest.path("/srv/numbers").mkdir(mode=0o700)
    guest.path("/srv/numbers/rows.csv").write_text("age\n63\n")
    return guest


def until(guest: guests.Guest, holds: object) -> None:
    waiting.until(holds, lambda: guest.run("sudo journalctl -u hanse-agent -n 40 -o cat"))


def held(guest: guests.Guest) -> Path:
    clients = guest.path("/var/lib/hanse/clients")
    until(guest, lambda: list(clients.glob("*/state/seen.json")))
    (seen,) = clients.glob("*/state/seen.json")
    seen.unlink()
    return seen.parent
