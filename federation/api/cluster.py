"""EdgeCluster: a cluster of the federation, as the hub administrator sees it."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from datetime import datetime
from enum import StrEnum
from typing import Annotated, Any, Literal

from pydantic import ConfigDict, Field, ValidationError

from federation.api import meta
from federation.api.meta import ApiModel, Change, Doc, StatusModel
from federation.api.statuses import reasons

DEFAULT_MAXIMUM_TRAININGS = 10
DEFAULT_MAXIMUM_WAITING = 10


class Acceptance(StrEnum):
    """What the hub administrator decided about a cluster."""

    PENDING = "Pending"
    ACCEPTED = "Accepted"
    EXPELLED = "Expelled"


class EdgeClusterSpec(ApiModel):
    """The settings of the hub administrator for a cluster."""

    acceptance: Annotated[
        Acceptance,
        Doc(
            "specifies whether the cluster may participate in trainings. Expelled revokes its certificate "
            "and closes its connections immediately.",
            Change.ANY_TIME,
        ),
    ] = Acceptance.PENDING
    labels: Annotated[
        meta.Labels,
        Doc(
            (
                "are labels by which trainings select clusters. They take precedence over the edge's own "
                "labels."
            ),
            Change.ANY_TIME,
        ),
    ] = Field(default_factory=dict)
    maximum_trainings: Annotated[
        int,
        Field(ge=0, le=1000),
        Doc("is the maximum number of trainings that run on the cluster at the same time.", Change.ANY_TIME),
    ] = DEFAULT_MAXIMUM_TRAININGS
    maximum_waiting_per_team: Annotated[
        Annotated[int, Field(ge=1, le=1000)] | None,
        Doc(
            "is the maximum number of trainings from one namespace that wait at the cluster for an approval "
            "or a slot. Further ones wait at the hub, where the owner does not see them yet. Defaults to "
            f"{DEFAULT_MAXIMUM_WAITING}.",
            Change.ANY_TIME,
        ),
    ] = None


MAXIMUM_RULES = 8
MAXIMUM_RULE_CHARACTERS = 512
MAXIMUM_PATTERNS = 64

_Patterns = Annotated[tuple[meta.ShortText, ...], Field(max_length=MAXIMUM_PATTERNS)] | None


class Requirements(ApiModel):
    """What one published rule asks of a training's image, signatures and packages."""

    signature: Annotated[bool, Doc("is true if the app must be signed.", Change.BY_HUB)] = False
    own_image: Annotated[bool, Doc("is true if clients run in the edge's image only.", Change.BY_HUB)] = False
    images: Annotated[_Patterns, meta.atomic("are patterns of the allowed images.", Change.BY_HUB)] = None
    package_names: Annotated[
        _Patterns, meta.atomic("are patterns of the allowed packages.", Change.BY_HUB)
    ] = None
    package_bytes: Annotated[
        meta.BigCount | None,
        Doc("is the size limit for wheels and files. A value of 0 forbids them.", Change.BY_HUB),
    ] = None
    hides_images: Annotated[
        bool, Doc("is true if the rule lists images and does not publish them.", Change.BY_HUB)
    ] = False
    hides_packages: Annotated[
        bool, Doc("is true if the rule limits packages and does not publish how.", Change.BY_HUB)
    ] = False


class ClusterDataset(StatusModel):
    """A dataset that the cluster offers."""

    name: Annotated[meta.DnsLabel, Doc("is the name by which trainings select the dataset.", Change.BY_HUB)]
    examples: Annotated[
        meta.BigCount | None, Doc("is the number of examples, if the owner declares it.", Change.BY_HUB)
    ] = None
    labels: Annotated[
        meta.Labels, Doc("are the labels that the owner has set on the dataset.", Change.BY_HUB)
    ] = Field(default_factory=dict)
    rules: Annotated[
        tuple[Annotated[str, Field(max_length=MAXIMUM_RULE_CHARACTERS)], ...],
        Field(max_length=MAXIMUM_RULES),
        meta.atomic("describe what trainings may send, as far as the owner publishes it.", Change.BY_HUB),
    ] = ()
    requirements: Annotated[
        tuple[Requirements, ...],
        Field(max_length=MAXIMUM_RULES),
        meta.atomic("has an entry for each published rule that allows trainings.", Change.BY_HUB),
    ] = ()
    schema_digest: Annotated[
        meta.Digest | None,
        Doc("is the digest of the data's schema, if the owner declares it.", Change.BY_HUB),
    ] = None
    keeps_results: Annotated[
        bool, Doc("is true if results of ClientApps stay at the edge after a training.", Change.BY_HUB)
    ] = False


class AgentStatus(StatusModel):
    """The edge agent that is connected, or was connected last."""

    version: Annotated[meta.Word, Doc("is the agent's version of Hanse.", Change.BY_HUB)]
    protocol: Annotated[
        meta.Count | None, Doc("is the version of the protocol that agent and hub use.", Change.BY_HUB)
    ] = None
    follows_ca: Annotated[
        bool,
        Doc(
            "is always true: every agent renews its certificates immediately when the CA changes.",
            Change.BY_HUB,
        ),
    ] = False
    processor: Annotated[
        meta.Word | None,
        Doc(
            "is the CPU architecture of the edge's clients, such as x86_64.",
            Change.BY_HUB,
        ),
    ] = None
    python: Annotated[
        meta.ShortText | None,
        Doc(
            "is the Python version of the edge's images, such as 3.11.",
            Change.BY_HUB,
        ),
    ] = None
    clock_offset_seconds: Annotated[
        Annotated[int, Field(ge=-(2**53), le=2**53)] | None,
        Doc(
            "is the number of seconds by which the edge's clock is ahead of the hub's, or behind it if "
            "negative. It is absent if the offset is less than a minute.",
            Change.BY_HUB,
        ),
    ] = None


class CertificateStatus(StatusModel):
    """The cluster's current certificate."""

    sha256: Annotated[meta.Sha256, Doc("is the certificate's fingerprint.", Change.BY_HUB)]
    expires_at: Annotated[datetime, Doc("is the time at which the certificate expires.", Change.BY_HUB)]
    key_sha256: Annotated[
        meta.Sha256 | None, Doc("is the SHA-256 of the certificate's public key.", Change.BY_HUB)
    ] = None
    own_keys: Annotated[
        Annotated[tuple[meta.Sha256, ...], Field(max_length=2)] | None,
        meta.atomic(
            "are the newest keys that descend by renewals from the key with which the cluster joined. After "
            "`hanse ca replace`, only they get a certificate without a token.",
            Change.BY_HUB,
        ),
    ] = None
    ca_hash: Annotated[meta.Digest | None, Doc("is the hash of the CA that signed it.", Change.BY_HUB)] = None
    bundle_sha256: Annotated[
        meta.Sha256 | None, Doc("identifies the list of trusted CAs that came with it.", Change.BY_HUB)
    ] = None
    followed_at: Annotated[
        datetime | None,
        Doc("is the time from which the cluster's clients also have that list.", Change.BY_HUB),
    ] = None
    revoked_at: Annotated[
        datetime | None,
        Doc("is the time at which the hub replaced the CA that signed the certificate.", Change.BY_HUB),
    ] = None


class TrainingReference(StatusModel):
    """A training that ran on the cluster, as earlier versions listed it."""

    namespace: Annotated[meta.DnsLabel, Doc("is the training's namespace.", Change.BY_HUB)]
    name: Annotated[meta.DnsLabel, Doc("is the training's name.", Change.BY_HUB)]


class TeamUse(StatusModel):
    """How many of the cluster's slots one team holds."""

    namespace: Annotated[meta.DnsLabel, Doc("is the team's namespace.", Change.BY_HUB)]
    running: Annotated[
        meta.Count,
        Doc("is the number of the team's trainings that are running on the cluster.", Change.BY_HUB),
    ]


class EdgeClusterSummary(StatusModel):
    """The text of print columns, because a column can show only one field."""

    datasets: Annotated[meta.ShortText | None, Doc("lists the names of the datasets.", Change.BY_HUB)] = None
    trainings: Annotated[
        Annotated[str, Field(max_length=32)] | None,
        Doc("is the number of running trainings out of the maximum, such as 2/10.", Change.BY_HUB),
    ] = None


class EdgeClusterStatus(StatusModel):
    """What the hub knows about a cluster. Only the hub writes it."""

    model_config = ConfigDict(frozen=False)  # each part of the hub assigns its own fields

    observed_generation: Annotated[
        meta.ObservedGeneration | None,
        Doc(
            "is the metadata.generation that this status describes, or -1 before the first one is processed.",
            Change.BY_HUB,
        ),
    ] = None
    conditions: Annotated[meta.Conditions, meta.CONDITIONS] = ()
    datasets: Annotated[
        tuple[ClusterDataset, ...],
        Field(max_length=256),
        meta.keyed("are the datasets that the cluster offers.", Change.BY_HUB, "name"),
    ] = ()
    agent_labels: Annotated[meta.Labels, Doc("are the labels that the edge reports.", Change.BY_HUB)] = Field(
        default_factory=dict
    )
    agent: Annotated[
        AgentStatus | None,
        Doc("describes the agent that is connected, or that was connected last.", Change.BY_HUB),
    ] = None
    certificate: Annotated[CertificateStatus | None, Doc("is the current certificate.", Change.BY_HUB)] = None
    joined_at: Annotated[datetime | None, Doc("is the time at which the cluster joined.", Change.BY_HUB)] = (
        None
    )
    last_heartbeat_at: Annotated[
        datetime | None, Doc("is the last time that the agent reported to the hub.", Change.BY_HUB)
    ] = None
    trainings: Annotated[
        tuple[TrainingReference, ...],
        Field(max_length=1000),
        meta.keyed(
            "is unused. It is always empty, because every team could read it. Use teams instead.",
            Change.BY_HUB,
            "namespace",
            "name",
        ),
    ] = ()
    teams: Annotated[
        Annotated[tuple[TeamUse, ...], Field(max_length=1000)] | None,
        meta.keyed("are the teams whose trainings run on the cluster.", Change.BY_HUB, "namespace"),
    ] = None
    summary: Annotated[
        EdgeClusterSummary | None, Doc("contains the values of kubectl's columns.", Change.BY_HUB)
    ] = None

    def condition(self, type_: reasons.EdgeClusterCondition) -> meta.Condition:
        """Return a condition. If the status lacks it, its type and all its texts are empty."""
        return next((entry for entry in self.conditions if entry.type == type_), _NO_CONDITION)

    @property
    def has_left(self) -> bool:
        """Whether the cluster has left, and has not joined again."""
        return self.condition(reasons.EdgeClusterCondition.JOINED).reason == reasons.EdgeClusterReason.LEFT

    @property
    def is_connected(self) -> bool:
        return self.condition(reasons.EdgeClusterCondition.CONNECTED).status == "True"

    @property
    def has_duplicate(self) -> bool:
        """Whether two agents use the cluster's certificate."""
        reason = self.condition(reasons.EdgeClusterCondition.CONNECTED).reason
        return reason == reasons.EdgeClusterReason.DUPLICATE_AGENT

    @property
    def has_reported_datasets(self) -> bool:
        """Whether the agent has ever listed its datasets. The list may be empty."""
        return "datasets" in self.model_fields_set

    @property
    def processor(self) -> str:
        """The architecture of the cluster's clients; empty until its agent has connected."""
        return (self.agent.processor or "") if self.agent else ""

    @property
    def python(self) -> str:
        """The Python of the cluster's images; empty if it is unknown."""
        return (self.agent.python or "") if self.agent else ""

    def find_dataset(self, name: str) -> ClusterDataset | None:
        return next((dataset for dataset in self.datasets if dataset.name == name), None)


_NO_CONDITION = meta.Condition.model_validate({})


def read_status(edge_cluster: Mapping[str, Any] | None) -> EdgeClusterStatus:
    """Return a resource's status as any release has stored it; see `StatusModel`. It may be empty."""
    stored = (edge_cluster or {}).get("status") or {}
    try:
        # `Requirements` refuses unknown fields from an edge, but a newer hub may have stored some.
        return EdgeClusterStatus.model_validate(stored, by_name=False, extra="allow")
    except ValidationError:
        return EdgeClusterStatus()


@dataclasses.dataclass(frozen=True, slots=True)
class ClusterView:
    """An EdgeCluster for programs that only read it. They convert it once, with `read_cluster`.

    acceptance: an `Acceptance`, or the word of a newer version.
    labels: the edge's own, and above them those in the spec.
    """

    name: str
    acceptance: str
    maximum_trainings: int
    labels: Mapping[str, str]
    status: EdgeClusterStatus

    @property
    def selectable_labels(self) -> dict[str, str]:
        """The labels that selectors see. One is the cluster's name, which no edge can change."""
        return {**self.labels, meta.CLUSTER_LABEL: self.name}

    @property
    def is_member(self) -> bool:
        """Whether the cluster is accepted, and has not left."""
        return self.acceptance == Acceptance.ACCEPTED and not self.status.has_left


def read_cluster(edge_cluster: Mapping[str, Any]) -> ClusterView:
    """Convert a resource that any version has stored."""
    spec, status = edge_cluster.get("spec") or {}, read_status(edge_cluster)
    return ClusterView(
        name=edge_cluster["metadata"]["name"],
        acceptance=str(spec.get("acceptance", Acceptance.PENDING)),
        maximum_trainings=spec.get("maximumTrainings", DEFAULT_MAXIMUM_TRAININGS),
        labels={**status.agent_labels, **(spec.get("labels") or {})},
        status=status,
    )


class EdgeCluster(meta.Resource):
    """EdgeCluster is a cluster that has joined the federation, or may join it."""

    INFO = meta.ResourceInfo(
        kind="EdgeCluster",
        plural="edgeclusters",
        short_names=("edge",),
        namespaced=False,
        columns=(
            meta.Column("Accepted", ".spec.acceptance"),
            meta.Column("Connected", '.status.conditions[?(@.type=="Connected")].status'),
            meta.Column("Datasets", ".status.summary.datasets"),
            meta.Column("Trainings", ".status.summary.trainings"),
            meta.Column("Version", ".status.agent.version"),
            meta.Column("Cert-Expires", ".status.certificate.expiresAt"),
            meta.Column("Age", ".metadata.creationTimestamp", type="date"),
        ),
    )

    kind: Literal["EdgeCluster"] = "EdgeCluster"
    spec: Annotated[
        EdgeClusterSpec,
        Doc("is the desired state of the cluster, which the hub administrator sets.", Change.ANY_TIME),
    ] = EdgeClusterSpec()
    status: Annotated[
        EdgeClusterStatus | None, Doc("is the most recently observed state of the cluster.", Change.BY_HUB)
    ] = None
