"""Builds the Kubernetes objects of a ModelService: Deployment, Service, autoscaler and policies. Pure.

Each object has the name of the ModelService, which owns it. The pods are as restricted as those of clients:
no token, no privileges, a read-only root, and connections to a remote model store only.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

from coordinator.operator.planning import prerequisites, served_models
from coordinator.operator.storage import package_mounts
from federation.api import meta, service
from federation.apps import layout
from federation.runtime import interface as runtimes
from federation.runtime import pod_defaults, pods
from federation.serving import server_objects, stopping
from federation.wire import addresses

Object = dict[str, Any]

STORE_CREDENTIALS = "/run/hanse/model-store"

MODEL_SIZE = "32Gi"
"""How large a copy of a model may be."""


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
    addresses: IP addresses of the Services of its steps, by step, as far as they are known.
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

    The model's own objects follow once the addresses of all steps are known.

    Raises: UnusableStore.
    """
    objects = [
        manifest for name, step in plan.steps.items() for manifest in _of_step(plan, name, step, settings)
    ]
    if plan.steps.keys() <= plan.addresses.keys():
        store = served_models.store_of(plan.model)
        workload = _workload(plan, store, settings)
        pod = server_objects.pod(workload, settings.platform)
        if not store.claim:
            _add_fetching(plan, pod["spec"], store, settings)
        policy = server_objects.network_policy(workload, _peers(plan.spec.allowed_namespaces))
        objects += server_objects.around(
            workload, plan.spec.replicas, pod, policy, _owner(plan), stops_older_pods=plan.has_plain_pods
        )
    return pod_defaults.apply_to_deployments(objects, settings.platform.environment)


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
    """Return the model's pods in the form in which those of trainings are described."""
    model, spec = plan.model, plan.spec
    options: list[str] = []
    if store.claim:
        path = store.url.removeprefix(f"file://{prerequisites.MOUNT}").strip("/")
        claim = {"persistentVolumeClaim": {"claimName": store.claim, "readOnly": True}}
        volume = package_mounts.VOLUME if model.package_claim == store.claim else ""
        mounts = [runtimes.Mount(server_objects.MODEL, claim, True, path, plan.one_node, volume)]
    else:
        mounts = [runtimes.Mount(server_objects.MODEL, {"emptyDir": {"sizeLimit": MODEL_SIZE}})]
    if model.package_claim:
        mounts.append(package_mounts.store(model.package_claim, one_node=plan.one_node))
    for step in plan.steps:
        options += [f"--{step}", f"http://{addresses.join(plan.addresses[step], 80)}/v2/models/{step}"]
    workload = runtimes.Workload(
        name=plan.name,
        argv=(*server_objects.command(plan.name, model.version, spec.predictor), *options),
        directory=server_objects.SCRATCH,
        environment={"PYTHONUNBUFFERED": "1", "PYTHONDONTWRITEBYTECODE": "1"},
        image=plan.image,
        resources=server_objects.resources(spec.resources.requests, spec.resources.limits),
        pod=_settings_of_pod(plan, plan.name, settings, _egress(plan, store), tuple(mounts)),
    )
    if spec.tls is not None:
        workload = server_objects.with_tls(workload, spec.tls.secret_name)
    if not model.package_claim:
        return workload
    user = layout.user_of(plan.name) if plan.uid else layout.LASTING_USER + plan.name
    source = ("--model", str(server_objects.MODEL), "--user", user)
    return package_mounts.with_environment(
        workload, settings.fetch_image, source, reads=(server_objects.MODEL,)
    )


def _egress(
    plan: RunnableService, store: prerequisites.ModelStore
) -> tuple[runtimes.Destination | runtimes.PodDestination, ...] | None:
    """Return where the model's pods may connect to: to its steps, and to a store that is no claim."""
    to_steps = [
        runtimes.PodDestination(
            plan.namespace, {server_objects.SERVICE_LABEL: plan.name_of(step)}, server_objects.PORT
        )
        for step in plan.steps
    ]
    if store.claim:
        return tuple(to_steps)
    return None if store.address is None else (runtimes.Destination(*store.address), *to_steps)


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
