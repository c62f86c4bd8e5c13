"""Knows the hub's FederatedTrainings, with one record for the current run of each."""

from __future__ import annotations

import dataclasses

from coordinator.operator.controllers import cache
from coordinator.operator.planning import (
    desired,
    run_identity,
    snapshot,
    status,
)
from federation.kube import stores


@dataclasses.dataclass(eq=False)
class TrainingState:
    """What the controller remembers of one run between two reconciles. A new leader derives it again."""

    key: stores.Key
    run: run_identity.Run
    """The newest version. The watch may replace it whenever a reconciler awaits something."""
    is_deleted: bool = False
    """The object is gone, or has another run now. This too may change during each await."""
    plan: desired.DesiredState | None = None
    may_run: bool = True
    """False if the hub no longer allows its aggregator's image."""
    has_ended: bool = False
    holds_assignments: bool = False
    """See `training_reconciler.Result`."""
    has_reconcile_error: bool = False
    last_write: tuple[status.Status, status.Status] | None = None
    """The status that was sent last, and what the API server has stored for it."""
    lacks_final_status: bool = False
    """No earlier object of its name and spec has completed; see `final_statuses`."""
    is_expired: bool = False
    """The hub deletes it, and not a user."""
    is_history_deleted: bool = False

    @property
    def full_name(self) -> str:
        return f"{self.key.namespace}/{self.key.name}"

    def update_flags(self, training: snapshot.Training) -> None:
        """Note what the end of each pass needs, so that it does not parse all trainings."""
        self.may_run = desired.may_run(training)
        self.has_ended = training.has_ended


class TrainingCache:
    """The trainings as the watch has reported them. The next run of a training counts as a new training."""

    def __init__(self) -> None:
        self.resources = cache.Cache(identify=lambda resource: run_identity.read_run(resource).id)
        self.states: dict[str, TrainingState] = {}
        """By the run's id."""

    def find(self, key: stores.Key) -> TrainingState | None:
        resource = self.resources.get(key)
        return None if resource is None else self.states[run_identity.read_run(resource).id]

    def read_run(self, resource: stores.Object) -> run_identity.Run:
        """Return the run of an object from the API server, with what is known of its earlier versions."""
        known_state = self.find(stores.key_of(resource))
        return run_identity.read_run(resource, known_state.run if known_state else None)

    def update(
        self, change_type: stores.ChangeType, run: run_identity.Run
    ) -> list[tuple[stores.ChangeType, TrainingState]]:
        """Store a change. Return the records that it has deleted, added or modified, in this order."""
        effects = []
        for effect in self.resources.observe(stores.Change(change_type, run.resource)):
            if effect.type == "DELETED":
                state = self.states.pop(run_identity.read_run(effect.object).id)
                state.is_deleted = True
            elif effect.type == "ADDED":
                state = self.states[run.id] = TrainingState(stores.key_of(run.resource), run)
            else:
                state = self.states[run.id]
                state.run = run
            effects.append((effect.type, state))
        return effects

    def list_with_cluster(self, cluster: str) -> set[str]:
        """Return the ids of the runs whose last plan names this cluster."""
        return {
            run_id
            for run_id, state in self.states.items()
            if state.plan is not None and cluster in state.plan.cluster_names
        }
