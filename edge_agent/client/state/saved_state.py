"""Saves what must survive a crash of the client: the app's state, and replies that the aggregator has not
confirmed.

After each answer of the app one commit is written:

    state-N    context.state after the answer, if it changed
    reply-N    the complete reply; removed when the aggregator has confirmed it
    commit-N   which state and replies are valid, and the last answered message

A commit is valid once its file has its final name (write, then rename).

- If the answer changed the state, the reply is sent only after the commit. A client that is restarted finds
  either the state before the message, and processes it again, or the state after it together with the reply,
  and sends that.
- If the state did not change, the reply is sent while the commit is written. The state is correct whether or
  not the commit survives. A reply that took less than WORTH_SAVING_SECONDS is not written at all, unless a
  later answer changes the state before this reply is confirmed.

Which files are synced to disk. A killed process loses nothing that it has written; only a power failure of
the node does. After one, the aggregator must not have a reply whose state is lost: the next message would be
processed with an older state and give another model. So if the state changed, these are synced before the
reply is sent: the state, the reply, earlier unconfirmed replies, the commit, and then the directory with the
commit's name. This relies on ext4, XFS and Btrfs, where syncing a new file also stores its name, so that a
commit's name never reaches the disk before the files that it refers to.

If the state did not change, a lost commit costs work but no correctness. The reply is sent at once, and it is
synced in the background if it is still unconfirmed after SYNC_AFTER_SECONDS. A power failure may damage a
commit that was not synced, so the last synced one is kept until a later one is synced.

The files in the app's directory are state too. If the answer changed them, they are synced first, and the
reply is sent only after a synced commit, so that a power failure does not make the app change them twice.

If a commit cannot be written (a full disk) and the state has not changed, the reply is sent anyway. If the
state has changed, or the app's files could not be synced, the last commit stays and the reply waits until it
can be saved. A client that ends meanwhile gets the message again.

Only a state that cannot be encoded is marked as lost, and the client continues without saving. The next one
reports the loss, because continuing from the old state would be wrong.

Unreadable files (damaged, changed, or encrypted with another key) are ignored if that costs only work: an
incomplete write, a commit that did not change the state, or a reply made since the last change of the state.
Any other unreadable file means that the state is lost. The client does not return to an earlier commit,
because the aggregator may already have the reply, and its next message then expects the later state.

The state belongs to one history of messages (see `outbox.history_of`). If the aggregator restarts the
training from the beginning, the app's state is reset.

An app that fails may leave its state half changed. So the state before an error reply is kept until the next
answer, and another attempt at that message starts from it.
"""

from __future__ import annotations

import contextlib
import dataclasses
import math
import pathlib
import threading
from collections.abc import Callable
from typing import Final, TypeVar, cast

import pydantic
from flwr.app import Array, RecordDict

from edge_agent.client import config as client_config
from edge_agent.client.state import encrypted_files, numbered_files
from edge_agent.client.state.numbered_files import name_of, number_of
from federation.flower import messages as flower_messages
from federation.system import durable, failpoints, operating_system, strict_paths
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec
from federation.wire.messages import state_marks
from federation.wire.streams import outbox

log = logs.get_logger(__name__)

SYNC_AFTER_SECONDS: Final = 0.2
"""Most replies are confirmed sooner. Syncing them would cost disk time for each message."""

WORTH_SAVING_SECONDS: Final = 0.5
"""A reply that took less time is not written: after a crash the app computes it again. Writing each reply
would make a round of a small model 10% slower.
"""

_Result = TypeVar("_Result")

_COMMIT, _STATE, _REPLY = "commit", "state", "reply"
_LOST: Final = "lost"
UNUSED, USED, SCRIPT_FILES = _NOTES = "unused", "used", "script-files"
"""Files of other modules. They are here because older versions remove them when they open the state."""

SCRIPT_DIGESTS: Final = "hanse.dev/script-digests"
"""A record that only describes how a script has started. A client with nothing else has kept nothing, so the
loss of its volume is reported as that of `state_marks.FIRST_START`, which stops no training.
"""

_UNREADABLE = (FileNotFoundError, ValueError, encrypted_files.NotReadable, codec.WireError)
"""The file is not what this module wrote. Other errors of a disk may be over at the next start."""


class StateLostError(Exception):
    """The app's last state could not be saved, or is damaged. The text says what to do."""

    exit_status = client_config.STATE_DAMAGED


class StateNotSavedError(StateLostError):
    exit_status = client_config.STATE_NOT_SAVED


class NoRoomError(OSError):
    """The client must end before it could save an answer. The last commit is still valid."""


class _Commit(pydantic.BaseModel):
    """The content of a commit. Numbers are those of files; state 0 is the empty one before the first change.

    There is only one format. A new field needs a default, because a newer version may read an older commit.
    Unknown fields are ignored, because a client may be downgraded.
    """

    model_config = pydantic.ConfigDict(extra="ignore", frozen=True)

    answered: str = ""
    state: int = 0
    replies: tuple[tuple[int, str], ...] = ()
    """Number and message id, in the order of answering."""
    changed_by: str = ""
    """The last message whose successful answer changed the state."""
    before_failure: tuple[str, int] | None = None
    """A message whose failed answer changed the state, and the state before it."""
    started_by: str = ""
    """The first message after which the state had SCRIPT_DIGESTS."""


@dataclasses.dataclass(slots=True)
class _SavedReply:
    """A reply. `read` is a reply that was read at the start; `unwritten` is a reply that is not on the disk
    yet.
    """

    number: int
    read: codec.OutgoingMessage | None = None
    unwritten: codec.OutgoingMessage | None = None

    @property
    def is_written(self) -> bool:
        """Whether its file exists or is being written."""
        return self.unwritten is None


class SavedState:
    """One training's state and replies, in a directory that survives the process.

    Call `open` first. Call `save_answer` on one thread; `on_confirmed` is thread-safe.

    Invariant: after a crash, `open` finds everything up to some answer. Of later answers, either nothing was
    sent, or they did not change the state.
    """

    def __init__(
        self,
        directory: pathlib.Path,
        key: bytes,
        *,
        sync: Callable[[int], None] = operating_system.sync,
        has_thread: bool = True,
    ) -> None:
        """Store the settings; `open` reads the files.

        key: the key of this training on this cluster, encrypted_files.KEY_BYTES long.
        sync: writes a file to the disk, given its descriptor.
        has_thread: without one, old files are removed after each commit, and nothing is synced later.

        Raises: ValueError if the key has another length.
        """
        self._directory, self._has_thread = directory, has_thread
        self._files = numbered_files.Files(directory, key, sync)
        self._lock = threading.Lock()
        self._removing = threading.Lock()  # acquire it before `_lock`
        # The numbers of the last answer, the last commit, the last synced commit, and the state.
        self._last = self._number = self._durable = self._state = 0
        self._last_unsaved = 0
        self._state_fingerprint: bytes | None = _compute_fingerprint(
            flower_messages.content_to_wire(RecordDict())
        )
        self._answered = self._changed_by = self._started_by = ""
        self._before_failure: tuple[str, int] | None = None
        self._unconfirmed: dict[str, _SavedReply] = {}
        self._answered_earlier: set[str] = set()
        self._has_work, self._closing = threading.Event(), threading.Event()
        self._thread = threading.Thread(target=self._run_in_background, name="keeper", daemon=True)

    # -- at the start ------------------------------------------------------------------------------

    def exists(self) -> bool:
        """Whether a process has opened this directory before."""
        return strict_paths.exists(self._directory)

    def open(self) -> RecordDict:
        """Read the files of an earlier process. Return the app's state, which is empty if there is none.

        Raises: StateLostError; OSError if the disk cannot be read or written now.
        """
        durable.make_directory(self._directory, mode=0o700)
        names = self._files.names()
        unreadable: list[str] = []
        state = self._read_newest(names, unreadable)
        if unreadable:
            log.warning("kept work not readable", path=str(self._directory), detail="; ".join(unreadable))
        is_new = state is None
        if state is None:
            state = RecordDict()
            self._number = max(map(number_of, names), default=0) + 1
            self._write_commit(self._number, _Commit(), durable=False)
        # The files may never have been synced, so sync them now. Other files are removed.
        self._last = self._durable = self._number
        try:
            self._files.sync(self._list_valid_files())
        except OSError as error:
            if not is_new:
                raise
            # Nothing has been saved yet that a power failure could destroy.
            log.warning("disk not reliable", path=str(self._directory), detail=str(error))
        self._files.remove(*(set(names) - self._list_valid_files() - set(_NOTES)))
        if self._has_thread:
            self._thread.start()
        return state

    def list_earlier_replies(self) -> list[codec.OutgoingMessage]:
        """Return the unconfirmed replies of an earlier process, in their original order."""
        return [saved.read for saved in self._unconfirmed.values() if saved.read is not None]

    def _read_newest(self, names: list[str], unreadable: list[str]) -> RecordDict | None:
        """Read the newest valid commit with its state and replies. Add the names of unreadable files to
        `unreadable`.

        Raises: StateLostError, also if an unreadable file is needed.
        """
        number, commit = self._find_newest_commit(names, unreadable)
        if not number and _LOST in names:
            raise StateNotSavedError(
                f"the state of the client's app could not be kept in {self._directory}, and the client "
                f"has ended since; {client_config.ACCEPT_LOSS}"
            )
        # A state that is newer than the newest commit was incomplete when the client ended.
        commits, states = _list_numbers(names, _COMMIT), _list_numbers(names, _STATE)
        if any(number < state <= max(commits, default=state) for state in states):
            raise self._describe_damage("; ".join(unreadable) or "there is a state, and no commit")
        if not number:
            return None
        try:
            state = self._read_state(commit.state)
        except _UNREADABLE as error:
            raise self._describe_damage(str(error)) from error
        self._number, self._answered, self._state = number, commit.answered, commit.state
        self._changed_by, self._before_failure = commit.changed_by, commit.before_failure
        self._started_by = commit.started_by
        self._state_fingerprint = _compute_fingerprint(flower_messages.content_to_wire(state))
        if commit.before_failure and name_of(_STATE, commit.before_failure[1]) not in [
            *names,
            name_of(_STATE, 0),
        ]:
            self._before_failure = None  # removed after a later answer that needed no commit
        self._read_replies(commit, names, unreadable)
        return state

    def _find_newest_commit(self, names: list[str], unreadable: list[str]) -> tuple[int, _Commit]:
        """Return the newest valid commit and its number; 0 if there is none."""
        for number in sorted(_list_numbers(names, _COMMIT), reverse=True):
            try:
                return number, _Commit.model_validate_json(self._files.read(name_of(_COMMIT, number)))
            except _UNREADABLE as error:
                unreadable.append(str(error))
        return 0, _Commit()

    def _read_replies(self, commit: _Commit, names: list[str], unreadable: list[str]) -> None:
        for number, message_id in commit.replies:
            name = name_of(_REPLY, number)
            if name not in names:  # removed after the aggregator confirmed it
                continue
            try:
                saved = _SavedReply(number, self._files.read_message(name))
            except _UNREADABLE as error:
                # the state includes its message, so the message cannot be processed again
                if number <= commit.state:
                    raise self._describe_damage(str(error)) from error
                unreadable.append(str(error))
                continue
            self._unconfirmed[message_id] = saved
            self._answered_earlier.add(message_id)

    def _describe_damage(self, detail: str) -> StateLostError:
        return StateLostError(
            f"the saved state of the client's app in {self._directory} is damaged ({detail}); check that "
            f"disk, then {client_config.ACCEPT_LOSS}"
        )

    def _read_state(self, number: int) -> RecordDict:
        if not number:
            return RecordDict()
        saved = self._files.read_message(name_of(_STATE, number))
        arrays = {digest: bytes(cast(bytearray, data)) for digest, data in saved.arrays.items()}

        def array_of(entry: pb.ArrayEntry) -> Array:
            return Array(entry.dtype, tuple(entry.shape), entry.serialization, arrays[entry.digest])

        return flower_messages.content_of(saved.header, array_of)

    # -- while the client runs --------------------------------------------------------------------

    def continues(self, message_id: str) -> bool:
        """Whether a message belongs to the same history as the state. The first message always does."""
        return not self._answered or outbox.history_of(self._answered) == outbox.history_of(message_id)

    def read_state_before_failure(self, message_id: str) -> RecordDict | None:
        """Return the state for another attempt at a message whose failed answer has changed it."""
        if not self._is_another_attempt(message_id):
            return None
        assert self._before_failure is not None
        try:
            return self._read_state(self._before_failure[1])
        except (*_UNREADABLE, OSError) as error:
            log.warning("kept work not readable", path=str(self._directory), detail=str(error))
            self._changed_by, self._before_failure = (
                self._before_failure[0],
                None,
            )  # the next state mark shows it
            return None

    def _is_another_attempt(self, message_id: str) -> bool:
        return self._before_failure is not None and outbox.is_same_message(
            self._before_failure[0], message_id
        )

    def was_answered(self, message_id: str) -> bool:
        """Whether an earlier process answered this message and saved the reply, even if it has been confirmed
        since.
        """
        return message_id in self._answered_earlier

    def is_unconfirmed(self, message_id: str) -> bool:
        """Whether the reply to this message still waits for the aggregator's confirmation."""
        return message_id in self._unconfirmed

    def save_answer(
        self,
        message_id: str,
        state: RecordDict,
        reply: codec.OutgoingMessage,
        send: Callable[[], None] = lambda: None,
        took_seconds: float = math.inf,
        *,
        has_noise: bool = False,
        sync_files: Callable[[], bool] = lambda: False,
        wait_for_room: Callable[[], bool] = lambda: False,
    ) -> None:
        """Save the reply to a message and the app's state after it. `send` is called as soon as the reply may
        be sent.

        Args:
            took_seconds: How long the app took.
            has_noise: The reply is durable before it is sent, as with a changed state. Otherwise a restarted
                client would answer again with other noise, and the average of both would have less.
            sync_files: Syncs the app's files, and returns whether the answer has changed them.
            wait_for_room: Is called after each failed write. It returns whether to try again.

        Raises: NoRoomError; OSError if a state that cannot be encoded cannot be marked as lost either.
        """
        is_new = not self.continues(message_id)
        self._answered = message_id
        self._last = number = self._last + 1
        with self._lock:  # the reply may be confirmed before it is written
            self._unconfirmed[message_id] = saved = _SavedReply(number, unwritten=reply)
        try:
            encoded = flower_messages.content_to_wire(state)
        except flower_messages.MessageNotRepresentable as error:
            self._mark_as_lost(error)
            send()
            return
        fingerprint = _compute_fingerprint(encoded)
        # After a restart of the training the state is written even if it is equal to that of the old
        # history, so that a restarted client does not take it for the old one.
        has_new_state = fingerprint != self._state_fingerprint or (is_new and len(state) > 0)
        has_new_state |= self._is_another_attempt(message_id)  # it did not start from the saved state
        has_kept_nothing = set(state) == {SCRIPT_DIGESTS} and (is_new or not self._changed_by)
        self._note_answer(message_id, reply, is_new=is_new, is_changed=has_new_state and not has_kept_nothing)
        if SCRIPT_DIGESTS in state:
            self._mark_first_start(reply, is_new=is_new, is_saved=has_new_state)

        has_new_files = self._repeat(number, sync_files, wait_for_room)
        if has_new_state or has_noise:

            def save() -> None:
                saved.unwritten = reply
                self._files.write_message(name_of(_STATE, number), encoded, durable=True)
                failpoints.reach("client.state-written")
                self._commit_reply(saved, number, fingerprint, durable=True)

            self._repeat(number, save, wait_for_room)
            send()
        else:
            if not has_new_files:
                send()
                if took_seconds < WORTH_SAVING_SECONDS:
                    return
            try:
                self._commit_reply(saved, self._state, fingerprint, durable=has_new_files)
            except OSError as error:
                saved.unwritten = reply  # it is written with a later state, if it is still unconfirmed then
                self._remove_unfinished(number, error)
            if has_new_files:
                send()
        if not self._has_thread:
            self._prune()
        self._has_work.set()

    def _repeat(
        self, number: int, write: Callable[[], _Result], wait_for_room: Callable[[], bool]
    ) -> _Result:
        """Try a step of the answer with this number until it succeeds. Raises: NoRoomError."""
        while True:
            try:
                return write()
            except OSError as error:
                self._remove_unfinished(number, error)
                self._prune()  # confirmed replies may take the room
                if not wait_for_room():
                    raise NoRoomError(error.errno, error.strerror) from error

    def _commit_reply(
        self, saved: _SavedReply, state_number: int, fingerprint: bytes, *, durable: bool
    ) -> None:
        self._write_reply(saved, durable=durable)
        failpoints.reach("client.reply-written")
        self._commit(saved.number, state_number, fingerprint, durable=durable)

    def _commit(self, number: int, state_number: int, fingerprint: bytes, *, durable: bool) -> None:
        """Make the written state and replies valid. Raises: OSError."""
        if durable:
            self._write_earlier(number)
        with self._lock:
            replies = [
                (saved.number, saved_id) for saved_id, saved in self._unconfirmed.items() if saved.is_written
            ]
        commit = _Commit(
            answered=self._answered,
            state=state_number,
            replies=tuple(replies),
            changed_by=self._changed_by,
            before_failure=self._before_failure,
            started_by=self._started_by,
        )
        self._write_commit(number, commit, durable=durable)
        log.debug("answer kept", message_id=self._answered)
        failpoints.reach("client.commit-written")
        if self._state_fingerprint is None:
            self._files.remove(_LOST)
        self._state_fingerprint = fingerprint
        with self._lock:
            self._number, self._state = number, state_number
            if durable:
                self._durable = number

    def _note_answer(
        self, message_id: str, reply: codec.OutgoingMessage, *, is_new: bool, is_changed: bool
    ) -> None:
        """Record what an answer did to the state, and mark the reply with it."""
        before = self._changed_by = "" if is_new else self._changed_by
        has_failed = reply.header.HasField("error")
        if is_changed and not has_failed:
            self._changed_by = message_id
        if not (has_failed and self._is_another_attempt(message_id)):
            can_go_back = has_failed and is_changed and self._state_fingerprint is not None
            with self._lock:
                self._before_failure = (message_id, 0 if is_new else self._state) if can_go_back else None
        reply.header.state_marks.add(part=state_marks.STATE, before=before, after=self._changed_by)

    def _mark_first_start(self, reply: codec.OutgoingMessage, *, is_new: bool, is_saved: bool) -> None:
        """Let the aggregator see whether a script still has the volume on which it first answered."""
        before = self._started_by = "" if is_new else self._started_by
        if is_saved and not before:  # without a commit, the next restart would look like a loss
            self._started_by = self._answered
        reply.header.state_marks.add(part=state_marks.FIRST_START, before=before, after=self._started_by)

    def on_confirmed(self, transfer_id: str) -> None:
        """Record that the aggregator has a reply, by its transfer id. Its file is removed soon."""
        with self._lock:
            saved = self._unconfirmed.pop(outbox.answered_by(transfer_id) or "", None)
        if saved is not None:
            self._has_work.set()

    def close(self) -> None:
        """Finish the work in the background."""
        self._closing.set()
        self._has_work.set()
        if self._has_thread:
            self._thread.join()

    def _write_reply(self, saved: _SavedReply, *, durable: bool) -> None:
        # otherwise the background thread could remove the new file as one of an earlier try
        with self._removing:
            reply, saved.unwritten = saved.unwritten, None
        if reply is None:
            return
        try:
            self._files.write_message(name_of(_REPLY, saved.number), reply, durable=durable)
        except OSError:
            saved.unwritten = reply
            raise

    def _write_earlier(self, number: int) -> None:
        """Sync earlier unconfirmed replies: the next commit has a state that already includes
        their messages.
        """
        with self._lock:
            earlier = [saved for saved in self._unconfirmed.values() if saved.number < number]
            durable = self._durable
        for saved in earlier:
            if not saved.is_written:
                self._write_reply(saved, durable=True)
            elif saved.number > durable:
                with contextlib.suppress(FileNotFoundError):  # it was confirmed a moment ago
                    self._files.sync([name_of(_REPLY, saved.number)])

    def _write_commit(self, number: int, commit: _Commit, *, durable: bool) -> None:
        """Write a commit, which replaces all earlier ones."""
        name, fresh = name_of(_COMMIT, number), name_of(numbered_files.FRESH, number)
        self._files.write(name, [commit.model_dump_json().encode()], durable=durable, at=fresh)
        self._files.replace(name, by=fresh)
        if durable:
            self._files.sync()  # the directory; the files are already synced

    def _remove_unfinished(self, number: int, error: OSError) -> None:
        """Remove what a failed write has left, so that the last commit counts."""
        if number != self._last_unsaved:
            log.warning("reply not kept", message_id=self._answered, detail=str(error))
        self._last_unsaved = number
        self._files.remove(name_of(_COMMIT, number), name_of(numbered_files.FRESH, number))
        with contextlib.suppress(OSError):  # a power failure must not bring the commit back without its files
            self._files.sync()
        self._files.remove(name_of(_REPLY, number), name_of(_STATE, number))

    def _mark_as_lost(self, error: Exception) -> None:
        """Continue without saving, although the state on disk is no longer the app's state."""
        if self._state_fingerprint is None:
            return
        log.error("state of the client app not kept", path=str(self._directory), detail=str(error))
        self._prune()  # otherwise an older commit that was not removed yet would become valid again
        self._files.replace(_LOST, by=name_of(_COMMIT, self._number))
        with self._lock:
            self._durable, self._state_fingerprint = 0, None
        # Remove all commits: the background thread may have synced the newest one without removing the one
        # before.
        self._files.remove(*(name for name in self._files.names() if name.startswith(f"{_COMMIT}-")))
        # The reply is sent next, so sync the mark. That needs no space on the disk.
        with contextlib.suppress(OSError):
            self._files.sync()

    # -- in the background -------------------------------------------------------------------

    def _run_in_background(self) -> None:
        # Not after each message: waking a thread costs more than the work that it does.
        while not self._closing.is_set():
            self._has_work.wait()
            self._has_work.clear()
            with self._lock:
                number = self._number
            self._closing.wait(SYNC_AFTER_SECONDS)
            self._make_durable(number)
            self._prune()

    def _make_durable(self, up_to: int) -> None:
        """Sync the newest commit if a reply up to this number is still unconfirmed."""
        with self._lock:
            number, durable, needed_files = self._number, self._durable, self._list_valid_files()
            reply_numbers = [saved.number for saved in self._unconfirmed.values() if saved.is_written]
            waiting = [number for number in reply_numbers if number > durable]
        if not waiting or not durable:
            return
        try:
            if min(waiting) <= up_to:
                self._files.sync(needed_files - {name_of(_COMMIT, durable)})
        except FileNotFoundError:  # a later commit has replaced it
            pass
        except OSError as error:
            log.warning("reply not made durable", detail=str(error))
            return
        else:
            with self._lock:
                if self._number == number and min(waiting) <= up_to:
                    self._durable = number
                    return
        self._has_work.set()

    def _list_valid_files(self) -> frozenset[str]:
        names = {name_of(_COMMIT, self._number), name_of(_COMMIT, self._durable)}
        states = {self._state, self._before_failure[1] if self._before_failure else 0} - {0}
        names |= {name_of(_STATE, number) for number in states}
        replies = {name_of(_REPLY, saved.number) for saved in self._unconfirmed.values() if saved.is_written}
        return frozenset(names | replies)

    def _prune(self) -> None:
        """Remove invalid files. A file that is being written has the highest number or is valid."""
        names = self._files.names()  # list the names first: an earlier reply may be written from now on
        with self._removing:
            with self._lock:
                number, needed_files = max(self._number, self._last - 1), self._list_valid_files()
            needless = [name for name in names if name not in needed_files and 0 < number_of(name) <= number]
            self._files.remove(*needless)
        if needless:
            failpoints.reach("client.kept-removed")


def _list_numbers(names: list[str], kind: str) -> list[int]:
    return [number_of(name) for name in names if name.startswith(f"{kind}-")]


def _compute_fingerprint(encoded: codec.OutgoingMessage) -> bytes:
    """Return a value that is equal for equal states: the fields and the digests of the arrays."""
    fingerprint: bytes = encoded.header.SerializeToString(deterministic=True)
    return fingerprint
