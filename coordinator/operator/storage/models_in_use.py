"""Knows which stored models services and trainings use, so that `spec.model.keepRounds` deletes none of them.

An aggregator deletes older models when it stores its own, and cannot ask the API server. So the hub tells it
the versions that must stay. While the hub is not sure, all stay.
"""

from __future__ import annotations

import collections
from collections.abc import Callable

from coordinator.models import model_uses
from federation.kube import stores


class ModelsInUse:
    """on_change: called with the namespace and the name of a training whose models have other users."""

    def __init__(self, on_change: Callable[[str, str], None], on_complete: Callable[[], None]) -> None:
        self._on_change, self._on_complete = on_change, on_complete
        self._uses: dict[stores.Key, frozenset[model_uses.Use]] = {}
        self._versions: dict[tuple[str, str], collections.Counter[str]] = {}
        self._awaits_services = False

    def await_services(self) -> None:
        """The hub has model services, and has not listed them yet."""
        self._awaits_services = True

    def services_listed(self) -> None:
        if self._awaits_services:
            self._awaits_services = False
            self._on_complete()

    def observe(self, change: stores.Change) -> None:
        """Note what a FederatedTraining or a ModelService uses now."""
        uses = frozenset() if change.type == "DELETED" else model_uses.of(change.object)
        self.set_uses(stores.key_of(change.object), uses)

    def set_uses(self, user: stores.Key, uses: frozenset[model_uses.Use]) -> None:
        """Replace the models that one object protects."""
        before = self._uses.pop(user, frozenset())
        if uses:
            self._uses[user] = uses
        for use in before ^ uses:
            place = use.namespace, use.training
            counts = self._versions.pop(place, collections.Counter())
            counts[use.version] += 1 if use in uses else -1
            if in_use := +counts:
                self._versions[place] = in_use
            self._on_change(*place)

    def versions(self, namespace: str, training: str) -> frozenset[str] | None:
        """Return the versions that must stay; None if all must."""
        versions = frozenset(self._versions.get((namespace, training), ()))
        return None if self._awaits_services or model_uses.EVERY_VERSION in versions else versions
