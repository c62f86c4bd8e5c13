"""Edges that answer a message with a function call."""

from __future__ import annotations

import asyncio
import dataclasses
import secrets
from collections.abc import Callable, Sequence
from pathlib import Path

from flwr.app import Array, Message

from edge_agent.agent.datasets import offers
from edge_agent.client import worker
from edge_agent.gate import routes
from edge_agent.gate.filtering import drafts, reading
from edge_agent.gate.filters import chain, replies
from edge_agent.gate.privacy import step
from edge_agent.parts import division_files, partitioning
from federation.flower import messages
from federation.masks import messages as mask_messages
from federation.masks import rules
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec
from hanse.common.session.errors import SimulationError

Edge = Callable[[codec.OutgoingMessage], Message]
NewWorker = Callable[[Path], worker.Worker]
"""Returns the app beside the data in this directory."""


def plain(app: worker.Worker) -> Edge:
    def answer(message: codec.OutgoingMessage) -> Message:
        def array_of(entry: pb.ArrayEntry) -> Array:
            return _array(entry, b"".join(drafts.read_chunks(message.arrays[entry.digest])))

        return app.answer(messages.to_flower(message.header, array_of)).reply

    return answer


@dataclasses.dataclass(frozen=True)
class Sharing:
    """How masks divide the noise of updates. shares: among how many gates."""

    shares: int


def plan_sharing(all_routes: Sequence[routes.Route], directory: Path) -> Sharing | None:
    """Return None if each gate adds the full noise. directory: has no budget."""
    gates = [step.PrivacyStep(route, route.privacy, directory) for route in all_routes if route.privacy]
    offered = (gate.compute_needed_noise(sums=mask_messages.Sums.ARRAYS) for gate in gates)
    meanings = [noise.meaning for noise in offered if noise is not None]
    if len(meanings) < len(all_routes) or len(set(meanings)) > 1:
        return None
    return Sharing(min(route.masks.known_members for route in all_routes if route.masks))


def private(
    route: routes.Route, offer: offers.Offer, new_worker: NewWorker, directory: Path, sharing: Sharing | None
) -> Edge:
    """Return an edge with a new division and a new budget, both in `directory`."""
    terms, release = route.privacy, route.release
    assert terms is not None
    assert release is not None
    order = division_files.PartitionRequest(
        source=offers.place(offer, directory),
        privacy=terms.privacy,
        secret=secrets.token_hex(),
        named_files=offers.named_files(offer),
        targets={part: directory / str(part) for part in range(terms.copies)},
        is_for_trainer=terms.has_trainer,
    )
    partitioning.divide(order)
    copies = [plain(new_worker(part)) for part in order.targets.values()]
    gate = step.PrivacyStep(route, terms, directory)
    filters = gate.load_filters(release)

    def answer(message: codec.OutgoingMessage) -> Message:
        is_last_round = reading.read_round(message.header) == route.rounds

        async def ask(copy: int) -> replies.Reply:
            return chain.apply(
                filters, reading.read_reply(request, messages.to_wire(copies[copy](message), "reply"))
            )

        try:
            request = reading.read_request(
                message, release, examples=offer.examples or 1, is_last_round=is_last_round, filter_names=()
            )
            if sharing and reading.is_training(message.header) and (noise := gate.compute_needed_noise()):
                shared = rules.SharedNoise(noise, noise.sigma / sharing.shares**0.5, b"")
                request = dataclasses.replace(request, shared_noise=shared, examples=terms.divisor)
            draft = drafts.draft_reply(request, asyncio.run(gate.combine(request, ask)))
        except replies.Refused as error:
            raise SimulationError(f"a gate would refuse this training: {error}") from error
        contents = iter(draft.contents)
        return messages.to_flower(draft.header, lambda entry: _array(entry, b"".join(next(contents))))

    return answer


def _array(entry: pb.ArrayEntry, content: bytes) -> Array:
    return Array(entry.dtype, tuple(entry.shape), entry.serialization, content)
