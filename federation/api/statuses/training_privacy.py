"""`status.privacy` of a FederatedTraining: the noise that the gates of private datasets have added."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import Annotated

from pydantic import Field

from federation.api import meta, sentences
from federation.api.meta import Change, Doc, StatusModel

MAXIMUM_INTERVALS = 32
"""A private dataset has at most 16 metrics. The status has those of the last round and of the kept one."""

_HUB = Change.BY_HUB
_Number = Annotated[str, Field(max_length=32)]


class NoiseSharing(StrEnum):
    """Whether the clusters add one noise together, or each adds its own in full."""

    SHARED = "Shared"
    NOT_SHARED = "NotShared"


class NoiseReason(StrEnum):
    """Why noise is shared or not. Of several obstacles, a status names the first in this order."""

    OWNERS_AGREED = "OwnersAgreed"
    EQUAL_SIZES = "EqualSizes"
    NO_SECURE_AGGREGATION = "NoSecureAggregation"
    OLDER_GATE = "OlderGate"
    DATASET_NOT_PRIVATE = "DatasetNotPrivate"
    MEMBERS_NOT_KNOWN = "MembersNotKnown"
    UPDATES_ROUNDED = "UpdatesRounded"
    OWNER_NOT_AGREED = "OwnerNotAgreed"
    SETTINGS_CHANGED = "SettingsChanged"
    CLIPPING_DIFFERS = "ClippingDiffers"

    @property
    def sharing(self) -> NoiseSharing:
        is_shared = self in (NoiseReason.OWNERS_AGREED, NoiseReason.EQUAL_SIZES)
        return NoiseSharing.SHARED if is_shared else NoiseSharing.NOT_SHARED


_CAUSES: Mapping[NoiseReason, str] = {
    NoiseReason.OWNERS_AGREED: "all owners have agreed",
    NoiseReason.EQUAL_SIZES: (
        "the datasets have equal sizes; each cluster adds the full noise to its metrics. Gates share noise "
        "only if every owner sets spec.privacy.noise: Shared in their EdgeDataset"
    ),
    NoiseReason.NO_SECURE_AGGREGATION: (
        "the training has no secure aggregation; with three or more clusters, set "
        "spec.privacy.secureAggregation in the next one"
    ),
    NoiseReason.OLDER_GATE: "the gate of {clusters} was older than 0.9.0 at the start; ask for an upgrade",
    NoiseReason.DATASET_NOT_PRIVATE: "the dataset of {clusters} is not private; owners can set spec.privacy",
    NoiseReason.MEMBERS_NOT_KNOWN: (
        "no rule of {clusters} demands known members; owners can set privacy.secureAggregation.knownMembers"
    ),
    NoiseReason.UPDATES_ROUNDED: "the gate of {clusters} rounds updates; owners can remove release.roundTo",
    NoiseReason.OWNER_NOT_AGREED: (
        "{clusters} had not agreed at the start; for the next training, owners can set spec.privacy.noise: "
        "Shared in their EdgeDataset, which is required even if all datasets have the same size"
    ),
    NoiseReason.SETTINGS_CHANGED: "{clusters} stopped sharing it during the training; ask the owners",
    NoiseReason.CLIPPING_DIFFERS: (
        "the clusters clip to different norms; set spec.privacy.differentialPrivacy.clippingNorm of the next "
        "training to the smallest release.clipNorm"
    ),
}


def explain(reason: NoiseReason, clusters: Sequence[str]) -> str:
    """Return the message of a status. clusters: those to which the reason applies."""
    cause = _CAUSES[reason].format(clusters=sentences.listed(clusters, 3) if clusters else "a cluster")
    verb = "is shared" if reason.sharing is NoiseSharing.SHARED else "is not shared"
    return f"The privacy noise {verb}, because {cause}."


class NoiseInterval(StatusModel):
    """The 95 % interval for the value that a metric of the clusters' evaluation has without noise."""

    round: Annotated[meta.Count, Doc("is the round in which the metric was measured.", _HUB)]
    metric: Annotated[meta.Word, Doc("is the name of the metric.", _HUB)]
    low: Annotated[_Number, Doc("is the lower limit, as a decimal number.", _HUB)]
    high: Annotated[_Number, Doc("is the upper limit, as a decimal number.", _HUB)]


class TrainingPrivacyStatus(StatusModel):
    """The noise that the gates of private datasets have added, as they report it."""

    noise: Annotated[
        NoiseSharing, Doc("indicates whether the clusters shared the noise of the last update.", _HUB)
    ]
    reason: Annotated[NoiseReason, Doc("is a machine-readable reason for that.", _HUB)]
    message: Annotated[
        meta.Message, Doc("is a human-readable explanation that lists the clusters and the next step.", _HUB)
    ] = ""
    intervals: Annotated[
        tuple[NoiseInterval, ...],
        Field(max_length=MAXIMUM_INTERVALS),
        meta.keyed(
            "are the noise intervals of the last evaluation and of the stored model.", _HUB, "round", "metric"
        ),
    ] = ()
