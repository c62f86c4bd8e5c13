"""Keeps finished rounds in memory."""

from __future__ import annotations

from collections.abc import Mapping

from federation.flower import kept_rounds, object_state
from tests.unit.federation.flower import object_restarts


class MemoryKeeper:
    """Keeps a snapshot of every round in memory. The next process restores one of them.

    raised: the number of rounds that was requested after each round.
    """

    def __init__(
        self,
        restore: int = 0,
        saved: Mapping[int, object_state.Written] | None = None,
        raised: Mapping[int, int] | None = None,
    ) -> None:
        self.kept: dict[int, object_state.Written] = dict(saved or {})
        self._restore, self._raised = restore, dict(raised or {})

    def begins(self, roots: Mapping[str, object], num_rounds: int) -> kept_rounds.Past:
        self._given = {name: roots[name] for name in roots if name != "initial_arrays"}
        self._origins = object_state.Origins(roots, lambda name: name.startswith("tests."))
        if not self._restore:
            return kept_rounds.Past()
        past = object_restarts.again(self.kept[self._restore], self._origins)
        return kept_rounds.Past(self._restore, past)

    def ended(self, server_round: int, roots: Mapping[str, object]) -> None:
        self.kept[server_round] = object_state.write({**self._given, **roots}, self._origins)

    def after(self, num_rounds: int) -> int:
        return self._raised.pop(num_rounds, num_rounds)
