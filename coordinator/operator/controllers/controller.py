"""The reconcile loop: gathers a Snapshot of each training, plans, and applies the plan.

It is level-triggered: it acts on the current state, never on events, so a repeated notification has no
effect. A change names the trainings and clusters that it concerns, and only those are planned. Changes that
arrive together are handled together, and nothing runs while nothing changes.
``coordinator.operator.planning`` decides. Streams, processes and files are behind protocols.
"""

from __future__ import annotations

import asyncio
import dataclasses
import functools
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING

from coordinator.operator.controllers import cache, debounce, ttl_controller
from coordinator.operator.enrollment import edge_clusters
from coordinator.operator.planning import (
    deadlines,
    demands,
    desired,
    edge_queues,
    prerequisites,
    retries,
    runs,
    snapshot,
    status,
    status_events,
)
from coordinator.operator.sessions import links
from coordinator.operator.storage import (
    app_store,
    journal_claims,
    models_in_use,
    restored_trainings,
    unused_apps,
)
from coordinator.operator.trainings import aggregator_workloads, exports
from federation.api import cluster as cluster_api
from federation.api import reasons
from federation.api import training as training_api
from federation.kube import errors, events, object_watch, stores
from federation.models import training_status
from federation.runtime import interface as runtimes
from federation.system import allocator, failpoints
from federation.telemetry import logs
from federation.trust import authorisation
from federation.wire import assignments, denials

if TYPE_CHECKING:  # importing aiohttp takes a fifth of a second
    from coordinator.operator.trainings import index_fetches

_log = logs.get_logger(__name__)

TRAINING = "FederatedTraining"

RETRY_SECONDS = 5.0
"""After how long a training that could not be planned is planned again, even without changes."""

STOP_GRACE_SECONDS = 10.0
"""How long a stopping aggregator may take to finish writing. It has already stored its model."""

CONFLICT_SECONDS = 0.25
"""After a conflict, the newer state usually arrives by itself. Otherwise it is read after this time."""


RECREATION_SECONDS = 2.0
"""`kubectl replace --force` deletes a cluster and creates it a moment later. An agent that connected in
between would be denied permanently.
"""


_UNKNOWN = snapshot.App()
"""An app that has not been read yet."""


Revoke = Callable[[authorisation.Revocations], object]
"""Applies the complete set of revocations, and ends the affected streams."""


@dataclasses.dataclass(frozen=True)
class _Outcome:
    """The result of planning one training.

    hold: no assignments may be sent yet.
    recheck_at: when to plan again without a change, in Unix seconds.
    """

    training: snapshot.Training
    plan: desired.DesiredState
    hold: bool = False
    recheck_at: float | None = None

    @functools.cached_property
    def clusters(self) -> frozenset[str]:
        """The clusters in the plan."""
        return frozenset(membership.cluster for membership in self.plan.members)


class Controller:
    """Reconciles all trainings of one hub."""

    def __init__(
        self,
        *,
        store: stores.Store,
        recorder: events.Recorder,
        runtime: runtimes.Runtime,
        agents: links.AgentLinks,
        aggregators: links.AggregatorLinks,
        apps: app_store.Apps,
        launcher: aggregator_workloads.Launcher,
        revoke: Revoke,
        cluster_store: edge_clusters.EdgeClusters,
        now: Callable[[], float],
        limits: snapshot.GracePeriods,
        stop_grace_seconds: float = STOP_GRACE_SECONDS,
        certificate_seconds: float = 86_400.0,
        finished_kept: int | None = None,
        hub_namespace: str = "",
        fetches: index_fetches.IndexFetches | None = None,
        journal_claim: Callable[[training_api.FederatedTrainingSpec], str] = lambda spec: "",
    ) -> None:
        """Nothing runs before `run`.

        certificate_seconds: how long a certificate of a deleted training may still be valid.
        finished_kept: how many finished trainings are kept in each namespace; None for all.
        hub_namespace: where the records for backups are; empty for a hub without Kubernetes.
        fetches: None if the hub has no package index.
        journal_claim: returns the name of the claim with a training's journal; empty if it is on none.
        """
        self._fetches = fetches
        if fetches is not None:
            fetches.on_change = self.notify
        self._records = restored_trainings.Records(store, hub_namespace) if hub_namespace else None
        self._launcher = launcher
        self._journal_claim = journal_claim
        self._certificate_seconds = certificate_seconds
        self._store = store
        self._recorder = recorder
        self._agents = agents
        self._aggregators = aggregators
        self._apps = apps
        self._revoke = revoke
        self._now = now
        self._limits = limits
        self._trainings, self._clusters = cache.Cache(), cache.Cache()
        self._cluster_views: dict[str, cluster_api.ClusterView] = {}
        """By name, each of `_clusters`. It is converted when it changes, because each plan reads it."""
        self._cluster_statuses = edge_clusters.StatusWriter(
            cluster_store,
            self._clusters,
            agents.has_session,
            agents.disconnected_at,
            now,
            limits.link_grace_seconds,
        )
        self._caches = {TRAINING: self._trainings, edge_clusters.KIND: self._clusters}
        self._unlisted_kinds = set(self._caches)
        self._unused_apps = unused_apps.UnusedApps(store, self._trainings)
        self._deleted: dict[tuple[str, str], float] = {}
        self._expelled: frozenset[str] = frozenset()
        self._queues = edge_queues.EdgeQueues()
        self._deferred: set[str] = set()
        """The uids of trainings that are planned again when all demands of this pass are known."""
        self._keys: dict[str, stores.Key] = {}
        self._live: set[str] = set()
        """The uids of trainings whose aggregators may run."""
        self._finished: set[stores.Key] = set()
        self._assigned: dict[str, dict[str, assignments.Assignment]] = {}
        """The planned assignments, by cluster and uid."""
        self._matching = cache.SelectorIndex()
        self._outcomes: dict[str, _Outcome] = {}
        self._failed: set[str] = set()
        """The uids of trainings whose last reconcile failed."""
        self._unsent: set[str] = set()
        """Clusters whose changed assignments have not been sent yet."""
        self._due_trainings, self._due_clusters = cache.Queue(), cache.Queue()
        self._written: dict[str, tuple[status.Status, status.Status]] = {}
        self._dirty = asyncio.Event()
        self._exports = exports.Exports(runtime, launcher.track, now, self.notify)
        self._workloads = aggregator_workloads.Workloads(
            runtime=runtime,
            sessions=aggregators,
            prepare_workload=launcher.prepare_workload,
            renew=launcher.renew,
            now=now,
            stop_grace_seconds=stop_grace_seconds,
            on_change=self.notify,
            trackers=self._exports,
            fetches=fetches,
        )
        self._ttl_controller = ttl_controller.TtlController(
            store, self._trainings, self._workloads, self._exports, now, finished_kept, on_change=self.observe
        )
        self.models_in_use = models_in_use.ModelsInUse(self._notify_training, self.notify)
        self.reconciled = 0
        self.reconcile_seconds = 0.0
        """The total time of all reconciles."""

    def cached(self, kind: str) -> Collection[stores.Object]:
        return self._caches[kind].values()

    async def end_aggregators(self, cause: str) -> None:
        """See `Workloads.end_all`."""
        await self._workloads.end_all(cause)

    def notify(self, uid: str = "") -> None:
        """Plan a training again; without a uid, plan all. Call it only on the event loop's thread."""
        if uid:
            self._due_trainings.add([uid])
        else:
            self._due_trainings.add(resource["metadata"]["uid"] for resource in self._trainings.values())
            self._due_clusters.add(key.name for key in self._clusters)
        self._dirty.set()

    def _notify_training(self, namespace: str, name: str) -> None:
        if (resource := self._trainings.get(stores.Key(TRAINING, name, namespace))) is not None:
            self.notify(resource["metadata"]["uid"])

    def notify_cluster(self, name: str) -> None:
        """Plan the trainings again whose selector matches this cluster, or whose plan contains it."""
        named = {uid for uid, outcome in self._outcomes.items() if name in outcome.clusters}
        self._due_trainings.add(self._matching.trainings(name) | named)
        self._due_clusters.add([name])
        self._dirty.set()

    async def run(self, *, follow: bool = True) -> None:
        """Reconcile until cancelled. Workloads keep running; the owner of the runtime closes it.

        follow: watch the store. Without it, `observe` reports its content.
        """
        async with asyncio.TaskGroup() as group:
            if follow:
                for kind in self._caches:
                    group.create_task(self._follow(kind))
            group.create_task(self._workloads.watch())
            group.create_task(self._loop())
            group.create_task(self._unused_apps.run())
            group.create_task(self._ttl_controller.run())
            if self._fetches is not None:
                group.create_task(self._fetches.run())

    def observe(self, change: stores.Change) -> None:
        """A resource of the hub has changed. The same change may be reported twice."""
        kind = change.object["kind"]
        if change.type == object_watch.LISTED:
            self._unlisted_kinds.discard(kind)
            self.notify()
        elif kind == TRAINING:
            training = runs.of_run(change.object, self._trainings.get(stores.key_of(change.object)))
            self.models_in_use.observe(stores.Change(change.type, training))
            for effect in self._trainings.observe(stores.Change(change.type, training)):
                if effect.type == "DELETED":
                    self._forget(effect.object, is_restored=_is_restored(effect.object, training))
                    if self._records is not None and change.type == "DELETED":
                        self._records.deleted(stores.key_of(effect.object))
                        self._unused_apps.training_deleted(effect.object)
                else:
                    uid = effect.object["metadata"]["uid"]
                    if effect.type == "ADDED":
                        self._keys[uid] = stores.key_of(effect.object)
                        self._live.add(uid)
                    self.notify(uid)
                if effect.type != "MODIFIED":  # a new training may have the name of a deleted one
                    self._apply_revocations()
        else:
            previous = self._clusters.get(stores.key_of(change.object))
            for effect in self._clusters.observe(change):
                name = effect.object["metadata"]["name"]
                if effect.type == "DELETED":
                    del self._cluster_views[name]
                else:
                    self._cluster_views[name] = cluster_api.read_cluster(effect.object)
                if effect.type != "MODIFIED" or not edge_clusters.only_use_changed(previous, effect.object):
                    self._cluster_changed(effect)
                elif not edge_clusters.only_heartbeat_changed(previous, effect.object):
                    self._due_clusters.add([name])
                    self._dirty.set()

    def _cluster_changed(self, change: stores.Change) -> None:
        name, is_deleted = change.object["metadata"]["name"], change.type == "DELETED"
        if is_deleted:
            self._end_session_later(name)
        self._queues.configure(name, change.object["spec"])
        self.notify_cluster(name)  # for the trainings that its old labels matched
        self._matching.cluster(name, None if is_deleted else self._cluster_views[name].selectable_labels)
        is_expelled = change.object["spec"].get("acceptance") == cluster_api.Acceptance.EXPELLED
        if (is_expelled and not is_deleted) != (name in self._expelled):
            self._expelled ^= {name}
            self._apply_revocations()
        elif self._deleted and min(self._deleted.values()) <= self._now():
            self._apply_revocations()
        self.notify_cluster(name)

    async def _loop(self) -> None:
        loop = asyncio.get_running_loop()
        recheck_at: float | None = None
        debouncer = debounce.Debouncer()
        self.notify()
        while True:
            reached = 0.0
            try:
                async with asyncio.timeout(
                    None if recheck_at is None else max(recheck_at - self._now(), 0.0)
                ):
                    await self._dirty.wait()
                await debouncer.wait(self._dirty)
            except TimeoutError:
                reached = recheck_at or 0.0
            self._dirty.clear()
            if not self._unlisted_kinds:
                allocator.collect_for(len(self._clusters))
                began = loop.time()
                recheck_at = await self.reconcile(reached)
                took_seconds = loop.time() - began
                self.reconcile_seconds += took_seconds
                debouncer.planned(took_seconds, len(self._clusters))

    async def reconcile(self, reached: float = 0.0) -> float | None:
        """Plan and apply each training that is due. Return when to plan again without a change, or None.

        reached: the time for which a timer waited. The clock may be slightly behind it.
        """
        moment = max(self._now(), reached)
        if self.reconciled == 0:
            self._restore_slots()
            self.notify()
        self.reconciled += 1
        if self._records is not None:
            await self._records.prune()
        # The queues decide between two passes, so that the order of planning gives nobody a slot.
        due = self._due_trainings.take(moment)
        unfinished = [uid for uid in due & self._keys.keys() if self._keys[uid] not in self._finished]
        await self._reconcile_each(due, may_defer=len(unfinished) > 1)
        deferred, self._deferred = self._deferred, set()
        await self._reconcile_each(deferred | self._admit(), may_defer=False)
        self._notify_each(self._admit())
        if not self._failed:
            self._aggregators.complete()
        if any(outcome.hold for outcome in self._outcomes.values()):
            return self._due_trainings.next_at()
        failpoints.reach("coordinator.edges-assigned")
        self._send_assignments()
        self._agents.release()
        self._workloads.sweep(self._live)
        again_at = await self._ttl_controller.delete_surplus(self._finished)
        await self._write_cluster_statuses(moment)
        return snapshot.earliest(again_at, self._due_trainings.next_at(), self._due_clusters.next_at())

    def _send_assignments(self) -> None:
        """Give each cluster whose assignments have changed its complete list."""
        for cluster in sorted(self._unsent):
            assigned = self._assigned[cluster].values()
            self._agents.assign(
                cluster, sorted(assigned, key=lambda assignment: (assignment.namespace, assignment.name))
            )
        self._unsent.clear()

    async def _reconcile_each(self, uids: Collection[str], *, may_defer: bool) -> None:
        for uid in sorted(self._keys.keys() & uids, key=lambda uid: stores.list_order(self._keys[uid])):
            await asyncio.sleep(0)  # let sessions and heartbeats run between the plans
            if uid in self._keys:  # it may have been deleted meanwhile
                await self._try_reconcile(self._keys[uid], uid, may_defer=may_defer)

    def _admit(self) -> frozenset[str]:
        """Give free slots away. Return the uids of the trainings whose plans change with that."""
        changes = self._queues.admit(self._now())
        self._due_clusters.add(changes.clusters)
        return changes.trainings

    def _notify_each(self, uids: Collection[str]) -> None:
        for uid in uids:
            self.notify(uid)

    async def _try_reconcile(self, key: stores.Key, uid: str, *, may_defer: bool) -> None:
        """Reconcile one training and store the result."""
        try:
            if self._records is not None and key in self._trainings:
                if (restored := await self._records.reconcile(self._trainings[key])) is not None:
                    # Plan it in this pass: an edge deletes the state of a training that is not assigned.
                    uid = runs.uid(restored)
                    self._trainings.revive(uid)
                    self.observe(stores.Change("MODIFIED", restored))
                if not self._exists(key, uid):
                    return
            outcome = await self._reconcile_training(key, may_defer=may_defer)
        except Exception as error:
            # An error that one training's app or edges caused, or an unreachable store, must not end the hub
            # for all others.
            _log.warning(
                "training not reconciled",
                error=str(error),
                exc_info=_unexpected(error),
                training=f"{key.namespace}/{key.name}",
            )
            if self._exists(key, uid):
                self._failed.add(uid)
                self._due_trainings.add_at(uid, self._now() + RETRY_SECONDS)
                if uid in self._outcomes:  # it must not delay the others
                    self._outcomes[uid] = dataclasses.replace(self._outcomes[uid], hold=False)
            return
        self._failed.discard(uid)
        if outcome is None or not self._exists(key, uid):
            return  # deleted meanwhile, or deferred
        self._due_trainings.add_at(uid, snapshot.earliest(outcome.recheck_at, outcome.plan.recheck_at))
        self._outcomes[uid] = outcome

    def _exists(self, key: stores.Key, uid: str) -> bool:
        cached = self._trainings.get(key)
        return cached is not None and cached["metadata"]["uid"] == uid

    def _mark_unsent(self, uid: str, assignments: Mapping[str, assignments.Assignment]) -> None:
        before = self._outcomes[uid].plan.assignments if uid in self._outcomes else {}
        for name in {*before, *assignments}:
            if before.get(name) == assignments.get(name):
                continue
            self._unsent.add(name)
            if name in assignments:
                self._assigned.setdefault(name, {})[uid] = assignments[name]
            else:
                del self._assigned[name][uid]

    async def _write_cluster_statuses(self, moment: float) -> None:
        for name in sorted(self._due_clusters.take(moment)):
            running_by_team = self._queues.running_by_team(name)
            try:
                self._due_clusters.add_at(name, await self._cluster_statuses.write(name, running_by_team))
            except errors.KubernetesError as error:
                _log.warning("cluster's status not written", error=str(error), cluster=name)
                self._due_clusters.add_at(name, self._now() + RETRY_SECONDS)

    def _restore_slots(self) -> None:
        """Restore the slots of running trainings before planning waiting ones."""
        for resource in self._trainings.values():
            training = snapshot.training_of(resource, _UNKNOWN)
            self._index(stores.key_of(resource), training)
            if (demand := demands.of_status(training)) is not None:
                self._queues.restore_slots(training.uid, demand)
            if (started_at := training.status.started_at) is not None:
                self._queues.restore_turn(
                    training.namespace, training.placed_before(), started_at.timestamp()
                )

    async def _reconcile_training(self, key: stores.Key, *, may_defer: bool) -> _Outcome | None:
        """Plan one training and apply the plan, except the assignments. Return None if it was deleted
        meanwhile, or deferred.
        """
        resource = self._trainings[key]
        final_status = await self._ttl_controller.recall(resource)
        if final_status is not None and not await self._write_status(key, resource, final_status):
            self._due_trainings.add_at(resource["metadata"]["uid"], self._now() + CONFLICT_SECONDS)
            return None
        if key not in self._trainings:
            return None
        snap = await self._gather_snapshot(self._trainings[key])
        if not self._exists(key, snap.training.uid):
            return None
        plan = desired.plan(snap)
        training, now = snap.training, self._now()
        if self._queues.submit(training.uid, demands.of_plan(snap, plan)) and may_defer:
            self._deferred.add(training.uid)
            return None
        if not may_defer:
            self._notify_each(self._admit() - {training.uid})
        if waits := self._queues.waits(training.uid):
            snap = demands.with_waits(
                snap, plan, waits, has_slots=bool(self._queues.held_slots(training.uid))
            )
            plan = desired.plan(snap)
        self._index(key, training)
        self._mark_unsent(training.uid, plan.assignments)
        self._outcomes[training.uid] = _Outcome(training, plan)
        self._aggregators.direct(training.uid, plan.roster, plan.rules, plan.stop)
        self._aggregators.protect_models(training.uid, self.models_in_use.versions(key.namespace, key.name))
        if self._fetches is not None:
            await self._fetches.reconcile(snap, plan)
        # An aggregator that has reported its end may stop once that end is in the status.
        has_reported_end = snap.aggregator.progress.finished is not None
        restart_at = snap.aggregator.restart_at
        if (
            not has_reported_end
            and await self._workloads.apply(training, plan, restart_at)
            and _ran(training)
        ):
            # An aggregator of an earlier leader, running or ended, was just found, and this snapshot lacks
            # it.
            return _Outcome(training, plan, hold=True, recheck_at=now)
        expects_reports = plan.aggregator_wanted or plan.stage is desired.Stage.STOPPING
        if expects_reports and (until := self._status_delayed_until(training)) > now:
            # Until the aggregator has connected, the old status is better than a new one. The edges continue.
            return _Outcome(training, plan, hold=True, recheck_at=until)
        if not await self._apply_status(key, snap, plan):
            # The last status needs the edges' reports, so keep them until it is written.
            ended = plan.stage is desired.Stage.ENDED
            return _Outcome(training, plan, hold=ended, recheck_at=now + CONFLICT_SECONDS)
        if has_reported_end:
            self._aggregators.stored(training.uid)
            await self._workloads.apply(training, plan, restart_at)
        seconds = prerequisites.recheck_seconds(training.app)
        if seconds is not None and plan.stage is not desired.Stage.ENDED:
            return _Outcome(training, plan, recheck_at=now + seconds)
        if runs.is_due(training):
            if await self._ttl_controller.train_again(key, training):
                await self._record(key, training.object_uid, status_events.of_next_run(training.status))
            return None
        if retries.is_due(training):
            return _Outcome(training, plan, recheck_at=await self._retry(key, training))
        export_at = await self._export(training)  # first, so that the training stays for it
        expires_at = await self._ttl_controller.expire(key, training)
        reconnect_deadline = self._workloads.reconnect_deadline(training)
        return _Outcome(
            training,
            plan,
            recheck_at=snapshot.earliest(
                expires_at,
                reconnect_deadline if reconnect_deadline > now else None,
                export_at,
            ),
        )

    async def _retry(self, key: stores.Key, training: snapshot.Training) -> float | None:
        """Let a failed training continue. Return when to look again, in Unix seconds."""
        resource = self._trainings.get(key)
        if resource is None or self._workloads.find(training.uid) is not None:
            return None  # the end of its aggregator triggers the next reconcile
        if not await self._write_status(key, resource, retries.next_status(training, self._now())):
            return self._now() + CONFLICT_SECONDS
        _log.info("failed training continues", training=f"{key.namespace}/{key.name}", uid=training.uid)
        self._workloads.forget(training.uid)  # or the last aggregator's end would count again
        self._exports.forget(training.uid)
        self._ttl_controller.continues(training.uid)
        self._finished.discard(key)
        return self._now()

    async def _export(self, training: snapshot.Training) -> float | None:
        """Log the training in its experiment tracker if that is due. Return when to look again."""
        reported_round = self._aggregators.observed(training.uid).progress.round
        return await self._exports.reconcile(training, max(training.status.current_round, reported_round))

    def _index(self, key: stores.Key, training: snapshot.Training) -> None:
        """Note what the end of each pass needs, so that it does not read all trainings."""
        if desired.may_run(training):
            self._live.add(training.uid)
        else:
            self._live.discard(training.uid)
        if training.has_ended:
            self._finished.add(key)

    async def _gather_snapshot(self, resource: stores.Object) -> snapshot.Snapshot:
        bare_training = snapshot.training_of(resource, _UNKNOWN)
        await self._workloads.take_over(bare_training, over=bare_training.has_ended)
        started = self._workloads.find(bare_training.uid) is not None
        training = prerequisites.with_first_model(
            snapshot.with_app(bare_training, await self._apps.resolve(resource, started=started)),
            self._trainings.get(
                stores.Key(
                    TRAINING, prerequisites.first_model_training(bare_training), bare_training.namespace
                )
            ),
            started=started,
        )
        progress = self._aggregators.observed(training.uid).progress
        training = deadlines.with_verdict(training, progress, self._now())
        self._matching.training(bare_training.uid, bare_training.spec.clusters.selector)
        # A finished training has no assignments, and its status does not change.
        clusters = () if training.has_ended and not started else self._gather_clusters(training)
        aggregator = journal_claims.with_claim_named(
            self._workloads.observed(training), training.namespace, self._journal_claim(training.spec)
        )
        return snapshot.Snapshot(
            training,
            clusters,
            self._agents.reports(training.uid),
            aggregator if self._fetches is None else self._fetches.explained(training.uid, aggregator),
            self._now(),
            self._limits,
            self._exports.result(training.uid),
        )

    def _gather_clusters(self, training: snapshot.Training) -> tuple[snapshot.Cluster, ...]:
        """Return the clusters that match its selector, and those in its status or in a report."""
        uid = training.uid
        names = {*self._matching.clusters(uid), *training.named(), *self._agents.reports(uid)}
        clusters = (self._cluster_views[name] for name in sorted(names) if name in self._cluster_views)
        return tuple(
            snapshot.cluster_of(
                cluster,
                # The watch shows a new edge's data sets later than its session has stored them.
                connected=self._agents.connected(cluster.name) and cluster.status.has_reported_datasets,
                disconnected_at=self._agents.disconnected_at(cluster.name),
                lacks=self._agents.lacks(cluster.name),
            )
            for cluster in clusters
        )

    def _status_delayed_until(self, training: snapshot.Training) -> float:
        """Until when no status is written for a training whose aggregator was taken over, in Unix seconds."""
        # Before its first round, the status has nothing to lose.
        return self._workloads.reconnect_deadline(training) if _ran(training) else 0.0

    async def _apply_status(
        self, key: stores.Key, snap: snapshot.Snapshot, plan: desired.DesiredState
    ) -> bool:
        """Write the status if it has changed. Return whether the store has the current one."""
        rendered = status.render(snap, plan)
        before = snap.training.status
        # A store may fill in defaults, so the last written value is also compared.
        if rendered == before or self._written.get(snap.training.uid) == (rendered, before):
            return True
        resource = self._trainings.get(key)
        if resource is None or resource["metadata"]["uid"] != snap.training.uid:
            return True  # deleted meanwhile
        await self._ttl_controller.keep(resource, rendered)
        if not await self._write_status(key, resource, rendered):
            return False  # the newer state arrives soon
        if _has_transition(before, rendered):
            self.notify(snap.training.uid)  # the next plan may depend on it
        await self._record(key, snap.training.object_uid, status_events.between(before, rendered))
        if rendered.phase != before.phase:
            _log.info(
                "training changed phase",
                training=f"{key.namespace}/{key.name}",
                previous=str(before.phase or ""),
                state=str(rendered.phase),
                reason=training_status.explanation(rendered).reason,
            )
        return True

    async def _write_status(self, key: stores.Key, resource: stores.Object, rendered: status.Status) -> bool:
        """Replace a training's status. Return whether the resource was still the newest."""
        try:
            stored = await self._store.replace_status(
                *key, rendered.manifest(defaults=False), stores.version_of(resource)
            )
        except (errors.Conflict, errors.NotFound):
            return False
        failpoints.reach("coordinator.status-written")
        training = runs.of_run(stored)
        self._written[resource["metadata"]["uid"]] = rendered, training["status"]
        self._caches[key.kind].observe(stores.Change("MODIFIED", training))
        return True

    async def _record(self, key: stores.Key, uid: str, happened: Sequence[status_events.Record]) -> None:
        for event in happened:
            type_ = "Warning" if event.warning else "Normal"
            try:
                await self._recorder.record(key, uid, type_, event.reason, event.message)
            except errors.KubernetesError as error:
                _log.warning("event not recorded", error=str(error), training=f"{key.namespace}/{key.name}")
                return

    async def _follow(self, kind: str) -> None:
        async for change in object_watch.follow(self._store, kind):
            self.observe(change)

    def _apply_revocations(self) -> None:
        now = self._now()
        self._deleted = {name: until for name, until in self._deleted.items() if until > now}
        self._revoke(
            authorisation.Revocations(
                clusters=self._expelled,
                trainings=frozenset(
                    (namespace, name)
                    for namespace, name in self._deleted
                    if stores.Key(TRAINING, name, namespace) not in self._trainings
                ),
            )
        )

    def _end_session_later(self, cluster: str) -> None:
        """A cluster was deleted. When its agent connects, it is denied, or recorded again if a new cluster
        has the name by then.
        """
        reason = denials.denial(
            denials.Reason.BUSY, detail=f"EdgeCluster {cluster} was deleted or made again"
        )
        asyncio.get_running_loop().call_later(RECREATION_SECONDS, self._agents.end_session, cluster, reason)

    def _forget(self, resource: stores.Object, *, is_restored: bool) -> None:
        """A training was deleted. Its aggregator is stopped now, and its assignments are removed by the next
        reconcile. is_restored: it continues under another uid, so its record and its journal stay.
        """
        key, uid = stores.key_of(resource), resource["metadata"]["uid"]
        self._deleted[key.namespace, key.name] = self._now() + self._certificate_seconds
        if not is_restored:
            self._ttl_controller.deleted(resource)
        self._apps.forget(uid)
        self._exports.forget(uid)
        self._queues.submit(uid, None)
        self._live.discard(uid)
        self._finished.discard(key)
        self._mark_unsent(uid, {})
        for by_uid in (self._outcomes, self._written, self._keys):
            by_uid.pop(uid, None)
        self._failed.discard(uid)
        self._matching.forget(uid)
        self._due_trainings.forget(uid)
        self._dirty.set()
        if self._fetches is not None:
            self._fetches.forget(uid)
        self._workloads.forget(uid, None if is_restored else self._cleanup_workload(resource))

    def _cleanup_workload(self, resource: stores.Object) -> runtimes.Workload | None:
        """Return the workload that deletes the journal of a deleted training. A completed one has deleted
        the updates in it. On Kubernetes the rest goes too, because no command can read it any more.
        """
        deletion = snapshot.Problem(reasons.TrainingReason.CANCELLED, "The training was deleted.")
        training = snapshot.training_of(resource, deletion)
        began = training.has_begun or self._workloads.find(training.uid) is not None
        is_completed = training.status.phase == reasons.TrainingPhase.COMPLETED
        # An object that was created after the end has a recorded status, and never had a journal.
        ended_at = training.status.completed_at
        is_recalled = ended_at is not None and ended_at.timestamp() < training.created_at
        has_rest = bool(self._journal_claim(training.spec)) and not is_recalled
        if not began or (is_completed and not has_rest):
            return None
        try:
            return self._launcher.cleanup(training)
        except (prerequisites.UnusableStore, runtimes.RuntimeFailure) as error:
            _log.warning("journal not removed", uid=training.uid, error=str(error))
            return None


def _is_restored(cached: stores.Object, training: stores.Object) -> bool:
    """Whether the same object now has another original uid."""
    is_same = cached["metadata"][runs.OBJECT_UID] == training["metadata"][runs.OBJECT_UID]
    return is_same and runs.original_uid(cached) != runs.original_uid(training)


def _has_transition(before: status.Status, now: status.Status) -> bool:
    """Whether the phase or a condition has changed, apart from its message."""
    previous, current = (
        [(entry.type, entry.status, entry.reason) for entry in conditions]
        for conditions in (before.conditions, now.conditions)
    )
    return before.phase != now.phase or previous != current


def _ran(training: snapshot.Training) -> bool:
    """Whether the status shows that an aggregator has run rounds."""
    is_blocked = training.has_begun and training_status.is_blocked(training.status)
    return training.status.phase == reasons.TrainingPhase.RUNNING or is_blocked


def _unexpected(error: Exception) -> Exception | None:
    """Return the error if the log needs its traceback. An unreachable store needs none."""
    return None if isinstance(error, errors.KubernetesError | runtimes.RuntimeUnavailable) else error
