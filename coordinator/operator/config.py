"""The coordinator's settings: one JSON file, read once at its start.

The string below a field describes it; docs/reference/settings.md is made from these.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from pathlib import Path
from typing import Annotated, Literal

import pydantic

from coordinator.operator.enrollment import tokens
from federation.api import meta
from federation.api.fields import model_urls
from federation.api.fields.package_indexes import Indexes
from federation.trust import identity

Pattern = Annotated[str, pydantic.Field(min_length=1, max_length=1024)]
Seconds = Annotated[float, pydantic.Field(gt=0, le=10 * 365 * 86_400)]


class _Model(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)


class JoinToken(_Model):
    """A join token as the hub stores it: never the secret, only its SHA-256 (hex)."""

    token_id: Annotated[str, pydantic.Field(pattern=r"^[a-z2-7]{8}$")]
    """The token's public part."""
    secret_sha256: Annotated[str, pydantic.Field(pattern=r"^[0-9a-f]{64}$", repr=False)]
    """The SHA-256 of its secret part, in hexadecimal."""
    expires_at: pydantic.AwareDatetime
    """When it expires."""
    cluster: str = ""
    """The only cluster that may use it; empty: any."""
    approves: bool = False
    """Whether the cluster may take part in trainings at once, without approval."""

    def record(self) -> tokens.TokenRecord:
        return tokens.TokenRecord(
            self.token_id, self.secret_sha256, self.expires_at, self.cluster, self.approves
        )

    @classmethod
    def of(cls, record: tokens.TokenRecord) -> JoinToken:
        return cls(
            token_id=record.token_id,
            secret_sha256=record.secret_sha256,
            expires_at=record.expires_at,
            cluster=record.cluster,
            approves=record.approves,
        )


class CertificateLifetimes(_Model):
    """How long certificates are valid, in seconds; they are renewed at two thirds of it."""

    coordinator_seconds: Seconds = 30 * 86_400
    """The coordinator's certificate."""
    cluster_seconds: Seconds = 7 * 86_400
    """Lifetime of edge agents' certificates. An edge whose certificate expired gets a new one for its key."""
    aggregator_seconds: Seconds = 86_400
    """Certificates of aggregators."""
    client_seconds: Seconds = 86_400
    """Certificates of clients."""


GUARDED_ACCOUNT = "hanse-coordinator"
GUARDED_NAMESPACE = "hanse-system"
"""Where manifests/hub/base installs the coordinator. Its admission policies compare with these names."""


class KubernetesConfig(_Model):
    """Settings of a hub on Kubernetes, where aggregators are pods."""

    namespace: str = ""
    """The coordinator's namespace; empty: POD_NAMESPACE, else hanse-system. For another namespace, set it
    here and in the admission policies of the hub's manifests; otherwise the coordinator does not start."""
    pod_name: str = ""
    """The name of this replica as holder of the Lease; empty: POD_NAME, else the host's name."""
    pod_ip: str = ""
    """The pod's address inside the cluster; empty: POD_IP."""
    kubeconfig: Path | None = None
    """How to reach the API server; empty: with the pod's service account."""

    aggregator_image: str = ""
    """The image of aggregators whose training names none; empty: HANSE_AGGREGATOR_IMAGE."""
    aggregator_images: Annotated[tuple[Pattern, ...], pydantic.Field(max_length=64)] = ()
    """Other images that trainings may name for their aggregators, as patterns in which `*` stands for any
    text: registry.example/apps/*@sha256:*. Empty: HANSE_AGGREGATOR_IMAGES, separated by commas; else none."""
    client_image: str = ""
    """The image of clients whose training names none; empty: the client image of each edge's own version."""
    pauses_for_lost_edges: bool = True
    """Whether a training that cannot continue without a disconnected edge pauses until the edge returns.
    Otherwise it fails after `link_grace_seconds`, as in a simulation."""
    runtime_class: str = ""
    """The RuntimeClass of aggregators; empty: the cluster's default."""
    confidential_runtime_class: str = ""
    """Their RuntimeClass with spec.confidential; empty: kata-qemu-snp if the cluster has it, else
    kata-qemu-snp-runtime-rs. It must select nodes with AMD SEV-SNP, pull images in the guest, allow the
    annotation cc_init_data, and set the kernel parameter agent.guest_components_rest_api=attestation. The
    guest's policy is for Kata 4.1 with containerd 2.0 or newer."""
    queue: Annotated[str, pydantic.Field(max_length=63, pattern=r"^([a-z0-9]([-.a-z0-9]*[a-z0-9])?)?$")] = ""
    """Kueue's LocalQueue, in each training's namespace, for aggregators whose training names none."""
    priority_class: str = ""
    """Their PriorityClass; empty: the cluster's default."""
    image_pull_secrets: tuple[str, ...] = ()
    """Secrets with the credentials of image registries, in each training's namespace."""
    control_service: str = "hanse-coordinator"
    """The Service through which aggregators reach the leader; empty: this pod's address."""

    door_directory: Path | None = Path("/run/hanse/door")
    """The directory shared with Envoy; null: a hub without Envoy, where edges connect to each listener."""
    door_listen: str = "0.0.0.0:8443"
    """The address on which Envoy listens for edges."""
    health_listen: str = "0.0.0.0:8081"
    """The address for health checks and metrics."""

    ca_secret: str = "hanse-ca"  # noqa: S105
    """The Secret with the federation's CA."""
    create_ca: bool = True
    """Whether to create the CA if it does not exist; false where cert-manager creates it."""

    models_claim: str = "hanse-models"
    """The PVC in each training's namespace for the models of trainings that name no store."""
    models_size: str = "10Gi"
    """The size of this PVC."""
    models_class: str = ""
    """The StorageClass of this PVC; empty: the cluster's default."""
    aggregator_scratch_size: meta.Quantity = "32Gi"
    """The size of an aggregator's working directory. Kubernetes evicts a pod that uses more."""

    package_indexes: Indexes = ()
    """The indexes, in order, from which the hub fetches wheels that `hanse apply` has not uploaded."""
    package_fetch_size: meta.Quantity = "10Gi"
    """How many bytes the wheels of one app may have for that."""

    lease: str = "hanse-coordinator"
    """The Lease for leader election."""
    lease_seconds: Seconds = 15.0
    """How long the Lease is valid after a renewal."""
    renew_seconds: Seconds = 10.0
    """How long the leader tries to renew the Lease before it stops acting."""
    retry_seconds: Seconds = 2.0
    """The delay between two attempts to take or renew the Lease."""

    def unguarded(self, environment: Mapping[str, str]) -> str:
        """Return why a pod in this environment must not start, because no admission policy limits its rights;
        empty if it may.

        The admission policies in manifests/hub/base identify the coordinator by its service account and
        namespace. An overlay that changes either would silently disable them, and the coordinator could then
        read all Secrets.
        """
        account = environment.get("POD_SERVICE_ACCOUNT") or GUARDED_ACCOUNT
        if account != GUARDED_ACCOUNT:
            return (
                f"this coordinator has the service account {account}, and the admission policies that keep "
                f"it from others' Secrets are for {GUARDED_ACCOUNT}; leave its name as it is: no "
                "namePrefix, no nameSuffix"
            )
        where = environment.get("POD_NAMESPACE") or GUARDED_NAMESPACE
        if where in (GUARDED_NAMESPACE, self.namespace):
            return ""
        return (
            f"this coordinator runs in namespace {where}, and the admission policies that keep it from "
            f"others' Secrets are for {GUARDED_NAMESPACE}; install it there, or write {where} into "
            "manifests/hub/base/admission.yaml and, to say that this is done, into kubernetes.namespace of "
            "its configuration"
        )

    def completed(self, environment: Mapping[str, str], host_name: str) -> KubernetesConfig:
        """Return it with empty fields filled from the pod's environment."""
        defaults = {
            "namespace": self.namespace or environment.get("POD_NAMESPACE") or GUARDED_NAMESPACE,
            "pod_name": self.pod_name or environment.get("POD_NAME") or host_name,
            "pod_ip": self.pod_ip or environment.get("POD_IP") or "127.0.0.1",
            "aggregator_image": self.aggregator_image or environment.get("HANSE_AGGREGATOR_IMAGE", ""),
            "aggregator_images": self.aggregator_images
            or tuple(
                pattern.strip()
                for pattern in environment.get("HANSE_AGGREGATOR_IMAGES", "").split(",")
                if pattern.strip()
            ),
        }
        return self.model_copy(update=defaults)


class CoordinatorConfig(_Model):
    """The configuration of `python -m coordinator --config FILE`."""

    trust_domain: Annotated[str, pydantic.AfterValidator(identity.check_trust_domain)] = "hanse.local"
    """The SPIFFE trust domain in every certificate. Choose it before the first edge joins. On a hub that has
    already started, a change also needs a new CA: see "Another trust domain" in the installation guide.
    """
    hub: str = ""
    """The hub's name, which edges' policies can match; empty: the trust domain."""

    enrollment_listen: str = "127.0.0.1:0"
    """The address on which edges join; TLS without a client certificate. Port 0 takes a free one."""
    control_listen: str = "127.0.0.1:0"
    """The address for edge agents and aggregators; mutual TLS (mTLS)."""
    aggregator_listen: str = "127.0.0.1:0"
    """The address on which each aggregator listens for its clients."""
    advertised_host: str = ""
    """The host to which edges connect, without a port; empty: the host of each listener."""

    state_directory: Path
    """The directory for credentials, apps, logs and aggregators; readable by this user only."""
    resources: tuple[Path, ...] = ()
    """Without Kubernetes: manifests of trainings and clusters, or directories with them."""
    join_tokens: tuple[JoinToken, ...] = ()
    """Without Kubernetes: the valid join tokens."""
    accepted_clusters: tuple[str, ...] = ()
    """Without Kubernetes: the names of further EdgeClusters, which are accepted before they join."""
    is_simulated: bool = False
    """Without Kubernetes: whether the hub is never restarted, so that it need not record used join tokens."""
    kubernetes: KubernetesConfig | None = None
    """Settings of a hub on Kubernetes. It reads resources and join tokens from the API server only."""
    certificate_lifetimes: CertificateLifetimes = CertificateLifetimes()
    """How long certificates are valid; they are renewed at two thirds of it."""

    model_store: str = ""
    """The fsspec URL for models of trainings that name no store; empty: `models` in the state directory."""
    finished_trainings_kept: Annotated[int, pydantic.Field(ge=0)] | None = None
    """How many finished trainings to keep in each namespace. Older ones are deleted, but not their models.
    If unset, a training stays unless its ttlSecondsAfterFinished is over."""
    publish_changes: bool = False
    """Whether to write changes of resources, Events and log lines of trainings to standard output as JSON."""
    log_level: Literal["DEBUG", "INFO", "WARNING", "ERROR"] = "INFO"
    """The lowest level that is logged."""
    aggregator_log: Path | None = None
    """The log file of aggregators that are processes; empty: one for each in the state directory."""
    rounds_file: Path | None = None
    """Without Kubernetes: the file for the history of rounds; empty: one for each training in the state
    directory."""
    interim_models: Path | None = None
    """Without Kubernetes: the directory for the model of a suspended training; empty: it is not stored."""
    resumed_uid: str = ""
    """Without Kubernetes: the uid of the first resource, a training that continues from its journal."""
    retries_failed_trainings: bool = False
    """Without Kubernetes: whether a failed training keeps its clients' state for `spec.retry`."""
    metrics_listen: str = ""
    """Without Kubernetes: the address for Prometheus metrics, such as 127.0.0.1:8081; empty: none."""

    heartbeat_interval_seconds: Seconds = 10.0
    """How often agents and aggregators report that they are alive."""
    link_grace_seconds: Annotated[float, pydantic.Field(ge=0)] = 300.0
    """How long to wait for a disconnected edge before it counts as lost."""
    start_grace_seconds: Annotated[float, pydantic.Field(ge=0)] = 10.0
    """How long a training waits for more clusters to connect once it has enough."""
    stop_grace_seconds: Annotated[float, pydantic.Field(ge=0)] = 10.0
    """How long a process may take to end when asked."""

    @pydantic.field_validator("model_store")
    @classmethod
    def _can_be_a_store(cls, url: str) -> str:
        if refused := model_urls.refusal(url):
            raise ValueError(refused)
        return url

    @pydantic.model_validator(mode="after")
    def _one_world(self) -> CoordinatorConfig:
        if self.kubernetes is not None and (self.resources or self.join_tokens):
            raise ValueError("resources and join_tokens are for a hub without kubernetes; leave them out")
        return self


class Endpoints(_Model):
    """The content of `endpoints.json` in the state directory, written when both listeners are ready."""

    trust_domain: str
    enrollment_address: str
    control_address: str
    control_server_name: str
    ca_pin: str
    ready_at: datetime
