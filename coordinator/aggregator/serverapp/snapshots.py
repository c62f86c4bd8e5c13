"""Makes snapshots of a training's rounds, which limit the size of its journal and the time to resume.

federation/flower/kept_rounds.py reports when a round of Flower's loop is over, and can skip known rounds.
This module decides whether a snapshot is possible and worth its cost, writes it while the clients train, and
restores it when an app runs again. If snapshots are impossible, an app keeps its whole journal, and the log
has the reason.
"""

from __future__ import annotations

import concurrent.futures
import dataclasses
import os
import pathlib
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from flwr.app import Array

from coordinator.aggregator import progress_collector
from coordinator.aggregator.journal import database, entries, errors, retention, segments
from coordinator.aggregator.serverapp import call_history as history_module
from coordinator.aggregator.serverapp import observer
from federation.flower import kept_rounds, object_state, outside_state
from federation.telemetry import logs
from federation.wire import codec, digests

log = logs.get_logger(__name__)

RULE_VARIABLE = "HANSE_SNAPSHOT_RULE"
"""Fields of retention.Rule with values, such as `rounds=1,replies_bytes=0`, for tests with few rounds."""

IN_ENTRY_BYTES = 16 * 1024
"""Smaller arrays are stored in the entry itself."""


@dataclasses.dataclass
class _Start:
    """A start of a strategy for which snapshots are made."""

    place: history_module.StrategyStart
    arguments: Mapping[str, object]
    origins: object_state.Origins
    outside: outside_state.OutsideState
    sends_again: bool
    round: int
    grown_bytes: int
    snapshot_bytes: int = 0


class Compaction:
    """Implements kept_rounds.Keeper for one training."""

    def __init__(
        self,
        history: history_module.History,
        journal: database.Journal,
        progress: progress_collector.Collector,
        training_observer: observer.TrainingObserver,
        *,
        directory: pathlib.Path,
        is_of_app: Callable[[str], bool],
        rule: retention.Rule | None = None,
        extend_rounds: Callable[[int], int] | None = None,
    ) -> None:
        """Store the dependencies.

        directory: the app's working directory.
        is_of_app: whether the module with this name belongs to the app.
        extend_rounds: returns the total number of rounds after this many were finished; None if the app's own
            number is final.
        """
        self._history, self._journal, self._progress, self._observer = (
            history,
            journal,
            progress,
            training_observer,
        )
        self._directory, self._is_of_app = directory, is_of_app
        self._rule = rule or rule_of(os.environ.get(RULE_VARIABLE, ""))
        self._extend_rounds = extend_rounds
        self._start: _Start | None = None
        self._writer = concurrent.futures.ThreadPoolExecutor(1, thread_name_prefix="snapshot")
        self._writing: concurrent.futures.Future[None] | None = None

    def begins(
        self, roots: Mapping[str, object], num_rounds: int, *, sends_again: bool = False
    ) -> kept_rounds.Past | None:
        self._start = None
        names = ("strategy", "train_config", "evaluate_config", "evaluate_fn", kept_rounds.SHOULD_STOP)
        arguments = {name: roots[name] for name in names if name in roots}
        origins, outside, why = self._inspect(arguments | {"initial_arrays": roots["initial_arrays"]})

        def restore(snapshot: entries.Snapshot, attachment: bytes) -> dict[str, Any]:
            if origins is None:
                raise ValueError(f"nothing can be restored: {why}")
            return self._restored(snapshot, attachment, origins)

        began = self._history.begin_start(num_rounds, restore, may_grow=self._extend_rounds is not None)
        if why:
            log.info("no snapshots of this app", detail=why)
        if began is None or origins is None or (outside is None and began[1] is None):
            return None if self._extend_rounds is None else kept_rounds.Past()
        place, snapshot, past = began
        saved_round = 0 if snapshot is None else snapshot.round
        if outside is not None:  # an older release may have made a snapshot without noticing the cause
            grown_bytes = self._journal.grown_bytes
            self._start = _Start(place, arguments, origins, outside, sends_again, saved_round, grown_bytes)
        if snapshot is None or past is None:
            return kept_rounds.Past()
        self._observer.numbering.restored(saved_round)
        self._progress.restore(self._observer.numbering.round, past["progress"])
        if past["arrays"] is not None:
            self._observer.restored(past["progress"]["model-round"], past["arrays"])
        if "choice" in past:  # snapshots of older releases do not have it
            self._observer.choice.restore(past["choice"])
        log.info("rounds restored", round=saved_round)
        return kept_rounds.Past(saved_round, past)

    def ended(self, server_round: int, roots: Mapping[str, object], under_way: Iterable[str] = ()) -> None:
        """A round is over. Make a snapshot if it is possible and worth its cost."""
        start = self._start
        if start is None or not self._is_due(start, server_round):
            return
        again = tuple(under_way) if start.sends_again else None
        if not self._history.can_snapshot(again):
            return
        if self._writing is not None and not self._writing.done():
            return
        try:
            progress = {"model-round": self._observer.round, **self._progress.export_state()}
            watched = {"progress": progress, "choice": self._observer.choice.state()}
            serialized = object_state.write({**start.arguments, **roots, **watched}, start.origins)
            start.snapshot_bytes = len(serialized.state) + sum(map(len, serialized.blobs))
            if why := start.outside.changed(serialized.has):
                raise object_state.Unsafe(why)
        except Exception as error:  # Unsafe, or any exception of the app's objects
            log.info("no snapshots of this app", detail=str(error))
            self._start = None
            return
        if serialized.reordered:  # the set may have changed by the next snapshot
            log.info("snapshot not written", detail=f"the set {serialized.reordered[0]} would lose its order")
            start.round, start.grown_bytes = server_round, self._journal.grown_bytes
            return
        if not self._is_due(start, server_round):  # this snapshot is larger than the last one
            return
        try:
            snapshot, late_messages = self._history.draft_snapshot(start.place, server_round, again)
        except errors.JournalUnusableError:
            return  # the next write reports it
        start.round, start.grown_bytes = server_round, self._journal.grown_bytes
        self._writing = self._writer.submit(self._write, snapshot, late_messages, serialized)

    def after(self, num_rounds: int) -> int:
        return num_rounds if self._extend_rounds is None else self._extend_rounds(num_rounds)

    def _is_due(self, start: _Start, server_round: int) -> bool:
        grown = self._journal.grown_bytes - start.grown_bytes
        return self._rule.is_due(grown, server_round - start.round, start.snapshot_bytes, server_round)

    def _inspect(
        self, roots: Mapping[str, object]
    ) -> tuple[object_state.Origins | None, outside_state.OutsideState | None, str]:
        """Return the objects at the beginning of a start, or why they cannot be examined."""
        origins = None
        try:
            origins = object_state.Origins(roots, self._is_of_app)
            outside = outside_state.OutsideState(origins, self._directory)
        except Exception as error:  # an app's objects may raise anything, and the training continues
            return origins, None, str(error) or type(error).__name__
        return origins, outside, ""

    def _write(
        self,
        snapshot: entries.Snapshot,
        late_messages: Mapping[str, tuple[str, str]],
        serialized: object_state.Written,
    ) -> None:
        """Write a snapshot in a separate thread, while the clients train."""
        try:
            stored, small = self._stored(serialized)
            entry = snapshot.model_copy(update={"state_bytes": len(serialized.state), "arrays": stored})
            self._journal.compact(entry, serialized.state + small, late_messages)
        except (errors.JournalUnusableError, OSError) as error:
            # Nothing is lost: the entries stay. The next write reports a broken journal.
            log.warning("snapshot not written", detail=str(error))
            return
        log.info("rounds compacted", round=snapshot.round)

    def _stored(self, serialized: object_state.Written) -> tuple[tuple[entries.StoredArray, ...], bytes]:
        small: list[bytes] = []
        offset = len(serialized.state)
        stored: list[entries.StoredArray] = []
        large = [blob for blob in serialized.blobs if len(blob) >= IN_ENTRY_BYTES]
        regions = iter(self._journal.segments.allocate_apart([len(blob) for blob in large]) if large else ())
        for blob in serialized.blobs:
            if len(blob) < IN_ENTRY_BYTES:
                content = bytes(codec.slice_of(blob.data, 0, len(blob)))
                small.append(content)
                number, at, name = 0, offset, digests.digest(content)
                offset += len(content)
            else:
                region = next(regions)
                number, at = region.number, region.offset
                try:
                    name = _copy(blob, region)
                except OSError:  # the region is not needed, and the disk may be full
                    self._journal.segments.drop([number])
                    raise
            stored.append(entries.StoredArray(digest=name.hex(), segment=number, offset=at, length=len(blob)))
        return tuple(stored), b"".join(small)

    def _restored(
        self, snapshot: entries.Snapshot, attachment: bytes, origins: object_state.Origins
    ) -> dict[str, Any]:
        """Restore the app's objects. Raises: ValueError, before anything is changed."""

        def make(number: int, dtype: str, shape: tuple[int, ...], stype: str) -> Array:
            return self._history.contents.open_array(attachment, snapshot.arrays[number], dtype, shape, stype)

        try:
            return object_state.read(attachment[: snapshot.state_bytes], origins, make)
        except object_state.Mismatch as error:
            raise ValueError(f"the strategy is another than before: {error}") from error
        except object_state.Unreadable as error:
            self._history.contents.report_damage(
                f"the snapshot of round {snapshot.round} cannot be read: {error}"
            )


def _copy(blob: object_state.Blob, region: segments.Region) -> bytes:
    """Write a byte range into a region, and return its digest."""
    hasher = digests.start()
    for start in range(0, len(blob), _PIECE_BYTES):
        piece = codec.slice_of(blob.data, start, min(_PIECE_BYTES, len(blob) - start))
        region.write(start, piece)
        if blob.digest is None:
            hasher.update(piece)
    return blob.digest or hasher.digest(digests.DIGEST_BYTES)


_PIECE_BYTES = 4 * 1024 * 1024


def rule_of(text: str) -> retention.Rule:
    """Parse the value of RULE_VARIABLE. Other fields have their defaults."""
    pairs = (pair.partition("=") for pair in text.split(",") if pair)
    return retention.Rule(**{name.strip(): int(value) for name, _, value in pairs})
