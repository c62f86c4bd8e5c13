"""What a filtering session keeps on disk for one training.

    tally.json     the open messages, and the counts that a `release` limits
    N.message      the hub's Nth message, until the hub has confirmed its reply or withdrawn it
    N.copy-K       the unfiltered reply of a copy, until N.reply exists
    N.reply        the reply that leaves; it never changes
    PEER.partial   a transfer that is arriving

Messages are counted when they arrive, so no count depends on what the app does.
"""

from __future__ import annotations

import errno
import pathlib
import threading
from collections.abc import Callable, Sequence

import pydantic

from edge_agent.gate import routes
from edge_agent.gate.filtering import findings as finding_types
from edge_agent.gate.filtering import reading
from edge_agent.gate.filters import replies
from federation.system import durable, strict_paths
from federation.telemetry import logs
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import digests

_log = logs.get_logger(__name__)

MAXIMUM_OPEN_MESSAGES = 32
REMEMBERED_MESSAGES = 1024
"""A message that the hub repeats after this many others counts as a new one."""


class Entry(pydantic.BaseModel, frozen=True):
    """An open message.

    count: its place among the messages for the app, from 1; 0 until it is known to be one.
    count_in_approval: its place among those of all trainings under the same approval; 0 without one.
    data_revision: of the route when it arrived. No client with earlier data can have answered it.
    terms: the digest of the rule under which its reply was built.
    earlier_route: the route with those terms, as JSON, once another one has replaced it.
    examples: those that the owner had declared then.
    findings: for the audit line of that reply.
    is_audited: its reply has its audit line.
    is_cleared: its reply is audited and counted, and may leave.
    """

    message_id: str
    number: int
    count: int = 0
    count_in_approval: int = 0
    is_last_round: bool = False
    data_revision: int = 0
    terms: str = ""
    earlier_route: str = ""
    examples: int | None = None
    findings: finding_types.Findings = finding_types.Findings()
    is_audited: bool = False
    is_cleared: bool = False


class ClientState(pydantic.BaseModel, frozen=True):
    """What `state_watch` knows.

    changed_by: the message after which the app's state has last changed.
    started_by: the first message that a script has answered on its volume.
    is_needed: the training must not go on without that state.
    """

    changed_by: str = ""
    started_by: str = ""
    is_needed: bool = False
    is_lost: bool = False


class _Tally(pydantic.BaseModel, frozen=True):
    source: str = ""
    messages: int = 0
    app_messages: int = 0
    last_round_kinds: frozenset[str] = frozenset()
    integer_arrays: frozenset[str] = frozenset()
    entries: dict[str, Entry] = {}
    remembered: tuple[str, ...] = ()
    last_closed: str = ""
    client_state: ClientState = ClientState()


class Spool:
    """Its methods are thread-safe. Those that change it block, and raise OSError."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self._lock = threading.RLock()
        self._path = directory / routes.TALLY
        self._tally = _Tally()

    def open(self, source: str = "") -> None:
        """Read what an earlier process has left. A damaged tally is an error, and is never reset.

        source: names the data and the app of the copies. Unfiltered replies of another source are removed,
            because they would leave under a rule that is not theirs.
        """
        durable.make_directory(self.directory, mode=0o700)
        try:
            self._tally = _Tally.model_validate_json(self._path.read_bytes())
        except FileNotFoundError:
            self._tally = _Tally(source=source)
        except ValueError as error:
            raise OSError(errno.EIO, "the file is damaged", str(self._path)) from error
        numbers = {str(entry.number) for entry in self.entries.values()}
        for path in self.directory.iterdir():
            if path.suffix == ".new" or (path.stem.isdecimal() and path.stem not in numbers):
                path.unlink()
        if self._tally.source != source:
            for path in self.directory.glob("*copy-*"):
                path.unlink()
            durable.sync(self.directory)
            self._save(source=source)

    @property
    def entries(self) -> dict[str, Entry]:
        """The open messages by id, in the order of their arrival."""
        return self._tally.entries

    @property
    def has_begun(self) -> bool:
        return strict_paths.exists(self._path)

    @property
    def has_seen_a_message(self) -> bool:
        return self._tally.messages > 0

    @property
    def last_closed(self) -> str:
        """The last message that the hub has confirmed or withdrawn. It is not admitted again."""
        return self._tally.last_closed

    @property
    def client_state(self) -> ClientState:
        return self._tally.client_state

    def note_client_state(self, **fields: object) -> None:
        with self._lock:
            if (changed := self.client_state.model_copy(update=fields)) != self.client_state:
                self._save(client_state=changed)

    def begin(self) -> None:
        with self._lock:
            self._save()

    def end(self) -> None:
        """Keep only the counts. A later `release` then waits for the hub's message, as the first one does."""
        with self._lock:
            for path in self.directory.glob("*.partial"):
                path.unlink()
            self._save(messages=0, client_state=ClientState())

    def message_path(self, entry: Entry) -> pathlib.Path:
        return self.directory / f"{entry.number}.message"

    def copy_path(self, entry: Entry, copy: int) -> pathlib.Path:
        return self.directory / f"{entry.number}.copy-{copy}"

    def reply_path(self, entry: Entry) -> pathlib.Path:
        return self.directory / f"{entry.number}.reply"

    def measure_message(self, message_id: str) -> int | None:
        """Return the bytes of an open message, or None if it is closed."""
        try:
            return self.message_path(self.entries[message_id]).stat().st_size
        except (KeyError, FileNotFoundError):  # another thread may close it at any moment
            return None

    def admit(self, header: pb.MessageHeader, file: pathlib.Path) -> None:
        """Move a message of the hub here, unless it is a repeated one or too many are open."""
        key = digests.digest(header.message_id.encode())[:8].hex()
        with self._lock:
            if key in self._tally.remembered or header.message_id in self.entries:
                return
            if len(self.entries) >= MAXIMUM_OPEN_MESSAGES:
                _log.warning(
                    "message dropped, because too many are unanswered",
                    name=self.directory.parent.name,
                    message_id=header.message_id,
                )
                return
            entry = Entry(message_id=header.message_id, number=self._tally.messages + 1)
            file.replace(self.message_path(entry))
            self._save(
                messages=entry.number,
                entries=self.entries | {entry.message_id: entry},
                remembered=(*self._tally.remembered, key)[-REMEMBERED_MESSAGES:],
            )

    def count(
        self,
        header: pb.MessageHeader,
        rounds: int,
        count_in_approval: Callable[[int], int] | None = None,
        data_revision: int = 0,
    ) -> None:
        """Count an open message as one for the app, once. rounds: those of the training; 0 if unknown.

        The hub can call any round the last. So only one train message and one other message are believed.

        count_in_approval: takes the message's `count`, and counts it under the approval.
        """
        with self._lock:
            entry = self.entries[header.message_id]
            if entry.count:
                return
            kind, kinds = "train" if reading.is_training(header) else "other", self._tally.last_round_kinds
            is_last_round = 0 < rounds <= reading.read_round(header) and kind not in kinds
            count = self._tally.app_messages + 1
            counts = {
                "count": count,
                "count_in_approval": count_in_approval(count) if count_in_approval else 0,
            }
            entry = entry.model_copy(
                update={**counts, "is_last_round": is_last_round, "data_revision": data_revision}
            )
            self._save(
                app_messages=count,
                last_round_kinds=kinds | {kind} if is_last_round else kinds,
                entries=self.entries | {entry.message_id: entry},
            )

    def remember_integers(self, arrays: Sequence[replies.Array]) -> frozenset[str]:
        """Return the names of those arrays that the hub has sent as integers, now or in an earlier round.

        Only the names of the latest model are kept, which bounds their number.
        """
        with self._lock:
            earlier = self._tally.integer_arrays
            names = frozenset(array.name for array in arrays if array.is_integer or array.name in earlier)
            if arrays and names != earlier:
                self._save(integer_arrays=names)
            return names

    def keep_copy(self, message_id: str, copy: int, file: pathlib.Path) -> None:
        """Move a copy's reply here, if it is needed."""
        with self._lock:
            if self.awaits(message_id, copy):
                file.replace(self.copy_path(self.entries[message_id], copy))
                durable.sync(self.directory)

    def awaits(self, message_id: str, copy: int) -> bool:
        entry = self.entries.get(message_id)
        replies = () if entry is None else (self.reply_path(entry), self.copy_path(entry, copy))
        return entry is not None and not any(map(strict_paths.exists, replies))

    def mark(self, message_id: str, **fields: object) -> None:
        """Change fields of an `Entry`, if its message is still open."""
        with self._lock:
            if (entry := self.entries.get(message_id)) is not None:
                self._save(entries=self.entries | {message_id: entry.model_copy(update=fields)})

    def tidy(self, entry: Entry) -> None:
        """Remove the files of a message that are no longer needed."""
        is_open = entry.message_id in self.entries
        if not is_open or self.reply_path(entry).exists():
            for path in self.directory.glob(f"{entry.number}.{'copy-*' if is_open else '*'}"):
                path.unlink(missing_ok=True)

    def close(self, message_id: str) -> None:
        """Remove a message and its replies."""
        with self._lock:
            entries = dict(self.entries)
            if (entry := entries.pop(message_id, None)) is not None:
                self._save(entries=entries, last_closed=message_id)
                self.tidy(entry)

    def _save(self, **changes: object) -> None:
        tally = self._tally.model_copy(update=changes)
        with durable.replacing(self._path) as partial:
            partial.write_text(tally.model_dump_json(), encoding="utf-8")
        self._tally = tally
