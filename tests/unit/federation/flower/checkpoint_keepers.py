"""Keeps a strategy's checkpoints in memory."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from federation.flower import kept_rounds
from tests.unit.federation.flower import round_keepers as kept

ROUNDS = 5


class MemoryKeeper(kept.MemoryKeeper):
    """Remembers what was said to be under way."""

    def begins(
        self, roots: Mapping[str, object], num_rounds: int, *, sends_again: bool = False
    ) -> kept_rounds.Past:
        assert (sends_again, num_rounds) == (True, ROUNDS)
        self.under_way: list[str] = []
        return super().begins(roots, num_rounds)

    def ended(self, server_round: int, roots: Mapping[str, object], under_way: Iterable[str] = ()) -> None:
        self.under_way += under_way
        super().ended(server_round, roots)
