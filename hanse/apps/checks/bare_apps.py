"""Tells the user of a Flower app without a training how to get one."""

from __future__ import annotations

import shlex
from pathlib import Path

from federation.api import manifests
from federation.apps import bundle
from hanse.common.session import suggestions
from hanse.common.session.errors import Refused


def refuse(place: Path) -> None:
    """Explain how to get a training, if a directory has only an app.

    Raises: Refused if the place is an app's directory without manifests.
    """
    if (place / bundle.PROJECT_FILE).is_file() and not manifests.manifest_files(place):
        new_command = suggestions.command("new", "DIR", "--app", shlex.quote(str(place)))
        raise Refused(f"{place} is a Flower app without a training; `{new_command}` writes one for it")
