"""The nodes that the app sees, and whether it is waiting for more of them. Pure.

Flower has no call with which an app waits for nodes. It asks for the list again and again, and sends nothing.
"""

from __future__ import annotations

_ASKS_OF_A_WAITING_APP = 3
"""A strategy asks twice before it samples, so only the third request can come from a waiting app."""

_ASKING_SECONDS = 2.0
"""Flower's strategies ask once a second while they wait. Quicker requests are no sign of a wait."""


class NodeList:
    """Counts the app's requests since a batch was last opened or closed."""

    def __init__(self, now: float) -> None:
        self.nodes: tuple[int, ...] = ()
        self.asking_since = now
        self._may_shrink = True
        self._asks = self._unchanged_asks = 0
        self._unchanged_since = self._asked_at = now

    def on_batch(self, *, may_shrink: bool) -> None:
        """Note that a batch was opened or closed. may_shrink: the next list may omit nodes that have gone."""
        self._asks = 0
        self._may_shrink |= may_shrink

    def on_connected(self, node: int) -> None:
        if node not in self.nodes:  # it may be the one for which the app waits
            self._unchanged_asks = 0

    def update(self, reachable: set[int]) -> bool:
        """Make the list for a request. Return whether it has changed."""
        before = self.nodes
        self.nodes = tuple(sorted(reachable if self._may_shrink else reachable.union(before)))
        self._may_shrink = False
        return self.nodes != before

    def count_request(self, now: float, *, has_changed: bool) -> None:
        if not self._asks:
            self.asking_since = now
        if not self._asks or has_changed:
            self._unchanged_asks, self._unchanged_since = 0, now
        self._asks += 1
        self._unchanged_asks += 1
        self._asked_at = now

    @property
    def is_asked_repeatedly(self) -> bool:
        return self._asks >= _ASKS_OF_A_WAITING_APP

    @property
    def is_app_waiting(self) -> bool:
        """Whether the app has asked for a while, and always got the same nodes."""
        is_often = self._asks > 0 and self._unchanged_asks >= _ASKS_OF_A_WAITING_APP
        return is_often and self._asked_at - self._unchanged_since >= _ASKING_SECONDS
