"""Tells an owner who vouches for each package of an app. A package can do all that the app can.

A standalone edge reports its installed packages. A cluster reports only the name of its client image, and the
CLI knows the packages in the image of its own version. Any other image is assumed to have none.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from federation.api.owner_rules import approvals, images
from federation.apps import lock as locks
from hanse.apps.packages import stock_images
from hanse.common.installed import manifest_files
from hanse.installation import image_tags


def describe(
    lock: locks.Lock | None, request: approvals.ApprovalRequest, hub_wheels: tuple[str, ...] | None
) -> list[str]:
    """Return a sentence for each origin of the lock's packages. hub_wheels: see `decision.Allowed`."""
    installed = request.installed or approvals.Installed()
    # The model of a service gets all packages of its lock, also those that the image has.
    uses_installed = not request.terms.image and request.terms.use is approvals.Use.TRAINING
    present = _find_present(installed) if uses_installed else {}
    holder = "Your edge's client image" if installed.image else "This machine"
    groups: dict[str, list[str]] = {}
    for package in _select_packages(lock, installed.python) if lock else ():
        hashes = [f"sha256:{wheel.sha256}" for wheel in package.wheels]
        is_allowed = hub_wheels is None or not set(hashes).isdisjoint(hub_wheels)
        name = f"{package.name} {package.version}"
        if present.get(package.name) == package.version:
            origin = f"{holder} has these, so the hub's wheels are not used"
        elif request.mirror is approvals.Mirror.ONLY or (request.mirror and not is_allowed):
            origin = "These come only from your mirror"
        elif request.mirror:
            origin = (
                "These come from your mirror, or from the hub if the mirror does not have them, in which "
                "case nobody vouches for them"
            )
        elif is_allowed:
            unless = "" if installed.python else ", unless your image has them"
            origin = f"Only the hub supplies these{unless}. They can contain any code"
        else:
            origin = "Unless your image has these, the training waits until packages.fromHub lists them"
            name += f" ({' or '.join(hashes)})"
        groups.setdefault(origin, []).append(name)
    return [f"{origin}: {', '.join(dict.fromkeys(names))}." for origin, names in groups.items()]


def _find_present(installed: approvals.Installed) -> Mapping[str, str]:
    """Return versions by name. This command knows only the image of its own version, in any registry."""
    tag = images.tag_of(installed.image)
    is_own_build = image_tags.keep_build(tag) and image_tags.is_of_this_source(tag)
    stock_image = manifest_files.release_images(tag=tag if is_own_build else "")["hanse/client"]
    is_stock = installed.image.rpartition("/")[2] == stock_image.rpartition("/")[2]
    return stock_images.packages() if is_stock else installed.packages


def _select_packages(lock: locks.Lock, python: str) -> Sequence[locks.Package]:
    """Return what an edge with this Python may get, with or without a GPU; everything if it is not known."""
    if not python:
        return lock.every_package
    variants = [lock.variant(python, has_gpu=has_gpu) for has_gpu in (False, True)]
    versions = {(package.name, package.version) for variant in variants for package in variant.packages}
    return [package for package in lock.every_package if (package.name, package.version) in versions]
