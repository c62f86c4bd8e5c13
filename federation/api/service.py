"""ModelService: a trained model that answers requests on the hub's cluster, and at edges beside the data."""

from __future__ import annotations

import decimal
from datetime import datetime
from typing import Annotated, Literal

from pydantic import Field

from federation.api import meta, training
from federation.api.fields import metric_directions, model_urls
from federation.api.meta import ApiModel, Change, Doc, Rule
from federation.api.statuses.reasons import Abstention, ServingState, Verdict

_ANY = Change.ANY_TIME

POD_LABEL = "hanse.dev/model-service"
"""The label of a service's pods. Its value is the service's name."""
POD_PORT = 8080
MAXIMUM_VERSIONS_CHARACTERS = 256
MAXIMUM_HUB_MODELS = 32

VERSION_PATTERN = r"^[0-9]{1,9}(-[0-9]{1,9})?$"
meta.PATTERN_WORDS[VERSION_PATTERN] = 'the name of a model\'s directory in its store, such as "20" or "20-2"'
NAMESPACE_PATTERN = r"^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$"
meta.PATTERN_WORDS[NAMESPACE_PATTERN] = "the name of a namespace, or * for all"

Image = training.Image
Version = Annotated[str, Field(min_length=1, max_length=19, pattern=VERSION_PATTERN)]
ModelName = Annotated[str, Field(max_length=83)]
"""TRAINING.VERSION."""


class StoreSecret(ApiModel):
    """A Secret of the same namespace, with the keys that a training's spec.model.credentials has."""

    secret_name: Annotated[meta.ObjectName, Doc("is the name of a Secret in the same namespace.", _ANY)]


class ServedModel(ApiModel):
    """Which model answers."""

    CEL = (
        Rule("!has(self.store) || has(self.version)", "a store needs version", ".version"),
        Rule(
            "has(self.store) || (!has(self.endpoint) && !has(self.credentials))",
            "endpoint and credentials are for store",
            ".store",
        ),
    )

    training: Annotated[meta.DnsLabel, Doc("is the name of a FederatedTraining in the same namespace.", _ANY)]
    version: Annotated[
        Version | None,
        Doc(
            "pins one of the training's models by the last part of its URL, such as 20. Set it to an earlier "
            "version to roll back. A version that rollout rejects is served only while this field pins it. "
            "Defaults to the newest model of a completed training.",
            _ANY,
        ),
    ] = None
    store: Annotated[
        Annotated[str, Field(min_length=6, max_length=1024, pattern=model_urls.PATTERN)] | None,
        Doc(
            "is the location of the model if its training has been deleted, such as pvc://hanse-models, in "
            "the format of a training's spec.model.store. Only the hub serves such a model.",
            _ANY,
        ),
    ] = None
    endpoint: Annotated[
        Annotated[str, Field(max_length=512, pattern=r"^https?://[^\s/?#@]+/?$")] | None,
        Doc("is the URL of the store's S3-compatible storage.", _ANY),
    ] = None
    credentials: Annotated[StoreSecret | None, Doc("references the Secret for the store.", _ANY)] = None


class Replicas(ApiModel):
    """How many pods answer."""

    CEL = (
        Rule(
            "!has(self.maximum) || self.maximum >= self.minimum",
            "maximum must not be smaller than minimum",
            ".maximum",
        ),
    )

    minimum: Annotated[
        int,
        Field(ge=1, le=1000),
        Doc("is the minimum number of pods. With one, a failed node interrupts the service.", _ANY),
    ] = 1
    maximum: Annotated[
        Annotated[int, Field(ge=1, le=1000)] | None,
        Doc("is the maximum number of pods. Defaults to minimum, which disables autoscaling.", _ANY),
    ] = None
    cpu_utilization: Annotated[
        int,
        Field(ge=1, le=1000),
        Doc(
            "is the CPU utilization, as a percentage of resources.requests.cpu, above which pods are added. "
            "It requires metrics-server on the cluster.",
            _ANY,
        ),
    ] = 70


class Rollout(ApiModel):
    """When a newer model takes over. A version that spec.model names always does."""

    metric: Annotated[
        str,
        Field(min_length=1, max_length=128),
        Doc(
            "is the name of the app's evaluation metric by which models are compared. Clusters measure it on "
            "their own data.",
            _ANY,
        ),
    ]
    mode: Annotated[
        training.MetricMode | None,
        Doc(
            "specifies whether larger or smaller values are better. If unset, it is taken from the "
            "training's spec.model.keep if that uses the same metric, and is otherwise inferred from the "
            "metric's name.",
            _ANY,
        ),
    ] = None
    maximum_loss: Annotated[
        meta.DecimalText,
        Doc(
            "is how much worse the newer model may be, as a decimal number. Each model is compared only with "
            "the one before it, so such losses add up: 0.01 allows a loss of 0.3 in 30 nights.",
            _ANY,
        ),
    ] = "0"

    @property
    def direction(self) -> metric_directions.Direction:
        return metric_directions.of(self.metric, self.mode)

    def allows(self, newer: decimal.Decimal, older: decimal.Decimal) -> bool:
        """Return whether a model with the first value of the metric may replace one with the second."""
        if not older.is_finite():
            return True
        if not newer.is_finite():
            return False
        loss = older - newer if self.direction.is_maximised else newer - older
        return loss <= decimal.Decimal(self.maximum_loss)


class Tls(ApiModel):
    """The certificates of the service and of its clients."""

    secret_name: Annotated[
        meta.ObjectName,
        Doc(
            "is the name of a Secret with tls.crt, tls.key and ca.crt, such as cert-manager creates. Callers "
            "need a certificate that is signed by ca.crt.",
            _ANY,
        ),
    ]


class Step(ApiModel):
    """A server of the Open Inference Protocol V2 before or after the model. It scales on its own."""

    image: Annotated[
        Image,
        Doc(
            "is the container image, which must listen on port 8080 and serve a model named `before` or "
            "`after`. The hub administrator decides which images are allowed.",
            _ANY,
        ),
    ]
    replicas: Annotated[Replicas, Doc("configures the number of pods and their autoscaling.", _ANY)] = (
        Replicas()
    )
    resources: Annotated[
        training.Resources, Doc("are the compute resources of each pod. Defaults to small amounts.", _ANY)
    ] = training.Resources()


class Steps(ApiModel):
    """What happens to requests before the model and to answers after it."""

    before: Annotated[
        Step | None, Doc("receives the caller's inputs, and produces the model's inputs.", _ANY)
    ] = None
    after: Annotated[
        Step | None, Doc("receives the model's outputs, and produces the response to the caller.", _ANY)
    ] = None


class ServingClusters(ApiModel):
    """The edges that answer requests of their own users."""

    selector: Annotated[
        meta.LabelSelector,
        Doc(
            "is a label selector over EdgeClusters. An empty selector matches all of them. Every cluster "
            "also has the `hanse.dev/cluster` label, whose value is its name.",
            _ANY,
        ),
    ] = meta.LabelSelector()


class ModelServiceSpec(ApiModel):
    """The service as its users want it."""

    CEL = (Rule("self.hub || has(self.clusters)", "without pods at the hub, clusters must be set", ".hub"),)

    model: Annotated[ServedModel, Doc("specifies the model to serve.", _ANY)]
    hub: Annotated[bool, Doc("specifies whether the model is served on the hub's cluster.", _ANY)] = True
    clusters: Annotated[
        ServingClusters | None,
        Doc(
            "selects the edges that serve the model to their own users. Each needs the training's dataset, "
            "and an EdgePolicy rule with `serve: Allow`. An edge applies rollout to a newer model using "
            "metrics from its own data. The steps, tls and allowedNamespaces fields do not apply to edges. "
            "If unset, no edge serves the model.",
            _ANY,
        ),
    ] = None
    rollout: Annotated[
        Rollout | None,
        Doc("specifies when a newer model replaces the older one. If unset, it always does.", _ANY),
    ] = None
    replicas: Annotated[Replicas, Doc("configures the number of pods and their autoscaling.", _ANY)] = (
        Replicas()
    )
    resources: Annotated[
        training.Resources, Doc("are the compute resources of each pod. Defaults to small amounts.", _ANY)
    ] = training.Resources()
    image: Annotated[
        Image | None,
        Doc(
            "is the container image, which must contain the app's packages. The hub administrator decides "
            "which images are allowed. Defaults to the image of the training's aggregator.",
            _ANY,
        ),
    ] = None
    predictor: Annotated[
        Annotated[str, Field(min_length=3, max_length=256, pattern=meta.MODULE_PATTERN)] | None,
        Doc(
            "is the app's function that handles inference requests, as module:function. It is required for "
            "an app that is installed in the image. Defaults to the function that the app's pyproject.toml "
            "specifies.",
            _ANY,
        ),
    ] = None
    steps: Annotated[
        Steps,
        Doc("specifies servers that run before and after the model, for example to extract features.", _ANY),
    ] = Steps()
    tls: Annotated[
        Tls | None,
        Doc(
            "makes the pods use mutual TLS (mTLS), so that callers need a client certificate. If unset, "
            "they use HTTP.",
            _ANY,
        ),
    ] = None
    allowed_namespaces: Annotated[
        tuple[Annotated[str, Field(min_length=1, max_length=63, pattern=NAMESPACE_PATTERN)], ...],
        Field(max_length=64),
        meta.a_set(
            "are additional namespaces whose pods may send requests, such as those of Prometheus or an "
            "ingress controller. Use * to allow all.",
            _ANY,
        ),
    ] = ()


class ModelInService(ApiModel):
    """The model that the pods have or get. It stays in service if its training is deleted."""

    training: Annotated[meta.DnsLabel, Doc("is the training that produced the model.", Change.BY_HUB)]
    version: Annotated[Version, Doc("is the version of the model.", Change.BY_HUB)]
    uri: Annotated[meta.Uri, Doc("is the location of the stored model.", Change.BY_HUB)]
    endpoint: Annotated[
        Annotated[str, Field(max_length=512)] | None,
        Doc("is the URL of S3-compatible storage.", Change.BY_HUB),
    ] = None
    secret_name: Annotated[
        meta.ObjectName | None, Doc("is the name of the Secret with the store's credentials.", Change.BY_HUB)
    ] = None
    image: Annotated[Image | None, Doc("is the image of the training's aggregator.", Change.BY_HUB)] = None
    client_image: Annotated[Image | None, Doc("is the image of the training's clients.", Change.BY_HUB)] = (
        None
    )
    dataset: Annotated[meta.DnsLabel | None, Doc("is the dataset of the training.", Change.BY_HUB)] = None
    app_digest: Annotated[
        meta.Digest | None, Doc("is the SHA-256 of the training's packed app.", Change.BY_HUB)
    ] = None
    package_claim: Annotated[
        meta.ShortText | None,
        Doc("is the PVC with the app's wheels and files, if it has any.", Change.BY_HUB),
    ] = None
    metrics: Annotated[
        dict[str, Annotated[str, Field(max_length=32)]],
        Field(max_length=64),
        Doc("are the model's evaluation metrics by name, as decimal numbers.", Change.BY_HUB),
    ] = Field(default_factory=dict)

    @property
    def name(self) -> str:
        """Its name at edges."""
        return f"{self.training}.{self.version}"


class ServingCluster(ApiModel):
    """What one edge answers with."""

    name: Annotated[meta.DnsLabel, Doc("is the name of the EdgeCluster.", Change.BY_HUB)]
    state: Annotated[ServingState, Doc("is the state of the service at this edge.", Change.BY_HUB)]
    version: Annotated[
        Version | None,
        Doc(
            "is the last reported version of the edge's ready pods. It is absent if none is ready.",
            Change.BY_HUB,
        ),
    ] = None
    last_version: Annotated[
        Version | None,
        Doc("is the version that was served last. It is set only while none is being served.", Change.BY_HUB),
    ] = None
    baseline: Annotated[
        ModelName | None,
        Doc("is the last model that passed rollout at this edge, as TRAINING.VERSION.", Change.BY_HUB),
    ] = None
    rejected: Annotated[
        ModelName | None, Doc("is the offered model, if it did not pass rollout at this edge.", Change.BY_HUB)
    ] = None
    verdicts: Annotated[
        Annotated[dict[str, Verdict], Field(max_length=2)] | None,
        Doc(
            "are the edge's votes on the offered model and on the trial, by TRAINING.VERSION. A model that "
            "has become its baseline is omitted.",
            Change.BY_HUB,
        ),
    ] = None
    awaited_until: Annotated[
        datetime | None,
        Doc(
            "is the time at which the ballot stops waiting for the edge's vote. It is absent if the ballot "
            "is not waiting.",
            Change.BY_HUB,
        ),
    ] = None
    abstention: Annotated[
        Abstention | None,
        Doc("explains why the ballot is not waiting for the edge, although it has not voted.", Change.BY_HUB),
    ] = None
    last_offered: Annotated[
        ModelName | None,
        Doc("is a model to which the edge may have switched since it disconnected.", Change.BY_HUB),
    ] = None
    restored: Annotated[
        bool | None,
        Doc("is true if this entry comes from a backup, and the edge has not reported since.", Change.BY_HUB),
    ] = None
    reported_at: Annotated[
        datetime | None,
        Doc(
            "is the time at which the hub received this report. An edge reports when it connects, and after "
            "each change.",
            Change.BY_HUB,
        ),
    ] = None
    message: Annotated[
        Annotated[str, Field(max_length=1024)] | None,
        Doc("is a human-readable explanation that includes the next step.", Change.BY_HUB),
    ] = None


class SkippedVersions(ApiModel):
    """The versions that the training has completed since the accepted one."""

    count: Annotated[meta.Count, Doc("is the number of skipped versions.", Change.BY_HUB)]
    newest: Annotated[Version, Doc("is the most recent skipped version.", Change.BY_HUB)]


class ModelServiceStatus(ApiModel):
    """The state of the service. Only the hub writes it."""

    observed_generation: Annotated[
        meta.ObservedGeneration | None,
        Doc(
            "is the metadata.generation that this status describes, or -1 before the first one is processed.",
            Change.BY_HUB,
        ),
    ] = None
    conditions: Annotated[meta.Conditions, meta.CONDITIONS] = ()
    model: Annotated[
        ModelInService | None, Doc("is the model that the pods are serving or loading.", Change.BY_HUB)
    ] = None
    hub_version: Annotated[
        Version | None,
        Doc("is the version of the hub's ready pods. It is absent if none is ready.", Change.BY_HUB),
    ] = None
    hub_models: Annotated[
        Annotated[tuple[ModelName, ...], Field(max_length=MAXIMUM_HUB_MODELS)] | None,
        meta.atomic(
            "are the models that the hub's pods are serving or loading, as TRAINING.VERSION.", Change.BY_HUB
        ),
    ] = None
    before_pin: Annotated[
        ModelInService | None,
        Doc("is the model from which rollout continues when spec.model.version is removed.", Change.BY_HUB),
    ] = None
    url: Annotated[
        meta.Uri | None, Doc("is the address of the service within the cluster.", Change.BY_HUB)
    ] = None
    replicas: Annotated[
        meta.Count | None, Doc("is the number of pods that are serving on the hub's cluster.", Change.BY_HUB)
    ] = None
    offered: Annotated[
        ModelInService | None,
        Doc("is the model that edges are asked to serve once they have caught up.", Change.BY_HUB),
    ] = None
    trial: Annotated[
        ModelInService | None,
        Doc(
            "is a newer model that has failed the hub's comparison of stored metrics. Edges compare it on "
            "their current data, and it is served only if the federation accepts it.",
            Change.BY_HUB,
        ),
    ] = None
    accepted: Annotated[
        ModelInService | None,
        Doc(
            "is the last model that has won the edges' vote and was served by a pod, or that has passed "
            "rollout at the hub if no edge has had a model. With rollout, the hub's pods serve it, and a new "
            "edge and a re-created service begin with it.",
            Change.BY_HUB,
        ),
    ] = None
    skipped: Annotated[
        SkippedVersions | None,
        Doc(
            "counts the newer versions that rollout has not accepted. It is absent if there are none.",
            Change.BY_HUB,
        ),
    ] = None
    versions: Annotated[
        Annotated[str, Field(max_length=MAXIMUM_VERSIONS_CHARACTERS)] | None,
        Doc(
            "is the version of the ready pods. If they differ, it lists each version with its clusters.",
            Change.BY_HUB,
        ),
    ] = None
    clusters: Annotated[
        tuple[ServingCluster, ...],
        Field(max_length=training.MAXIMUM_CLUSTERS),
        meta.keyed("reports the state of each selected edge.", Change.BY_HUB, "name"),
    ] = ()


class ModelService(meta.Resource):
    """ModelService serves the model of a FederatedTraining, on the hub's cluster and at edges."""

    INFO = meta.ResourceInfo(
        kind="ModelService",
        plural="modelservices",
        short_names=("ms",),
        namespaced=True,
        columns=(
            meta.Column("Ready", '.status.conditions[?(@.type=="Ready")].status'),
            meta.Column("Reason", '.status.conditions[?(@.type=="Ready")].reason'),
            meta.Column("Version", ".status.versions"),
            meta.Column("Replicas", ".status.replicas", type="integer"),
            meta.Column("URL", ".status.url", wide=True),
            meta.Column("Age", ".metadata.creationTimestamp", type="date"),
        ),
    )

    kind: Literal["ModelService"] = "ModelService"
    spec: Annotated[ModelServiceSpec, Doc("is the desired state of the service.", _ANY)]
    status: Annotated[
        ModelServiceStatus | None, Doc("is the most recently observed state of the service.", Change.BY_HUB)
    ] = None
