"""One message of secure aggregation in an honest round of four members. Parts: its kind, and its JSON.

The gate of member 0 reads the hub's messages, and the aggregator reads those of member 3.
"""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np

from federation.masks import keys, member, messages, ring, rules, unmasking
from tests.fuzz import inputs

_SIGNING_KEYS = [keys.derive("signing key", index) for index in range(4)]
_QUESTION, _LABEL, _SECRET = keys.derive("the model"), "a-1", keys.derive("secret", 0)
_NOISE = messages.Noise(step=1e-4, sigma=100.0)
_ARRIVED = (0, 1, 2)


class HonestRound:
    """before: the gate of member 0 before each kind of message."""

    def __init__(self) -> None:
        gates = [
            member.Member(key, bytes(32), 50, 3, None, member.Memory(sealing_key=keys.derive("sealing", key)))
            for key in _SIGNING_KEYS
        ]
        self.before = {messages.Invitation: dataclasses.replace(gates[0])}
        identities = tuple(gate.introduce() for gate in gates)
        self.invitation = messages.Invitation(members=identities, invited=(0, 1, 2, 3), question=_QUESTION)
        self.offered = {
            index: gate.offer(self.invitation, _LABEL, keys.derive("secret", index), _NOISE)
            for index, gate in enumerate(gates)
        }
        self.round = rules.Round(messages.View(offers=tuple(peer.offer for peer in self.offered.values())))
        self.before[messages.View] = self.before[messages.Arrivals] = dataclasses.replace(gates[0])
        receipts = {index: gates[index].receipt(self.round) for index in _ARRIVED}
        self.arrivals = messages.Arrivals(view=self.round.view, receipts=receipts)
        self.signatures = {index: gate.confirm(self.arrivals) for index, gate in enumerate(gates)}
        self.before[messages.Unmask] = dataclasses.replace(gates[0])
        self.unmask = [
            unmasking.request(index, self.arrivals, self.signatures, self.offered) for index in range(4)
        ]
        self.shares = {index: gates[index].reveal(self.unmask[index]) for index in (3, 2, 1, 0)}

    def gate(self, kind: type[messages.Message]) -> member.Member:
        return dataclasses.replace(self.before[kind])


_honest = functools.cache(HonestRound)


def _signed(message: Any, index: int) -> Any:
    signature = keys.sign(_SIGNING_KEYS[index % len(_SIGNING_KEYS)], message.digest())
    return message.model_copy(update={"signature": signature})


def _signed_view(view: messages.View) -> messages.View:
    return messages.View(offers=tuple(_signed(offer, offer.member) for offer in view.offers))


def _step(step: messages.Step) -> None:
    match request := step.root:
        case messages.Invitation():
            members = tuple(_signed(identity, index) for index, identity in enumerate(request.members))
            request = request.model_copy(update={"members": members})
            _honest().gate(messages.Invitation).offer(request, _LABEL, _SECRET, _NOISE)
        case messages.Arrivals():
            view, gate = _signed_view(request.view), _honest().gate(messages.Arrivals)
            receipts = {
                index: keys.sign(_SIGNING_KEYS[index % 4], view.digest()) for index in request.receipts
            }
            arrivals = messages.Arrivals(view=view, receipts=receipts)
            gate.confirm(arrivals)
            signatures = {index: keys.sign(key, arrivals.digest()) for index, key in enumerate(_SIGNING_KEYS)}
            gate.reveal(
                _honest().unmask[0].model_copy(update={"arrivals": arrivals, "signatures": signatures})
            )
        case messages.Unmask():
            _honest().gate(messages.Unmask).reveal(request)


def _view(view: messages.View) -> None:
    gate = _honest().gate(messages.View)
    accepted = gate.accept(_signed_view(view), _QUESTION)
    if noise := accepted.shared_noise(gate.index):
        noise.own_sigma(_NOISE.sigma)
    scale = accepted.grid.scale(np.dtype("f4"), (3,))
    steps = ring.to_steps(np.zeros(3), np.zeros(3), accepted.grid.weights[gate.index], scale)
    ring.Masker(gate.masks(accepted), "arrays", "w", (3,), scale).apply(steps)


def _offered(answer: messages.Offered) -> None:
    if answer.offer.member != 3:
        raise messages.StepRefusedError("the aggregator checks this with the signature")
    offered = _honest().offered | {3: answer}
    current = rules.Round(messages.View(offers=tuple(peer.offer for peer in offered.values())))
    for arrived in (current.hidden(_ARRIVED), current.hidden(offered)):
        current.shortfall(arrived, offered)
    unmasking.request(0, _honest().arrivals, _honest().signatures, offered)
    unmasking.opposite_masks(current, _ARRIVED, _honest().shares)


def _shares(answer: messages.Shares) -> None:
    unmasking.opposite_masks(_honest().round, _ARRIVED, _honest().shares | {3: answer})


def _identity(identity: messages.Identity) -> None:
    keys.is_signed(identity.gate_key, identity.digest(), identity.signature)


_READERS: dict[bytes, tuple[Any, Callable[[Any], object]]] = {
    b"Step": (messages.Step, _step),
    b"View": (messages.View, _view),
    b"Identity": (messages.Identity, _identity),
    b"Offered": (messages.Offered, _offered),
    b"Receipt": (messages.Receipt, messages.Receipt.digest),
    b"Shares": (messages.Shares, _shares),
}


def seeds() -> Iterator[list[bytes]]:
    honest = _honest()
    for step in (messages.Introduce(), honest.invitation, honest.arrivals, honest.unmask[0]):
        yield [b"Step", step.model_dump_json().encode()]
    receipt = messages.Receipt(signature=honest.arrivals.receipts[0], masked=(0, 1))
    for message in (
        honest.round.view,
        honest.invitation.members[3],
        honest.offered[3],
        receipt,
        honest.shares[3],
    ):
        yield [type(message).__name__.encode(), message.model_dump_json().encode()]


def read(parts: list[bytes]) -> bool:
    name, text = inputs.padded(parts, 2)
    kind, use = _READERS.get(name, _READERS[b"Step"])
    try:
        use(messages.parse(kind, text.decode(errors="replace")))
    except messages.StepRefusedError:
        return False
    return True
