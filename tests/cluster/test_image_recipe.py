"""The Dockerfile and the manual's recipe for system libraries, built by buildah.

No registry is asked. mmdebstrap makes Debian's image from this machine's package sources. Both tools are
unpacked from Debian packages, and nothing is installed.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from hanse.installation.distribution import images
from hanse.installation.distribution.images import with_docker
from hanse.installation.distribution.images.targets import ENVIRONMENT
from hanse.simulation.lab import programs
from tests.cluster import recipe_tools
from tests.cluster.recipe_tools import PYTHON_BASE, debian, run

tools = recipe_tools.tools

pytestmark = pytest.mark.full

ROOT = Path(__file__).parents[2]
MANUAL = ROOT / "docs" / "guide" / "packages.md"
DOCKERFILE = ROOT / "manifests" / "images" / "Dockerfile"

CHECK = """
import ctypes.util, getpass, os
import edge_agent.client.app, openslide

print(os.getuid(), getpass.getuser(), ctypes.util.find_library("openslide"), openslide.__library_version__[0])
"""


@pytest.fixture
def buildah(tools: dict[str, Path], tmp_path: Path) -> Iterator[Callable[..., str]]:
    """The program, with a storage of its own."""
    (tmp_path / "policy.json").write_text('{"default": [{"type": "insecureAcceptAnything"}]}')
    storage = ("--root", tmp_path / "root", "--runroot", tmp_path / "run", "--storage-driver", "overlay")
    policy = ("--signature-policy", tmp_path / "policy.json")
    runc = programs.ensure(programs.quickest_minor(), print).path("runc")
    running = ("--isolation", "oci", "--runtime", runc, "--network", "host")
    options = {"pull": policy, "build": (*policy, *running), "from": policy, "run": running}

    def call(command: str, *arguments: object) -> str:
        return run(tools["buildah"], *storage, command, *options.get(command, ()), *arguments)

    yield call
    call("rm", "--all")
    call("rmi", "--all", "--force")


@pytest.mark.promise("Five lines add a system library to Hanse's image")
def test_the_recipe_adds_a_library_that_a_package_loads(
    tools: dict[str, Path], buildah: Callable[..., str], tmp_path: Path
) -> None:
    recipe, with_package = re.findall(r"```dockerfile\n(.+?)```", MANUAL.read_text(), re.DOTALL)
    assert len(recipe.splitlines()) == 5
    (client,) = images.build(["client"], print)
    for image in (images.together([client]), debian(tools["mmdebstrap"], tmp_path)):
        buildah("pull", f"docker-archive:{image}")
    context = tmp_path / "context"
    context.mkdir()
    (context / "Dockerfile").write_text(
        recipe.replace("YOUR.REGISTRY/hanse/client:VERSION", client.name) + with_package
    )
    # The machine's package sources may have certificates that only the machine trusts.
    roots = ENVIRONMENT["SSL_CERT_FILE"]
    buildah("build", "--pull-never", "--volume", f"{roots}:{roots}:ro", "--tag", "ours", context)
    container = buildah("from", "--pull-never", "ours")
    assert buildah("run", container, "python3", "-P", "-c", CHECK) == "65532 hanse libopenslide.so.0 3"


@pytest.fixture
def build_target(tools: dict[str, Path], buildah: Callable[..., str], tmp_path: Path) -> Callable[..., None]:
    """Builds a target of the Dockerfile as `ours`, without a cache."""
    buildah("pull", f"docker-archive:{debian(tools['mmdebstrap'], tmp_path)}")
    context = tmp_path / "context"
    context.mkdir()
    (context / "Dockerfile").write_text(PYTHON_BASE)
    (context / "roots.crt").write_bytes(Path(ENVIRONMENT["SSL_CERT_FILE"]).read_bytes())
    buildah("build", "--pull-never", "--tag", "python-base", context)

    def build(target: str, source: Path = ROOT, dockerfile: Path = DOCKERFILE) -> None:
        options = ("--file", dockerfile, "--target", target, "--tag", "ours")
        buildah("build", "--pull-never", "--build-arg", "BASE=localhost/python-base", *options, source)

    return build


def test_two_builds_give_the_same_package_layer_although_another_lock_has_changed(
    buildah: Callable[..., str], build_target: Callable[..., None], tmp_path: Path
) -> None:
    """One script builds all package layers, so this builds one of them alone, as the images copy it."""

    def build_layer() -> str:
        build_target("one-layer", tmp_path / "source", tmp_path / "Dockerfile")
        return json.loads(buildah("inspect", "--type", "image", "ours"))["OCIv1"]["rootfs"]["diff_ids"][-1]

    stage = "\nFROM ${BASE} AS one-layer\nCOPY --from=packages-edge /layer /\n"
    (tmp_path / "Dockerfile").write_text(DOCKERFILE.read_text() + stage)
    with_docker.write_context(tmp_path / "source")
    first = build_layer()
    with (tmp_path / "source/requirements/dev.txt").open("a") as lock:
        lock.write("# a change\n")
    assert build_layer() == first


def test_the_dockerfile_gives_an_image_in_which_hanse_runs(
    buildah: Callable[..., str], build_target: Callable[..., None]
) -> None:
    build_target("client")
    container = buildah("from", "--pull-never", "ours")
    check = "import getpass, edge_agent.client.app; print(getpass.getuser())"
    assert buildah("run", container, "python3", "-P", "-c", check) == "hanse"
    assert buildah("run", container, "uv", "--version").startswith("uv ")
