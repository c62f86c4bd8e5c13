"""Uploads the wheels and files of a training's app that the hub lacks.

The hub names a claim in the training's status. A temporary pod mounts it, and runs
`coordinator.aggregator.packages.receiver`, which describes the exchange.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import dataclasses
import json
import secrets
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, ParamSpec

from coordinator.aggregator.packages import receiver
from coordinator.models.training_view import KIND, Training
from coordinator.operator.storage import package_claims
from federation.api import sentences
from federation.api.statuses import reasons
from federation.api.training import PackageStoreStatus
from federation.apps import bundle, contents, layout
from federation.apps import lock as locks
from federation.kube import client, containers, errors, object_watch
from hanse.apps.packages import blobs as app_blobs
from hanse.apps.packages import cache
from hanse.common import pods
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.hub import pod_platform
from hanse.hub.storage import downloads

STATUS_SECONDS = 60.0
"""How long the hub may take to read a new training."""

POD_SECONDS = 12 * 3600
_BLOCK_BYTES = 1024 * 1024
_P = ParamSpec("_P")


async def upload(
    session: Session,
    objects: Sequence[client.Object],
    apps: Mapping[str, Path] | None = None,
    *,
    all_processors: bool = False,
) -> None:
    """Upload for each of the trainings, which have been applied. The blobs come from this machine's cache.

    apps: the directories of the trainings' apps by NAMESPACE/NAME, for blobs that the cache lacks.
    all_processors: also the wheels for architectures, Pythons and GPUs that the training does not need now.

    Raises: Refused, Failed, KubernetesError.
    """
    for training in (Training(manifest) for manifest in objects if manifest["kind"] == KIND):
        if not training.stored_spec["app"].get("packages"):
            continue
        app = await package_claims.packed_app(session.api, training)
        lock = None if app is None else locks.of_bundle(app)
        if app is None or lock is None or not lock.blobs:
            continue  # the status says what is wrong with the app
        if store := await _store_of(session.api, training, bundle.digest(app)):
            of_hub, *others = store.processors or lock.machines
            # The aggregator starts when the wheels for its own architecture are there, so these come last.
            machines = [
                *(name for name in (lock.machines if all_processors else others) if name != of_hub),
                of_hub,
            ]
            # The hub's Python and the wheels without a GPU come last for the same reason.
            pythons = [
                *(lock.pythons if all_processors else ()),
                *reversed(store.pythons or [lock.python]),
            ]
            needs_first = all_processors or not store.pythons
            gpus = contents.gpu_kinds(training.stored_spec, with_gpus=needs_first)[::-1]
            needed_blobs = contents.blobs_for(lock, machines, pythons, gpus)
            if (directory := (apps or {}).get(training.full_name)) is not None:
                await interruptibly(app_blobs.fetch, session, directory, needed_blobs)
            await _upload(session, training, store, needed_blobs, cache.root() / "blobs")


async def interruptibly(work: Callable[_P, object], *arguments: _P.args, **options: _P.kwargs) -> None:
    """Run blocking work in a thread for which an interrupted command does not wait."""
    outcome = concurrent.futures.Future[None]()
    outcome.set_running_or_notify_cancel()

    def run() -> None:
        try:
            work(*arguments, **options)
            outcome.set_result(None)
        except BaseException as error:
            outcome.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    await asyncio.wrap_future(outcome)


async def _store_of(api: client.Client, training: Training, digest: str) -> PackageStoreStatus | None:
    """Wait for `status.app.packageStore`. Return None if the training needs nothing any more."""
    why = "its coordinator does not run"
    fields = f"metadata.name={training.name}"
    try:
        async with (
            asyncio.timeout(STATUS_SECONDS),
            object_watch.following(api, KIND, training.namespace, fields=fields) as changes,
        ):
            async for present in changes:
                if training.name not in present:
                    continue
                current = Training(present[training.name])
                app = current.status.app
                if app and app.digest == digest and app.package_store:
                    return app.package_store
                if current.has_ended and not current.trains_again:
                    if app and app.digest == digest:  # it has ended without a store for them
                        break
                    return None
                accepted = current.status.condition(reasons.TrainingCondition.ACCEPTED)
                generation = present[training.name]["metadata"].get("generation")
                if accepted.status == "False" and current.status.observed_generation == generation:
                    why = accepted.message.rstrip(".")
                    if accepted.reason == reasons.TrainingReason.INVALID_SPEC:
                        break
    except TimeoutError:
        pass
    raise Failed(f"{training.full_name} is applied, and the hub does not take its packages and files: {why}")


async def _upload(
    session: Session, training: Training, store: PackageStoreStatus, blobs: Sequence[locks.Blob], source: Path
) -> None:
    api, namespace, place = session.api, training.namespace, f"PVC {training.namespace}/{store.claim}"
    claim = await kube_api.absent_is_none(api.get("PersistentVolumeClaim", store.claim, namespace))
    if claim is None:
        raise Failed(
            f"the app's packages and files need the {place}, which is missing; ask the hub administrator"
        )
    platform = await pod_platform.read(api, kube_api.HUB_NAMESPACE)
    name = f"hanse-upload-{secrets.token_hex(4)}"
    pod = downloads.reader(name, namespace, store.claim, store.image, platform, writes_seconds=POD_SECONDS)
    directory = f"{downloads.MOUNT}/{layout.ON_MODELS_CLAIM}"
    command = ("python3", "-P", "-m", receiver.__name__, directory)
    try:
        async with (
            pods.temporary(api, pod, downloads.START_SECONDS, home_namespace=kube_api.HUB_NAMESPACE),
            containers.conversation(api, namespace, name, command) as conversation,
        ):
            order = {
                "blobs": [dataclasses.asdict(blob) for blob in blobs],
                "needed": await package_claims.needed(api, namespace),
                "limitBytes": package_claims.limit_bytes(claim),
            }
            await conversation.send(f"{json.dumps(order)}\n".encode())
            offsets = (await _answer(conversation, place))["offsets"]
            await _send(
                session, conversation, [blob for blob in blobs if blob.sha256 in offsets], offsets, source
            )
            await _answer(conversation, place)
    except (errors.Unreachable, errors.CommandFailed) as error:
        raise Failed(
            f"the upload of the app's packages and files broke off ({error}); run this command again, and it "
            "continues"
        ) from error


async def _send(
    session: Session,
    conversation: containers.Conversation,
    blobs: Sequence[locks.Blob],
    offsets: Mapping[str, int],
    source: Path,
) -> None:
    if not blobs:
        session.note("the hub has the app's packages and files already")
        return
    if absent := [bundle.shown(blob.name) for blob in blobs if not (source / blob.sha256).is_file()]:
        raise Refused(
            f"neither the hub nor this machine has {sentences.listed(absent, 3)}; apply the manifest that "
            "names the app's directory in spec.app.source.path"
        )
    total = sum(blob.size - offsets[blob.sha256] for blob in blobs)
    session.note(f"uploading {len(blobs)} of the app's wheels and files: {sentences.size(total)}")
    with session.reporter.transfer("uploading", total) as advance:
        for blob in blobs:
            with (source / blob.sha256).open("rb") as stream:
                if stream.seek(0, 2) != blob.size:
                    raise Refused(f"{stream.name} is damaged; remove it, and run this command again")
                stream.seek(offsets[blob.sha256])
                while block := await asyncio.to_thread(stream.read, _BLOCK_BYTES):
                    if conversation.has_answered:  # with an error
                        return
                    await conversation.send(block)
                    advance(len(block))


async def _answer(conversation: containers.Conversation, place: str) -> dict[str, Any]:
    line = await conversation.answer()
    if line is None:
        raise errors.Unreachable("the pod gave no answer")
    answer: dict[str, Any] = json.loads(line)
    if "error" in answer:
        raise Failed(f"the app's packages and files are not stored on the {place}: {answer['error']}")
    return answer
