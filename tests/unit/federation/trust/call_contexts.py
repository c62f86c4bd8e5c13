"""The context of a gRPC call, as the guard sees it."""

from __future__ import annotations


class Context:
    """A servicer context with a connection's properties, as gRPC names them."""

    def __init__(self, **properties: list[bytes]) -> None:
        self._properties = properties

    def auth_context(self) -> dict[str, list[bytes]]:
        return self._properties
