"""Builds the Kubernetes objects of a ModelService: Deployment, Service, autoscaler and policies. Pure.

Each object has the name of the ModelService, which owns it. The pods are as restricted as those of clients:
no token, no privileges, a read-only root, and connections only to where their model is.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

from coordinator.operator.model_services.planning import served_models
from coordinator.operator.planning import prerequisites
from coordinator.operator.storage import cluster_objects, package_mounts
from federation.api import meta, service
from federation.apps import layout
from federation.runtime import interface as runtimes
from federation.runtime import pod_defaults, pods
from federation.serving import model_sources, server_objects, stopping
from federation.wire.network import addresses

Object = dict[str, Any]

STORE_CREDENTIALS = "/run/hanse/model-store"

MODEL_SIZE = "32Gi"
"""How large a copy of a model may be."""
_READER_REQUESTS, _READER_LIMITS = {"cpu": "50m", "memory": "64Mi"}, {"cpu": "1", "memory": "512Mi"}


@dataclasses.dataclass(frozen=True)
class ServiceSettings:
    """What the hub adds to each service.

    account: the service account of the pods, which has no permissions.
    fetch_image: the hub's own image, which reads model stores and unpacks packages.
    hub_namespace: where the hub runs, and no service.
    """

    platform: pods.Platform
    account: str
    fetch_image: str
    hub_namespace: str


@dataclasses.dataclass(frozen=True)
class RunnableService:
    """A service that can run.

    uid: empty for a service that KServe runs.
    one_node: the claim with the model or its packages can be mounted on one node at a time only.
    addresses: IP addresses of its Services by their names, as far as they are known.
    has_plain_pods: it must use TLS, and older pods still answer without.
    """

    namespace: str
    name: str
    uid: str
    spec: service.ModelServiceSpec
    model: service.ModelInService
    image: str
    one_node: bool = False
    addresses: Mapping[str, str] = dataclasses.field(default_factory=dict)
    has_plain_pods: bool = False

    @property
    def steps(self) -> dict[str, service.Step]:
        """The steps by name: `before` and `after`."""
        step_specs = {"before": self.spec.steps.before, "after": self.spec.steps.after}
        return {name: step for name, step in step_specs.items() if step is not None}

    def name_of(self, step: str) -> str:
        return f"{self.name}-{step}"


def build(plan: RunnableService, settings: ServiceSettings) -> list[Object]:
    """Return the objects in the order in which they are applied.

    The model's own objects follow once the addresses of all steps and of its source are known.

    Raises: UnusableStoreError.
    """
    objects = [
        manifest for name, step in plan.steps.items() for manifest in _of_step(plan, name, step, settings)
    ]
    store = served_models.store_of(plan.model)
    source = _source_of(plan, settings)
    if source is not None:
        template = model_sources.pod(source, settings.platform)
        if not store.claim:
            _add_fetching(plan, template["spec"], store, settings)
        objects += model_sources.around(source, template, _owner(plan))
    callees = {manifest["metadata"]["name"] for manifest in objects}
    if callees <= plan.addresses.keys():
        objects += _of_model(plan, store, source, settings)
    return pod_defaults.apply_to_deployments(objects, settings.platform.environment)


def build_reader(
    plan: RunnableService, settings: ServiceSettings, name: str
) -> tuple[runtimes.Workload, Object]:
    """Return the workload that describes a stored model, and its pod. Raises: UnusableStoreError."""
    store = served_models.store_of(plan.model)
    server = _workload(plan, store, settings)
    pod_settings = dataclasses.replace(
        _settings_of_pod(plan, name, settings, egress=(), mounts=server.pod.mounts[:1]),
        labels=cluster_objects.labels("model-reader"),
        ingress_port=None,
    )
    workload = runtimes.Workload(
        name=name,
        argv=("python3", "-P", "-m", "federation.serving.description", str(server_objects.MODEL)),
        directory=server_objects.SCRATCH,
        image=settings.fetch_image,
        resources=runtimes.Resources(_READER_REQUESTS, _READER_LIMITS),
        pod=pod_settings,
    )
    workload = _reaching(workload, store)
    pod = pods.pod(workload, settings.platform)
    if not store.claim:
        _add_fetching(plan, pod["spec"], store, settings)
    return workload, pod


def _source_of(plan: RunnableService, settings: ServiceSettings) -> runtimes.Workload | None:
    """Return the source from which the model's pods copy; None if they read the store themselves."""
    store = served_models.store_of(plan.model)
    workload = _workload(plan, store, settings)
    if not plan.uid or not model_sources.is_needed(workload):  # nothing would start a source for KServe
        return None
    source = model_sources.source_of(workload, plan.model.uri, settings.fetch_image)
    return _reaching(source, store)


def _of_model(
    plan: RunnableService,
    store: prerequisites.ModelStore,
    source: runtimes.Workload | None,
    settings: ServiceSettings,
) -> list[Object]:
    workload = _workload(plan, store, settings)
    for step in plan.steps:
        url = f"http://{addresses.join(plan.addresses[plan.name_of(step)], 80)}/v2/models/{step}"
        workload = dataclasses.replace(workload, argv=(*workload.argv, f"--{step}", url))
    if source is None:
        workload = _reaching(workload, store)
    else:
        workload = model_sources.with_copy(workload, source, plan.addresses[source.name])
    if plan.spec.tls is not None:
        workload = server_objects.with_tls(workload, plan.spec.tls.secret_name)
    pod = server_objects.pod(workload, settings.platform)
    if source is None and not store.claim:
        _add_fetching(plan, pod["spec"], store, settings)
    policy = server_objects.network_policy(workload, _peers(plan.spec.allowed_namespaces))
    return server_objects.around(
        workload, plan.spec.replicas, pod, policy, _owner(plan), stops_older_pods=plan.has_plain_pods
    )


def _of_step(plan: RunnableService, name: str, step: service.Step, settings: ServiceSettings) -> list[Object]:
    """Return the objects of a step. Only the model's pods reach it, and it reaches nothing."""
    workload = runtimes.Workload(
        name=plan.name_of(name),
        argv=("true",),  # replaced by the image's own program
        directory=server_objects.SCRATCH,
        image=step.image,
        resources=server_objects.resources(step.resources.requests, step.resources.limits),
        pod=_settings_of_pod(plan, plan.name_of(name), settings, egress=()),
    )
    pod = server_objects.pod(workload, settings.platform)
    # Whatever the program does at SIGTERM, it still gets the requests that are on their way.
    sleep = {"preStop": {"sleep": {"seconds": int(stopping.DRAIN_SECONDS)}}}
    container = pod["spec"]["containers"][0]
    del container["command"]
    container["lifecycle"] = sleep
    only_model = [{"podSelector": {"matchLabels": {server_objects.SERVICE_LABEL: plan.name}}}]
    policy = server_objects.network_policy(workload, only_model)
    return server_objects.around(workload, step.replicas, pod, policy, owner=_owner(plan))


def _owner(plan: RunnableService) -> Object:
    return {
        "apiVersion": meta.API_VERSION,
        "kind": "ModelService",
        "name": plan.name,
        "uid": plan.uid,
        "controller": True,
    }


def _settings_of_pod(
    plan: RunnableService,
    name: str,
    settings: ServiceSettings,
    egress: tuple[runtimes.Destination | runtimes.PodDestination, ...] | None,
    mounts: tuple[runtimes.Mount, ...] = (),
) -> runtimes.Pod:
    return runtimes.Pod(
        namespace=plan.namespace,
        labels=server_objects.labels_of(name),
        mounts=mounts,
        egress=egress,
        ingress_port=server_objects.PORT,
        service_account=settings.account,
    )


def _workload(
    plan: RunnableService, store: prerequisites.ModelStore, settings: ServiceSettings
) -> runtimes.Workload:
    """Return the model's pods as they would be with their claims mounted. They reach only their steps."""
    model, spec = plan.model, plan.spec
    if store.claim:
        path = store.url.removeprefix(f"file://{prerequisites.MOUNT}").strip("/")
        claim = {"persistentVolumeClaim": {"claimName": store.claim, "readOnly": True}}
        volume = package_mounts.VOLUME if model.package_claim == store.claim else ""
        mounts = [runtimes.Mount(server_objects.MODEL, claim, True, path, plan.one_node, volume)]
    else:
        mounts = [runtimes.Mount(server_objects.MODEL, {"emptyDir": {"sizeLimit": MODEL_SIZE}})]
    if model.package_claim:
        mounts.append(package_mounts.store(model.package_claim, one_node=plan.one_node))
    to_steps = tuple(
        runtimes.PodDestination(
            plan.namespace, {server_objects.SERVICE_LABEL: plan.name_of(step)}, server_objects.PORT
        )
        for step in plan.steps
    )
    workload = runtimes.Workload(
        name=plan.name,
        argv=server_objects.command(plan.name, model.version, spec.predictor),
        directory=server_objects.SCRATCH,
        environment={"PYTHONUNBUFFERED": "1", "PYTHONDONTWRITEBYTECODE": "1"},
        image=plan.image,
        resources=server_objects.resources(spec.resources.requests, spec.resources.limits),
        pod=_settings_of_pod(plan, plan.name, settings, to_steps, tuple(mounts)),
    )
    if not model.package_claim:
        return workload
    user = layout.user_of(plan.name) if plan.uid else layout.LASTING_USER + plan.name
    source = ("--model", str(server_objects.MODEL), "--user", user)
    return package_mounts.with_environment(
        workload, settings.fetch_image, source, reads=(server_objects.MODEL,)
    )


def _reaching(workload: runtimes.Workload, store: prerequisites.ModelStore) -> runtimes.Workload:
    """Return a workload that may also connect to a store that is no claim."""
    if store.claim:
        return workload
    egress = None
    if store.address is not None:  # otherwise it has a name, which may have any address
        egress = (runtimes.Destination(*store.address), *(workload.pod.egress or ()))
    return dataclasses.replace(workload, pod=dataclasses.replace(workload.pod, egress=egress))


def _add_fetching(
    plan: RunnableService, spec: Object, store: prerequisites.ModelStore, settings: ServiceSettings
) -> None:
    """Add the container that copies the model before the server starts. Only it has the store's
    credentials.
    """
    container = spec["containers"][0]
    mounts = [
        {**mount, "readOnly": False} if mount["mountPath"] == str(server_objects.MODEL) else mount
        for mount in container["volumeMounts"]
        if mount["mountPath"] not in (str(server_objects.CERTIFICATES), str(package_mounts.STORE))
    ]
    command = ["python3", "-P", "-m", "coordinator.aggregator.serverapp.model_fetch"]
    command += ["--uri", plan.model.uri, "--to", str(server_objects.MODEL)]
    if plan.model.endpoint:
        command += ["--endpoint", plan.model.endpoint]
    if store.secret:
        command += ["--credentials", STORE_CREDENTIALS]
        secret = {"secretName": store.secret, "defaultMode": 0o440}
        spec["volumes"].append({"name": "model-store", "secret": secret})
        mounts.append({"name": "model-store", "mountPath": STORE_CREDENTIALS, "readOnly": True})
    shared_fields = ("imagePullPolicy", "workingDir", "env", "securityContext", "terminationMessagePath")
    spec["initContainers"] = [
        {
            "name": "fetch",
            "image": settings.fetch_image,
            "command": command,
            "resources": {"requests": dict(server_objects.REQUESTS)},
            "volumeMounts": mounts,
            **{key: container[key] for key in shared_fields},
        },
        *spec.get("initContainers", ()),
    ]


def _peers(namespaces: Sequence[str]) -> list[Object]:
    """Return whose pods may send requests: those of the own namespace and of these; empty for all."""
    if "*" in namespaces:
        return []
    peers: list[Object] = [{"podSelector": {}}]
    if namespaces:
        chosen = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": sorted(namespaces)}
        peers.append({"namespaceSelector": {"matchExpressions": [chosen]}})
    return peers
