"""BusyBox, a static program that is the only content of the pause image and of small test images."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from pathlib import Path

from hanse.installation.distribution import cache, debian
from hanse.installation.distribution.images import archive
from hanse.simulation.lab import interface

TEST_IMAGE = "hanse.dev/lab/busybox:1"
_TOOLS = ("cat", "date", "echo", "env", "grep", "httpd", "id", "ip", "ls", "mkdir", "nc", "nslookup", "rm",
          "sh", "sleep", "tail", "timeout", "touch", "wget")  # fmt: skip


def read(on_progress: Callable[[str], None]) -> bytes:
    """Return the program's bytes, from the cache or from this machine's package sources.

    Raises: interface.LabError.
    """
    root = cache.directory(os.environ)
    path = root / "host-busybox" / "busybox"
    with cache.locked(root, "busybox", on_progress):
        if not path.exists():
            on_progress("unpacking busybox-static from this machine's package sources")
            _fetch(root, path)
    return path.read_bytes()


def _fetch(root: Path, path: Path) -> None:
    if not debian.available():
        raise interface.LabError("a bare lab needs a static busybox; install the package busybox-static")
    try:
        with cache.new_directory(root / "apt-busybox") as partial:
            debian.unpack(debian.download(["busybox-static"], partial, root / "apt"), partial / "root")
            program = next(path for path in partial.glob("root/**/bin/busybox"))
            with cache.new_file(path, mode=0o755) as file:
                shutil.copyfile(program, file)
    except debian.PackagesMissing as error:
        raise interface.LabError(str(error)) from error
    shutil.rmtree(root / "apt-busybox")


def small_image(busybox: bytes, name: str = TEST_IMAGE) -> bytes:
    """Return a small image with a shell, as an archive for `load`."""
    return archive.of_program(name, busybox, ("/bin/busybox", "sh"), _TOOLS)
