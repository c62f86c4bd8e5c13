"""The text of `hanse clusters describe`."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

from federation.api import cluster as api_cluster
from federation.kube import client
from hanse.cli.common import times
from hanse.common.display import tables
from hanse.hub.administration import clusters


def render(cluster: client.Object, now: datetime) -> Iterator[str]:
    view, entry = api_cluster.read_cluster(cluster), clusters.document(cluster)
    status = view.status
    facts = {
        "Name": view.name,
        "Acceptance": view.acceptance,
        "Labels": ", ".join(f"{key}={value}" for key, value in sorted(view.selectable_labels.items())),
        "Agent version": entry["version"],
        "Joined": _describe_time(status.joined_at, now),
        "Last heartbeat": _describe_time(status.last_heartbeat_at, now),
        "Certificate expires": _describe_time(
            status.certificate.expires_at if status.certificate else None, now
        ),
        "Slots in use": status.summary.trainings if status.summary else "",
        "Trainings": ", ".join(f"{item['namespace']}/{item['name']}" for item in entry["trainings"]),
    }
    for label, value in facts.items():
        yield f"{label + ':':<22}{tables.plain(value or '') or '<none>'}"
    if status.conditions:
        rows = [(item.type, item.status, item.reason, item.message) for item in status.conditions]
        yield "Conditions:"
        yield from (
            f"  {line}" for line in tables.table(("TYPE", "STATUS", "REASON", "MESSAGE"), rows).split("\n")
        )
    yield "Datasets:" if status.datasets else f"{'Datasets:':<22}<none>"
    for dataset in status.datasets:
        examples = "" if dataset.examples is None else f" ({dataset.examples:,} examples)"
        yield f"  {tables.plain(dataset.name)}{examples}"
        yield from (f"    {tables.plain(rule)}" for rule in dataset.rules or ())


def _describe_time(moment: datetime | None, now: datetime) -> str:
    if moment is None:
        return ""
    age = times.age(moment, now)
    return f"{moment:%Y-%m-%d %H:%M:%S %Z} ({age if age.startswith('in ') else f'{age} ago'})"
