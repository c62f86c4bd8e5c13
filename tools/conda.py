"""Gets a static program from conda-forge without installing it."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess

from hanse.installation.distribution import cache


def program(name: str, package: str = "") -> str | None:
    """Return this machine's own program, or conda-forge's in Hanse's cache; None if there is neither."""
    if installed := shutil.which(name):
        return installed
    root = cache.directory(os.environ) / "tests" / name
    home = root / "conda"
    if not home.exists() and (conda := shutil.which("micromamba")):
        with contextlib.suppress(subprocess.CalledProcessError), cache.locked(root, name, print):
            if not home.exists():
                with cache.new_directory(home) as partial:
                    create = [
                        conda,
                        "create",
                        "-y",
                        "-q",
                        "-p",
                        str(partial),
                        "-c",
                        "conda-forge",
                        package or name,
                    ]
                    subprocess.run(create, check=True, capture_output=True)
    return str(home / "bin" / name) if home.exists() else None
