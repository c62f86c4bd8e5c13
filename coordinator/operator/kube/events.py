"""Writes Kubernetes Events, which `kubectl describe` shows, and limits their number.

Repeated messages about one object become one Event with a count. If one reason has many different messages,
such as one for each round, further ones replace the last Event.
"""

from __future__ import annotations

import contextlib
import datetime as dt
import uuid
from collections.abc import Callable

from federation.api import meta
from federation.kube import errors, stores

REMEMBERED = 1024
"""For how many pairs of object and reason Events are counted up. An older pair gets a new Event."""

DISTINCT_MESSAGES = 10
"""How many different messages one reason may have at a time. Further ones replace the last."""


class Recorder:
    """Writes the Events of one component. Not thread-safe."""

    def __init__(
        self,
        api: stores.Store,
        component: str,
        now: Callable[[], dt.datetime],
        instance: str = "",
    ) -> None:
        """Store the source of the Events: the component's name and its pod."""
        self._api = api
        self._component = component
        self._instance = instance
        self._now = now
        self._series: dict[tuple[str, str, str], dict[str, tuple[str, int]]] = {}
        """By uid, type and reason, then by message: the name and the count of an Event. The oldest is first.
        """

    async def record(self, regarding: stores.Key, uid: str, type_: str, reason: str, message: str) -> None:
        """Write an Event about an object, which may be deleted already. Raises:
        KubernetesError.

        uid: of the resource, so that `kubectl describe` finds the Event.
        type_: Normal or Warning.
        """
        series = self._series[uid, type_, reason] = self._series.pop((uid, type_, reason), {})
        if len(self._series) > REMEMBERED:
            del self._series[next(iter(self._series))]
        message, moment = message[:1024], meta.timestamp(self._now())
        namespace = regarding.namespace or "default"
        if message not in series and len(series) >= DISTINCT_MESSAGES:
            _, series[message] = series.popitem()
        if message in series:
            name, count = series.pop(message)
            with contextlib.suppress(errors.NotFound):  # the API server keeps Events for an hour
                patch = {"count": count + 1, "lastTimestamp": moment, "message": message}
                await self._api.patch("Event", name, namespace, patch)
                series[message] = name, count + 1
                return
        name = f"{regarding.name[:200]}.{uuid.uuid4().hex[:16]}"
        version = "v1" if regarding.kind == "Secret" else meta.API_VERSION
        await self._api.create(
            {
                "apiVersion": "v1",
                "kind": "Event",
                "metadata": {"name": name, "namespace": namespace},
                "involvedObject": {"apiVersion": version, **regarding._asdict(), "uid": uid},
                "type": type_,
                "reason": reason,
                "message": message,
                "source": {"component": self._component, "host": self._instance},
                "reportingComponent": self._component,
                "reportingInstance": self._instance,
                "firstTimestamp": moment,
                "lastTimestamp": moment,
                "count": 1,
            }
        )
        series[message] = name, 1
