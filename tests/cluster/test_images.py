"""Hanse's images in a real containerd: imported from the archive, run as an unprivileged user, on a read-only
root.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.apps.packages import image_locks
from hanse.installation.distribution import images
from hanse.installation.distribution.images.targets import DEFAULT, PROGRAMS, TARGETS, site_packages
from hanse.simulation.lab import choose, interface, programs

pytestmark = pytest.mark.full

CONFIG = """version = 2
root = "{root}/root"
state = "{root}/state"
disabled_plugins = [
  "io.containerd.grpc.v1.cri", "io.containerd.cri.v1.runtime", "io.containerd.cri.v1.images",
  "io.containerd.nri.v1.nri",
]
[grpc]
address = "{root}/socket"
"""

LOOKS = """
import ctypes, importlib.metadata, importlib.util, json, os, pathlib
import certifi, uv
import edge_agent.agent.app, edge_agent.gate.app, grpc, kubernetes, numpy

if runs_apps := importlib.util.find_spec("hanse") is not None:
    import coordinator.operator.app, edge_agent.client.app, flwr

ctypes.CDLL("libgomp.so.1")  # LightGBM needs it

def writable(path):
    try:
        pathlib.Path(path, "probe").write_text("x")
    except OSError:
        return False
    return True

print(json.dumps({
    "uid": os.getuid(), "gid": os.getgid(), "hanse": importlib.metadata.version("hanse"),
    "writable": [path for path in ("/", "/etc", "/usr", "/var", "/tmp") if writable(path)],
    "compiled": pathlib.Path(edge_agent.agent.app.__cached__).exists(),
    "runs_apps": runs_apps,
    "layout": [str(pathlib.Path(path).resolve().parent) for path in (uv.find_uv_bin(), grpc.__path__[0])],
    "root_certificates": pathlib.Path(os.environ["SSL_CERT_FILE"]).read_text() == certifi.contents(),
}))
"""


class Containerd:
    """One containerd of the test's own, and `ctr` on it."""

    def __init__(self, root: Path, installed: programs.Programs) -> None:
        self._ctr = [str(installed.path("ctr")), "--address", str(root / "socket"), "--namespace", "k8s.io"]
        self._environment = {**os.environ, **installed.environment}
        self._cgroup = f"/hanse-images-{os.getpid()}"

    def ctr(self, *arguments: str) -> str:
        done = subprocess.run([*self._ctr, *arguments], capture_output=True, text=True, env=self._environment)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def run(self, image: str, *command: str) -> str:
        """What a container of this image prints; without a command, its own."""
        name = f"test-{time.monotonic_ns()}"
        where = ("--rm", "--read-only", "--cgroup", f"{self._cgroup}/{name}")
        return self.ctr("run", *where, image, name, *command)

    def remove_cgroups(self) -> None:
        """Containers' own are gone with them; what held them is in each hierarchy."""
        hierarchies = Path("/sys/fs/cgroup")
        for root in (hierarchies, *(hierarchy for hierarchy in hierarchies.iterdir() if hierarchy.is_dir())):
            cgroup = root / self._cgroup.lstrip("/")
            if cgroup.is_dir():
                for directory in [*(inside for inside in cgroup.iterdir() if inside.is_dir()), cgroup]:
                    directory.rmdir()


@pytest.fixture(scope="module")
def built(machine: choose.Machine) -> list[images.Built]:
    if reason := machine[interface.Provider.BARE]:
        pytest.skip(f"it starts its own containerd: {reason}")
    return images.build(DEFAULT, print)


@pytest.fixture(scope="module")
def containerd(built: list[images.Built], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Containerd]:
    """With the images imported from their one archive."""
    installed = programs.ensure(programs.quickest_minor(), print)
    root = tmp_path_factory.mktemp("containerd")
    (root / "config.toml").write_text(CONFIG.format(root=root))
    with (root / "log").open("w") as log:
        process = subprocess.Popen(
            [installed.path("containerd"), "--config", root / "config.toml"],
            stdout=log, stderr=log, env={**os.environ, **installed.environment},
        )  # fmt: skip
        while "successfully booted" not in (root / "log").read_text():
            assert process.poll() is None, (root / "log").read_text()
            time.sleep(0.05)
        daemon = Containerd(root, installed)
        try:
            daemon.ctr("images", "import", str(images.together(built)))
            yield daemon
        finally:
            process.terminate()
            process.wait(30)
            daemon.remove_cgroups()


def test_the_archive_brings_every_image_under_the_name_that_pods_use(
    containerd: Containerd, built: list[images.Built]
) -> None:
    """With the digest that the build has said."""
    listed = [line.split() for line in containerd.ctr("images", "list").splitlines()[1:]]
    assert {(row[0], row[2]) for row in listed} >= {(image.name, image.digest) for image in built}


@pytest.mark.parametrize("target", DEFAULT)
def test_an_image_runs_as_nobody_on_a_read_only_root(
    containerd: Containerd, built: list[images.Built], target: str
) -> None:
    """All of Hanse imports, compiled ahead, and nothing can be written."""
    (image,) = (candidate for candidate in built if candidate.target == target)
    facts = json.loads(containerd.run(image.name, "python3", "-P", "-c", LOOKS))
    assert facts == {
        "uid": 65532,
        "gid": 65532,
        "hanse": image.name.rpartition(":")[2],
        "writable": [],
        "compiled": True,
        "runs_apps": target != "edge-agent",
        "layout": [PROGRAMS, site_packages("3.11")],
        "root_certificates": True,
    }


@pytest.mark.parametrize("target", DEFAULT)
def test_every_first_command_is_there(containerd: Containerd, built: list[images.Built], target: str) -> None:
    """The entry point, and the commands that manifests name."""
    (image,) = (candidate for candidate in built if candidate.target == target)
    program = "edge_agent.gate" if target == "edge-agent" else "coordinator.aggregator"
    for command in (TARGETS[target].entrypoint, ("python", "-P", "-m", program)):
        assert "--config" in containerd.run(image.name, *command, "--help")
    if target != "edge-agent":
        assert "hanse" in containerd.run(image.name, "hanse", "--help")
    if target == "coordinator":
        assert "envoy" in containerd.run(image.name, "envoy", "--version")


@pytest.mark.parametrize("part", ["edge", "packages", "stores", "parquet", "tracker", "envoy", "torch"])
@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
def test_every_package_of_the_images_exists_for_the_machine(part: str, machine: str, tmp_path: Path) -> None:
    """With a hash that is locked: the Dockerfile builds for both. Nothing is downloaded."""
    (tmp_path / "locked.txt").write_text(image_locks.select(Path("requirements"), part))
    words = (
        "uv", "pip", "install", "--dry-run", "--no-deps", "--require-hashes", "--only-binary", ":all:",
        "--python-version", "3.11", "--python-platform", f"{machine}-manylinux_2_36",
        "--target", str(tmp_path / "target"), "-r", str(tmp_path / "locked.txt"),
    )  # fmt: skip
    done = subprocess.run(
        [Path(sys.executable).with_name(words[0]), *words[1:]], capture_output=True, text=True
    )
    assert done.returncode == 0, done.stderr
