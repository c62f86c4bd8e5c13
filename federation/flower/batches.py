"""Lets Flower's loop send each phase of a round as one batch, and wait for it without polling.

`Strategy.start` sends through a helper that pushes the messages and then pulls once a second. It gets the
replies in their order of arrival, which decides the last bits of an average, and it turns a node that is away
into an error reply. `BatchGrid.send_and_receive` sorts the replies, retries, and waits for such a node, so
the helper is redirected there.

An app may pass its own Grid around Hanse's, and Flower would call its `push_messages` and `pull_messages`.
In that case the helper runs unchanged, but the inner push waits for the whole batch, so that the first pull
returns all replies.
"""

from __future__ import annotations

import abc
import contextvars
import dataclasses
import functools
import sys
from collections.abc import Callable, Iterable
from typing import Final

from flwr.app import Message
from flwr.serverapp import Grid
from flwr.serverapp.strategy import Strategy

HELPER: Final = "send_and_receive"

_Helper = Callable[[Grid, Iterable[Message], float], list[Message]]


@dataclasses.dataclass
class _HelperCall:
    """A call of Flower's helper with an app's own Grid. replies: those that it has not pulled yet."""

    timeout: float
    replies: list[Message] = dataclasses.field(default_factory=list)


_helper_call: contextvars.ContextVar[_HelperCall | None] = contextvars.ContextVar("helper", default=None)


class BatchGrid(Grid):
    """A Grid whose `send_and_receive` returns the replies in a fixed order."""

    @abc.abstractmethod
    def _push_without_waiting(self, messages: Iterable[Message]) -> list[str]: ...

    @abc.abstractmethod
    def _pull_arrived(self, message_ids: Iterable[str] | None) -> list[Message]: ...

    def push_messages(self, messages: Iterable[Message]) -> list[str]:
        """Send messages. `pull_messages` fetches their replies."""
        if (call := _helper_call.get()) is None:
            return self._push_without_waiting(messages)
        batch = list(messages)
        call.replies += self.send_and_receive(batch, timeout=call.timeout)
        answered = {reply.metadata.reply_to_message_id for reply in call.replies}
        # The helper does not wait for a message whose id is empty.
        sent_ids = (message.metadata.message_id for message in batch)
        return [message_id if message_id in answered else "" for message_id in sent_ids]

    def pull_messages(
        self, reply_to_message_ids: Iterable[str] | None = None, *, message_ids: Iterable[str] | None = None
    ) -> list[Message]:
        """Return new replies since the last call. Each reply is returned once.

        Args:
            reply_to_message_ids: The messages whose replies are wanted; None for all pushed messages.
            message_ids: Flower's deprecated name of that parameter.

        Raises:
            TypeError: Both parameters are set.
        """
        if reply_to_message_ids is not None and message_ids is not None:
            raise TypeError("pass only one of reply_to_message_ids and message_ids")
        if (call := _helper_call.get()) is None:
            return self._pull_arrived(message_ids if reply_to_message_ids is None else reply_to_message_ids)
        replies, call.replies = call.replies, []
        return replies


def install() -> None:
    """Redirect Flower's helper. Call this before the app is imported, which may import the helper too.

    Flower 1.42 has no helper, because its loop calls the Grid. The self-test checks the effect either way.
    """
    flowers: _Helper | None = vars(sys.modules[Strategy.__module__]).get(HELPER)
    if flowers is None or hasattr(flowers, "__wrapped__"):
        return

    @functools.wraps(flowers)
    def send_and_receive(grid: Grid, messages: Iterable[Message], timeout: float) -> list[Message]:
        # A thin wrapper that passes everything on with `__getattr__` can only mean its `send_and_receive`.
        has_own_push_or_pull = hasattr(type(grid), "push_messages") or hasattr(type(grid), "pull_messages")
        if isinstance(grid, BatchGrid) or not has_own_push_or_pull:
            return list(grid.send_and_receive(messages, timeout=timeout))
        token = _helper_call.set(_HelperCall(timeout))
        try:
            return flowers(grid, messages, timeout)
        finally:
            _helper_call.reset(token)

    for name, module in list(sys.modules.items()):
        if name.startswith("flwr.") and vars(module).get(HELPER) is flowers:
            setattr(module, HELPER, send_and_receive)
