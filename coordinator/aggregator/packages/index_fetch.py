"""Adds the wheels that a store lacks from the operator's indexes: `python -m MODULE ORDER`.

It stores them as they are. Declared files and pretrained models are on no index, so `hanse apply` uploads
them. `coordinator.operator.aggregators.index_fetches` starts this program.
"""

from __future__ import annotations

import asyncio
import contextlib
import pathlib
import platform
import sys
from collections.abc import Sequence

import pydantic

from coordinator.aggregator.packages import receiver
from federation import index_downloads
from federation.api import sentences
from federation.api.fields import package_indexes
from federation.api.statuses import reasons
from federation.apps import bundle, contents, errors, fetch_progress, package_store
from federation.apps import lock as locks
from federation.runtime import interface
from federation.system import durable, parent_death

_UPLOAD = "`hanse apply` with the app's directory uploads what is missing"


class FetchRequest(pydantic.BaseModel):
    """Tells the program which wheels to fetch.

    lock: the app's pylock.toml. processors: for which wheels are fetched, besides this machine's.
    pythons, gpus: see `contents.blobs_for`.
    needed, limit_bytes: see `Store.make_room`. maximum_bytes: of the wheels that one app may need.
    secrets: see `index_downloads.Indexes`.
    """

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    store: pathlib.Path
    lock: pathlib.Path
    processors: tuple[str, ...] = ()
    pythons: tuple[str, ...] = ()
    gpus: tuple[bool, ...] = (False,)
    needed: tuple[str, ...] | None = None
    limit_bytes: int
    maximum_bytes: int
    indexes: package_indexes.Indexes
    secrets: pathlib.Path
    termination_log: pathlib.Path


class Incomplete(Exception):
    """The text is a sentence for the training's status."""


def fetch(order: FetchRequest) -> None:
    """Download the wheels that the store lacks. Raises: Incomplete."""
    store, lock = package_store.Store(order.store), locks.parse(order.lock.read_bytes())
    assert lock is not None  # the coordinator has read it
    # The aggregator starts when the wheels for its own architecture are there, so these come last.
    machines = [*(name for name in order.processors if name != platform.machine()), platform.machine()]
    blobs, files = contents.blobs_for(lock, machines, order.pythons, order.gpus), lock.data_blobs
    wheels = [blob for blob in blobs if blob not in files]
    if (size := sum(wheel.size for wheel in wheels)) > order.maximum_bytes:
        raise Incomplete(
            f"the app's wheels have {sentences.size(size)}, and the hub fetches at most "
            f"{sentences.size(order.maximum_bytes)} (kubernetes.package_fetch_size); {_UPLOAD}"
        )
    try:
        with store.locked():
            lacking = store.lacking(wheels)
            protected_keys = (
                None if order.needed is None else {*order.needed, *(blob.sha256 for blob in lock.blobs)}
            )
            if problem := receiver.why_no_room(
                store, store.make_room(lacking, order.limit_bytes, protected_keys)
            ):
                raise Incomplete(f"the app's wheels are not fetched: {problem}")
            causes = asyncio.run(_download(order, store, lacking))
    except OSError as error:
        why = f"is full; {receiver.MAKE_ROOM}" if durable.is_full(error) else f"fails: {error.strerror}"
        raise Incomplete(f"the PVC for the app's wheels {why}") from error
    if absent := [bundle.shown(file.name) for file in files if not store.has(file)]:
        causes.append(
            f"the hub lacks {sentences.listed(absent, 2)}, and fetches no files or pretrained models"
        )
    if causes:
        raise Incomplete(f"{'; '.join(causes)}; {_UPLOAD}")


async def _download(
    order: FetchRequest, store: package_store.Store, wheels: Sequence[locks.Blob]
) -> list[str]:
    """Return why wheels are still missing. The others are fetched, so that little remains to upload."""
    indexes, causes = index_downloads.Indexes(order.indexes, order.secrets), list[str]()
    counter = fetch_progress.Counter(
        "the hub fetches the app's wheels from its index",
        sum(map(store.received_bytes, wheels)),
        sum(wheel.size for wheel in wheels),
    )
    for wheel in wheels:
        try:
            while not store.has(wheel):
                with contextlib.suppress(package_store.DamagedBeginning), store.receiving(wheel) as target:
                    await indexes.fetch(wheel, target, counter.advance)
        except (index_downloads.NotFetched, errors.InvalidBlob) as error:
            causes.append(str(error))
            if len(causes) == 3:  # the index itself probably fails, and each try holds the store's lock
                break
    return causes


def main(order_file: str) -> int:
    order = FetchRequest.model_validate_json(pathlib.Path(order_file).read_bytes())
    try:
        fetch(order)
    except Incomplete as error:
        reason, message = str(reasons.TrainingReason.PACKAGES_MISSING), sentences.bounded(str(error), 1500)
        order.termination_log.write_text(interface.termination_message(reason, message))
        return 1
    return 0


if __name__ == "__main__":
    parent_death.exit_on_sigterm()
    sys.exit(main(sys.argv[1]))
