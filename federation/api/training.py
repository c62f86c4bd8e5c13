"""FederatedTraining: a training as a data scientist requests it, and its status as the hub reports it.

The phases and reasons in its status are in `reasons`.
"""

from __future__ import annotations

import operator
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from enum import StrEnum
from typing import Annotated, Any, Literal

from pydantic import ConfigDict, Field, ValidationError

from federation.api import meta
from federation.api.fields import model_urls
from federation.api.gate_terms import LONGEST_ROUND_SECONDS, MAXIMUM_MEMBERS, MINIMUM_MEMBERS
from federation.api.meta import ApiModel, Change, Doc, Rule, StatusModel
from federation.api.owner_rules import approvals
from federation.api.owner_rules.statements import Statement
from federation.api.statuses import older_statuses
from federation.api.statuses.reasons import ClusterState, TrainingPhase
from federation.api.statuses.training_ending import Ending
from federation.api.statuses.training_privacy import TrainingPrivacyStatus

MAXIMUM_CLUSTERS = 1000  # limits status.clusters, so that an object stays far below etcd's 1.5 MiB
SHOWN_TRANSFERS = 100  # the most entries of status.clusters with a transfer
KEPT_METRICS = 10  # the most entries of status.metrics; the model card has all of them
DEFAULT_MAXIMUM_RESTARTS = 3  # applies to a client, and to the aggregator within one round
EVALUATION = approvals.EVALUATION
GIB = 2**30
MAXIMUM_IDLE_SECONDS = 86_400
MAXIMUM_PROCESSES = 64
MAXIMUM_OVERRIDES = 32
ENVIRONMENT_PREFIX_PATTERN = r"^[A-Za-z_][A-Za-z0-9_]*$"
TRACKER_PATTERN = r"^https?://[^\s/?#@]+(/[^\s?#@]*)?$"
meta.PATTERN_WORDS[TRACKER_PATTERN] = "a URL without a password, such as https://mlflow.example"
meta.PATTERN_WORDS[ENVIRONMENT_PREFIX_PATTERN] = "letters, digits and '_', not beginning with a digit"
meta.PATTERN_WORDS[model_urls.PATTERN] = model_urls.WORDS


class LateReplies(StrEnum):
    """What to do with a valid reply to a training message that arrives after its round was closed.

    DISCARD: confirm it and drop it.
    NEXT_ROUND: use it once as the cluster's answer to a later training message: to the one that is open, or
    else to the next one, which is then not sent.
    """

    DISCARD = "Discard"
    NEXT_ROUND = "NextRound"


class DeadlineFrom(StrEnum):
    """When a cluster's time for a reply begins."""

    SENDING = "Sending"
    DOWNLOAD_END = "DownloadEnd"


class Encoding(StrEnum):
    """When arrays travel as exact differences."""

    AUTO = "Auto"
    DIFFERENCES = "Differences"
    PLAIN = "Plain"


class UpdatePrecision(StrEnum):
    """Whether clients round their updates."""

    EXACT = "Exact"
    ROUNDED = "Rounded"


class Direction(StrEnum):
    """The direction of a transfer, as the cluster sees it."""

    DOWNLOAD = "Download"
    UPLOAD = "Upload"


class Structure(StrEnum):
    """Which structure an update's arrays must have."""

    AS_SENT = "AsSent"
    ANY = "Any"


class OnViolation(StrEnum):
    """What to do with the training after an update was refused."""

    REFUSE_UPDATE = "RefuseUpdate"
    FAIL_TRAINING = "FailTraining"


class OnDivergence(StrEnum):
    """What to do if a ServerApp that runs again after a crash does something else than before."""

    FAIL_TRAINING = "FailTraining"
    RESTART_ROUND = "RestartRound"


class OnStateLoss(StrEnum):
    """What to do if a client is known to have lost state on which the model may depend."""

    FAIL = "Fail"
    CONTINUE = "Continue"


class RetrainPolicy(StrEnum):
    """What a change of the spec means for a training that has ended."""

    NEVER = "Never"
    ON_CHANGE = "OnChange"


class MetricPhase(StrEnum):
    """The part of a round from which metrics come."""

    TRAIN = "Train"
    EVALUATE = "Evaluate"
    SERVER_EVALUATE = "ServerEvaluate"


class MetricMode(StrEnum):
    """Which value of a metric is the best one."""

    MAX = "Max"
    MIN = "Min"


# ---- spec ------------------------------------------------------------------------------------------------


class ConfigMapSource(ApiModel):
    """A packed app in a ConfigMap of the training's namespace."""

    name: Annotated[meta.ObjectName, Doc("is the name of the ConfigMap.", Change.UNTIL_STARTED)]
    key: Annotated[
        str,
        Field(min_length=1, max_length=253, pattern=r"^[-._a-zA-Z0-9]+$"),
        Doc("is the key that holds the packed app.", Change.UNTIL_STARTED),
    ] = "app.fab"


class ImageSource(ApiModel):
    """An app that is installed in the client's and the server's image (client.image, server.image)."""

    client_app: Annotated[
        str,
        Field(max_length=512, pattern=meta.MODULE_PATTERN),
        Doc("is the import path of the ClientApp, as module:attribute.", Change.UNTIL_STARTED),
    ]
    server_app: Annotated[
        Annotated[str, Field(max_length=512, pattern=meta.MODULE_PATTERN)] | None,
        Doc(
            "is the import path of the ServerApp, as module:attribute. If unset, spec.strategy defines the "
            "ServerApp.",
            Change.UNTIL_STARTED,
        ),
    ] = None


class OciSource(ApiModel):
    """Has no use. The schema keeps it, so that stored trainings stay readable."""

    reference: Annotated[
        str,
        Field(min_length=1, max_length=1024),
        Doc("is unused.", Change.UNTIL_STARTED),
    ]


class AppSource(ApiModel):
    """Where the app comes from. Exactly one field is set."""

    CEL = (meta.exactly_one_of("configMap", "image", "oci", "path"),)

    config_map: Annotated[
        ConfigMapSource | None,
        Doc("references a ConfigMap in the same namespace that holds the packed app.", Change.UNTIL_STARTED),
    ] = None
    image: Annotated[
        ImageSource | None,
        Doc("specifies the modules of an app that is installed in the image.", Change.UNTIL_STARTED),
    ] = None
    oci: Annotated[
        OciSource | None,
        Doc(
            "is not supported, and the hub does not accept a training that sets it. Use configMap or image.",
            Change.UNTIL_STARTED,
        ),
    ] = None
    path: Annotated[
        Annotated[str, Field(min_length=1, max_length=4096)] | None,
        Doc(
            "is the app's directory, relative to the manifest. Simulations read it, and `hanse apply` packs "
            "it into a ConfigMap. It does not work with kubectl.",
            Change.UNTIL_STARTED,
        ),
    ] = None


class Packages(StrEnum):
    """Where the packages of an app come from, apart from the image."""

    LOCKED = "Locked"


class App(ApiModel):
    """The Flower app and the overrides of its configuration."""

    source: Annotated[AppSource, Doc("specifies where the app comes from.", Change.UNTIL_STARTED)]
    digest: Annotated[
        meta.Digest | None,
        Doc(
            "is the SHA-256 that the packed app must have. If unset, any digest is accepted. The actual "
            "digest is reported in status.app.digest.",
            Change.UNTIL_STARTED,
        ),
    ] = None
    packages: Annotated[
        Packages | None,
        Doc(
            "is set by `hanse apply` if the app's lock file lists packages or files. A hub that cannot "
            "deliver them does not know this field, and therefore rejects the training.",
            Change.ANY_TIME,
        ),
    ] = None
    flower: Annotated[
        meta.Word | None,
        Doc(
            "is set by `hanse apply` to the Flower version in the app's lock file, if there is one. A hub "
            "that cannot run such an app does not know this field, and therefore rejects the training.",
            Change.ANY_TIME,
        ),
    ] = None
    run_config: Annotated[
        meta.ScalarMap,
        Doc(
            "overrides individual keys of the app's run config. Values can be strings, numbers or booleans.",
            Change.UNTIL_STARTED,
        ),
    ] = Field(default_factory=dict)


class StrategySpec(ApiModel):
    """The strategy for an app without a ServerApp."""

    CEL = (
        Rule(
            "self.rounds >= oldSelf.rounds",
            "rounds can be raised, not lowered; to end sooner, set spec.stop",
            ".rounds",
        ),
        Rule(
            "self.rounds == oldSelf.rounds || self.name != 'FedBuff'",
            "FedBuff takes its number of versions when it starts; create another FederatedTraining instead",
            ".rounds",
        ),
    )

    name: Annotated[
        str,
        Field(min_length=1, max_length=128, pattern=r"^[A-Za-z_][A-Za-z0-9_.:]*$"),
        Doc(
            "is the name of a strategy in flwr.serverapp.strategy, or FedBuff, or Evaluation. Evaluation "
            "replaces the app's own ServerApp and trains nothing: the clients only evaluate the model in "
            "spec.model.from.",
            Change.NEVER,
        ),
    ]
    rounds: Annotated[int, Field(ge=1, le=1_000_000), Doc("is the number of rounds.", Change.GROWS)]
    parameters: Annotated[
        meta.ScalarMap,
        Doc(
            "are passed to the strategy, for example fraction-train. Keys of the form train-config.NAME and "
            "evaluate-config.NAME are sent to the ClientApp with each message, and initial-arrays specifies "
            "the function that returns the initial model.",
            Change.NEVER,
        ),
    ] = Field(default_factory=dict)

    @property
    def replaces_server_app(self) -> bool:
        """Whether it is used even if the app has its own ServerApp."""
        return self.name == EVALUATION


class Clusters(ApiModel):
    """Which clusters take part, and how many."""

    CEL = (
        Rule(
            "!has(self.minimum) || self.maximum >= self.minimum",
            "maximum must be at least minimum",
            ".maximum",
        ),
    )

    @property
    def required(self) -> int:
        """The number of clusters that each round needs."""
        return self.minimum or 1

    selector: Annotated[
        meta.LabelSelector,
        Doc(
            "is a label selector over EdgeClusters. An empty selector matches all of them. Every cluster "
            "also has the `hanse.dev/cluster` label, whose value is its name.",
            Change.NEXT_ROUND,
        ),
    ] = meta.LabelSelector()
    minimum: Annotated[
        Annotated[int, Field(ge=1, le=MAXIMUM_CLUSTERS)] | None,
        Doc(
            "is the number of clusters that are required to start, and to complete each round. If unset, the "
            "first round waits for every selected cluster that offers the dataset and has not refused, "
            "unless the training allows dropouts.",
            Change.NEXT_ROUND,
        ),
    ] = None
    maximum: Annotated[
        int,
        Field(ge=1, le=MAXIMUM_CLUSTERS),
        Doc("is the maximum number of clusters that participate.", Change.NEXT_ROUND),
    ] = MAXIMUM_CLUSTERS
    train_only: Annotated[
        meta.DnsLabel | None,
        Doc(
            "is the only cluster that receives the app's Train messages. The other clusters answer queries "
            "and evaluate its model, which is its local-only baseline. If unset, all clusters train. `hanse "
            "report --compare` sets this field.",
            Change.NEVER,
        ),
    ] = None


class Round(ApiModel):
    """The rules of a round."""

    deadline_seconds: Annotated[
        int,
        Field(ge=1, le=LONGEST_ROUND_SECONDS),
        Doc("is the number of seconds that a round waits for the replies to a message.", Change.NEXT_ROUND),
    ] = 600
    deadline_from: Annotated[
        DeadlineFrom | None,
        Doc(
            "specifies when deadlineSeconds starts counting. With DownloadEnd, it starts for each cluster "
            "when its download finishes or stalls. The app's own timeout and graceSeconds still apply. "
            "Defaults to Sending.",
            Change.NEXT_ROUND,
        ),
    ] = None
    minimum_fraction: Annotated[
        meta.Fraction | None,
        Doc(
            "is the fraction of the sampled clusters that must reply before the deadline, as a decimal "
            "number from 0 to 1. It applies in addition to clusters.minimum. Unless this or another field "
            "for stragglers is set, every cluster that has taken part must answer each of its messages.",
            Change.NEXT_ROUND,
        ),
    ] = None
    grace_seconds: Annotated[
        Annotated[int, Field(ge=0, le=LONGEST_ROUND_SECONDS)] | None,
        Doc(
            "is the number of seconds that a round waits for stragglers once it has enough replies for "
            "clusters.minimum and minimumFraction. If unset, the round waits until the deadline.",
            Change.NEXT_ROUND,
        ),
    ] = None
    over_provision_fraction: Annotated[
        meta.Fraction,
        Doc(
            "is the fraction of extra clusters that the app samples beyond those that a round uses, as a "
            'decimal number from 0 to 1. For example, with "0.3" and 13 sampled clusters, the round ends '
            "after the first 10 valid replies. A round always satisfies clusters.minimum and "
            "minimumFraction.",
            Change.NEXT_ROUND,
        ),
    ] = "0"
    late_replies: Annotated[
        LateReplies,
        Doc(
            "specifies what happens to replies that arrive after their round has ended. With NextRound, a "
            "straggler finishes the training message that is in flight. With Discard, its download is "
            "canceled.",
            Change.NEXT_ROUND,
        ),
    ] = LateReplies.DISCARD


class Resources(ApiModel):
    """Kubernetes resource requests and limits of a container."""

    requests: Annotated[
        meta.Quantities,
        Doc(
            "are the compute resources that the scheduler reserves, such as cpu and memory.",
            Change.NEXT_START,
        ),
    ] = Field(default_factory=dict)
    limits: Annotated[
        meta.Quantities,
        Doc(
            "are the maximum compute resources that the process may use, such as cpu and memory.",
            Change.NEXT_START,
        ),
    ] = Field(default_factory=dict)


Image = Annotated[str, Field(min_length=1, max_length=1024)]


class ClientOverride(ApiModel):
    """Other settings for the clients of some clusters."""

    CEL = (Rule("has(self.resources) || has(self.processes)", "give resources, processes or both"),)

    selector: Annotated[
        meta.LabelSelector,
        Doc(
            "selects the clusters to which this override applies, in the same way as spec.clusters.selector.",
            Change.NEXT_START,
        ),
    ]
    resources: Annotated[
        Resources | None,
        Doc(
            "replaces spec.client.resources entirely, including both requests and limits.", Change.NEXT_START
        ),
    ] = None
    processes: Annotated[
        Annotated[int, Field(ge=1, le=MAXIMUM_PROCESSES)] | None,
        Doc(
            "replaces spec.client.processes. A client that already has state keeps its number of ranks.",
            Change.NEXT_START,
        ),
    ] = None


class Client(ApiModel):
    """The process that runs the ClientApp beside the data."""

    image: Annotated[
        Image | None,
        Doc(
            "is the client's container image. Prefer a digest (NAME@sha256:...), which owners' policies can "
            "require. Defaults to the image of the Hanse version that the edge runs.",
            Change.NEVER,
        ),
    ] = None
    resources: Annotated[
        Resources,
        Doc(
            "are the compute resources of the client on each edge. An update replaces clients that have not "
            "started yet, and clients that run under an egress policy (`release`).",
            Change.NEXT_START,
        ),
    ] = Resources()
    maximum_restarts: Annotated[
        int,
        Field(ge=0, le=1000),
        Doc(
            "is the number of times that a client is restarted after exiting unexpectedly, before its "
            "cluster is marked as failed. The count resets when the client makes progress or has run for ten "
            "minutes. This field also limits how often a train message is retried after it raised an "
            "exception.",
            Change.NEXT_START,
        ),
    ] = DEFAULT_MAXIMUM_RESTARTS
    processes: Annotated[
        Annotated[int, Field(ge=1, le=MAXIMUM_PROCESSES)] | None,
        Doc(
            "is the number of ranks that run the ClientApp in the client's pod, as with torchrun. Defaults "
            "to 1, which runs it without ranks.",
            Change.NEVER,
        ),
    ] = None
    overrides: Annotated[
        Annotated[tuple[ClientOverride, ...], Field(max_length=MAXIMUM_OVERRIDES)] | None,
        meta.atomic(
            "give some clusters different resources or processes. The first entry that matches a cluster "
            "applies.",
            Change.NEXT_START,
        ),
    ] = None
    on_state_loss: Annotated[
        OnStateLoss | None,
        Doc(
            "specifies what happens if a client's context.state is gone or does not match the journal, or if "
            "a script's files or variables cannot be restored. With Continue, the model may differ from an "
            "undisturbed run's. Defaults to Fail, or to Continue for a run that began under 0.12.0.",
            Change.NEXT_START,
        ),
    ] = None
    stop_after_idle_seconds: Annotated[
        Annotated[int, Field(ge=1, le=MAXIMUM_IDLE_SECONDS)] | None,
        Doc(
            "is the number of seconds without an open message after which the edge stops a client to free "
            "its GPUs. The next message restarts the client with its saved state, but without its module "
            "variables. If unset, clients run until the training ends.",
            Change.REPLACES_CLIENTS,
        ),
    ] = None


class EnvironmentObject(ApiModel):
    """A Secret or ConfigMap whose keys become environment variables."""

    name: Annotated[
        meta.ObjectName, Doc("is the name of the object in the training's namespace.", Change.NEXT_START)
    ]
    optional: Annotated[
        bool, Doc("allows the aggregator to start even if the object does not exist.", Change.NEXT_START)
    ] = False


class EnvironmentSource(ApiModel):
    """One source of environment variables, as in a container's envFrom."""

    CEL = (meta.exactly_one_of("configMapRef", "secretRef"),)

    prefix: Annotated[
        Annotated[str, Field(max_length=253, pattern=ENVIRONMENT_PREFIX_PATTERN)] | None,
        Doc("is prepended to each key to form the name of the variable.", Change.NEXT_START),
    ] = None
    config_map_ref: Annotated[
        EnvironmentObject | None,
        Doc("references the ConfigMap to take the variables from.", Change.NEXT_START),
    ] = None
    secret_ref: Annotated[
        EnvironmentObject | None, Doc("references the Secret to take the variables from.", Change.NEXT_START)
    ] = None


class DataClaim(ApiModel):
    """A claim of the training's namespace."""

    claim_name: Annotated[meta.ObjectName, Doc("is the name of the PersistentVolumeClaim.", Change.NEVER)]


class DataConfigMap(ApiModel):
    """A ConfigMap of the training's namespace."""

    name: Annotated[meta.ObjectName, Doc("is the name of the ConfigMap.", Change.NEVER)]


class ServerData(ApiModel):
    """Files of the hub's own, such as a test set."""

    CEL = (
        Rule(
            "has(self.configMap) ? !has(self.persistentVolumeClaim) : "
            "(has(self.persistentVolumeClaim) || has(self.path))",
            "give path, or one of configMap and persistentVolumeClaim, or both path and one of them",
        ),
    )

    path: Annotated[
        Annotated[str, Field(min_length=1, max_length=4096)] | None,
        Doc(
            "is the directory that simulations read, relative to the manifest. If no volume is specified, "
            "`hanse apply` packs its files into a ConfigMap, which can hold up to 1 MiB.",
            Change.NEVER,
        ),
    ] = None
    config_map: Annotated[
        DataConfigMap | None, Doc("references the ConfigMap that holds the files on a cluster.", Change.NEVER)
    ] = None
    persistent_volume_claim: Annotated[
        DataClaim | None,
        Doc(
            "references the PVC that holds the files on a cluster. It must not be a PVC for models.",
            Change.NEVER,
        ),
    ] = None


class Server(ApiModel):
    """The training's aggregator, which runs the ServerApp."""

    image: Annotated[
        Image | None,
        Doc(
            "is the aggregator's container image, preferably with a digest (NAME@sha256:...). The hub "
            "administrator must allow it. Defaults to the hub's image.",
            Change.NEVER,
        ),
    ] = None
    resources: Annotated[
        Resources, Doc("are the compute resources of the aggregator on the hub.", Change.NEXT_START)
    ] = Resources()
    data: Annotated[
        ServerData | None,
        Doc(
            "specifies files that only the ServerApp reads, such as a test set. The app finds their "
            'directory in context.node_config["data"]. It is read-only on a cluster.',
            Change.NEVER,
        ),
    ] = None
    env_from: Annotated[
        Annotated[tuple[EnvironmentSource, ...], Field(max_length=32)],
        meta.atomic(
            "are Secrets and ConfigMaps with environment variables for the ServerApp, such as the address "
            "and key of an experiment tracker, as in a container's envFrom. Variables that Hanse sets take "
            "precedence. With envFrom, the aggregator can connect to any address.",
            Change.NEXT_START,
        ),
    ] = ()
    maximum_restarts: Annotated[
        int,
        Field(ge=0, le=1000),
        Doc(
            "is the number of times that a crashed aggregator is restarted within one round before the "
            "training fails. Drains, evictions and other disruptions by the cluster do not count, and the "
            "count resets once an aggregator has run for ten minutes.",
            Change.NEXT_START,
        ),
    ] = DEFAULT_MAXIMUM_RESTARTS
    on_divergence: Annotated[
        OnDivergence,
        Doc(
            "specifies what happens if the ServerApp behaves differently when it is replayed after a crash: "
            "either the training fails, or it repeats its work from the first call that differs.",
            Change.NEXT_START,
        ),
    ] = OnDivergence.FAIL_TRAINING


class SecretReference(ApiModel):
    """A Secret of the same namespace."""

    secret_name: Annotated[
        meta.ObjectName, Doc("is the name of a Secret in the same namespace.", Change.NEVER)
    ]


class FirstModel(ApiModel):
    """The model with which the training starts, instead of the app's own. Exactly one of training and url is
    set.
    """

    CEL = (
        meta.exactly_one_of("training", "url"),
        Rule("!has(self.sha256) || has(self.url)", "sha256 is for url; leave it out", ".sha256"),
        *(Rule(model_urls.rule(refused, "url"), refused.why, ".url") for refused in model_urls.REFUSALS),
    )

    training: Annotated[
        meta.ObjectName | None,
        Doc(
            "is the name of an earlier training in the same namespace, or this one's for its last model. In "
            "a simulation, it refers to an earlier run in hanse-runs/.",
            Change.NEVER,
        ),
    ] = None
    url: Annotated[
        Annotated[str, Field(min_length=6, max_length=1024, pattern=model_urls.PATTERN)] | None,
        Doc(
            "is the URL of a safetensors file or of a stored model's directory, in any storage that "
            "spec.model.store supports. It is opened with this training's endpoint and credentials.",
            Change.NEVER,
        ),
    ] = None
    sha256: Annotated[
        meta.Sha256 | None,
        Doc(
            "is the SHA-256 that the safetensors file must have. If unset, any digest is accepted.",
            Change.NEVER,
        ),
    ] = None


class BestRound(ApiModel):
    """How the best round is found."""

    metric: Annotated[
        str,
        Field(min_length=1, max_length=128),
        Doc("is the name of the app's evaluation metric by which rounds are compared.", Change.NEVER),
    ]
    mode: Annotated[
        MetricMode, Doc("specifies whether the largest or the smallest value is best.", Change.NEVER)
    ]


class ModelOutput(ApiModel):
    """Where models come from, which one is stored, and where."""

    CEL = (
        *(Rule(model_urls.rule(refused), refused.why, ".store") for refused in model_urls.REFUSALS),
        Rule(
            "!has(self.stopAfterRoundsWithoutGain) || has(self.keep)",
            "stopAfterRoundsWithoutGain needs keep, which names the metric",
            ".stopAfterRoundsWithoutGain",
        ),
        Rule(
            "!has(self.endpoint) || !has(self.store) || self.store.startsWith('s3://') || "
            "(has(self.from) && has(self.from.url) && self.from.url.startsWith('s3://'))",
            "endpoint is for a store s3://; for another one, use its URL or options.json of the Secret",
            ".endpoint",
        ),
    )

    store: Annotated[
        Annotated[str, Field(min_length=6, max_length=1024, pattern=model_urls.PATTERN)] | None,
        Doc(
            "is the URL at which models are stored: pvc://CLAIM, s3://BUCKET/PREFIX, file:// in simulations, "
            "or any other storage that fsspec supports if its package is in the aggregator's image. Defaults "
            "to the hub's own store.",
            Change.NEVER,
        ),
    ] = None
    endpoint: Annotated[
        Annotated[str, Field(max_length=512, pattern=r"^https?://[^\s/?#@]+/?$")] | None,
        Doc(
            "is the URL of S3-compatible storage, for example https://10.0.0.5:9000. It takes precedence "
            "over AWS_ENDPOINT_URL of the Secret. If neither is set, Hanse uses Amazon S3. With an IP "
            "address, which must not be a Service's, the aggregator can connect only to this address and "
            "the hub; otherwise it can connect to any address.",
            Change.NEVER,
        ),
    ] = None
    credentials: Annotated[
        SecretReference | None,
        Doc(
            "references the Secret for the store. For S3, it contains AWS_ACCESS_KEY_ID and "
            "AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN, AWS_ENDPOINT_URL, AWS_REGION and "
            "ca.crt. For other stores, it contains options.json, a JSON object with the arguments of the "
            "fsspec class, and optionally ca.crt for FTP or known_hosts for SFTP, which verify the server.",
            Change.NEVER,
        ),
    ] = None
    keep_rounds: Annotated[
        Annotated[int, Field(ge=1, le=10_000)] | None,
        Doc(
            "is the number of models that are kept under the training's name, including those of earlier "
            "trainings. A model never displaces one from a training with more rounds. If unset, no model is "
            "deleted.",
            Change.NEXT_ROUND,
        ),
    ] = None
    first: Annotated[
        FirstModel | None,
        Field(alias="from"),
        Doc(
            "specifies the model from which the training starts. Defaults to the app's initial model.",
            Change.NEVER,
        ),
    ] = None
    keep: Annotated[
        BestRound | None,
        Doc(
            "stores the model of the best round. If unset, the model of the last round is stored.",
            Change.NEVER,
        ),
    ] = None
    stop_after_rounds_without_gain: Annotated[
        Annotated[int, Field(ge=1, le=1_000_000)] | None,
        Doc(
            "enables early stopping with this patience: the training ends after this many evaluated rounds "
            "that did not improve on the best round before them.",
            Change.NEVER,
        ),
    ] = None


class TrackerSecret(ApiModel):
    """A Secret of the same namespace, which may be corrected later."""

    secret_name: Annotated[
        meta.ObjectName, Doc("is the name of a Secret in the same namespace.", Change.ANY_TIME)
    ]


class MlflowTracking(ApiModel):
    """An MLflow server that gets the training's metrics and its model."""

    url: Annotated[
        Annotated[str, Field(min_length=8, max_length=512, pattern=TRACKER_PATTERN)],
        Doc("is the URL of the MLflow server, for example https://mlflow.example.", Change.ANY_TIME),
    ]
    experiment: Annotated[
        Annotated[str, Field(min_length=1, max_length=256)] | None,
        Doc("is the name of the experiment. Defaults to the training's namespace.", Change.ANY_TIME),
    ] = None
    registered_model: Annotated[
        Annotated[str, Field(min_length=1, max_length=256, pattern=r"^[^/:]+$")] | None,
        Doc(
            "is the name under which the model is registered as a version. Defaults to NAMESPACE.NAME of "
            "the training.",
            Change.ANY_TIME,
        ),
    ] = None
    credentials: Annotated[
        TrackerSecret | None,
        Doc(
            "references the Secret for the server. It contains either MLFLOW_TRACKING_USERNAME and "
            "MLFLOW_TRACKING_PASSWORD, or MLFLOW_TRACKING_TOKEN, and optionally ca.crt and "
            "MLFLOW_WORKSPACE.",
            Change.ANY_TIME,
        ),
    ] = None


class Tracking(ApiModel):
    """Experiment trackers. If one is down, the training continues, and the tracker gets the rest later."""

    mlflow: Annotated[
        MlflowTracking | None, Doc("logs the training to an MLflow server.", Change.ANY_TIME)
    ] = None


class UpdateChecks(ApiModel):
    """The checks that an update must pass."""

    maximum_norm: Annotated[
        meta.DecimalText | None,
        Doc(
            "is the largest allowed L2 norm of the difference between an update and the model that was "
            "sent, as a decimal number. If unset, the norm is not checked.",
            Change.NEXT_START,
        ),
    ] = None
    maximum_update_bytes: Annotated[
        int,
        Field(ge=1, le=2**40),
        Doc("is the maximum size of the arrays in one reply, in bytes.", Change.NEXT_START),
    ] = 2 * GIB
    maximum_examples: Annotated[
        int,
        Field(ge=1, le=2**53),
        Doc("is the maximum number of examples that a reply may report.", Change.NEXT_START),
    ] = 2**40
    structure: Annotated[
        Structure,
        Doc(
            "specifies which arrays a reply to a training message must contain. AsSent requires the arrays "
            "that were sent, with the same shapes and types. Floats can be replaced with floats of any width "
            "or with integers, integers with integers of any width, and opaque bytes with any bytes. Any "
            "allows everything, including opaque bytes, whose values are not checked.",
            Change.NEXT_START,
        ),
    ] = Structure.AS_SENT
    on_violation: Annotated[
        OnViolation,
        Doc(
            "specifies whether an update that fails a check is ignored or fails the training.",
            Change.NEXT_START,
        ),
    ] = OnViolation.REFUSE_UPDATE


class DifferentialPrivacy(ApiModel):
    """The differential privacy that the training promises. Edges compare it with their policies."""

    CEL = (Rule("!has(self.delta) || has(self.epsilon)", "delta needs epsilon", ".delta"),)

    epsilon: Annotated[
        meta.DecimalText | None, Doc("is the privacy budget of the whole training.", Change.NEVER)
    ] = None
    delta: Annotated[
        meta.Fraction | None,
        Doc(
            "has no effect, so the `hanse` CLI refuses it in a new training. A private dataset uses its own "
            "delta.",
            Change.NEVER,
        ),
    ] = None
    noise_multiplier: Annotated[
        meta.DecimalText | None,
        Doc(
            "adds no noise, so the `hanse` CLI refuses it in a new training. Noise comes from the "
            "spec.privacy of an EdgeDataset.",
            Change.NEVER,
        ),
    ] = None
    clipping_norm: Annotated[
        meta.DecimalText | None,
        Doc(
            "is the L2 norm to which updates are clipped. It only has an effect on a private dataset.",
            Change.NEVER,
        ),
    ] = None


class SecureAggregation(StrEnum):
    """There is no value that falls back to plain updates."""

    REQUIRED = "Required"


class Confidential(StrEnum):
    """There is no value that falls back to an ordinary pod."""

    REQUIRED = "Required"


class Privacy(ApiModel):
    """What the training promises to the data's owners."""

    differential_privacy: Annotated[
        DifferentialPrivacy | None,
        Doc(
            "declares the differential privacy that the training promises. If it is set, each client mixes a "
            "secret into the app's seeds, unless its dataset is private.",
            Change.NEVER,
        ),
    ] = None
    secure_aggregation: Annotated[
        SecureAggregation | None,
        Doc(
            "enables secure aggregation: the gates add random masks to their updates that cancel in the sum, "
            "so the hub learns only the average of the model's arrays, and the sum of other arrays and of "
            f"those in replies to queries. The members are the {MINIMUM_MEMBERS} to {MAXIMUM_MEMBERS} "
            "clusters that are connected at the start, and all of them receive the same model and config. "
            "Updates are weighted by each dataset's spec.declare.examples. That count and metrics are not "
            "masked, except metrics with shared noise. A value takes 8 bytes; in float32 arrays of 16,384 "
            "values or more it takes 4, and may change by 64 in a round.",
            Change.NEVER,
        ),
    ] = None


class Communication(ApiModel):
    """The traffic between clients and hub."""

    maximum_message_bytes: Annotated[
        int,
        Field(ge=65_536, le=2**40),
        Doc("is the maximum size of one message in either direction, in bytes.", Change.NEXT_START),
    ] = 4 * GIB
    encoding: Annotated[
        Encoding | None,
        Doc(
            "specifies when arrays of 64 KiB or more are sent as lossless deltas, which does not change the "
            "model. Auto measures each link and uses deltas below 500 Mbit/s, except in simulations. "
            "Gates with filters, noise or secure aggregation always use Plain. Defaults to "
            "Auto.",
            Change.NEXT_START,
        ),
    ] = None
    update_precision: Annotated[
        UpdatePrecision | None,
        Doc(
            "specifies whether clients round float arrays of 64 KiB or more to make their deltas smaller. A "
            "value moves by at most 1/32 of the root mean square of its array's change. Clients "
            "whose gates filter or add noise, never round. Defaults to Exact.",
            Change.NEVER,
        ),
    ] = None


_MAY_TRAIN_AGAIN = (
    "has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) && "
    "oldSelf.spec.retrainPolicy == 'OnChange'"
)
"""Whether a training has ended and would train again with another spec."""

_APP_REFUSED = (
    "app cannot change after the training has started, nor can the number of rounds of its own ServerApp, "
    "which takes it when it starts; create another FederatedTraining instead"
)


MAXIMUM_SIGNATURES = 16
MAXIMUM_SIGNATURE_CHARACTERS = 8192


CREATOR_ANNOTATION = f"{meta.GROUP}/creator"
"""The Kubernetes user who created a training. The hub's admission policy `hanse-creators` guards it."""

MAXIMUM_PURPOSE_CHARACTERS = 300


class FederatedTrainingSpec(ApiModel):
    """The training as requested by a data scientist."""

    CEL = (
        Rule(
            "!has(self.app.source.image) || has(self.app.source.image.serverApp) != has(self.strategy)",
            "an app in an image needs either app.source.image.serverApp or strategy, not both",
        ),
        Rule(
            "self.stop || !oldSelf.stop",
            "a training that was stopped stays stopped; create another FederatedTraining to train again",
            ".stop",
        ),
        Rule(
            "has(self.strategy) == has(oldSelf.strategy)",
            "strategy cannot be added or removed after creation; create another FederatedTraining instead",
            ".strategy",
        ),
        Rule(
            "!has(self.privacy.differentialPrivacy) || !has(self.privacy.differentialPrivacy.epsilon) || "
            "!has(self.strategy) || !has(oldSelf.strategy) || "
            "self.strategy.rounds == oldSelf.strategy.rounds",
            "rounds cannot be raised where privacy.differentialPrivacy.epsilon is a promise for the whole "
            "training; create another FederatedTraining instead",
            ".strategy.rounds",
        ),
        Rule(
            "!has(self.privacy.secureAggregation) || (has(self.clusters.minimum) && "
            f"self.clusters.minimum >= {MINIMUM_MEMBERS} && self.clusters.minimum <= {MAXIMUM_MEMBERS}) || "
            f"(has(self.strategy) && self.strategy.name == '{EVALUATION}')",
            f"secure aggregation needs a clusters.minimum from {MINIMUM_MEMBERS} to {MAXIMUM_MEMBERS}",
            ".clusters.minimum",
        ),
        Rule(
            "!has(self.privacy.secureAggregation) || !has(self.updateChecks.maximumNorm)",
            "the hub cannot check the norms of masked updates; leave it out, and ask the owners for "
            "release.clipNorm",
            ".updateChecks.maximumNorm",
        ),
        Rule(
            "!has(self.privacy.secureAggregation) || self.round.lateReplies == 'Discard'",
            "a masked update counts only in its own round; leave it out",
            ".round.lateReplies",
        ),
        Rule(
            "!has(self.privacy.secureAggregation) || !has(self.communication.updatePrecision) || "
            "self.communication.updatePrecision == 'Exact'",
            "rounding does not make masked updates smaller; leave it out",
            ".communication.updatePrecision",
        ),
        Rule(
            "!has(self.clusters.trainOnly) || (!has(self.privacy.secureAggregation) && "
            "!has(self.privacy.differentialPrivacy) && !has(self.confidential))",
            "a model of one cluster shows its updates, which privacy and confidential promise to hide; leave "
            "it out",
            ".clusters.trainOnly",
        ),
        Rule(
            "!has(self.confidential) || (has(self.model.store) && self.model.store.startsWith('s3://'))",
            "a confidential aggregator cannot write to a PVC; set it to s3://BUCKET",
            ".model.store",
        ),
        Rule(
            "!has(self.confidential) || (!has(self.server.data) && "
            "(!has(self.server.envFrom) || size(self.server.envFrom) == 0))",
            "gates cannot verify a confidential aggregator's data and envFrom; put them into the app",
            ".server",
        ),
    )

    @property
    def allows_dropouts(self) -> bool:
        """Whether the user has said that the training may continue without a cluster that has taken part."""
        rules = self.round
        return (
            rules.minimum_fraction is not None
            or rules.grace_seconds is not None
            or float(rules.over_provision_fraction) > 0
            or rules.late_replies is LateReplies.NEXT_ROUND
            or (self.strategy is not None and self.strategy.name == "FedBuff")
        )

    @property
    def awaits_all_clusters(self) -> bool:
        """Whether the first round waits for every selected cluster that may join."""
        return self.clusters.minimum is None and not self.allows_dropouts

    @property
    def masks_updates(self) -> bool:
        only_evaluates = self.strategy is not None and self.strategy.name == EVALUATION
        return self.privacy.secure_aggregation is not None and not only_evaluates

    app: Annotated[App, Doc("specifies the Flower app to run.", Change.UNTIL_STARTED)]
    signatures: Annotated[
        Annotated[
            tuple[Annotated[str, Field(max_length=MAXIMUM_SIGNATURE_CHARACTERS)], ...],
            Field(max_length=MAXIMUM_SIGNATURES),
        ]
        | None,
        meta.atomic(
            "are signatures and reviews of the app, which edges verify. Each is a JSON string that holds a "
            "Sigstore bundle or a Flower signature. `hanse apply` adds those in the app's .signatures "
            "directory.",
            Change.ANY_TIME,
        ),
    ] = None
    strategy: Annotated[
        StrategySpec | None,
        Doc("defines the ServerApp of an app that has only a ClientApp.", Change.BUT_ROUNDS),
    ] = None
    dataset: Annotated[
        meta.DnsLabel,
        Doc("is the name of the dataset that an edge must offer in order to participate.", Change.NEVER),
    ]
    purpose: Annotated[
        Annotated[str, Field(min_length=1, max_length=MAXIMUM_PURPOSE_CHARACTERS)] | None,
        Doc(
            "tells data owners what their data is used for. Their rules can match it, and their audit logs "
            "record it. An update restarts the clients and requires new approvals.",
            Change.ANY_TIME,
        ),
    ] = None
    statement: Annotated[
        Statement | None,
        Doc(
            "describes what the replies need from an egress policy. `hanse handout` writes it. An edge whose "
            "rule would stop a reply or leave an array unchanged waits before it asks its owner. Under a "
            "rule with release.limitsFrom, the owner approves the statement, and the gate enforces it.",
            Change.ANY_TIME,
        ),
    ] = None
    clusters: Annotated[
        Clusters, Doc("specifies which clusters participate, and how many.", Change.NEXT_ROUND)
    ] = Clusters()
    round: Annotated[
        Round, Doc("specifies how long a round waits, and for how many clusters.", Change.NEXT_ROUND)
    ] = Round()
    client: Annotated[
        Client, Doc("configures the process that runs the ClientApp at each edge.", Change.NEXT_START)
    ] = Client()
    server: Annotated[
        Server, Doc("configures the aggregator, which runs the ServerApp on the hub.", Change.NEXT_START)
    ] = Server()
    model: Annotated[ModelOutput, Doc("specifies which model is stored, and where.", Change.NEXT_ROUND)] = (
        ModelOutput()
    )
    tracking: Annotated[
        Tracking,
        Doc(
            "specifies the experiment trackers that receive the training's metrics and model.",
            Change.ANY_TIME,
        ),
    ] = Tracking()
    update_checks: Annotated[
        UpdateChecks,
        Doc("specifies the checks that an update must pass before it is aggregated.", Change.NEXT_START),
    ] = UpdateChecks()
    privacy: Annotated[
        Privacy, Doc("specifies the protections that the training promises to data owners.", Change.NEVER)
    ] = Privacy()
    confidential: Annotated[
        Confidential | None,
        Doc(
            "runs the aggregator in Confidential Containers on AMD SEV-SNP, and makes each gate verify it. "
            "This requires an S3 store, and an image that is pinned by digest, can be pulled without a "
            "login, and sets no variables beyond those of Hanse's images. Set server.resources.limits, "
            "because the image and the journal use the guest's memory. The training starts over at round 1 "
            "after a crash, pause, suspension or preemption. The pod can connect to any address, and traces "
            "and drift are not recorded.",
            Change.NEVER,
        ),
    ] = None
    communication: Annotated[
        Communication, Doc("specifies how models and updates are transferred.", Change.NEXT_START)
    ] = Communication()
    suspend: Annotated[
        bool,
        Doc(
            "specifies whether all pods of the training are stopped. Setting it back to false resumes the "
            "training in the same round, unless it is confidential.",
            Change.ANY_TIME,
        ),
    ] = False
    stop: Annotated[
        bool,
        Doc(
            "ends the training permanently, and keeps its status. The model of its last round is stored, "
            "even if the training is suspended or waiting. `hanse trainings stop` sets this field.",
            Change.ONCE,
        ),
    ] = False
    active_deadline_seconds: Annotated[
        Annotated[int, Field(ge=1, le=2**31 - 1)] | None,
        Doc(
            "is the number of seconds that the training may take, including waits. At the deadline, the "
            "training fails after storing the model of its last round, which it cannot do while it is "
            "waiting. As with a Job, the timer resets after a suspension. If unset, there is no limit.",
            Change.ANY_TIME,
        ),
    ] = None
    pre_running_deadline_seconds: Annotated[
        Annotated[int, Field(ge=1, le=2**31 - 1)] | None,
        Doc(
            "is the number of seconds that the training may wait for its first round, for example for "
            "approvals or slots, before it fails. The timer resets after a suspension. If unset, there is no "
            "limit.",
            Change.ANY_TIME,
        ),
    ] = None
    ttl_seconds_after_finished: Annotated[
        Annotated[int, Field(ge=0, le=2**31 - 1)] | None,
        Doc(
            (
                "is the number of seconds after which a finished training is deleted. Its models are kept. "
                "With retrainPolicy OnChange, the object remains and only its dependents are deleted. If "
                "unset, the training is never deleted, unless the hub sets finished_trainings_kept."
            ),
            Change.ANY_TIME,
        ),
    ] = None
    retrain_policy: Annotated[
        RetrainPolicy | None,
        Doc(
            "specifies whether a finished training runs again when its spec changes. With OnChange, every "
            "field can be updated after the end, and the new run stores another version of the model. "
            "Changes to suspend, purpose, tracking, retry, discardRun, the two deadlines and "
            "ttlSecondsAfterFinished do not start a run, nor do changes made before OnChange was set. Use "
            "OnChange with GitOps tools, which would re-create a deleted object. Defaults to Never.",
            Change.ANY_TIME,
        ),
    ] = None
    retry: Annotated[
        Annotated[int, Field(ge=0, le=2**31 - 1)] | None,
        Doc(
            "is a counter that continues a failed training in its round when it is raised above "
            "status.retry. `hanse trainings retry` raises it.",
            Change.ANY_TIME,
        ),
    ] = None
    retrain: Annotated[
        Annotated[int, Field(ge=0, le=2**31 - 1)] | None,
        Doc(
            "is a counter that `hanse trainings retrain` raises to start a new run with an otherwise "
            "unchanged spec. Omit it from manifests in Git, so that GitOps tools do not reset it.",
            Change.NEVER,
        ),
    ] = None
    discard_run: Annotated[
        Annotated[int, Field(ge=1, le=2**31 - 1)] | None,
        Doc(
            "is the number of a failed run that the next run may replace even if no stored model has its "
            "rounds. The first run is 1, and later ones have status.run.number. `hanse trainings retrain "
            "--replace-failed` sets it.",
            Change.ANY_TIME,
        ),
    ] = None


def read_spec(stored: Mapping[str, Any]) -> tuple[FederatedTrainingSpec, tuple[str, ...]]:
    """Return a spec as an API server stores it, and the paths of the values that are invalid.

    The CRD keeps most invalid values away, but not objects and lists in maps of scalars, nor what only a
    newer release allows. An invalid value counts as absent. Fields of a newer release are ignored.
    """
    try:
        return FederatedTrainingSpec.model_validate(stored, extra="ignore"), ()
    except ValidationError as error:
        invalid = {_path(stored, fault["loc"]) for fault in error.errors() if fault["type"] != "missing"}
        if not invalid or () in invalid:
            raise
    spec, also_invalid = read_spec(_without(stored, invalid))
    return spec, (*sorted(".".join(map(str, path)) for path in invalid), *also_invalid)


def read_partial_spec(stored: object) -> FederatedTrainingSpec:
    """Like `read_spec`, but it never fails, because the oldest simulations have not stored their spec.

    A part that is missing a required field also counts as absent. An absent `app` or `dataset` is empty.
    """
    given = stored if isinstance(stored, Mapping) else {}
    stand_ins = {"app": {"source": {}}, "dataset": "absent"}
    try:
        spec = FederatedTrainingSpec.model_validate({**stand_ins, **given}, extra="ignore")
    except ValidationError as error:
        return read_partial_spec(_without(given, {_path(given, fault["loc"]) for fault in error.errors()}))
    return spec if "dataset" in given else spec.model_copy(update={"dataset": ""})


def _path(value: Any, location: Sequence[str | int]) -> tuple[str | int, ...]:
    """Return the part of an error's location that leads to a value; the rest names types of a union."""
    for place, key in enumerate(location):
        try:
            value = value[key]
        except (KeyError, IndexError, TypeError):  # nothing is there, or no index leads into it
            return tuple(location[:place])
    return tuple(location)


def _without(
    value: Any, paths: Collection[tuple[str | int, ...]], value_path: tuple[str | int, ...] = ()
) -> Any:
    """Return a copy without nulls, and without the values at these paths, which are not even read."""
    if not isinstance(value, Mapping | list):
        return value
    kept = {
        key: _without(item, paths, (*value_path, key))
        for key, item in (value.items() if isinstance(value, Mapping) else enumerate(value))
        if item is not None and (*value_path, key) not in paths
    }
    return kept if isinstance(value, Mapping) else list(kept.values())


# ---- status ----------------------------------------------------------------------------------------------


class RoundStatus(StatusModel):
    """The round counters."""

    current: Annotated[
        meta.Count, Doc("is the current or last round, or 0 before the first.", Change.BY_HUB)
    ] = 0
    total: Annotated[meta.Count | None, Doc("is the number of rounds, if known.", Change.BY_HUB)] = None
    started_at: Annotated[
        datetime | None, Doc("is the time at which the current round began.", Change.BY_HUB)
    ] = None
    median_seconds: Annotated[
        meta.DecimalText | None,
        Doc("is the median duration of the finished rounds, in seconds.", Change.BY_HUB),
    ] = None
    asked: Annotated[
        meta.Count | None,
        Doc(
            "is the number of clusters that were asked to train in this round. It is absent when no more "
            "replies are needed.",
            Change.BY_HUB,
        ),
    ] = None
    reported: Annotated[
        meta.Count | None, Doc("is the number of those clusters that have replied.", Change.BY_HUB)
    ] = None
    awaited: Annotated[
        Annotated[tuple[meta.DnsLabel, ...], Field(max_length=MAXIMUM_CLUSTERS)] | None,
        meta.atomic("are the clusters that were asked and have not replied yet.", Change.BY_HUB),
    ] = None


class ClusterTransfer(StatusModel):
    """A message on its way. Bytes are counted as decoded, so with differences fewer cross the line."""

    direction: Annotated[Direction, Doc("is Download for a message to the cluster.", Change.BY_HUB)]
    done_bytes: Annotated[meta.BigCount, Doc("is the number of bytes that have arrived.", Change.BY_HUB)]
    total_bytes: Annotated[meta.BigCount, Doc("is the size of the message before encoding.", Change.BY_HUB)]
    bytes_per_second: Annotated[
        meta.BigCount | None, Doc("is the rate at which doneBytes is growing.", Change.BY_HUB)
    ] = None
    seconds_left: Annotated[
        meta.BigCount | None, Doc("is the estimated time remaining at that rate.", Change.BY_HUB)
    ] = None


class ClusterStatus(StatusModel):
    """The state of one cluster in the training."""

    name: Annotated[meta.DnsLabel, Doc("is the name of the EdgeCluster.", Change.BY_HUB)]
    state: Annotated[ClusterState, Doc("is the state of the cluster in this training.", Change.BY_HUB)]
    reason: Annotated[
        meta.Word | None, Doc("is a machine-readable CamelCase reason for the state.", Change.BY_HUB)
    ] = None
    message: Annotated[
        Annotated[str, Field(max_length=1024)] | None,
        Doc("is a human-readable explanation that includes the next step.", Change.BY_HUB),
    ] = None
    member: Annotated[
        bool | None,
        Doc(
            "is true once the ServerApp has seen the cluster in its list of nodes. Unless the training "
            "allows dropouts, it needs each member that is still selected.",
            Change.BY_HUB,
        ),
    ] = None
    round: Annotated[meta.Count | None, Doc("is the round of the cluster's last message.", Change.BY_HUB)] = (
        None
    )
    examples: Annotated[
        meta.BigCount | None, Doc("is the number of examples in the cluster's last update.", Change.BY_HUB)
    ] = None
    last_update_at: Annotated[
        datetime | None, Doc("is the time at which the cluster's last update arrived.", Change.BY_HUB)
    ] = None
    bytes_up: Annotated[
        meta.BigCount | None, Doc("is the number of bytes that the cluster has sent.", Change.BY_HUB)
    ] = None
    bytes_down: Annotated[
        meta.BigCount | None, Doc("is the number of bytes that the cluster has received.", Change.BY_HUB)
    ] = None
    transfer: Annotated[
        ClusterTransfer | None,
        Doc(
            f"describes the cluster's current download or upload. It is set only for the {SHOWN_TRANSFERS} "
            "slowest clusters.",
            Change.BY_HUB,
        ),
    ] = None
    remaining_replies: Annotated[
        meta.BigCount | None,
        Doc(
            "is what the owner's approval of the project had left for other runs when it admitted this one.",
            Change.BY_HUB,
        ),
    ] = None
    override: Annotated[
        meta.Count | None,
        Doc(
            "is the zero-based index of the cluster's entry in spec.client.overrides, if one matches.",
            Change.BY_HUB,
        ),
    ] = None
    processes: Annotated[
        meta.Count | None,
        Doc(
            "is the number of ranks of the cluster's client, if that differs from spec.client.processes.",
            Change.BY_HUB,
        ),
    ] = None


class MetricCoverage(StatusModel):
    """How many of the training's members have contributed to pooled metrics."""

    members: Annotated[meta.Count, Doc("is the number of members until this round.", Change.BY_HUB)]
    replied: Annotated[meta.Count, Doc("is the number of members whose reply has counted.", Change.BY_HUB)]
    by_metric: Annotated[
        Annotated[dict[str, meta.Count], Field(max_length=64)] | None,
        Doc("is that number for each metric that some of the replies did not have.", Change.BY_HUB),
    ] = None


class MetricsEntry(StatusModel):
    """The metrics of one phase of one round."""

    round: Annotated[meta.Count, Doc("is the round that produced the metrics.", Change.BY_HUB)]
    phase: Annotated[MetricPhase, Doc("is the phase of the round that produced the metrics.", Change.BY_HUB)]
    values: Annotated[
        dict[str, Annotated[str, Field(max_length=32)]],
        Field(max_length=64),
        Doc("are the metrics by name, as decimal numbers.", Change.BY_HUB),
    ] = Field(default_factory=dict)
    coverage: Annotated[
        MetricCoverage | None,
        Doc(
            "says how many members the metrics cover. It is absent if they cover all, and none of them has "
            "joined late.",
            Change.BY_HUB,
        ),
    ] = None


class ModelStatus(StatusModel):
    """The last stored model."""

    uri: Annotated[meta.Uri, Doc("is the location of the stored model.", Change.BY_HUB)]
    sha256: Annotated[meta.Sha256, Doc("is the SHA-256 of the model's file.", Change.BY_HUB)]
    round: Annotated[meta.Count, Doc("is the round that produced the model.", Change.BY_HUB)]


class PackageStoreStatus(StatusModel):
    """Where the hub keeps the wheels and files of an app."""

    claim: Annotated[meta.ShortText, Doc("is the PVC in the training's namespace.", Change.BY_HUB)]
    image: Annotated[
        Annotated[str, Field(max_length=1024)],
        Doc("is the image of the pod through which `hanse apply` uploads packages.", Change.BY_HUB),
    ]
    processors: Annotated[
        tuple[meta.Word, ...],
        Field(max_length=8),
        meta.atomic(
            "are the CPU architectures of the hub, which comes first, and of the selected clusters.",
            Change.BY_HUB,
        ),
    ] = ()
    pythons: Annotated[
        tuple[meta.ShortText, ...],
        Field(max_length=8),
        meta.atomic(
            "are the Python versions in the images of the hub and of the selected clusters.", Change.BY_HUB
        ),
    ] = ()


class AppStatus(StatusModel):
    """The app that the hub has read."""

    digest: Annotated[meta.Digest, Doc("is the SHA-256 of the packed app.", Change.BY_HUB)]
    package_store: Annotated[
        PackageStoreStatus | None,
        Doc("is the location of the app's wheels and files, if its lock file lists any.", Change.BY_HUB),
    ] = None


class Transfer(StatusModel):
    """The bytes that were sent since the start."""

    bytes_up: Annotated[
        meta.BigCount, Doc("is the number of bytes that edges have sent to the hub.", Change.BY_HUB)
    ] = 0
    bytes_down: Annotated[
        meta.BigCount, Doc("is the number of bytes that the hub has sent to edges.", Change.BY_HUB)
    ] = 0


class RunStatus(StatusModel):
    """The current run of a training that trained again because its spec had changed."""

    number: Annotated[
        Annotated[int, Field(ge=2, le=2**31 - 1)],
        Doc("is the number of this run. The first change of the spec starts run 2.", Change.BY_HUB),
    ]
    created_at: Annotated[datetime, Doc("is the time at which the hub observed the change.", Change.BY_HUB)]
    last_completed_model: Annotated[
        ModelStatus | None, Doc("is the model of the last earlier run that completed.", Change.BY_HUB)
    ] = None


class TrainingSummary(StatusModel):
    """The text of print columns, because a column can show only one field."""

    round: Annotated[
        Annotated[str, Field(max_length=32)] | None,
        Doc("is the current and the total number of rounds, such as 7/20.", Change.BY_HUB),
    ] = None
    clusters: Annotated[
        Annotated[str, Field(max_length=32)] | None,
        Doc(
            "is the number of participating clusters out of those selected or required, such as 4/5.",
            Change.BY_HUB,
        ),
    ] = None
    metric: Annotated[
        meta.ShortText | None,
        Doc(
            "is the main metric, such as accuracy=0.812. Once the training has ended, it is that of the "
            "stored model.",
            Change.BY_HUB,
        ),
    ] = None
    reason: Annotated[
        meta.Word | None, Doc("is the reason of the condition that explains the phase.", Change.BY_HUB)
    ] = None


class FederatedTrainingStatus(StatusModel):
    """The state of the training. Only the hub writes it."""

    observed_generation: Annotated[
        meta.ObservedGeneration | None,
        Doc(
            "is the metadata.generation that this status describes, or -1 before the first one is processed.",
            Change.BY_HUB,
        ),
    ] = None
    phase: Annotated[
        TrainingPhase | None,
        Doc(
            "is a high-level summary of the training's state. Programs should read the conditions instead.",
            Change.BY_HUB,
        ),
    ] = None
    conditions: Annotated[meta.Conditions, meta.CONDITIONS] = ()
    started_at: Annotated[
        datetime | None,
        Doc("is the time at which the first round began.", Change.BY_HUB),
    ] = None
    completed_at: Annotated[
        datetime | None,
        Doc("is the time at which the training ended, whether or not it succeeded.", Change.BY_HUB),
    ] = None
    ending: Annotated[
        Ending | None,
        Doc("contains the structured parts of the Completed or Failed condition's message.", Change.BY_HUB),
    ] = None
    round: Annotated[RoundStatus | None, Doc("reports the progress of the rounds.", Change.BY_HUB)] = None
    clusters: Annotated[
        tuple[ClusterStatus, ...],
        Field(max_length=MAXIMUM_CLUSTERS),
        meta.keyed(
            "reports for each selected cluster whether it is participating, and if not, why.",
            Change.BY_HUB,
            "name",
        ),
    ] = ()
    metrics: Annotated[
        tuple[MetricsEntry, ...],
        Field(max_length=KEPT_METRICS, exclude_if=operator.not_),
        meta.keyed(
            "contains up to ten entries, oldest first: those of the stored model, and the most recent ones.",
            Change.BY_HUB,
            "round",
            "phase",
        ),
    ] = ()
    privacy: Annotated[
        TrainingPrivacyStatus | None,
        Doc("is set once a private dataset's gate has added noise.", Change.BY_HUB),
    ] = None
    model: Annotated[ModelStatus | None, Doc("is the last stored model.", Change.BY_HUB)] = None
    earlier_model: Annotated[
        ModelStatus | None,
        Doc(
            "is the model from before the current run or retry. It is set until that run stores its own.",
            Change.BY_HUB,
        ),
    ] = None
    app: Annotated[AppStatus | None, Doc("describes the app that the training uses.", Change.BY_HUB)] = None
    transfer: Annotated[
        Transfer | None, Doc("reports how much data has been transferred since the start.", Change.BY_HUB)
    ] = None
    phase_seconds: Annotated[
        dict[str, meta.DecimalText],
        Field(max_length=32, exclude_if=operator.not_),
        Doc("is the number of seconds spent in each phase.", Change.BY_HUB),
    ] = Field(default_factory=dict)
    spec_digest: Annotated[
        meta.Digest | None,
        Doc(
            "identifies the spec of the current or last run, if spec.retrainPolicy is OnChange. A new run "
            "starts if the spec has a different digest after the end.",
            Change.BY_HUB,
        ),
    ] = None
    fixed_spec_digest: Annotated[
        meta.Digest | None,
        Doc(
            "identifies the fields of that spec that cannot change during a run. As long as they stay the "
            "same, a failed run keeps its rounds for a retry.",
            Change.BY_HUB,
        ),
    ] = None
    original_uid: Annotated[
        meta.Word | None,
        Doc(
            "is the uid from before an import or a restore, by which the journal and the edges identify the "
            "training.",
            Change.BY_HUB,
        ),
    ] = None
    original_created_at: Annotated[
        datetime | None,
        Doc(
            "is the creationTimestamp from before an import or a restore. Certificates that were issued "
            "since then are valid.",
            Change.BY_HUB,
        ),
    ] = None
    run: Annotated[
        RunStatus | None, Doc("describes the current run. It is absent during the first run.", Change.BY_HUB)
    ] = None
    retry: Annotated[
        meta.Count | None,
        Doc(
            "is the highest spec.retry that the hub has observed. A failed training cannot be retried if "
            "this field is absent.",
            Change.BY_HUB,
        ),
    ] = None
    summary: Annotated[
        TrainingSummary | None, Doc("contains the values of kubectl's columns.", Change.BY_HUB)
    ] = None

    @property
    def current_round(self) -> int:
        """The current or last round; 0 before the first."""
        return self.round.current if self.round else 0

    def condition(self, type_: str) -> meta.Condition:
        """Return a condition. If the status lacks it, its type and all its texts are empty."""
        return next((entry for entry in self.conditions if entry.type == type_), _NO_CONDITION)


_NO_CONDITION = meta.Condition.model_validate({})


def read_status(stored: object) -> FederatedTrainingStatus:
    """Return a status of any release in today's format; see `StatusModel`. One that is no object is empty.

    A status that was read before is returned as it is.
    """
    try:
        status = FederatedTrainingStatus.model_validate(stored or {}, by_name=False)
    except ValidationError:
        return FederatedTrainingStatus()
    return _migrate(status)


def _migrate(status: FederatedTrainingStatus) -> FederatedTrainingStatus:
    if status.ending is None and status.phase in (TrainingPhase.COMPLETED, TrainingPhase.FAILED):
        last_message = status.condition(status.phase).message.partition("\n")[0]
        if last_message:
            status = status.model_copy(update={"ending": older_statuses.read_ending(last_message)})
    counters = status.round
    if counters is not None and counters.total and counters.total < counters.current:
        # An app with its own loop has run more rounds than its run config states.
        status = status.model_copy(update={"round": counters.model_copy(update={"total": None})})
    return status


class FederatedTraining(meta.Resource):
    """FederatedTraining trains one model on the edge clusters that have a dataset."""

    model_config = ConfigDict(title="FederatedTraining")
    CEL = (
        Rule(
            "!has(oldSelf.status) || !has(oldSelf.status.completedAt) || "
            "!has(self.spec.strategy) || !has(oldSelf.spec.strategy) || "
            "self.spec.strategy.rounds == oldSelf.spec.strategy.rounds",
            "a training that has ended takes no more rounds; create another FederatedTraining instead",
            ".spec.strategy.rounds",
        ),
        Rule(
            "!has(oldSelf.status) || !has(oldSelf.status.phase) || "
            "(oldSelf.status.phase in ['Pending', 'Waiting'] && !has(oldSelf.status.startedAt)) || "
            "self.spec.app == oldSelf.spec.app",
            _APP_REFUSED,
            ".spec.app",
        ),
    )
    CHANGEABLE_IF = _MAY_TRAIN_AGAIN
    CHANGEABLE_IN_WORDS = "the training has ended and retrainPolicy is OnChange"
    ADMISSION = (
        Rule(
            f"({_MAY_TRAIN_AGAIN}) || !has(self.spec.strategy) || !has(oldSelf.spec.strategy) || "
            "(has(self.spec.strategy.parameters) == has(oldSelf.spec.strategy.parameters) && "
            "(!has(self.spec.strategy.parameters) || "
            "self.spec.strategy.parameters == oldSelf.spec.strategy.parameters))",
            "parameters cannot change after creation; create another FederatedTraining instead",
            ".spec.strategy.parameters",
        ),
    )
    INFO = meta.ResourceInfo(
        kind="FederatedTraining",
        plural="federatedtrainings",
        short_names=("ft",),
        namespaced=True,
        columns=(
            meta.Column("Phase", ".status.phase"),
            meta.Column("Round", ".status.summary.round"),
            meta.Column("Clusters", ".status.summary.clusters"),
            meta.Column("Metric", ".status.summary.metric"),
            meta.Column("Reason", ".status.summary.reason"),
            meta.Column("Model", ".status.model.uri"),
            meta.Column("Dataset", ".spec.dataset", wide=True),
            meta.Column("SHA-256", ".status.model.sha256", wide=True),
            meta.Column("Age", ".metadata.creationTimestamp", type="date"),
        ),
        maximum_name_length=52,  # leaves room for the suffixes in the names of Jobs and their pods
    )

    kind: Literal["FederatedTraining"] = "FederatedTraining"
    spec: Annotated[FederatedTrainingSpec, Doc("is the desired state of the training.", Change.ANY_TIME)]
    status: Annotated[
        FederatedTrainingStatus | None,
        Doc("is the most recently observed state of the training.", Change.BY_HUB),
    ] = None
