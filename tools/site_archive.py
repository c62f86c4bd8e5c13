"""Builds the one file that installs an edge on a machine: a shell script, followed by a Python with Hanse.

The Python is conda-forge's, which runs on any glibc from 2.17. `python -m tools.site_archive` locks it again.
"""

from __future__ import annotations

import hashlib
import json
import platform
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from federation.apps import contents, environment
from federation.system.version import VERSION
from hanse.common.installed import bundled
from hanse.edge.machine import service
from hanse.installation.distribution import source, wheels

PYTHON_LOCK = bundled.REQUIREMENTS / "site-python.json"
"""For each architecture: the SHA-256 of each package, by NAME=VERSION=BUILD."""

_SCRIPT = Path(__file__).with_name("site_archive.sh")
_PLATFORMS = {"x86_64": "linux-64", "aarch64": "linux-aarch64"}
_UNUSED = ("ld_impl", "packaging", "readline", "setuptools", "tk", "wheel", "zstd")
"""pip is unused too, but micromamba adds it to any Python."""


class NotBuilt(Exception):
    """The text has the cause and the next step."""


def build(directory: Path) -> Path:
    """Write the archive for this machine's architecture, and return it. Raises: NotBuilt, WheelsMissing."""
    processor, number = platform.machine(), contents.IMAGE_PYTHON
    digest = hashlib.sha256(service.environment().name.encode() + PYTHON_LOCK.read_bytes())
    installed = service.ENVIRONMENTS / f"{VERSION}-{digest.hexdigest()[:8]}"
    script = _SCRIPT.read_text()
    values = {"PROCESSOR": processor, "DIRECTORY": installed, "LINES": script.count("\n")}
    for name, value in values.items():
        script = script.replace(f"@{name}@", str(value))
    archive = directory / f"hanse-site-{VERSION}-{processor}.run"
    with tempfile.TemporaryDirectory() as scratch:
        root = Path(scratch, "root")
        _install_python(root, installed, json.loads(PYTHON_LOCK.read_text())[processor])
        packages = root / environment.site_packages(number)
        wheels.install((bundled.REQUIREMENTS / "runtime.txt").read_text(), packages, number, print)
        for program in (packages / "bin").iterdir():  # scripts name the Python of this machine
            if program.name != "uv":
                program.unlink()
        source.install(packages, root / "bin" / "hanse", str(installed / "bin" / "python"))
        options = ("-q", "-f", "-j0", "-x", service.UNCOMPILED, "--invalidation-mode", "unchecked-hash")
        places = ("-s", root, "-p", installed, packages.parent)
        subprocess.run(  # its status counts templates that are not meant to be compiled
            [root / "bin" / "python", "-I", "-m", "compileall", *options, *places], capture_output=True
        )
        with archive.open("wb") as file:
            file.write(script.encode())
            with tarfile.open(fileobj=file, mode="w:gz", compresslevel=6) as tar:
                tar.add(root, ".", filter=_readable_by_all)
    return archive


def _install_python(root: Path, installed: Path, locked: Mapping[str, str]) -> None:
    """Install the locked packages into `root`, for use at `installed`, with their licenses."""
    _create(root, "--no-deps", "--always-copy", "--no-pyc", f"--relocate-prefix={installed}", *locked)
    records = [json.loads(file.read_text()) for file in (root / "conda-meta").glob("*.json")]
    if _hashes(records) != locked:
        raise NotBuilt(f"conda-forge's packages differ from {PYTHON_LOCK}; check your channel's mirror")
    for record in records:
        if (licenses := Path(record["extracted_package_dir"], "info", "licenses")).exists():
            shutil.copytree(licenses, root / "share" / "licenses" / record["name"])
    shutil.rmtree(root / "conda-meta")  # it has paths of this machine
    for program in (root / "bin").iterdir():  # a sandbox has this directory first on its path
        if not program.name.startswith("python"):
            program.unlink()


def _create(root: Path, *arguments: str) -> str:
    if not (program := shutil.which("micromamba")):
        raise NotBuilt("this step takes its Python from conda-forge; install micromamba")
    channel = ("--override-channels", "--channel=conda-forge")
    command = [program, "create", "--yes", "--json", "--prefix", str(root), *channel, *arguments]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise NotBuilt(f"micromamba failed: {done.stderr or done.stdout}")
    return done.stdout


def _hashes(records: Iterable[Mapping[str, Any]]) -> dict[str, str]:
    return {f"{record['name']}={record['version']}={record['build']}": record["sha256"] for record in records}


def _readable_by_all(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid, member.gid, member.uname, member.gname = 0, 0, "root", "root"
    member.mode = 0o755 if member.mode & 0o100 else 0o644
    return member


def write_lock() -> None:
    lock = {}
    with tempfile.TemporaryDirectory() as scratch:
        for processor, name in _PLATFORMS.items():
            wanted = ("--dry-run", f"--platform={name}", f"python={contents.IMAGE_PYTHON}")
            records = json.loads(_create(Path(scratch, name), *wanted))["actions"]["LINK"]
            lock[processor] = _hashes(record for record in records if not record["name"].startswith(_UNUSED))
    PYTHON_LOCK.write_text(json.dumps(lock, indent=1, sort_keys=True) + "\n")


if __name__ == "__main__":
    write_lock()
