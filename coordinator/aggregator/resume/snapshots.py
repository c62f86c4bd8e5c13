"""Makes snapshots of a training's rounds, which limit the size of its journal and the time to resume.

federation/flower/kept_rounds.py reports when a round of Flower's loop is over, and can skip known rounds.
This module decides whether a snapshot is possible and worth its cost, and what becomes of the replies:

- Normally, a snapshot replaces them.
- If `replay_guess` doubts that a snapshot would be exact, the replies are kept, and the snapshot is a *spare*
  for `fallback`. Names and paths therefore never prevent a snapshot.
- A small state also gets a spare after the first round, so that an early crash is covered too.
- A spare never makes a training wait for space. When the volume runs short at the end of a round, or is full
  in the middle of one, the spare replaces the replies if the doubt allows that, and is deleted otherwise.

An app whose objects cannot be saved keeps its whole journal, and the SizeWarning condition has the reason.
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import pathlib
import threading
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from flwr.app import Array, ArrayRecord

from coordinator.aggregator.journal import database, entries, errors, retention, segments, spares
from coordinator.aggregator.resume import (
    app_files,
    call_history,
    fallback,
    replay_guess,
    restart_notes,
    restoration,
    snapshot_writer,
    start_values,
)
from coordinator.aggregator.sizing import checks, monitor
from federation.flower import arrays as flower_arrays
from federation.flower import kept_rounds, messages, object_state, outside_state
from federation.telemetry import logs
from federation.wire.encoding import digests

log = logs.get_logger(__name__)

RULE_VARIABLE = "HANSE_SNAPSHOT_RULE"
"""Fields of retention.Rule with values, such as `rounds=1,replies_bytes=0`, for tests with few rounds."""

INDEX_RESERVE_BYTES = 1024 * 1024
"""What the index needs to replace replies with a spare, in addition to the spare's attachment."""

OBJECT_REMEDY = "For snapshots, keep that state in the strategy's attributes, as arrays, lists or dicts."


@dataclasses.dataclass(frozen=True)
class Observations:
    """Saves and restores what Hanse itself has observed of the rounds, such as their metrics.

    Attributes:
        export: Returns further roots for a snapshot.
        restore: Gets a snapshot's round and roots, and returns that round's number in the whole training.
    """

    export: Callable[[], Mapping[str, object]]
    restore: Callable[[int, Mapping[str, Any]], int]


@dataclasses.dataclass
class _Start:
    """A start of a strategy for which snapshots are made."""

    place: call_history.StrategyStart
    arguments: Mapping[str, object]
    app: restoration.AppState
    outside: outside_state.OutsideState
    sends_again: bool
    round: int
    grown_bytes: int
    """`round` and `grown_bytes` are those of the last snapshot that was due."""
    needs_early_spare: bool
    snapshot_bytes: int = 0
    new_file_bytes: int = 0
    """Not a part of `snapshot_bytes`. With a new file in each round, no snapshot would ever be due."""
    doubt: replay_guess.Doubt | None = None
    has_yielded: bool = False
    """Whether kept replies were replaced for lack of space. Keeping the later ones would gain nothing."""
    is_blocked: bool = False
    """Whether no further snapshot is made."""


@dataclasses.dataclass(frozen=True)
class _Round:
    """The end of a round. again: the messages that a resume would send again; None for Flower's own loop."""

    number: int
    roots: Mapping[str, object]
    again: tuple[str, ...] | None


class Compaction:
    """Implements kept_rounds.Keeper for one training."""

    def __init__(
        self,
        history: call_history.History,
        journal: database.Journal,
        observations: Observations,
        sizes: monitor.SizeMonitor,
        guess: replay_guess.ReplayGuess,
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
        self._history, self._journal, self._observations = history, journal, observations
        self._sizes, self._guess = sizes, guess
        self._directory, self._is_of_app = directory, is_of_app
        self._rule = rule or rule_of(os.environ.get(RULE_VARIABLE, ""))
        self._extend_rounds = extend_rounds
        self._start: _Start | None = None
        self._writer = snapshot_writer.SnapshotWriter(journal)
        self._using_spares = threading.Lock()
        """A new snapshot may share segments with a spare, which must not be deleted meanwhile."""
        journal.disk_space.on_waiting = lambda: self._writer.run_between(self._release_spares_while_waiting)

    # -- kept_rounds.Keeper ----------------------------------------------------------------------

    def begins(
        self, roots: Mapping[str, object], num_rounds: int, *, sends_again: bool = False
    ) -> kept_rounds.Past | None:
        self._start = None
        first_arrays = roots["initial_arrays"]
        self._sizes.on_start(roots["strategy"], first_arrays)
        names = ("strategy", "train_config", "evaluate_config", "evaluate_fn", kept_rounds.SHOULD_STOP)
        arguments = {name: roots[name] for name in names if name in roots}
        app, outside, why = self._inspect(arguments, first_arrays)

        def restore(snapshot: entries.Snapshot, attachment: bytes) -> dict[str, Any]:
            if app is None:
                raise ValueError(f"nothing can be restored: {why}")
            return restoration.restore(self._history, app, snapshot, attachment)

        began = self._history.begin_start(num_rounds, restore, may_grow=self._extend_rounds is not None)
        if began is None:
            self._set_obstacle("the strategy does not run on the ServerApp's main thread")
        else:
            self._set_obstacle(why, OBJECT_REMEDY)
        if began is None or app is None or (outside is None and began[1] is None):
            return None if self._extend_rounds is None else kept_rounds.Past()
        place, snapshot, past = began
        if self._history.is_replaying:
            self._history.fallback.note_start(
                self._describe_start(place, app, is_restored=snapshot is not None)
            )
        if outside is not None:  # an older release may have made a snapshot without noticing the obstacle
            is_covered = snapshot is not None or self._journal.get_spare(place.start) is not None
            self._start = _Start(
                place=place,
                arguments=arguments,
                app=app,
                outside=outside,
                sends_again=sends_again,
                round=0 if snapshot is None else snapshot.round,
                grown_bytes=self._journal.grown_bytes,
                needs_early_spare=not is_covered
                and _count_model_bytes(first_arrays) < self._rule.early_spare_bytes,
            )
        if snapshot is None or past is None:
            return kept_rounds.Past()
        last_round = self._observations.restore(snapshot.round, past)
        self._history.notes.note_snapshot(last_round, app.files.list_current_names(snapshot.list_files()))
        log.info("rounds restored", round=snapshot.round)
        return kept_rounds.Past(snapshot.round, past)

    def ended(self, server_round: int, roots: Mapping[str, object], under_way: Iterable[str] = ()) -> None:
        """A round is over. Make a snapshot if it is possible and worth its cost."""
        if self._start is not None:
            with self._using_spares:
                self._end_round(self._start, server_round, roots, under_way)

    def _end_round(
        self, start: _Start, server_round: int, roots: Mapping[str, object], under_way: Iterable[str]
    ) -> None:
        with contextlib.suppress(OSError):  # a file has vanished while its directory was listed
            self._history.fallback.check_files(server_round, start.app.files.count_changed_files)
        if self._is_space_short(start, server_round):
            self._writer.wait()
            self._release_spares()
        if start.is_blocked:
            return
        ended = _Round(server_round, roots, tuple(under_way) if start.sends_again else None)
        if self._is_due(start, server_round):
            self._take_due_snapshot(start, ended)
        if start.needs_early_spare and self._history.can_snapshot(ended.again) and not self._writer.is_busy:
            start.needs_early_spare = False
            # An obstacle may be gone when a snapshot is due, and is reported then. An app may raise anything.
            with contextlib.suppress(Exception):
                self._take_early_spare(start, ended)

    def after(self, num_rounds: int) -> int:
        return num_rounds if self._extend_rounds is None else self._extend_rounds(num_rounds)

    def finish(self) -> None:
        """Wait for the last snapshot, whose segments could otherwise outlast the deletion of the others."""
        self._writer.wait()

    def _describe_start(
        self, place: call_history.StrategyStart, app: restoration.AppState, *, is_restored: bool
    ) -> fallback.NewStart:
        def list_draws(spare: entries.Snapshot) -> list[str]:
            if is_restored:  # an earlier snapshot has already replaced what this process had drawn
                return []
            return start_values.list_draws(spare.start_values, app.values, self._history.known_texts.has)

        return fallback.NewStart(
            number=place.start,
            rounds=place.rounds,
            may_grow=self._extend_rounds is not None,
            fits=lambda state: object_state.fits(state, app.origins),
            list_draws=list_draws,
            has_changing_names=self._guess.has_changing_names,
        )

    # -- taking a snapshot -----------------------------------------------------------------------

    def _take_due_snapshot(self, start: _Start, ended: _Round) -> None:
        if not self._history.can_snapshot(ended.again):
            if self._journal.grown_bytes > start.grown_bytes:  # otherwise the rounds were replayed
                self._set_obstacle("the ServerApp also uses the Grid outside its strategy's loop")
            return
        if self._writer.is_busy:
            return
        is_urgent = self._is_space_short(start, ended.number)
        try:
            self._update_doubt(start, ended.number)
            if start.is_blocked or (is_urgent and _must_keep_replies(start)):
                return
            serialized = self._serialize(start, ended)
        except OSError as error:  # a file has vanished while its directory was listed
            self._set_obstacle(str(error))
            return
        except Exception as error:  # Unsafe, or any exception of the app's objects
            self._set_obstacle(str(error), OBJECT_REMEDY)
            start.is_blocked = True
            return
        try:
            self._begin_snapshot(start, ended, serialized)
        except errors.JournalUnusableError:
            return  # the next write reports it
        except (object_state.Unsafe, OSError) as error:  # the cause may be gone by the next snapshot
            self._set_obstacle(str(error))
            start.round, start.grown_bytes = ended.number, self._journal.grown_bytes
        if is_urgent:  # the next replies need the space that this snapshot frees
            self._writer.wait()

    def _update_doubt(self, start: _Start, server_round: int) -> None:
        """A doubt lasts, because its cause may have been a file that is gone again. Raises: OSError."""
        if _must_keep_replies(start):
            return
        if self._rule.keeps is None:
            doubt = self._guess.find_doubt(start.arguments.values(), start.app.files, server_round)
        elif self._rule.keeps:
            doubt = replay_guess.Doubt(f"{RULE_VARIABLE} says so", "", yields_when_short=True)
        else:
            doubt = None
        if doubt is None or (doubt.yields_when_short and start.has_yielded):
            return
        start.doubt = doubt
        # The last process may write nothing there, although a replay has overwritten a file.
        self._history.notes.add(restart_notes.Topic.OUTSIDE, doubt.outside_paths)
        self._set_obstacle(doubt.why, doubt.remedy, yields_when_short=doubt.yields_when_short)
        # A newer spare could not replace the replies, so it would take that way out from this one.
        stored = self._journal.get_spare(start.place.start)
        if stored is not None and stored.spare.yielding_doubt and not doubt.yields_when_short:
            start.is_blocked = True

    def _serialize(self, start: _Start, ended: _Round) -> object_state.Written:
        roots = {**start.arguments, **ended.roots, **self._observations.export(), **start.outside.torch_roots}
        serialized = object_state.outline(roots, start.app.origins)
        if why := start.outside.changed(serialized.has):
            raise object_state.Unsafe(why)
        return serialized

    def _begin_snapshot(self, start: _Start, ended: _Round, serialized: object_state.Written) -> None:
        """Copy the app's files, and have the rest written. Raises: Unsafe, OSError, JournalUnusableError."""
        files = start.app.files
        changes = _find_changes(files, serialized)
        replies_bytes = ended.number * self._measure_round_bytes(start, ended.number)
        if files.count_new_bytes(changes) > max(replies_bytes, segments.SEGMENT_BYTES):
            raise object_state.Unsafe("the ServerApp's files are larger than all replies")
        start.snapshot_bytes, start.new_file_bytes = _count_bytes(serialized), files.count_new_bytes(changes)
        if not self._is_due(start, ended.number):  # this snapshot is larger than the last one
            return
        spare_bytes = start.snapshot_bytes + start.new_file_bytes
        if start.doubt is not None and not self._is_space_short(start, ended.number, spare_bytes):
            self._submit_spare(start, ended, serialized, changes)
        elif not _must_keep_replies(start):
            self._submit_snapshot(start, ended, serialized, changes)
            self._report_sizes(start, ended.number, changes)
        start.round, start.grown_bytes = ended.number, self._journal.grown_bytes
        start.needs_early_spare = False

    def _take_early_spare(self, start: _Start, ended: _Round) -> None:
        serialized = self._serialize(start, ended)
        changes = _find_changes(start.app.files, serialized)
        spare_bytes = _count_bytes(serialized) + start.app.files.count_new_bytes(changes)
        is_cheap = spare_bytes <= self._rule.early_spare_bytes
        if is_cheap and not self._is_space_short(start, ended.number, spare_bytes):
            self._submit_spare(start, ended, serialized, changes)

    def _submit_snapshot(
        self, start: _Start, ended: _Round, serialized: object_state.Written, changes: app_files.Changes
    ) -> None:
        draft, late_messages = self._draft(start, ended, serialized, changes)
        doubt = start.doubt

        def commit(entry: entries.Snapshot, attachment: bytes, shared_segments: frozenset[int]) -> None:
            notes = self._history.notes
            facts = notes.draft_facts(restart_notes.Topic.DISCARDS, doubt.why) if doubt else {}
            self._journal.compact(entry, attachment, late_messages, shared_segments, facts=facts)
            if doubt is not None:
                self._note_discard(doubt.why)
            log.info("rounds compacted", round=entry.round)

        if doubt is not None:
            start.doubt, start.has_yielded = None, True
        self._writer.submit(draft, commit)

    def _submit_spare(
        self, start: _Start, ended: _Round, serialized: object_state.Written, changes: app_files.Changes
    ) -> None:
        draft, late_messages = self._draft(start, ended, serialized, changes)
        doubt = start.doubt
        yielding_doubt = doubt.why if doubt is not None and doubt.yields_when_short else ""

        def commit(entry: entries.Snapshot, attachment: bytes, shared_segments: frozenset[int]) -> None:
            spare = spares.Spare(
                snapshot=entry,
                late_messages=late_messages,
                yielding_doubt=yielding_doubt,
            )
            self._journal.add_spare(spare, attachment, shared_segments)
            if yielding_doubt:
                self._journal.disk_space.reserve(len(attachment) + INDEX_RESERVE_BYTES)
            log.info("spare snapshot written", detail=f"after round {entry.round}")

        self._writer.submit(draft, commit)

    def _draft(
        self, start: _Start, ended: _Round, serialized: object_state.Written, changes: app_files.Changes
    ) -> tuple[snapshot_writer.Draft, dict[str, tuple[str, str]]]:
        snapshot, late_messages = self._history.draft_snapshot(start.place, ended.number, ended.again)
        snapshot = snapshot.model_copy(
            update={
                "directory": start.app.files.save(changes),
                "has_torch": serialized.has_torch,
                "has_further_kinds": serialized.has_further_kinds,
                "start_values": start.app.values.entry,
            }
        )
        draft = snapshot_writer.Draft(snapshot, serialized.copy_views(), start.app.files, changes)
        return draft, late_messages

    # -- space -----------------------------------------------------------------------------------

    def _release_spares_while_waiting(self) -> None:
        """A write waits for space. It is tried again each second, so this may skip a turn."""
        if not self._history.is_replaying and self._using_spares.acquire(blocking=False):
            try:
                self._release_spares()
            finally:
                self._using_spares.release()

    def _release_spares(self) -> None:
        """The volume runs short, so give back all space that is used because of spares."""
        self._journal.disk_space.release_reserve()
        for stored in self._journal.list_spares():
            why = stored.spare.yielding_doubt
            with contextlib.suppress(errors.JournalUnusableError):  # the next write reports it
                facts = self._history.notes.draft_facts(restart_notes.Topic.DISCARDS, why)
                if why and self._journal.use_spare(stored, facts):
                    self._note_discard(why)
                else:
                    if self._start is not None:
                        self._start.app.files.forget_stored()
                    self._journal.drop_spare(stored)
                    log.info("spare snapshot deleted", detail="the journal's volume runs short")

    def _note_discard(self, why: str) -> None:
        log.warning("kept replies discarded", detail=f"the journal's volume runs short; kept because {why}")
        self._history.notes.add(restart_notes.Topic.DISCARDS, [why])

    def _is_due(self, start: _Start, server_round: int) -> bool:
        grown = self._journal.grown_bytes - start.grown_bytes
        is_due = self._rule.is_due(grown, server_round - start.round, start.snapshot_bytes, server_round)
        return is_due or self._is_space_short(start, server_round)

    def _is_space_short(self, start: _Start, server_round: int, spare_bytes: int = 0) -> bool:
        """spare_bytes: the size of a spare that would be written first."""
        return retention.is_space_short(
            free_bytes=self._journal.disk_space.measure_free_bytes() - spare_bytes,
            round_bytes=self._measure_round_bytes(start, server_round),
            # Before the first snapshot, assume that it is as large as all that it replaces.
            snapshot_bytes=start.snapshot_bytes + start.new_file_bytes
            or self._journal.grown_bytes - start.grown_bytes,
            remaining_rounds=start.place.rounds - server_round,
        )

    def _measure_round_bytes(self, start: _Start, server_round: int) -> int:
        return (self._journal.grown_bytes - start.grown_bytes) // max(server_round - start.round, 1)

    def _report_sizes(self, start: _Start, server_round: int, changes: app_files.Changes) -> None:
        earlier_file_bytes = self._sizes.journal_state.file_bytes or changes.total_bytes
        added_file_bytes = max(changes.total_bytes - earlier_file_bytes, 0)
        self._sizes.journal_state = checks.JournalState(
            snapshot_bytes=start.snapshot_bytes,
            file_bytes=changes.total_bytes,
            file_bytes_per_round=added_file_bytes // max(server_round - start.round, 1),
        )

    def _set_obstacle(self, why: str, remedy: str = "", *, yields_when_short: bool = False) -> None:
        """Set why the journal keeps every reply; empty if it does not."""
        if why and why != self._sizes.journal_state.obstacle:
            log.info("the journal keeps every reply", detail=why)
        self._sizes.journal_state = checks.JournalState(
            obstacle=why, remedy=remedy, yields_when_short=yields_when_short
        )

    def _inspect(
        self, arguments: Mapping[str, object], first_arrays: object
    ) -> tuple[restoration.AppState | None, outside_state.OutsideState | None, str]:
        """Return the objects at the beginning of a start, or why they cannot be examined."""
        origins = files = outside = None
        why = ""
        try:
            origins = object_state.Origins({**arguments, "initial_arrays": first_arrays}, self._is_of_app)
            files = app_files.AppFiles(self._directory, self._journal.segments)
            outside = outside_state.OutsideState(origins)
        except Exception as error:  # an app's objects may raise anything, and the training continues
            why = str(error) or type(error).__name__
        try:
            self._guess.note_start(arguments.values())
        except Exception as error:  # the same
            outside, why = None, why or f"its variables cannot be read: {type(error).__name__}"
        if origins is None or files is None:
            return None, None, why
        values = start_values.read(
            origins, self._directory, files.first_directories, _digest_model(first_arrays)
        )
        return restoration.AppState(origins, files, values), outside, why


def _must_keep_replies(start: _Start) -> bool:
    return start.doubt is not None and not start.doubt.yields_when_short


def _find_changes(files: app_files.AppFiles, serialized: object_state.Written) -> app_files.Changes:
    """Return the changed files. Raises: Unsafe if they or the objects could not be restored; OSError."""
    if serialized.reordered:
        raise object_state.Unsafe(f"the set {serialized.reordered[0]} would lose its order")
    return files.find_changes()


def _count_bytes(serialized: object_state.Written) -> int:
    return len(serialized.state) + sum(map(len, serialized.blobs))


def _list_arrays(model: object) -> list[Array]:
    return list(model.values()) if isinstance(model, ArrayRecord) else []


def _digest_model(model: object) -> str:
    """The first message needs the digests of these arrays anyway, and they are cached."""
    return digests.digest(b"".join(map(messages.digest_of, _list_arrays(model)))).hex()


def _count_model_bytes(model: object) -> int:
    return sum(len(flower_arrays.bytes_of(array)) for array in _list_arrays(model))


def rule_of(text: str) -> retention.Rule:
    """Parse the value of RULE_VARIABLE. Other fields have their defaults."""
    pairs = (pair.partition("=") for pair in text.split(",") if pair)
    return retention.Rule(**{name.strip(): int(value) for name, _, value in pairs})
