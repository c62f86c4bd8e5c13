"""Stores the history of each training's rounds, which aggregators send.

On a cluster it is in ConfigMaps of the training's namespace, which are deleted with the training. On local
processes it is a file. Records are only appended: `round_history.read` decides which of them count. A second
record of the first round means that the training, and with it the history, has started again.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import dataclasses
import time
import zlib
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final, Protocol

from coordinator.operator.kube import round_history as stored
from coordinator.operator.planning import run_identity
from coordinator.operator.storage import cluster_objects
from federation.api import meta
from federation.kube import errors, stores
from federation.models import round_history
from federation.telemetry import logs

_log = logs.get_logger(__name__)

PART_BYTES: Final = 600_000
"""The compressed size at which a part is complete. A ConfigMap can have 1 MiB."""

MAXIMUM_PARTS: Final = 32
"""Further rounds of a training are not stored. Long before, aggregators leave out the details of clusters."""

WHOLE_PARTS: Final = 16
"""Records in further parts are shortened, so that long lists leave room for later rounds."""

_NO_ROOM: Final = "the hub has no room for them; see rounds.jsonl beside the model"

WRITE_SECONDS: Final = 3.0
"""The shortest time between two writes of a training's history."""

BYTES_PER_SECOND: Final = 50_000
"""The last part is written again whenever rounds are added. This limits how much is written on average."""

KEPT_ROUNDS: Final = 1000
"""For how many trainings the newest round is remembered, for metrics."""


@dataclasses.dataclass(frozen=True)
class TrainingIdentity:
    """Identifies a training."""

    namespace: str
    name: str
    uid: str


@dataclasses.dataclass(frozen=True)
class Last:
    """The last stored round, by which an aggregator finds where to continue.

    round: -1 without one. digest: of its line.
    """

    round: int = -1
    digest: bytes = b""


class HistoryStorage(Protocol):
    """Where histories are stored."""

    async def last(self, place: TrainingIdentity) -> Last:
        """Return the last stored round. Raises: KubernetesError, OSError."""
        ...

    async def add(self, place: TrainingIdentity, records: Sequence[round_history.Round]) -> None:
        """Append records. They may be written later. Raises: KubernetesError, OSError."""
        ...

    async def complete(self, place: TrainingIdentity) -> None:
        """Write all records now, because the training has ended. Raises: KubernetesError, OSError."""
        ...


class Histories:
    """The histories of a hub's trainings. Faults of their storage are logged and do not affect trainings."""

    def __init__(self, storage: HistoryStorage) -> None:
        self._storage = storage
        self._newest: dict[tuple[str, str], round_history.Round] = {}

    def newest(self, namespace: str, name: str) -> round_history.Round | None:
        """Return the newest round of a training that this process has received."""
        return self._newest.get((namespace, name))

    async def last(self, place: TrainingIdentity) -> Last | None:
        """Return the last stored round; None if the history cannot be stored now."""
        try:
            return await self._storage.last(place)
        except (errors.KubernetesError, OSError) as error:
            _failed(place, error)
            return None

    async def add(self, place: TrainingIdentity, records: Sequence[round_history.Round]) -> None:
        """Append records in their order."""
        if not records:
            return
        key = place.namespace, place.name
        self._newest.pop(key, None)
        self._newest[key] = records[-1]
        while len(self._newest) > KEPT_ROUNDS:
            del self._newest[next(iter(self._newest))]
        try:
            await self._storage.add(place, records)
        except (errors.KubernetesError, OSError) as error:
            _failed(place, error)

    async def complete(self, place: TrainingIdentity) -> None:
        """The training has ended. Write everything."""
        try:
            await self._storage.complete(place)
        except (errors.KubernetesError, OSError) as error:
            _failed(place, error)


def _failed(place: TrainingIdentity, error: Exception) -> None:
    _log.warning("history of rounds not stored", training=f"{place.namespace}/{place.name}", error=str(error))


def _last_of(lines: bytes) -> Last:
    for line in reversed(lines.decode(errors="replace").split("\n")):
        with contextlib.suppress(ValueError):
            return Last(round_history.from_line(line).round, round_history.digest(line))
    return Last()


def _first_of(lines: bytes) -> int | None:
    with contextlib.suppress(ValueError):
        return round_history.from_line(lines.partition(b"\n")[0].decode(errors="replace")).round
    return None


# -- on local processes -------------------------------------------------------------------------------------


class Files:
    """Histories in files of this machine.

    path_of: returns the file of a training.
    """

    def __init__(self, path_of: Callable[[TrainingIdentity], Path]) -> None:
        self._path_of = path_of
        self._first: dict[TrainingIdentity, int] = {}

    async def last(self, place: TrainingIdentity) -> Last:
        try:
            lines = self._path_of(place).read_bytes()
        except FileNotFoundError:
            return Last()
        if (first := _first_of(lines)) is not None:
            self._first[place] = first
        return _last_of(lines)

    async def add(self, place: TrainingIdentity, records: Sequence[round_history.Round]) -> None:
        path = self._path_of(place)
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        restarts = records[0].round <= self._first.get(place, -1)
        if restarts or place not in self._first:
            self._first[place] = records[0].round
        with path.open("w" if restarts else "a", encoding="utf-8") as file:
            file.write("".join(f"{round_history.to_line(record)}\n" for record in records))

    async def complete(self, place: TrainingIdentity) -> None:
        """Do nothing, because records are written at once."""


# -- on a cluster -------------------------------------------------------------------------------------------


class _Part:
    """JSON lines that are compressed as they come."""

    def __init__(self, lines: bytes = b"") -> None:
        self._stream = zlib.compressobj(6, zlib.DEFLATED, 31)  # 31: the format of gzip
        self._packed = bytearray()
        self.is_empty = True
        self.add(lines)

    def add(self, lines: bytes) -> None:
        self.is_empty = self.is_empty and not lines
        self._packed += self._stream.compress(lines)

    def fits(self, lines: bytes) -> bool:
        """Whether lines can be added. They shrink to less than half."""
        return self.is_empty or len(self._packed) + len(lines) // 2 <= PART_BYTES

    def packed(self) -> bytes:
        """Return the compressed lines up to now."""
        return bytes(self._packed) + self._stream.copy().flush()


@dataclasses.dataclass
class _History:
    """One training's history. waiting: complete parts that are not written yet, by number."""

    first: int | None = None
    last: Last = Last()
    number: int = 0
    part: _Part = dataclasses.field(default_factory=_Part)
    waiting: dict[int, _Part] = dataclasses.field(default_factory=dict)
    is_written: bool = True
    due: float = 0.0
    writing: asyncio.Task[None] | None = None
    lock: asyncio.Lock = dataclasses.field(default_factory=asyncio.Lock)


class ConfigMaps:
    """Histories in ConfigMaps, which `coordinator/operator/kube/round_history.py` reads."""

    def __init__(self, api: stores.Store, clock: Callable[[], float] = time.monotonic) -> None:
        """Use a client, which the caller closes. clock: monotonic seconds."""
        self._api = api
        self._clock = clock
        self._histories: dict[TrainingIdentity, _History] = {}
        self._objects: dict[TrainingIdentity, TrainingIdentity] = {}

    async def _of_object(self, place: TrainingIdentity) -> TrainingIdentity:
        """Return the place with the uid of the training's object, where `place` has that of a later run.

        Parts are named after the object and owned by it, so the history of a run replaces the one before.
        """
        if place not in self._objects:
            self._objects[place] = place
            with contextlib.suppress(errors.NotFound):
                resource = await self._api.get("FederatedTraining", place.name, place.namespace)
                if run_identity.read_run(resource).id == place.uid:
                    self._objects[place] = dataclasses.replace(place, uid=resource["metadata"]["uid"])
        return self._objects[place]

    async def last(self, place: TrainingIdentity) -> Last:
        """Return the last stored round. An earlier hub may have stored it."""
        return (await self._history(await self._of_object(place))).last

    async def add(self, place: TrainingIdentity, records: Sequence[round_history.Round]) -> None:
        """Append records. They are written after a few seconds, together with later ones."""
        place = await self._of_object(place)
        history = await self._history(place)
        async with history.lock:
            if history.first is not None and records[0].round <= history.first:
                await self._remove(place, history)
            history.first = records[0].round if history.first is None else history.first
            for record in records:
                line = round_history.to_line(record)
                history.last = Last(record.round, round_history.digest(line))
                if history.number >= WHOLE_PARTS:
                    line = round_history.to_line(round_history.shortened(record, _NO_ROOM))
                self._append(place, history, f"{line}\n".encode())
        if history.writing is None or history.writing.done():
            history.writing = asyncio.create_task(self._write_later(place, history))

    async def complete(self, place: TrainingIdentity) -> None:
        """Write everything now, and forget the training. If that fails, it is tried again later."""
        place_of_object = await self._of_object(place)
        if (history := self._histories.get(place_of_object)) is not None:
            await self._write(place_of_object, history)
            del self._histories[place_of_object]
        self._objects.pop(place, None)

    async def _history(self, place: TrainingIdentity) -> _History:
        if place not in self._histories:
            history, number = _History(), 0
            while (
                lines := await stored.read_part(self._api, place.namespace, place.uid, number)
            ) is not None:
                if number == 0:
                    history.first = _first_of(lines)
                history.number, history.part, history.last = number, _Part(lines), _last_of(lines)
                number += 1
            self._histories.setdefault(place, history)
        return self._histories[place]

    def _append(self, place: TrainingIdentity, history: _History, line: bytes) -> None:
        if not history.part.fits(line):
            if history.number + 1 == MAXIMUM_PARTS:
                _log.warning("history of rounds is full", training=f"{place.namespace}/{place.name}")
            history.waiting[history.number] = history.part
            history.number, history.part = history.number + 1, _Part()
        if history.number < MAXIMUM_PARTS:
            history.part.add(line)
            history.is_written = False

    async def _write_later(self, place: TrainingIdentity, history: _History) -> None:
        """Write until there is nothing left to write."""
        while history.waiting or not history.is_written:
            await asyncio.sleep(max(history.due - self._clock(), 0.0))
            try:
                await self._write(place, history)
            except errors.KubernetesError as error:
                _failed(place, error)
                history.due = self._clock() + WRITE_SECONDS

    async def _write(self, place: TrainingIdentity, history: _History) -> None:
        async with history.lock:
            for number in sorted(history.waiting):
                await self._apply(place, number, history.waiting[number].packed())
                del history.waiting[number]
            if not history.is_written:
                packed = history.part.packed()
                await self._apply(place, history.number, packed)
                history.is_written = True
                history.due = self._clock() + max(WRITE_SECONDS, len(packed) / BYTES_PER_SECOND)

    async def _apply(self, place: TrainingIdentity, number: int, packed: bytes) -> None:
        await self._api.apply(_config_map(place, number, packed))

    async def _remove(self, place: TrainingIdentity, history: _History) -> None:
        """Delete all parts, because the training has started again."""
        for number in range(history.number, -1, -1):
            with contextlib.suppress(errors.NotFound):
                await self._api.delete("ConfigMap", stored.part_name(place.uid, number), place.namespace)
        history.first, history.last, history.number, history.part = None, Last(), 0, _Part()
        history.waiting.clear()


def _config_map(place: TrainingIdentity, number: int, packed: bytes) -> dict[str, Any]:
    owner = {
        "apiVersion": meta.API_VERSION,
        "kind": "FederatedTraining",
        "name": place.name,
        "uid": place.uid,
    }
    key = stores.Key("ConfigMap", stored.part_name(place.uid, number), place.namespace)
    config_map = cluster_objects.manifest(key, "rounds")
    config_map["metadata"]["ownerReferences"] = [owner]
    return config_map | {"binaryData": {stored.KEY: base64.b64encode(packed).decode()}}
