"""One ModelService with the real reconcilers of a hub and its edges. Trainings and pods are played."""

import asyncio
import dataclasses
import types

from coordinator.operator.model_services import reconciler, service_objects
from coordinator.operator.planning import evaluations, prerequisites, snapshot
from coordinator.operator.sessions import links
from edge_agent.agent.clients import client_workloads, state_claims
from edge_agent.agent.owner import owner_files
from edge_agent.agent.platforms import kube_objects
from edge_agent.agent.serving import model_servers
from federation.api import conditions, dataset, kept_models, meta, policy
from federation.kube import errors, object_watch, stores
from federation.runtime import pods
from federation.wire import served_models
from federation.wire.capabilities import Capability
from tests.fakes import resources
from tests.sequences import clock, hub

TEAM, TRAINING, NAME, DATASET = "team", "study", "risk", "rows"
HUB = "the hub"
DIGEST = "sha256:" + "a" * 64
KINDS = ("Deployment", "Service", "NetworkPolicy", "PodDisruptionBudget", "Secret")
CLAIM = "PersistentVolumeClaim"


class Cluster(hub.ApiServer):
    """refused_kind: a quota admits no new object of this kind."""

    def __init__(self, loop: clock.VirtualLoop, namespace: str, name: str) -> None:
        super().__init__(now=loop.utc_now)
        self.namespace, self.name, self.refused_kind = namespace, name, ""

    async def apply(self, obj: dict) -> dict:
        if obj["kind"] == self.refused_kind and await stores.find(self, *stores.key_of(obj)) is None:
            raise errors.Forbidden("exceeded quota")
        return await super().apply(obj)

    async def find(self, kind: str) -> dict | None:
        return await stores.find(self, kind, self.name, self.namespace)

    async def run_pods(self) -> str | None:
        """Let the server's pods become ready. Return the version with which they answer."""
        if (deployment := await self.find("Deployment")) is None:
            return None
        status = dict.fromkeys(("replicas", "updatedReplicas", "availableReplicas"), 1)
        status["observedGeneration"] = deployment["metadata"]["generation"]
        if deployment.get("status") != status:
            await self.replace_status(*stores.key_of(deployment), status)
        command = deployment["spec"]["template"]["spec"]["containers"][0]["command"]
        return command[command.index("--version") + 1]


@dataclasses.dataclass
class Edge:
    name: str
    cluster: Cluster
    has_dataset: bool = True
    is_halted: bool = False
    is_cut_off: bool = False
    files: set[str] = dataclasses.field(default_factory=set)
    link: links.Link | None = None
    servers: model_servers.ModelServers | None = None
    task: asyncio.Task | None = None

    async def read_declared(self) -> owner_files.Resources:
        declared = HALTED if self.is_halted else ALLOWED
        return dataclasses.replace(declared, offers=OFFERS if self.has_dataset else ())


def build_policy(name: str, rule: dict, annotations: dict) -> policy.EdgePolicy:
    manifest = resources.resource("EdgePolicy", name, "hanse", {"rules": [{"name": name, **rule}]})
    manifest["metadata"]["annotations"] = annotations
    return policy.EdgePolicy.model_validate(manifest)


ON_A_VOLUME = resources.resource(
    "EdgeDataset", DATASET, "hanse", {"name": DATASET, "volume": {"hostPath": {"path": "/data"}}}
)
OFFERS = owner_files.resources_of([dataset.EdgeDataset.model_validate(ON_A_VOLUME)]).offers
ALLOWED = owner_files.Resources(policies=(build_policy("all", {"serve": "Allow"}, {}),))
HALTED = owner_files.Resources(
    policies=(*ALLOWED.policies, build_policy("halt", {"effect": "Deny"}, {policy.HALT_ANNOTATION: "true"}))
)


class World:
    """scores: by version, the metric at each place. The hub lacks it if the owners withhold metrics."""

    def __init__(self, loop: clock.VirtualLoop) -> None:
        self.loop = loop
        self.api = Cluster(loop, TEAM, NAME)
        self.edges: dict[str, Edge] = {}
        self.scores: dict[str, dict[str, float]] = {}
        self.rejected: set[str] = set()
        self.answering: dict[str, str] = {}
        self._last_answers: dict[str, str] = {}
        self._kept_uids: dict[tuple[str, str], str] = {}
        self._tasks: list[asyncio.Task] = []

    @property
    def clusters(self) -> dict[str, Cluster]:
        return {HUB: self.api} | {name: edge.cluster for name, edge in self.edges.items()}

    async def read_status(self) -> dict:
        return (await self.api.find("ModelService")).get("status", {})

    # -- operations

    async def begin(self) -> None:
        await self.api.create(kube_objects.claim({"name": hub.CLAIM, "namespace": TEAM}, "1Gi", ""))
        spec = {"dataset": DATASET, "app": {"source": {"configMap": {"name": "app"}}}}
        await self.api.create(resources.resource("FederatedTraining", TRAINING, TEAM, spec))
        spec = {"model": {"training": TRAINING}, "clusters": {}, "rollout": {"metric": "auc", "mode": "Max"}}
        await self.api.create(resources.resource("ModelService", NAME, TEAM, spec))
        await self.restart(HUB)

    async def train(self, scores: dict[str, float], digest: str = DIGEST) -> None:
        number = len(self.scores) + 1
        if HUB in scores and any(earlier[HUB] > scores[HUB] for earlier in self.scores.values()):
            self.rejected.add(str(number))
        self.scores[str(number)] = scores
        values = {"auc": str(scores[HUB])} if HUB in scores else {}
        uri = f"pvc://{hub.CLAIM}/{TEAM}/{TRAINING}/{number}"
        status = {
            "phase": "Completed",
            "app": {"digest": digest},
            "model": {"round": number, "sha256": "5b" * 32, "uri": uri},
            "metrics": [{"phase": "Evaluate", "round": number, "values": values}],
        }
        await self.api.replace_status("FederatedTraining", TRAINING, TEAM, status)

    async def join(self, name: str) -> None:
        self.edges[name] = Edge(name, Cluster(self.loop, "hanse", f"model-{TEAM}-{NAME}"))
        await self.api.create(resources.resource("EdgeCluster", name, "", {"acceptance": "Accepted"}))
        await self.restart(name)

    async def switch(self, name: str, attribute: str) -> None:
        setattr(self.edges[name], attribute, not getattr(self.edges[name], attribute))

    async def delete(self, place: str, kind: str) -> None:
        for resource in (await self.clusters[place].list(kind)).items:
            await self.clusters[place].delete(*stores.key_of(resource))
        self._kept_uids.pop((place, kind), None)
        if kind == CLAIM:
            self.edges[place].files.clear()

    async def restore_without_statuses(self) -> None:
        for kind in ("ModelService", "EdgeCluster"):
            for resource in (await self.api.list(kind)).items:
                await self.api.replace_status(*stores.key_of(resource), {})
        await self.restart(HUB)

    async def restart(self, place: str) -> None:
        if place == HUB:
            self._start_coordinator()
            return
        edge = self.edges[place]
        if edge.task is not None:
            edge.task.cancel()
        edge.servers = model_servers.ModelServers(
            edge.cluster,
            client_workloads.ClientSettings(place, "hanse", "client"),
            pods.Platform(),
            state_claims.ClaimSettings("hanse", "1Gi"),
            edge.read_declared,
            self.loop.utc_now,
        )
        edge.task = asyncio.create_task(edge.servers.run(lambda *_: None))

    def _start_coordinator(self) -> None:
        for task in self._tasks:
            task.cancel()
        for edge in self.edges.values():
            edge.link = None
        settings = service_objects.ServiceSettings(pods.Platform(), "account", "image", hub.NAMESPACE)
        images = prerequisites.ServerImages("image")
        services = reconciler.ModelServices(self.api, images, settings, self.loop.unix_time)
        self._agents = links.AgentLinks(self.loop.unix_time, lambda _: None, lambda _: None)
        services.use(self._agents)

        async def feed(kind: str, delay_seconds: float) -> None:
            await asyncio.sleep(delay_seconds)
            async for change in object_watch.follow(self.api, kind):
                services.observe(change)

        work = (services.run(), feed("FederatedTraining", 0), feed("EdgeCluster", 0.1))
        self._tasks = [asyncio.create_task(coroutine) for coroutine in work]

    # -- time

    async def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            await asyncio.sleep(1)
            for edge in self.edges.values():
                await self._exchange(edge)
            await self._run_evaluations()
            await self._check_answers()

    async def _exchange(self, edge: Edge) -> None:
        assert not edge.task.done(), edge.task.exception()
        if edge.is_cut_off:
            if edge.link is not None:
                self._agents.close(edge.link)
            edge.link = None
            return
        edge.link = edge.link or self._agents.open(edge.name, frozenset(Capability))
        datasets = [{"name": DATASET}] if edge.has_dataset else []
        await self.api.replace_status("EdgeCluster", edge.name, "", {"datasets": datasets})
        if (models := self._agents.served(edge.name)) is not None:
            edge.servers.wanted(
                "hub", [served_models.from_wire(served_models.to_wire(model)) for model in models]
            )
        for key, status in edge.servers.statuses().items():
            self._agents.report_serving(edge.name, key, status)

    async def _run_evaluations(self) -> None:
        for training in (await self.api.list("FederatedTraining")).items:
            about = snapshot.evaluated_model(training)
            if about is None or "status" in training:
                continue
            for edge in self.edges.values():
                is_able = edge.has_dataset and not edge.is_halted and not edge.is_cut_off
                if is_able and evaluations.evaluates_at(training, edge.name):
                    await self._evaluate(edge, about)
            now = meta.timestamp(self.loop.utc_now())
            done = conditions.condition("Completed", True, "AllRoundsDone", "Done.") | {
                "lastTransitionTime": now
            }
            status = {"phase": "Completed", "completedAt": now, "conditions": [done]}
            await self.api.replace_status(*stores.key_of(training), status)

    async def _evaluate(self, edge: Edge, about) -> None:
        assignment = types.SimpleNamespace(
            evaluates=about, namespace=TEAM, dataset=DATASET, proven_digest=DIGEST, signatures=()
        )
        _, kept = await edge.servers.kept_model(assignment, "", is_filtered=False)
        value, beside_value = self.scores[about.version][edge.name], float("nan")
        if kept.beside in edge.files:
            beside_value = self.scores[kept.beside.partition(".")[2]][edge.name]
        if value < beside_value:
            self.rejected.add(about.version)
        edge.files.add(kept.name)
        report = {"metric": kept.metric, "value": value, "beside": kept.beside, "beside_value": beside_value}
        words = kept_models.to_words(report | {"stored": sorted(edge.files)})
        await edge.servers.evaluated(assignment, words, is_filtered=False)

    # -- invariants

    async def _check_answers(self) -> None:
        """No edge begins with a rejected version, and only a user deletes its Service or its models."""
        versions = {place: await cluster.run_pods() for place, cluster in self.clusters.items()}
        self.answering = {place: version for place, version in versions.items() if version}
        for name, edge in self.edges.items():
            version, last = versions[name], self._last_answers.get(name)
            if version and version != last:
                if f"{TRAINING}.{last}" in edge.files:
                    assert self.scores[version][name] >= self.scores[last][name], (name, last, version)
                else:
                    assert version not in self.rejected, f"{name} begins with the rejected version {version}"
                self._last_answers[name] = version
            claim = await stores.find(edge.cluster, CLAIM, f"{edge.cluster.name}-models", "hanse")
            for kind, stored in ((CLAIM, claim), ("Service", await edge.cluster.find("Service"))):
                if stored is not None:
                    self._kept_uids.setdefault((name, kind), stored["metadata"]["uid"])
                uid = stored and stored["metadata"]["uid"]
                assert uid == self._kept_uids.get((name, kind)), f"{name} has deleted its {kind}"

    async def check_settled(self) -> None:
        """Each server has all its objects, or is not ready. Column and Events have each place's version."""
        status = await self.read_status()
        messages = [event["message"] for event in (await self.api.list("Event")).items]
        shown = {part.split()[0] for part in status.get("versions", "-").split("), ")}
        for place, version in self.answering.items():
            cluster, is_heard = self.clusters[place], place == HUB or not self.edges[place].is_cut_off
            missing = [kind for kind in KINDS if not (await cluster.list(kind)).items]
            if cluster.refused_kind:
                assert not (missing and is_heard and conditions.get(status, "Ready")["status"] == "True"), (
                    status
                )
                continue
            assert not missing, f"{place} lacks {missing}"
            if is_heard:
                assert version in shown, status
                assert any(text.startswith(f"Version {version} ") and place in text for text in messages), (
                    messages
                )
