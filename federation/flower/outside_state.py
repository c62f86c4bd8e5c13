"""Detects whether an app keeps state outside its strategy from round to round.

A snapshot contains the state of the strategy and the closure variables of its evaluation function. An app may
keep more: a global variable, or an object that cannot be saved. After a restart from a snapshot this state
would be missing. So there is no snapshot if any of it changes. Everything that the app's own modules and
functions can reach is checked when the strategy starts and at each snapshot. The models, optimizers and
tensors of torch among it become part of the snapshot. Libraries are assumed to keep no state.
"""

from __future__ import annotations

import collections
import dataclasses
import io
import pickle
import sys
import types
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from flwr.app import Array
from flwr.serverapp import ServerApp

from federation.flower import arrays as flower_arrays
from federation.flower import caches, messages, object_state, torch_state, watch
from federation.wire.encoding import digests

MAXIMUM_BYTES = 64 * 1024 * 1024
"""The default for the most bytes that are checked in one variable, which takes less than a tenth of a second.
A script's client checks after each message. Snapshots are rare, and have no limit.
"""

_CODE: Final = (*object_state.CODE, caches.CACHING)
"""These are identified by name. Their state is checked separately if they belong to the app."""
_NUMBERS_AND_TEXTS: Final = frozenset({type(None), bool, int, float, str})
_INTERNAL_ATTRIBUTES: Final = ("_abc_impl",)
"""Attributes that Python itself stores in a class."""


class _Hashing(io.RawIOBase):
    """A file that only computes the digest of what is written."""

    def __init__(self, *, is_limited: bool) -> None:
        super().__init__()
        self._is_limited = is_limited
        self.digest = digests.start()
        self._bytes = 0

    def write(self, data: Any) -> int:
        view = memoryview(data).cast("B")
        self.count(len(view))
        self.digest.update(view)
        return len(view)

    def count(self, count: int) -> None:
        """Count checked bytes. Raises: Unsafe if there are too many."""
        self._bytes += count
        if self._is_limited and self._bytes > MAXIMUM_BYTES:
            raise object_state.Unsafe(f"more than {MAXIMUM_BYTES} bytes")


@dataclasses.dataclass(frozen=True)
class Fingerprint:
    """The digest of an object's value. Equal objects have equal digests.

    code: the functions and classes that can be called through the object.
    references: objects that the digest refers to by id. The references keep ids unique.
    """

    digest: bytes
    code: tuple[object, ...] = dataclasses.field(default=(), compare=False)
    references: tuple[object, ...] = dataclasses.field(default=(), compare=False)


class _DigestPickler(pickle.Pickler):
    """Pickles an object only to compute its digest. Nothing is ever unpickled."""

    def __init__(self, file: _Hashing, is_saved: Callable[[object], bool]) -> None:
        super().__init__(file, protocol=5)
        self._file, self._is_saved = file, is_saved
        self.code: list[object] = []
        self.references: list[object] = []

    def persistent_id(self, obj: Any) -> str | None:
        """Identify code, and the app as Flower stores it, by name instead of by value."""
        if type(obj) in _NUMBERS_AND_TEXTS:  # a table in lists has millions
            return None
        if isinstance(obj, _CODE) and not object_state.has_bound_state(obj):
            self.code.append(obj)
            return self._named("code", obj)
        if type(obj) is ServerApp:
            return self._named("server app", obj)
        if self._is_saved(obj):
            return self._named("known", obj)
        if isinstance(obj, Array):  # attributes beside its bytes, such as a digest, may come and go
            self._file.count(len(flower_arrays.bytes_of(obj)))
            digest = messages.digest_of(obj).hex()
            return f"array {obj.dtype!r} {tuple(obj.shape)!r} {obj.stype!r} {digest}"
        return None

    def _named(self, kind: str, obj: object) -> str:
        self.references.append(obj)
        return f"{kind} {id(obj)}"


def fingerprint(
    name: str, value: object, is_saved: Callable[[object], bool] = lambda _: False, *, is_limited: bool = True
) -> Fingerprint:
    """Return the digest of a variable's value, or raise Unsafe with the name of the variable."""
    file = _Hashing(is_limited=is_limited)
    pickler = _DigestPickler(file, is_saved)
    try:
        pickler.dump(value)
    except object_state.Unsafe as error:
        raise object_state.Unsafe(f"{name}: {error}") from error
    except Exception as error:  # an object's own pickling may raise anything
        raise object_state.Unsafe(
            f"{name}: a {type(value).__name__} cannot be compared: {type(error).__name__}"
        ) from error
    return Fingerprint(
        file.digest.digest(digests.DIGEST_BYTES), tuple(pickler.code), tuple(pickler.references)
    )


class OutsideState:
    """Everything that the app's code could reach when this instance was created."""

    def __init__(self, origins: object_state.Origins) -> None:
        """Examine the app, and extend `origins` by its objects of torch. Raises: Unsafe."""
        self._origins, self._is_of_app = origins, origins.is_of_app
        self.torch_roots = self._find_torch_roots() if "torch" in sys.modules else {}
        """The objects that a snapshot must have in addition to the strategy's."""
        origins.extend(self.torch_roots)
        self._opaque = self._fingerprint_opaque(self._is_saved_by_torch)
        self._first = self._list_called_code(self._opaque)
        self._before = self._fingerprints(self._first, self._is_origin)

    def _find_torch_roots(self) -> dict[str, object]:
        opaque = self._fingerprint_opaque(torch_state.has_state)
        variables = self._fingerprints(
            self._list_called_code(opaque),
            lambda value: torch_state.has_state(value) or self._is_origin(value),
        )
        return {
            f"{name}#{index}": value
            for name, at_start in sorted((opaque | variables).items())
            for index, value in enumerate(filter(torch_state.has_state, at_start.references))
            if self._origins.path_of(value) != name
        }

    def _is_origin(self, value: object) -> bool:
        return self._origins.path_of(value) is not None

    def _is_saved_by_torch(self, value: object) -> bool:
        return self._is_origin(value) and torch_state.has_state(value)

    def _fingerprint_opaque(self, is_saved: Callable[[object], bool]) -> dict[str, Fingerprint]:
        return {
            path: fingerprint(path, value, is_saved, is_limited=False)
            for path, value in self._origins.objects.items()
            if self._origins.find_kind(value) == "opaque"
        }

    def _list_called_code(self, opaque: Mapping[str, Fingerprint]) -> list[object]:
        called: list[object] = [
            value if isinstance(value, object_state.CODE) else type(value)
            for value in self._origins.objects.values()
        ]
        called += [code for at_start in opaque.values() for code in at_start.code]
        return [code for code in called if self._is_own(code)]

    def changed(self, is_saved: Callable[[object], bool]) -> str:
        """Return what has changed, as part of a sentence; empty if nothing has. Raises: Unsafe.

        is_saved: whether the snapshot refers to an object.
        """
        for path, at_start in self._opaque.items():
            value = self._origins.objects[path]
            if (
                is_saved(value)
                and fingerprint(path, value, self._is_saved_by_torch, is_limited=False) != at_start
            ):
                return f"{path}, a {type(value).__name__}, has changed and cannot be saved"
        now = self._fingerprints(self._first, is_saved)
        for place in now.keys() | self._before.keys():
            if now.get(place) != self._before.get(place):
                return f"{place} has changed"
        return ""

    def _fingerprints(
        self, called: list[object], is_saved: Callable[[object], bool]
    ) -> dict[str, Fingerprint]:
        """Return the digests of all variables of the app's code, by name. Empty if none of its code is
        called.
        """
        if not called:
            return {}
        fingerprints: dict[str, Fingerprint] = {}
        namesakes = collections.Counter[str]()
        visited: dict[int, object] = {}
        waiting: list[object] = [*called, *self._modules()]
        while waiting:
            code = waiting.pop()
            if id(code) in visited:
                continue
            visited[id(code)] = code
            for name, value in _variables(code, is_saved):
                if name in fingerprints:  # a factory's functions have the same name
                    namesakes[name] += 1
                    fingerprints[f"{name} (no. {namesakes[name]})"] = fingerprints[name]
                fingerprints[name] = fingerprint(name, value, is_saved, is_limited=False)
                waiting.extend(
                    referenced for referenced in fingerprints[name].code if self._is_own(referenced)
                )
        return fingerprints

    def _modules(self) -> list[types.ModuleType]:
        return [module for name, module in list(sys.modules.items()) if self._is_of_app(name)]

    def _is_own(self, code: object) -> bool:
        name = getattr(code, "__name__" if isinstance(code, types.ModuleType) else "__module__", None)
        return isinstance(name, str) and self._is_of_app(name)


def _variables(code: object, is_saved: Callable[[object], bool]) -> Iterator[tuple[str, object]]:
    """Yield every variable that code can store state in: those of a module, class, closure or cache."""
    if isinstance(code, types.ModuleType):
        for name, value in list(vars(code).items()):
            if not (name.startswith("__") and name.endswith("__")):
                yield f"{code.__name__}.{name}", value
    elif isinstance(code, type):
        where = f"{code.__module__}.{code.__qualname__}"
        for name, value in list(vars(code).items()):
            if isinstance(value, (staticmethod, classmethod)):
                yield f"{where}.{name}", value.__func__
            elif isinstance(value, property):
                yield from (
                    (f"{where}.{name}", accessor)
                    for accessor in (value.fget, value.fset)
                    if accessor is not None
                )
            elif isinstance(value, types.FunctionType) or not (
                name in _INTERNAL_ATTRIBUTES
                or name.startswith("__")
                or isinstance(value, (types.GetSetDescriptorType, types.MemberDescriptorType))
            ):
                yield f"{where}.{name}", value
    elif isinstance(code, types.FunctionType):
        where = f"{code.__module__}.{code.__qualname__}"
        if getattr(code, watch.WATCHED, False):  # a wrapper of Hanse around the app's function
            yield f"{where} itself", watch.unwatched(code)
            return
        if caches.reads_counts(code.__code__):
            raise object_state.Unsafe(f"{where} reads a cache's counts, which a restart would reset")
        if not is_saved(code):
            for name, cell in object_state.cells_of(code).items():
                yield f"{name} of {where}", cell.cell_contents
        yield f"defaults of {where}", (code.__defaults__, code.__kwdefaults__)
        yield f"attributes of {where}", dict(vars(code))
    elif isinstance(code, caches.CACHING):
        where = f"{code.__module__}.{code.__qualname__}"
        if (entries := caches.list_entries(code)) is None:
            raise object_state.Unsafe(f"what {where} has cached cannot be compared")
        # An entry that a round adds counts as a change. A restart would call the function again, which may
        # return something else or draw random numbers.
        yield f"the cache of {where}", entries
        yield f"{where} itself", code.__wrapped__
