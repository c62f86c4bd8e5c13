"""Builds the controller from its parts, as the `main` of a Kubernetes operator does."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import TYPE_CHECKING

from coordinator.models import training_view
from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.aggregators.exports import Exports
from coordinator.operator.controllers.aggregator_control import AggregatorControl
from coordinator.operator.controllers.assignment_sender import AssignmentSender
from coordinator.operator.controllers.cluster_cache import ClusterCache
from coordinator.operator.controllers.cluster_reconciler import ClusterReconciler
from coordinator.operator.controllers.controller import Controller
from coordinator.operator.controllers.final_statuses import FinalStatuses
from coordinator.operator.controllers.follow_ups import FollowUps
from coordinator.operator.controllers.notifier import Notifier
from coordinator.operator.controllers.restorer import Restorer
from coordinator.operator.controllers.revoker import Revoke, Revoker
from coordinator.operator.controllers.scheduler import Scheduler
from coordinator.operator.controllers.snapshot_reader import SnapshotReader
from coordinator.operator.controllers.status_writer import StatusWriter
from coordinator.operator.controllers.training_cache import TrainingCache
from coordinator.operator.controllers.training_cleanup import TrainingCleanup
from coordinator.operator.controllers.training_observer import TrainingObserver
from coordinator.operator.controllers.training_reconciler import TrainingReconciler
from coordinator.operator.controllers.ttl_controller import TtlController
from coordinator.operator.enrollment import edge_clusters
from coordinator.operator.kube import events
from coordinator.operator.planning import (
    edge_queues,
    snapshot,
)
from coordinator.operator.sessions import links
from coordinator.operator.storage import (
    app_store,
    record_expiry,
    restored_trainings,
)
from coordinator.operator.storage.models_in_use import ModelsInUse
from coordinator.operator.storage.unused_apps import UnusedApps
from federation.api import training as training_api
from federation.kube import stores
from federation.runtime import interface as runtimes

if TYPE_CHECKING:  # importing aiohttp takes a fifth of a second
    from coordinator.operator.aggregators import index_fetches

STOP_GRACE_SECONDS = 10.0
"""How long a stopping aggregator may take to finish writing. It has already stored its model."""


@dataclasses.dataclass(frozen=True)
class Settings:
    """The hub's configuration, as far as the controller needs it.

    certificate_seconds: how long a certificate of a deleted training may still be valid.
    finished_kept: how many finished trainings are kept in each namespace; None for all.
    hub_namespace: where the records for backups are; empty for a hub without Kubernetes.
    journal_claim: returns the name of the PVC with a training's journal; empty if it is on none.
    """

    limits: snapshot.GracePeriods
    stop_grace_seconds: float = STOP_GRACE_SECONDS
    certificate_seconds: float = 86_400.0
    finished_kept: int | None = None
    hub_namespace: str = ""
    journal_claim: Callable[[training_api.FederatedTrainingSpec], str] = lambda spec: ""


@dataclasses.dataclass(frozen=True)
class Operator:
    """The controller, and those of its parts that the CA's rotation and the model services use too."""

    controller: Controller
    aggregators: AggregatorControl
    models_in_use: ModelsInUse


def build_operator(
    settings: Settings,
    *,
    store: stores.Store,
    recorder: events.Recorder,
    runtime: runtimes.Runtime,
    agents: links.AgentLinks,
    aggregator_sessions: links.AggregatorLinks,
    apps: app_store.Apps,
    launcher: aggregator_workloads.Launcher,
    revoke: Revoke,
    cluster_store: edge_clusters.EdgeClusters,
    now: Callable[[], float],
    fetches: index_fetches.IndexFetches | None = None,
) -> Operator:
    """Connect all parts. Nothing runs before `Controller.run`. fetches: None without a package index."""
    # What both reconcilers share.
    trainings, clusters, slots = TrainingCache(), ClusterCache(), edge_queues.EdgeQueues()
    notifier = Notifier(trainings, clusters)
    queue = notifier.training_queue
    revoker = Revoker(revoke, trainings, settings.certificate_seconds, now)

    # What runs for a training.
    models_in_use = ModelsInUse(notifier.notify_by_name, notifier.notify)
    exports = Exports(runtime, launcher.track, now, notifier.notify)
    workloads = aggregator_workloads.Workloads(
        runtime=runtime,
        sessions=aggregator_sessions,
        prepare_workload=launcher.prepare_workload,
        renew=launcher.renew,
        now=now,
        stop_grace_seconds=settings.stop_grace_seconds,
        on_change=notifier.notify,
        trackers=exports,
        fetches=fetches,
    )
    aggregators = AggregatorControl(
        workloads, aggregator_sessions, launcher, models_in_use, fetches, settings.journal_claim
    )
    assignments = AssignmentSender(agents)

    # What is stored for a training.
    final_statuses, unused_apps = FinalStatuses(store), UnusedApps(store, trainings.resources)
    records = restored_trainings.Records(store, settings.hub_namespace) if settings.hub_namespace else None
    statuses = StatusWriter(store, recorder, trainings, final_statuses, queue)
    ttl_controller = TtlController(store, trainings, aggregators, exports, settings.finished_kept, now)

    # The reconciler of trainings.
    snapshots = SnapshotReader(trainings, clusters, apps, agents, aggregators, exports, settings.limits, now)
    scheduler = Scheduler(slots, queue, notifier.cluster_queue, now)
    cleanup = TrainingCleanup(
        snapshots, scheduler, assignments, aggregators, exports, final_statuses, records, unused_apps
    )
    observer = TrainingObserver(trainings, queue, cleanup, revoker, models_in_use)
    restorer = Restorer(trainings, observer, statuses, final_statuses, records)
    follow_ups = FollowUps(store, observer, statuses, aggregators, exports, ttl_controller, now)
    training_reconciler = TrainingReconciler(
        trainings,
        queue,
        restorer,
        snapshots,
        scheduler,
        assignments,
        aggregators,
        statuses,
        follow_ups,
        ttl_controller,
        now,
    )

    # The reconciler of clusters.
    cluster_statuses = edge_clusters.StatusWriter(
        cluster_store,
        clusters.resources,
        agents.has_session,
        agents.disconnected_at,
        now,
        settings.limits.link_grace_seconds,
    )
    cluster_reconciler = ClusterReconciler(clusters, notifier, cluster_statuses, slots, revoker, agents, now)

    background = [workloads.watch, unused_apps.run, lambda: record_expiry.run(store, now)]
    if fetches is not None:
        fetches.on_change = notifier.notify
        background.append(fetches.run)
    caches = {training_view.KIND: trainings.resources, edge_clusters.KIND: clusters.resources}
    controller = Controller(
        caches, notifier, observer, training_reconciler, cluster_reconciler, background, now
    )
    return Operator(controller, aggregators, models_in_use)
