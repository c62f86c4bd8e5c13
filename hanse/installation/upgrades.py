"""Keeps an upgrade from skipping a minor version, whose steps this version no longer takes."""

from __future__ import annotations

from federation.api.user_errors import Refused
from federation.system import releases
from federation.system.version import VERSION
from hanse.installation import image_tags


def check_installed(side: str, tag: str) -> None:
    """Raise Refused if the installed version is too old to be upgraded to this one.

    Args:
        side: "hub" or "edge".
        tag: The tag of the installed image, or a standalone edge's version. It is empty if nothing is
            installed.
    """
    installed = image_tags.read_version(tag)
    if releases.is_known_to_be_too_old(installed):
        raise Refused(
            f"nothing was changed, because this {side} runs Hanse {installed}, and {VERSION} upgrades only "
            f"{releases.OLDEST} or later; first {releases.advise_upgrade(installed)}"
        )
