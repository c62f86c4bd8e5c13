"""Decides which versions of Hanse work together. Pure.

Each program works with peers of its own minor version and of the one before it. Every greeting carries the
sender's version, and the newer side does the checking, because only it knows what has changed. To use a
feature only with peers that have it, compare their version with `read_minor` instead of adding a flag.
"""

from __future__ import annotations

import re
from typing import Final

from federation.system.version import VERSION

OLDEST: Final = "0.13.0"
"""The minor version before this one. It cannot be computed, because 1.0.0 may follow any 0.x."""

UNREPORTED: Final = "0.12.0"
"""The version that stands for a journal which records none, as those of 0.12.0 and earlier do."""

NO_VERSION: Final = (0, 0)


def read_minor(version: str) -> tuple[int, int]:
    """Return (1, 34) for `v1.34.2`, and NO_VERSION for a text that is not a version."""
    match = re.match(r"v?(\d{1,6})\.(\d{1,6})", version, re.ASCII)
    return (int(match[1]), int(match[2])) if match else NO_VERSION


OWN_MINOR: Final = read_minor(VERSION)
OLDEST_MINOR: Final = read_minor(OLDEST)


def is_supported(version: str) -> bool:
    """Return whether a peer that reports this version is admitted. One that reports no version is not."""
    return read_minor(version) >= OLDEST_MINOR


def is_known_to_be_too_old(tag: str) -> bool:
    """Return whether an image's tag shows an unsupported version. A tag such as `latest` shows nothing."""
    return read_minor(tag) != NO_VERSION and not is_supported(tag)


def advise_upgrade(version: str) -> str:
    """Return the next step for an installation of an unsupported version."""
    major, minor = read_minor(version)
    if (major, minor + 1) == OLDEST_MINOR:
        return f"upgrade it to {OLDEST} with the CLI or chart of that version"
    return f"upgrade it to {OLDEST}, one minor version at a time, each with its own CLI or chart"
