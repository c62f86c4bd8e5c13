"""What a process needs to know to keep to its edge's bandwidth limit. Pure."""

from __future__ import annotations

import dataclasses
from typing import Final

from federation.wire.bandwidth import rates

_UNIX: Final = "unix:"


@dataclasses.dataclass(frozen=True, slots=True)
class Throttle:
    """The limit, and the address of the agent's schedule: HOST:PORT or unix:PATH."""

    limit: rates.Limit = dataclasses.field(default_factory=rates.Limit)
    address: str = ""

    def __bool__(self) -> bool:
        return bool(self.limit)

    @property
    def socket_path(self) -> str:
        """The schedule's Unix socket; empty if it has a port."""
        return self.address.removeprefix(_UNIX) if self.address.startswith(_UNIX) else ""


UNLIMITED: Final = Throttle()
