"""The floor: the work of a round that no host of federated learning can avoid. It is started like `channel`.

A round moves two models for each client, as in Hanse. The client copies, changes and serialises its arrays.
Each side hashes once what it makes or receives. The server writes updates to files, checks them, and averages
them from there. There is no journal, fsync or Flower. `channel` has the relay that stands for a gate.
"""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections.abc import AsyncIterator
from typing import Any

import blake3
import numpy as np

from tests.bench import channel
from tests.bench.channel import CHUNK_BYTES
from tests.bench.hanse import ARRAYS

_TRAIN = b"train"


class _Server:
    """Its files are in the working directory, and stay open until the process ends."""

    def __init__(self, clients: int, rounds: int, model_bytes: int) -> None:
        self._barrier = asyncio.Barrier(clients)
        self._rounds, self._model_bytes = rounds, model_bytes
        self._model_file, *self._update_files = (
            os.open(f"arrays-{index}", os.O_RDWR | os.O_CREAT, 0o600) for index in range(clients + 1)
        )
        self._unused_files = list(self._update_files)

    async def __call__(self, frames: AsyncIterator[bytes], context: Any) -> None:
        update_file = self._unused_files.pop()
        for _ in range(self._rounds):
            is_first = await self._barrier.wait() == 0
            began = time.perf_counter()
            await context.write(_TRAIN)
            digest, offset = blake3.blake3(), 0
            while offset < self._model_bytes:
                chunk = await anext(frames)
                digest.update(chunk)
                offset += os.pwrite(update_file, chunk, offset)
            if await self._barrier.wait() == 0:
                await asyncio.to_thread(self._average)
            await self._barrier.wait()
            for offset in range(0, self._model_bytes, CHUNK_BYTES):
                await context.write(os.pread(self._model_file, CHUNK_BYTES, offset))
            await anext(frames)
            await self._barrier.wait()
            if is_first:
                print(json.dumps({"seconds": time.perf_counter() - began}), flush=True)

    def _average(self) -> None:
        buffers, digest = np.empty((2, CHUNK_BYTES // 4), np.float32), blake3.blake3()
        for offset in range(0, self._model_bytes, CHUNK_BYTES):
            values, mean = buffers[:, : (self._model_bytes - offset) // 4]
            for index, file in enumerate(self._update_files):
                os.preadv(file, [values.data], offset)
                if not np.isfinite(values).all():
                    raise ValueError("an update is not finite")
                np.multiply(values, 1 / len(self._update_files), out=values if index else mean)
                if index:
                    mean += values
            digest.update(mean.view(np.uint8).data)
            os.pwrite(self._model_file, mean.data, offset)


def _trained(array: bytes) -> bytes:
    values = np.frombuffer(array, np.float32).copy()
    values[0] += 1.0
    serialised = values.tobytes()
    blake3.blake3(serialised).digest()
    return serialised


async def _receive_model(frames: AsyncIterator[bytes], array_bytes: int) -> list[bytes]:
    model, digest, unread = [], blake3.blake3(), memoryview(b"")
    for _ in range(ARRAYS):
        pieces, missing = [], array_bytes
        while missing:
            if not unread:
                unread = memoryview(await anext(frames))
                digest.update(unread)
            pieces.append(unread[:missing])
            unread, missing = unread[missing:], missing - len(pieces[-1])
        model.append(b"".join(pieces))
    return model


async def _client(frames: AsyncIterator[bytes], call: Any, rounds: int, model_bytes: int) -> None:
    array_bytes, generator = model_bytes // ARRAYS, np.random.default_rng(0)
    model = [generator.random(array_bytes // 4, np.float32).tobytes() for _ in range(ARRAYS)]
    for _ in range(rounds):
        await anext(frames)
        for array in list(map(_trained, model)):  # an app returns all arrays at once
            await channel.send(call.write, array)
        model.clear()
        model = await _receive_model(frames, array_bytes)
        await call.write(channel.ACKNOWLEDGED)


if __name__ == "__main__":
    channel.main(_Server, _client)
