"""A hub with its edges, and what people and accidents can do to them."""

import asyncio
import collections
import math
import pathlib
import types

from coordinator.operator.enrollment import edge_clusters
from coordinator.operator.planning import runs
from federation.api import cluster
from federation.api import training as training_api
from federation.kube import stores
from federation.models.training_view import Training
from hanse.backup import exporting, importing
from hanse.hub import trainings
from tests.fakes import resources
from tests.sequences import clock, edges, hub

KIND = "FederatedTraining"
EDGES = ("basel", "kiel", "riga")
DEADLINE_SECONDS = 400
PLAYED_SECONDS = 900
"""Of a long time, this much is played. It is longer than each deadline."""

Place = tuple[str, str]


class World:
    """server_fault: what ServerApps do before their next round, `fails` or `hangs`; empty if they work."""

    def __init__(self, loop: clock.VirtualLoop, directory: pathlib.Path) -> None:
        self.loop, self.now, self.directory = loop, loop.unix_time, directory
        self.edges: dict[str, edges.Edge] = {}
        self.server_fault = ""
        self.services: set[Place] = set()
        self.suffered: dict[str, set[str]] = collections.defaultdict(set)
        """By the uid of a run, the faults that were present while it was not over."""
        self.lost_models: set[str] = set()
        """The models on claims that a user has deleted."""
        self.deleted_states: list[str] = []
        self.quiet_seconds = 0.0
        """The time since the last operation."""
        self.hub = hub.Hub(self)
        self._halted: set[str] = set()

    async def wait(self, seconds: float) -> None:
        await self._note_faults()
        for _ in range(int(seconds)):
            await self.hub.tick()
            for edge in self.edges.values():
                await edge.tick()
            await asyncio.sleep(1)
        self.quiet_seconds += seconds
        await self._note_faults()  # also for a run that has begun meanwhile

    async def wait_long(self, days: float) -> None:
        """Let days pass. Timers that are due afterwards fire at once."""
        await self.wait(PLAYED_SECONDS)
        self.loop.skipped_seconds += days * 86_400
        self.hub.coordinator.controller.notify()
        await asyncio.sleep(1)

    async def trainings(self) -> list[Training]:
        return [Training(runs.of_run(resource)) for resource in (await self.hub.api.list(KIND)).items]

    async def find(self, place: Place) -> Training | None:
        resource = await stores.find(self.hub.api, KIND, place[1], place[0])
        return None if resource is None else Training(runs.of_run(resource))

    async def _note_faults(self) -> None:
        faults = {f"client {edge.fault}" for edge in self.edges.values()} | {f"server {self.server_fault}"}
        if any(edge.refuses_pods for edge in self.edges.values()):
            faults.add("pod not admitted")
        for uid in self.suffered:
            self.suffered[uid] |= faults
        for training in await self.trainings():
            self.suffered[training.resource["metadata"]["uid"]] |= faults | self._passed_deadlines(training)

    def _passed_deadlines(self, training: Training) -> set[str]:
        """Return the deadlines that can have passed since the start of the world."""
        fields = ("activeDeadlineSeconds", "preRunningDeadlineSeconds")
        return {
            field for field in fields if training.spec.get(field, math.inf) <= self.now() - clock.START + 1
        }

    def faults_of(self, training: Training) -> set[str]:
        return self.suffered[training.resource["metadata"]["uid"]]

    def on_state_deleted(self, edge: edges.Edge, uid: str) -> None:
        """Note that an edge has deleted a client's state, if the training stands still and may need it."""
        for resource in self.hub.coordinator.controller.cached(KIND) if self.hub.coordinator else ():
            if resource["metadata"]["uid"] == uid and Training(resource).phase in ("Waiting", "Suspended"):
                self.deleted_states.append(f"{edge.name} of {Training(resource).full_name}")

    # -- a team

    async def apply(self, place: Place, *, minimum: int, min_nodes: int) -> None:
        source = {"image": {"clientApp": "app:client", "serverApp": "app:server"}}
        manifest = resources.training(
            place[1],
            place[0],
            app={"source": source, "runConfig": {"min-nodes": min_nodes, "accuracy": 0.9}},
            dataset=edges.DATASET,
            clusters={"minimum": minimum},
            round={"deadlineSeconds": DEADLINE_SECONDS},
            client={"resources": {"limits": {"memory": "1Gi"}}},
            model={"keepRounds": 1},
            retrainPolicy="OnChange",
        )
        await self.hub.api.create(manifest)

    async def edit(self, place: Place, change: dict) -> None:
        """Patch a training's spec, unless the API server would refuse the result."""
        resource = await self.hub.api.get(KIND, place[1], place[0])
        clusters = resource["spec"]["clusters"] | change.get("clusters", {})
        if clusters["minimum"] <= (clusters.get("maximum") or training_api.MAXIMUM_CLUSTERS):
            await self.hub.api.patch(KIND, place[1], place[0], {"spec": change})

    async def retry(self, place: Place) -> None:
        await trainings.retry(self._session(), "/".join(place))

    async def serve(self, place: Place) -> None:
        spec = {"model": {"training": place[1]}, "rollout": {"metric": "accuracy", "mode": "Max"}}
        await self.hub.api.apply(resources.resource("ModelService", place[1], place[0], spec))
        self.services.add(place)

    async def delete_claim(self, team: str) -> None:
        if await self.hub.has_claim(team):
            cards = self.hub.volumes[team].directory.rglob("card.json")
            self.lost_models |= {str(card.parent) for card in cards}
            await self.hub.delete_claim(team)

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
        archive = await exporting.read(self._session(), hub.NAMESPACE)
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
