"""Sends messages, confirmations and withdrawals to the clients' sessions.

A client answers each id once. So it knows a message by a *wire id*, which changes with each further attempt.
`client_ledger` translates between wire ids and message ids.
"""

from __future__ import annotations

import asyncio
import copy
import functools
from collections.abc import Callable
from typing import Protocol

from coordinator.aggregator import client_ledger
from coordinator.aggregator.driver import (
    payloads,
)
from coordinator.aggregator.journal import database
from federation.system import failpoints
from federation.wire.encoding import codec


class Session(Protocol):
    """A client's open stream. Its methods never block, and take wire ids."""

    def send(self, message_id: str, message: codec.OutgoingMessage) -> None:
        """Queue a message, or send it again if the client does not have it."""

    def confirm(self, message_id: str) -> None:
        """Tell the client that its reply to this message need not be sent again."""

    def withdraw(self, message_id: str, hang_seconds: float) -> None:
        """Tell the client that its reply to this message is no longer needed. See `retries.hang_seconds`."""

    def has_begun(self, message_id: str) -> bool:
        """Whether the client has the message or a part of it. It may be asked after the session's end."""

    def terminate(self, reason: str, message: str) -> None:
        """End the session permanently."""


class Standby(Session, Protocol):
    """A gate's call that stands in for a stopped client. It stays open next to the client's own sessions."""

    def announce_message(self) -> None:
        """Tell the gate that the node has a new message."""


class ClientLinks:
    """The session of each node. What is said to a disconnected node is lost; the machine repeats messages."""

    def __init__(self, journal: database.Journal, loop: asyncio.AbstractEventLoop) -> None:
        self._journal, self._loop = journal, loop
        self.ledger = client_ledger.ClientLedger({}, lambda *_: None, client_ledger.NoJournal())
        self.sent_count = 0
        self.standbys: dict[int, Standby] = {}
        self._sessions: dict[int, Session] = {}
        self._latest_sessions: dict[int, Session] = {}
        """Ended sessions stay here, because they know what their clients have received."""

    def add(self, node: int, session: Session) -> None:
        self._sessions[node] = self._latest_sessions[node] = session

    def add_standby(self, node: int, standby: Standby) -> bool:
        """Replace the node's standby. Return whether the node has no session of its client."""
        earlier, self.standbys[node] = self.standbys.get(node), standby
        if earlier is not None:
            earlier.terminate("SessionReplaced", "the gate opened a newer standby")
        return self._sessions.get(node) in (None, earlier)

    def remove(self, node: int, session: Session) -> bool:
        """Forget an ended session. Return False if it was replaced or terminated before."""
        if self.standbys.get(node) is session:
            del self.standbys[node]
        if self._sessions.get(node) is not session:
            return False
        del self._sessions[node]
        return True

    def get_wire_id(self, push: payloads.Push) -> str:
        return self.ledger.wire_id(push.message_id, push.node)

    def has_begun(self, push: payloads.Push) -> bool:
        """Whether the client has received this message, or a part of it."""
        session = self._latest_sessions.get(push.node)
        return session is not None and session.has_begun(self.get_wire_id(push))

    def send(self, push: payloads.Push) -> None:
        if (standby := self.standbys.get(push.node)) is not None:
            standby.announce_message()
        if (session := self._sessions.get(push.node)) is None:
            return
        wire_id, outgoing = self.get_wire_id(push), push.outgoing
        if wire_id != push.message_id:
            outgoing = codec.OutgoingMessage(copy.copy(outgoing.header), outgoing.arrays)
            outgoing.header.message_id = wire_id
        self.sent_count += 1
        session.send(wire_id, outgoing)

    def confirm(self, wire_id: str, node: int) -> None:
        """Confirm a reply. The client then deletes it, so the journal must have it first."""

        def confirm_now() -> None:
            failpoints.reach("aggregator.reply-written")
            if session := self._sessions.get(node):
                session.confirm(wire_id)
            failpoints.reach("aggregator.reply-confirmed")

        self.call_when_durable(confirm_now)

    def withdraw(self, wire_id: str, node: int, hang_seconds: float) -> None:
        """Withdraw a message. The client may then skip it, so the journal must have its result first."""

        def withdraw_now() -> None:
            if session := self._sessions.get(node):
                session.withdraw(wire_id, hang_seconds)

        self.call_when_durable(withdraw_now)

    def call_when_durable(self, call: Callable[[], object]) -> None:
        """Make a call on the event loop, once the journal's present entries are on the disk."""
        self._journal.call_when_durable(functools.partial(self._loop.call_soon_threadsafe, call))

    def terminate(self, node: int, reason: str, message: str) -> None:
        for session in filter(None, (self._sessions.pop(node, None), self.standbys.pop(node, None))):
            session.terminate(reason, message)

    def terminate_all(self, reason: str, message: str) -> None:
        standbys, self.standbys = self.standbys, {}
        for session in (*self._sessions.values(), *standbys.values()):
            session.terminate(reason, message)
