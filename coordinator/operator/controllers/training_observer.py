"""Receives the changes of FederatedTrainings: updates the cache, and queues them for the reconciler."""

from __future__ import annotations

from coordinator.operator.controllers.revoker import Revoker
from coordinator.operator.controllers.training_cache import TrainingCache
from coordinator.operator.controllers.training_cleanup import TrainingCleanup
from coordinator.operator.controllers.work_queue import WorkQueue
from coordinator.operator.planning import (
    run_identity,
)
from coordinator.operator.storage.models_in_use import ModelsInUse
from federation.kube import stores


class TrainingObserver:
    def __init__(
        self,
        trainings: TrainingCache,
        queue: WorkQueue,
        cleanup: TrainingCleanup,
        revoker: Revoker,
        models_in_use: ModelsInUse,
    ) -> None:
        self._trainings = trainings
        self._queue = queue
        self._cleanup = cleanup
        self._revoker = revoker
        self._models_in_use = models_in_use

    def observe(self, change: stores.Change) -> None:
        """Process one change. A repeated or outdated one queues nothing."""
        run = self._trainings.read_run(change.object)
        self._models_in_use.observe(stores.Change(change.type, run.resource))
        for effect, state in self._trainings.update(change.type, run):
            if effect == "DELETED":
                self._queue.forget(state.run.id)
                self._cleanup.release_run(state, is_restored=_is_restored(state.run, run))
                if change.type == "DELETED":  # otherwise another run has the name now
                    self._cleanup.release_object(state)
                self._revoker.on_training_deleted(state.key)
            else:
                self._queue.add([run.id])
                if effect == "ADDED":
                    self._revoker.on_training_added()


def _is_restored(previous: run_identity.Run, current: run_identity.Run) -> bool:
    return previous.object_uid == current.object_uid and previous.original_uid != current.original_uid
