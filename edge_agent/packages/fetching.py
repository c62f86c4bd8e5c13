"""Fetches the blobs that the client's image and the edge's store lack, and builds the environment."""

from __future__ import annotations

import asyncio
import contextlib
import math
import sys
import time
from collections.abc import Callable, Sequence
from typing import BinaryIO

from edge_agent.packages import build_request
from federation.api import sentences
from federation.api.statuses import reasons
from federation.apps import bundle, contents, errors, fetch_progress, image_probe, package_store
from federation.apps import lock as locks
from federation.system import durable
from federation.trust import credentials
from federation.wire import denials, hanse_pb2, hanse_pb2_grpc

import grpc.aio  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)

Reason = reasons.ClusterReason

SILENCE_SECONDS = 20.0
"""After this time without data the link counts as lost."""

TRIES = 3
"""How often in a row a call may bring nothing. Then the pod ends, and the agent starts another later."""

HANDOVER_SECONDS = 60.0
"""How long after its last bytes the hub may be unreachable. The aggregator takes over from its init
container, and another pod would have to unpack everything again.
"""

_APPLY_AGAIN = "the training's author must run `hanse apply` again"
_NAME_BY_HASH = (
    "the owner's rule takes a wheel from the hub only if packages.fromHub has its hash, which `hanse policy "
    "test` shows"
)


class NotBuilt(Exception):
    """The text is a sentence for the training's status. may_retry: another try may succeed."""

    def __init__(self, reason: Reason, message: str, *, may_retry: bool = True) -> None:
        super().__init__(message)
        self.reason = reason
        self.may_retry = may_retry


class _Arrivals:
    """Counts the bytes from the hub, and knows when the last have come."""

    def __init__(self, counter: fetch_progress.Counter) -> None:
        self._counter, self._last_at = counter, -math.inf

    def __call__(self, size: int) -> None:
        self._last_at = time.monotonic()
        self._counter.advance(size)

    @property
    def are_recent(self) -> bool:
        return time.monotonic() < self._last_at + HANDOVER_SECONDS


def build(request: build_request.BuildRequest) -> str:
    """Return the key of the app's environment, which is then in the store. Raises: NotBuilt."""
    store = package_store.Store(request.store)
    try:
        lock, image = locks.parse(request.lock.read_bytes()), image_probe.Image.read(request.image)
        assert lock is not None  # the agent has read it
        present = {} if request.is_complete else image.packages
        needed = contents.choose(lock, image.target, present, has_gpu=request.has_gpu)
        protected_keys = {*request.needed, needed.key, *(blob.sha256 for blob in needed.blobs)}
        with store.locked():
            for key, used_at in request.last_uses.items():
                store.mark_used(key, used_at)
            while _unvouched(request, store, needed) or store.environment(needed.key) is None:
                try:
                    _fill(request, store, needed, protected_keys)
                except OSError as error:
                    if not (durable.is_full(error) and store.shrink(0, protected_keys)):
                        raise
    except errors.AppError as error:
        raise NotBuilt(Reason.APP_NOT_LOADABLE, str(error), may_retry=False) from error
    except OSError as error:
        why = "is full; its owner must enlarge it" if durable.is_full(error) else f"fails: {error.strerror}"
        raise NotBuilt(Reason.STORAGE_FULL, f"the edge's PVC for packages {why}") from error
    return needed.key


def left(request: build_request.BuildRequest) -> list[str]:
    """Return the keys of `request.last_uses` whose environments are in the store."""
    return list(filter(package_store.Store(request.store).has_environment, request.last_uses))


def _unvouched(
    request: build_request.BuildRequest, store: package_store.Store, needed: contents.Contents
) -> list[locks.Blob]:
    """Return the wheels that a mirror has yet to give, even if the store has them or their environment.

    Raises: NotBuilt if the edge has no mirror.
    """
    wheels = [
        wheel
        for wheel in (package.wheels[0] for package in needed.packages)
        if not request.hub_may_give(wheel.sha256) and not store.is_vouched_for(wheel, request.mirror_urls)
    ]
    if wheels and not request.mirrors:
        others = f" and {len(wheels) - 1} more" if len(wheels) > 1 else ""
        raise NotBuilt(
            Reason.PACKAGES_NOT_ALLOWED, f"only the hub supplies {wheels[0].name}{others}; {_NAME_BY_HASH}"
        )
    return wheels


def _fill(
    request: build_request.BuildRequest,
    store: package_store.Store,
    needed: contents.Contents,
    protected_keys: set[str],
) -> None:
    # Wheels with modules come first, so that they are compiled while libraries and files arrive.
    lacking = sorted(
        store.lacking(needed.blobs),
        key=lambda blob: "-none-manylinux" in blob.name or blob.name[-4:] != ".whl",
    )
    wheels = [package.wheels[0] for package in needed.packages]
    unvouched, hashes = _unvouched(request, store, needed), {blob.sha256 for blob in lacking}
    mirrored = [
        wheel for wheel in wheels if request.mirrors and (wheel in unvouched or wheel.sha256 in hashes)
    ]
    _check_space(store, store.make_room(lacking, request.limit_bytes, protected_keys))

    def fetch(on_arrival: Callable[[locks.Blob], None]) -> None:
        for wheel in wheels:
            if wheel not in mirrored and wheel.sha256 not in hashes:
                on_arrival(wheel)
        asyncio.run(_fetch(request, store, lacking, mirrored, on_arrival))

    if store.has_environment(needed.key):  # only the mirror's word was missing
        fetch(lambda _: None)
    store.build(needed, fetch)
    store.shrink(request.limit_bytes, protected_keys)


def _check_space(store: package_store.Store, download_bytes: int) -> None:
    """Refuse a download that cannot fit, because the store may share its disk with the node's system.

    The error goes to the hub, so the free space is only printed, and the agent logs it for the owner.
    """
    if download_bytes > (free_bytes := store.free_bytes()):
        needed = sentences.size(download_bytes)
        sys.stderr.write(f"the download needs {needed}, and {sentences.size(free_bytes)} are free\n")
        raise NotBuilt(
            Reason.STORAGE_FULL,
            f"the edge has no space to download {needed} of packages; its owner must free or add space",
        )


async def _fetch(
    request: build_request.BuildRequest,
    store: package_store.Store,
    blobs: Sequence[locks.Blob],
    mirrored: Sequence[locks.Blob],
    on_arrival: Callable[[locks.Blob], None],
) -> None:
    counter = fetch_progress.Counter(
        "fetching the app's packages and files",
        sum(map(store.received_bytes, blobs)),
        sum(blob.size for blob in locks.distinct([*blobs, *mirrored])),
    )
    identity = credentials.CredentialDirectory(request.credentials)
    channel = identity.reloading_channel(request.address, request.server_name, throttle=request.throttle)
    from_hub = _Arrivals(counter)
    try:
        for wheel in mirrored:
            await _from_mirrors(request, store, wheel, counter.advance)
            if store.has(wheel):
                on_arrival(wheel)
        for blob in blobs:
            while not store.has(blob):
                with contextlib.suppress(package_store.DamagedBeginning), store.receiving(blob) as target:
                    await _fetch_blob(channel, blob, target, from_hub)
            on_arrival(blob)
    except errors.InvalidBlob as error:
        raise NotBuilt(Reason.DIGEST_MISMATCH, f"{error}; {_APPLY_AGAIN}") from error
    finally:
        await channel.close()


async def _from_mirrors(
    request: build_request.BuildRequest,
    store: package_store.Store,
    wheel: locks.Blob,
    advance: Callable[[int], None],
) -> None:
    """Store a wheel, unless the hub may give it instead. Raises: NotBuilt, OSError."""
    from federation import index_downloads  # an edge without mirrors does not wait for aiohttp

    try:
        with store.receiving(wheel, request.mirror_urls) as target:
            await index_downloads.Indexes(request.mirrors, request.mirror_secrets, is_private=True).fetch(
                wheel, target, advance
            )
    except package_store.DamagedBeginning:
        await _from_mirrors(request, store, wheel, advance)
    except (index_downloads.NotFetched, errors.InvalidBlob) as error:
        if not request.falls_back:
            is_changed = isinstance(error, errors.InvalidBlob)
            raise NotBuilt(
                Reason.DIGEST_MISMATCH if is_changed else Reason.FETCHING_PACKAGES,
                f"{error}; this edge takes wheels only from its mirror, so ask its owner",
            ) from error
        if not request.hub_may_give(wheel.sha256):
            raise NotBuilt(Reason.PACKAGES_NOT_ALLOWED, f"{error}; {_NAME_BY_HASH}") from error


async def _fetch_blob(
    channel: credentials.ReloadingChannel, blob: locks.Blob, target: BinaryIO, arrivals: _Arrivals
) -> None:
    """Append the rest of a blob, and resume after a lost link. Raises: NotBuilt, OSError."""
    failures = 0
    while (offset := target.tell()) < blob.size:
        try:
            return await _receive(channel, blob, target, arrivals)
        except (grpc.aio.AioRpcError, TimeoutError) as error:
            denial = denials.from_rpc_error(error) if isinstance(error, grpc.aio.AioRpcError) else None
            name = bundle.shown(blob.name)
            if denial is not None and denial.reason is denials.Reason.UNKNOWN_BLOB:
                is_compiled = blob.name.endswith(".whl") and not blob.name.endswith("-any.whl")
                step = f"{_APPLY_AGAIN}, with --all-wheels" if is_compiled else _APPLY_AGAIN
                raise NotBuilt(Reason.FETCHING_PACKAGES, f"the hub lacks {name}; {step}") from error
            failures = 1 if target.tell() > offset else failures + 1
            if failures >= TRIES and (denial is not None or not arrivals.are_recent):
                cause = f"the connection to the hub at {channel.address} broke"
                if failure := channel.explain_pacing_failure():
                    cause += f": {failure}"
                why = cause if denial is None else denial.message
                raise NotBuilt(Reason.FETCHING_PACKAGES, f"{name} was not received: {why}") from error
            await channel.close()  # a connection that has become silent may never answer again
            await asyncio.sleep(1.0)


async def _receive(
    channel: credentials.ReloadingChannel, blob: locks.Blob, target: BinaryIO, advance: Callable[[int], None]
) -> None:
    async with channel.use() as open_channel:
        request = hanse_pb2.FetchBlobRequest(sha256=blob.sha256, offset=target.tell())
        call = hanse_pb2_grpc.ExchangeStub(open_channel).FetchBlob(request)
        try:
            while target.tell() < blob.size:  # a hub cannot send more than the owner has allowed
                async with asyncio.timeout(SILENCE_SECONDS + channel.chunk_wait_seconds):
                    chunk = await call.read()
                if chunk is grpc.aio.EOF or not chunk.data:
                    return
                advance(target.write(chunk.data[: blob.size - target.tell()]))
        finally:
            call.cancel()
