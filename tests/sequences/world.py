"""A hub with its edges, and what people and accidents can do to them."""

import asyncio
import collections
import copy
import math
import pathlib
import types

from coordinator.models.training_view import Training
from coordinator.operator.enrollment import edge_clusters
from coordinator.operator.planning import run_identity
from federation.api import cluster
from federation.api import training as training_api
from federation.kube import stores
from hanse.hub import trainings
from hanse.upkeep.backup import archives, exporting, importing
from tests.fakes import resources
from tests.sequences import aggregators, clock, edges, hub, memory, models

KIND = "FederatedTraining"
EDGES = models.EDGES
API_FAULT_SECONDS = 40
DEADLINE_SECONDS = 400
PLAYED_SECONDS = 900
"""Of a long time, this much is played. It is longer than each deadline."""

FIRST, SECOND, TUNED = (hub.TEAMS[0], "first"), (hub.TEAMS[1], "second"), (hub.TEAMS[0], "tuned")
"""The last one starts from the model of the first."""

LASTING_FAULTS = frozenset({"deselected", "days passed", "older export", "claim deleted"})
"""Their effects outlast a retry."""

Place = memory.Place


class World:
    """server_fault: what ServerApps do before their next round, `fails` or `hangs`; empty if they work."""

    def __init__(self, loop: clock.VirtualLoop, directory: pathlib.Path) -> None:
        self.loop, self.now, self.directory = loop, loop.unix_time, directory
        self.edges: dict[str, edges.Edge] = {}
        self.idle_seconds: int | None = None
        self.samples = False
        """Whether the apps ask one edge after the other, instead of all in each round."""
        self._offering: set[str] = set()
        self.server_fault = ""
        self.services: set[Place] = set()
        self.journals: list[aggregators.Journal] = []
        """All that have ever existed, by their number."""
        self.memory = memory.Memory()
        self.quiet_seconds = 0.0
        """The time since the last operation."""
        self.pod_starts = collections.Counter[str]()
        """How often each workload was started since the last operation."""
        self.operated_at = 0.0
        self.hub = hub.Hub(self)
        self._looked_at = 0.0
        self._export: archives.Archive | None = None

    async def wait(self, seconds: float) -> None:
        await self._note_faults()
        for _ in range(int(seconds)):
            await self.hub.tick()
            for edge in self.edges.values():
                await edge.tick()
            await asyncio.sleep(1)
        self.quiet_seconds = min(self.quiet_seconds + seconds, self.loop.time() - self.hub.api_fault_ends_at)
        await self._note_faults()  # also for a run that has begun meanwhile

    def note_operation(self) -> None:
        self.quiet_seconds, self.operated_at = 0, self.loop.time()
        self.pod_starts.clear()

    def stop_faults(self) -> None:
        """Remove the cause of every fault, without restarting or editing anything."""
        self.server_fault, self.hub.lacks_image = "", False
        for volume in self.hub.volumes.values():
            volume.is_full = False
        for edge in self.edges.values():
            edge.fault = ""
            edge.is_cut_off = edge.refuses_pods = edge.has_full_gate = False
        self.note_operation()

    async def wait_long(self, days: float) -> None:
        """Let days pass. Timers that are due afterwards fire at once."""
        await self.wait(PLAYED_SECONDS)
        self.note_fault("days passed")
        self.loop.skipped_seconds += days * 86_400
        self.hub.coordinator.controller.notify()
        await asyncio.sleep(1)

    async def trainings(self) -> list[Training]:
        return [_view_run(resource) for resource in (await self.hub.api.list(KIND)).items]

    async def find(self, place: Place) -> Training | None:
        resource = await stores.find(self.hub.api, KIND, place[1], place[0])
        return None if resource is None else _view_run(resource)

    async def _note_faults(self) -> None:
        faults = {f"client {edge.fault}" for edge in self.edges.values()} | {f"server {self.server_fault}"}
        if any(edge.refuses_pods for edge in self.edges.values()):
            faults.add("pod not admitted")
        if not all(
            edge.is_reachable and edge.has_dataset and not edge.has_full_gate for edge in self.edges.values()
        ):
            faults.add("edge away")
        for fault in faults:
            self.note_fault(fault)
        present = {name for name, edge in self.edges.items() if edge.has_agent and edge.has_dataset}
        for training in await self.trainings():
            self.memory.note_spec(training, self.loop.time())
            awaited = self.memory.awaited.setdefault(training.uid, set(self._offering))
            awaited &= present if "minimum" not in training.stored_spec["clusters"] else set()
            if "minimumFraction" in training.stored_spec["round"]:
                self.memory.with_dropouts.add(training.uid)
            age = self.now() - self.memory.began_after.setdefault(
                training.uid, self._looked_at or clock.START
            )
            deadlines = ("activeDeadlineSeconds", "preRunningDeadlineSeconds")
            suffered = self.memory.suffered[training.uid]
            suffered |= faults | {
                field for field in deadlines if training.stored_spec.get(field, math.inf) <= age + 1
            }
            clusters = training.stored_spec["clusters"]
            if any(clusters.get("selector", {}).values()) or clusters.get("maximum", 3) < len(EDGES):
                suffered.add("deselected")
        self._looked_at = self.now()
        self._offering = {
            cluster["metadata"]["name"]
            for cluster in (await self.hub.api.list(edge_clusters.KIND)).items
            if cluster.get("status", {}).get("datasets") and cluster["metadata"]["name"] in present
        }

    def note_fault(self, fault: str) -> None:
        for suffered in self.memory.suffered.values():
            suffered.add(fault)

    def faults_of(self, training: Training) -> set[str]:
        return self.memory.suffered[training.uid]

    def file_of(self, team: str, uri: str) -> pathlib.Path:
        return (
            self.hub.volumes[team].directory / uri.removeprefix(f"pvc://{hub.CLAIM}/") / "model.safetensors"
        )

    def on_new_journal(self, settings) -> None:
        if settings.reached_round > 1 and not self.memory.suffered[settings.uid] & {
            "older export",
            "claim deleted",
        }:
            self.memory.violations.append(
                f"the journal of {settings.name} is gone in round {settings.reached_round}"
            )

    def on_state_deleted(self, edge: edges.Edge, uid: str) -> None:
        """Note that an edge has deleted a client's state, if the training stands still and may need it."""
        for resource in self.hub.coordinator.controller.list_cached(KIND) if self.hub.coordinator else ():
            training = _view_run(resource)
            stands_still = training.uid == uid and training.phase in ("Waiting", "Suspended", "Pending")
            if stands_still and "older export" not in self.faults_of(training):
                self.memory.violations.append(f"{edge.name} has deleted its state of {training.full_name}")

    # -- a team

    async def apply(self, place: Place, *, minimum: int | None, min_nodes: int, **spec) -> None:
        source = {"image": {"clientApp": "app:client", "serverApp": "app:server"}}
        run_config = {"min-nodes": min_nodes, "accuracy": 0.9, "samples": self.samples}
        manifest = resources.training(
            place[1],
            place[0],
            app={"source": source, "runConfig": run_config},
            dataset=edges.DATASET,
            clusters={} if minimum is None else {"minimum": minimum},
            round={"deadlineSeconds": DEADLINE_SECONDS},
            client={"resources": {"limits": {"memory": "1Gi"}}},
            server={"image": hub.IMAGE},
            model={"keepRounds": 1},
            retrainPolicy="OnChange",
        )
        if self.idle_seconds is not None:
            manifest["spec"]["client"]["stopAfterIdleSeconds"] = self.idle_seconds
        manifest["spec"] |= spec
        if place == TUNED:
            await self.hub.api.get(KIND, FIRST[1], FIRST[0])
            self.memory.removed.discard(FIRST)
            manifest["spec"] |= {"model": {"from": {"training": FIRST[1]}}, "retrainPolicy": "Never"}
        await self.hub.api.create(manifest)

    async def delete(self, place: Place) -> None:
        await self.hub.api.delete(KIND, place[1], place[0])
        self.memory.removed.add(place)

    async def edit(self, place: Place, change: dict) -> None:
        """Patch a training's spec, unless the API server would refuse the result."""
        resource = await self.hub.api.get(KIND, place[1], place[0])
        clusters = resource["spec"]["clusters"] | change.get("clusters", {})
        if clusters.get("minimum", 1) <= (clusters.get("maximum") or training_api.MAXIMUM_CLUSTERS):
            await self.hub.api.patch(KIND, place[1], place[0], {"spec": change})

    async def retry(self, place: Place) -> None:
        await trainings.retry(self._session(), "/".join(place))
        self.faults_of(await self.find(place)).intersection_update(LASTING_FAULTS)

    async def serve(self, place: Place) -> None:
        spec = {"model": {"training": place[1]}, "rollout": {"metric": "accuracy", "mode": "Max"}}
        await self.hub.api.apply(resources.resource("ModelService", place[1], place[0], spec))
        self.services.add(place)

    async def delete_claim(self, team: str) -> None:
        if await self.hub.has_claim(team):
            self.note_fault("claim deleted")
            await self.hub.delete_claim(team)
            for file in [
                file for file in self.memory.models if self.hub.volumes[team].directory in file.parents
            ]:
                del self.memory.models[file]
                self.memory.lost_models.add(file)
                self.memory.freed_places.add(file)
            self.memory.served_accuracy.clear()

    # -- an edge's owner and the hub's operator

    async def join(self, name: str, *, asks_owner: bool = False) -> None:
        """Let an edge join, or come back after it has left, was expelled or was uninstalled."""
        clusters = edge_clusters.EdgeClusters(self.hub.api, self.now)
        await clusters.ensure(name, cluster.Acceptance.ACCEPTED)
        await self.hub.api.patch(*edge_clusters.key(name), {"spec": {"acceptance": "Accepted"}})
        await clusters.update(name, lambda status: clusters.set_joined(status, name, is_pending=False))
        if name not in self.edges:
            self.edges[name] = edges.Edge(self, name, asks_owner=asks_owner)
        elif not self.edges[name].has_agent:
            self.edges[name].install()

    async def leave(self, name: str) -> None:
        clusters = edge_clusters.EdgeClusters(self.hub.api, self.now)
        await clusters.update(
            name, lambda status: clusters.set_condition(status, "Joined", False, "Left", "Left.")
        )
        self.edges[name].uninstall()

    async def expel(self, name: str) -> None:
        await self.hub.api.patch(*edge_clusters.key(name), {"spec": {"acceptance": "Expelled"}})
        self.edges[name].uninstall()

    async def limit_trainings(self, name: str, count: int) -> None:
        await self.hub.api.patch(*edge_clusters.key(name), {"spec": {"maximumTrainings": count}})

    def disturb_api_server(self, fault: str) -> None:
        self.hub.api_fault, self.hub.api_fault_ends_at = fault, self.loop.time() + API_FAULT_SECONDS

    async def switch_off(self, name: str, days: float) -> None:
        edge = self.edges[name]
        was_cut_off, edge.is_cut_off = edge.is_cut_off, True
        await self.wait_long(days)
        edge.is_cut_off = was_cut_off

    async def upgrade(self, seconds: int) -> None:
        self.hub.is_upgraded = True
        await self.restart_coordinator(seconds)

    async def stop_coordinator(self) -> None:
        """Only a new leader reads heartbeats, so only the last ones are recorded."""
        for edge in self.edges.values():
            if edge.has_session:
                await self.hub.record_session(edge.name, is_open=True)
        self.hub.stop_coordinator()

    async def restart_coordinator(self, seconds: int) -> None:
        await self.stop_coordinator()
        await self.wait(seconds)
        self.hub.start_coordinator()

    async def export_and_import(self, seconds: int) -> None:
        """Export the hub, lose its cluster, and import it into another one with the same volumes."""
        await self._import(await exporting.read(self._session(), hub.NAMESPACE), seconds)

    async def export(self) -> None:
        self._export = await exporting.read(self._session(), hub.NAMESPACE)

    async def import_older_export(self, seconds: int) -> None:
        """Lose the cluster, and import what `export` has saved. Edges that it lacks join again."""
        if self._export is None:
            return
        self.note_fault("older export")
        await self._import(copy.deepcopy(self._export), seconds)
        for training in await self.trainings():
            self.faults_of(training).update({"older export"}, *self.memory.suffered.values())
        self.memory.lost_models |= {file for file in self.memory.models if not file.exists()}
        self.memory.removed.add(FIRST)
        self.memory.served_accuracy.clear()
        for name, edge in self.edges.items():
            if edge.has_agent:
                await self.join(name)

    async def _import(self, archive: archives.Archive, seconds: int) -> None:
        await self._move_volumes(seconds)
        plan = importing.ImportPlan(stores.Key("Secret", "hanse-ca", hub.NAMESPACE), [], [], [])
        await importing.carry_out(self._session(), archive, plan)
        await self._assert_nothing_is_shown_at_work()
        self.hub.start_coordinator()

    async def _assert_nothing_is_shown_at_work(self) -> None:
        """No coordinator runs, no edge is connected, and no pod exists."""
        for kind in (KIND, edge_clusters.KIND, "ModelService"):
            for resource in (await self.hub.api.list(kind)).items:
                status = resource.get("status") or {}
                true = {entry["type"] for entry in status.get("conditions", ()) if entry["status"] == "True"}
                assert not true & {"Connected", "Running"} and status.get("phase") != "Running", status
                assert "Ready" not in true or "Completed" in true, status
                assert "Training" not in {entry.get("state") for entry in status.get("clusters", ())}, status

    async def restore_like_velero(self, seconds: int) -> None:
        """Create all objects again in another cluster, with new uids and without their status."""
        kinds = ("ConfigMap", edge_clusters.KIND, KIND, "ModelService")
        saved = [resource for kind in kinds for resource in (await self.hub.api.list(kind)).items]
        await self._move_volumes(seconds)
        for resource in saved:
            await self.hub.api.apply(_as_new(resource))
        self.hub.start_coordinator()

    async def _move_volumes(self, seconds: int) -> None:
        claims = (await self.hub.api.list("PersistentVolumeClaim")).items
        self.hub.install()
        await self.wait(seconds)
        for claim in claims:
            await self.hub.api.create(_as_new(claim))

    def _session(self) -> types.SimpleNamespace:
        return types.SimpleNamespace(
            api=self.hub.api, note=lambda text: None, command=lambda *words: " ".join(words)
        )


def _as_new(resource: stores.Object) -> stores.Object:
    metadata = {
        key: resource["metadata"][key]
        for key in ("name", "namespace", "labels")
        if key in resource["metadata"]
    }
    return {key: value for key, value in resource.items() if key != "status"} | {"metadata": metadata}


def _view_run(resource: stores.Object) -> Training:
    """Return a training with the uid by which edges and journals know it."""
    run = run_identity.read_run(resource)
    return Training(run.resource | {"metadata": resource["metadata"] | {"uid": run.id}})
