"""Flower's Grid over edges in the same process."""

from __future__ import annotations

import threading
import uuid
from collections.abc import Iterable, Mapping

from flwr.app import Message, RecordDict

from coordinator.aggregator.updates import consistency
from federation.flower import batches, host, messages
from hanse.simulation.dry_run import edges

RUN_ID = 1


class DirectGrid(batches.BatchGrid):
    def __init__(self, nodes: Mapping[int, edges.Edge], names: Mapping[int, str]) -> None:
        self._nodes, self._names = nodes, names
        self._replies: dict[str, Message] = {}
        self._lock = threading.Lock()  # Flower's older API sends from several threads
        self.last_evaluation: Message | None = None

    def set_run(self, run: host.Run) -> None:
        """Do nothing: there is only one run."""

    @property
    def run(self) -> host.Run:
        return host.make_run(RUN_ID)

    def create_message(
        self,
        content: RecordDict,
        message_type: str,
        dst_node_id: int,
        group_id: str,
        ttl: float | None = None,
    ) -> Message:
        return Message(content, dst_node_id, message_type, ttl=ttl, group_id=group_id)

    def get_node_ids(self) -> list[int]:
        return list(self._nodes)

    def get_nodes(self) -> list[host.NodeInfo]:
        return [host.describe_node(node, self._names[node]) for node in self._nodes]

    def _push_without_waiting(self, messages: Iterable[Message]) -> list[str]:
        with self._lock:
            return list(map(self._deliver, messages))

    def _pull_arrived(self, message_ids: Iterable[str] | None) -> list[Message]:
        wanted = list(self._replies if message_ids is None else message_ids)
        return [self._replies.pop(message_id) for message_id in wanted if message_id in self._replies]

    def send_and_receive(self, messages: Iterable[Message], *, timeout: float | None = None) -> list[Message]:
        # Flower's strategies stop if one edge lacks a metric, which an aggregator tolerates.
        return consistency.with_all_metrics(self._pull_arrived(self._push_without_waiting(messages)))

    def _deliver(self, message: Message) -> str:
        message_id = uuid.uuid4().hex
        messages.set_message_id(message, message_id)
        if message.metadata.message_type.startswith("evaluate"):
            self.last_evaluation = message
        self._replies[message_id] = self._nodes[message.metadata.dst_node_id](messages.to_wire(message))
        return message_id
