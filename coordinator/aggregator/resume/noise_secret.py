"""Keeps the secret of a training's random numbers in its journal, so that a resume draws the same noise."""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Mapping

from flwr.app import Message

from coordinator.aggregator.journal import database, schema
from coordinator.aggregator.resume import call_history
from federation.flower import randomness
from federation.wire.streams import outbox


class NoiseSecret:
    """Connects the journal and the replies with `federation.flower.randomness`."""

    def __init__(
        self, journal: database.Journal, history: call_history.History, *, is_promised: bool
    ) -> None:
        """Read the secret, or draw and write it. Raises: JournalUnusableError."""
        # A journal with messages and no secret is from an older release. Its rounds replay without masks.
        fact = journal.ensure_fact(
            schema.NOISE_SECRET,
            lambda: f"{history.recorded_ids}:{secrets.token_hex(randomness.SECRET_BYTES)}",
        )
        self._journal, self._has_messages = journal, history.recorded_ids > 0
        older_ids = fact.partition(":")[0]
        self._older_ids = int(older_ids) if older_ids.isdecimal() else 0
        self.randomness = randomness.Randomness(
            fact.encode(), is_promised=is_promised, replays_unmasked=self._older_ids > 0, seed_secret=None
        )

    def choose_public_seed(self, run_id: int, run_config: Mapping[str, object]) -> int:
        """Return the seed with which this training has begun, or begins. Raises: JournalUnusableError."""
        seed = randomness.compute_public_seed(run_id, run_config)
        if seed == run_id:
            return seed
        # Up to 0.7.0, the run's id was the seed. A journal with messages and without this fact is that old.
        first_seed = run_id if self._has_messages else seed
        return int(self._journal.ensure_fact(schema.PUBLIC_SEED, lambda: str(first_seed)))

    def replied(self, replies: Iterable[Message]) -> None:
        """The Grid returns these replies to the app, from clients or from the journal."""
        self.randomness.replied(
            f"{reply.metadata.reply_to_message_id} {reply.has_error()}".encode()
            for reply in replies
            if outbox.number_of(reply.metadata.reply_to_message_id) > self._older_ids
        )
