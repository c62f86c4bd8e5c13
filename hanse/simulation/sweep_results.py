"""The runs of a sweep that have ended, in a simulation or on a hub, and their order."""

from __future__ import annotations

import dataclasses
import functools
import shlex
from collections.abc import Iterator, Sequence

from coordinator.models.runs import Record
from federation.api.statuses import ending_words
from federation.api.statuses.reasons import TrainingPhase
from hanse.common.display import failure_report
from hanse.common.session import suggestions
from hanse.common.session.errors import Interrupted
from hanse.results import rankings, resume_advice, selection
from hanse.simulation.local import checkpoints


@dataclasses.dataclass(frozen=True)
class Results:
    """settings: the names of those that vary. interruption: what to raise after the table, if any."""

    tag: str
    settings: Sequence[str]
    ended: Sequence[Record]
    interruption: Interrupted | None = None
    is_simulated: bool = True

    @functools.cached_property
    def ranking(self) -> rankings.Ranking:
        return rankings.rank(self.ended)

    @property
    def sorted_runs(self) -> list[Record]:
        """The ranked runs first, and in each partition the best."""
        ranked = self.ranking.sort_runs(selection.select(self.ended, sort=self.ranking.metric))
        return sorted(
            ranked, key=lambda record: (record.state != TrainingPhase.COMPLETED, not record.can_be_best)
        )

    @property
    def best(self) -> Record | None:
        """The best run. If a seed varies, it is the first run of the settings with the best mean."""
        return self.ranking.best.counted_runs[0] if self.ranking.best else None


def problems(sweep: Results) -> Iterator[tuple[str, str]]:
    """Yield a label and a text for each cause once, and for each run that can continue."""
    ended = sweep.sorted_runs
    causes = {
        record.message: record
        for record in ended
        if not record.has_run_all_rounds and record.state != "Interrupted"
    }
    for message, record in causes.items():
        yield (
            "failed",
            f"{record.notes.name}: {failure_report.headline_of(record.training.status) or message}",
        )
        yield "logs", suggestions.command("logs", shlex.quote(record.run), "--tail", "20")
    for record in ended:
        if record.shown_state != record.state and record.divergence:
            yield "diverged", f"{record.notes.name}: {ending_words.describe_divergence(record.divergence)}"
    for sentence in sweep.ranking.describe_left_out():
        yield "not ranked", sentence
    for sentence in sweep.ranking.describe_caveats():
        yield "note", sentence
    for record in ended:
        if record.directory is None or checkpoints.of_run(record.directory) is None:
            continue
        if command := resume_advice.suggest_command(record.directory, record.run):
            yield "continue", command
