"""Gives ids to messages, and knows which ids belong to the course of the training that the journal has.

An id is `PREFIX-NUMBER-NODE`. The numbers go on from those in the journal. A journal can go back in time: a
volume is restored from a snapshot, or `RestartRound` discards entries. Then numbers are used again, but
clients remember the ids that they have answered. So each process has a prefix of its own, and each earlier
prefix is valid only up to the number that the journal had reached.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterable

import pydantic

from coordinator.aggregator.journal import database, entries, schema
from federation.wire.streams import outbox

_LAST_NUMBERS = pydantic.TypeAdapter(dict[str, int | None])


class MessageIds:
    """One thread at a time may take ids. Any thread may call `is_recorded`."""

    def __init__(self, journal: database.Journal, recorded_ids: int) -> None:
        """Choose the prefix of this process. recorded_ids: the highest number in the journal.

        Raises: JournalUnusableError.
        """
        self._journal = journal
        self.last_number = recorded_ids
        self.course = self._prefix = journal.ensure_fact(schema.PREFIX, _word)
        """It changes when entries are discarded or opened again."""
        self._last_numbers: dict[str, int | None] = {self._prefix: None}
        """By prefix; None: no limit."""
        self._discarded_ids = frozenset(journal.facts.get(schema.DISCARDED_IDS, "").split())
        """A retry has removed these messages on purpose, so their replies are no sign of lost work."""
        if schema.PREFIX in journal.facts:
            self._last_numbers |= _prefixes_in(entry for entry, _ in journal.recovered) | _stored(journal)
            self._take_prefix(recorded_ids)

    def of_batch(self, nodes: Iterable[int]) -> tuple[str, list[str]]:
        """Return the ids of a new batch and of its messages."""
        batch_id = f"{self._prefix}-batch-{self._next_number()}"
        return batch_id, [f"{self._prefix}-{self._next_number()}-{node:x}" for node in nodes]

    def discard_after(self, number: int) -> None:
        """Record that the messages above this number will be discarded. Raises: JournalUnusableError."""
        self._take_prefix(number)
        self.course = self._journal.replace_fact(schema.PREFIX, self._prefix)

    def is_of_history(self, message_id: str) -> bool:
        """Whether the id is of this training, since it last began at its first message."""
        return outbox.history_of(message_id) == outbox.history_of(self._prefix)

    def is_recorded(self, message_id: str) -> bool:
        """Whether the journal has this message, or a snapshot of its rounds. Any text is a valid argument."""
        without_attempt = message_id.rpartition(".")[0]
        if message_id in self._discarded_ids or without_attempt in self._discarded_ids:
            return True
        last_number = self._last_numbers.get(message_id.partition("-")[0], -1)
        return last_number is None or outbox.number_of(message_id) <= last_number

    def _next_number(self) -> int:
        self.last_number += 1
        return self.last_number

    def _take_prefix(self, last_valid: int) -> None:
        if last_valid:
            self._prefix = outbox.another_prefix(self._prefix, _word())
            earlier = {
                prefix: last_valid if last is None else min(last, last_valid)
                for prefix, last in self._last_numbers.items()
            }
        else:  # the training begins again, so clients must reset their state
            self._prefix, earlier = outbox.another_prefix(_word(), _word()), {}
            self.course = self._journal.replace_fact(schema.PREFIX, self._first_prefix())
        self._last_numbers = earlier | {self._prefix: None}
        self._journal.replace_fact(schema.PREFIXES, _LAST_NUMBERS.dump_json(self._last_numbers).decode())

    def _first_prefix(self) -> str:
        """Return the fact of a new history. Without entries it says that none was discarded."""
        return self._prefix if self._journal.recovered else outbox.history_of(self._prefix)


def _word() -> str:
    return secrets.token_hex(4)


def _stored(journal: database.Journal) -> dict[str, int | None]:
    try:
        return _LAST_NUMBERS.validate_json(journal.facts.get(schema.PREFIXES, "{}"))
    except pydantic.ValidationError:  # a fact has no checksum, and the entries have the newest prefixes
        return {}


def _prefixes_in(recorded: Iterable[entries.Any]) -> dict[str, int | None]:
    """Return the prefixes of the recorded messages. An older release has not listed them."""
    batches = (entry for entry in recorded if isinstance(entry, entries.Pushed))
    return {message.message_id.partition("-")[0]: None for batch in batches for message in batch.messages}
