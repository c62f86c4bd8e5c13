"""Installs locked Python packages into a directory, for the Python version of the image.

The packages are those in requirements/, verified by hash, independent of the Python that builds the image.
"""

from __future__ import annotations

import os
import platform
import subprocess
import sys
import tempfile
from pathlib import Path

import uv

from hanse.apps.packages import indexes
from hanse.installation.distribution import cache

_PLATFORMS = {"x86_64": "x86_64-manylinux_2_31", "aarch64": "aarch64-manylinux_2_31"}


class WheelsMissing(Exception):
    """The packages could not be installed. The text is a sentence."""


def install(lock: str, directory: Path, python: str, on_progress: cache.Progress) -> None:
    """Install the packages of a lock file into `directory`, for Python `python` (such as `3.11`).

    Raises: WheelsMissing.
    """
    options = (
        "--quiet", "--target", str(directory), "--no-deps", "--only-binary", ":all:", "--link-mode", "copy",
        "--python", sys.executable, "--python-version", python,
        "--python-platform", _PLATFORMS.get(platform.machine(), "linux"),
        "--system-certs",  # as pip does, trust a proxy whose CA is installed on this machine
    )  # fmt: skip
    with tempfile.TemporaryDirectory() as scratch:
        file = Path(scratch) / "lock.txt"
        file.write_text(lock)
        done = subprocess.run(
            [uv.find_uv_bin(), "pip", "install", *options, "--require-hashes", "-r", str(file)],
            env=indexes.variables(os.environ),
            capture_output=True,
            text=True,
        )
    if done.returncode != 0:
        last_error = (done.stderr.strip().splitlines() or [""])[-1]
        on_progress(f"uv has failed: {last_error}")
        raise WheelsMissing(
            f"The Python packages of the images could not be installed ({last_error}); they come from the "
            "package index that pip uses, which must be reachable once."
        )
    _forget_scripts(directory)


def _forget_scripts(directory: Path) -> None:
    """Remove scripts from the packages' lists of files. Their hashes depend on the path of this Python."""
    for record in directory.glob("*.dist-info/RECORD"):
        lines = record.read_bytes().splitlines(keepends=True)
        record.write_bytes(b"".join(line for line in lines if not line.lstrip(b"./").startswith(b"bin/")))
