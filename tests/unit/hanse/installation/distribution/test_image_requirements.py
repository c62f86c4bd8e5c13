"""The packages of each image satisfy all their requirements, as `pip check` would say.

The exception is mcp, which Flower requires but does not import for a ClientApp or a ServerApp.
"""

import importlib.metadata
import re
import subprocess
import sys

import pytest
from packaging.markers import Marker

from hanse.apps.packages import image_locks, stock_images
from hanse.common.installed import bundled
from hanse.installation.distribution.images.targets import TARGETS, Layer

SELECTIONS = {
    Layer.EDGE_PACKAGES: "edge",
    Layer.DEPENDENCIES: "packages",
    Layer.STORES: "stores",
    Layer.PARQUET: "parquet",
    Layer.TRACKER: "tracker",
    Layer.SKLEARN: "sklearn",
    Layer.TORCH: "torch",
    Layer.TRANSFORMERS: "transformers",
}


ONLY_FOR_MCP = {"mcp", "httpx-sse", "jsonschema", "pydantic-settings", "sse-starlette"}


def read_pins(lock: str) -> dict[str, str]:
    pins = re.findall(r"(?m)^([\w.-]+)==(\S+)(?: ; (.+?))? \\$", lock)
    values = stock_images.marker_values()
    return {name: version for name, version, marker in pins if not marker or Marker(marker).evaluate(values)}


def list_packages(image: str) -> dict[str, str]:
    parts = [SELECTIONS[layer] for layer in TARGETS[image].layers if layer in SELECTIONS]
    return read_pins("".join(image_locks.select(bundled.REQUIREMENTS, part) for part in parts))


def needs_torch(image: str) -> bool:
    return not {Layer.TORCH, Layer.SKLEARN}.isdisjoint(TARGETS[image].layers)


@pytest.mark.linux
@pytest.mark.parametrize(
    "image",
    [pytest.param(image, marks=[pytest.mark.torch] if needs_torch(image) else []) for image in TARGETS],
)
def test_each_package_of_an_image_has_its_requirements(image: str) -> None:
    packages = list_packages(image)
    installed = {
        re.sub(r"[_.]", "-", item.name.lower()): item.version for item in importlib.metadata.distributions()
    }
    # With another Python than the images', a few packages have another version here.
    waiting = [(name, "") for name, version in packages.items() if installed.get(name) == version]
    assert len(waiting) > 0.9 * len(packages)
    for name, extra in waiting:
        for needed in stock_images.requirements(name, extra):
            if (name, needed.name) == ("flwr", "mcp"):
                continue
            assert needed.name in packages, f"{name} requires {needed}"
            assert needed.specifier.contains(packages[needed.name], prereleases=True), (name, needed)
            waiting += {(needed.name, wanted) for wanted in needed.extras} - set(waiting)


@pytest.mark.parametrize("image", list(filter(needs_torch, TARGETS)))
def test_an_image_has_all_that_the_resolver_has_chosen_for_its_extra(image: str) -> None:
    extra = image.partition("-")[2]
    lock = bundled.REQUIREMENTS / ("sklearn.txt" if extra == "sklearn" else f"image-{extra}.txt")
    missing = read_pins(lock.read_text()).items() - list_packages(image).items()
    assert {name for name, _ in missing} <= image_locks.NOT_IN_IMAGES


def test_the_libraries_of_the_tracker_and_the_divider_constrain_no_app() -> None:
    assert {"mlflow-skinny", "pyarrow"} <= {needed.name for needed in stock_images.requirements("hanse")}
    for owner, needed in stock_images.ranges():
        assert "mlflow" not in owner
        assert needed.name not in ("mlflow-skinny", "pyarrow", "cloudpickle", "databricks-sdk")


def test_mcp_constrains_no_app() -> None:
    assert "mcp" in {needed.name for needed in stock_images.requirements("flwr")}
    assert not ONLY_FOR_MCP & {needed.name for _, needed in stock_images.ranges()}


@pytest.mark.parametrize("image", TARGETS)
def test_no_image_has_mcp(image: str) -> None:
    assert not ONLY_FOR_MCP & list_packages(image).keys()


@pytest.mark.slow
def test_flower_loads_the_modules_for_apps_without_importing_mcp() -> None:
    program = """
import flwr.client.mod, flwr.clientapp.mod, flwr.server.workflow, flwr.serverapp.strategy, flwr.cli.app
import sys
print(*sys.modules)
"""
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert "flwr.cli.app" in loaded
    assert not {name.replace("-", "_") for name in ONLY_FOR_MCP} & set(loaded)
