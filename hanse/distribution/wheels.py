"""Installs locked Python packages into a directory, for the Python version of the image.

The packages are those in requirements/, verified by hash, independent of the Python that builds the image.
"""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

from federation.system import interpreter
from hanse.apps import indexes
from hanse.distribution import cache

_PLATFORMS = {"x86_64": "x86_64-manylinux_2_31", "aarch64": "aarch64-manylinux_2_31"}


class WheelsMissing(Exception):
    """The packages could not be installed. The text is a sentence."""


def install(lock: str, directory: Path, python: str, on_progress: cache.Progress) -> None:
    """Install the packages of a lock file into `directory`, for Python `python` (such as `3.11`).

    Raises: WheelsMissing.
    """
    last_error = ""
    with tempfile.TemporaryDirectory() as scratch:
        file = Path(scratch) / "lock.txt"
        file.write_text(lock)
        for command in _installers(directory, python):
            done = subprocess.run(
                [*command, "--require-hashes", "-r", str(file)],
                env=indexes.variables(os.environ),
                capture_output=True,
                text=True,
            )
            if done.returncode == 0:
                _forget_scripts(directory)
                return
            last_error = (done.stderr.strip().splitlines() or [""])[-1]
            on_progress(f"{Path(command[0]).name} did not manage: {last_error}")
    raise WheelsMissing(
        f"The Python packages of the images could not be installed ({last_error}); "
        "they come from the package "
        "index that pip uses, which must be reachable once."
    )


def _forget_scripts(directory: Path) -> None:
    """Remove scripts from the packages' lists of files. Their hashes depend on the path of this Python."""
    for record in directory.glob("*.dist-info/RECORD"):
        lines = record.read_bytes().splitlines(keepends=True)
        record.write_bytes(b"".join(line for line in lines if not line.lstrip(b"./").startswith(b"bin/")))


def _installers(directory: Path, python: str) -> Iterable[list[str]]:
    beside = Path(sys.executable).parent / "uv"
    uv = str(beside) if beside.exists() else shutil.which("uv")
    if uv:
        yield [
            uv, "pip", "install", "--quiet", "--target", str(directory), "--no-deps",
            "--only-binary", ":all:", "--python", sys.executable,
            "--python-version", python, "--link-mode", "copy",
            "--python-platform", _PLATFORMS.get(platform.machine(), "linux"),
        ]  # fmt: skip
    # pip evaluates environment markers for the Python that runs it.
    if python == "{}.{}".format(*sys.version_info[:2]):
        yield [
            *interpreter.command("pip"), "install", "--quiet", "--disable-pip-version-check", "--no-compile",
            "--target", str(directory), "--no-deps", "--only-binary", ":all:",
        ]  # fmt: skip
