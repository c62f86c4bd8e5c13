"""Notes whether any cluster has done what the ServerApp asked of it.

The rules of a round do not cover an app with its own loop, nor an evaluation. Without this, a training in
which every reply was an error would look like any other.
"""

from __future__ import annotations

from collections.abc import Iterable

from flwr.app import Message

from coordinator.aggregator.rounds import events

_REVOCABLE_ROUNDS = 16
"""In a replay, the refusal of an update may be reported some rounds later."""


class Participation:
    """Only grows, so the app's threads need no lock. A resumed app notes the journal's replies again."""

    def __init__(self) -> None:
        self.has_sent = False
        """Whether the app has sent a message."""
        self._awaited: set[events.Kind] = set()
        self._answered: set[events.Kind] = set()
        self._evaluation_round = self._evaluated_round = -1

    def note(self, kind: events.Kind, round_number: int, replies: Iterable[Message]) -> None:
        """The app has waited for replies of this kind, and has got these."""
        is_answered = not all(reply.has_error() for reply in replies)
        if is_answered:
            self._answered.add(kind)
        self._awaited.add(kind)
        if kind is events.Kind.EVALUATE:
            if is_answered:
                self._evaluated_round = round_number
            self._evaluation_round = round_number

    def restore_rounds(self) -> None:
        """A snapshot stands for rounds that an earlier process has trained, whose replies are gone."""
        self.has_sent = True
        self._answered.add(events.Kind.TRAIN)

    def lacks_replies(self, *, has_model: bool) -> bool:
        """Whether nobody has answered at all, or nobody has trained the model that would be stored."""
        unanswered = self._awaited - self._answered
        return bool(unanswered) and (not self._answered or (has_model and events.Kind.TRAIN in unanswered))

    @property
    def unevaluated_round(self) -> int | None:
        """The round of the last evaluation, if no cluster has answered it."""
        return self._evaluation_round if self._evaluated_round < self._evaluation_round else None


class UpdateCounts:
    """Finds the clusters that have answered training messages, although no update of theirs has counted."""

    def __init__(self) -> None:
        self._counted_rounds: dict[str, set[int]] = {}
        """By cluster that has answered, a few rounds in which its update was accepted."""

    def accepted(self, cluster: str, round_number: int) -> None:
        rounds = self._counted_rounds.setdefault(cluster, set())
        rounds.add(round_number)
        if len(rounds) > _REVOCABLE_ROUNDS:
            rounds.remove(sorted(rounds)[1])  # the first one stays, because no refusal of it can follow

    def refused(self, cluster: str, round_number: int) -> None:
        """A strategy may refuse an update that the checks have accepted."""
        self._counted_rounds.setdefault(cluster, set()).discard(round_number)

    def has_counted(self) -> dict[str, bool]:
        """Return for each cluster that has answered whether an update of it has counted."""
        return {cluster: bool(rounds) for cluster, rounds in self._counted_rounds.items()}

    def unused(self) -> tuple[str, ...]:
        return tuple(sorted(cluster for cluster, rounds in self._counted_rounds.items() if not rounds))
