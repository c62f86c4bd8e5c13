"""One round of the masking protocol, with all its parties in one process."""

from __future__ import annotations

import io
import random
from collections.abc import Collection, Iterable, Mapping

import numpy as np

from federation.masks import keys, member, messages, ring, rules, unmasking

QUESTION = keys.derive("the model")
SHAPE = (ring.BLOCK + 7,)
FLOAT32 = np.dtype("float32")


class MaskedRound:
    def __init__(self, count: int, *, demanded: int = 3, known: Mapping[int, Iterable[int]] = {}) -> None:
        """known: whom each owner knows; the others believe the hub."""
        self.random = random.Random(count)
        signing_keys = [self.random.randbytes(32) for _ in range(count)]
        fingerprints = [keys.fingerprint(keys.verifying_key(key)) for key in signing_keys]
        self.gates = [
            member.Member(
                signing_key=key,
                terms=bytes(32),
                weight=self.random.randint(20, 5000),
                known_members=demanded,
                known_keys={fingerprints[other] for other in known[index]} if index in known else None,
                memory=member.Memory(sealing_key=self.random.randbytes(32)),
            )
            for index, key in enumerate(signing_keys)
        ]
        identities = tuple(gate.introduce() for gate in self.gates)
        self.invitation = messages.Invitation(
            members=identities, invited=tuple(range(count)), question=QUESTION
        )
        self.changes = np.random.default_rng(count).normal(size=(count, *SHAPE)).astype(FLOAT32)
        self.steps: dict[int, ring.Values] = {}
        self.masked: dict[int, ring.Values] = {}
        self.receipts: dict[int, bytes] = {}

    def gate(self, index: int) -> member.Member:
        gate = self.gates[index]
        gate.memory = member.Memory.model_validate_json(gate.memory.model_dump_json())
        return gate

    def invite(
        self, indices: Iterable[int], label: str = "a-1", noise: Mapping[int, messages.Noise] = {}
    ) -> None:
        self.offered = {
            index: self.gate(index).offer(self.invitation, label, self.random.randbytes(32), noise.get(index))
            for index in sorted(indices)
        }
        self.round = rules.Round(self.view(self.offered))
        self.scale = self.round.grid.scale(FLOAT32, SHAPE)

    def view(self, indices: Iterable[int]) -> messages.View:
        return messages.View(offers=tuple(self.offered[index].offer for index in indices))

    def train(self, indices: Iterable[int], view: messages.View | None = None) -> None:
        for index in indices:
            gate = self.gate(index)
            accepted = gate.accept(view or self.round.view, QUESTION)
            steps = ring.to_steps(self.changes[index], np.zeros(SHAPE), gate.weight, self.scale)
            masker = ring.Masker(gate.masks(accepted), "arrays", "w", SHAPE, self.scale)
            masked = np.concatenate([masker.apply(block) for block in np.split(steps.copy(), [ring.BLOCK])])
            gate.use_masks(accepted, masked.tobytes())
            self.steps[index], self.masked[index], self.receipts[index] = (
                steps,
                masked,
                gate.receipt(accepted),
            )

    def arrivals(self, arrived: Iterable[int]) -> messages.Arrivals:
        return messages.Arrivals(
            view=self.round.view, receipts={index: self.receipts[index] for index in arrived}
        )

    def confirm(self, arrived: Collection[int], signers: Iterable[int]) -> dict[int, messages.Signature]:
        return {index: self.gate(index).confirm(self.arrivals(arrived)) for index in signers}

    def reveal(
        self, arrived: Iterable[int], signatures: Mapping[int, messages.Signature], holder: int
    ) -> messages.Shares:
        request = unmasking.request(holder, self.arrivals(arrived), signatures, self.offered)
        parsed = messages.parse(messages.Step, request.model_dump_json()).root
        assert isinstance(parsed, messages.Unmask)
        return self.gate(holder).reveal(parsed)

    def total(self, arrived: Collection[int], shares: Mapping[int, messages.Shares]) -> ring.Values:
        masks = unmasking.opposite_masks(self.round, arrived, shares)
        masker = ring.Masker(masks, "arrays", "w", SHAPE, self.scale)
        return np.concatenate(list(unmasking.sums([saved(self.masked[index]) for index in arrived], masker)))


def saved(values: ring.Values) -> bytes:
    np.save(file := io.BytesIO(), values)
    return file.getvalue()
