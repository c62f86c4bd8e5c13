"""The reasons for which a cluster waits or takes no part. The gate needs no other word of `reasons`."""

from federation.api.documented import Documented


class ClusterReason(Documented):
    """`FederatedTraining.status.clusters[].reason`: why the cluster has this state."""

    # decided by the hub
    NOT_SELECTED = "NotSelected", "The cluster's labels do not match spec.clusters.selector."
    DATASET_NOT_OFFERED = "DatasetNotOffered", "The cluster does not offer the dataset."
    NOT_ACCEPTED = "NotAccepted", "The hub administrator has not approved the cluster yet."
    CA_REPLACED = "CaReplaced", "The hub has replaced its CA, and the owner has to confirm the new one."
    NOT_CONNECTED = (
        "NotConnected",
        "The cluster's agent is not connected to the hub. Its owner can find the cause with `kubectl -n "
        "hanse logs deployment/hanse-agent`.",
    )
    AGENT_TOO_OLD = (
        "AgentTooOld",
        "The hub refuses the cluster's agent, which is more than one minor version older. Ask its owner to "
        "upgrade it.",
    )
    NOT_A_MEMBER = "NotAMember", "The cluster joined after the members for secure aggregation had been fixed."
    ABOVE_MAXIMUM = "AboveMaximum", "The training already has spec.clusters.maximum clusters."
    TOO_MANY_TRAININGS = (
        "TooManyTrainings",
        "The training is in the cluster's queue, because of the cluster's spec.maximumTrainings or "
        "spec.maximumWaitingPerTeam, or until its aggregator can work. The message says what it is waiting "
        "for.",
    )
    EXPELLED = "Expelled", "The hub administrator expelled it."
    CLUSTER_LEFT = "ClusterLeft", "Its owner ran `hanse leave`."
    # decided by the edge
    NO_POLICY = (
        "NoPolicy",
        "The edge has no EdgePolicy, so nothing may run there. Ask the data owner.",
    )
    POLICY_DENIED = (
        "PolicyDenied",
        "No rule allows the training, or a rule denies it. Ask the data owner.",
    )
    HALTED = (
        "Halted",
        "The owner has halted everything at the edge. The training waits until they lift the halt.",
    )
    OUTSIDE_SCHEDULE = "OutsideSchedule", "The rule that allows the training does not allow it at this time."
    APPROVAL_NEEDED = "ApprovalNeeded", "The rule requires the owner's approval, which has not been given."
    RELEASE_TOO_NARROW = (
        "ReleaseTooNarrow",
        "The owner's egress policy lets less leave than spec.statement needs. The edge waits until the owner "
        "has changed the fields in the message.",
    )
    STATEMENT_NEEDED = (
        "StatementNeeded",
        "The owner's rule takes its limits from an approved spec.statement, and the training has none for "
        "its app. Run `hanse handout` again.",
    )
    IMAGE_NOT_ALLOWED = "ImageNotAllowed", "The rule does not allow the client's image."
    APP_NOT_ALLOWED = "AppNotAllowed", "The rule does not allow the app's digest or signature."
    STRATEGY_NOT_ALLOWED = "StrategyNotAllowed", "The rule does not allow the training's strategy."
    PRIVACY_INSUFFICIENT = "PrivacyInsufficient", "The training promises less privacy than the rule requires."
    PRIVACY_BUDGET_EXCEEDED = "PrivacyBudgetExceeded", "The training would exceed the dataset's budget."
    PRIVACY_BUDGET_LOST = "PrivacyBudgetLost", "The edge cannot tell what the dataset has spent."
    LIMIT_EXCEEDED = "LimitExceeded", "The training asks for more than the rule's limits."
    TOO_FEW_EXAMPLES = "TooFewExamples", "The dataset has fewer examples than the rule requires."
    DIGEST_MISMATCH = (
        "DigestMismatch",
        "The app that the edge received differs from the one that the hub announced.",
    )
    DATASET_UNAVAILABLE = (
        "DatasetUnavailable",
        "The dataset's volume is not ready, or cannot be mounted or read.",
    )
    # the state of the client
    APP_NOT_LOADABLE = (
        "AppNotLoadable",
        "The ClientApp cannot be imported at the edge. Fix the app, or use an image that contains the "
        "missing package.",
    )
    CLIENT_APP_FAILED = (
        "ClientAppFailed",
        "The ClientApp raised an exception. The message contains the end of the traceback.",
    )
    CLIENT_EXITED = "ClientExited", "The client's process exited unexpectedly."
    CLIENT_START_FAILED = "ClientStartFailed", "The client's process or Job could not be created."
    WAITING_FOR_QUOTA = (
        "WaitingForQuota",
        "The edge's Kueue has not admitted the client yet, or has preempted it. That counts as no restart. "
        "A round that needs the client waits beyond its deadline. The edge's owner sets queue and priority.",
    )
    UNSCHEDULABLE = (
        "Unschedulable",
        "No node at the edge has enough capacity for the client or meets its requirements. Lower "
        "spec.client.resources.requests, or ask the edge's owner for more capacity.",
    )
    IMAGE_NOT_PULLED = "ImageNotPulled", "The edge cannot pull the client's image."
    VOLUME_NOT_MOUNTED = "VolumeNotMounted", "A volume that the client needs cannot be mounted."
    NOT_ADMITTED = "NotAdmitted", "The edge's Kubernetes API server rejects the client's pod."
    CONTAINER_NOT_CREATED = "ContainerNotCreated", "The edge's node cannot create the client's container."
    AGGREGATOR_NOT_ATTESTED = (
        "AggregatorNotAttested",
        "The edge's gate is sending nothing because the aggregator has not provided the attestation that "
        "the owner requires.",
    )
    NETWORK_NOT_READY = (
        "NetworkNotReady",
        "The client's pod has no network yet, or the hub's name cannot be resolved at the edge.",
    )
    AGGREGATOR_UNREACHABLE = (
        "AggregatorUnreachable",
        "The edge's gate keeps failing to connect. The message shows the last error and its likely cause.",
    )
    CLIENT_IDLE = (
        "ClientIdle",
        "The edge has stopped its idle client, and starts it again for the next message.",
    )
    CLIENT_WAKING = (
        "ClientWaking",
        "A message has arrived for a stopped client, which is starting or waiting for its GPU. The round's "
        "deadline is extended meanwhile.",
    )
    CLIENT_KEPT_RUNNING = (
        "ClientKeptRunning",
        "The edge does not stop its idle client, or not yet, although the training allows that. The message "
        "says why.",
    )
    OUT_OF_MEMORY = (
        "OutOfMemory",
        "The client exceeded its memory limit and was killed. Raise spec.client.resources.limits.memory.",
    )
    GPU_NOT_USABLE = (
        "GpuNotUsable",
        "The client was granted a GPU but cannot use it. The message says whether the cause is the edge's "
        "driver or the app's torch.",
    )
    EVICTED = (
        "Evicted",
        "The edge's node evicted the client: it wrote too much, the node ran out of memory or disk, or a "
        "drain or an autoscaler asked for it.",
    )
    PREEMPTED = "Preempted", "A pod of higher priority took the client's place on its node."
    REMOVED = "Removed", "The client's Job or pod was deleted at the edge."
    NODE_LOST = "NodeLost", "The client's node is not responding or no longer exists."
    NETWORK_NOT_RESTRICTED = (
        "NetworkNotRestricted",
        "The client could reach an address that must be blocked, so it did not open the data. The edge "
        "needs a network plugin that enforces NetworkPolicies.",
    )
    PACKAGES_NOT_ALLOWED = (
        "PackagesNotAllowed",
        "The owner's rule does not allow a package that the app brings, or its size. Ask the owner.",
    )
    FETCHING_PACKAGES = "FetchingPackages", "The edge is fetching and unpacking the app's packages and files."
    APP_TOO_LARGE = (
        "AppTooLarge",
        "The app is too large for the edge's Kubernetes API server; install it in an image.",
    )
    CREDENTIALS_REFUSED = "CredentialsRefused", "The hub did not issue or accept the client's certificate."
    LINK_LOST = "LinkLost", "The connection was interrupted, and the edge reconnects automatically."
    AGENT_EVICTED = "AgentEvicted", "The pod with the edge's agent and gate was evicted, as in a drain."
    GATE_VOLUME_MISSING = (
        "GateVolumeMissing",
        "The edge has no volume for its audit log. The training waits until the owner has provided one.",
    )
    STORAGE_FULL = "StorageFull", "The edge has no space for the app, its state or the messages."
    STATE_LOST = (
        "StateLost",
        "The app's saved state is damaged or could not be saved. With spec.client.onStateLoss set to "
        "Continue, the client discards it.",
    )
    # the state of its replies
    DEADLINE_EXCEEDED = "DeadlineExceeded", "Its reply did not arrive before the round's deadline."
    ENOUGH_REPORTED = "EnoughReported", "The round had enough replies and no longer waits for this one."
    UPDATE_REFUSED = (
        "UpdateRefused",
        "The cluster's update failed a check, and the message shows the array and the violation. If the app "
        "returns different arrays from those that it receives, set spec.updateChecks.structure to Any.",
    )
    REPLY_STOPPED = (
        "ReplyStopped",
        "The edge's gate stopped the reply. If the message does not mention a limit, ask the owner, who "
        "sees the cause with `hanse logs`.",
    )
    METRIC_MISSING = (
        "MetricMissing",
        "The cluster's reply counts, but is missing a metric that other clusters report. That metric is "
        "averaged over the others.",
    )
    TRAINING_ENDED = "TrainingEnded", "The training has ended; the cluster had no problem."


CLIENT_EXITS: frozenset[str] = frozenset(
    {
        ClusterReason.OUT_OF_MEMORY,
        ClusterReason.CLIENT_EXITED,
        ClusterReason.EVICTED,
        ClusterReason.PREEMPTED,
        ClusterReason.NODE_LOST,
        ClusterReason.REMOVED,
    }
)
"""Why a client has ended unexpectedly. Its edge reports the reason until the next client has connected."""

UNUSABLE_REPLIES: frozenset[str] = frozenset(
    {ClusterReason.CLIENT_APP_FAILED, ClusterReason.REPLY_STOPPED, ClusterReason.UPDATE_REFUSED}
)
"""Why a reply that has arrived does not count."""

FAILED_REPLIES: frozenset[str] = UNUSABLE_REPLIES | {ClusterReason.DEADLINE_EXCEEDED}
"""Why a round has no reply of a cluster that it asked. These reasons can end a training."""

WAITS_FOR_AN_EDIT: frozenset[str] = frozenset(
    {ClusterReason.RELEASE_TOO_NARROW, ClusterReason.STATEMENT_NEEDED}
)
"""Neither time nor an approval ends these waits."""
