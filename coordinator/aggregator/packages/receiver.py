"""Adds blobs from standard input to a store: `python -m coordinator.aggregator.packages.receiver DIRECTORY`.

1. The sender writes one line of JSON: `blobs`, `needed` and `limitBytes` (see `Store.shrink`). Without
   `needed`, nothing is removed.
2. This program answers with `offsets`: for each blob that it lacks, how many bytes it has.
3. The sender writes the rest of these blobs, in that order.
4. This program answers with `stored`.

In place of either answer it may give `error`, and then ends.
"""

from __future__ import annotations

import json
import pathlib
import signal
import sys
from typing import BinaryIO

from federation.api import sentences
from federation.apps import errors, package_store
from federation.apps import lock as locks
from federation.system import durable

SILENCE_SECONDS = 300
"""After this time without data the program ends, because it keeps others from the store."""

_BLOCK_BYTES = 256 * 1024
MAKE_ROOM = "enlarge the PVC, or delete old models and trainings"


def why_no_room(store: package_store.Store, size: int) -> str:
    """Return why wheels and files of this size do not fit; empty if they do."""
    if size <= (free := store.free_bytes()):
        return ""
    return f"they need {sentences.size(size)}, and {sentences.size(free)} are free; {MAKE_ROOM}"


def receive(store: package_store.Store, source: BinaryIO) -> None:
    """Read an order and its blobs, and add them to the store. Raises: InvalidBlob, OSError, EOFError."""
    order = json.loads(source.readline())
    with store.locked():
        blobs, needed = [locks.Blob(**blob) for blob in order["blobs"]], order.get("needed")
        lacking = store.lacking(blobs)
        offsets = {blob.sha256: store.received_bytes(blob) for blob in lacking}
        protected_keys = None if needed is None else {*needed, *(blob.sha256 for blob in blobs)}
        size = store.make_room(lacking, order["limitBytes"], protected_keys)
        if problem := why_no_room(store, size):
            _answer(error=problem)
            return
        _answer(offsets=offsets)
        for blob in lacking:
            with store.receiving(blob) as target:
                _copy(source, target, blob.size - offsets[blob.sha256])
    _answer(stored=len(lacking))


def _copy(source: BinaryIO, target: BinaryIO, size: int) -> None:
    while size:
        signal.alarm(SILENCE_SECONDS)
        block = source.read(min(size, _BLOCK_BYTES))
        signal.alarm(0)
        if not block:
            raise EOFError("the connection broke; run the command again, and it continues")
        size -= target.write(block)


def _answer(**fields: object) -> None:
    sys.stdout.write(f"{json.dumps(fields)}\n")
    sys.stdout.flush()


def main() -> None:
    try:
        receive(package_store.Store(pathlib.Path(sys.argv[1])), sys.stdin.buffer)
    except errors.InvalidBlob as error:
        _answer(error=f"{error}; run the command again")
    except (OSError, EOFError) as error:
        _answer(error=f"the disk is full; {MAKE_ROOM}" if durable.is_full(error) else str(error))


if __name__ == "__main__":
    main()
