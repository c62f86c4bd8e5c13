"""The files of `make dist`, of this version and of the one before."""

from __future__ import annotations

import dataclasses
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from federation.system.version import VERSION
from hanse.installation.distribution import cache
from hanse.simulation.lab import programs
from tests.fakes import earlier_releases
from tools import releasing

TARGETS = ("coordinator", "edge-agent", "client")


@dataclasses.dataclass(frozen=True)
class Files:
    directory: Path
    version: str = VERSION

    @property
    def registry(self) -> str:
        return str(re.findall(r"image: (\S+)/coordinator:", self.manifest("hub").read_text())[0])

    @property
    def wheel(self) -> Path:
        return self.directory / f"hanse-{self.version}-py3-none-any.whl"

    @property
    def site_archive(self) -> Path:
        return self.directory / f"hanse-site-{self.version}-{os.uname().machine}.run"

    def manifest(self, side: str) -> Path:
        return self.directory / f"{side}-install.yaml"

    def chart(self, side: str) -> Path:
        return self.directory / f"hanse-{side}-{self.version}.tgz"

    def image(self, target: str) -> Path:
        return self.directory / f"{target}_{self.version}_{programs.architecture()}.tar"


def find() -> Files | None:
    """Return the files in the directory that `HANSE_TEST_DIST` names. Without it, a test builds its own."""
    if not (directory := os.environ.get("HANSE_TEST_DIST")):
        return None
    files = Files(Path(directory))
    assert files.manifest("hub").exists(), "first run: make dist REGISTRY=HOST/PATH"
    return files


def build(directory: Path) -> Files:
    release = releasing.Release(directory, "registry.test/hanse", TARGETS)
    for name, step in releasing.STEPS.items():
        if name.startswith("dist-"):
            step(release)
    return Files(directory)


def build_previous(registry: str) -> Files:
    """Let the version before build its files, except the wheel. They stay in the cache."""
    commit = earlier_releases.PREVIOUS
    directory = cache.directory(os.environ) / "tests" / f"dist-{commit}-{registry.replace('/', '-')}"
    if not directory.exists():
        with cache.new_directory(directory) as partial:
            source = earlier_releases.checkout(commit, partial)
            options = ("--registry", registry, "--directory", partial, "--targets", *TARGETS)
            variables = os.environ | {"PYTHONPATH": str(source)}
            for step in ("dist-manifests", "dist-charts", "dist-images", "dist-site"):
                command = [sys.executable, "-m", "tools.releasing", step, *options]
                subprocess.run(command, cwd=source, env=variables, check=True)
            shutil.rmtree(source)
    (chart,) = directory.glob("hanse-hub-*.tgz")
    return Files(directory, chart.stem.removeprefix("hanse-hub-"))
