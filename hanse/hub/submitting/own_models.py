"""Lets a training that is applied again start from its own last model.

The hub forgets a training that `hanse apply` replaces. So its own name in `spec.model.from.training` becomes
the URL of its model first. With `retrainPolicy: OnChange` the object stays, and the hub finds the model.
"""

from __future__ import annotations

from collections.abc import Iterable

from coordinator.models.training_view import KIND, Training
from coordinator.operator.planning import runs
from federation.kube import client, stores
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session


async def pin(session: Session, objects: Iterable[client.Object]) -> None:
    """Change the manifests that name themselves. Raises: Refused if there is no model to start from."""
    for manifest in (manifest for manifest in objects if manifest["kind"] == KIND):
        planned = Training(manifest)
        first = planned.spec.model.first
        if first is None or first.training != planned.name:
            continue
        found = await stores.find(session.api, *stores.key_of(manifest))
        earlier = Training(found or {})
        if found and runs.retrains_on_change(earlier.spec) and earlier.model:
            continue
        if found and earlier.spec.model.first and not (earlier.has_ended and earlier.model):
            manifest["spec"]["model"]["from"] = earlier.spec.model.first.manifest()
        elif earlier.has_ended and earlier.model:
            manifest["spec"]["model"]["from"] = {"url": earlier.model.uri, "sha256": earlier.model.sha256}
            session.note(f"{planned.full_name} starts from its model of round {earlier.model.round}")
        else:
            raise Refused(
                f"nothing was applied, because spec.model.from names {planned.full_name} itself, which has "
                "not ended with a model yet; wait for its end, or remove that field"
            )
