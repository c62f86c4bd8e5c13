"""Tells an owner who vouches for each package of an app. A package can do all that the app can."""

from __future__ import annotations

from federation.api import approvals
from federation.apps import lock as locks
from hanse.apps import stock_images


def describe(
    lock: locks.Lock | None, request: approvals.ApprovalRequest, hub_wheels: tuple[str, ...] | None
) -> list[str]:
    """Return a sentence for each origin of the lock's packages. hub_wheels: see `decision.Allowed`."""
    # The model of a service gets all packages of its lock, also those that the image has.
    has_image = not request.terms.image and request.terms.use is approvals.Use.TRAINING
    in_image = stock_images.packages() if has_image else {}
    groups: dict[str, list[str]] = {}
    for package in lock.every_package if lock else ():
        hashes = [f"sha256:{wheel.sha256}" for wheel in package.wheels]
        is_allowed = hub_wheels is None or not set(hashes).isdisjoint(hub_wheels)
        name = f"{package.name} {package.version}"
        if in_image.get(package.name) == package.version:
            origin = "Hanse's client image has these, so with that image the hub's wheels are not used"
        elif request.mirror is approvals.Mirror.ONLY or (request.mirror and not is_allowed):
            origin = "These come only from your mirror"
        elif request.mirror:
            origin = (
                "These come from your mirror, and if it lacks one, from the hub, where nobody vouches for it"
            )
        elif is_allowed:
            origin = "Only the hub supplies these, unless your image has them. They can contain any code"
        else:
            origin = "Unless your image has these, the training waits until packages.fromHub names them"
            name += f" ({' or '.join(hashes)})"
        groups.setdefault(origin, []).append(name)
    return [f"{origin}: {', '.join(dict.fromkeys(names))}." for origin, names in groups.items()]
