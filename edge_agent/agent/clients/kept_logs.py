"""Limits how long the logs of ended clients stay in the edge's namespace.

A client's pod is removed with its log. The runtime keeps the last lines in a Secret, so that the
dataset's owner can read what an app did. They may contain data, and never leave the edge. The agent may not
list Secrets, so each has an empty ConfigMap of the same name.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
from collections.abc import Sequence

from federation.kube import client, errors
from federation.runtime import pods
from federation.telemetry import logs

_log = logs.get_logger(__name__)

LABELS = f"{pods.MANAGED_BY}={pods.MANAGER},{pods.COMPONENT}=client-log"
KEPT_DAYS = 7
MAXIMUM_LOGS = 50
POLL_SECONDS = 3600.0


def surplus(config_maps: Sequence[client.Object], now: dt.datetime) -> list[str]:
    """Return the names of the logs that are too old or too many."""
    ordered = sorted(config_maps, key=_created, reverse=True)
    return [
        str(config_map["metadata"]["name"])
        for number, config_map in enumerate(ordered)
        if number >= MAXIMUM_LOGS or now - _created(config_map) > dt.timedelta(days=KEPT_DAYS)
    ]


def _created(config_map: client.Object) -> dt.datetime:
    return dt.datetime.fromisoformat(str(config_map["metadata"]["creationTimestamp"]))


async def run(api: client.Client, namespace: str) -> None:
    while True:
        await prune(api, namespace, dt.datetime.now(dt.UTC))
        await asyncio.sleep(POLL_SECONDS)


async def prune(api: client.Client, namespace: str, now: dt.datetime) -> None:
    """Delete surplus logs. A failure is logged, and the next call tries again."""
    try:
        listing = await api.list("ConfigMap", namespace, labels=LABELS)
        for name in surplus(listing.items, now):
            for kind in ("Secret", "ConfigMap"):  # the ConfigMap last, so that a failed call is repeated
                with contextlib.suppress(errors.NotFound):
                    await api.delete(kind, name, namespace)
    except errors.KubernetesError as error:
        _log.warning("logs of clients not pruned", error=str(error))
