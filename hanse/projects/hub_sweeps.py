"""Runs a training on the hub for each combination of settings, one after another.

A run's name follows from its code and settings. So the same command finds the runs that it has begun before,
and nothing about a sweep is stored on the user's computer.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from coordinator.models.run_outcome import Outcome
from coordinator.models.runs import Notes, Record
from coordinator.models.training_view import KIND, Training
from edge_agent.policy import run_configs
from federation.api import sentences
from federation.api.owner_rules import approvals
from federation.kube import stores
from hanse.apps import packing
from hanse.common.session.errors import Interrupted, Refused
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.hub.submitting import submission
from hanse.results import setting_paths
from hanse.simulation import sweep_results, sweep_settings


@dataclasses.dataclass
class _Run:
    settings: Mapping[str, str]
    packed: packing.Submission
    on_hub: Training | None = None

    @property
    def planned(self) -> Training:
        return _find_training(self.packed)

    @property
    def label(self) -> str:
        return " ".join(f"{name}={value}" for name, value in self.settings.items())


def _find_training(packed: packing.Submission) -> Training:
    return Training(next(manifest for manifest in packed.objects if manifest["kind"] == KIND))


class HubSweep:
    def __init__(
        self,
        session: Session,
        place: Path,
        grid: sweep_settings.Grid,
        settings: Sequence[str],
        namespace: str,
        signatures: Sequence[Path],
    ) -> None:
        """Check and pack all runs, so that later edits do not reach them. Raises: Error."""

        def pack(more: Sequence[str] = (), name: str = "") -> packing.Submission:
            packed = packing.submission_of(session, place, [*settings, *more], namespace, signatures, name)
            submission.check(session, packed, place, asks_hub=False)
            return packed

        combinations = sweep_settings.combinations(grid)
        unchanged = pack()
        if len(unchanged.candidates) != 1:
            raise Refused(f"--sweep is for one training, and {place} has several; put each into a file")
        self._session, self._base, self._names = session, _find_training(unchanged), list(grid)
        self._runs = []
        for combination in combinations:
            inputs = json.dumps([unchanged.objects, combination], sort_keys=True)
            name = f"{self._base.name}-{hashlib.sha256(inputs.encode()).hexdigest()[:6]}"
            changes = [f"{setting_paths.path_of(key)}={value}" for key, value in combination.items()]
            self._runs.append(_Run(combination, pack(changes, name)))

    @property
    def objects(self) -> list[stores.Object]:
        return [manifest for run in self._runs for manifest in run.packed.objects]

    async def find_waits(self, session: Session) -> list[str]:
        """Look up the runs that exist, and return why owners would have to approve some of the others."""
        existing = {each.name: each for each in await trainings.listed(session, self._base.namespace)}
        for run in self._runs:
            run.on_hub = existing.get(run.planned.name)
        new = [run.planned for run in self._runs if run.on_hub is None]
        if len(new) < len(self._runs):
            session.note(
                f"{len(self._runs) - len(new)} of the {len(self._runs)} runs exist already and are kept; "
                "to repeat one, delete its training"
            )
        of_project = [
            each for each in existing.values() if approvals.is_in_project(each.name, self._base.name)
        ]
        return [*_list_unvaried(self._base, new), *_list_shortages(of_project, new)]

    def run(self, timeout: float | None, *, all_processors: bool) -> sweep_results.Results:
        """Run what `find_waits` has not found ended. timeout: of each run. Raises: Error."""
        interruption = None
        try:
            self._session.run(self._run_all, timeout, all_processors=all_processors)
        except Interrupted:
            interruption = Interrupted(
                "interrupted; the current run continues on the hub. To start the others, repeat the command"
            )
        tag = self._base.full_name
        ended = [
            Record(
                run.on_hub,
                report=Outcome(sweep={"tag": tag, "settings": dict(run.settings)}),
                notes=Notes(name=f"{run.on_hub.full_name} ({run.label})"),
            )
            for run in self._runs
            if run.on_hub is not None and run.on_hub.has_ended
        ]
        return sweep_results.Results(tag, self._names, ended, interruption, is_simulated=False)

    async def _run_all(self, session: Session, timeout: float | None, *, all_processors: bool) -> None:
        for number, run in enumerate(self._runs, 1):
            if run.on_hub is not None and run.on_hub.has_ended:
                continue
            session.note(f"{number} of {len(self._runs)}: {run.label} is {run.planned.full_name}")
            # For a run that exists, this completes an upload that was interrupted.
            await submission.send(session, run.packed, all_processors=all_processors)
            run.on_hub = await trainings.follow(session, run.planned.full_name, timeout)


def _list_unvaried(base: Training, new: Sequence[Training]) -> Iterator[str]:
    if (statement := base.spec.statement) is None:
        return
    varied = {demand.name: demand for demand in run_configs.list_bounds(statement.choices, statement.ranges)}
    outside = {
        name
        for run in new
        for name, value in run.spec.app.run_config.items()
        if value != base.spec.app.run_config.get(name)
        and name != approvals.ROUNDS_KEY
        and not (name in varied and varied[name].is_met_by(value))
    }
    if outside:
        yield (
            f"The training's statement does not cover all values of {sentences.listed(sorted(outside))}, so "
            "owners who approve trainings must approve each such run. `hanse handout --vary` asks them for a "
            "range instead."
        )


def _list_shortages(of_project: Sequence[Training], new: Sequence[Training]) -> Iterator[str]:
    """The hub learns what remains of an allowance whenever an edge admits a run."""
    needed = sum(run.spec.statement.count_replies(_count_rounds(run)) for run in new if run.spec.statement)
    remaining = {
        cluster.name: cluster.remaining_replies
        for training in sorted(of_project, key=lambda training: training.created_at or "")
        for cluster in training.clusters
        if cluster.remaining_replies is not None
    }
    if short := [f"{name} ({replies:,})" for name, replies in sorted(remaining.items()) if replies < needed]:
        yield (
            f"These runs need {needed:,} replies from each edge. At the last run, fewer were left of the "
            f"approvals at {sentences.listed(short)}, so a later run will wait for a new approval."
        )


def _count_rounds(training: Training) -> int:
    if training.spec.strategy is not None:
        return training.spec.strategy.rounds
    rounds = training.spec.app.run_config.get(approvals.ROUNDS_KEY)
    return rounds if isinstance(rounds, int) else 0
