"""Keeps what a Flower script stores in `self` and in its variables, so that a restarted client has it.

A script has no `context.state`, so after each message Hanse writes the variables that have changed since the
load there, following the rules of `object_state`. A restarted client runs the load again, and then sets those
variables. Variables that never change, such as the data, are not written.

Any variable can contain rows of the dataset, for example after a shuffle. Once the owner has changed the
dataset, no variable is therefore restored, and the client reports that.

Each load may also give a variable a different value, for example from the clock or from unseeded random
numbers. If a rehearsal has found that a variable's arrays differ between loads, it is saved as if it had
changed. If that shows only at a later restart, the variable is reported as lost. A differing value without
arrays may be specific to its pod, such as a temporary path, so it keeps its new value and is only logged.

A *holder* is an object whose attributes count as variables: the client, a module or class of the app, an
instance of such a class, a scikit-learn estimator, a torch module or scheduler, a function of the app, or the
cell of a closure. Variables are named by their path, such as `self.model.training`. The numbers inside a
model or an optimizer count as one more variable, which `library_state` supplies.

Variables are compared after every message instead of being predicted from the source. On one core, this takes
about 25 ms for a 60 MB array, 0.2 s for a million numbers in lists, and 1 s for 50,000 small arrays.
"""

from __future__ import annotations

import contextlib
import io
import sys
import threading
import types
from collections.abc import Callable, Collection, Iterator
from typing import Any, Final

import numpy as np
from flwr.app import Array, ConfigRecord, Context, Message

from edge_agent.client import shutdown
from edge_agent.client.scripts import large_values, library_state
from edge_agent.client.state import module_variables, saved_state
from federation.flower import object_state, outside_state
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason

log = logs.get_logger(__name__)

RECORD: Final = "hanse.dev/script"
_STATE, _REMOVED, _INSIDE = "state", "removed", "<inside>"
_DATA_REVISION: Final = "data-revision"
_OPEN_MODULES: Final = ("sklearn.", "torch.optim.lr_scheduler")  # their objects have only plain attributes


class ScriptState:
    """The variables of a loaded script.

    Create it when the script has called `start_client`, and use it on the thread that runs the app.

    Args:
        is_of_app: Returns whether the module with this name is part of the app.
        data_revision: The revision of the dataset that the script has read during its load.
        compares_large: Whether to check with `large_values` that variables too large to save stay unchanged.
            Otherwise they count as lost.
        unrepeatable: The variables whose arrays differ after each load.
    """

    def __init__(
        self,
        client: object,
        is_of_app: Callable[[str], bool],
        data_revision: int = 0,
        *,
        compares_large: bool = False,
        unrepeatable: Collection[str] = (),
    ) -> None:
        self._is_of_app = is_of_app
        self._data_revision = data_revision
        self._modules = module_variables.Modules(is_of_app, skipped=module_variables.libraries)
        self._holders: dict[str, Any] = {}
        self._holder_ids: set[int] = set()
        self._add_holders("self", client)
        for name in self._modules.names():
            self._add_holder(name, sys.modules[name])
        self._at_start: dict[str, outside_state.Fingerprint | None] = {}
        variables = self._read_variables()
        self._at_start = {name: self._fingerprint(value) for name, value in variables.items()}
        comparable = {name: variables[name] for name, first in self._at_start.items() if first is not None}
        try:
            self._origins = object_state.Origins(comparable, is_of_app)
        except object_state.Unsafe:  # without origins, only plain values, containers and arrays are kept
            self._origins = object_state.Origins({}, is_of_app)
        self._opaque = [
            (value, self._fingerprint(value))
            for value in self._origins.objects.values()
            if object_state.kind_of(value) == "opaque"
        ]
        self._loaded = {name: (value, _copy_items(value)) for name, value in comparable.items()}
        """The value of each variable after the load, and its items if it is a plain container."""
        self._changed: set[str] = set()
        self._lost = self._at_start.keys() - comparable.keys()
        self._large: dict[str, large_values.Digests] = {}
        """The digests of the variables that cannot be saved and have not changed."""
        for name in self._lost if compares_large else ():
            if (digests := large_values.compute_digests(variables[name], self._is_holder)) is not None:
                self._large[name] = digests
        self._lost -= self._large.keys()
        self._small = {
            name: digests
            for name, value in comparable.items()
            if (digests := self._digest_small(name, value))
        }
        self._unrepeatable = set(unrepeatable)
        self.differing: set[str] = set()
        """The variables whose arrays are the same as after the first load, but whose other content is not."""
        self._reordered: set[str] = set()
        self._record: object = None
        """The record that the last message has put into `context.state`, to recognize a different one."""
        self.has_lost_work = False
        self.is_incomplete = False
        """Whether a restart has reset something."""

    def lost(self) -> list[str]:
        """Return the variables that a restart would reset, and those that cannot be compared."""
        names = (name.removeprefix("__main__.").removesuffix(".cell_contents") for name in self._lost)
        reordered = (name.removeprefix("__main__.") for name in self._reordered)
        return sorted({*(name.partition(f".{_INSIDE}")[0] for name in names), *reordered})

    def around(
        self,
        app: shutdown.App,
        report_lost_state: Callable[[bool], None],
        report_unsaved: Callable[[list[str]], None] = lambda _: None,
    ) -> shutdown.App:
        """Wrap the app so that its variables are restored before each message and saved after it.

        Args:
            report_lost_state: Called if a restart has reset a variable, with whether that counts as lost
                work.
            report_unsaved: Called with the variables that the next restart would reset, if there are any.
        """

        def call(message: Message, context: Context) -> object:
            record = context.state.get(RECORD)
            if record is not self._record:  # after a restart, a failed attempt, or a training's new start
                unrecorded = self._changed - (self._restore(record) if record is not None else set())
                self._roll_back(unrecorded)
                if record is None and self._changed:
                    self._report(sorted(self._changed))
            self._compare_with_earlier_start(context)
            if self.is_incomplete:  # each time, because a restarted aggregator has forgotten it
                report_lost_state(self.has_lost_work)
            try:
                return app(message, context)
            finally:
                self._save(context)
                self._record = context.state.get(RECORD)
                if self._lost or self._reordered:
                    report_unsaved(self.lost())

        return call

    def list_array_digests(self, *, of_large: bool) -> dict[str, str]:
        """Return the digest of the arrays after this load, for each large or for each small variable."""
        variables = self._large if of_large else self._small
        return {name: digests.arrays.hex() for name, digests in variables.items()}

    def _digest_small(self, name: str, value: object) -> large_values.Digests | None:
        if _INSIDE in name and type(value) is bytes:  # the tensors of a model or an optimizer
            value = np.frombuffer(value, np.uint8)
        return large_values.compute_digests(value, self._is_holder, across_processes=True)

    def _compare_with_earlier_start(self, context: Context) -> None:
        """Report the variables that differ between this load and the first one, and were not restored."""
        earlier: Any = context.state.pop(saved_state.SCRIPT_DIGESTS, {})
        first = dict(earlier) if earlier.get(_DATA_REVISION) == self._data_revision else {}
        for name, at_start in list(self._large.items()):
            if first.setdefault(name, at_start.arrays) != at_start.arrays:
                self._report([name.removeprefix("__main__.")])
                self._lost.add(name)
                del self._large[name]
        for name, at_start in self._small.items():
            has_same_arrays = first.setdefault(name, at_start.arrays) == at_start.arrays
            has_same_rest = first.setdefault(f"{name} without arrays", at_start.rest) == at_start.rest
            if name in self._changed or name in self._lost:
                continue
            if not has_same_arrays:
                self._report([name.removeprefix("__main__.").partition(f".{_INSIDE}")[0]])
                self._unrepeatable.add(name)
            elif not has_same_rest:
                self.differing.add(name.removeprefix("__main__."))
        context.state[saved_state.SCRIPT_DIGESTS] = ConfigRecord(
            first | {_DATA_REVISION: self._data_revision}
        )

    def _add_holders(self, name: str, value: Any) -> None:
        kind = type(value)  # `isinstance` would ask a lazy proxy for its class
        if kind is types.MethodType:
            self._add_holders(name, value.__self__)
        elif kind is types.FunctionType:
            if self._is_of_app(str(value.__module__)):
                self._add_holder(name, value)
                for variable, cell in object_state.cells_of(value).items():
                    self._add_holder(f"{name}.{variable}", cell)
        elif issubclass(kind, type):
            if self._is_of_app(value.__module__):
                self._add_holder(name, value)
        elif id(value) not in self._holder_ids and (numbers := library_state.find_numbers(value)):
            self._holders[f"{name}.{_INSIDE}"] = numbers
            self._holder_ids.update(map(id, numbers.tensors))
            if library_state.is_instance(value, "torch.nn", "Module"):  # each layer has its own `training`
                for path, layer in reversed(list(value.named_modules())):
                    self._add_holder(f"{name}.{path}".rstrip("."), layer)
            self._holder_ids.add(id(value))
        elif self._is_of_app(kind.__module__) or kind.__module__.startswith(_OPEN_MODULES) or name == "self":
            if hasattr(value, "__dict__") and not issubclass(kind, dict | list | set):
                self._add_holder(name, value)
            self._add_holders(f"type({name})", kind)

    def _add_holder(self, name: str, holder: object) -> None:
        if id(holder) not in self._holder_ids:
            self._holder_ids.add(id(holder))
            self._holders[name] = holder
            for attribute, value in _attributes(holder):
                self._add_holders(f"{name}.{attribute}", value)

    def _read_variables(self) -> dict[str, Any]:
        """Return the current value of each variable by its path.

        A closed file, as `with open(...) as file` leaves behind, is not state. It is omitted unless the
        variable had a different value after the load.
        """
        return {
            f"{name}.{attribute}": value
            for name, holder in self._holders.items()
            for attribute, value in _attributes(holder)
            if not _is_closed_file(value) or f"{name}.{attribute}" in self._at_start
        }

    def _is_holder(self, value: object) -> bool:
        return id(value) in self._holder_ids

    def _fingerprint(self, value: object) -> outside_state.Fingerprint | None:
        """Return None for a value that is too large, or that pickle cannot read."""
        with contextlib.suppress(object_state.Unsafe):
            return outside_state.fingerprint("", value, self._is_holder)
        return None

    def _save(self, context: Context) -> None:
        variables = self._read_variables()
        for name, digest in list(self._large.items()):
            if large_values.compute_digests(variables.get(name), self._is_holder) != digest:
                del self._large[name]
                self._lost.add(name)
        classified = self._changed | self._lost | self._large.keys()
        for name in (variables.keys() | self._at_start.keys()) - classified:
            now = self._fingerprint(variables[name]) if name in variables else None
            if now is None or now != self._at_start.get(name) or name in self._unrepeatable:
                self._changed.add(name)
        changed = {name: variables[name] for name in sorted(self._changed & variables.keys())}
        snapshot = self._write(changed)
        if snapshot is None:
            self._lost |= {name for name, value in changed.items() if self._write({name: value}) is None}
            snapshot = self._write({name: value for name, value in changed.items() if name not in self._lost})
        if snapshot is None:  # each can be saved alone, but two of them share memory
            self._lost |= changed.keys()
        self._changed -= self._lost
        self._reordered = {f"{path} (its order)" for path in snapshot.reordered} if snapshot else set()
        context.state.pop(RECORD, None)
        if snapshot is not None and self._changed:
            blobs = {str(number): _read_bytes(blob) for number, blob in enumerate(snapshot.blobs)}
            removed = sorted(self._changed - variables.keys())
            context.state[RECORD] = ConfigRecord(
                {_STATE: snapshot.state, _REMOVED: removed, _DATA_REVISION: self._data_revision, **blobs}
            )

    def _write(self, variables: dict[str, Any]) -> object_state.Written | None:
        """Serialize these variables. Return None unless a restart would restore exactly these values."""
        try:
            snapshot = object_state.write(variables, self._origins)
        except object_state.Unsafe:
            return None
        for value, at_start in self._opaque:
            if snapshot.has(value) and (at_start is None or self._fingerprint(value) != at_start):
                return None
        return snapshot

    def _roll_back(self, names: set[str]) -> None:
        """Give these variables their values of the load, unless they were changed inside another object."""
        for name in sorted(names):
            holder_name, _, attribute = name.rpartition(".")
            with contextlib.suppress(Exception):  # the app's setters may raise anything
                if name not in self._at_start:
                    delattr(self._holders[holder_name], attribute)
                    self._changed.remove(name)
                    continue
                value, items = self._loaded[name]
                _put_items(value, items)
                if self._fingerprint(value) == self._at_start[name]:
                    setattr(self._holders[holder_name], attribute, value)
                    self._changed.remove(name)

    def _restore(self, record: Any) -> set[str]:
        """Set the variables that a record has, and return their names."""

        def make_array(number: int, dtype: str, shape: tuple[int, ...], serialization: str) -> Array:
            return Array(dtype, shape, serialization, record[str(number)])

        if record.get(_DATA_REVISION, 0) != self._data_revision:
            self._report(["the script's variables, because the data have changed"], is_lost_work=False)
            return set()
        try:
            variables = object_state.read(record[_STATE], self._origins, make_array)
        except (object_state.Mismatch, object_state.Unreadable):
            self._report(["the script's variables"])
            return set()
        for name in (*variables, *record[_REMOVED]):
            holder_name, _, attribute = name.rpartition(".")
            try:
                if name in variables:
                    setattr(self._holders[holder_name], attribute, variables[name])
                elif name in self._at_start:
                    delattr(self._holders[holder_name], attribute)
            except Exception:  # this load may have created different objects, whose setters raise anything
                self._report([name])
            else:
                self._changed.add(name)
        return {*variables, *record[_REMOVED]}

    def _report(self, names: list[str], *, is_lost_work: bool = True) -> None:
        self.is_incomplete = True
        self.has_lost_work |= is_lost_work
        log.warning("not restored after the restart", reason=LogReason.NOT_RESTORED, name=", ".join(names))


def _attributes(holder: Any) -> Iterator[tuple[str, Any]]:
    if type(holder) is types.CellType:
        with contextlib.suppress(ValueError):  # the variable has no value now
            yield "cell_contents", holder.cell_contents
        return
    if type(holder) in (library_state.TorchNumbers, library_state.KerasNumbers):
        try:
            yield "numbers", holder.numbers
        except Exception:  # a library may raise anything
            # A lock can never be saved, so yielding one marks the variable as lost.
            yield "numbers", threading.Lock()
        return
    for name, value in list(vars(holder).items()):
        is_pythons = name.startswith("__") or name in ("_abc_impl", "_flat_weight_refs")  # of torch's RNNs
        if type(value) in (staticmethod, classmethod):
            yield name, value.__func__
        elif (not is_pythons or type(value) is types.FunctionType) and type(value) not in _WITHOUT_STATE:
            yield name, value


_WITHOUT_STATE: Final = (types.ModuleType, property, types.MemberDescriptorType)


def _copy_items(value: Any) -> Any:
    return value.copy() if type(value) in (list, dict, set) else None


def _put_items(value: Any, items: Any) -> None:
    """Refill a container in place, because other variables may refer to it."""
    if items is not None:
        value.clear()
        (value.extend if type(value) is list else value.update)(items)


def _is_closed_file(value: Any) -> bool:
    with contextlib.suppress(ValueError):  # a wrapper whose buffer was detached
        return issubclass(type(value), io.IOBase) and bool(value.closed)
    return False


def _read_bytes(blob: object_state.Blob) -> bytes:
    data = blob.data
    return bytes(data) if isinstance(data, bytes | bytearray | memoryview) else data.read(0, len(data))
