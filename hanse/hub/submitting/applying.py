"""Applies one object on a hub, with the user as the creator of a training."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import Any

from coordinator.models.training_view import KIND
from coordinator.operator.storage import unused_apps
from federation.api.training import CREATOR_ANNOTATION
from federation.kube import client, errors
from hanse.apps import on_clusters
from hanse.common.api_server import users
from hanse.common.session.session import Session


async def apply_as_user(session: Session, manifest: client.Object, *, dry_run: bool = False) -> client.Object:
    """Apply an object, and return it. A new training gets the user as its creator.

    An existing one keeps its creator, unless the hub refuses this change under that name.
    """
    if manifest["kind"] != KIND:
        return await session.api.apply(_labelled_if_app(manifest), dry_run=dry_run)
    metadata = manifest["metadata"]

    async def apply(creator: str) -> client.Object:
        annotations = {**(metadata.get("annotations") or {}), CREATOR_ANNOTATION: creator}
        marked = manifest | {"metadata": metadata | {"annotations": annotations}}
        return await session.api.apply(marked if creator else manifest, dry_run=dry_run)

    user = creator = await users.own_name(session.api)
    with contextlib.suppress(errors.NotFound, errors.Forbidden):
        live = await session.api.get(KIND, metadata["name"], metadata.get("namespace") or "")
        creator = creator_of(live)
    try:
        applied = await apply(creator)
    except errors.Forbidden as error:
        if creator in ("", user) or CREATOR_ANNOTATION not in str(error):
            raise
        applied = await apply(user)
    if creator and creator_of(applied) != creator and not dry_run:
        session.note(f"you changed what {metadata['name']} runs, so you replace {creator} as its creator")
    return applied


def _labelled_if_app(manifest: client.Object) -> client.Object:
    """With these labels, the hub deletes a packed app after the last training that names it."""
    metadata = manifest["metadata"]
    if (
        on_clusters.DIGEST_ANNOTATION not in (metadata.get("annotations") or {})
        or manifest["kind"] != "ConfigMap"
    ):
        return manifest
    return manifest | {"metadata": metadata | {"labels": (metadata.get("labels") or {}) | unused_apps.LABELS}}


def creator_of(training: Mapping[str, Any]) -> str:
    return str((training["metadata"].get("annotations") or {}).get(CREATOR_ANNOTATION, ""))
