"""Remembers which environments are complete on an edge's claim, so that a later training needs no pod. Pure.

Only the agent's pods remove environments, and each tells which of the known ones are left. A restarted agent
knows none.
"""

from __future__ import annotations

import dataclasses
import hashlib
from collections.abc import Collection

MAXIMUM_KNOWN = 32
"""Their keys must fit into a pod's termination message."""


@dataclasses.dataclass(frozen=True, slots=True)
class Inputs:
    """What decides an environment's key, and where it is. image: empty for the edge's default.

    is_complete, hub_wheels, has_gpu: see `packages.build_request.BuildRequest`.
    """

    claim_uid: str
    lock_sha256: str
    image: str
    is_complete: bool = False
    hub_wheels: tuple[str, ...] | None = None
    has_gpu: bool = False

    @classmethod
    def of(
        cls,
        claim_uid: str,
        lock: bytes,
        image: str,
        *,
        is_complete: bool = False,
        hub_wheels: tuple[str, ...] | None = None,
        has_gpu: bool = False,
    ) -> Inputs:
        return cls(claim_uid, hashlib.sha256(lock).hexdigest(), image, is_complete, hub_wheels, has_gpu)

    @property
    def has_fixed_image(self) -> bool:
        """A training's tag may later point to an image that lacks other packages."""
        return not self.image or "@sha256:" in self.image


class KnownEnvironments:
    def __init__(self) -> None:
        self._entries: dict[Inputs, tuple[str, float]] = {}
        """The key and its last use in Unix seconds, the least recently used first."""

    def use(self, inputs: Inputs, now: float) -> str:
        """Return the key of the environment; empty if it is not known to be complete."""
        key, _ = self._entries.get(inputs, ("", 0.0))
        if key:
            self.add(inputs, key, now)
        return key

    def add(self, inputs: Inputs, key: str, now: float) -> None:
        self._entries.pop(inputs, None)
        if inputs.has_fixed_image:
            self._entries = dict([*self._entries.items(), (inputs, (key, now))][-MAXIMUM_KNOWN:])

    def last_uses(self) -> dict[str, float]:
        """Return the time of each key's last use, which the store has not seen."""
        return dict(self._entries.values())

    def keep(self, keys: Collection[str]) -> None:
        self._entries = {inputs: entry for inputs, entry in self._entries.items() if entry[0] in keys}
