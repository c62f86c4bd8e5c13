"""The agent's way to the hub, which exists only while the edge has a valid certificate."""

from __future__ import annotations

import asyncio
import dataclasses

from federation.trust import credentials


@dataclasses.dataclass(frozen=True, slots=True)
class Hub:
    """The hub that this edge has joined. `address` is also that of aggregators, if the hub has only one.

    paced_channel: for apps, if the edge has a bandwidth limit. The session must not wait behind them.
    """

    channel: credentials.ReloadingChannel
    trust_domain: str
    address: str = ""
    paced_channel: credentials.ReloadingChannel | None = None

    @property
    def download_channel(self) -> credentials.ReloadingChannel:
        return self.paced_channel or self.channel


class HubAccess:
    """Makes the agent's requests to the hub wait until the edge has joined. Nothing else waits for that."""

    def __init__(self) -> None:
        self._hub: Hub | None = None
        self._has_joined = asyncio.Event()

    def open(self, hub: Hub) -> None:
        self._hub = hub
        self._has_joined.set()

    def close(self) -> None:
        self._hub = None
        self._has_joined.clear()

    async def wait(self) -> Hub:
        while self._hub is None:
            await self._has_joined.wait()
        return self._hub
