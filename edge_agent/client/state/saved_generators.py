"""Saves an app's random generators, so that a restarted client draws the numbers of an unbroken one.

One small encrypted file has the generators' states after the last answer. For each message whose reply the
aggregator has not confirmed, it also has the states before that message. A restarted client that gets such a
message again starts from these. For any other message it starts from the last states.

So the file is independent of `saved_state`, and an app that only draws numbers does not have to write its
whole reply to the disk before sending it.

The numbers may be noise that protects people, and equal noise on two different results reveals their
difference. Two rules prevent that. The file is synced before the reply is sent. And earlier states are used
only for a message with the same content, if it has the same id or its last attempt gave no result.
"""

from __future__ import annotations

import contextlib
import dataclasses
import hashlib
import pathlib
from collections.abc import Callable, Iterator
from typing import Final

import pydantic
from flwr.app import Message

from edge_agent.client.state import app_generators, encrypted_files, numbered_files
from federation.flower import messages as flower_messages
from federation.system import durable, operating_system
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason
from federation.wire import hanse_pb2 as pb
from federation.wire.messages import state_marks
from federation.wire.streams import outbox

log = logs.get_logger(__name__)

MOST_UNCONFIRMED: Final = 16
"""The file has the states before this many messages. A strategy sends a client one message at a time."""

UNREADABLE = "the random generators"
"""What a process lacks if the file of the earlier one cannot be read."""

MOST_NAMES: Final = 20
"""Of variables that a restart loses."""

_NAME: Final = "generators"


class _Model(pydantic.BaseModel):
    """A new field needs a default, and unknown ones are ignored: another version may read the file."""

    model_config = pydantic.ConfigDict(extra="ignore", frozen=True)


class _Before(_Model):
    message_id: str
    content_digest: str
    states: str
    changed_by: str = ""
    has_failed: bool = False


class _Saved(_Model):
    """Holds the generators' states as they are stored.

    latest, unsaved: the results of `AppGenerators.read`.
    changed_by: the last message during which the app drew a number.
    """

    latest: str
    before: tuple[_Before, ...] = ()
    unsaved: tuple[str, ...] = ()
    changed_by: str = ""


@dataclasses.dataclass
class Attempt:
    """One call of the app. The caller sets `has_failed`, and afterwards finds the `mark` for its reply."""

    has_failed: bool = False
    mark: pb.StateMark | None = None


class SavedGenerators:
    """Call `open` first. Belongs to the thread that runs the app.

    is_unconfirmed: whether the aggregator may lack the reply to the message with this id.
    """

    def __init__(
        self,
        directory: pathlib.Path,
        key: bytes,
        generators: app_generators.AppGenerators,
        *,
        is_unconfirmed: Callable[[str], bool],
        sync: Callable[[int], None] = operating_system.sync,
    ) -> None:
        self._files = numbered_files.Files(directory, key, sync)
        self._generators, self._is_unconfirmed = generators, is_unconfirmed
        self._saved = _Saved(latest=generators.read()[0])
        self._has_latest = True
        """Whether the process's generators are in the latest states."""
        self._is_written = False
        self.unrestored: list[str] = []
        """What the earlier process had and this one lacks."""

    def open(self, *, is_restart: bool) -> None:
        """Read the file of an earlier process, and log what that process had and this one lacks.

        Raises: OSError if the file cannot be read now.
        """
        try:
            self._saved = _Saved.model_validate_json(self._files.read(_NAME))
        except (FileNotFoundError, ValueError, encrypted_files.NotReadable):
            # An older version has saved the state, or the disk was full or is damaged.
            self.unrestored = [UNREADABLE] if is_restart else []
            self._write()
        else:
            self._has_latest, self._is_written = False, True
            self.unrestored = list(self._saved.unsaved)
        _report(self.unrestored)

    @contextlib.contextmanager
    def answering(self, message: Message) -> Iterator[Attempt]:
        """Let the app answer in this block. Afterwards the reply may be sent."""
        message_id, digest, attempt = message.metadata.message_id, _content_digest(message), Attempt()
        for earlier in self._saved.before:
            if (earlier.message_id, earlier.content_digest) == (message_id, digest):
                _report(self._generators.restore(earlier.states))
                self._has_latest = False
                yield attempt
                attempt.mark = self._mark(earlier)
                return
        self._undo_failed_attempt(message_id, digest)
        if not self._has_latest:
            _report(self._generators.restore(self._saved.latest))
            self._has_latest = True
        yield attempt
        before = _Before(
            message_id=message_id,
            content_digest=digest,
            states=self._saved.latest,
            changed_by=self._saved.changed_by,
            has_failed=attempt.has_failed,
        )
        self._save(before)
        attempt.mark = self._mark(before)

    def save_again(self) -> None:
        """Write the file if that has failed."""
        if not self._is_written:
            self._write()

    def _undo_failed_attempt(self, message_id: str, content_digest: str) -> None:
        last = self._saved.before[-1] if self._saved.before else None
        if last is None or not last.has_failed or last.content_digest != content_digest:
            return
        if outbox.is_same_message(last.message_id, message_id):
            self._saved = self._saved.model_copy(
                update={"latest": last.states, "changed_by": last.changed_by}
            )
            self._has_latest = self._is_written = False

    def _mark(self, before: _Before) -> pb.StateMark:
        """A failed attempt may be undone, so the aggregator must not expect its draws."""
        after = before.changed_by if before.has_failed else self._saved.changed_by
        return pb.StateMark(part=state_marks.GENERATORS, before=before.changed_by, after=after)

    def _save(self, before: _Before) -> None:
        latest, names = self._generators.read()
        unsaved = tuple(names[:MOST_NAMES])
        if self._is_written and (latest, unsaved) == (self._saved.latest, self._saved.unsaved):
            return
        unconfirmed = [earlier for earlier in self._saved.before if self._is_unconfirmed(earlier.message_id)]
        self._saved = _Saved(
            latest=latest,
            before=(*unconfirmed, before)[-MOST_UNCONFIRMED:],
            unsaved=unsaved,
            changed_by=self._saved.changed_by if latest == self._saved.latest else before.message_id,
        )
        self._write()

    def _write(self) -> None:
        content, size = self._saved.model_dump_json().encode(), encrypted_files.CHUNK_BYTES
        try:
            if not self._is_written:
                durable.make_directory(self._files.directory, mode=0o700)
            chunks = (content[start : start + size] for start in range(0, len(content), size))
            self._files.write(_NAME, chunks, durable=True, at=numbered_files.FRESH)
            self._files.replace(_NAME, by=numbered_files.FRESH)
            self._files.sync()
            self._is_written = True
        except OSError as error:
            log.warning("random generators not saved", path=str(self._files.directory), detail=str(error))
            self._is_written = False
            self._files.remove(_NAME, numbered_files.FRESH)  # older states would repeat their numbers
            with contextlib.suppress(OSError):
                self._files.sync()


def _content_digest(message: Message) -> str:
    header = flower_messages.content_to_wire(message.content).header if message.has_content() else None
    content = b"" if header is None else header.SerializeToString(deterministic=True)
    return hashlib.sha256(message.metadata.message_type.encode() + b"\0" + content).hexdigest()


def _report(names: list[str]) -> None:
    if names:
        log.warning("not restored after the restart", reason=LogReason.NOT_RESTORED, name=", ".join(names))
