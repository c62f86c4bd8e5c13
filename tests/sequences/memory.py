"""What an observer remembers of a world. The laws take their expected values from it."""

import collections
import dataclasses
import fractions
import math
import pathlib

from coordinator.models.training_view import Training

Place = tuple[str, str]

DELIVERY_SECONDS = 150
"""An edit reaches an aggregator within this time, also if the coordinator or the API server is away."""


@dataclasses.dataclass(frozen=True)
class Quorum:
    """What a user has written into a spec, and when the next edit replaced it."""

    minimum: int
    fraction: fractions.Fraction
    since: float
    until: float = math.inf

    def needed(self, asked: int) -> int:
        return max(min(self.minimum, asked), math.ceil(self.fraction * asked))


@dataclasses.dataclass
class Memory:
    suffered: dict[str, set[str]] = dataclasses.field(default_factory=lambda: collections.defaultdict(set))
    """By the uid of a run, the faults that were present while it was not over."""
    began_after: dict[str, float] = dataclasses.field(default_factory=dict)
    """By the uid of a run, the last time at which it did not exist."""
    quorums: dict[Place, list[Quorum]] = dataclasses.field(
        default_factory=lambda: collections.defaultdict(list)
    )
    models: dict[pathlib.Path, bytes] = dataclasses.field(default_factory=dict)
    """The content of each model that was ever stored on the present claims, oldest first."""
    lost_models: set[pathlib.Path] = dataclasses.field(default_factory=set)
    """Models that went with their claim, or before an older export named them again."""
    freed_places: set[pathlib.Path] = dataclasses.field(default_factory=set)
    """Where models were on a deleted claim. The next claim can have another model there."""
    queued_since: dict[str, float] = dataclasses.field(default_factory=dict)
    """By the uid of a run, since when it was seen to wait for nothing but slots, in Unix seconds."""
    served_accuracy: dict[Place, float] = dataclasses.field(default_factory=dict)
    removed: set[Place] = dataclasses.field(default_factory=set)
    """Trainings that a user or an older export has removed."""
    awaited: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    """By the uid of a run that has never had a minimum, the edges that its first round must have."""
    with_dropouts: set[str] = dataclasses.field(default_factory=set)
    """The uids of the runs whose spec has allowed dropouts at some time."""
    violations: list[str] = dataclasses.field(default_factory=list)
    """What has broken a law between two checks."""

    def note_spec(self, training: Training, now: float) -> None:
        history = self.quorums[training.namespace, training.name]
        fraction = fractions.Fraction(training.stored_spec.get("round", {}).get("minimumFraction", "0"))
        quorum = Quorum(training.spec.clusters.required, fraction, now)
        if history and (history[-1].minimum, history[-1].fraction) == (quorum.minimum, quorum.fraction):
            return
        if history:
            history[-1] = dataclasses.replace(history[-1], until=now)
        history.append(quorum)

    def needed(self, place: Place, asked: int, opened_at: float, closed_at: float) -> int:
        """Return the lowest number of replies that the spec has asked for during a round."""
        return min(
            quorum.needed(asked)
            for quorum in self.quorums[place]
            if quorum.since <= closed_at and quorum.until >= opened_at - DELIVERY_SECONDS
        )

    def note_model(self, file: pathlib.Path, content: bytes) -> None:
        if self.models.setdefault(file, content) != content:
            self.violations.append(f"{file} has been the place of another model")
        self.lost_models.discard(file)
