"""A hub that makes offers of shared noise to real gates."""

import itertools
import pathlib
from typing import Any

from federation.api import gate_terms
from federation.masks import messages
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec
from tests.fakes import filtered_edge, owned_edge, trainers
from tests.fakes.owned_edge import Answer, OwnedEdge

MODEL = {"weights": [0.0]}
ARRAYS, METRICS = messages.Sums.ARRAYS, messages.Sums.METRICS


class Hub:
    """Each message meets a gate that has just read its owner's manifests."""

    def __init__(self, directory: pathlib.Path, first_round: int = 1) -> None:
        self.edges = [OwnedEdge(directory / name, name) for name in ("north", "south", "west")]
        self.north, self._ids = self.edges[0], itertools.count(1000 * first_round)
        self._round = first_round - 1
        for edge in self.edges:
            edge.set(
                rule=owned_edge.merge(owned_edge.TRAINER, {"privacy": {"secureAggregation": {}}}),
                dataset={"privacy": {"unit": "Record", "noise": "Shared", "replyTime": "WhenReady"}},
                training=owned_edge.MASKED,
                config_maps={gate_terms.KNOWN_MEMBERS: {peer.name: peer.key for peer in self.edges}},
            )

    def send(self, edge: OwnedEdge, message: codec.OutgoingMessage, step: messages.Message) -> Answer:
        messages.attach(message.header, step)
        message.header.message_id = f"m{next(self._ids)}"
        return owned_edge.exchange(edge, [message], trainers.sums(MODEL))[0]

    def ask(self, edge: OwnedEdge, step: messages.Message, kind: Any) -> Any:
        header = pb.MessageHeader(message_type=messages.MESSAGE_TYPE, group_id=f"series-{self._round}")
        answer = self.send(edge, codec.OutgoingMessage(header, {}), step)
        return messages.parse(kind, messages.text_in(answer.reply.header))

    def invite(self, kind: str, sums: messages.Sums | None) -> messages.View:
        self._round += 1
        invitation = messages.Invitation(
            members=tuple(self.ask(edge, messages.Introduce(), messages.Identity) for edge in self.edges),
            invited=(0, 1, 2),
            question=messages.question_of(filtered_edge.message("", MODEL, kind).header),
            sums=sums,
        )
        return messages.View(
            offers=tuple(self.ask(edge, invitation, messages.Offered).offer for edge in self.edges)
        )

    def ask_north(self, kind: str, view: messages.View) -> Answer:
        return self.send(self.north, filtered_edge.message("", MODEL, kind), view)
