"""Lets the credentials of one process follow the hub's trust bundle.

Each certificate comes with the bundle of its moment. When the hub announces another bundle, each credential
that lacks it is renewed at once. When all have it, the process tells the hub, which then takes the next step
of its rotation.
"""

from __future__ import annotations

import asyncio
from typing import Final

MIXED: Final = "mixed"
"""In place of a bundle's hash: the credentials have different bundles."""


class Follower:
    """Bundles are named by `bundle.sha256`. Use it only on one event loop."""

    def __init__(self) -> None:
        self.announced = ""
        """Empty until the hub names a bundle."""
        self._held: dict[str, str] = {}
        self._changed = asyncio.Event()

    @property
    def held(self) -> str:
        """The bundle of all credentials; MIXED, or empty without any."""
        bundles = set(self._held.values())
        return MIXED if len(bundles) > 1 else next(iter(bundles), "")

    def announce(self, bundle_sha256: str) -> None:
        self.announced = bundle_sha256
        self._notify()

    def hold(self, credential: str, bundle_sha256: str) -> None:
        """A credential is stored with this bundle."""
        self._held[credential] = bundle_sha256
        self._notify()

    def release(self, credential: str) -> None:
        self._held.pop(credential, None)
        self._notify()

    async def until_outdated(self, credential: str, answered: str) -> None:
        """Wait until the hub announces a bundle that the credential lacks.

        answered: what was announced when its last renewal began. The hub may have moved on since, and then
            another renewal would not bring that bundle either.
        """
        while self.announced in ("", answered, self._held.get(credential)):
            await self._changed.wait()

    async def until_followed(self, reported: str) -> str:
        """Wait until all credentials have the announced bundle, unless that was reported. Return it."""
        while self.announced in ("", reported) or self.held != self.announced:
            await self._changed.wait()
        return self.announced

    def _notify(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()
