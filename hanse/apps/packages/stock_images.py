"""The packages in Hanse's own images, and the version ranges that Hanse needs in an app's process."""

from __future__ import annotations

import functools
import importlib.metadata
import re
from collections.abc import Mapping

from packaging.markers import Marker
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from federation.apps import contents
from federation.apps import lock as locks
from hanse.apps.packages import image_locks
from hanse.common.installed import bundled

PARTS = ("sklearn", "torch", "transformers")
"""The sets of packages that larger images add to the plain one, as in `client-torch`."""

UNBOUND = {
    "hanse": {
        "protobuf",
        "fsspec",
        "click",
        "typer",
        "kopf",
        "kubernetes",
        "installer",
        "arro3-io",
        "python-calamine",
        "pyarrow",
        "mlflow-skinny",
    },
    "flwr": {"mcp"},
}
"""Requirements of Hanse and Flower that do not constrain an app's lock, and neither do their dependencies.

In an app's process, Hanse and Flower either do not import these packages, or use only features that older
versions have too.
"""

_PIN = re.compile(r"^([A-Za-z0-9._-]+)==(\S+)(?: ; (.+?))? \\$", re.MULTILINE)


def marker_values(machine: str = locks.MACHINES[0]) -> dict[str, str]:
    """Return the values of environment markers in an image."""
    return {
        "python_version": contents.IMAGE_PYTHON,
        "python_full_version": f"{contents.IMAGE_PYTHON}.0",
        "sys_platform": "linux",
        "platform_system": "Linux",
        "platform_machine": machine,
        "extra": "",
    }


@functools.cache
def packages(*parts: str) -> Mapping[str, str]:
    """Return the versions of the packages in the plain image and in these PARTS, by name."""
    pins = "".join(image_locks.select(bundled.REQUIREMENTS, part) for part in ("edge", "packages", *parts))
    return {
        name: version
        for name, version, marker in _PIN.findall(pins)
        if not marker or Marker(marker).evaluate(marker_values())
    }


@functools.cache
def ranges(*, with_flower: bool = True) -> tuple[tuple[str, Requirement], ...]:
    """Return what Hanse, Flower and their dependencies require in an app's process, and who requires it.

    An app shares its process with them, and its packages replace theirs.

    with_flower: False for an app that brings its own Flower, whose requirements apply instead.
    """
    waiting, visited, constraints = [("hanse", "Hanse"), ("flwr", "Flower")], set[str](), []
    ignored = {*image_locks.NOT_IN_IMAGES, *(() if with_flower else ("flwr",))}
    for name, root in waiting:
        if name in visited or name in ignored:
            continue
        visited.add(name)
        owner = root if name in locks.PROVIDED else f"{root}'s dependency {name}"
        for requirement in requirements(name):
            if requirement.name in (*ignored, *UNBOUND.get(name, ())):
                continue
            waiting.append((requirement.name, root))
            # An exact version belongs to one version of its user, which the app may replace too.
            is_exact = any(
                clause.operator == "==" and "*" not in clause.version for clause in requirement.specifier
            )
            if requirement.specifier and not is_exact:
                constraints.append((owner, requirement))
    return tuple(constraints)


def requirements(name: str, extra: str = "") -> list[Requirement]:
    """Return what an installed package requires in the images, with normalised names and without markers."""
    try:
        listed = [Requirement(text) for text in importlib.metadata.requires(name) or ()]
    except importlib.metadata.PackageNotFoundError:
        return []
    values = marker_values() | {"extra": extra}
    applying = [needed for needed in listed if not needed.marker or needed.marker.evaluate(values)]
    for needed in applying:
        needed.name, needed.marker = canonicalize_name(needed.name), None
    return applying
