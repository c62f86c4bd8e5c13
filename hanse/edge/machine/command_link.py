"""Makes `sudo hanse` work where the path of sudo has no `hanse`. On RHEL, it lacks /usr/local/bin."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from hanse.edge.machine import service

LINK = Path("/usr/bin/hanse")
OF_PIPX = Path("/usr/local/bin/hanse")


def leads_to_service() -> bool:
    """Whether the link leads to the service's copy of Hanse, which an upgrade and `hanse leave` delete."""
    return LINK.is_symlink() and LINK.readlink().is_relative_to(service.ENVIRONMENTS)


def target(environment: Path) -> Path | None:
    """Return where the link must lead; None if it is not needed, or if the file is not Hanse's own."""
    if not leads_to_service() and (shutil.which(LINK.name) or os.path.lexists(LINK)):
        return None
    return OF_PIPX if OF_PIPX.exists() else environment / "bin" / "hanse"


def create(command: Path) -> None:
    LINK.unlink(missing_ok=True)
    LINK.symlink_to(command)
