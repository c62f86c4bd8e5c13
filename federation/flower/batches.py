"""Lets Flower's loop send each phase of a round as one batch, and wait for it without polling.

`Strategy.start` sends through a helper that pushes the messages and then pulls once a second. It gets the
replies in their order of arrival, which decides the last bits of an average, and it turns a node that is away
into an error reply. `BatchGrid.send_and_receive` sorts the replies, retries, and waits for such a node, so
the helper is redirected there.

An app may pass its own Grid around Hanse's, and then gets the same call. If that Grid has its code only in
`push_messages` or `pull_messages`, each is called once instead: Hanse's Grid holds the pushed messages, and
the pull sends them as one batch.
"""

from __future__ import annotations

import abc
import contextlib
import contextvars
import dataclasses
import functools
import sys
from collections.abc import Callable, Iterable, Iterator
from typing import Final, TypeVar

from flwr.app import Message
from flwr.serverapp import Grid
from flwr.serverapp.strategy import Strategy

from federation.flower import messages as flower_messages

HELPER: Final = "send_and_receive"

_Helper = Callable[[Grid, Iterable[Message], float], list[Message]]
_Value = TypeVar("_Value")


@dataclasses.dataclass
class _HeldBatch:
    """The messages that an app's Grid has pushed for the helper, by the ids that it got for them."""

    timeout: float
    messages: dict[str, Message] = dataclasses.field(default_factory=dict)


_held_batch: contextvars.ContextVar[_HeldBatch | None] = contextvars.ContextVar("held", default=None)
_sending_grid: contextvars.ContextVar[Grid | None] = contextvars.ContextVar("sending", default=None)
"""The Grid whose `send_and_receive` is running for the helper. It may call the helper in turn."""


class BatchGrid(Grid):
    """A Grid whose `send_and_receive` returns the replies in a fixed order."""

    @abc.abstractmethod
    def _push_without_waiting(self, messages: Iterable[Message]) -> list[str]: ...

    @abc.abstractmethod
    def _pull_arrived(self, message_ids: Iterable[str] | None) -> list[Message]: ...

    def push_messages(self, messages: Iterable[Message]) -> list[str]:
        """Send messages. `pull_messages` fetches their replies."""
        if (held := _held_batch.get()) is None:
            return self._push_without_waiting(messages)
        pushed = {f"held-{number}": message for number, message in enumerate(messages, len(held.messages))}
        held.messages.update(pushed)
        for message_id, message in pushed.items():
            flower_messages.set_message_id(message, message_id)
        return list(pushed)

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
        if (held := _held_batch.get()) is None:
            return self._pull_arrived(message_ids if reply_to_message_ids is None else reply_to_message_ids)
        batch, held.messages = held.messages, {}
        replies = list(self.send_and_receive(batch.values(), timeout=held.timeout))
        held_ids = {message.metadata.message_id: held_id for held_id, message in batch.items()}
        for reply in replies:
            flower_messages.set_answered(reply, held_ids[reply.metadata.reply_to_message_id])
        return replies


def _exchange(grid: Grid, messages: list[Message], timeout: float) -> list[Message]:
    own_methods = set(dir(type(grid)))  # without those that `__getattr__` passes on
    only_pushes_or_pulls = HELPER not in own_methods and own_methods & {"push_messages", "pull_messages"}
    if not only_pushes_or_pulls and grid is not _sending_grid.get():
        with _setting(_sending_grid, grid), contextlib.suppress(NotImplementedError):
            return list(grid.send_and_receive(messages, timeout=timeout))
    with _setting(_held_batch, _HeldBatch(timeout)):
        return list(grid.pull_messages(list(grid.push_messages(messages))))


@contextlib.contextmanager
def _setting(variable: contextvars.ContextVar[_Value], value: _Value) -> Iterator[None]:
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


def install() -> None:
    """Redirect Flower's helper. Call this before the app is imported, which may import the helper too.

    Flower 1.42 has no helper, because its loop calls the Grid. The self-test checks the effect either way.
    """
    flowers: _Helper | None = vars(sys.modules[Strategy.__module__]).get(HELPER)
    if flowers is None or hasattr(flowers, "__wrapped__"):
        return

    @functools.wraps(flowers)
    def send_and_receive(grid: Grid, messages: Iterable[Message], timeout: float) -> list[Message]:
        if isinstance(grid, BatchGrid):
            return list(grid.send_and_receive(messages, timeout=timeout))
        return _exchange(grid, list(messages), timeout)

    for name, module in list(sys.modules.items()):
        if name.startswith("flwr.") and vars(module).get(HELPER) is flowers:
            setattr(module, HELPER, send_and_receive)
