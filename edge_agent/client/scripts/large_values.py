"""Compares the variables of a script that are too large to save, such as its data.

Such a variable does not prevent a client from stopping when idle, provided that it never changes and each
load creates the same value. Checking that means hashing all its bytes after each message, so only a client
that stops when idle does it. The same digests show whether two loads have given a smaller variable the same
value.
"""

from __future__ import annotations

import pickle
from collections.abc import Callable
from typing import Any, Final, NamedTuple

import numpy as np

from edge_agent.client.scripts import library_state
from federation.flower import object_state, outside_state
from federation.wire.encoding import digests

_VALUES_AT_ONCE: Final = 256 * 1024


class Digests(NamedTuple):
    """The two digests of a value.

    Attributes:
        arrays: Covers the content of its arrays and tensors. Equal values give the same digest in any
            process.
        rest: Covers everything else. It may differ between processes, for example with the order of a set.
    """

    arrays: bytes
    rest: bytes


class _Digest:
    """A file for pickle that only hashes what is written. It refuses more than a variable's size limit."""

    def __init__(self) -> None:
        self.hasher, self.size_bytes = digests.start(), 0

    def write(self, data: Any) -> None:
        view = memoryview(data).cast("B")
        self.size_bytes += len(view)
        if self.size_bytes > outside_state.MAXIMUM_BYTES:
            raise object_state.Unsafe("it is large without its arrays")
        self.hasher.update(view)


class _Pickler(pickle.Pickler):
    """Walks a value with pickle, only to hash it. Nothing is ever unpickled.

    Arrays are hashed separately and in pieces, because pickle would copy most of them whole.
    """

    def __init__(
        self, file: _Digest, is_saved: Callable[[object], bool], identify: Callable[[object], int]
    ) -> None:
        super().__init__(file, protocol=5)
        self.array_hasher, self._is_saved = digests.start(), is_saved
        self._identify = identify

    def persistent_id(self, obj: Any) -> object:
        if self._is_saved(obj) or (
            isinstance(obj, object_state.CODE) and not object_state.has_bound_state(obj)
        ):
            return self._identify(obj)
        if library_state.is_instance(obj, "torch", "Tensor"):
            return obj.detach().cpu().numpy(), obj.grad if obj.is_leaf else None
        if type(obj) not in (np.ndarray, np.memmap) or obj.dtype.hasobject:
            return None
        if type(obj) is np.memmap and obj.mode == "r":  # it cannot change, and may exceed the memory
            return self._identify(obj)
        flat = obj.reshape(-1, order="A") if obj.flags.forc else obj.flat
        for start in range(0, obj.size, _VALUES_AT_ONCE):
            self.array_hasher.update(flat[start : start + _VALUES_AT_ONCE].tobytes())
        return f"array {obj.dtype} {obj.shape}"


def compute_digests(
    value: object, is_saved: Callable[[object], bool], *, across_processes: bool = False
) -> Digests | None:
    """Return the digests of a value, or None if it cannot be pickled or is too large without its arrays.

    Args:
        is_saved: Returns whether an object inside the value is tracked separately. Only the identity of such
            an object is hashed, and not its content.
        across_processes: Omit those identities too, because `id()` differs in each process.
    """
    file = _Digest()
    pickler = _Pickler(file, is_saved, (lambda _: 0) if across_processes else id)
    try:
        pickler.dump(value)
    except Exception:  # an object's own pickling may raise anything
        return None
    return Digests(
        pickler.array_hasher.digest(digests.DIGEST_BYTES),
        file.hasher.digest(digests.DIGEST_BYTES),
    )
