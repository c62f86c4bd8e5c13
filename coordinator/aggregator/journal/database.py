"""Writes the journal's entries to SQLite in order, and makes them durable when it matters.

SQLite in WAL mode finds the incomplete end of a file after a crash. Each entry also has a checksum.

Bytes are flushed to the disk (fsync):

- before a batch of messages is sent, because clients act on the decisions behind it;
- before a client learns that its reply is stored, because it then deletes the reply;
- for the names of new directories and segments, because bytes without a name are lost. SQLite flushes its own
  files.

Everything else is written without waiting. A killed process loses nothing that it wrote, flushed or not.

When the disk is full, new entries stay in memory and are not reported as durable (`wait_for_space`). When the
disk fails, the process ends (`set_failure_handler`), because a failed flush leaves unknown pages. The
next process reads what is on the disk and resumes from there.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import sqlite3
import threading
import types
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TypeVar

from coordinator.aggregator.journal import (
    backups,
    disk_faults,
    disk_space,
    entries,
    errors,
    lock,
    partial_replies,
    recovery,
    reopening,
    retention,
    schema,
    segments,
    smb_shares,
    spares,
    write_buffer,
)
from federation.system import durable, failpoints, operating_system
from federation.telemetry import logs
from federation.wire.streams import outbox

log = logs.get_logger(__name__)

FLUSH_DELAY_SECONDS = 0.1
"""How long a client may wait for the confirmation of its reply. Meanwhile it only keeps the bytes. The batch
usually closes earlier, and an earlier sync would slow down replies that are still being written to the same
file.
"""

_NO_FACTS: Mapping[str, str] = types.MappingProxyType({})


class Journal:
    """The open journal of one training. Thread-safe."""

    def __init__(self, directory: Path, facts: dict[str, str]) -> None:
        """Open or create the journal in `directory`.

        facts: what the journal belongs to, such as the training's uid. A journal with other facts is not
            used.

        Raises: JournalObsoleteError if it belongs to something else;
            JournalOfAnotherAppError if only the app differs, and there are entries to resume from;
            JournalEndedError if its training has ended;
            JournalDamagedError; lock.LockHeldError if another process writes it; DiskFullError;
            JournalUnusableError if it has a newer format, or the disk cannot be read or written; OSError.
        """
        durable.make_directory(directory, mode=0o700)
        self._directory = directory
        self.disk_space = disk_space.DiskSpace(directory)
        self._faults = disk_faults.DiskFaults()
        self._buffer = write_buffer.WriteBuffer()
        self._file_lock = threading.Lock()  # acquire it before the buffer's lock
        self._wake = threading.Event()
        self._flush_now = threading.Event()
        self._closed = False
        with contextlib.ExitStack() as resources:
            descriptor = lock.hold(directory)
            resources.callback(os.close, descriptor)
            self.segments = segments.Segments(directory / schema.ARRAYS)
            try:
                contents = recovery.checked_contents(directory, facts)
                self._tenure = lock.Tenure(descriptor)
                self._connection = resources.enter_context(_connect(directory))
                _prepare(self._connection, facts)
                self._spares = {
                    stored.spare.snapshot.start: stored
                    for stored in spares.read_all(directory, contents.facts)
                    if self._covers_same_entries(stored)
                }
                # Reading an attachment, for example on the event loop, does not wait for writers.
                self._reader, self._reader_lock = (
                    resources.enter_context(_connect(directory)),
                    threading.Lock(),
                )
            except sqlite3.Error as error:
                kind = errors.DiskFullError if self.disk_space.is_full(error) else errors.JournalUnusableError
                cause = smb_shares.explain(directory) if kind is errors.JournalUnusableError else ""
                raise kind(f"{directory / schema.INDEX}: {error}{cause}") from error
            self._committed = os.open(
                directory / schema.COMMITTED, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o644
            )
            resources.callback(os.close, self._committed)
            self._resources = resources.pop_all()
        self.segments.on_read_error = self._faults.report_failed_read
        self.facts = contents.facts
        """The facts of earlier processes."""
        self.recovered = [(line.entry, line.number) for line in contents.lines if line.entry is not None]
        """The entries of earlier processes with their numbers, in order. See `read_attachment`."""
        self.partial_replies = partial_replies.PartialReplies(
            directory / schema.UNFINISHED,
            lambda record: partial_replies.can_resume(record, (entry for entry, _ in self.recovered)),
        )
        self.grown_bytes = 0
        """The total size of the replies that this process has appended."""
        self._number = self.recovered[-1][1] if self.recovered else 0
        self._delete_unused_segments(_collect_segments(entry for entry, _ in self.recovered))
        self._thread = threading.Thread(target=self._run, name="journal", daemon=True)
        self._thread.start()

    def read_attachment(self, number: int) -> bytes:
        """Return the attachment of an entry in `recovered` that no snapshot has replaced since.

        It is not cached, because the attachments of all replies may not fit into memory.

        Raises: JournalUnusableError.
        """
        try:
            with self._reader_lock:
                rows = self._reader.execute("select attachment from entries where number = ?", (number,))
                return bytes(rows.fetchone()[0])
        except sqlite3.Error as error:
            self._faults.report_failed_read(error)
            raise errors.JournalUnusableError(f"the journal cannot be read: {error}") from error

    def set_failure_handler(self, call: Callable[[str], object]) -> None:
        """Set the callback for disk errors. It gets part of a sentence on any thread until `stop_retrying` is
        called.

        It must end the process like a kill, because nothing may depend on data that is not on the disk.
        """
        self._faults.on_failure = call

    def fail(self, why: str) -> None:
        """Report that the disk failed while arrays were read or written. why: part of a sentence."""
        self._faults.report(why)

    def wait_for_space(self, listener: Callable[[str], object]) -> None:
        """From now on, writers wait while the disk is full, until `stop_retrying` is called.

        listener: called with a sentence when the disk is full, and with an empty string when there is space
            again. It is called on any thread, with locks held.
        """
        self._faults.waits_for_space = True
        self.disk_space.listen(listener)

    def stop_retrying(self) -> None:
        """The training has ended, so full or failing disks no longer matter."""
        self._faults.end_training()

    def append(self, entry: entries.Any, attachment: bytes = b"") -> None:
        """Add an entry. It is written at the next flush at the latest."""
        with self._buffer.lock:
            self._buffer.add_entry(entry, attachment)
            self.grown_bytes += entries.reply_bytes(entry, attachment)
            for array in entries.stored_in(entry):
                self.segments.mark_referenced(array.segment, array.offset)

    def append_fact(self, name: str, value: str) -> None:
        """Set a fact without waiting for the disk. It is written together with the appended entries."""
        self._buffer.add_fact(name, value)

    def call_when_durable(self, call: Callable[[], object]) -> None:
        """Call `call` when everything appended until now is durable; never, if the disk fails.

        It is called at once if that is already so, otherwise soon, on the journal's thread or on that of a
        commit.
        """
        with self._buffer.lock:
            if self._closed:
                return
            is_deferred = self._buffer.defer(call)
        if is_deferred:
            self._wake.set()
        else:
            call()

    def start_flush(self) -> None:
        """Start to flush the appended entries, because a caller will soon wait for them."""
        self._flush_now.set()
        self._wake.set()

    def commit(self) -> None:
        """Wait until everything that was appended is durable.

        Raises: JournalUnusableError, also if an earlier write has failed.
        """
        self._run_after_flush(lambda: None)

    def read_position(self) -> int:
        """Return the number of the last entry, after everything that was appended is durable.

        Raises: JournalUnusableError.
        """
        return self._run_after_flush(lambda: self._number)

    def get_number(self, position: int) -> int:
        """Return the number of the entry at this position in `recovered`, from 0; 0 if there is none."""
        return self.recovered[position][1] if position >= 0 else 0

    def compact(
        self,
        snapshot: entries.Snapshot,
        attachment: bytes,
        late_messages: Mapping[str, tuple[str, str]],
        shared_segments: frozenset[int] = frozenset(),
        *,
        facts: Mapping[str, str] = _NO_FACTS,
    ) -> None:
        """Replace entries by a snapshot atomically. The spare of the same start is deleted.

        late_messages: messages whose late replies are still usable or may still arrive, with the type and
            group of the original message.
        shared_segments: those that an earlier snapshot uses too. They stay after an error.
        facts: are written in the same transaction.

        Raises: DiskFullError, with nothing changed; OSError if the snapshot's arrays cannot be synced. Then
        its segments are deleted, so that they take no space from entries. JournalUnusableError.
        """
        with self._adding_segments(_collect_segments([snapshot]) - shared_segments):
            self._put(snapshot, attachment, late_messages, facts)

    @contextlib.contextmanager
    def _adding_segments(self, numbers: frozenset[int]) -> Iterator[None]:
        """Sync a snapshot's new segments before the index refers to them, and delete them if it will not."""
        try:
            failpoints.reach("aggregator.snapshot-sync")
            self.segments.sync(numbers)  # other writers need not wait for this
        except OSError:
            self.segments.drop(numbers)
            raise
        try:
            yield
        except errors.DiskFullError:  # after other errors the snapshot may be valid
            self.segments.drop(numbers)
            raise

    def _put(
        self,
        snapshot: entries.Snapshot,
        attachment: bytes,
        late_messages: Mapping[str, tuple[str, str]],
        facts: Mapping[str, str],
    ) -> bool:
        """Return whether the snapshot has replaced any entries."""
        with self._file_lock:
            if not self._is_writable():
                return False
            with self._translate_errors():
                stored = dict(self._iterate_entries())
                rows = [(number, entry) for number, entry in stored.items() if number <= snapshot.until]
                replaced = retention.replaced_numbers(rows, snapshot, late_messages)
                if not replaced:
                    return False
                counted = {
                    "calls": retention.calls(rows, replaced),
                    "late": retention.late(rows, late_messages),
                }
                number, line = max(replaced), entries.write(snapshot.model_copy(update=counted))
                self._connection.execute("begin immediate")
                self._connection.executemany(
                    "delete from entries where number = ?", [(number,) for number in replaced]
                )
                self._connection.execute(
                    "insert into entries (number, line, attachment, checksum) values (?, ?, ?, ?)",
                    (number, line, attachment, entries.checksum(line, attachment)),
                )
                self._connection.execute(
                    "update facts set value = max(value, ?) where name = 'format'",
                    (str(snapshot.needed_format),),
                )
                spare_fact = spares.name_fact(snapshot.start)
                self._connection.execute("delete from facts where name = ?", (spare_fact,))
                self._connection.executemany("insert or replace into facts values (?, ?)", facts.items())
                failpoints.reach("aggregator.snapshot-written")
                self._connection.execute("commit")
            failpoints.reach("aggregator.snapshot-counts")
            self._spares.pop(snapshot.start, None)
            remaining = [snapshot, *(stored[number] for number in stored.keys() - replaced)]
            self._delete_unused_segments(_collect_segments(remaining))
            return True

    # -- spares ----------------------------------------------------------------------------------

    def get_spare(self, start: int) -> spares.StoredSpare | None:
        """Return the spare snapshot of a strategy's start, if it has one."""
        return self._spares.get(start)

    def list_spares(self) -> list[spares.StoredSpare]:
        return list(self._spares.values())

    def add_spare(self, spare: spares.Spare, attachment: bytes, shared_segments: frozenset[int]) -> None:
        """Store a snapshot that replaces only the last spare of its start. Raises: as `compact`."""
        own_segments = _collect_segments([spare.snapshot]) - shared_segments
        with self._file_lock:
            if not self._is_writable():
                return
            with self._translate_errors():
                entries_digest = spares.digest_entries(self._connection, spare.snapshot)
        try:
            stored = spares.write(self.segments, spare, attachment, entries_digest)
        except OSError:
            self.segments.drop(own_segments)
            raise
        with self._adding_segments(own_segments | {stored.description.segment}), self._file_lock:
            if not self._is_writable():
                return
            with self._translate_errors():
                self._connection.execute("insert or replace into facts values (?, ?)", stored.fact)
            failpoints.reach("aggregator.spare-counts")
            has_replaced = spare.snapshot.start in self._spares
            self._spares[spare.snapshot.start] = stored
            if has_replaced:
                self._delete_segments_of_old_spares()

    def is_spare_usable(self, stored: spares.StoredSpare) -> bool:
        """Whether a spare is intact, and still covers the entries that it was made for."""
        with self._file_lock:
            try:
                is_current = self._is_writable() and self._covers_same_entries(stored)
            except sqlite3.Error:
                return False
        return is_current and spares.is_intact(self._directory, stored)

    def use_spare(self, stored: spares.StoredSpare, facts: Mapping[str, str]) -> bool:
        """Make a spare an ordinary snapshot, and return whether that was possible.

        `recovered` does not change, so a process that is still replaying must end afterwards.

        Raises: DiskFullError, with nothing changed; JournalUnusableError.
        """
        attachment = self.read_spare(stored)
        if attachment is None or not self.is_spare_usable(stored):
            return False
        return self._put(stored.spare.snapshot, attachment, stored.spare.late_messages, facts)

    def read_spare(self, stored: spares.StoredSpare) -> bytes | None:
        """Return the attachment of a spare's snapshot, unchecked; None if it cannot be read."""
        try:
            return spares.read_bytes(self._directory, stored.attachment)
        except OSError:
            return None

    def drop_spare(self, stored: spares.StoredSpare) -> None:
        """Delete a spare's segments. Its fact stays, so this works on a full disk. Raises: as `commit`."""
        with self._file_lock:
            self._spares.pop(stored.spare.snapshot.start, None)
            if self._is_writable():
                self._delete_segments_of_old_spares()

    def _delete_segments_of_old_spares(self) -> None:
        with self._translate_errors():
            # A journal with spares has the entries of all rounds, so they must not all be in memory at once.
            used_segments = _collect_segments(entry for _, entry in self._iterate_entries())
        self._delete_unused_segments(used_segments)

    def _covers_same_entries(self, stored: spares.StoredSpare) -> bool:
        return spares.digest_entries(self._connection, stored.spare.snapshot) == stored.entries_digest

    # -- other changes ---------------------------------------------------------------------------

    def _is_writable(self) -> bool:
        return not self._closed and self._faults.failed_write is None

    def _iterate_entries(self) -> Iterator[tuple[int, entries.Any]]:
        lines = self._connection.execute("select number, line from entries order by number")
        return ((number, entries.read(line)) for number, line in lines)

    def _delete_unused_segments(self, of_entries: frozenset[int]) -> None:
        of_spares = {place.segment for spare in self._spares.values() for place in spare.places}
        used = of_entries | of_spares
        with self._buffer.lock:
            unwritten = _collect_segments(self._buffer.list_entries())
            self.segments.keep_only(used | unwritten | self.partial_replies.segments())

    def ensure_fact(self, name: str, make: Callable[[], str]) -> str:
        """Return a fact, or create and write it if it is missing. Raises: JournalUnusableError."""
        return self._write_fact("insert or ignore into facts values (?, ?)", name, make())

    def replace_fact(self, name: str, value: str) -> str:
        """Write a new value of a fact, and return it. Raises: JournalUnusableError."""
        return self._write_fact("insert or replace into facts values (?, ?)", name, value)

    def _write_fact(self, statement: str, name: str, value: str) -> str:
        def work() -> str:
            with self._translate_errors():
                self._connection.execute(statement, (name, value))
                row = self._connection.execute("select value from facts where name = ?", (name,)).fetchone()
            failpoints.reach("aggregator.fact-written")
            return str(row[0])

        return self._write(work)

    def back_up(self, current_round: int) -> None:
        """Copy the journal before `cut` removes finished rounds. Raises: JournalUnusableError."""

        def work() -> None:
            with self._translate_errors():
                backups.create(self._directory, self._connection, current_round)

        self._run_after_flush(work)

    def cut(self, entries_kept: int) -> None:
        """Keep only the first `entries_kept` entries in `recovered`. Raises: JournalUnusableError."""

        def work() -> None:
            last = self.get_number(entries_kept - 1)
            with self._translate_errors():
                os.ftruncate(self._committed, 0)
                operating_system.sync(self._committed)
                self._connection.execute("delete from entries where number > ?", (last,))
            del self.recovered[entries_kept:]
            self._number = last
            failpoints.reach("aggregator.journal-cut")

        self._run_after_flush(work)

    def reopen(self, retry: int) -> None:
        """Open the failed phase again, once for each value of `spec.retry`. Call it before the replay.

        Raises: JournalUnusableError.
        """
        if retry == 0 or str(retry) == self.facts.get(schema.RETRY):
            return
        facts = {
            schema.RETRY: str(retry),
            schema.UNSENT: "",
            schema.RETRIED_ATTEMPT: self.facts.get(schema.ATTEMPT, ""),
        }
        changes: reopening.Changes = {}
        if self.recovered:  # the new prefix also tells the next process that numbers may have gaps
            prefix = facts[schema.PREFIX] = outbox.another_prefix(
                self.facts[schema.PREFIX], secrets.token_hex(4)
            )
            changes = reopening.plan_changes(self.recovered, prefix, self.facts)
            facts[schema.DISCARDED_IDS] = " ".join(reopening.list_discarded_ids(self.recovered, changes))
            if reopening.repeats_work(self.recovered, changes, self.facts):
                facts[schema.REPEATED_WORK] = "yes"

        def work() -> None:
            with self._translate_errors():
                os.ftruncate(self._committed, 0)
                operating_system.sync(self._committed)
                self._connection.execute("begin immediate")
                for number, pushed in changes.items():
                    self._connection.execute("delete from entries where number = ?", (number,))
                    if pushed is not None:
                        line = entries.write(pushed)
                        self._connection.execute(
                            "insert into entries (number, line, attachment, checksum) values (?, ?, ?, ?)",
                            (number, line, b"", entries.checksum(line, b"")),
                        )
                self._connection.executemany("insert or replace into facts values (?, ?)", facts.items())
                self._connection.execute("commit")

        self._run_after_flush(work)
        self.facts = {**self.facts, **facts}
        revised = ((changes.get(number, entry), number) for entry, number in self.recovered)
        self.recovered = [(entry, number) for entry, number in revised if entry is not None]

    def drop_arrays(self, recorded_end: str = "") -> None:
        """The training has ended: delete the arrays of replies, and keep the entries and this end."""
        self.partial_replies.end()
        self.stop_retrying()
        # write this first, because a journal that lacks files without a recorded reason is damaged
        self._record_dropped(recorded_end)
        self.segments.drop(self.segments.numbers())
        backups.delete(self._directory)
        self._record_dropped(recorded_end)  # if there was no space for it before, there is now

    def _record_dropped(self, recorded_end: str) -> None:
        with contextlib.suppress(errors.JournalUnusableError):
            self.ensure_fact(schema.DROPPED, lambda: "the training is over")
            if recorded_end:
                self.ensure_fact(schema.END, lambda: recorded_end)

    def close(self) -> None:
        """Write the remaining entries if possible, and close the file. No callback is called afterwards."""
        with self._file_lock:
            with self._buffer.lock:
                if self._closed:
                    return
                self._closed = True
            try:
                self._flush()
            except errors.JournalUnusableError as error:
                log.warning("journal not closed in order", error=str(error))
        self.start_flush()
        self._thread.join()
        with self._file_lock, self._reader_lock:
            self._resources.close()
        self.disk_space.release_reserve()

    # -- the file --------------------------------------------------------------------------------

    def _write(self, work: Callable[[], _Result]) -> _Result:
        """Write to the file. Retry while the disk is full, if writers wait."""
        while True:
            try:
                with self._file_lock:
                    return work()
            except errors.DiskFullError:
                if not self._faults.wait_before_retry():
                    raise

    def _run_after_flush(self, work: Callable[[], _Result]) -> _Result:
        """Write and sync the appended entries, run `work`, and call the waiting callbacks."""
        calls: list[Callable[[], object]] = []

        def flush_and_work() -> _Result:
            calls.extend(self._flush())  # keep them even if `work` then finds no space
            return work()

        result = self._write(flush_and_work)
        for call in calls:
            call()
        return result

    def _flush(self) -> list[Callable[[], object]]:
        """Write and sync the appended entries. Return the callbacks to call now. The caller holds the file's
        lock.

        Raises: DiskFullError, JournalUnusableError.
        """
        self._faults.raise_if_broken()
        pending = self._buffer.begin_write()
        if not pending.has_content:
            return pending.callbacks
        batch, facts = pending.rows, pending.facts
        rows: list[tuple[int, str, bytes, int]] = []
        try:
            with self._translate_errors():
                failpoints.reach("aggregator.journal-sync")
                # First sync the bytes, then write the entry that refers to them.
                self.segments.sync(_collect_segments(entry for entry, _ in batch))
                failpoints.reach("aggregator.arrays-synced")
                for number, (entry, attachment) in enumerate(batch, self._number + 1):
                    line = entries.write(entry)
                    rows.append((number, line, attachment, entries.checksum(line, attachment)))
                self._connection.execute("begin immediate")
                self._connection.executemany(
                    "insert into entries (number, line, attachment, checksum) values (?, ?, ?, ?)", rows
                )
                self._connection.executemany("insert or replace into facts values (?, ?)", facts.items())
                failpoints.reach("aggregator.entries-sync")
                self._connection.execute("commit")
                failpoints.reach("aggregator.entries-written")
        except errors.DiskFullError as error:
            self._buffer.put_back(pending)
            self.disk_space.start_waiting(
                "journal", sum(len(line) + len(attachment) for _, line, attachment, _ in rows), error
            )
            raise
        self.disk_space.stop_waiting("journal")
        self._number += len(batch)
        with contextlib.suppress(OSError):  # a lower number is valid too, so it is not synced either
            os.pwrite(self._committed, self._number.to_bytes(8), 0)
        self._buffer.end_write()
        return pending.callbacks

    @contextlib.contextmanager
    def _translate_errors(self) -> Iterator[None]:
        """Convert errors to DiskFullError, with nothing changed, or to JournalUnusableError.

        Nothing can be written after JournalUnusableError, or after another process has opened the journal.
        """
        try:
            self._tenure.check()
            yield
        except sqlite3.Error as error:
            if self.disk_space.is_full(error):
                with contextlib.suppress(sqlite3.Error):
                    self._connection.execute("rollback")  # some errors have already done this
                if not self._connection.in_transaction:
                    raise errors.DiskFullError(f"the journal cannot be written: {error}") from error
            raise self._faults.report_failed_write(error) from error
        except OSError as error:  # of a sync; then it is unknown what was written
            raise self._faults.report_failed_write(error) from error

    # -- the thread ------------------------------------------------------------------------------

    def _run(self) -> None:
        delay: float | None = None
        while True:
            self._wake.wait(delay)
            self._wake.clear()
            if delay is None:
                self._flush_now.wait(FLUSH_DELAY_SECONDS)
            delay = None
            with self._file_lock:
                if self._closed:
                    return
                if not self._buffer.has_callbacks and not self._flush_now.is_set():
                    continue
                self._flush_now.clear()
                try:
                    calls = self._flush()
                except errors.DiskFullError:
                    delay = disk_space.RETRY_SECONDS
                    self._flush_now.set()  # try again even without a waiter: the round's clock stands still
                    continue
                except errors.JournalUnusableError:
                    continue
            for call in calls:
                call()


_Result = TypeVar("_Result")


def _connect(directory: Path) -> contextlib.closing[sqlite3.Connection]:
    index = directory / schema.INDEX
    return contextlib.closing(sqlite3.connect(index, check_same_thread=False, isolation_level=None))


def _prepare(connection: sqlite3.Connection, facts: Mapping[str, str]) -> None:
    """Make commits durable, and give a new index its tables and facts."""
    connection.execute("pragma synchronous = full")
    connection.execute("pragma fullfsync = on")  # only macOS needs it, see operating_system.sync
    connection.execute("pragma journal_mode = wal")
    connection.execute("begin immediate")
    for statement in schema.TABLES:
        connection.execute(statement.replace("create table", "create table if not exists"))
    first_facts = {**facts, "format": str(schema.FORMATS[0]), schema.IDENTITY: schema.identity(facts)}
    connection.executemany("insert into facts values (?, ?) on conflict do nothing", first_facts.items())
    connection.execute("commit")


def _collect_segments(batch: Iterable[entries.Any]) -> frozenset[int]:
    return frozenset(array.segment for entry in batch for array in entries.stored_in(entry))
