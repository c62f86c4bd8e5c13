"""Applies a training's plan to its aggregator: to its session, its workload and its journal."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import TYPE_CHECKING

from coordinator.aggregator import hub_messages
from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.planning import (
    desired,
    prerequisites,
    run_identity,
    snapshot,
)
from coordinator.operator.sessions import links
from coordinator.operator.storage import (
    journal_claims,
)
from coordinator.operator.storage.models_in_use import ModelsInUse
from federation.api import training as training_api
from federation.api.statuses import reasons
from federation.runtime import interface as runtimes
from federation.telemetry import logs

if TYPE_CHECKING:  # importing aiohttp takes a fifth of a second
    from coordinator.operator.aggregators import index_fetches

_log = logs.get_logger(__name__)


class AggregatorControl:
    """The reconciler's access to all aggregators.

    fetches: downloads the packages of apps; None if the hub has no package index.
    find_journal_claim: returns the name of the PVC with a training's journal; empty if it is on none.
    """

    def __init__(
        self,
        workloads: aggregator_workloads.Workloads,
        sessions: links.AggregatorLinks,
        launcher: aggregator_workloads.Launcher,
        models_in_use: ModelsInUse,
        fetches: index_fetches.IndexFetches | None,
        find_journal_claim: Callable[[training_api.FederatedTrainingSpec], str],
    ) -> None:
        self._workloads = workloads
        self._sessions = sessions
        self._launcher = launcher
        self._models_in_use = models_in_use
        self._fetches = fetches
        self._find_journal_claim = find_journal_claim

    async def adopt(self, training: snapshot.Training) -> None:
        """Take over the aggregator that an earlier leader has started, if there is one."""
        await self._workloads.take_over(training, over=training.has_ended)

    def exists(self, run_id: str) -> bool:
        """Return whether the run has an aggregator, even one that is starting or ending."""
        return self._workloads.find(run_id) is not None

    def read_progress(self, run_id: str) -> hub_messages.Progress:
        return self._sessions.observed(run_id).progress

    def read_state(self, training: snapshot.Training) -> snapshot.Aggregator:
        """Return the aggregator's part of a snapshot."""
        aggregator = journal_claims.with_claim_named(
            self._workloads.read_state(training), training.namespace, self._find_journal_claim(training.spec)
        )
        return aggregator if self._fetches is None else self._fetches.explained(training.uid, aggregator)

    def find_reconnect_deadline(self, training: snapshot.Training) -> float:
        """Return until when an adopted aggregator may take to connect, in Unix seconds; 0 for any other."""
        return self._workloads.find_reconnect_deadline(training)

    async def apply(self, snap: snapshot.Snapshot, plan: desired.DesiredState) -> bool:
        """Send the aggregator its roster and rules, and start or stop it.

        Return whether the training has an aggregator now that the snapshot lacks.
        """
        training = snap.training
        # With a roster that lacks clusters, the aggregator would fail before it gets the order to stop.
        roster = None if plan.stage is desired.Stage.RESTORING else plan.roster
        self._sessions.direct(training.uid, roster, plan.rules, plan.stop)
        versions_in_use = self._models_in_use.versions(training.namespace, training.name)
        self._sessions.protect_models(training.uid, versions_in_use)
        if self._fetches is not None:
            await self._fetches.reconcile(snap, plan)
        if snap.aggregator.progress.finished is not None:
            return False  # it stays until `confirm_end`
        return await self._workloads.apply(training, plan, snap.aggregator.restart_at)

    async def confirm_end(self, snap: snapshot.Snapshot, plan: desired.DesiredState) -> None:
        """Let an aggregator exit whose final report is in the status. It may then delete its updates."""
        self._sessions.stored(snap.training.uid)
        await self._workloads.apply(snap.training, plan, snap.aggregator.restart_at)

    def deny_unknown(self) -> None:
        """Deny aggregators of no known training from now on. Until then they are told to try again."""
        self._sessions.complete()

    def stop_all_except(self, run_ids: Collection[str]) -> None:
        self._workloads.sweep(run_ids)

    async def restart_all(self, cause: str) -> None:
        """End each aggregator. Its successor resumes from the journal. Raises: RuntimeFailure."""
        await self._workloads.end_all(cause)

    def forget_end(self, run_id: str) -> None:
        """Forget how the last aggregator ended, or it would fail a retried training again."""
        self._workloads.forget(run_id)

    def remove(self, run: run_identity.Run, *, keeps_journal: bool) -> None:
        """Stop the aggregator of a deleted training, and then delete its journal."""
        if self._fetches is not None:
            self._fetches.forget(run.id)
        self._workloads.forget(run.id, None if keeps_journal else self._build_journal_cleanup(run))

    def _build_journal_cleanup(self, run: run_identity.Run) -> runtimes.Workload | None:
        """Return the workload that deletes the journal of a deleted training; None if none is needed.

        A completed training has deleted the updates itself. The rest of its journal stays for `hanse journal`
        in a simulation. On a PVC it goes, because no command can read it without the training.
        """
        deletion = snapshot.Problem(reasons.TrainingReason.CANCELLED, "The training was deleted.")
        training = snapshot.read_training(run, deletion)
        if not training.has_begun and not self.exists(run.id):
            return None
        if run.status.phase == reasons.TrainingPhase.COMPLETED:
            # An object that was created after the end has a recorded status, and never had a journal.
            ended_at = run.status.completed_at
            is_recreated = ended_at is not None and ended_at.timestamp() < training.created_at
            if is_recreated or not self._find_journal_claim(training.spec):
                return None
        try:
            return self._launcher.cleanup(training)
        except (prerequisites.UnusableStoreError, runtimes.RuntimeFailure) as error:
            _log.warning("journal not removed", uid=run.id, error=str(error))
            return None
