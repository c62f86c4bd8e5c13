"""The steps between the filtered replies of a route's copies and the one reply that leaves."""

from __future__ import annotations

import dataclasses
from collections.abc import Awaitable, Callable, Sequence
from typing import TypeAlias

from edge_agent.gate.filtering import drafts, reading
from edge_agent.gate.filters import chain, replies
from federation.api.owner_rules import release
from federation.api.statuses.training_privacy import NoiseReason
from federation.masks import messages as mask_messages
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec

Ask: TypeAlias = Callable[[int], Awaitable[replies.Reply | None]]
"""Gives the message to the copy with this number, from 0, and returns its filtered reply. None: it failed,
was stopped or took longer than the release allows. It may be cancelled.
"""

NeededNoise: TypeAlias = Callable[[bytes, mask_messages.Sums | None], mask_messages.Noise | None]
"""Takes the two fields of an invitation."""


async def ask_only_copy(request: reading.Request, ask: Ask) -> replies.Reply:
    reply = await ask(0)
    if reply is None:
        raise replies.Stopped("no reply passed the filters")
    return reply


@dataclasses.dataclass(frozen=True, slots=True)
class Steps:
    """What privacy and secure aggregation replace. `answer` and `encode` run on a thread, and may block.

    An exception stops the reply, and the hub reads only the text of a `replies.Refused`. If the gate dies
    before a reply is on its disk, the steps run again for that message.

    answer: returns the gate's own reply to a message, which no copy gets and which leaves at once; otherwise
        None. It sees each message first, also while the steps below work on an earlier one.
    load_filters: returns the filters for the reply of each copy.
    prepare: checks or changes a request before any copy gets it.
    combine: asks copies, for one message at a time. It is cancelled if the hub withdraws the message.
    encode: turns the combined reply into the message that leaves.
    compute_needed_noise: what `combine` would add to the reply to a question, if masks may share that.
    sharing: whether the owner lets members of any size share that noise.
    greet: adds to the gate's hello.
    waits_for_client: the gate first connects to the hub when a client is ready, on the time grid.
    """

    answer: Callable[[codec.OutgoingMessage], drafts.Draft | None] = lambda message: None
    load_filters: Callable[[release.Release], Sequence[chain.Link]] = chain.load
    prepare: Callable[[reading.Request], reading.Request] = lambda request: request
    combine: Callable[[reading.Request, Ask], Awaitable[replies.Reply]] = ask_only_copy
    encode: Callable[[reading.Request, replies.Reply], drafts.Draft] = drafts.draft_reply
    compute_needed_noise: NeededNoise = lambda question, sums: None
    sharing: NoiseReason = NoiseReason.DATASET_NOT_PRIVATE
    greet: Callable[[pb.ClientHello], None] = lambda hello: None
    waits_for_client: bool = True
