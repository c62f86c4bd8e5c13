"""What an app's lock brings, as far as an owner's rules depend on it.

The hub announces it with an assignment, so that an edge can decide before it fetches anything. The edge later
compares it with the lock in the app. `federation.apps.lock_summary` derives it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from packaging import utils as package_names

from federation.api.text import globs

MAXIMUM_PACKAGES = 500


@dataclasses.dataclass(frozen=True, slots=True)
class Summary:
    """Describes the packages of a lock.

    names: of the packages, normalised and sorted.
    size: the bytes of the wheels and files for one architecture, the one that needs most.
    """

    names: tuple[str, ...] = ()
    size: int = 0

    def not_among(self, patterns: Sequence[str] | None) -> list[str]:
        """Return the names that match no pattern. None allows all."""
        normalised = [package_names.canonicalize_name(p) for p in (["*"] if patterns is None else patterns)]
        return [name for name in self.names if not any(globs.matches(p, name) for p in normalised)]

    def exceeds(self, limit_bytes: int) -> bool:
        """A limit of 0 also forbids empty files."""
        return self.size > limit_bytes or not limit_bytes
