"""Saves an app's random generators, so that a restarted client draws the numbers of an unbroken one.

One small encrypted file has the generators' states after the last answer. For each message whose reply the
aggregator has not confirmed, it also has the states before that message. A restarted client that gets such a
message again starts from these. For any other message it starts from the last states.

So the file is independent of `saved_state`, and an app that only draws numbers does not have to write its
whole reply to the disk before sending it.

The numbers may be noise that protects people, and equal noise on two different results reveals their
difference. Two rules prevent that. The file is synced before the reply is sent. And earlier states are used
only for a message with the same id and the same content.
"""

from __future__ import annotations

import contextlib
import hashlib
import pathlib
from collections.abc import Callable, Iterator
from typing import Final

import pydantic
from flwr.app import Message

from edge_agent.client import app_generators, encrypted_files, numbered_files
from federation.flower import messages as flower_messages
from federation.system import durable, operating_system
from federation.telemetry import logs

log = logs.get_logger(__name__)

MOST_UNCONFIRMED: Final = 16
"""The file has the states before this many messages. A strategy sends a client one message at a time."""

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


class _Saved(_Model):
    """Holds the generators' states as they are stored.

    latest, unsaved: the results of `AppGenerators.read`.
    """

    latest: str
    before: tuple[_Before, ...] = ()
    unsaved: tuple[str, ...] = ()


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
            self.unrestored = ["the random generators"] if is_restart else []
            self._write()
        else:
            self._has_latest, self._is_written = False, True
            self.unrestored = list(self._saved.unsaved)
        _report(self.unrestored)

    @contextlib.contextmanager
    def answering(self, message: Message) -> Iterator[None]:
        """Let the app answer in this block. Afterwards the reply may be sent."""
        key = message.metadata.message_id, _content_digest(message)
        for earlier in self._saved.before:
            if (earlier.message_id, earlier.content_digest) == key:
                _report(self._generators.restore(earlier.states))
                self._has_latest = False
                yield
                return
        if not self._has_latest:
            _report(self._generators.restore(self._saved.latest))
            self._has_latest = True
        yield
        self._save(_Before(message_id=key[0], content_digest=key[1], states=self._saved.latest))

    def _save(self, before: _Before) -> None:
        latest, names = self._generators.read()
        unsaved = tuple(names[:MOST_NAMES])
        if self._is_written and (latest, unsaved) == (self._saved.latest, self._saved.unsaved):
            return
        unconfirmed = [earlier for earlier in self._saved.before if self._is_unconfirmed(earlier.message_id)]
        self._saved = _Saved(
            latest=latest, before=(*unconfirmed, before)[-MOST_UNCONFIRMED:], unsaved=unsaved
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
        log.warning("not restored after the restart", name=", ".join(names))
