"""Recognises an SMB share, on which SQLite reports a locked database although no other process has it.

SMB's locks are mandatory, and SQLite needs the advisory ones of POSIX. The mount option `nobrl` hides that
by keeping locks within one node, so that `lock` no longer stops an aggregator on another.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from federation.system import operating_system

_MOUNTS = Path("/proc/self/mounts")
_ADVICE = (
    "; its volume is an SMB share, such as Azure Files by default, whose locks SQLite cannot use: name a "
    "PVC on a disk or on NFS in spec.model.store"
)


def explain(directory: Path, mounts: Path = _MOUNTS) -> str:
    """Return the end of an error's sentence if the directory is on such a share; otherwise an empty text."""
    file_system = ""
    with contextlib.suppress(OSError):  # only Linux has the list
        types = {Path(fields[1]): fields[2] for fields in map(str.split, mounts.read_text().splitlines())}
        place = directory.resolve()
        file_system = next((types[path] for path in (place, *place.parents) if path in types), "")
    return _ADVICE if file_system in operating_system.SMB_FILE_SYSTEMS else ""
