"""Knows which Flower runs in this process, and which versions are tested. Imports no Flower."""

from __future__ import annotations

import functools
import importlib.metadata
import importlib.util
import pathlib
import re
import sys
from collections.abc import Iterable
from typing import Final

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name
from packaging.version import InvalidVersion, Version

from federation.apps import flower_changes

RELEASE: Final = "flwr"
NIGHTLY: Final = "flwr-nightly"
PACKAGES: Final = (RELEASE, NIGHTLY)
"""Both provide the module `flwr`."""

TESTED: Final = ("1.47",)
"""The minor versions that pyproject.toml allows. Any other must pass `federation.flower.self_test`."""

OF_PREVIOUS_RELEASE: Final = "1.42"
"""The newest minor version that the previous release of Hanse allows. Its edges may still take part."""

OLDEST_LOCKED: Final = "1.42.0"
"""A lock may not bring an older Flower. Raising this would void approved locks."""

_REPAIRED_CLIPPING: Final = "1.46"
"""Before this version, adaptive clipping moved its bound in the wrong direction."""

_WRONG_ARGUMENTS = re.compile(r"(\w+)(?:\.\w+)?\(\) (?:got|takes|missing) ")


def locate() -> pathlib.Path | None:
    """Return the directory of the package that `import flwr` finds."""
    spec = importlib.util.find_spec("flwr")
    return None if spec is None or spec.origin is None else pathlib.Path(spec.origin).parent


@functools.cache
def read_running() -> str:
    """Return the version of that package.

    A nightly build in an app's environment hides the release that came with Hanse, but a search by name would
    still find the release. So the metadata next to the package decides.
    """
    package = locate()
    for pattern in ("flwr-*.dist-info", "flwr_nightly-*.dist-info"):
        for metadata in package.parent.glob(pattern) if package else ():
            return metadata.name.removesuffix(".dist-info").partition("-")[2]
    return importlib.metadata.version(RELEASE)


def is_tested(version: str) -> bool:
    return re.fullmatch(r"\d+\.\d+\.\d+", version) is not None and version.rpartition(".")[0] in TESTED


def requires_newer(requirement: Requirement, version: str) -> bool:
    """Whether all versions that the requirement allows are newer than this one."""
    return any(
        clause.operator in (">=", ">", "==", "~=")
        and not clause.contains(version, prereleases=True)
        and Version(clause.version.removesuffix(".*")) >= Version(version)
        for clause in requirement.specifier
    )


def refuse_adaptive_clipping(version: str) -> str:
    """Return why a strategy with adaptive clipping must not run on this version; empty if it may."""
    if Version(version) >= Version(_REPAIRED_CLIPPING):
        return ""
    return (
        f"Adaptive clipping cannot run on Flower {version}, which moves the clipping norm in the wrong "
        f'direction, so that the model stops learning. Require "flwr>={_REPAIRED_CLIPPING}" in '
        "pyproject.toml, and run `hanse app lock`"
    )


def advise_upgrade(
    target: str, running: str, error_type: str, error_text: str, dependencies: Iterable[str] = ()
) -> str:
    """Return the remedy if an app has probably failed because it was written for another Flower.

    Args:
        target: The app's `flwr-version-target`; empty if it has none.
        running: The version of the Flower that it ran on.
        error_type: The name of the exception's class.
        error_text: The exception's message.
        dependencies: The app's requirements, as in its `pyproject.toml`.
    """
    if (change := flower_changes.find(error_text)) is not None:
        return change.fix
    if not _comes_from_flower(error_type, error_text):
        return ""
    if unmet := find_unmet_requirement(dependencies, running):
        return f'run `hanse app lock`, because the app requires "{unmet}" but ran on Flower {running}'
    try:
        is_newer = Version(target).release > Version(running).release[: len(Version(target).release)]
    except InvalidVersion:
        return ""
    if not is_newer:
        return ""
    return (
        f'require "flwr>={Version(target)}" in pyproject.toml and run `hanse app lock`, because the app '
        f"targets that version and ran on Flower {running}"
    )


def find_unmet_requirement(dependencies: Iterable[str], running: str) -> str:
    """Return the dependency on Flower that allows only newer versions than this; empty if there is none."""
    for dependency in dependencies:
        try:
            requirement = Requirement(dependency)
        except InvalidRequirement:
            continue
        if canonicalize_name(requirement.name) in PACKAGES and requires_newer(requirement, running):
            return f"{requirement.name}{requirement.specifier}"
    return ""


def _comes_from_flower(error_type: str, error_text: str) -> bool:
    if error_type in ("ImportError", "ModuleNotFoundError"):
        return re.search(r"'flwr['.]", error_text) is not None
    called = _WRONG_ARGUMENTS.search(error_text)
    if error_type != "TypeError" or called is None:
        return False
    modules = [module for name, module in list(sys.modules.items()) if name.startswith("flwr.")]
    return called[1].endswith("Grid") or any(called[1] in vars(module) for module in modules)
