"""Only federation/flower knows flwr below its public modules, and one table lists what it knows."""

import ast
import contextlib
import importlib
import inspect
import sys
import tomllib
import types
from collections.abc import Iterator
from pathlib import Path

import pytest
from flwr.serverapp import Grid
from packaging.requirements import Requirement
from packaging.version import Version

from coordinator.aggregator.masked import masked_grid
from coordinator.aggregator.serverapp import grid, one_trainer
from federation.apps import flower_versions
from federation.flower import averages, internals, randomness, scripts, watch
from hanse.apps.packages import stock_images
from hanse.simulation.dry_run import in_process_grid
from tests.fakes import earlier_releases

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("coordinator", "edge_agent", "federation", "hanse")

# What Flower documents for apps; server and client are its older API, which it still ships.
PUBLIC = ("flwr.app", "flwr.serverapp", "flwr.clientapp", "flwr.common", "flwr.server", "flwr.client")
# The second measures Flower's own simulation beside us, which is not an app's matter.
INSIDERS = ("federation/flower/", "tests/bench/ray_simulation.py")


def flwr_imports(path: Path) -> Iterator[tuple[int, str]]:
    """Line and module of every import from flwr in this file, also those inside functions."""
    source = path.read_text(encoding="utf-8")
    if "flwr" not in source:
        return
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom):
            if node.module == "flwr":
                yield from ((node.lineno, f"flwr.{alias.name}") for alias in node.names)
            elif node.module is not None and node.module.startswith("flwr."):
                yield node.lineno, node.module
        elif isinstance(node, ast.Import):
            yield from (
                (node.lineno, alias.name) for alias in node.names if alias.name.split(".")[0] == "flwr"
            )


def is_public(module: str) -> bool:
    return module == "flwr" or any(module == name or module.startswith(f"{name}.") for name in PUBLIC)


def test_only_one_room_reaches_below_flowers_public_modules() -> None:
    """Every other file imports flwr's public modules only, so that a release of flwr moves one room."""
    offences = [
        f"{path.relative_to(ROOT)}:{line} {module}"
        for package in PACKAGES
        for path in sorted((ROOT / package).rglob("*.py"))
        if not str(path.relative_to(ROOT)).startswith(INSIDERS)
        for line, module in flwr_imports(path)
        if not is_public(module)
    ]
    assert offences == []


def is_exported(module: str, name: str) -> bool:
    documented = {*PUBLIC, "flwr.serverapp.strategy", "flwr.server.strategy", "flwr.server.workflow"}
    documented |= {"flwr.clientapp.mod", "flwr.serverapp.exception"}
    imported = importlib.import_module(module)
    is_submodule = isinstance(getattr(imported, name), types.ModuleType)
    if is_submodule:
        return f"{module}.{name}" in documented
    return module in documented


def test_the_table_has_each_private_name_that_hanse_imports() -> None:
    imported = set()
    for path in (path for package in PACKAGES for path in (ROOT / package).rglob("*.py")):
        source = path.read_text(encoding="utf-8")
        for node in ast.walk(ast.parse(source)) if "from flwr" in source else ():
            if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("flwr"):
                __import__(node.module, fromlist=[alias.name for alias in node.names])
                imported |= {(node.module, alias.name) for alias in node.names}
    listed = {(use.module, name) for use in internals.PRIVATE_IMPORTS for name in use.names}
    assert {pair for pair in imported if not is_exported(*pair)} == listed


def read_flowers_attributes() -> dict[tuple[object, str], object]:
    modules = [module for name, module in sys.modules.items() if name.startswith("flwr")]
    values = (value for module in modules for value in vars(module).values())
    classes = [value for value in values if isinstance(value, type) and value.__module__.startswith("flwr")]
    return {(owner, name): value for owner in (*modules, *classes) for name, value in vars(owner).items()}


def test_the_table_and_the_manual_have_each_function_that_hanse_patches() -> None:
    before = read_flowers_attributes()
    with contextlib.ExitStack() as patches:
        patches.enter_context(randomness.watching())
        patches.enter_context(averages.used(None))
        patches.callback(watch.install(object(), None, object()).remove)
        after = read_flowers_attributes()
    patched = {name for (owner, name), value in after.items() if before.get((owner, name)) is not value}
    of_scripts = {
        (module, names) for module, names in (scripts.START_FUNCTIONS | scripts.SLOW_MODULES).items()
    }

    permanent = (None, internals.Check.SERIALIZATION, internals.Check.ORDER)
    with_effect = (use for use in internals.PATCHES if use.check not in permanent)
    assert patched == {name.rpartition(".")[2] for use in with_effect for name in use.names}
    assert of_scripts == {(use.module, use.names) for use in internals.PATCHES if use.check is None}
    page = (ROOT / "docs/contribute/patches.md").read_text()
    assert all(f"{name.rpartition('.')[2]}`" in page for use in internals.PATCHES for name in use.names)


def list_parameters(cls: type, name: str) -> tuple[str, ...]:
    method = getattr(cls, name)
    return tuple(inspect.signature(method).parameters)[1:] if inspect.isfunction(method) else ()


@pytest.mark.parametrize(
    "cls", [grid.HanseGrid, masked_grid.MaskedGrid, one_trainer.OneTrainerGrid, in_process_grid.DirectGrid]
)
def test_each_grid_takes_all_that_the_installed_flowers_grid_takes(cls: type) -> None:
    assert not inspect.isabstract(cls)
    assert {name: list_parameters(cls, name) for name in internals.GRID_METHODS} == internals.GRID_METHODS
    for name in (name for name in vars(Grid) if not name.startswith("_")):
        assert set(list_parameters(Grid, name)) <= set(list_parameters(cls, name)), name


def list_allowed_flowers(checkout: Path) -> tuple[str, ...]:
    dependencies = tomllib.loads((checkout / "pyproject.toml").read_text())["project"]["dependencies"]
    (flower,) = (needed for needed in map(Requirement, dependencies) if needed.name == "flwr")
    return tuple(f"1.{minor}" for minor in range(100) if flower.specifier.contains(f"1.{minor}.0"))


def test_the_hub_knows_the_flower_of_the_previous_release(tmp_path: Path) -> None:
    previous = earlier_releases.checkout(earlier_releases.PREVIOUS, tmp_path, "pyproject.toml")
    assert list_allowed_flowers(previous)[-1] == flower_versions.OF_PREVIOUS_RELEASE


def test_the_tested_versions_are_those_that_an_installation_may_get() -> None:
    assert list_allowed_flowers(ROOT) == flower_versions.TESTED
    assert Version(flower_versions.OLDEST_LOCKED) <= Version(stock_images.packages()["flwr"])
