"""Builds the workload of a client, as a local process or as a pod. Pure.

A pod mounts its data read-only. It has a pass for the gate, its app as an archive, and a temporary directory
to write to. It can connect only to the gate.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import pathlib
import re
from collections.abc import Mapping
from typing import Any

from edge_agent.agent import kube_objects
from edge_agent.agent.datasets import offers
from edge_agent.client import config
from edge_agent.policy import decision, rules
from federation.api.fields import gpus, package_indexes
from federation.runtime import interface
from federation.runtime import pods as runtime_pods
from federation.wire.bandwidth import throttling
from federation.wire.messages import assignments
from federation.wire.network import addresses

CONFIG_NAME = "config.json"
STATE_KEY_NAME = "state.key"
"""The file with the key that encrypts the client's saved state. It is beside the configuration, and is
removed with it.
"""

STATE_KEY_BYTES = 32

CONFIG_DIRECTORY = pathlib.PurePosixPath("/hanse/config")
CREDENTIALS = pathlib.PurePosixPath("/hanse/credentials")
APP = pathlib.PurePosixPath("/hanse/app")
STATE = pathlib.PurePosixPath("/hanse/state")
MODELS = pathlib.PurePosixPath("/hanse/models")
ENVIRONMENT = pathlib.PurePosixPath("/hanse/environment")
SCRATCH = pathlib.PurePosixPath("/tmp")  # noqa: S108

ASSIGNMENT_ANNOTATION = "hanse.dev/gate-assignment"
"""The annotation with the client's assignment. A restarted agent reads it and continues to manage
the client.
"""

MAXIMUM_NOTE_BYTES = 200 * 1024
"""Kubernetes allows 256 KiB of annotations."""

GATE_ANNOTATION = "hanse.dev/gate"
"""The annotation that identifies a client's gate, see `make_gate_mark`."""

LABELS = kube_objects.labels("client")
"""Labels of all clients and of no other pods."""

DATASET_LABEL = "hanse.dev/dataset"


AGENT_PODS: Mapping[str, str] = {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/component": "agent"}


@dataclasses.dataclass(frozen=True, slots=True)
class AgentPaths:
    """Where the agent stores its files. All are below its private state directory, or on `gate_volume`."""

    state_directory: pathlib.Path
    gate_volume: pathlib.Path | None = None
    """All that a gate in another container sees."""
    shared_bundles: pathlib.Path | None = None
    """Where the agents of one process keep their apps together."""

    @property
    def identity(self) -> pathlib.Path:
        """The agent's own certificate and key."""
        return self.state_directory / "identity"

    @property
    def data(self) -> pathlib.Path:
        """Datasets that come from ConfigMaps."""
        return self.state_directory / "data"

    @property
    def logs(self) -> pathlib.Path:
        return self.state_directory / "logs"

    @property
    def bundles(self) -> pathlib.Path:
        return self.shared_bundles or self.state_directory / "bundles"

    @property
    def session_open(self) -> pathlib.Path:
        """A file that exists while the agent has a session with the hub. A readiness probe checks it."""
        return self.state_directory / "session-open"

    def bundle(self, digest: str) -> pathlib.Path:
        """The directory of an unpacked app, by its digest (sha256:HEX)."""
        return self.bundles / digest.removeprefix("sha256:")

    @property
    def clients(self) -> pathlib.Path:
        """A directory for each client, named after its workload."""
        return self.state_directory / "clients"

    def client_names(self) -> list[str]:
        return sorted(entry.name for entry in self.clients.iterdir()) if self.clients.exists() else []

    def client(self, assignment: assignments.Checked) -> pathlib.Path:
        """The directory of one assignment's client. It is removed with the assignment."""
        return self.clients / make_name(assignment.uid, assignment.name)

    def state_key(self, assignment: assignments.Checked) -> pathlib.Path:
        """The file with the key that encrypts the client's saved state."""
        return self.client(assignment) / STATE_KEY_NAME

    @property
    def routes(self) -> pathlib.Path:
        """What the agent tells its gate, see `edge_agent.gate.routes`."""
        return (self.gate_volume or self.state_directory) / "routes"

    @property
    def gate_state(self) -> pathlib.Path:
        """The gate's durable files. The root of a claim belongs to another user."""
        return self.gate_volume / "claim" / "state" if self.gate_volume else self.state_directory / "gate"

    @property
    def pass_authority(self) -> pathlib.Path:
        """The key that signs the clients' passes."""
        return self.state_directory / "pass-authority"

    def client_credentials(self, assignment: assignments.Checked) -> pathlib.Path:
        """The certificate with which the gate connects for this client."""
        return self.routes / make_name(assignment.uid, assignment.name) / CREDENTIALS.name


def make_name(uid: str, training_name: str) -> str:
    """Return the workload's name. It is readable, at most 63 characters long, and as unique as the uid."""
    readable = re.sub(r"[^a-z0-9]+", "-", training_name.lower())[:40].strip("-")
    return f"client-{readable}-{hashlib.sha256(uid.encode()).hexdigest()[:10]}"


@dataclasses.dataclass(frozen=True, slots=True)
class ClientSettings:
    """Settings that all clients of one agent share."""

    cluster: str
    namespace: str
    default_image: str
    log_level: config.LogLevel = "INFO"
    node_selector: Mapping[str, str] = dataclasses.field(default_factory=dict)
    tolerations: tuple[Mapping[str, Any], ...] = ()
    closed_addresses: tuple[str, ...] = ()
    open_addresses: tuple[str, ...] = ()
    """Closed addresses that the owner allows to be reachable."""
    node_addresses: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The node's IP address for each closed address that is on a node."""
    scratch_size: str = "10Gi"
    agent_image: str = ""
    exit_address: str = ""
    """HOST:PORT to which the gate connects: the hub, or the HTTP proxy to it."""
    hub_address: str = ""
    """HOST:PORT with which the edge has joined."""
    package_mirrors: tuple[package_indexes.Index, ...] = ()
    package_mirror_fallback: bool = False
    package_throttle: throttling.Throttle = throttling.UNLIMITED
    runtime_class: str = ""
    """The runtime sets it. It is here so that `setups` notices a change."""


@dataclasses.dataclass(frozen=True, slots=True)
class ModelAccess:
    """The part of a service's claim that an evaluating client sees. All paths are relative to the claim.

    workspace: it is mounted writable at MODELS.
    writable, read_only: the paths of stored models, by the name under which each appears in MODELS.
    obsolete: directories that are deleted before the app starts.
    """

    claim: str
    workspace: str
    writable: Mapping[str, str]
    read_only: Mapping[str, str]
    obsolete: tuple[str, ...]


@dataclasses.dataclass(frozen=True, slots=True)
class Prepared:
    """What the agent has prepared for one client.

    credentials: the files of the client's pass.
    bundle: the app's archive; None if the app is in the image.
    gate: the address of the gate's Service.
    state_key: the key that encrypts the client's saved state.
    state: the volume for that state; None for the pod's own volume.
    models: the claim on which it stores the model that it evaluates, if it does that for a model service.
    exit_addresses: what `ClientSettings.exit_address` resolves to. The client checks that it cannot reach
    them.
    """

    credentials: Mapping[str, bytes]
    bundle: bytes | None
    gate: interface.Destination
    state_key: bytes = dataclasses.field(repr=False)
    state: Mapping[str, Any] | None = None
    models: tuple[ModelAccess, config.KeptModel] | None = None
    exit_addresses: tuple[str, ...] = ()


@dataclasses.dataclass(frozen=True, slots=True)
class Upstream:
    """Where a local client connects: to its gate with a pass, or with a certificate to its aggregator."""

    address: str
    server_name: str
    pass_files: Mapping[str, bytes] = dataclasses.field(default_factory=dict)
    credential_directory: pathlib.Path | None = None


def build_process(
    assignment: assignments.Checked,
    allowed: decision.Allowed,
    *,
    cluster: str,
    paths: AgentPaths,
    node_config: Mapping[str, config.Scalar],
    results: pathlib.Path | None = None,
    files: pathlib.Path | None = None,
    forms: pathlib.Path | None = None,
    state_key: bytes,
    upstream: Upstream,
    python: str,
    log_level: config.LogLevel,
) -> interface.Workload:
    """Return the workload of a client as a local process.

    results: the directory for results that the dataset's owner names; each training has its own directory in
        it.
    files, forms: see `ClientConfig.files_directory` and `ClientConfig.forms_directory`.
    state_key: the key that encrypts saved state; the same each time this client starts.
    python: the path of the interpreter.

    Raises: pydantic.ValidationError if run_config contains anything but scalars.
    """
    directory = paths.client(assignment)
    client_config = _build_config(
        assignment,
        allowed,
        cluster=cluster,
        aggregator_address=upstream.address,
        aggregator_server_name=upstream.server_name,
        credential_directory=upstream.credential_directory or directory,
        app_directory=paths.bundle(assignment.app_digest) if assignment.from_bundle else None,
        node_config=dict(node_config),
        state_directory=directory / "state",
        state_key_file=directory / STATE_KEY_NAME,
        results_directory=None if results is None else results / _locate_results(assignment),
        files_directory=files,
        forms_directory=forms,
        log_level=log_level,
    )
    return interface.Workload(
        name=make_name(assignment.uid, assignment.name),
        # -P: import modules from the installation, not from the working directory
        argv=(python, "-P", "-m", "edge_agent.client", *_list_options(client_config, directory)),
        directory=directory,
        environment={"PYTHONUNBUFFERED": "1"},
        files={
            CONFIG_NAME: client_config.model_dump_json(indent=1).encode(),
            STATE_KEY_NAME: state_key,
            **upstream.pass_files,
        },
        resources=interface.Resources(requests=assignment.requests, limits=allowed.limits),
        image=assignment.image,
    )


def build_pod(
    hub: str,
    assignment: assignments.Checked,
    allowed: decision.Allowed,
    offer: offers.Offer,
    prepared: Prepared,
    settings: ClientSettings,
) -> interface.Workload:
    """Return the workload of a client as a pod.

    Raises: offers.DatasetUnavailable; pydantic.ValidationError if run_config contains anything but scalars.
    """
    if offer.mount is None:
        raise offers.DatasetUnavailable(offer.unavailable or f"dataset {offer.name} has no volume")
    client_config = _build_config(
        assignment,
        allowed,
        cluster=settings.cluster,
        aggregator_address=addresses.join(prepared.gate.ip, prepared.gate.port),
        aggregator_server_name=addresses.GATE_SERVER_NAME,
        credential_directory=pathlib.Path(CREDENTIALS),
        app_bundle=pathlib.Path(APP) if prepared.bundle is not None else None,
        app_digest=assignment.app_digest if prepared.bundle is not None else "",
        node_config=offers.node_config(offer, pathlib.Path(offer.mount.path)),
        state_directory=pathlib.Path(STATE),
        results_directory=None if offer.results_mount is None else pathlib.Path(offer.results_mount.path),
        state_key_file=pathlib.Path(CONFIG_DIRECTORY / STATE_KEY_NAME),
        closed_addresses=tuple(
            address
            for address in (*settings.closed_addresses, *prepared.exit_addresses)
            if address not in settings.open_addresses
        ),
        node_addresses=dict(settings.node_addresses),
        termination_log=pathlib.Path(interface.TERMINATION_LOG),
        kept_model=None if prepared.models is None else prepared.models[1],
        log_level=settings.log_level,
    )
    results = offer.results_mount
    if results is not None:  # an app sees only the results of its own training
        results = dataclasses.replace(results, sub_path=_locate_results(assignment))
    scratch = {"emptyDir": {"sizeLimit": settings.scratch_size}}
    return interface.Workload(
        name=make_name(assignment.uid, assignment.name),
        # -P: import modules from the installation, not from the working directory
        argv=(
            *("python3", "-P", "-m", "edge_agent.client"),
            *_list_options(client_config, CONFIG_DIRECTORY),
        ),
        directory=CONFIG_DIRECTORY,
        environment={
            "PYTHONUNBUFFERED": "1",
            "HOME": str(STATE),
        },
        files={
            CONFIG_NAME: client_config.model_dump_json(indent=1).encode(),
            STATE_KEY_NAME: prepared.state_key,
        },
        resources=compute_resources(assignment, allowed),
        image=assignment.image or settings.default_image,
        pod=interface.Pod(
            namespace=settings.namespace,
            labels={**LABELS, **make_labels(assignment)},
            annotations={
                ASSIGNMENT_ANNOTATION: _serialise_assignment(hub, assignment),
                GATE_ANNOTATION: make_gate_mark(prepared.gate, prepared.credentials),
                **runtime_pods.KEEP_LOG,  # kept_logs deletes it
            },
            mounts=(
                offer.mount,
                interface.Mount(STATE, prepared.state or scratch, read_only=False),
                interface.Mount(SCRATCH, scratch, read_only=False),
                *([results] if results is not None else []),
                *([] if prepared.models is None else _mount_models(prepared.models[0])),
            ),
            secret_directories={CREDENTIALS: dict(prepared.credentials)},
            blobs={APP: prepared.bundle} if prepared.bundle is not None else {},
            # Some network plugins see the Service's address, and others the pod behind it.
            egress=(
                prepared.gate,
                interface.PodDestination(settings.namespace, AGENT_PODS, prepared.gate.port),
            ),
            node_selector=dict(settings.node_selector),
            tolerations=settings.tolerations,
            restarts_in_place=assignment.maximum_restarts,
            queue_labels={} if allowed.queue is None else allowed.queue.labels,
            preparation=None
            if prepared.models is None
            else _build_model_preparation(
                prepared.models[0], settings, compute_resources(assignment, allowed)
            ),
            check=_build_check(
                client_config, allowed, offer, settings, compute_resources(assignment, allowed)
            ),
        ),
    )


def choose_undeclared_records(
    assignment: assignments.Checked, allowed: decision.Allowed
) -> config.UndeclaredRecords:
    """Return what the client does with a record that its app has not declared."""
    if allowed.release is not None or allowed.is_unchecked:
        return config.UndeclaredRecords.PASS
    if allowed.is_simulated:
        return config.UndeclaredRecords.NOTE
    return config.UndeclaredRecords.REFUSE if assignment.evaluates is None else config.UndeclaredRecords.OMIT


def _list_options(client: config.ClientConfig, directory: pathlib.PurePath) -> list[str]:
    options = ["--config", str(directory / CONFIG_NAME)]
    # An evaluation runs in the image of its stored version, which nobody can rebuild.
    if client.undeclared_records is config.UndeclaredRecords.REFUSE:
        return [config.CHECKS_REPLIES, *options]
    return options


def _locate_results(assignment: assignments.Checked) -> str:
    """Return the client's directory within the owner's results.

    The hub chooses an evaluation's name freely. Without the prefix, it could name another training's results.
    """
    if assignment.evaluates is None:
        return assignment.training
    return f"{assignment.training}.{assignment.name}"


def _build_check(
    client: config.ClientConfig,
    allowed: decision.Allowed,
    offer: offers.Offer,
    settings: ClientSettings,
    resources: interface.Resources,
) -> interface.Preparation | None:
    """Return the step that checks a pod's network under a release, and the files of a dataset's folder.

    resources: those of the client, which a quota admits and the pod has anyway.
    """
    assert offer.mount is not None
    # The copies of a private dataset get their parts after the check. Its division reports an empty folder.
    folders = (offer.mount.path,) if offer.folder and offer.protection is None else ()
    if allowed.release is not None:
        program = [
            *("python3", "-P", "-m", "edge_agent.client.network_check"),
            *("--gate", client.aggregator_address, "--nodes", json.dumps(client.node_addresses)),
            *client.closed_addresses,
        ]
    elif folders:
        program = ["python3", "-P", "-m", "edge_agent.client.folder_check"]
    else:
        return None
    argv = (*program, *(f"--folder={folder}" for folder in folders))
    image = settings.agent_image or settings.default_image
    return interface.Preparation(image, argv, resources=resources, reads=folders)


def _build_config(
    assignment: assignments.Checked, allowed: decision.Allowed, **fields: Any
) -> config.ClientConfig:
    """Return a client's configuration. fields: those that depend on where the client runs."""
    return config.ClientConfig(
        dataset=assignment.dataset,
        training_namespace=assignment.namespace,
        training_name=assignment.name,
        training_uid=assignment.uid,
        client_app=assignment.client_app,
        processes=assignment.processes,
        stops_when_idle=bool(assignment.idle_seconds),
        rehearses=bool(assignment.idle_seconds) and assignment.evaluates is None,
        discards_damaged_state=assignment.discards_damaged_state,
        only_evaluates=assignment.evaluates is not None,
        is_simulated=allowed.is_simulated,
        run_config=json.loads(assignment.run_config),
        promises_privacy=json.loads(assignment.privacy).get("differentialPrivacy") is not None,
        data_revision=allowed.data_revision,
        sends_error_text=allowed.sends_error_text,
        undeclared_records=choose_undeclared_records(assignment, allowed),
        **fields,
    )


def _mount_claim(claim: str) -> interface.Mount:
    source = {"persistentVolumeClaim": {"claimName": claim}}
    return interface.Mount(MODELS, source, read_only=False, one_node=True, volume="models")


def _mount_models(access: ModelAccess) -> list[interface.Mount]:
    claim_mount = _mount_claim(access.claim)
    mounts = [dataclasses.replace(claim_mount, sub_path=access.workspace)]
    for name, path in {**access.writable, **access.read_only}.items():
        is_read_only = name in access.read_only
        mounts.append(
            dataclasses.replace(claim_mount, path=MODELS / name, sub_path=path, read_only=is_read_only)
        )
    return mounts


def _build_model_preparation(
    access: ModelAccess, settings: ClientSettings, resources: interface.Resources
) -> interface.Preparation:
    """Return the step that creates the workspace and deletes old models. It runs no code of the app."""
    argv = (
        *("python3", "-P", "-m", "edge_agent.client.model_directories", str(MODELS)),
        *("--create", access.workspace, "--mount-points", *access.writable, *access.read_only),
        *("--delete", *access.obsolete),
    )
    image = settings.agent_image or settings.default_image
    return interface.Preparation(image, argv, mounts=(_mount_claim(access.claim),), resources=resources)


def _serialise_assignment(hub: str, assignment: assignments.Checked) -> str:
    note = assignments.to_text(hub, assignment)
    if len(note) <= MAXIMUM_NOTE_BYTES:
        return note
    return assignments.to_text(hub, dataclasses.replace(assignment, run_config=""))


def restore_run_config(assignment: assignments.Checked, client_config: bytes) -> assignments.Checked:
    """Return the assignment from an annotation, with the run config if that was too long for the annotation.

    client_config: the content of the client's CONFIG_NAME file, which also has the run config.
    """
    run_config = json.dumps(json.loads(client_config)["run_config"], sort_keys=True)
    return dataclasses.replace(assignment, run_config=run_config)


def make_gate_mark(gate: interface.Destination, pass_files: Mapping[str, bytes]) -> str:
    """Return the gate's address and a digest of its authority. A client can use no other gate."""
    authority = hashlib.sha256(pass_files["ca.crt"]).hexdigest()[:16]
    return f"{addresses.join(gate.ip, gate.port)} {authority}"


def make_labels(assignment: assignments.Checked) -> dict[str, str]:
    """Return the labels with an object's training and dataset."""
    return {
        "hanse.dev/training": assignment.name,
        "hanse.dev/training-namespace": assignment.namespace,
        DATASET_LABEL: assignment.dataset,
    }


def compute_resources(assignment: assignments.Assignment, allowed: decision.Allowed) -> interface.Resources:
    return grant_resources(assignment.requests, assignment.limits, allowed)


def grant_resources(
    requests: Mapping[str, str], limits: Mapping[str, str], allowed: decision.Allowed
) -> interface.Resources:
    """Return the requests and limits of a pod, given those that the hub asks for.

    Kubernetes requires that requests do not exceed limits, and that both are equal for GPUs. If the policy
    only limits GPUs, the pod gets none.
    """
    gpu = rules.GPU_RESOURCE
    grants = dict(allowed.limits)
    if gpu not in requests and gpu not in limits:
        grants.pop(gpu, None)
    for name, amount in requests.items():
        if gpus.is_device(name):
            grants[name] = amount
    return interface.Resources(requests=dict(requests), limits=grants)


def list_closed_addresses(environment: Mapping[str, str], resolv_conf: str) -> tuple[str, ...]:
    """Return the IP addresses that must be blocked for clients: those of the API server and of the name
    servers.
    """
    closed = []
    host, number = environment.get("KUBERNETES_SERVICE_HOST"), environment.get("KUBERNETES_SERVICE_PORT")
    if host and number:
        closed.append(addresses.join(host, number))
        for line in resolv_conf.splitlines():
            words = line.split()
            if len(words) > 1 and words[0] == "nameserver":
                closed.append(addresses.join(words[1], 53))
    return tuple(closed)
