"""Prepares an aggregator's start as a pod: configuration, credentials, app, claim, and allowed connections.

The controller decides that an aggregator should run, and the runtime creates its Job. The pod receives
everything that it needs. It has no token and sends no requests to the API server.
"""

from __future__ import annotations

import asyncio
import dataclasses
import os
import pathlib
from collections.abc import Callable, Mapping
from typing import Any

from coordinator.aggregator import config
from coordinator.models import run_record
from coordinator.operator import config as hub_config
from coordinator.operator.aggregators import aggregator_workloads, confidential_pod, exports
from coordinator.operator.enrollment import authority
from coordinator.operator.kube import round_history
from coordinator.operator.planning import prerequisites, snapshot
from coordinator.operator.storage import app_store, cluster_objects, package_mounts, round_histories
from coordinator.telemetry import trace_ids
from coordinator.tracker import config as tracker_config
from federation.api import meta
from federation.api.fields import queues
from federation.apps import bundle, package_store
from federation.apps import lock as locks
from federation.kube import errors, stores
from federation.runtime import interface as runtimes
from federation.runtime import jobs, pods
from federation.trust import identity as identities
from federation.wire.network import addresses

PORT = 7443
"""The port on which every aggregator listens."""

CONFIGURATION = pathlib.PurePosixPath("/run/hanse/aggregator")
CREDENTIALS = pathlib.PurePosixPath("/run/hanse/credentials")
APP = pathlib.PurePosixPath("/run/hanse/app")
STORE_CREDENTIALS = pathlib.PurePosixPath("/run/hanse/model-store")
ROUNDS = pathlib.PurePosixPath("/run/hanse/rounds")
TRACKER_CREDENTIALS = pathlib.PurePosixPath("/run/hanse/tracker")
FIRST_CREDENTIALS = pathlib.PurePosixPath("/run/hanse/first-model-store")
DATA = pathlib.PurePosixPath("/run/hanse/data")
WORK = pathlib.PurePosixPath("/var/lib/hanse/work")

SCRATCH = pathlib.PurePosixPath("/tmp")  # noqa: S108

SCRATCH_SIZE = "8Gi"
"""How many bytes a ServerApp may write to /tmp before its pod is evicted."""

COORDINATOR_LABELS = {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/component": "coordinator"}
"""The labels of the pods to which an aggregator may connect. Any of them may be the leader."""

_NOT_TRACKED = frozenset({"clusters", "metrics"})
"""Large parts of a status that the tracker reads from other files."""

DELIVERY_SECONDS = 600.0
"""How long an aggregator waits for the hub to report its end. If the hub moves, it is unreachable for a
minute.
"""


@dataclasses.dataclass(frozen=True)
class PodLauncher:
    """Builds the workloads of aggregators. kubernetes: that part of the settings."""

    settings: hub_config.CoordinatorConfig
    issuer: authority.Authority
    bundles: app_store.BundleDirectory
    control_address: Callable[[], str]
    kubernetes: hub_config.KubernetesConfig
    api: stores.Store
    images: prerequisites.ServerImages
    tracing: Mapping[str, str] = dataclasses.field(
        default_factory=lambda: trace_ids.without_credentials(trace_ids.settings(os.environ))
    )
    """OpenTelemetry's variables for aggregators. Users' apps must not get the collector's credentials."""

    async def prepare_workload(self, training: snapshot.Training, clusters: int) -> runtimes.Workload:
        """Create the objects that a training's aggregator needs besides its Job, and return its workload.

        clusters: how many take part now; more may join later.

        Raises: WorkloadNotStarted; RuntimeUnavailable if the API server does not answer.
        """
        name = aggregator_workloads.workload_name(training.uid)
        if training.namespace == self.kubernetes.namespace or training.namespace.startswith("kube-"):
            # Its app could mount any Secret in the namespace, including the federation's CA.
            raise runtimes.WorkloadImpossible(
                name,
                f"namespace {training.namespace} is not for trainings; create the training in "
                "another namespace",
            )
        try:
            store = self._model_store(training)
            await self._ensure_claim(training.namespace, store)
            claim = store.claim or self.kubernetes.models_claim
            one_node = await cluster_objects.is_for_one_node(self.api, training.namespace, claim)
            first = (
                None
                if training.first_model is None
                else prerequisites.first_model_store(training.first_model, claim)
            )
            first_claim = "" if first is None else first.claim
            first_on_one = await cluster_objects.is_for_one_node(self.api, training.namespace, first_claim)
            data_mounts = await self._data_mounts(name, training, model_claims={claim, first_claim})
            await cluster_objects.ensure_account(self.api, training.namespace)
            address = await self._hub_address()
            runtime_class = self.kubernetes.confidential_runtime_class
            if training.spec.confidential and not runtime_class:
                runtime_class = await confidential_pod.installed_runtime_class(self.api)
        except prerequisites.UnusableStoreError as error:
            raise runtimes.WorkloadImpossible(name, str(error)) from error
        except errors.KubernetesError as error:
            raise jobs.not_started(name, error) from error
        if not self.images.choose(training.spec):
            raise runtimes.WorkloadNotStarted(
                name, "the hub does not know the aggregators' image; set HANSE_AGGREGATOR_IMAGE"
            )
        mounts = _mounts(store, self.kubernetes, one_node) + _first_mounts(first, first_on_one)
        # Also an app without packages must not change those of others.
        mounts += (package_mounts.store(claim, one_node=one_node), *data_mounts)
        workload = await self._workload(name, training, clusters, store, first, mounts, address)
        if training.spec.confidential:
            return confidential_pod.build_workload(workload, runtime_class)
        if _brings_packages(training):
            files = {locks.FILE: bundle.read(workload.pod.blobs[APP])[locks.FILE]}
            options = ("--lock", str(runtimes.PREPARATION_FILES / locks.FILE))
            # The init container's empty report would replace the progress of a training that resumes.
            sending = () if training.has_begun else ("--config", str(CONFIGURATION / "aggregator.json"))
            return package_mounts.with_environment(
                workload,
                self.images.default,
                (*options, *sending),
                files=files,
                reads=(CONFIGURATION, CREDENTIALS, APP),
            )
        return workload

    async def _ensure_claim(self, namespace: str, store: prerequisites.ModelStore) -> None:
        """Create the hub's claim in a namespace, unless the training has another for its models and
        journal.
        """
        if store.made or not store.claim:
            settings = self.kubernetes
            await cluster_objects.ensure_claim(
                self.api, namespace, settings.models_claim, settings.models_size, settings.models_class
            )

    async def _data_mounts(
        self, name: str, training: snapshot.Training, model_claims: set[str]
    ) -> tuple[runtimes.Mount, ...]:
        """Return the volume of spec.server.data. Raises: WorkloadImpossible, KubernetesError."""
        volume = training.spec.server.data
        if volume is None:
            return ()
        if volume.config_map is not None:
            return (runtimes.Mount(DATA, {"configMap": {"name": volume.config_map.name}}),)
        if volume.persistent_volume_claim is None:
            raise runtimes.WorkloadImpossible(
                name, "a hub cannot read spec.server.data.path; use `hanse apply`, which packs its files"
            )
        claim = volume.persistent_volume_claim.claim_name
        if claim in model_claims:  # a pod with one claim in two volumes may never start
            raise runtimes.WorkloadImpossible(
                name, f"spec.server.data: {claim} is a PVC for models; put the data on another one"
            )
        one_node = await cluster_objects.is_for_one_node(self.api, training.namespace, claim)
        return (runtimes.Mount(DATA, {"persistentVolumeClaim": {"claimName": claim}}, one_node=one_node),)

    async def _hub_address(self) -> str:
        """Return host:port of the control listener for pods in other namespaces."""
        host, name = self.kubernetes.pod_ip, self.kubernetes.control_service
        service = await stores.find(self.api, "Service", name, self.kubernetes.namespace) if name else None
        if service is not None and service["spec"].get("clusterIP") not in (None, "", "None"):
            host = service["spec"]["clusterIP"]
        return addresses.join(host, addresses.split(self.control_address())[1])

    def _model_store(self, training: snapshot.Training) -> prerequisites.ModelStore:
        default_url = self.settings.model_store
        return prerequisites.model_store(training.spec, self.kubernetes.models_claim, default_url)

    async def _workload(
        self,
        name: str,
        training: snapshot.Training,
        clusters: int,
        store: prerequisites.ModelStore,
        first: prerequisites.FirstModelStore | None,
        mounts: tuple[runtimes.Mount, ...],
        hub_address: str,
    ) -> runtimes.Workload:
        identity = identities.AggregatorIdentity(self.issuer.trust_domain, training.namespace, training.name)
        material = await asyncio.to_thread(self.issuer.material, identity)
        blobs: dict[pathlib.PurePath, bytes] = {}
        assert isinstance(training.app, snapshot.App)
        if training.app.bundled:
            packed = self.bundles.path(training.app.digest)
            if packed is None:
                raise runtimes.WorkloadNotStarted(name, f"the app {training.app.digest} is not stored")
            blobs[APP] = await asyncio.to_thread(packed.read_bytes)
        settings = aggregator_workloads.build_config(
            training,
            clusters,
            self.settings,
            app_bundle=pathlib.Path(APP),
            hub_address=hub_address,
            image=self.images.choose(training.spec),
            credential_directory=pathlib.Path(WORK / "credentials"),
            initial_credentials=pathlib.Path(CREDENTIALS),
            listen_address=f"0.0.0.0:{PORT}",
            scratch_bytes=int(meta.quantity(self.kubernetes.aggregator_scratch_size)),
            work_directory=pathlib.Path(WORK),
            # The process creates this directory. If kubelet created it, it would belong to root.
            journal_directory=_journal_of(training),
            model_store=store.url,
            model_store_name=store.name,
            model_store_credentials=pathlib.Path(STORE_CREDENTIALS) if store.secret else None,
            stores_files=True,
            package_store=package_mounts.STORE if _brings_packages(training) else None,
            data_directory=pathlib.Path(DATA) if training.spec.server.data else None,
            first_model=_first_model(training, first),
            delivery_seconds=DELIVERY_SECONDS,
            termination_log=pathlib.Path(runtimes.TERMINATION_LOG),
        )
        return runtimes.Workload(
            name=name,
            argv=("python3", "-P", "-m", "coordinator.aggregator", "--config",
                  str(CONFIGURATION / "aggregator.json")),
            directory=CONFIGURATION,
            environment={**self.tracing, **aggregator_workloads.ENVIRONMENT, "HOME": str(WORK)},
            files={"aggregator.json": settings.model_dump_json(indent=1).encode()},
            resources=aggregator_workloads.read_resources(training),
            image=self.images.choose(training.spec),
            pod=runtimes.Pod(
                namespace=training.namespace,
                labels=_labels(training, "aggregator"),
                annotations=pods.keep_log(
                    meta.API_VERSION, "FederatedTraining", training.name, training.object_uid
                ),
                mounts=mounts,
                secret_directories={CREDENTIALS: material.files},
                blobs=blobs,
                egress=self._egress(training, store, first, addresses.split(hub_address)[1]),
                environment_from=tuple(
                    source.manifest(defaults=False) for source in training.spec.server.env_from
                ),
                ingress_port=PORT,
                queue_labels=queues.with_default(training.queue_labels, self.kubernetes.queue),
                service_account=cluster_objects.AGGREGATOR_ACCOUNT,
            ),
        )  # fmt: skip

    async def renew(self, training: snapshot.Training) -> None:
        await self._ensure_claim(training.namespace, self._model_store(training))
        identity = identities.AggregatorIdentity(self.issuer.trust_domain, training.namespace, training.name)
        material = await asyncio.to_thread(self.issuer.material, identity)
        name = pods.secret_name(aggregator_workloads.workload_name(training.uid), CREDENTIALS)
        await self.api.patch("Secret", name, training.namespace, {"data": pods.secret_data(material.files)})

    def cleanup(self, training: snapshot.Training) -> runtimes.Workload:
        """Return the workload that deletes the journal of a training that was deleted while it was running.

        Raises: UnusableStoreError.
        """
        store = self._model_store(training)
        journal = str(_journal_of(training))
        return runtimes.Workload(
            name=aggregator_workloads.cleanup_name(training.uid),
            argv=("python3", "-P", "-m", "coordinator.aggregator.journal.removal", journal, training.uid),
            directory=CONFIGURATION,
            environment={"PYTHONUNBUFFERED": "1", "HOME": str(SCRATCH)},
            files={"training": f"{training.namespace}/{training.name}".encode()},
            image=self.images.default,  # this image can read the journals of all aggregators
            pod=runtimes.Pod(
                namespace=training.namespace,
                labels=_labels(training, "tidy"),
                # Run on the node where other pods use the claim. That works with all access modes.
                mounts=_mounts(dataclasses.replace(store, secret=""), self.kubernetes, one_node=True),
                egress=(),
                service_account=cluster_objects.AGGREGATOR_ACCOUNT,
            ),
        )

    def track(self, training: snapshot.Training) -> runtimes.Workload | None:
        """Return the workload that logs a training in its MLflow server. It alone has the server's
        credentials, and runs no app.

        Raises: UnusableStoreError.
        """
        mlflow = training.spec.tracking.mlflow
        if mlflow is None:
            return None
        store = self._model_store(training)
        model = training.status.model.uri if training.status.model else ""
        name = exports.workload_name(training.uid)
        app = training.app if isinstance(training.app, snapshot.App) else snapshot.App()
        settings = tracker_config.TrackerConfig(
            url=mlflow.url,
            experiment=mlflow.experiment,
            registered_model=mlflow.registered_model,
            credentials=None if mlflow.credentials is None else pathlib.Path(TRACKER_CREDENTIALS),
            training={
                "metadata": {"name": training.name, "namespace": training.namespace, "uid": training.uid},
                "spec": {"dataset": training.spec.dataset, "model": training.spec.model.manifest()},
                "status": {
                    key: value for key, value in training.status.stored().items() if key not in _NOT_TRACKED
                },
            },
            configuration=run_record.describe(
                training.spec,
                app.run_config or training.spec.app.run_config,
                app.digest,
                self.images.choose(training.spec),
            ),
            rounds_directory=pathlib.Path(ROUNDS),
            model_url=f"{store.url}{model.removeprefix(store.name)}" if model.startswith(store.name) else "",
            blobs=package_mounts.STORE / package_store.BLOBS,
            model_endpoint=training.spec.model.endpoint or "",
            model_credentials=pathlib.Path(STORE_CREDENTIALS) if store.secret else None,
            work_directory=pathlib.Path(WORK),
            termination_log=pathlib.Path(runtimes.TERMINATION_LOG),
        )
        mounts = [
            runtimes.Mount(
                WORK, {"emptyDir": {"sizeLimit": self.kubernetes.aggregator_scratch_size}}, read_only=False
            ),
            runtimes.Mount(ROUNDS, _history_of(training.object_uid)),
        ]
        if model:
            # It only reads the claim, on the node where other pods use it.
            mounts += [
                dataclasses.replace(mount, read_only=True)
                for mount in _mounts(store, self.kubernetes, one_node=True)
                if mount.path not in (WORK, SCRATCH)
            ]
        if mlflow.credentials is not None:
            mounts.append(_secret(TRACKER_CREDENTIALS, mlflow.credentials.secret_name))
        return runtimes.Workload(
            name=name,
            argv=(
                "python3",
                "-P",
                "-m",
                "coordinator.tracker",
                "--config",
                str(CONFIGURATION / "tracker.json"),
            ),
            directory=CONFIGURATION,
            environment={"PYTHONUNBUFFERED": "1", "HOME": str(SCRATCH)},
            files={"tracker.json": settings.model_dump_json(indent=1).encode()},
            image=self.images.default,
            pod=runtimes.Pod(
                namespace=training.namespace,
                labels=_labels(training, "tracker"),
                mounts=tuple(mounts),
                service_account=cluster_objects.AGGREGATOR_ACCOUNT,
            ),
        )

    def _egress(
        self,
        training: snapshot.Training,
        store: prerequisites.ModelStore,
        first: prerequisites.FirstModelStore | None,
        hub_port: int,
    ) -> tuple[runtimes.Destination | runtimes.PodDestination, ...] | None:
        if training.spec.server.env_from:
            return None  # they are for services that the ServerApp uses, whose addresses are not known
        hub = runtimes.PodDestination(self.kubernetes.namespace, COORDINATOR_LABELS, hub_port)
        store_addresses = [] if store.claim else [store.address]
        if first is not None and not first.url.startswith("file://"):
            store_addresses.append(first.address)
        if self.tracing:
            store_addresses.append(prerequisites.ip_address(trace_ids.address(self.tracing)))
        destinations = [address for address in store_addresses if address is not None]
        if len(destinations) < len(store_addresses):
            return None  # a service has a name, which must be resolved and may have any address
        return hub, *(runtimes.Destination(*address) for address in dict.fromkeys(destinations))


async def app_of_aggregator(store: stores.Store, namespace: str, uid: str) -> bytes | None:
    """Return the app that the aggregator of a training received, while its Job exists.

    Raises: KubernetesError.
    """
    name, parts = aggregator_workloads.workload_name(uid), list[bytes]()
    while part := await cluster_objects.config_map(
        store, namespace, pods.blob_name(name, APP, len(parts)), pods.blob_key(len(parts))
    ):
        parts.append(part)
    return b"".join(parts) or None


def _brings_packages(training: snapshot.Training) -> bool:
    return isinstance(training.app, snapshot.App) and training.app.packages is not None


def _labels(training: snapshot.Training, component: str) -> dict[str, str]:
    return cluster_objects.labels(component) | {"hanse.dev/training": training.name}


def _journal_of(training: snapshot.Training) -> pathlib.Path:
    return pathlib.Path(prerequisites.MOUNT, prerequisites.JOURNALS, training.uid)


def _history_of(uid: str) -> dict[str, Any]:
    """Return the volume with the parts of a training's history. Later parts may not exist yet."""
    sources = [
        {
            "configMap": {
                "name": round_history.part_name(uid, number),
                "items": [{"key": round_history.KEY, "path": f"{number:03}"}],
                "optional": True,
            }
        }
        for number in range(round_histories.MAXIMUM_PARTS)
    ]
    return {"projected": {"sources": sources}}


def _first_model(
    training: snapshot.Training, store: prerequisites.FirstModelStore | None
) -> config.FirstModel | None:
    first_model = aggregator_workloads.locate_first_model(training)
    if first_model is None or store is None:
        return None
    credentials = pathlib.Path(FIRST_CREDENTIALS) if store.secret else None
    return first_model.model_copy(
        update={"url": store.url, "name": first_model.url, "credentials": credentials}
    )


def _first_mounts(store: prerequisites.FirstModelStore | None, one_node: bool) -> tuple[runtimes.Mount, ...]:
    if store is not None and store.claim:
        path = pathlib.PurePosixPath(prerequisites.FIRST_MOUNT)
        claim = {"persistentVolumeClaim": {"claimName": store.claim, "readOnly": True}}
        return (runtimes.Mount(path, claim, one_node=one_node),)
    if store is not None and store.secret:
        return (_secret(FIRST_CREDENTIALS, store.secret),)
    return ()


def _secret(path: pathlib.PurePosixPath, name: str) -> runtimes.Mount:
    return runtimes.Mount(path, {"secret": {"secretName": name, "defaultMode": 0o440}})


def _mounts(
    store: prerequisites.ModelStore, settings: hub_config.KubernetesConfig, one_node: bool
) -> tuple[runtimes.Mount, ...]:
    mounts = [
        runtimes.Mount(WORK, {"emptyDir": {"sizeLimit": settings.aggregator_scratch_size}}, read_only=False),
        runtimes.Mount(SCRATCH, {"emptyDir": {"sizeLimit": SCRATCH_SIZE}}, read_only=False),
    ]
    claim = {"persistentVolumeClaim": {"claimName": store.claim or settings.models_claim}}
    path = pathlib.PurePosixPath(prerequisites.MOUNT)
    mounts.append(
        runtimes.Mount(path, claim, read_only=False, one_node=one_node, volume=package_mounts.VOLUME)
    )
    if store.secret:
        # kubelet reads the Secret, which the coordinator cannot. If it is missing, the pod waits and the
        # status shows that.
        mounts.append(_secret(STORE_CREDENTIALS, store.secret))
    return tuple(mounts)
