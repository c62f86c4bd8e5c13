"""From the replies of three apps, through the gates' masks, to the averages and sums at the hub."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, Message, RecordDict

from coordinator.aggregator.masked import updates
from edge_agent.gate.filtering import drafts, reading
from edge_agent.gate.masking import updates as masking
from federation.flower import messages as flower_messages
from federation.masks import keys, member, messages, ring, rules
from federation.policy import members
from tests.fakes import filtered_edge as fakes

WEIGHTS = (30, 50, 200)
AppReply = Callable[[int], dict[str, dict[str, Any]]]
"""Returns the arrays of a member's app, by record."""


def combined(kind: str, arrays: dict[str, Any], plan: messages.Plan, app: AppReply) -> dict[str, np.ndarray]:
    secrets = [bytes([number]) * 32 for number in range(3)]
    gates = [
        member.Member(secret, bytes(32), weight, 3, None, member.Memory(sealing_key=secret))
        for secret, weight in zip(secrets, WEIGHTS, strict=True)
    ]
    identities = tuple(gate.introduce() for gate in gates)
    invitation = messages.Invitation(members=identities, invited=(0, 1, 2), question=bytes(32))
    offers = tuple(gate.offer(invitation, "a-1", gate.signing_key).offer for gate in gates)
    current = rules.Round(messages.View(offers=offers))
    sent = fakes.message("a-2", arrays, kind)
    messages.attach(sent.header, plan)
    request = reading.read_request(sent, members.UNLIMITED, examples=1, is_last_round=False, filter_names=())
    request = dataclasses.replace(request, has_all_metrics=plan.has_own_arrays)
    if plan.has_only_own_arrays:
        request = dataclasses.replace(request, unchanged=dataclasses.replace(request.unchanged, arrays=()))
    arrived = []
    for gate, identity in zip(gates, identities, strict=True):
        records = {
            record: ArrayRecord({name: Array(np.asarray(values)) for name, values in named.items()})
            for record, named in app(gate.index).items()
        }
        reply = reading.read_reply(request, fakes.reply("a-2", RecordDict(records)))
        draft = masking.mask_draft(
            drafts.draft_reply(request, reply),
            reply,
            plan,
            grid=current.grid,
            weight=gate.weight,
            masks=gate.masks(current),
            signature=gate.receipt(current),
            on_complete=lambda digest: None,
        )
        arrived.append(updates.read(received(draft), sent, current, identity.gate_key))
    own_masks = [current.own_mask(keys.derive("seed", secret)) for secret in secrets]
    opposite = [dataclasses.replace(mask, is_added=False) for mask in own_masks]
    results = updates.combined(arrived, opposite, sum(WEIGHTS), None)
    return {f"{slot.record}/{slot.name}": array.numpy() for slot, array in results.items()}


def received(draft: drafts.Draft) -> Message:
    contents = iter(draft.contents)
    return flower_messages.to_flower(
        draft.header,
        lambda entry: Array(entry.dtype, tuple(entry.shape), entry.serialization, b"".join(next(contents))),
    )


def test_a_query_gives_exact_sums_of_each_kind_of_array() -> None:
    def app(index: int) -> dict[str, dict[str, Any]]:
        arrays = {
            "large": np.array([2**60 + index, -index]),
            "small": np.full(ring.BLOCK + 1, 200, np.uint8),
            "flags": np.array([True, index == 1]),
            "columns": np.asfortranarray(np.arange(6, dtype=[">i4", "<i8", "<u2"][index]).reshape(2, 3)),
            "floats": np.array(1000.0 + index, np.float32),
            "empty": np.zeros((0, 2)),
        }
        return {"table": arrays}

    sums = combined("query", {"input": np.ones(2)}, messages.Plan(has_model=False, has_own_arrays=True), app)
    assert {name: (values.dtype.name, values.tolist()) for name, values in sums.items()} == {
        "table/large": ("int64", [3 * 2**60 + 3, -3]),
        "table/small": ("int64", [600] * (ring.BLOCK + 1)),
        "table/flags": ("int64", [3, 1]),
        "table/columns": ("int64", [[0, 3, 6], [9, 12, 15]]),
        "table/floats": ("float32", 3003.0),
        "table/empty": ("float64", []),
    }


def test_arrays_in_the_record_of_the_model_are_averaged_and_all_others_summed() -> None:
    def app(index: int) -> dict[str, dict[str, Any]]:
        return {"renamed": {"w": [index + 0.5], "new": [1000 * index]}, "control": {"w": [index / 3]}}

    results = combined("train", {"w": [7.0]}, messages.Plan(has_model=True, has_own_arrays=True), app)
    mean = np.average([0, 1, 2], weights=WEIGHTS)
    expected = {"arrays/w": mean + 0.5, "arrays/new": 1000 * mean, "control/w": 1.0}
    assert {name: values.item() for name, values in results.items()} == pytest.approx(expected, abs=1e-7)


def test_under_a_release_counts_have_the_form_that_the_hub_sent() -> None:
    def app(index: int) -> dict[str, dict[str, Any]]:
        return {"arrays": {"events": [index, 7]}, "rows": {"ages": [61, 47]}}

    sums = combined("train", {"events": [0, 1]}, messages.Plan(has_model=False, has_own_arrays=False), app)
    assert {name: values.tolist() for name, values in sums.items()} == {"arrays/events": [3, 21]}
