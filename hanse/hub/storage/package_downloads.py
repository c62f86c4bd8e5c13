"""Brings the wheels and files of a fetched model's app from the hub into this machine's cache.

Declared files and private wheels are nowhere else, unless the user has the app's directory.
"""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path

from coordinator.models.training_view import Training
from federation.api import sentences
from federation.apps import layout, package_store
from federation.apps import lock as locks
from federation.kube import errors
from federation.models import stored_models
from federation.system import scratch
from hanse.apps.packages import cache, environments
from hanse.common.session.session import Session
from hanse.hub.storage import downloads

_BLOBS = f"{downloads.MOUNT}/{layout.ON_MODELS_CLAIM}/{package_store.BLOBS}"


async def fetch(session: Session, training: Training, model: Path, hub_namespace: str) -> None:
    """Fetch what this machine lacks. What the hub no longer has is left to `blobs.fetch`, which has other
    sources, and a sentence if they fail.

    Raises: Refused, AppError, KubernetesError.
    """
    store = training.status.app.package_store if training.status.app else None
    if store is None or not (lacking := await asyncio.to_thread(_lacking, model / stored_models.APP)):
        return
    size = sentences.size(sum(blob.size for blob in lacking))
    session.note(f"fetching {len(lacking)} of the app's wheels and files from the hub: {size}")
    with scratch.directory("blobs") as place, cache.explained():
        async with downloads.reading_pod(session.api, training.namespace, store.claim, hub_namespace) as pod:
            for blob in lacking:
                with contextlib.suppress(errors.CommandFailed, cache.OtherContent):
                    file = place / "blob"
                    await downloads.copy_from_pod(
                        session.api, training.namespace, pod, f"{_BLOBS}/{blob.sha256}", file
                    )
                    await asyncio.to_thread(cache.store, blob.name, cache.chunks_of(file), blob)


def _lacking(app: Path) -> list[locks.Blob]:
    lock = locks.of_bundle(app.read_bytes()) if app.is_file() else None
    if lock is None:
        return []
    needed = chosen.blobs if (chosen := environments.for_this_machine(lock)) else lock.data_blobs
    return [blob for blob in needed if not cache.has(blob)]
