"""What a pod needs to read from package indexes: their Secrets. Pure."""

from __future__ import annotations

import pathlib
from collections.abc import Sequence

from federation.api.fields import package_indexes
from federation.runtime import interface

SECRETS = pathlib.Path("/hanse/indexes")


def mounts(indexes: Sequence[package_indexes.Index]) -> tuple[interface.Mount, ...]:
    return tuple(
        interface.Mount(SECRETS / str(number), {"secret": {"secretName": index.secret, "defaultMode": 0o440}})
        for number, index in enumerate(indexes)
        if index.secret
    )
