"""The entries of a journal: the ServerApp's calls of the Grid, their replies, and decisions.

Entries are in the order of events. An entry is written before any other process can see its consequences.
"""

from __future__ import annotations

import operator
import stat
import zlib
from typing import Annotated, Literal

import pydantic

from coordinator.aggregator.rounds import events
from federation.api.statuses import older_wording


class Entry(pydantic.BaseModel):
    """One entry. `entry` is its kind."""

    model_config = pydantic.ConfigDict(extra="ignore", frozen=True)


class Node(Entry):
    """A node to which the app can send messages."""

    node: int
    cluster: str


class NodesGiven(Entry):
    """The app requested the connected nodes. main: on the app's first thread."""

    entry: Literal["NodesGiven"] = "NodesGiven"
    nodes: tuple[Node, ...]
    main: bool


class SentMessage(Entry):
    """A message of a batch. fingerprint: the hexadecimal digest of its content, without ids and times."""

    message_id: str
    node: int
    fingerprint: str
    outline: str = pydantic.Field(default="", exclude_if=operator.not_)
    """The same digest without the stamps in its config; empty if it has none, and up to 0.9.0."""


class Pushed(Entry):
    """The app sent messages. This is written before any of them leaves."""

    entry: Literal["Pushed"] = "Pushed"
    batch_id: str
    kind: events.Kind
    round: int | None
    waits: bool
    main: bool
    messages: tuple[SentMessage, ...]
    checksums: dict[str, int] = pydantic.Field(default={}, exclude_if=operator.not_)
    """See `replay.combine_checksums`. Versions up to 0.8.0 have written none."""


FilePlace = Annotated[int, pydantic.Field(ge=0, lt=2**63)]
"""A position in a file. Larger numbers would raise errors other than OSError."""


class StoredArray(Entry):
    """The location of one array of a reply. digest: hexadecimal, as in the protocol.

    segment 0: the bytes are in the entry's attachment, at that offset.
    """

    digest: Annotated[str, pydantic.Field(pattern=r"^[0-9a-f]{64}$")]
    segment: FilePlace
    offset: FilePlace
    length: FilePlace


class Received(Entry):
    """A complete reply was received and checked. This is written before the client gets the confirmation.

    The attachment is the reply's header (header_bytes long), followed by its small arrays.
    """

    entry: Literal["Received"] = "Received"
    message_id: str
    node: int
    verdict: Annotated[AcceptedReply | RefusedReply | FailedReply, pydantic.Field(discriminator="verdict")]
    header_bytes: int = 0
    arrays: tuple[StoredArray, ...] = ()


class AcceptedReply(Entry):
    """The reply passed all checks."""

    verdict: Literal["Accepted"] = "Accepted"
    examples: int | None = None


class RefusedReply(Entry):
    """The reply failed a check."""

    verdict: Literal["Refused"] = "Refused"
    reason: str
    message: str
    array: str = ""


class FailedReply(Entry):
    """The client answered with an error."""

    verdict: Literal["Failed"] = "Failed"
    code: int
    reason: str
    is_withheld: bool = pydantic.Field(
        default_factory=lambda fields: older_wording.withholds_cause(fields.get("reason", "")),
        exclude_if=operator.not_,
    )
    lacks_evaluation: bool | None = pydantic.Field(default=None, exclude_if=lambda value: value is None)
    """None up to 0.13.0, where only the reason says it."""


class Outcome(Entry):
    """The result of one message: its reply, a late reply to another message in its place, or an error."""

    message_id: str
    reply: str = ""
    """The id of the message to which the reply belongs; empty for an error."""
    code: int = 0
    reason: str = ""


class Closed(Entry):
    """A batch for which the app waited has its results, in the order in which the app gets them."""

    entry: Literal["Closed"] = "Closed"
    batch_id: str
    outcomes: tuple[Outcome, ...]


class Pulled(Entry):
    """The app fetched replies, in this order."""

    entry: Literal["Pulled"] = "Pulled"
    outcomes: tuple[Outcome, ...]
    main: bool


class Dropped(Entry):
    """A received reply will not be used. Either it is late and its cluster no longer takes part, or it is an
    error and its message is sent again.
    """

    entry: Literal["Dropped"] = "Dropped"
    message_id: str


class Resumed(Entry):
    """An aggregator was restarted and has answered all earlier calls of the app."""

    entry: Literal["Resumed"] = "Resumed"
    at_unix: float


class KeptReply(Entry):
    """A message of a round that a snapshot replaces, whose late reply may be used in a later round.

    A received reply has a separate entry, before or after the snapshot.

    message_type, group_id: of the original message, which the app does not create again.
    """

    message_id: str
    node: int
    round: int
    message_type: str
    group_id: str


class SavedFile(Entry):
    """A file, directory or symbolic link in the app's working directory. mode: as `stat` returns it."""

    name: str
    mode: int
    modified_ns: int
    content: StoredArray | None = None
    link: str = ""


class SavedDirectory(Entry):
    """What the app has changed in its working directory since a strategy's start."""

    files: tuple[SavedFile, ...]
    removed: tuple[str, ...]
    first_directories: tuple[str, ...]
    """The directories that existed at the start."""


class StartValues(Entry):
    """What a process had computed when its strategy started."""

    working_directory: str
    directories: tuple[str, ...]
    """A snapshot without changed files has no SavedDirectory, but its app may need an empty directory."""
    checksums: dict[str, int]
    """Of the values that another process could compute differently, by the variable that has them."""


class Snapshot(Entry):
    """The state after some rounds of a start, which replaces their entries.

    The attachment is the state (state_bytes long), followed by its small arrays.
    """

    entry: Literal["Snapshot"] = "Snapshot"
    start: int
    """The number of the start, counted from 1. An app may call a strategy's `start` several times."""
    round: int
    """The last round that it replaces."""
    rounds: int
    """The requested number of rounds of the start."""
    after: int
    until: int
    """It replaces the entries with numbers above `after` and up to `until`, except those that are kept."""
    calls: int
    """The number of the app's calls that it replaces."""
    messages: int
    """The number of messages and batches that have an id."""
    nodes: tuple[Node, ...]
    """The last list of nodes that the app received."""
    late: tuple[KeptReply, ...] = ()
    state_bytes: int
    arrays: tuple[StoredArray, ...]
    under_way: tuple[SentMessage, ...] | None = None
    """Messages whose replies the app had not fetched yet. It sends them again in one call, and continues.

    None: the snapshot belongs to Flower's own loop, which waits for all replies.
    """
    directory: SavedDirectory | None = None
    has_torch: bool = False
    """Whether the state has objects of torch."""
    has_further_kinds: bool = pydantic.Field(default=False, exclude_if=operator.not_)
    start_values: StartValues | None = pydantic.Field(default=None, exclude_if=operator.not_)

    def list_files(self) -> list[SavedFile]:
        """Return the regular files that the app has created or changed."""
        return [file for file in (self.directory.files if self.directory else ()) if stat.S_ISREG(file.mode)]

    def fits_rounds(self, rounds: int, *, may_grow: bool) -> bool:
        """Whether a start with this number of rounds can resume from it. may_grow: it may have more now."""
        return rounds == self.rounds or (may_grow and rounds > self.rounds)

    @property
    def needed_format(self) -> int:
        """The oldest format of a journal whose readers restore all of this snapshot."""
        if self.has_further_kinds:
            return 5
        if self.directory is not None or self.has_torch:
            return 4
        return 2 if self.under_way is None else 3

    @pydantic.model_serializer(mode="wrap")
    def _as_before(self, write: pydantic.SerializerFunctionWrapHandler) -> dict[str, object]:
        """Omit the unused fields that older formats do not have."""
        fields: dict[str, object] = write(self)
        if self.under_way is None:
            del fields["under_way"]
        if self.directory is None and not self.has_torch:
            del fields["directory"], fields["has_torch"]
        return fields


Any = Annotated[
    NodesGiven | Pushed | Received | Closed | Pulled | Dropped | Resumed | Snapshot,
    pydantic.Field(discriminator="entry"),
]

Received.model_rebuild()
_ADAPTER: pydantic.TypeAdapter[Any] = pydantic.TypeAdapter(Any)


def stored_in(entry: Any) -> tuple[StoredArray, ...]:
    """Return the arrays and files of an entry whose bytes are in segments."""
    if not isinstance(entry, Received | Snapshot):
        return ()
    places = list(entry.arrays)
    if isinstance(entry, Snapshot) and entry.directory is not None:
        places += [file.content for file in entry.directory.files if file.content is not None]
    return tuple(place for place in places if place.segment)


def reply_bytes(entry: Any, attachment: bytes) -> int:
    """Return the size of a reply in bytes; 0 for other entries."""
    replied = isinstance(entry, Received)
    return len(attachment) + sum(array.length for array in stored_in(entry)) if replied else 0


def write(entry: Any) -> str:
    """Return the entry as one line of JSON."""
    return _ADAPTER.dump_json(entry).decode()


def read(line: str) -> Any:
    """Read an entry. Raises: ValueError for an invalid line."""
    return _ADAPTER.validate_json(line)


def checksum(line: str, attachment: bytes) -> int:
    """Return the CRC-32 of an entry with its attachment, which reveals incomplete or damaged entries."""
    return zlib.crc32(attachment, zlib.crc32(line.encode()))


def verdict_of(verdict: events.Verdict) -> AcceptedReply | RefusedReply | FailedReply:
    match verdict:
        case events.Accepted(examples):
            return AcceptedReply(examples=examples)
        case events.Refused(reason, message, array):
            return RefusedReply(reason=reason, message=message, array=array)
        case events.Errored(code, reason, is_withheld, lacks_evaluation):
            return FailedReply(
                code=code, reason=reason, is_withheld=is_withheld, lacks_evaluation=lacks_evaluation
            )


def event_of(verdict: AcceptedReply | RefusedReply | FailedReply) -> events.Verdict:
    """Return the round machine's form of a recorded verdict."""
    match verdict:
        case AcceptedReply():
            return events.Accepted(verdict.examples)
        case RefusedReply():
            return events.Refused(verdict.reason, verdict.message, verdict.array)
        case FailedReply(lacks_evaluation=lacks_evaluation):
            if lacks_evaluation is None:
                lacks_evaluation = older_wording.lacks_evaluation(verdict.reason)
            return events.Errored(verdict.code, verdict.reason, verdict.is_withheld, lacks_evaluation)
