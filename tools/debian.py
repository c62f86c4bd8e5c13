"""Gets a program of a Debian package without installing the package."""

from __future__ import annotations

import fcntl
import os
import pathlib
import shutil
import subprocess
import tempfile
import time

from hanse.installation.distribution import cache

TRIES = 120


def program(name: str, package: str, folder: str = "bin") -> pathlib.Path:
    """Return a program: this machine's own, or that of a Debian package, unpacked into Hanse's cache.

    The program's libraries must be on this machine. Raises: OSError, CalledProcessError.
    """
    if (installed := shutil.which(name)) is not None:
        return pathlib.Path(installed)
    home = cache.directory(os.environ) / f"debian-{package}"
    if not home.exists():
        with cache.new_directory(home) as partial:
            if subprocess.run(["apt-get", "download", package], cwd=partial, capture_output=True).returncode:
                apt_get("update")
                subprocess.run(["apt-get", "download", package], cwd=partial, check=True, capture_output=True)
            (file,) = partial.glob("*.deb")
            subprocess.run(["dpkg-deb", "--extract", file, partial], check=True)
    return home / "usr" / folder / name


def apt_get(*words: str) -> int:
    """Run apt-get, again if another process holds its lock. Return its exit status."""
    environment = os.environ | {"DEBIAN_FRONTEND": "noninteractive"}
    with pathlib.Path(tempfile.gettempdir(), "hanse-apt.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # test workers ask at the same time
        for _ in range(TRIES):
            done = subprocess.run(
                ["apt-get", "-q", *words], env=environment, capture_output=True, stdin=subprocess.DEVNULL
            )
            if b" lock" not in done.stderr:
                break
            time.sleep(1)
    return done.returncode
