"""Sends an edge the wheels and files of the training's app, from the disk and in chunks."""

from __future__ import annotations

import asyncio
import pathlib
from typing import Any

from federation.apps import bundle, package_store
from federation.apps import lock as locks
from federation.wire import denials, limits
from federation.wire import hanse_pb2 as pb

CHUNK_BYTES = limits.FILE_CHUNK_BYTES


class Blobs:
    """The blobs of one app. The store has those of other apps too, which no edge of this training gets.

    Raises: AppError, OSError.
    """

    def __init__(self, store: pathlib.Path, app_bundle: pathlib.Path, app_digest: str) -> None:
        self._store = package_store.Store(store)
        lock = locks.of_bundle(bundle.read_file(app_bundle, app_digest))
        self._blobs = {} if lock is None else {blob.sha256: blob for blob in lock.blobs}

    async def send(self, request: pb.FetchBlobRequest, context: Any) -> None:
        """Write a blob to a call, from the request's offset on. Raises: Denied."""
        blob = self._blobs.get(request.sha256)
        if blob is None or not await asyncio.to_thread(self._store.has, blob):
            raise denials.Denied(denials.Reason.UNKNOWN_BLOB, sha256=request.sha256[:64])
        for start in range(request.offset, blob.size, CHUNK_BYTES):
            data = await asyncio.to_thread(_read_chunk, self._store.path(blob), start)
            await context.write(pb.BundleChunk(data=data))


def _read_chunk(path: pathlib.Path, start: int) -> bytes:
    with path.open("rb") as file:
        file.seek(start)
        return file.read(CHUNK_BYTES)
