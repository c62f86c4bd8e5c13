"""Makes all clients of an edge read a dataset again, as after a patient has withdrawn consent."""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Sequence

from federation.api import sentences
from federation.kube import client
from hanse.common.session.errors import Refused
from hanse.edge import access
from hanse.edge.datasets import statuses
from hanse.edge.membership import leaving

NOT_UNDONE = (
    "Earlier rows still count in replies that have left, in models, and in what an app has saved in its "
    "state or its results."
)


@dataclasses.dataclass(frozen=True)
class Reload:
    """trainings: whose clients have ended. cautions: sentences about what the step has not done."""

    trainings: list[str]
    cautions: list[str]


async def reload(edge: access.Edge, name: str) -> Reload:
    """Replace the clients of a dataset, and wait until the earlier ones have ended.

    name: its spec.name, or the name of its EdgeDataset. Raises: Refused, Failed.
    """
    datasets = await edge.objects(access.DATASET)
    chosen = [entry for entry in datasets if entry["spec"]["name"] == name]
    chosen = chosen or [entry for entry in datasets if entry["metadata"]["name"] == name]
    if not chosen:
        choices = sorted({entry["spec"]["name"] for entry in datasets})
        raise Refused(f"this edge has no dataset {name}; it has {sentences.listed(choices) or 'none'}")
    mark = dt.datetime.now(dt.UTC).isoformat(timespec="microseconds")
    for entry in chosen:
        await edge.mark_reload(entry["metadata"]["name"], mark)

    def is_reloaded(current: Sequence[client.Object]) -> bool:
        return any(((entry.get("status") or {}).get("reloaded") or "").endswith(mark) for entry in current)

    fault = "the reload is stored, but no agent has confirmed it"
    await statuses.wait(edge, is_reloaded, fault)
    return Reload(leaving.trainings_on(chosen), _list_cautions(chosen[0]["spec"]))


def _list_cautions(spec: client.Object) -> list[str]:
    cautions = [NOT_UNDONE]
    if (examples := (spec.get("declare") or {}).get("examples")) is not None:
        cautions.append(f"The dataset still declares {examples:,} examples; update spec.declare.examples.")
    if spec.get("privacy"):
        cautions.append(
            "The spent budget stays spent. If a table without spec.privacy.recordKey has changed, this edge "
            "takes no further part in the running trainings, and one that needs it fails."
        )
    return cautions
