"""What depends on where an aggregator runs. `__main__` chooses the kind of host once."""

from __future__ import annotations

import pathlib
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from federation.apps import environment

if TYPE_CHECKING:
    import grpc
    from cryptography.hazmat.primitives.asymmetric import ec
    from flwr.app import Message


class Host:
    """An ordinary pod or process, whose hub may read every update. `confidential.guest` is the other kind."""

    key: ec.EllipticCurvePrivateKey | None = None
    """A TLS key that the hub has to certify before clients connect; None if the hub's own key serves."""
    hides_updates = False
    """Whether the hub must learn nothing about the values of a single update."""

    def handlers(self) -> dict[str, grpc.RpcMethodHandler]:
        """Return further methods of the exchange, by name."""
        return {}

    def admit(self, context: Any) -> None:
        """Check the caller of a session, beyond its certificate. Raises: Denied."""

    def why_exposed(self, replies: Iterable[Message]) -> str:
        """Return why the ServerApp must not get just these replies; empty if it may."""
        return ""

    def add_app_files(self, directory: pathlib.Path) -> None:
        """Give the unpacked app the files of its lock, which the hub has provided."""
        environment.link_files(directory)

    def limit_imports(self, directory: pathlib.Path) -> pathlib.Path | None:
        """Return the only directory whose functions a strategy's parameters may name; None for any."""
        return None
