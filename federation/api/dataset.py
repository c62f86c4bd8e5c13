"""EdgeDataset: a named dataset of an edge, how a client reads it, and what the hub may know about it."""

from __future__ import annotations

import json
import re
from typing import Annotated, Literal

from pydantic import AfterValidator, Field

from federation.api import meta
from federation.api.meta import ApiModel, Change, Doc
from federation.api.owner_rules import dataset_privacy

MOUNT_PATH_TEXT = "$(MOUNT_PATH)"  # in strings of nodeConfig; the edge replaces it by the mount path

S3_URL_PATTERN = r"^s3://[A-Za-z0-9][A-Za-z0-9._-]*(/.*)?$"
meta.PATTERN_WORDS[S3_URL_PATTERN] = "a bucket and a prefix such as s3://cardiology/heart-disease"

# One name of a path: anything but `.` and `..`. The API server's regular expressions have no lookahead.
_FOLDER_NAME = r"(\.?[^/.\x00-\x1f]|\.\.[^/\x00-\x1f])[^/\x00-\x1f]*"
FOLDER_PATTERN = rf"^{_FOLDER_NAME}(/{_FOLDER_NAME})*$"
FOLDER_WORDS = (
    "a folder within the volume such as projects/line-a, without '.', '..' or a slash at either end"
)
MAXIMUM_FOLDER_CHARACTERS = 1024

_NEXT = Change.REPLACES_CLIENTS
_FETCHED = Change.ANY_TIME  # a change fetches the objects again; clients are stopped and wait for them


class PersistentVolumeClaimVolume(ApiModel):
    """A claim of the same namespace."""

    claim_name: Annotated[meta.ObjectName, Doc("is the name of the PersistentVolumeClaim.", _NEXT)]


def _check_folder(path: str) -> str:
    if not re.fullmatch(FOLDER_PATTERN, path):
        raise ValueError(f"must be {FOLDER_WORDS}")
    return path


class ClaimFolderVolume(ApiModel):
    """One folder of a claim of the same namespace."""

    # This is a rule, because the API server would print a schema's pattern instead of words.
    CEL = (
        meta.Rule(
            f"self.subPath.matches({json.dumps(FOLDER_PATTERN)})", f"must be {FOLDER_WORDS}", ".subPath"
        ),
    )

    # This is not a field of PersistentVolumeClaimVolume, because an older CRD would prune that field and
    # offer the whole claim. Pruning a whole kind leaves the dataset without a volume, and therefore invalid.
    claim_name: Annotated[meta.ObjectName, Doc("is the name of the PersistentVolumeClaim.", _NEXT)]
    sub_path: Annotated[
        str,
        Field(min_length=1, max_length=MAXIMUM_FOLDER_CHARACTERS),
        AfterValidator(_check_folder),
        Doc("is the folder's path from the root of the PVC, such as projects/line-a.", _NEXT),
    ]


class HostPathVolume(ApiModel):
    """A directory of the node."""

    path: Annotated[meta.AbsolutePath, Doc("is the directory on the node.", _NEXT)]


class ConfigMapVolume(ApiModel):
    """A ConfigMap of the same namespace, for small data."""

    name: Annotated[meta.ObjectName, Doc("is the name of the ConfigMap.", _NEXT)]


class CsiVolume(ApiModel):
    """A volume of a CSI driver."""

    driver: Annotated[meta.ObjectName, Doc("is the name of the CSI driver.", _NEXT)]
    volume_handle: Annotated[
        Annotated[str, Field(min_length=1, max_length=1024)] | None,
        Doc(
            "is not supported. Create a PersistentVolume with this handle, and reference its PVC instead.",
            _NEXT,
        ),
    ] = None
    attributes: Annotated[
        dict[str, Annotated[str, Field(max_length=1024)]],
        Field(max_length=64),
        Doc("are passed to the driver.", _NEXT),
    ] = Field(default_factory=dict)


class S3Volume(ApiModel):
    """Objects of an S3 bucket, copied into a claim that clients mount."""

    url: Annotated[
        str,
        Field(min_length=6, max_length=1024, pattern=S3_URL_PATTERN),
        Doc(
            "is the bucket and prefix, as s3://BUCKET/PREFIX. All objects under the prefix are copied.",
            _FETCHED,
        ),
    ]
    endpoint: Annotated[
        Annotated[str, Field(max_length=512, pattern=r"^https?://[^\s/?#@]+/?$")] | None,
        Doc(
            "is the URL of S3-compatible storage, for example https://10.0.0.5:9000. Defaults to Amazon S3 "
            "in the bucket's region. The copying Job can connect only to this address. AWS_ENDPOINT_URL of "
            "the Secret is ignored.",
            _FETCHED,
        ),
    ] = None
    region: Annotated[
        Annotated[str, Field(min_length=1, max_length=63, pattern=meta.LABEL_PATTERN)],
        Doc("is the bucket's region. AWS_REGION of the Secret is ignored.", _FETCHED),
    ] = "us-east-1"
    secret_name: Annotated[
        meta.ObjectName | None,
        Doc(
            "is the name of a Secret in this namespace with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and "
            "optionally AWS_SESSION_TOKEN and ca.crt. Only the copying Job can read it, and neither clients "
            "nor the agent can. If unset, the bucket must be public.",
            _FETCHED,
        ),
    ] = None
    size_limit: Annotated[
        meta.Quantity,
        Doc("is the size of the PVC and the maximum amount of data to copy, such as 10Gi.", _FETCHED),
    ] = "10Gi"
    storage_class_name: Annotated[
        meta.ObjectName | None,
        Doc("is the StorageClass of the PVC. Defaults to the cluster's default StorageClass.", _FETCHED),
    ] = None
    revision: Annotated[
        meta.Word, Doc("is an arbitrary value. Change it to copy the objects again.", _FETCHED)
    ] = ""


class Volume(ApiModel):
    """Where the data is. Exactly one field is set."""

    CEL = (
        meta.exactly_one_of(
            "persistentVolumeClaim", "persistentVolumeClaimFolder", "hostPath", "configMap", "csi", "s3"
        ),
    )

    persistent_volume_claim: Annotated[
        PersistentVolumeClaimVolume | None,
        Doc("references a PersistentVolumeClaim (PVC) in this namespace.", _NEXT),
    ] = None
    persistent_volume_claim_folder: Annotated[
        ClaimFolderVolume | None,
        Doc(
            "is one folder of a PVC in this namespace. Clients see nothing else of the PVC. A privacy budget "
            "belongs to the whole PVC.",
            _NEXT,
        ),
    ] = None
    host_path: Annotated[HostPathVolume | None, Doc("specifies a directory on the node.", _NEXT)] = None
    config_map: Annotated[ConfigMapVolume | None, Doc("references a ConfigMap in this namespace.", _NEXT)] = (
        None
    )
    csi: Annotated[CsiVolume | None, Doc("specifies a volume that a CSI driver provides.", _NEXT)] = None
    s3: Annotated[
        S3Volume | None,
        Doc(
            "specifies an S3 bucket, whose objects are copied into a PVC that clients mount. An update stops "
            "running clients until the objects have been copied again.",
            _FETCHED,
        ),
    ] = None


class Results(ApiModel):
    """Where clients store results. Exactly one field is set."""

    CEL = (meta.exactly_one_of("persistentVolumeClaim", "hostPath"),)

    persistent_volume_claim: Annotated[
        PersistentVolumeClaimVolume | None,
        Doc("references a PersistentVolumeClaim (PVC) in this namespace that clients can write to.", _NEXT),
    ] = None
    host_path: Annotated[
        HostPathVolume | None, Doc("specifies a directory on the node that user 65532 can write to.", _NEXT)
    ] = None


class Declaration(ApiModel):
    """What the hub may know about the data."""

    examples: Annotated[
        Annotated[int, Field(ge=1, le=2**53)] | None,
        Doc(
            "is the number of examples to declare to the hub. It is required by rules with release or "
            "secureAggregation. If unset, the hub learns only what the app reports.",
            Change.ANY_TIME,
        ),
    ] = None
    schema_digest: Annotated[
        meta.Digest | None,
        Doc("is the digest of the data's schema. If unset, the hub does not know it.", Change.ANY_TIME),
    ] = None


ColumnName = Annotated[str, Field(min_length=1, max_length=100)]
ColumnNames = Annotated[tuple[ColumnName, ...], Field(max_length=300)]


class Columns(ApiModel):
    """What Hanse's templates may do with the columns of the tables. Case does not matter."""

    person: Annotated[
        ColumnName | None,
        Doc(
            "is the column that identifies a person, and is also the default for privacy.recordKey. If "
            "unset, Hanse uses a repeating column such as patient_id, then the training's person column, and "
            "otherwise treats each row as a person. For images, any value means that each folder inside a "
            "class folder is a person.",
            _NEXT,
        ),
    ] = None
    allow: Annotated[
        ColumnNames | None,
        meta.a_set("are the only columns that templates may use. Defaults to all columns.", _NEXT),
    ] = None
    deny: Annotated[ColumnNames, meta.a_set("are columns that templates may not use.", _NEXT)] = ()


class Disclosure(ApiModel):
    """The limits by which Hanse's templates guard against small groups."""

    CEL = (meta.any_of("minimumPersons", "personsPerTerm"),)

    minimum_persons: Annotated[
        Annotated[int, Field(ge=1, le=1_000_000)] | None,
        Doc(
            "is the number of people who must share a name, a category or a group before it can leave. A "
            "value of 1 disables this check. Defaults to minimum-persons in nodeConfig, or else to 5.",
            _NEXT,
        ),
    ] = None
    persons_per_term: Annotated[
        Annotated[int, Field(ge=0, le=1_000_000)] | None,
        Doc(
            "is the number of people that a study's model requires for each of its terms. Defaults to "
            "persons-per-term in nodeConfig, or else to 3.",
            _NEXT,
        ),
    ] = None


class EdgeDatasetSpec(ApiModel):
    """The dataset as its owner describes it."""

    CEL = (
        meta.Rule(
            "!has(self.privacy) || !has(self.results)",
            "the copies of an app could exchange data through results; leave it out of a private dataset",
            ".results",
        ),
        meta.Rule(
            "!has(self.privacy) || self.privacy.unit == 'Record' || has(self.privacy.recordKey) || "
            "(has(self.columns) && has(self.columns.person)) || "
            "(has(self.privacy.personFolders) && self.privacy.personFolders.size() > 0)",
            "name the persons with recordKey or personFolders, or in spec.columns.person, or set unit: "
            "Record if each has one row",
            ".privacy.recordKey",
        ),
    )

    name: Annotated[meta.DnsLabel, Doc("is the name by which trainings select the dataset.", Change.NEVER)]
    volume: Annotated[Volume, Doc("specifies where the data is stored. Clients mount it read-only.", _NEXT)]
    mount_path: Annotated[
        meta.AbsolutePath, Doc("is the path at which the volume is mounted in a client.", _NEXT)
    ] = "/data"
    supplemental_groups: Annotated[
        Annotated[tuple[Annotated[int, Field(ge=1, le=2**31 - 1)], ...], Field(max_length=32)] | None,
        meta.a_set(
            "are additional group IDs for the client's user, such as the group of a share with mode 0750. "
            "They apply only on Kubernetes.",
            _NEXT,
        ),
    ] = None
    node_config: Annotated[
        meta.ScalarMap,
        Doc(
            "is passed to the ClientApp as context.node_config. In strings, $(MOUNT_PATH) is replaced with "
            "the mount path. Keys that begin with `hanse.` are reserved for the agent, and are ignored.",
            _NEXT,
        ),
    ] = Field(default_factory=dict)
    columns: Annotated[
        Columns | None,
        Doc(
            "specifies the column that identifies a person, and the columns that Hanse's templates and "
            "`hanse datasets compare` may use. The hub cannot override it, but other apps can read every "
            "column.",
            _NEXT,
        ),
    ] = None
    disclosure: Annotated[
        Disclosure | None,
        Doc(
            "configures statistical disclosure control, with which Hanse's templates guard against small "
            "groups that arise by accident. The hub cannot override these limits, but they do not stop a "
            "partner who chooses a training's settings in order to single out individuals.",
            _NEXT,
        ),
    ] = None
    results: Annotated[
        Results | None,
        Doc(
            "specifies where results are kept at the edge. Results are the files that an app writes to its "
            "working directory, and the arrays that it keeps in context.state, such as personal layers. Each "
            "training gets its own NAMESPACE/NAME directory. If unset, results are removed with the "
            "training.",
            _NEXT,
        ),
    ] = None
    privacy: Annotated[
        dataset_privacy.DatasetPrivacy | None,
        Doc(
            "protects each person with differential privacy in all values that leave the edge. A malicious "
            "app can still signal to the hub through load, so list the allowed apps in your rule. Changing "
            "how the data is divided ends this edge's participation in running trainings.",
            Change.ANY_TIME,
        ),
    ] = None
    declare: Annotated[
        Declaration, Doc("specifies what the hub may know about the data.", Change.ANY_TIME)
    ] = Declaration()
    labels: Annotated[meta.Labels, Doc("are labels that the hub can read.", Change.ANY_TIME)] = Field(
        default_factory=dict
    )


MOST_LISTED_TRAININGS = 1000


RELOAD_ANNOTATION = f"{meta.GROUP}/reload"
"""An annotation of an EdgeDataset. Whenever its text changes, all clients read the data again."""


class ClientUse(ApiModel):
    """How the client of one training with spec.client.stopAfterIdleSeconds uses its resources."""

    training: Annotated[
        str, Field(max_length=317), Doc("is the client's training, as NAMESPACE/NAME.", Change.BY_AGENT)
    ]
    message: Annotated[
        meta.ShortText,
        Doc("reports whether the client is stopped, or why it cannot be stopped.", Change.BY_AGENT),
    ]
    held_seconds: Annotated[
        int,
        Field(ge=0, le=2**53),
        Doc("is the number of seconds that the client has run since the agent started.", Change.BY_AGENT),
    ]
    used_seconds: Annotated[
        int,
        Field(ge=0, le=2**53),
        Doc("is the number of those seconds in which the client had an open message.", Change.BY_AGENT),
    ]


class EdgeDatasetStatus(ApiModel):
    """The state of the dataset. Only the edge agent writes it."""

    observed_generation: Annotated[
        meta.ObservedGeneration | None,
        Doc(
            "is the metadata.generation that this status describes, or -1 before the first one is processed.",
            Change.BY_AGENT,
        ),
    ] = None
    privacy: Annotated[
        dataset_privacy.PrivacyStatus | None, Doc("reports the budget of a private dataset.", Change.BY_AGENT)
    ] = None
    trainings: Annotated[
        Annotated[tuple[Annotated[str, Field(max_length=317)], ...], Field(max_length=MOST_LISTED_TRAININGS)]
        | None,
        meta.a_set(
            "are the trainings that are currently using the dataset, as NAMESPACE/NAME.", Change.BY_AGENT
        ),
    ] = None
    clients: Annotated[
        Annotated[tuple[ClientUse, ...], Field(max_length=MOST_LISTED_TRAININGS)] | None,
        meta.atomic(
            "are the clients that should stop when idle. Their times are updated at each change of the "
            "message, and otherwise every five minutes.",
            Change.BY_AGENT,
        ),
    ] = None
    reloaded: Annotated[
        meta.ShortText | None,
        Doc(
            f"repeats the annotation {RELOAD_ANNOTATION} once no client has the earlier data open.",
            Change.BY_AGENT,
        ),
    ] = None
    conditions: Annotated[meta.Conditions, meta.AGENT_CONDITIONS] = ()


def read_reload(dataset: EdgeDataset) -> str:
    """Return the owner's latest reload as the status repeats it; empty if there was none."""
    return dataset.metadata.annotations.get(RELOAD_ANNOTATION, "")[-256:]


class EdgeDataset(meta.Resource):
    """EdgeDataset declares a dataset at an edge, and specifies how clients read it."""

    INFO = meta.ResourceInfo(
        kind="EdgeDataset",
        plural="edgedatasets",
        short_names=("eds",),
        namespaced=True,
        columns=(
            meta.Column("Dataset", ".spec.name"),
            meta.Column("Examples", ".spec.declare.examples", type="integer"),
            meta.Column("Available", '.status.conditions[?(@.type=="Available")].status'),
            meta.Column("Connected", '.status.conditions[?(@.type=="Connected")].status'),
            meta.Column("In-Use", '.status.conditions[?(@.type=="InUse")].status'),
            meta.Column("Age", ".metadata.creationTimestamp", type="date"),
            meta.Column("Epsilon-Spent", ".status.privacy.spentEpsilon"),
            meta.Column("Epsilon-Left", ".status.privacy.leftEpsilon"),
        ),
    )
    PROTECTIONS = ("columns", "disclosure", "privacy")

    kind: Literal["EdgeDataset"] = "EdgeDataset"
    spec: Annotated[EdgeDatasetSpec, Doc("is the desired state of the dataset.", Change.ANY_TIME)]
    status: Annotated[
        EdgeDatasetStatus | None, Doc("is the most recently observed state of the dataset.", Change.BY_AGENT)
    ] = None
