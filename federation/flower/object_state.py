"""Saves the state of a strategy as JSON and byte ranges, and restores it in a new process.

After a snapshot the app creates its objects again, and they need the values that they had at the snapshot.
Nothing is pickled: plain values, Flower's records, numpy arrays and random generators are written by value.
Instances and closures that existed at the start are written by their variables. All other objects come from
the new start, so `outside_state` checks that they have not changed. `kind_of` decides which rule applies.
`Origins.extend` adds the rules of `torch_state` and `further_kinds`.

Object identity is preserved: an object that existed at the start is filled in place, so that the app's own
variables see the change, and an object that was referenced twice is one object again. This module does not
store the bytes itself.
"""

from __future__ import annotations

import dataclasses
import json
import random
import sys
import types
import weakref
from collections import OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, MetricRecord, RecordDict

from federation.flower import arrays as flower_arrays
from federation.flower import further_kinds, generators, torch_state
from federation.flower import messages as flower_messages
from federation.wire.encoding import codec, digests, npy

MAXIMUM_OBJECTS = 100_000
"""The most objects of one strategy that are examined. A strategy with more contains a dataset, and examining
it would stop the training.
"""

DATASET_BYTES = 64 * 1024 * 1024
"""A larger numpy array is saved only if it has changed since the start. It is usually a test set."""

_HASHED_VALUES: Final = 256 * 1024
_PLAIN: Final = (type(None), bool, int, float, str)
_RECORDS: Final[Mapping[str, type]] = {
    cls.__name__: cls for cls in (ArrayRecord, ConfigRecord, MetricRecord, RecordDict)
}
_MAPPINGS: Final[Mapping[str, type]] = {"dict": dict, "OrderedDict": OrderedDict, **_RECORDS}
_COLLECTIONS: Final[Mapping[str, type]] = {cls.__name__: cls for cls in (list, tuple, set, frozenset)}
_BY_VALUE: Final = (*_MAPPINGS.values(), *_COLLECTIONS.values(), np.ndarray, bytes)
CODE: Final = (
    type,
    types.FunctionType,
    types.BuiltinFunctionType,
    types.ModuleType,
    types.MethodWrapperType,
    np.ufunc,
)
_KINDS: Final[Mapping[str, type | tuple[type, ...]]] = {
    "scalar": np.generic,
    "Array": Array,
    "generator": generators.KINDS,
    "method": types.MethodType,
    "function": types.FunctionType,
    "code": CODE,
}
_GLOBAL_GENERATORS: Final = (vars(random)["_inst"], vars(np.random.mtrand)["_rand"])
UNORDERED: Final = "_unordered_sets"
"""A class attribute with the names of the sets on whose order its instances never rely."""
_LIBRARY: Final = "federation."
_HEAP_TYPE: Final = 1 << 9  # Py_TPFLAGS_HEAPTYPE: a class that is defined in Python


class Unsafe(Exception):
    """An object cannot be restored exactly. The message is part of a sentence."""


class Mismatch(Exception):
    """The app's new objects have another structure than before. The message is part of a sentence."""


class Unreadable(Exception):
    """`write` has not made this state. The app's objects may be half restored, so the app must end."""


@dataclasses.dataclass(frozen=True, slots=True)
class Blob:
    """A byte range that a state refers to by number. digest: of the bytes, if it is known already."""

    data: codec.Buffer | codec.ByteSource
    digest: bytes | None = None
    is_view: bool = False
    """Whether the app can still change these bytes."""

    def __len__(self) -> int:
        return len(self.data)


def kind_of(value: object) -> str:
    """Return how a value is saved. For a container this is the name of its class."""
    if type(value) in _PLAIN:
        return "plain"
    if type(value) in _BY_VALUE:
        return type(value).__name__
    if has_bound_state(value):
        return "method"
    for kind, classes in _KINDS.items():
        if isinstance(value, classes):
            return kind
    return "object" if _has_state_in_dict(value) else "opaque"


def has_bound_state(value: object) -> bool:
    """Whether this is a built-in method of an object, such as `iter(rates).__next__` or `queue.pop`.

    The global random generators do not count, because each snapshot has them.
    """
    if type(value) not in (types.BuiltinMethodType, types.MethodWrapperType):
        return False
    owner = getattr(value, "__self__", None)
    is_global = any(owner is generator for generator in _GLOBAL_GENERATORS)
    return owner is not None and not is_global and not isinstance(owner, type | types.ModuleType)


def cells_of(function: types.FunctionType) -> dict[str, types.CellType]:
    """Return the variables of a closure that have a value, by name."""
    cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
    return {name: cell for name, cell in cells if cell != types.CellType()}


class Origins:
    """The objects at the start of a strategy. Snapshots contain their paths, so these must not change."""

    def __init__(self, roots: Mapping[str, object], is_of_app: Callable[[str], bool]) -> None:
        """Record everything that can be reached from `roots`.

        is_of_app: whether the module with this name belongs to the app; its functions may be closures.

        Raises: Unsafe.
        """
        self.is_of_app = is_of_app
        self.objects: dict[str, Any] = {}
        """By path. The references keep ids unique."""
        self._paths: dict[int, str] = {}
        self.first_orders: dict[int, list[object]] = {}
        """The items of each set at the start, by its id."""
        self._rules: list[Callable[[object], str | None]] = []
        self.constants: dict[str, object] = {}
        """See `further_kinds.list_constants`. It is empty before `extend`."""
        self.has_torch = False
        """Whether `extend` has found objects for `torch_state`."""
        self._first_digests: dict[int, bytes] = {}
        self._add(roots.items())

    def extend(self, torch_roots: Mapping[str, object]) -> None:
        """Also save the objects of torch, and leave out large arrays that do not change. Raises: Unsafe.

        All paths that exist already stay, because snapshots of older releases have them.
        """
        self.has_torch = self._add_rule(torch_state.find_kind) or bool(torch_roots)
        self._add(torch_roots.items())
        self._add_rule(further_kinds.find_kind)
        classes = {type(value) for value in self.objects.values() if self.find_kind(value) == "object"}
        self.constants = further_kinds.list_constants(classes)
        for value in self.objects.values():
            if self.find_kind(value) == "storage":
                self._first_digests[id(value)] = _hash_array(torch_state.read_storage(value))
            elif _is_like_dataset(value):
                self._first_digests[id(value)] = _hash_array(value)

    def _add_rule(self, find_kind: Callable[[object], str | None]) -> bool:
        """Record the parts of the objects that a rule can open. Return whether there are such objects."""
        self._rules.append(find_kind)
        opened = {path: value for path, value in self.objects.items() if find_kind(value)}
        for path, value in opened.items():
            self._add((path + step, part) for _, step, part in self.parts(value))
        return bool(opened)

    def is_unchanged(self, value: object, content: np.ndarray[Any, Any]) -> bool:
        """Whether a snapshot can leave out this array or storage, because each start makes it again."""
        first_digest = self._first_digests.get(id(value))
        return first_digest is not None and first_digest == _hash_array(content)

    def find_kind(self, value: object) -> str:
        """Return the result of `kind_of`, or after `extend` a kind of `torch_state` or `further_kinds`."""
        kind = kind_of(value)
        if kind == "opaque":
            return next(filter(None, (rule(value) for rule in self._rules)), kind)
        return kind

    def _add(self, roots: Iterable[tuple[str, object]]) -> None:
        # The objects of built-in methods come last. Older snapshots lack them, and have paths that must stay.
        waiting, owners = list(roots), list[tuple[str, object]]()
        while waiting or owners:
            path, value = (waiting or owners).pop()
            if isinstance(value, (*_PLAIN, bytes)) or id(value) in self._paths:
                continue
            if len(self.objects) >= MAXIMUM_OBJECTS:
                raise Unsafe(f"it holds more than {MAXIMUM_OBJECTS} objects")
            self.objects[path], self._paths[id(value)] = value, path
            if isinstance(value, set | frozenset):  # their order differs between processes
                self.first_orders[id(value)] = list(value)
            else:
                parts = ((path + step, part) for _, step, part in self.parts(value))
                (owners if has_bound_state(value) else waiting).extend(parts)

    def parts(self, value: Any) -> list[tuple[Any, str, object]]:
        """Return the parts of a value, each after its key and the step of the path that leads to it."""
        kind = self.find_kind(value)
        if kind == "defaultdict":  # its keys are tensors, which have no names
            return [(key, f"[{index}]", item) for index, (key, item) in enumerate(value.items())]
        if kind in (further_kinds.DEFAULTDICT, further_kinds.DEQUE):
            return further_kinds.list_parts(value)
        if kind in _MAPPINGS or kind in _COLLECTIONS:
            items = value.items() if kind in _MAPPINGS else enumerate(value)
            return [(key, f"[{key!r}]", item) for key, item in items]
        variables = {}
        if kind == "object":
            variables = vars(value)
        elif kind == "tensor":
            variables = torch_state.list_variables(value)
        elif kind == "method":
            variables = {"__self__": value.__self__, "__func__": getattr(value, "__func__", None)}
        elif kind == "function" and self.is_of_app(value.__module__ or ""):
            variables = {name: cell.cell_contents for name, cell in cells_of(value).items()}
        return [(name, f".{name}", variable) for name, variable in variables.items()]

    def path_of(self, value: object) -> str | None:
        """Return the path of an object, if it existed at the start."""
        return self._paths.get(id(value))


def _is_like_dataset(value: object) -> bool:
    """Whether this is a large numpy array, or some columns of a table."""
    if type(value) is not np.ndarray or value.dtype.hasobject:
        return False
    return value.nbytes > DATASET_BYTES or not value.flags.forc


def _hash_array(array: np.ndarray[Any, Any]) -> bytes:
    """Return the digest of an array of any layout, without a copy of the whole."""
    hasher = digests.start()
    hasher.update(f"{array.dtype} {array.shape}".encode())
    flat = array.reshape(-1, order="A") if array.flags.forc else array.flat
    for start in range(0, array.size, _HASHED_VALUES):
        hasher.update(flat[start : start + _HASHED_VALUES].tobytes())
    return hasher.digest(digests.DIGEST_BYTES)


def _has_state_in_dict(value: object) -> bool:
    if not isinstance(getattr(value, "__dict__", None), dict):
        return False
    return all(
        base is object
        or (
            base.__flags__ & _HEAP_TYPE
            and not vars(base).get("__slots__")
            and not {"__reduce__", "__reduce_ex__", "__getstate__", "__setstate__"} & vars(base).keys()
        )
        for base in type(value).__mro__
        if base.__module__ not in ("abc", "typing")
    )


class _Writer:
    def __init__(self, origins: Origins) -> None:
        self._origins = origins
        self._numbers: dict[int, int] = {}
        self._alive: list[object] = []
        self._writeable: list[np.ndarray[Any, Any]] = []
        self._unchanged: list[np.ndarray[Any, Any]] = []
        self._new_arrays: list[tuple[str, np.ndarray[Any, Any]]] = []
        self.has_torch = origins.has_torch
        self.has_further_kinds = False
        self._constant_names = {id(constant): name for name, constant in origins.constants.items()}
        self.blobs: list[Blob] = []
        self.reordered: list[str] = []
        self._unordered: set[int] = set()

    def write(self, value: object, path: str) -> Any:
        if type(value) in _PLAIN:
            return value
        if type(value) is bytes:
            return {"is": "bytes", "blob": self._blob(Blob(value))}
        if isinstance(value, np.generic):
            return {"is": "scalar", "dtype": _dtype(value.dtype, path), "hex": value.tobytes().hex()}
        if id(value) in self._numbers:
            return {"is": "again", "number": self._numbers[id(value)]}
        if len(self._alive) >= MAXIMUM_OBJECTS:
            raise Unsafe(f"it holds more than {MAXIMUM_OBJECTS} objects")
        self._numbers[id(value)] = len(self._alive)
        self._alive.append(value)
        at = self._origins.path_of(value)
        encoded = self._encode(value, path, at)
        return encoded if at is None or isinstance(value, Array) else {**encoded, "at": at}

    def has(self, value: object) -> bool:
        return id(value) in self._numbers

    def _encode(self, value: Any, path: str, at: str | None) -> dict[str, Any]:
        kind, parts = self._origins.find_kind(value), self._origins.parts(value)
        self.has_torch |= kind in ("defaultdict", "tensor", "storage")
        if kind in _MAPPINGS or kind == "defaultdict":
            return {"is": kind, "of": self._pairs(parts, path)}
        if kind in ("set", "frozenset") and not self._keeps_order(value):
            self.reordered.append(path)
        if kind in _COLLECTIONS:
            return {"is": kind, "of": [self.write(item, path + step) for _, step, item in parts]}
        if kind == "Array":
            blob = Blob(flower_arrays.bytes_of(value), flower_messages.digest_of(value))
            described = {"dtype": value.dtype, "shape": list(value.shape), "stype": value.stype}
            return {"is": "Array", **described, "blob": self._blob(blob)}
        if kind in ("ndarray", "storage"):
            return self._encode_numbers(value, kind, path, at)
        if kind == "tensor":
            return {"is": kind, **torch_state.describe_tensor(value), "of": self._pairs(parts, path)}
        if kind == further_kinds.find_kind(value):
            return self._encode_further_kind(value, kind, path)
        if at is None and not (kind == "object" and torch_state.is_stock_optimizer(value)):
            return self._encode_new(value, kind, path)
        if kind == "object":
            self._unordered.update(id(vars(value).get(name)) for name in getattr(type(value), UNORDERED, ()))
            return {"is": kind, "class": _name(value), "of": self._pairs(parts, path)}
        if kind == "function" and parts:
            return {"is": kind, "of": self._pairs(parts, path)}
        if kind == "method":
            return {"is": "same", "of": self.write(value.__self__, f"{path}.__self__")}
        if kind == "generator":
            if not generators.is_supported(value):
                raise Unsafe(f"{path}: {_name(value)} is of no kind whose state can be checked")
            return {"is": kind, "class": _name(value), "of": self.write(generators.state_of(value), path)}
        return {"is": "same"}

    def _encode_further_kind(self, value: Any, kind: str, path: str) -> dict[str, Any]:
        self.has_further_kinds = True
        if kind == further_kinds.TORCH_GENERATOR:
            state = value.get_state().numpy().tobytes()
            return {"is": kind, "device": str(value.device), "blob": self._blob(Blob(state))}
        pairs = self._pairs(self._origins.parts(value), path)
        return {"is": kind, "maxlen": getattr(value, "maxlen", None), "of": pairs}

    def _encode_new(self, value: Any, kind: str, path: str) -> dict[str, Any]:
        """Encode an object that the next start does not create, or raise Unsafe."""
        self.has_further_kinds = True
        names = self._constant_names
        cls: Any = type(value)
        if id(value) in names:
            return {"is": "constant", "constant": names[id(value)]}
        if kind == "object" and id(cls) in names and cls.__new__ is object.__new__:
            return {
                "is": kind,
                "constant": names[id(cls)],
                "of": self._pairs(self._origins.parts(value), path),
            }
        if self._origins.constants and cls in further_kinds.PATHS.values():
            return {"is": "path", "class": cls.__name__, "text": str(value)}
        if kind == "code" and further_kinds.is_parameter_reference(value):
            return {"is": "weakref", "of": self.write(value(), path)}
        raise Unsafe(f"{path} is a {cls.__name__} that was not there when it started")

    def _encode_numbers(self, value: Any, kind: str, path: str, at: str | None) -> dict[str, Any]:
        content = value if kind == "ndarray" else torch_state.read_storage(value)
        if self._origins.is_unchanged(value, content):
            self._unchanged.append(content)
            return {"is": "same"}
        if at is None:
            self._new_arrays.append((path, content))
        encoded = self._ndarray(content, path)
        if kind == "storage":
            return {"is": kind, "device": str(value.device), "blob": encoded["blob"]}
        return encoded

    def check_views(self) -> None:
        """Raise Unsafe for a new view of an array that is left out, because `read` would make it a copy."""
        for path, array in self._new_arrays:
            if any(np.may_share_memory(array, unchanged) for unchanged in self._unchanged):
                raise Unsafe(f"{path} shares its memory with another array")

    def _keeps_order(self, items: set[Any] | frozenset[Any]) -> bool:
        """The order of a set depends on the size of its table, and on the order in which items were added."""
        order = list(items)
        if id(items) in self._unordered or self._origins.first_orders.get(id(items)) == order:
            return True
        restored = type(items)(order)
        return list(restored) == order and sys.getsizeof(restored) == sys.getsizeof(items)

    def _pairs(self, parts: Iterable[tuple[Any, str, object]], path: str) -> list[list[Any]]:
        return [[self.write(key, path), self.write(part, path + step)] for key, step, part in parts]

    def _ndarray(self, value: np.ndarray[Any, Any], path: str) -> dict[str, Any]:
        flags = value.flags
        if not (flags.c_contiguous or flags.f_contiguous):
            raise Unsafe(f"{path} is a part of another array")
        if flags.writeable:
            if any(np.may_share_memory(value, writeable) for writeable in self._writeable):
                raise Unsafe(f"{path} shares its memory with another array")
            self._writeable.append(value)
        order = "C" if flags.c_contiguous else "F"
        flat = value.reshape(-1, order="A") if flags.c_contiguous else value.T.reshape(-1)
        described = {"dtype": _dtype(value.dtype, path), "shape": list(value.shape), "order": order}
        blob = self._blob(Blob(flat.view(np.uint8).data if flat.size else b"", is_view=flags.writeable))
        return {"is": "ndarray", **described, "writeable": bool(flags.writeable), "blob": blob}

    def _blob(self, blob: Blob) -> int:
        self.blobs.append(blob)
        return len(self.blobs) - 1


@dataclasses.dataclass(frozen=True)
class Written:
    """The state of the roots, and the byte ranges that `state` refers to.

    has: whether an object is in it.
    reordered: the paths of the sets that `read` would give another order.
    has_torch: whether it uses the rules of `torch_state`, which need format 4 of the journal.
    has_further_kinds: the same for `further_kinds` and format 5.
    """

    state: bytes
    blobs: Sequence[Blob]
    has: Callable[[object], bool]
    reordered: Sequence[str] = ()
    has_torch: bool = False
    has_further_kinds: bool = False

    def copy_views(self) -> Written:
        """Return the same state with bytes that the app cannot change."""
        blobs = [
            Blob(bytes(codec.slice_of(blob.data, 0, len(blob)))) if blob.is_view else blob
            for blob in self.blobs
        ]
        return dataclasses.replace(self, blobs=blobs)


def write(roots: Mapping[str, object], origins: Origins) -> Written:
    """Return the state of the roots. Later changes to the objects do not affect the result.

    Raises: Unsafe.
    """
    return outline(roots, origins).copy_views()


def outline(roots: Mapping[str, object], origins: Origins) -> Written:
    """Return the state with views of its arrays, so that its size is known without a copy. Raises: Unsafe."""
    writer = _Writer(origins)
    try:
        encoded = {name: writer.write(value, name) for name, value in roots.items()}
        state = json.dumps(encoded).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise Unsafe(str(error)) from error
    writer.check_views()
    return Written(
        state, writer.blobs, writer.has, writer.reordered, writer.has_torch, writer.has_further_kinds
    )


MakeArray = Callable[[int, str, tuple[int, ...], str], Array]


_UNREADABLE: Final = (
    ArithmeticError, AttributeError, EOFError, ImportError, LookupError, RuntimeError, TypeError, ValueError,
)  # fmt: skip
"""The errors that an invalid state can cause."""


def _check_structure(encoded: Any, origins: Origins) -> None:
    """Check that the new start has all objects that will be filled. Raises: Mismatch."""
    if isinstance(encoded, list):
        for item in encoded:
            _check_structure(item, origins)
    elif isinstance(encoded, dict):
        if (path := encoded.get("at")) is not None:
            if path not in origins.objects:
                raise Mismatch(f"there is no {path}")
            original, kind = origins.objects[path], encoded["is"]
            is_of_class = "class" not in encoded or _is_same_class(encoded["class"], _name(original))
            if kind not in ("same", origins.find_kind(original)) or not is_of_class:
                raise Mismatch(f"{path} is a {_name(original)}")
            if kind == "function" and list(cells_of(original)) != [name for name, _ in encoded["of"]]:
                raise Mismatch(f"{path} has other variables")
        if "constant" in encoded and encoded["constant"] not in origins.constants:
            raise Mismatch(f"there is no {encoded['constant']}")
        _check_structure(encoded.get("of"), origins)


def _is_same_class(saved: str, current: str) -> bool:
    """Compare two results of `_name`. A class of Hanse may have been in another module at the snapshot."""
    if saved.startswith(_LIBRARY) and current.startswith(_LIBRARY):
        return saved.rpartition(".")[2] == current.rpartition(".")[2]
    return saved == current


class _Reader:
    def __init__(self, origins: Origins, make: MakeArray) -> None:
        self._origins, self._make = origins, make
        self._restored: list[Any] = []
        """The objects in the order in which `_Writer` numbered them."""

    def read(self, encoded: Any) -> Any:
        if type(encoded) in _PLAIN:
            return encoded
        kind = encoded["is"]
        if kind == "bytes":
            return self._bytes(encoded["blob"])
        if kind == "scalar":
            return np.frombuffer(bytes.fromhex(encoded["hex"]), dtype=_saved_dtype(encoded))[0]
        if kind == "again":
            return self._restored[encoded["number"]]
        # The object exists before it is filled, so that its parts can refer to it.
        target = self._origins.objects[encoded["at"]] if "at" in encoded else self._create(kind, encoded)
        number = len(self._restored)
        self._restored.append(target)
        self._restored[number] = self._fill(target, kind, encoded)
        return self._restored[number]

    def _create(self, kind: str, encoded: dict[str, Any]) -> Any:
        """Return an object that the start lacks, without its parts; None if only `_fill` can make it."""
        constant: Any = self._origins.constants.get(encoded.get("constant", ""))
        match kind:
            case "Array" | "ndarray" | "tensor" | "storage" | "weakref" | further_kinds.TORCH_GENERATOR:
                return None
            case "defaultdict" | further_kinds.DEFAULTDICT:
                return defaultdict(dict)
            case further_kinds.DEQUE:
                return deque(maxlen=encoded["maxlen"])
            case "path":
                return further_kinds.PATHS[encoded["class"]](encoded["text"])
            case "constant":
                return constant
            case "object":
                return (
                    object.__new__(constant) if constant else torch_state.create_optimizer(encoded["class"])
                )
        return (_MAPPINGS.get(kind) or _COLLECTIONS[kind])()

    def _bytes(self, number: int) -> bytes:
        return self._make(number, "", (), flower_messages.BLOB_SERIALIZATION).data

    def _fill(self, target: Any, kind: str, encoded: dict[str, Any]) -> Any:
        """Fill the target in place and return it. If that is impossible, return a new object."""
        parts: Any = encoded.get("of")
        match kind:
            case "Array":
                return self._make(
                    encoded["blob"], encoded["dtype"], tuple(encoded["shape"]), encoded["stype"]
                )
            case "ndarray":
                return self._ndarray(target, encoded)
            case "storage":
                return torch_state.restore_storage(target, self._bytes(encoded["blob"]), encoded["device"])
            case "tensor":
                variables = {name: self.read(variable) for name, variable in parts}
                return torch_state.restore_tensor(target, encoded, variables)
            case "tuple" | "frozenset":
                items = [self.read(item) for item in parts]
                is_equal = kind == "frozenset" and items == list(target)
                if not is_equal and list(map(id, items)) != list(map(id, target)):
                    return type(target)(items)
            case "list":
                target[:] = [self.read(item) for item in parts]
            case "set":
                if (items := [self.read(item) for item in parts]) != list(target):  # else it keeps its table
                    target.clear()
                    target.update(items)
            case "generator":
                generators.set_state(target, self.read(parts))
            case "function":
                for name, variable in parts:
                    cells_of(target)[name].cell_contents = self.read(variable)
            case further_kinds.TORCH_GENERATOR:
                return torch_state.restore_generator(target, self._bytes(encoded["blob"]), encoded["device"])
            case further_kinds.DEQUE:
                target.clear()
                target.extend(self.read(item) for _, item in parts)
            case "weakref":
                return weakref.ref(self.read(parts))
            case "same" | "path" | "constant":
                self.read(parts)  # the object of a method
            case _:
                pairs = [(self.read(key), self.read(item)) for key, item in parts]
                if kind == further_kinds.DEFAULTDICT:
                    _, target.default_factory = pairs.pop(0)
                mapping = vars(target) if kind == "object" else target
                mapping.clear()
                mapping.update(pairs)
        return target

    def _ndarray(self, target: Any, encoded: dict[str, Any]) -> Any:
        flat = np.frombuffer(bytearray(self._bytes(encoded["blob"])), dtype=_saved_dtype(encoded))
        array = flat.reshape(encoded["shape"], order=encoded["order"])
        array.flags.writeable = encoded["writeable"]
        if (
            target is None
            or (target.dtype, target.shape) != (array.dtype, array.shape)
            or not target.flags.writeable
        ):
            return array
        target[...] = array
        return target


def _saved_dtype(encoded: Mapping[str, Any]) -> np.dtype[Any]:
    dtype = npy.dtype_of(encoded["dtype"])
    if dtype is None:
        raise ValueError(f"no array is of type {encoded['dtype']}")
    return dtype


def read(state: bytes, origins: Origins, make: MakeArray) -> dict[str, Any]:
    """Restore all objects, and return the roots.

    make: creates an Array from the number of its byte range, its dtype, shape and serialisation.

    Raises: Mismatch, before anything is changed; Unreadable; disk errors from `make`.
    """
    reader = _Reader(origins, make)
    try:
        encoded = json.loads(state)
        _check_structure(list(encoded.values()), origins)
        return {name: reader.read(item) for name, item in encoded.items()}
    except _UNREADABLE as error:
        raise Unreadable(f"{type(error).__name__}: {error}") from error


def fits(state: bytes, origins: Origins) -> bool:
    """Whether this start has all objects that `read` would fill. Nothing is changed."""
    try:
        _check_structure(list(json.loads(state).values()), origins)
    except (Mismatch, *_UNREADABLE):
        return False
    return True


def _dtype(dtype: np.dtype[Any], path: str) -> str:
    if npy.dtype_of(dtype.str) != dtype:
        raise Unsafe(f"{path} is an array of {dtype}")
    return dtype.str


def _name(value: object) -> str:
    """Return the name of a value's class. A generator of numpy also has that of its bit generator."""
    name, bits = f"{type(value).__module__}.{type(value).__qualname__}", generators.bit_generator_of(value)
    return name if bits is None else f"{name}({_name(bits)})"
