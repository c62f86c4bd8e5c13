"""Revokes the certificates of expelled clusters and deleted trainings at the control listener."""

from __future__ import annotations

from collections.abc import Callable

from coordinator.access import authorisation
from coordinator.operator.controllers.training_cache import TrainingCache
from federation.kube import stores

Revoke = Callable[[authorisation.Revocations], object]
"""Applies the complete set of revocations, and ends the affected streams."""


class Revoker:
    """Keeps the set of revocations.

    certificate_seconds: how long a certificate of a deleted training may still be valid.
    """

    def __init__(
        self, revoke: Revoke, trainings: TrainingCache, certificate_seconds: float, now: Callable[[], float]
    ) -> None:
        self._revoke = revoke
        self._trainings = trainings
        self._certificate_seconds = certificate_seconds
        self._now = now
        self._expelled_clusters: frozenset[str] = frozenset()
        self._revoked_until: dict[stores.Key, float] = {}
        """By deleted training, when its last certificate expires, in Unix seconds."""

    def on_training_deleted(self, key: stores.Key) -> None:
        self._revoked_until[key] = self._now() + self._certificate_seconds
        self._publish()

    def on_training_added(self) -> None:
        """Accept a name again if the new training has that of a deleted one."""
        self._publish()

    def on_cluster_changed(self, cluster: str, *, is_expelled: bool) -> None:
        if is_expelled != (cluster in self._expelled_clusters):
            self._expelled_clusters ^= {cluster}
            self._publish()
        elif self._revoked_until and min(self._revoked_until.values()) <= self._now():
            self._publish()  # no timer drops expired entries

    def _publish(self) -> None:
        now = self._now()
        self._revoked_until = {key: until for key, until in self._revoked_until.items() if until > now}
        deleted_trainings = frozenset(
            (key.namespace, key.name) for key in self._revoked_until if key not in self._trainings.resources
        )
        self._revoke(authorisation.Revocations(clusters=self._expelled_clusters, trainings=deleted_trainings))
