"""`python -m tests.bench.masks`: the CPU seconds that masks add to a gate's round, for 100 MB."""

from __future__ import annotations

import itertools
import secrets
import sys
import time

import numpy as np
from flwr.app import ArrayRecord, RecordDict

from edge_agent.gate.filtering import drafts, reading
from edge_agent.gate.masking import updates
from federation.flower import messages as flower_messages
from federation.masks import member, messages, unmasking
from federation.policy import members

VALUES = 25_000_000


def seconds_to_read(draft: drafts.Draft) -> float:
    began = time.process_time()
    sum(map(len, itertools.chain.from_iterable(draft.contents)))
    return time.process_time() - began


def measure(count: int, request: reading.Request) -> tuple[float, float, float]:
    """Return the seconds for the protocol's steps, for a masked reply, and for a plain one."""
    keys = [secrets.token_bytes(32) for _ in range(count)]
    gates = [member.Member(key, bytes(32), 100, 3, None, member.Memory(sealing_key=key)) for key in keys]
    identities = tuple(gate.introduce() for gate in gates)
    invitation = messages.Invitation(members=identities, invited=tuple(range(count)), question=bytes(32))
    began = time.process_time()
    offered = dict(enumerate(gate.offer(invitation, "a-1", secrets.token_bytes(32)) for gate in gates))
    view = messages.View(offers=tuple(answer.offer for answer in offered.values()))
    receipts = {gate.index: gate.receipt(gate.accept(view, bytes(32))) for gate in gates}
    arrivals = messages.Arrivals(view=view, receipts=receipts)
    signatures = {gate.index: gate.confirm(arrivals) for gate in gates}
    for gate in gates:
        gate.reveal(unmasking.request(gate.index, arrivals, signatures, offered))
    steps_seconds = (time.process_time() - began) / count
    accepted = gates[0].accept(view, bytes(32))
    masked = updates.mask_draft(
        drafts.draft_reply(request, request.unchanged),
        request.unchanged,
        None,
        grid=accepted.grid,
        weight=100,
        masks=gates[0].masks(accepted),
        signature=receipts[0],
        on_complete=lambda digest: None,
    )
    return (
        steps_seconds,
        seconds_to_read(masked),
        seconds_to_read(drafts.draft_reply(request, request.unchanged)),
    )


def main() -> None:
    model = ArrayRecord([np.random.default_rng(1).standard_normal(VALUES, np.float32)])
    sent = flower_messages.content_to_wire(RecordDict({"arrays": model}))
    sent.header.message_type = "train"
    request = reading.read_request(
        sent, members.UNLIMITED, examples=100, is_last_round=False, filter_names=()
    )
    for count in (3, 4, 13, 40):
        steps, masked, plain = np.median([measure(count, request) for _ in range(3)], 0)
        sys.stdout.write(
            f"{count} members: {steps + masked - plain:.2f} s more "
            f"(steps {steps:.2f}, masked reply {masked:.2f}, plain reply {plain:.2f})\n"
        )


if __name__ == "__main__":
    main()
