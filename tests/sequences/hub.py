"""The hub's cluster: an API server in memory, claims, Jobs and Deployments, and the real coordinator on
them.
"""

import asyncio
import base64
import dataclasses
import json
import pathlib
import shutil
import types
import uuid

from coordinator.aggregator import config as aggregator_config
from coordinator.operator import config
from coordinator.operator.aggregators import aggregator_workloads, pod_launcher
from coordinator.operator.controllers import controller, wiring
from coordinator.operator.enrollment import edge_clusters
from coordinator.operator.kube import events, memory
from coordinator.operator.model_services import reconciler, service_objects
from coordinator.operator.planning import prerequisites, snapshot
from coordinator.operator.sessions import links
from coordinator.operator.storage import app_store, cluster_objects
from federation.api import cluster as cluster_api
from federation.api.statuses import reasons
from federation.kube import errors, object_watch, stores
from federation.runtime import interface
from federation.runtime import pods as pod_objects
from tests.fakes import resources
from tests.fakes.stores import Intercepted
from tests.sequences import aggregators, pods

NAMESPACE = "hanse-system"
CLAIM = "hanse-models"
TEAMS = ("cardiology", "oncology")
IMAGE = "aggregator"
LINK_GRACE_SECONDS = 300.0
"""As in manifests/hub/base."""


class ApiServer(memory.MemoryStore):
    async def serves(self, api_version: str) -> bool:
        return False

    async def apply(self, obj: dict) -> dict:
        """As with server-side apply, a number of pods that a patch has set stays."""
        if obj["kind"] == "Deployment":
            stored = await stores.find(self, *stores.key_of(obj)) or {"spec": {"replicas": 1}}
            obj = {**obj, "spec": {"replicas": stored["spec"]["replicas"], **obj["spec"]}}
        return await super().apply(obj)


@dataclasses.dataclass
class Volume:
    directory: pathlib.Path
    journals: dict[str, aggregators.Journal] = dataclasses.field(default_factory=dict)
    is_full: bool = False


@dataclasses.dataclass
class Job:
    workload: interface.Workload
    held: object = None
    process: aggregators.Aggregator | None = None


class Jobs:
    """The runtime of one coordinator. The Jobs belong to the cluster, and outlive it."""

    durable = True

    def __init__(self, hub: "Hub") -> None:
        self._hub = hub
        self.happened: asyncio.Queue = asyncio.Queue()
        for name, job in hub.jobs.items():
            if job.process is not None:
                self.happened.put_nowait(interface.Started(name, "pod"))
            job.held = None  # so that it is reported again

    async def start(self, workload: interface.Workload) -> None:
        if workload.name in self._hub.jobs:
            raise interface.WorkloadExists(workload.name)
        await asyncio.sleep(0.01)  # the end of the previous Job is reported before a request has its answer
        for manifest in pod_objects.dependents(workload, "job"):
            if manifest["kind"] == "Secret":
                await self._hub.api.apply(manifest)
        self._hub.jobs[workload.name] = Job(workload)
        self._hub.world.pod_starts[workload.name] += 1

    async def stop(self, name: str, grace_seconds: float) -> None:
        self._hub.end_job(name, interface.Exited(name, None, "SIGTERM"))

    async def list(self):
        return tuple(interface.RunningWorkload(name, "pod") for name in sorted(self._hub.jobs))

    async def events(self):
        while True:
            yield await self.happened.get()


class Coordinator:
    """The parts of one leading replica, wired as `coordinator.operator.server` does, without gRPC."""

    def __init__(self, hub: "Hub") -> None:
        world, api = hub.world, Intercepted(hub.api)
        api.before, api.after = hub.before_request, hub.after_request
        kubernetes = config.KubernetesConfig(aggregator_image=IMAGE).completed({}, "pod")
        settings = config.CoordinatorConfig(
            state_directory=world.directory, kubernetes=kubernetes, link_grace_seconds=LINK_GRACE_SECONDS
        )
        images = prerequisites.ServerImages(kubernetes.aggregator_image)
        bundles = app_store.BundleDirectory(world.directory / "bundles")
        apps = app_store.Apps(bundles)
        if hub.is_upgraded:
            apps = app_store.Apps(bundles, refusal=prerequisites.ServerImages(f"{IMAGE}:2").refusal)
        issuer = types.SimpleNamespace(
            trust_domain=settings.trust_domain,
            material=lambda identity: types.SimpleNamespace(files={"issued": str(world.now()).encode()}),
        )
        self.runtime = Jobs(hub)
        self.agents = links.AgentLinks(
            world.now,
            lambda name: self.controller.notify_cluster(name),
            lambda uid: self.controller.notify(uid),
        )
        self.aggregators = links.AggregatorLinks(lambda uid: self.controller.notify(uid), world.now)
        self.services = reconciler.ModelServices(
            api,
            images,
            service_objects.ServiceSettings(pod_objects.Platform(), "account", "image", NAMESPACE),
            world.now,
        )
        operator = wiring.build_operator(
            wiring.Settings(
                limits=snapshot.GracePeriods(
                    LINK_GRACE_SECONDS,
                    settings.start_grace_seconds,
                    pauses_for_lost_edges=True,
                    retries_failed_trainings=True,
                ),
                hub_namespace=NAMESPACE,
            ),
            store=api,
            recorder=events.Recorder(hub.events, "test", world.loop.utc_now),
            runtime=self.runtime,
            agents=self.agents,
            aggregator_sessions=self.aggregators,
            apps=apps,
            launcher=pod_launcher.PodLauncher(
                settings, issuer, bundles, lambda: "hub:8444", kubernetes, api, images, tracing={}
            ),
            revoke=lambda revocations: None,
            cluster_store=edge_clusters.EdgeClusters(api, world.now),
            now=world.now,
        )
        self.controller = operator.controller
        self.services.use(self.agents)
        self.services.report_use_to(operator.models_in_use)
        kinds = (controller.TRAINING, edge_clusters.KIND)
        work = (
            self.controller.run(api),
            self.services.run(),
            *(self._feed_services(api, kind) for kind in kinds),
        )
        self.tasks = [asyncio.create_task(coroutine) for coroutine in work]

    async def _feed_services(self, api: ApiServer, kind: str) -> None:
        async for change in object_watch.follow(api, kind):
            self.services.observe(change)


class Hub:
    """lacks_image: its registry does not have the aggregators' image.
    is_upgraded: its own image is another one than `IMAGE`, and it allows no other.
    api_fault: its API server `refuses` requests or `loses answers`, until `api_fault_ends_at`.
    """

    def __init__(self, world) -> None:
        self.world = world
        self.volumes = {team: Volume(world.directory / team) for team in TEAMS}
        self.jobs: dict[str, Job] = {}
        self.coordinator: Coordinator | None = None
        self.lacks_image = self.is_upgraded = False
        self.api_fault, self.api_fault_ends_at = "", 0.0
        self._uids = 0
        self.install()

    def _new_uid(self) -> str:
        self._uids += 1
        return str(uuid.UUID(int=self._uids))

    def install(self) -> None:
        """Replace the cluster by an empty one with a new hub. The volumes stay."""
        self.stop_coordinator()
        for name in list(self.jobs):
            self.end_job(name, interface.Exited(name, None, "SIGKILL"))

        def own(kind: str, name: str, **fields) -> dict:
            return cluster_objects.manifest(stores.Key(kind, name, NAMESPACE)) | fields

        objects = [
            *map(resources.namespace, TEAMS),
            own("ConfigMap", "hanse-coordinator", data={"config.json": json.dumps({})}),
            own("Secret", "hanse-ca", data={"tls.key": "a2V5"}),
            own(
                "Deployment",
                "hanse-coordinator",
                spec={"replicas": 1, "selector": {"matchLabels": {"a": "b"}}},
            ),
            resources.resource("CustomResourceDefinition", "modelservices.hanse.dev", "", {}),
        ]
        self.api = ApiServer(objects, now=self.world.loop.utc_now, new_uid=self._new_uid)
        self.events = memory.MemoryStore()

    async def before_request(self, verb: str, *_) -> None:
        self._fail_if("refuses", verb)

    async def after_request(self, verb: str, *_) -> None:
        self._fail_if("loses answers", verb)

    def _fail_if(self, fault: str, verb: str) -> None:
        """Lists work, because the real coordinator's watches repeat them by themselves."""
        if self.api_fault == fault and self.world.loop.time() < self.api_fault_ends_at and verb != "list":
            raise errors.Unreachable("the API server does not answer")

    def start_coordinator(self) -> None:
        self.coordinator = Coordinator(self)

    def stop_coordinator(self) -> None:
        for task in self.coordinator.tasks if self.coordinator else ():
            task.cancel()
        self.coordinator = None

    async def record_offer(self, cluster: str, datasets: list[str]) -> None:
        clusters = edge_clusters.EdgeClusters(self.api, self.world.now)

        def change(status: edge_clusters.Status) -> None:
            status.datasets = tuple(cluster_api.ClusterDataset(name=name) for name in datasets)

        await clusters.update(cluster, change)

    async def record_session(self, cluster: str, *, is_open: bool) -> None:
        """Write what the agents' service writes when a session begins, goes on or ends."""
        clusters = edge_clusters.EdgeClusters(self.api, self.world.now)
        reason = (
            reasons.EdgeClusterReason.SESSION_OPEN if is_open else reasons.EdgeClusterReason.SESSION_CLOSED
        )

        def change(status: edge_clusters.Status) -> None:
            clusters.set_condition(status, reasons.EdgeClusterCondition.CONNECTED, is_open, reason, "")
            status.last_heartbeat_at = snapshot.status_time(self.world.now())

        await clusters.update(cluster, change)

    async def has_claim(self, team: str) -> bool:
        return await stores.find(self.api, "PersistentVolumeClaim", CLAIM, team) is not None

    async def delete_claim(self, team: str) -> None:
        """Kubernetes keeps a claim until its pods have ended. The next pod may be created before it goes."""
        for name, job in list(self.jobs.items()):
            if job.workload.pod.namespace == team and job.process is not None:
                self.end_job(name, interface.Exited(name, None, "SIGTERM", disrupted=True))
        await asyncio.sleep(1.5)
        await self.api.delete("PersistentVolumeClaim", CLAIM, team)
        shutil.rmtree(self.volumes[team].directory, ignore_errors=True)
        self.volumes[team] = Volume(self.volumes[team].directory)

    def aggregator_of(self, namespace: str, name: str) -> aggregators.Aggregator | None:
        for job in self.jobs.values():
            settings = job.process.settings if job.process and job.process.is_listening else None
            if settings and (settings.namespace, settings.name) == (namespace, name):
                return job.process
        return None

    def end_job(self, name: str, exited: interface.Exited) -> None:
        if (job := self.jobs.pop(name, None)) is not None:
            if job.process is not None:
                job.process.kill()
            self._tell(exited)

    def _tell(self, event: interface.WorkloadEvent) -> None:
        if self.coordinator is not None:
            self.coordinator.runtime.happened.put_nowait(event)

    async def tick(self) -> None:
        for task in self.coordinator.tasks if self.coordinator else ():
            if task.done():
                task.result()
        for name, job in list(self.jobs.items()):
            if not name.startswith(aggregator_workloads.NAME_PREFIX):
                journals = self.volumes[job.workload.pod.namespace].journals
                journals.pop(name.removeprefix(aggregator_workloads.CLEANUP_PREFIX), None)
                self.end_job(name, interface.Exited(name, 0, None))
            elif job.process is None:
                await self._schedule(name, job)
            elif job.process.exit is None:
                job.process.tick()
            elif self.coordinator is not None:  # an ended Job stays until a coordinator has seen it
                code, last_words = job.process.exit
                self.end_job(name, interface.Exited(name, code, None, termination_message=last_words))
        for team, name in self.world.services:
            await self._roll_out(stores.Key("Deployment", name, team))

    async def _roll_out(self, key: stores.Key) -> None:
        if (deployment := await stores.find(self.api, *key)) is not None:
            counts = dict.fromkeys(("replicas", "updatedReplicas", "availableReplicas"), 1)
            await self.api.replace_status(
                *key, counts | {"observedGeneration": deployment["metadata"]["generation"]}
            )

    async def _schedule(self, name: str, job: Job) -> None:
        workload, team = job.workload, job.workload.pod.namespace
        held = None
        if pods.exceeds_quota(workload.resources.requests):
            held = pods.not_admitted()
        elif not await self.has_claim(team):
            held = pods.lacks_claim(workload, CLAIM)
        elif self.lacks_image:
            held = pods.lacks_image()
        if held is not None:
            if held != job.held:
                self._tell(interface.Waiting(name, held.reason, held.message))
            job.held = held
            return
        secret = await self.api.get("Secret", pod_objects.secret_name(name, pod_launcher.CREDENTIALS), team)
        settings = aggregator_config.AggregatorConfig.read(workload.files["aggregator.json"])
        self.volumes[team].directory.mkdir(exist_ok=True)
        certified_at = float(base64.b64decode(secret["data"]["issued"]))
        job.process = aggregators.Aggregator(self.world, settings, self.volumes[team], certified_at)
        self._tell(interface.Started(name, "pod"))
