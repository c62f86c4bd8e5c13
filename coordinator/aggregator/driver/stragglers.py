"""Keeps the messages whose rounds have ended without them, and their late replies.

A late reply can be checked only against its message. Each message holds a model, so at most two are kept for
each node. The round state machine decides whether a late reply counts.
"""

from __future__ import annotations

from collections.abc import Iterable

from coordinator.aggregator.driver import (
    client_links,
    payloads,
)
from coordinator.aggregator.rounds import events
from federation.api import training


class Stragglers:
    """What the driver still expects or holds of earlier rounds."""

    def __init__(self, links: client_links.ClientLinks) -> None:
        self._links = links
        self._last_missed: dict[int, payloads.Push] = {}
        self._finishing: dict[int, payloads.Push] = {}
        """With lateReplies: NextRound, the message on which each node works, however many rounds pass."""
        self._late_replies: dict[str, payloads.ReceivedReply] = {}

    def add(self, push: payloads.Push, policy: training.LateReplies) -> None:
        """Keep a message whose round no longer waits for its reply."""
        self._last_missed[push.node] = push
        if policy is not training.LateReplies.NEXT_ROUND:
            self._finishing.pop(push.node, None)
            return
        is_training = events.kind_of(push.outgoing.header.message_type) is events.Kind.TRAIN
        earlier = self._finishing.get(push.node)
        is_busy = earlier is not None and self._links.has_begun(earlier)  # a restarted client has lost it
        if is_training and self._links.has_begun(push) and not is_busy:
            self._finishing[push.node] = push

    def restore(self, late_messages: Iterable[payloads.LateMessage]) -> None:
        """Take over the late messages of an earlier process."""
        for late in late_messages:
            if late.reply is None:
                self._last_missed[late.push.node] = self._finishing[late.push.node] = late.push
            else:
                self._late_replies[late.push.message_id] = late.reply

    def find_finishing(self, wire_id: str, node: int) -> payloads.Push | None:
        """Return the message if the node is to answer it although its round is over."""
        push = self._finishing.get(node)
        return push if push is not None and self._links.get_wire_id(push) == wire_id else None

    def find_missed(self, message_id: str, node: int) -> payloads.Push | None:
        """Return the message if it is the last one that the node has missed."""
        push = self._last_missed.get(node)
        return push if push is not None and push.message_id == message_id else None

    def forget_finishing(self, wire_id: str, node: int) -> None:
        if self.find_finishing(wire_id, node):
            del self._finishing[node]

    def forget_missed(self, message_id: str, node: int) -> None:
        if self.find_missed(message_id, node):
            del self._last_missed[node]

    def keep_reply(self, reply: payloads.ReceivedReply) -> None:
        self._late_replies[reply.message_id] = reply

    def pop_reply(self, message_id: str) -> payloads.ReceivedReply | None:
        return self._late_replies.pop(message_id, None)

    def list_messages(self) -> dict[str, tuple[str, str]]:
        """Return type and group of each message whose late reply has arrived, or may still arrive."""
        messages = {
            push.message_id: (push.outgoing.header.message_type, push.outgoing.header.group_id)
            for push in (*self._finishing.values(), *self._last_missed.values())
        }
        for message_id, reply in self._late_replies.items():
            metadata = reply.build(message_id).metadata
            messages[message_id] = (metadata.message_type, metadata.group_id)
        return messages
