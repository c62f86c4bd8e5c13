"""All phases, conditions, states and reasons in the statuses of resources.

Hub and edge use the same words, and docs/reference/reasons.md is generated from them. `doc` explains a word
and names the next step. The messages of a status are written where the decision is made.
"""

from __future__ import annotations

from federation.api.documented import Documented as Documented
from federation.api.statuses.cluster_reasons import ClusterReason as ClusterReason


class CommonCondition(Documented):
    """Conditions of every resource, beside its own. Flux, Argo CD and `helm --wait` read them."""

    READY = (
        "Ready",
        "The resource has the state that its spec describes. For a training: its model is stored. Absent if "
        "the training is suspended or stopped.",
    )
    RECONCILING = (
        "Reconciling",
        "Hanse is working toward this state, or is waiting and will continue automatically. Absent "
        "otherwise.",
    )
    STALLED = (
        "Stalled",
        "Hanse cannot continue until a user changes something; see the message. Absent otherwise.",
    )


class TrainingPhase(Documented):
    """`FederatedTraining.status.phase`: one word for people. Programs should read the conditions."""

    PENDING = "Pending", "The hub has not read the training yet, or has not accepted it."
    WAITING = (
        "Waiting",
        "The training cannot continue because too few clusters can participate, or because the Blocked "
        "condition has been true for 30 seconds. Once the cause is gone, it starts, or resumes in the same "
        "round.",
    )
    PREPARING = "Preparing", "Enough clusters have agreed, and the aggregator and clients are starting."
    RUNNING = "Running", "Rounds are in progress."
    SUSPENDED = (
        "Suspended",
        "spec.suspend is true. The aggregator and clients have stopped until it is unset.",
    )
    COMPLETED = "Completed", "All rounds are done and the model is stored."
    FAILED = "Failed", "The training ended before its last round. See the Failed condition."
    STOPPED = "Stopped", "The training ended because spec.stop is true. Its last model is kept."


class TrainingCondition(Documented):
    """Types of `FederatedTraining.status.conditions`."""

    ACCEPTED = "Accepted", "The spec is valid, the hub allows the server's image, and the app could be read."
    QUORUM_REACHED = (
        "QuorumReached",
        "Enough clusters are participating to meet spec.clusters.minimum and to finish the current round.",
    )
    RUNNING = "Running", "The aggregator is connected and rounds are in progress."
    BLOCKED = (
        "Blocked",
        "The training should be running but is not making progress. The reason is either a training reason "
        "or a cluster reason. Absent otherwise.",
    )
    EVALUATED = "Evaluated", "False if no cluster has answered the last evaluation. Absent otherwise."
    CONTRIBUTED = (
        "Contributed",
        "False if a cluster has replied but none of its updates has counted. Absent otherwise.",
    )
    CLIENT_WARNING = (
        "ClientWarning",
        "The resources, ranks or Flower of some clients are probably not as intended. Absent otherwise.",
    )
    RULE_WARNING = (
        "RuleWarning",
        "An owner's egress policy defeats something that the training asks for. Absent otherwise.",
    )
    SIZE_WARNING = (
        "SizeWarning",
        "The model or the journal may outgrow a limit, or is larger than necessary. Absent otherwise.",
    )
    COMPLETED = "Completed", "All rounds are done and the model is stored; final."
    FAILED = "Failed", "The training ended before its last round; final."
    SUSPENDED = "Suspended", "The training is suspended because spec.suspend is true."
    STOPPED = "Stopped", "The training ended because spec.stop is true; final."
    DIVERGED = (
        "Diverged",
        "Present only if, after a restart, the ServerApp behaved differently and continued from there, its "
        "journal was missing or outdated, or a client's state did not match. A growing loss is reported with "
        "the reason ModelDiverged instead.",
    )
    UP_TO_DATE = "UpToDate", "False if the aggregator runs an older version than the hub. Absent otherwise."
    MASKED = "Masked", "The hub learns only sums of updates. Absent without spec.privacy.secureAggregation."
    TRACKED = (
        "Tracked",
        "The finished rounds have been sent to the tracker in spec.tracking. Absent until Hanse has tried "
        "to send them.",
    )


class TrainingReason(Documented):
    """Reasons of a training's conditions."""

    # Accepted
    VALID = "Valid", "The spec and the app are valid."
    INVALID_SPEC = "InvalidSpec", "The spec is invalid. The message shows which rule it violates."
    APP_NOT_FOUND = (
        "AppNotFound",
        "The app's source does not exist or cannot be read. Check spec.app.source.",
    )
    APP_NOT_LOADABLE = (
        "AppNotLoadable",
        "The app's modules or attributes cannot be imported. Fix the app, or use an image that contains the "
        "missing package.",
    )
    DIGEST_MISMATCH = "DigestMismatch", "The app's SHA-256 does not match spec.app.digest."
    APP_CHANGED = (
        "AppChanged",
        "The source now contains a different app. The training continues with the app that it started with.",
    )
    STRATEGY_UNKNOWN = (
        "StrategyUnknown",
        "Neither Hanse nor Flower has a strategy with the name spec.strategy.name.",
    )
    STRATEGY_PARAMETERS_INVALID = (
        "StrategyParametersInvalid",
        "The strategy does not accept one of spec.strategy.parameters.",
    )
    SERVER_APP_MISSING = (
        "ServerAppMissing",
        "The app has no ServerApp, and the spec does not specify a strategy.",
    )
    IMAGE_NOT_ALLOWED = (
        "ImageNotAllowed",
        "The hub administrator does not allow spec.server.image for aggregators. Ask them to allow it, or "
        "omit the field.",
    )
    FIRST_MODEL_MISSING = (
        "FirstModelMissing",
        "The training that spec.model.from refers to does not exist, or has no model yet.",
    )
    # QuorumReached
    ENOUGH_CLUSTERS = "EnoughClusters", "At least spec.clusters.minimum clusters are participating."
    WAITING_FOR_CLUSTERS = (
        "WaitingForClusters",
        "Too few clusters are available because some have not responded yet or are waiting. Lower "
        "spec.clusters.minimum to start without them.",
    )
    NO_SUCH_DATASET = (
        "NoSuchDataset",
        "No cluster offers the dataset. Compare spec.dataset with `hanse clusters list`.",
    )
    NO_CLUSTER_SELECTED = (
        "NoClusterSelected",
        "No cluster has joined, or none matches spec.clusters.selector. `hanse clusters list` shows them.",
    )
    QUORUM_NOT_REACHED = "QuorumNotReached", "Fewer clusters can participate than the training requires."
    QUORUM_LOST = (
        "QuorumLost",
        "Too many clusters have dropped out. See their messages in status.clusters.",
    )
    REPLY_STOPPED = (
        "ReplyStopped",
        "The gate of an edge stopped a reply that the round needs. The message gives the limit, or the "
        "command with which that edge's owner sees the cause.",
    )
    # Running
    STARTING = "Starting", "The aggregator or the first clients are starting."
    WAITING_FOR_QUOTA = (
        "WaitingForQuota",
        "Kueue has not yet admitted the aggregator or the required clients, or has preempted them. The "
        "training continues automatically. If two trainings each hold quota that the other needs, suspend "
        "one.",
    )
    NO_CONFIDENTIAL_NODE = (
        "NoConfidentialNode",
        "spec.confidential requires a node with AMD SEV-SNP and its RuntimeClass, but no such node accepts "
        "the pod.",
    )
    STOPPING = "Stopping", "spec.stop is true, so the aggregator is storing its model before it exits."
    APP_WAITS_FOR_CLUSTERS = (
        "AppWaitsForClusters",
        "The app is waiting for more clusters than are connected. Lower the strategy's min_available_nodes "
        "(2 by default), or connect more clusters.",
    )
    ROUND_IN_PROGRESS = "RoundInProgress", "A round is in progress."
    IMPORTED = "Imported", "The hub was imported, and its coordinator has not looked at the training yet."
    RESUMING = "Resuming", "The aggregator has restarted and is reading its journal."
    AGGREGATOR_LOST = "AggregatorLost", "The aggregator has exited or disconnected, and is being restarted."
    NOT_STARTED = "NotStarted", "The training has not started; see Accepted and QuorumReached."
    # Completed, Failed
    ROUNDS_REMAINING = "RoundsRemaining", "Some rounds are not done yet."
    ALL_ROUNDS_DONE = "AllRoundsDone", "The last round is done and the model is stored."
    NO_MORE_GAIN = (
        "NoMoreGain",
        "Early stopping: none of the last spec.model.stopAfterRoundsWithoutGain rounds was better than the "
        "best one. The model is stored.",
    )
    ENDED_EARLY = "EndedEarly", "The training ended before its last round."
    NOT_FAILED = "NotFailed", "The training has not failed."
    SERVER_APP_FAILED = (
        "ServerAppFailed",
        "The ServerApp raised an exception. The message contains the end of the traceback, or the app's own "
        "reason.",
    )
    NO_CLUSTER_ASKED = "NoClusterAsked", "The ServerApp returned without sending a message. Fix the app."
    NO_EXAMPLES = "NoExamples", "All replies had 0 examples, so no round changed the model. Check the data."
    SERVER_APP_EXITED = "ServerAppExited", "The ServerApp's process exited without a result."
    CLIENT_APP_FAILED = (
        "ClientAppFailed",
        "The ClientApp raised exceptions on so many clusters that too few were left.",
    )
    DEADLINE_EXCEEDED = (
        "DeadlineExceeded",
        "A round did not get enough replies before its deadline. Raise spec.round.deadlineSeconds if the "
        "clusters were slow.",
    )
    APP_TIMEOUT_EXCEEDED = (
        "AppTimeoutExceeded",
        "A round did not get enough replies within the timeout that the ServerApp passes to Flower, which is "
        "3600 s by default. Raise that timeout, because spec.round.deadlineSeconds cannot extend it.",
    )
    ACTIVE_DEADLINE_EXCEEDED = (
        "ActiveDeadlineExceeded",
        "The training took longer than spec.activeDeadlineSeconds. If it was running, its model is stored.",
    )
    PRE_RUNNING_DEADLINE_EXCEEDED = (
        "PreRunningDeadlineExceeded",
        "The first round did not begin within spec.preRunningDeadlineSeconds. The message says what the "
        "training waited for.",
    )
    UPDATES_REFUSED = (
        "UpdatesRefused",
        "An update failed a check, and updateChecks.onViolation is FailTraining.",
    )
    MODEL_TOO_LARGE = (
        "ModelTooLarge",
        "The round was not sent because the model exceeds a limit. The message shows the required value.",
    )
    SINGLE_UPDATES_NEEDED = (
        "SingleUpdatesNeeded",
        "The ServerApp needs individual updates, but secure aggregation provides only their average or sum. "
        "Use FedAvg or a related strategy.",
    )
    TOO_FEW_MEMBERS = (
        "TooFewMembers",
        "Too few gates participated in a round to unmask its sum, or to meet an owner's knownMembers.",
    )
    AGGREGATE_NOT_FINITE = (
        "AggregateNotFinite",
        "The aggregated model contains NaN or infinity, although no update did. Lower the learning rate, or "
        "set spec.updateChecks.maximumNorm.",
    )
    CLIENT_STATE_LOST = (
        "ClientStateLost",
        "A client has lost state on which the model may depend. To accept that, set spec.client.onStateLoss "
        "to Continue, and retry the training.",
    )
    MODEL_DIVERGED = (
        "ModelDiverged",
        "Every loss has grown without bounds, so the stored model is unusable. Lower the learning rate, or "
        "set spec.model.keep to store the best round.",
    )
    FILES_NOT_STORED = (
        "FilesNotStored",
        "The model is stored without some of the files that the ServerApp wrote. Those above the limit are "
        "kept next to it in surplus-files.zip. Have the ServerApp delete the files that you do not need.",
    )
    FIRST_MODEL_UNUSABLE = (
        "FirstModelUnusable",
        "The model that spec.model.from refers to cannot be read, or does not fit the app.",
    )
    METRIC_UNKNOWN = (
        "MetricUnknown",
        "The evaluation does not report the metric in spec.model.keep. The message lists the available "
        "metrics.",
    )
    RESUME_DIVERGED = (
        "ResumeDiverged",
        "The ServerApp behaved differently after a restart, and the message shows the first call that "
        "differs. If the app reads the clock or an unseeded generator, make that repeatable (but never seed "
        "privacy noise), or set spec.server.onDivergence to RestartRound.",
    )
    JOURNAL_DAMAGED = (
        "JournalDamaged",
        "The journal is damaged, so the training is waiting for it to be restored. Alternatively, re-create "
        "the training, with spec.model.from if you have a model.",
    )
    JOURNAL_GONE = (
        "JournalGone",
        "A retry or a restored hub has found no journal to resume from, and has trained nothing. Create "
        "another training, with spec.model.from if you have a model.",
    )
    ROUNDS_NOT_STORED = (
        "RoundsNotStored",
        "The spec has changed, but the next run would delete the only copy of the failed run's rounds. Undo "
        "the change and retry the training, or delete the training to discard them.",
    )
    OLDER_AGGREGATOR = (
        "OlderAggregator",
        "The aggregator was started before an upgrade, or from an older spec.server.image. Suspend and "
        "resume the training to replace it. The hub refuses one that is more than one minor version older.",
    )
    JOURNAL_OF_ANOTHER_APP = (
        "JournalOfAnotherApp",
        "The journal belongs to a different app from the one that the aggregator was given, so the training "
        "is waiting for the original app.",
    )
    FETCHING_PACKAGES = (
        "FetchingPackages",
        "The hub is fetching the app's wheels from a package index that its administrator has configured.",
    )
    UNPACKING_PACKAGES = "UnpackingPackages", "The hub is unpacking the app's packages for the aggregator."
    PACKAGES_MISSING = (
        "PackagesMissing",
        "The training is waiting because the hub is missing a wheel or file from the app's lock file. Run "
        "`hanse apply`.",
    )
    STORAGE_FULL = (
        "StorageFull",
        "The training is waiting because the disk for its journal or model is full. Enlarge the PVC, or "
        "delete old models.",
    )
    STORAGE_UNAVAILABLE = (
        "StorageUnavailable",
        "The model store or the journal's disk cannot be used; see the message. Before the first round, "
        "this fails the training. Afterwards, the training waits.",
    )
    INTERNAL_ERROR = (
        "InternalError",
        "Hanse itself failed. The message says which log to attach to a bug report.",
    )
    CANCELLED = "Cancelled", "The training was stopped or deleted."
    # Evaluated
    EVALUATION_FAILED = "EvaluationFailed", "Each reply to the last evaluation was an error, or missing."
    # Contributed
    NO_UPDATE_COUNTED = (
        "NoUpdateCounted",
        "Every update from a cluster was refused or was an error. See its entry in status.clusters.",
    )
    # RuleWarning
    LIMITED_BY_RULE = (
        "LimitedByRule",
        "The edge participates, but its egress policy conflicts with a field of the training. Change that "
        "field, or ask the edge's owner to change the rule.",
    )
    # ClientWarning
    RANKS_KEPT = (
        "RanksKept",
        "Labels or overrides have changed, and a client with state keeps its ranks. Undo the change, or "
        "start another training.",
    )
    OVERRIDE_UNUSED = (
        "OverrideUnused",
        "An entry in spec.client.overrides applies to no cluster. Check its selector and its position in "
        "the list.",
    )
    MORE_RANKS_THAN_GPUS = "MoreRanksThanGpus", "A client has more ranks than GPUs. Make the numbers equal."
    FLOWER_TOO_OLD = (
        "FlowerTooOld",
        "The Flower at some edges is older than the app requires. The message lists them, and the next step.",
    )
    # SizeWarning
    LIMIT_TOO_LOW = "LimitTooLow", "A limit is probably too low. Raise it to the value in the message."
    JOURNAL_GROWS = (
        "JournalGrows",
        "The journal cannot be compacted. The message says why, and in which round its volume will be full.",
    )
    MODEL_WIDENED = "ModelWidened", "The model has become float64. Convert it back in the strategy."
    # Suspended
    SUSPEND_REQUESTED = "SuspendRequested", "spec.suspend is true."
    NOT_SUSPENDED = "NotSuspended", "spec.suspend is false."
    # Stopped
    STOP_REQUESTED = "StopRequested", "spec.stop is true."
    NOT_STOPPED = "NotStopped", "spec.stop is false, or the training had ended before."
    # Masked
    NORMS_NOT_CHECKED = "NormsNotChecked", "The hub cannot check the norms or values of masked updates."
    # Tracked
    LOGGED = "Logged", "The tracker has all rounds of the training, and its model."
    LOGGING = "Logging", "The tracker has the finished rounds. The others follow, at most once a minute."
    TRACKER_UNREACHABLE = (
        "TrackerUnreachable",
        "The tracker is not responding. The training is not affected, and Hanse keeps retrying.",
    )
    TRACKER_REFUSED = "TrackerRefused", "The tracker rejects the data. The message says what to change."


class TrainingEvent(Documented):
    """Reasons of Events about a training's clusters and runs. Those of its phase are a condition's."""

    CLUSTER_TAKES_PART = "ClusterTakesPart", "A cluster joined a running training."
    CLUSTER_WAITS = "ClusterWaits", "A cluster is unavailable now, but may participate later."
    CLUSTER_REFUSED = "ClusterRefused", "The edge's policy does not allow the training."
    CLUSTER_FAILED = "ClusterFailed", "The client could not start, or exited too many times."
    CLUSTER_LOST = "ClusterLost", "A participating cluster has disconnected."
    CLUSTER_BACK = "ClusterBack", "A cluster that was lost, refused or failed is participating again."
    CLUSTER_LEFT = "ClusterLeft", "The cluster left the federation or was expelled."
    FAILED_RUN_DELETED = (
        "FailedRunDeleted",
        "With retrainPolicy OnChange, an edit has deleted a failed run's journal.",
    )


class ClusterState(Documented):
    """`FederatedTraining.status.clusters[].state`: the state of one cluster in this training."""

    EXCLUDED = "Excluded", "The hub did not select it; see the reason."
    SELECTED = "Selected", "The hub selected it; the edge has not answered yet."
    WAITING = (
        "Waiting",
        "The edge cannot run the client now, but may later. The reason shows what it is waiting for.",
    )
    PREPARING = "Preparing", "The edge allows the training; the client is starting."
    READY = "Ready", "The client is connected and has nothing to do."
    TRAINING = "Training", "The client is working on a message of the current round."
    REPORTED = "Reported", "Its reply to the current message has arrived and counts."
    REFUSED = "Refused", "The edge's policy does not allow the training. The message identifies the rule."
    FAILED = (
        "Failed",
        "The client could not start, exited too many times, or sent no usable reply.",
    )
    LOST = (
        "Lost",
        "The connection was lost, or the client has exited and is restarting. The reason says which.",
    )
    LEFT = "Left", "The cluster left the federation or was expelled. It participates again if it rejoins."
    COMPLETED = "Completed", "The cluster participated until the training ended."


ABSENT: frozenset[str] = frozenset({ClusterState.LOST, ClusterState.LEFT, ClusterState.FAILED})
"""The states of a member from which no reply is expected now."""

CLIENT_IDLING: frozenset[str] = frozenset(
    {ClusterReason.CLIENT_IDLE, ClusterReason.CLIENT_WAKING, ClusterReason.CLIENT_KEPT_RUNNING}
)
"""What spec.client.stopAfterIdleSeconds does to a client that participates."""

CLIENT_HELD: frozenset[str] = frozenset(
    {
        ClusterReason.WAITING_FOR_QUOTA,
        ClusterReason.UNSCHEDULABLE,
        ClusterReason.IMAGE_NOT_PULLED,
        ClusterReason.VOLUME_NOT_MOUNTED,
        ClusterReason.NOT_ADMITTED,
        ClusterReason.CONTAINER_NOT_CREATED,
        ClusterReason.NETWORK_NOT_READY,
        ClusterReason.AGGREGATOR_NOT_ATTESTED,
    }
)
"""Why a started client does not run yet. The edge has allowed it, and it starts when its cluster
admits it.
"""


class UpdateViolation(Documented):
    """Which check an update failed; named in the message of `UpdateRefused`."""

    SHAPE_MISMATCH = "ShapeMismatch", "An array's shape differs from the shape that was sent."
    DTYPE_MISMATCH = "DtypeMismatch", "An array has an element type that cannot replace the one sent."
    MISSING_ARRAY = "MissingArray", "An array that was sent is not in the reply."
    UNEXPECTED_ARRAY = "UnexpectedArray", "The reply has an array that was not sent."
    NOT_FINITE = "NotFinite", "An array contains NaN or infinity."
    TOO_LARGE = "TooLarge", "The reply has more bytes than updateChecks.maximumUpdateBytes."
    EXAMPLE_COUNT_INVALID = (
        "ExampleCountInvalid",
        "The number of examples is above maximumExamples, below 0, or 0 in an update.",
    )
    NORM_EXCEEDED = "NormExceeded", "The update's L2 norm is above updateChecks.maximumNorm."
    INCONSISTENT = (
        "Inconsistent",
        "The names of the reply's records or metrics differ from those in most other replies.",
    )
    UNREADABLE = (
        "Unreadable",
        "The reply's bytes are not an array of the declared type. To allow opaque bytes, set "
        "updateChecks.structure to Any.",
    )


class ModelServiceReason(Documented):
    """Reasons of a ModelService's conditions."""

    SERVING = "Serving", "The pods are serving the model that the spec asks for."
    KEPT_OLDER_VERSION = (
        "KeptOlderVersion",
        "The pods are serving an earlier model, because the newest one has not passed spec.rollout.",
    )
    IMPORTED = "Imported", "The hub was imported, and its coordinator has not looked at the service yet."
    NO_TRAINING = "NoTraining", "The training that spec.model refers to does not exist yet."
    WAITING_FOR_MODEL = "WaitingForModel", "The training has not completed and has no model yet."
    READING_VERSION = (
        "ReadingVersion",
        "The hub is reading a version's app and run config from the model store.",
    )
    ACCEPTED_VERSION_MISSING = (
        "AcceptedVersionMissing",
        "The service was re-created, and the version that it had accepted cannot be read from the store.",
    )
    TRAINING_FAILED = "TrainingFailed", "The training ended without a model."
    ROLLING_OUT = (
        "RollingOut",
        "Pods with a new model or new settings are starting, while the old pods keep serving.",
    )
    STARTING = "Starting", "The first pods are starting."
    REPAIRING = "Repairing", "One of the service's objects was deleted, and the hub is re-creating it."
    PODS_FAIL = "PodsFail", "Pods cannot start; see the message. Older pods keep serving."
    IMAGE_NOT_ALLOWED = "ImageNotAllowed", "The hub administrator does not allow the image."
    STORE_UNUSABLE = "StoreUnusable", "Pods cannot read the store of the model."
    NAME_TAKEN = "NameTaken", "An object with the service's name exists and does not belong to Hanse."
    NOT_ADMITTED = "NotAdmitted", "The API server rejects an object of the service; see the message."
    WAITING_FOR_CLUSTERS = (
        "WaitingForClusters",
        "An edge is fetching the model or starting its pods; see status.clusters.",
    )
    NO_CLUSTER_SERVES = "NoClusterServes", "No selected edge can serve the model; see status.clusters."


class ServingState(Documented):
    """`ModelService.status.clusters[].state`: what an edge answers with."""

    SERVING = "Serving", "The edge is serving the desired model."
    KEPT_OLDER_VERSION = (
        "KeptOlderVersion",
        "The edge is serving an earlier model, because the desired one has not passed the comparison there.",
    )
    STARTING = (
        "Starting",
        "The edge's pods are starting. Pods with an earlier model keep serving in the meantime.",
    )
    WAITING_FOR_MODEL = "WaitingForModel", "Its client has not evaluated and stored the model yet."
    REFUSED = "Refused", "The owner's policy does not allow it, or the dataset is missing or private."
    FAILED = "Failed", "Its pods cannot start; see the message."
    NOT_CONNECTED = "NotConnected", "The edge's agent is not connected. The entry shows its last report."
    NOT_SUPPORTED = "NotSupported", "The edge's agent cannot serve models."


class Verdict(Documented):
    """`ModelService.status.clusters[].verdicts`: how a version compares with an edge's baseline."""

    PENDING = "Pending", "The edge has not finished the comparison yet."
    PASSED = "Passed", "The version passes spec.rollout on the edge's data."
    REJECTED = "Rejected", "The version is worse on the edge's data than spec.rollout allows."
    ABSTAINED = (
        "Abstained",
        "The edge cannot compare the version, for example because its owner does not allow the app or the "
        "comparison would spend a privacy budget. It does not count in the vote.",
    )


class Abstention(Documented):
    """`ModelService.status.clusters[].abstention`: why a ballot does not wait for an edge's vote."""

    REFUSED = (
        "Refused",
        "The owner's policy does not allow the version, or the dataset is private or missing; see the edge's "
        "message.",
    )
    CANNOT_COMPARE = (
        "CannotCompare",
        "The edge's baseline gives no value for the metric, or the version is a trial and the owner does not "
        "allow its app or the dataset is private.",
    )
    OLDER_AGENT = "OlderAgent", "Only in stored ballots: the agent was too old to compare a trial."
    NOT_SUPPORTED = "NotSupported", "The edge's agent cannot serve models."
    OFFLINE = "Offline", "The edge has been disconnected for ten minutes. It votes when it returns."
    OVERDUE = (
        "Overdue",
        "The edge has made no progress for an hour, in this ballot or an earlier one; see its message. It is "
        "awaited again once it votes or takes another version.",
    )


class EdgeClusterCondition(Documented):
    """Types of `EdgeCluster.status.conditions`."""

    JOINED = "Joined", "The cluster has joined and has a certificate."
    CONNECTED = "Connected", "Its agent is connected to the hub."
    CERTIFICATE_VALID = "CertificateValid", "Its certificate has neither expired nor been revoked."


class EdgeClusterReason(Documented):
    """Reasons of an EdgeCluster's conditions."""

    ENROLLED = "Enrolled", "The cluster joined with a token."
    AWAITING_ACCEPTANCE = "AwaitingAcceptance", "spec.acceptance is Pending."
    NOT_JOINED = "NotJoined", "The resource was created before the cluster joined."
    SESSION_OPEN = "SessionOpen", "The agent sends heartbeats."
    SESSION_CLOSED = "SessionClosed", "The agent closed its session, or the connection broke."
    HEARTBEAT_MISSED = "HeartbeatMissed", "The session is open, but heartbeats have stopped."
    AGENT_EVICTED = "AgentEvicted", "The agent's pod was evicted, as in a drain, and has not restarted."
    AGENT_TOO_OLD = (
        "AgentTooOld",
        "The hub refuses the agent, which is more than one minor version older. Ask its owner to upgrade it.",
    )
    DUPLICATE_AGENT = "DuplicateAgent", "A second agent has the cluster's certificate; the hub refuses it."
    ISSUED = "Issued", "The certificate is valid."
    EXPIRED = "Expired", "The certificate has expired. The cluster gets a new one when its agent reconnects."
    CA_REPLACED = (
        "CaReplaced",
        "The hub has replaced its CA, and the owner has to confirm the new one.",
    )
    EXPELLED = "Expelled", "spec.acceptance is Expelled; the certificate is revoked."
    LEFT = "Left", "The edge's owner ran `hanse leave`."


class EdgeDatasetCondition(Documented):
    """Types of `EdgeDataset.status.conditions`."""

    AVAILABLE = "Available", "The volume exists and can be mounted read-only."
    IN_USE = "InUse", "A client is reading the dataset."
    CONNECTED = "Connected", "The agent is connected to the hub, so that trainings can use the dataset."
    OVERLAPPING = "Overlapping", "The dataset shares files with another one. Absent otherwise."


class EdgeDatasetReason(Documented):
    """Reasons of an EdgeDataset's conditions."""

    VOLUME_FOUND = "VolumeFound", "The volume exists."
    VOLUME_NOT_FOUND = "VolumeNotFound", "The volume, its directory or its Secret does not exist."
    VOLUME_NOT_LOOKED_AT = (
        "VolumeNotLookedAt",
        "The agent cannot check a volume of this kind; the first client will show whether it exists.",
    )
    VOLUME_NOT_SUPPORTED = "VolumeNotSupported", "Clients of this edge cannot use a volume of this kind."
    FETCHING = "Fetching", "The objects are being copied from their bucket, or will be soon. Clients wait."
    FETCH_FAILED = (
        "FetchFailed",
        "The objects cannot be copied from their bucket. The message suggests a fix, and Hanse keeps "
        "retrying.",
    )
    INVALID_SPEC = "InvalidSpec", "The agent cannot read the spec, so it does not offer the dataset."
    NAME_TAKEN = "NameTaken", "An older EdgeDataset of this cluster has the same spec.name."
    FILES_SHARED = (
        "FilesShared",
        "Apps on one dataset can read files of another. Give each its own folder, unless you intend this.",
    )
    PRIVATE_FILES_SHARED = (
        "PrivateFilesShared",
        "Apps on another dataset can read files of a private one, which bypasses its protection. Give each "
        "its own folder, unless you intend this.",
    )
    TRAINING_RUNS = "TrainingRuns", "The client of at least one training has mounted it."
    NO_TRAINING = "NoTraining", "No training uses it now."
    SESSION_OPEN = "SessionOpen", "The agent is connected to the hub."
    NO_SESSION = "NoSession", "The agent is not connected to the hub; see the message."
    AGENT_LEFT = "AgentLeft", "The edge has left the federation, so no agent updates this status."


class EdgePolicyCondition(Documented):
    """Types of `EdgePolicy.status.conditions`."""

    ENFORCED = "Enforced", "The agent has read the policy and enforces it."


class EdgePolicyReason(Documented):
    """Reasons of an EdgePolicy's conditions."""

    VALID = "Valid", "Every rule can be enforced."
    QUEUE_IGNORED = (
        "QueueIgnored",
        "A rule specifies a queue, but Kueue is not installed, so its clients do not wait for quota. "
        "Everything else is enforced. Install Kueue, or remove the queue.",
    )
    INVALID_RULE = (
        "InvalidRule",
        "The policy allows nothing because one of its rules cannot be read or enforced. The message "
        "identifies the rule.",
    )
    AGENT_LEFT = "AgentLeft", "The edge has left the federation, so no agent enforces it."


VOCABULARY: tuple[type[Documented], ...] = (
    CommonCondition,
    TrainingPhase,
    TrainingCondition,
    TrainingReason,
    TrainingEvent,
    ClusterState,
    ClusterReason,
    UpdateViolation,
    ModelServiceReason,
    ServingState,
    Verdict,
    Abstention,
    EdgeClusterCondition,
    EdgeClusterReason,
    EdgeDatasetCondition,
    EdgeDatasetReason,
    EdgePolicyCondition,
    EdgePolicyReason,
)
