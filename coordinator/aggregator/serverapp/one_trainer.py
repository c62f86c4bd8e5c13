"""The Grid of a training with spec.clusters.trainOnly: one cluster trains, and all clusters evaluate.

The app sees all nodes, so one that waits for several starts as usual. Its queries reach all of them, so the
model gets the same columns and classes as that of the whole federation, and the others can evaluate it. Each
cluster's own model has its own training, so it starts with fresh state.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable

from flwr.app import Message

from coordinator.aggregator.rounds import events
from coordinator.aggregator.serverapp import grid


class OneTrainerGrid(grid.HanseGrid):
    """Set `trainer` before the app runs."""

    trainer: int
    """The node that gets every Train message."""

    def _push_without_waiting(self, messages: Iterable[Message]) -> list[str]:
        """The app expects an id for each message, so the trainer gets all of them.

        The app's messages keep their nodes. Otherwise FedBuff would take these for idle, and send ever more.
        """
        batch = list(messages)
        addressed = [(message, message.metadata.dst_node_id) for message in filter(_trains, batch)]
        for message, _ in addressed:
            message.metadata.dst_node_id = self.trainer
        try:
            return super()._push_without_waiting(batch)
        finally:
            for message, node in reversed(addressed):
                message.metadata.dst_node_id = node

    def _exchange(self, phase: grid.Phase, timeout: float | None) -> list[Message]:
        """Send one Train message: the trainer's own, or the first if the app has not sampled it."""
        training = [pair for pair in phase.sent if _trains(pair[0])]
        if not training:
            return super()._exchange(phase, timeout)
        message, outgoing = min(training, key=lambda pair: pair[0].metadata.dst_node_id != self.trainer)
        message.metadata.dst_node_id = outgoing.header.destination_node_id = self.trainer
        sent = [pair for pair in phase.sent if pair[0] is message or not _trains(pair[0])]
        return super()._exchange(dataclasses.replace(phase, sent=sent), timeout)


def _trains(message: Message) -> bool:
    return events.kind_of(message.metadata.message_type) is events.Kind.TRAIN
