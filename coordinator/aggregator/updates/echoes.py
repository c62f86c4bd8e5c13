"""Recognizes a training reply that only has the arrays that were sent, or those of the last reply. Pure.

It compares the digests in the headers, so it reads no array.
"""

from __future__ import annotations

from typing import Final

from coordinator.aggregator.rounds import events
from coordinator.aggregator.updates import checks, verification
from federation.api.owner_rules import release
from federation.flower import secagg
from federation.masks import messages as mask_messages
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec

_OF_GATES: Final = frozenset(
    {
        release.Notice.ARRAYS_WITHHELD,
        release.Notice.COUNTERS_UNCHANGED,
        release.Notice.INTEGERS_CLIPPED,
        release.Notice.ROUNDED,
    }
)
"""With these notices, a gate may have undone the app's change, and the training's message says so."""


def is_echo(sent: pb.MessageHeader, reply: pb.MessageHeader) -> bool:
    """Whether a reply to a training message has arrays, and each of them is one that was sent.

    One new array is enough to show work. That covers frozen layers, and apps that send sums with the model.
    """
    digests = list_digests(sent, reply)
    return bool(digests) and digests <= {entry.digest for entry in codec.entries_of(sent)}


def list_digests(sent: pb.MessageHeader, reply: pb.MessageHeader) -> frozenset[bytes]:
    """Return the digests of a training reply's arrays; none if they say nothing about the app's work."""
    is_masked = mask_messages.text_in(sent) or any(part.name == secagg.RECORD_NAME for part in sent.records)
    if events.kind_of(sent.message_type) is not events.Kind.TRAIN or is_masked:
        return frozenset()
    has_no_rows = verification.read_metrics(reply).get(checks.EXAMPLES_KEY) == 0
    if has_no_rows or _OF_GATES.intersection(reply.notices):
        return frozenset()
    has_values = any(
        entry.length_bytes and all(entry.shape) for _, entry in verification.iterate_arrays(reply)
    )
    return frozenset(entry.digest for entry in codec.entries_of(reply) if has_values)
