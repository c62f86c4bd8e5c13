"""Chooses the bases of differences for the two directions of a session. Pure."""

from __future__ import annotations

import collections
import functools
from collections.abc import Container

from federation.wire.encoding import codec, delta_encoding
from federation.wire.streams import transfers

KEPT_MODELS = 4
"""A client whose model is older than these gets a whole one."""

RESIDENT_BYTES, STORED_BYTES = 64 * 1024**2, 1024**3
"""Of models that take more memory or disk, only the latest two are kept. Large ones are usually in files."""

CACHED_BYTES = 32 * 1024 * 1024
"""Clients whose downloads are less than this apart share the work of encoding."""

_CACHE_ENTRY_BYTES = 512


def for_reply(reply: codec.OutgoingMessage) -> dict[bytes, transfers.Encode]:
    """Return encoders by digest for the difference from the message that the reply answers."""
    request = reply.request
    pairs = {} if request is None else delta_encoding.pairs(reply, [request], request.digests)
    return {digest: functools.partial(delta_encoding.encode, pair) for digest, pair in pairs.items()}


class SentModels:
    """The models that clients may hold. All clients of a training share them."""

    def __init__(self) -> None:
        self._models = collections.OrderedDict[frozenset[bytes], codec.OutgoingMessage]()
        self._blocks = collections.OrderedDict[tuple[bytes, bytes, int, int], bytes | None]()
        self._cached_bytes = 0

    def encoders(
        self, message: codec.OutgoingMessage, held_digests: Container[bytes]
    ) -> dict[bytes, transfers.Encode]:
        """Return encoders by digest for a client with these arrays, and keep the message as a later base."""
        model = frozenset(
            digest
            for digest in message.digests
            if len(message.arrays[digest]) >= delta_encoding.SMALLEST_ARRAY_BYTES
        )
        if not model:
            return {}
        self._models.setdefault(model, message)
        self._models.move_to_end(model)
        is_held = all(digest in held_digests for digest in model)
        pairs = {} if is_held else delta_encoding.pairs(message, self._models.values(), held_digests)
        for age, (key, earlier) in enumerate(reversed(list(self._models.items()))):
            if age >= KEPT_MODELS or (age >= 2 and _is_large(earlier)):
                del self._models[key]
        return {
            digest: functools.partial(self._encode, pair)
            for digest, pair in pairs.items()
            if digest not in held_digests
        }

    def _encode(self, pair: delta_encoding.Pair, position: int, length: int) -> bytes | None:
        key = pair.digest, pair.base_digest, position, length
        if key in self._blocks:
            return self._blocks[key]
        block = self._blocks[key] = delta_encoding.encode(pair, position, length)
        self._cached_bytes += len(block or b"") + _CACHE_ENTRY_BYTES
        while self._cached_bytes > CACHED_BYTES:
            self._cached_bytes -= len(self._blocks.popitem(last=False)[1] or b"") + _CACHE_ENTRY_BYTES
        return block


def _is_large(message: codec.OutgoingMessage) -> bool:
    resident_bytes = sum(len(array) for array in message.arrays.values() if isinstance(array, codec.Buffer))
    return resident_bytes > RESIDENT_BYTES or sum(map(len, message.arrays.values())) > STORED_BYTES
