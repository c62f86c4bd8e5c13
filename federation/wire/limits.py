"""All limits for what a peer may send, each with the reason for its value.

Peers are authenticated but not trusted. Sizes that they announce are checked against these limits before
memory or disk space is allocated.
"""

from __future__ import annotations

import dataclasses

CHUNK_BYTES = 1024 * 1024
"""The most bytes of a message in one frame. A heartbeat or a cancellation waits for at most one chunk. With a
quarter of this size, a round of 1 MB with two clients took 3 ms more.
"""

FILE_CHUNK_BYTES = 256 * 1024
"""The bytes of an app or a package in one gRPC message. Edges use it to tell a slow link from a dead one."""

MAX_FRAME_BYTES = 4 * 1024 * 1024
"""The most bytes of one gRPC message, which is gRPC's default for receivers. It has room for four chunks, and
for a hello with MAX_HELD_ARRAYS digests.
"""

MAX_CONTROL_MESSAGE_BYTES = 3 * 1024 * 1024
"""The most bytes of a message with texts for users. The rest of MAX_FRAME_BYTES is for its frame."""

MAX_TEXT_CHARACTERS = 4096
"""The most characters of a text for users, in a message that would otherwise be too long. A status shows no
more.
"""

MAX_REASON_CHARACTERS = 2000
"""The most characters of the reason of an error reply. An exception's text may contain a whole dataset."""

MAX_HELD_ARRAYS = 65_536
"""The most digests in one ClientHello. With 34 bytes each they have 2.2 MB, so a hello stays below
MAX_FRAME_BYTES.
"""

MAX_HUB_MESSAGE_BYTES = 64 * 1024 * 1024
"""The most bytes that an agent accepts in one message of its hub, which lists all its trainings with their
run configs. Ten trainings, the default of an EdgeCluster, have less than 50 MB: etcd accepts 1.5 MB of each,
and JSON triples the size of text that is not ASCII. An agent may use 512 MiB of memory.
"""

MAX_OFFERED_DATASETS = 256
"""The most datasets that one edge offers: as many as fit into an EdgeCluster's status."""

MAX_OFFERED_BYTES = 512 * 1024
"""Of all datasets that one edge offers, labels included. Kubernetes stores each label's key twice, in the
status and in managedFields, and takes at most 1.5 MiB of an object."""

MAX_REPORT_BYTES = 16 * 1024 * 1024
"""What a hub takes from an aggregator in one message. Ours stay below MAX_FRAME_BYTES. Those of the first
version send the metrics of all rounds when they connect again, which can be more after 10,000 rounds."""

MAX_ID_CHARACTERS = 256
"""The most characters of a transfer's id. Receivers remember thousands of ids. Hanse's own have
at most 100.
"""

BLOB_BYTES = 16 * 1024
"""A byte string of a config record with at least this length is sent like an array, outside the header.
Secure aggregation puts whole models into config records, and a header must stay small because it is read at
once.
"""


@dataclasses.dataclass(frozen=True, slots=True)
class MessageLimits:
    """The limits of one message.

    header_bytes: the header is kept in memory and parsed at once, which takes about ten times its length. 16
        MiB are a metric list of two million numbers. Longer lists belong in an array.
    header_fields: one for each record, array and text, and four for each other value. An empty record has two
        bytes but takes microseconds of the event loop, so a limit of bytes is not enough.
    header_numbers: the numbers in all lists together.
    arrays: the array entries of all records together, including repeated ones. The largest published models
        have a few thousand tensors. 65 536 leaves room for optimiser state per layer.
    array_bytes: one serialised array. 4 GiB is the embedding table of the largest open models in float32. The
        receiver needs memory for one whole array when it aggregates.
    message_bytes: the header and all distinct arrays, whether they are sent or already held. 1 TiB is the
        most that spec.communication.maximumMessageBytes accepts, and the hub uses that field instead. At an
        edge, the memory and the scratch space that its owner grants are the limit.
    """

    header_bytes: int = 16 * 1024**2
    header_fields: int = 2 * MAX_HELD_ARRAYS
    header_numbers: int = 2 * 1024**2
    arrays: int = MAX_HELD_ARRAYS
    array_bytes: int = 4 * 1024**3
    message_bytes: int = 1024**4


DEFAULT_MESSAGE_LIMITS = MessageLimits()

HANDSHAKE_SECONDS = 10
"""A connection that does not finish its TLS handshake within this time is closed, so that it does not block
others.
"""

REMEMBERED_TRANSFERS = 4096
"""How many ids of finished transfers a receiver remembers, to recognise repeated ones. A sender repeats only
unconfirmed messages, and never has nearly as many.
"""


SMALLEST_WANTED_CHUNK_BYTES = 16 * 1024
"""Shorter chunks are never sent, even if a receiver requests them, because each costs as much work as 30 KB
of data.
"""


def chunk_bytes(requested: int = 0) -> int:
    """Return the length of chunks. requested: the longest chunk for this connection; 0 for any."""
    return min(CHUNK_BYTES, max(SMALLEST_WANTED_CHUNK_BYTES, requested)) if requested else CHUNK_BYTES


MAX_OUTPUT_LINES, MAX_OUTPUT_LINE_CHARACTERS, MAX_OUTPUT_BYTES = 200, 2000, 32 * 1024
"""The limits of one frame with lines of a ClientApp."""
