"""The programs and the base image with which tests build the image recipe."""

from __future__ import annotations

import os
import platform
import subprocess
from pathlib import Path

import pytest

from hanse.installation.distribution import cache
from hanse.installation.distribution.images import archive
from hanse.simulation.lab import choose, hosttools, interface, programs, releases

CACHE = cache.directory(os.environ) / "tests"
TOOLS = [releases.HostTools(name, (name,)) for name in ("buildah", "mmdebstrap")]

PYTHON_BASE = """\
# Stands in for python:3.11-slim-bookworm. The machine's indexes may have certificates that only it trusts.
FROM debian:bookworm-slim
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates python3-venv && \\
    python3 -m venv /usr/local
COPY roots.crt /usr/local/share/roots.crt
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin PIP_CERT=/usr/local/share/roots.crt
"""


def run(*command: object) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr[-2000:]
    return done.stdout.strip()


@pytest.fixture
def tools(machine: choose.Machine) -> dict[str, Path]:
    if reason := machine[interface.Provider.BARE]:
        pytest.skip(f"it runs containers: {reason}")
    with cache.locked(CACHE, "tools", print):
        return hosttools.unpack(TOOLS, CACHE, print)


def debian(mmdebstrap: Path, place: Path) -> Path:
    """Return an archive with a minimal Debian as `debian:bookworm-slim`. It stays in the cache."""
    kept, file = CACHE / "debian-bookworm.tar", place / "debian.tar"
    if not kept.exists():
        sources = [*Path("/etc/apt").glob("sources.list"), *Path("/etc/apt/sources.list.d").glob("debian.*")]
        if platform.freedesktop_os_release()["ID"] != "debian":
            sources = []  # mmdebstrap then takes Debian's own mirror
        run(mmdebstrap, "--variant=apt", "--include=passwd", "bookworm", file, *sources)
        image = archive.Image(
            reference="localhost/debian:bookworm-slim",
            layers=(archive.LayerFile(file, archive.file_digest(file), file.stat().st_size, "Debian"),),
            architecture=programs.architecture(),
            entrypoint=(),
            environment={"PATH": hosttools.SYSTEM_PATH},
            user="0",
            labels={},
        )
        with cache.new_file(kept) as partial:
            archive.write([image], partial)
    return kept
