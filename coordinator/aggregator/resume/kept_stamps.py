"""Lets clients keep getting the run name that an earlier process of the ServerApp has sent.

A restarted app computes a name such as `run-20270105-1437` again, and clients that keep their state under it
would begin anew. So a config text with a stamp that was the same in all earlier messages replaces the first
value of the new process. If that process goes on to send further values, the text is the time of each round
and not a name, and they leave as they are.

The texts are a fact of the journal, so snapshots keep them too.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable

import pydantic

from coordinator.aggregator.journal import database, schema
from coordinator.aggregator.resume import message_digests, restart_notes, stamps
from federation.wire import hanse_pb2 as pb

_TEXTS = pydantic.TypeAdapter(dict[str, str | None])


class KeptStamps:
    """The stamped config texts of one training. Thread-safe."""

    def __init__(self, journal: database.Journal, notes: restart_notes.RestartNotes) -> None:
        self._journal, self._notes = journal, notes
        self._lock = threading.Lock()
        self._sent: dict[str, str | None] = {}
        """By part of a message, the text that clients have got; None if they have got several."""
        with contextlib.suppress(ValueError):  # a fact has no checksum
            self._sent = _TEXTS.validate_json(journal.facts.get(schema.STAMPS, "{}"))
        self._computed: dict[str, str] = {}
        """The first value of each part in this process."""

    def restore(self, header: pb.MessageHeader, is_known: Callable[[str], bool]) -> None:
        """Put the earlier texts into a message. is_known: whether a text is the same in every process."""
        for name, value in message_digests.list_stamped(header):
            if value.HasField("text") and len(value.text) <= stamps.SHORT_TEXT_CHARACTERS:
                with self._lock:
                    value.text = self._choose(name, value.text, is_known)

    def _choose(self, name: str, text: str, is_known: Callable[[str], bool]) -> str:
        if name not in self._sent and len(self._sent) < message_digests.MAXIMUM_PARTS:
            self._record(name, text)
        sent, computed = self._sent.get(name), self._computed.setdefault(name, text)
        if sent is None or sent == text:
            return text
        if text == computed and stamps.mask(text) == stamps.mask(sent) and not is_known(text):
            self._notes.add(restart_notes.Topic.KEPT_STAMPS, [name])
            return sent
        self._record(name, None)
        return text

    def _record(self, name: str, text: str | None) -> None:
        self._sent[name] = text
        self._journal.append_fact(schema.STAMPS, _TEXTS.dump_json(self._sent).decode())
