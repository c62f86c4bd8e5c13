"""Unpacks packages of conda-forge, where micromamba, mamba or conda is installed.

The packages that a lab takes contain static programs, so these work without a conda environment.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

TOOLS = ("micromamba", "mamba", "conda")


def tool(variables: Mapping[str, str]) -> str | None:
    """Return the path of the first package manager for conda packages on PATH; None if there is none."""
    paths = (shutil.which(name, path=variables.get("PATH")) for name in TOOLS)
    return next((path for path in paths if path), None)


def install(requirements: Sequence[str], directory: Path, variables: Mapping[str, str]) -> Path | None:
    """Unpack packages, such as `etcd>=3.4`, below `directory`.

    Return their environment; None if conda-forge lacks one of them or there is no tool.
    """
    manager = tool(variables)
    if manager is None:
        return None
    environment = directory / "environment"
    done = subprocess.run(
        [
            *(manager, "create", "--yes", "--quiet", "--prefix", str(environment)),
            *("--override-channels", "--channel", "conda-forge"),
            *requirements,
        ],
        env={**os.environ, **variables, "CONDA_PKGS_DIRS": str(directory / "packages")},
        stdin=subprocess.DEVNULL,
        capture_output=True,
    )
    return environment if done.returncode == 0 else None


def version(environment: Path, package: str) -> str:
    """Return the version of a package that `install` has unpacked."""
    records = (json.loads(path.read_text()) for path in environment.glob(f"conda-meta/{package}-*.json"))
    return next(str(record["version"]) for record in records if record["name"] == package)
