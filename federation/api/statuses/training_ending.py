"""`status.ending` of a FederatedTraining: the parts from which `ending_words` renders its last message."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from pydantic import Field

from federation.api import meta
from federation.api.meta import Change, Doc, StatusModel

MAXIMUM_NOTICES = 32

_HUB = Change.BY_HUB


class NoticeReason(StrEnum):
    """What a notice is about. The details of both diverged reasons are the course of the loss."""

    LOSS_DIVERGED = "LossDiverged"
    ARRAYS_DIVERGED = "ArraysDiverged"
    UPDATES_NOT_FINITE = "UpdatesNotFinite"
    NOT_EXACT = "NotExact"
    ROUND_IS_FINAL = "RoundIsFinal"
    OTHER = "Other"


class EndingNotice(StatusModel):
    """One thing to know about a training's result."""

    reason: Annotated[
        meta.Word,
        Doc(
            "is LossDiverged, ArraysDiverged (the loss grew because of how arrays were averaged), "
            "UpdatesNotFinite (a cluster's last update contained NaN or infinity), NotExact "
            "(a client lost state), RoundIsFinal (secure aggregation allows no retry) or Other.",
            _HUB,
        ),
    ]
    details: Annotated[meta.Message, Doc("is a human-readable description of the notice.", _HUB)] = ""


class Ending(StatusModel):
    """How a training has completed or failed. The reason is that of its condition Completed or Failed."""

    cause: Annotated[meta.Message, Doc("is a human-readable description of what happened.", _HUB)]
    remedy: Annotated[
        meta.Message, Doc("describes what to change before running the training again.", _HUB)
    ] = ""
    notices: Annotated[
        tuple[EndingNotice, ...],
        Field(max_length=MAXIMUM_NOTICES),
        Doc("are additional facts about the result.", _HUB, {"x-kubernetes-list-type": "atomic"}),
    ] = ()
    retry_round: Annotated[
        meta.Count | None, Doc("is the round in which a retry would continue, if the hub advises one.", _HUB)
    ] = None
    dropout_settings: Annotated[
        Annotated[tuple[meta.ShortText, ...], Field(max_length=2)] | None,
        meta.atomic(
            "are the settings with which a retry would continue without the missing clusters, as PATH=VALUE.",
            _HUB,
        ),
    ] = None

    def has_notice(self, reason: NoticeReason) -> bool:
        return any(notice.reason == reason for notice in self.notices)


def build_notice(sentence: str) -> EndingNotice:
    """Return a notice on which no program acts."""
    return EndingNotice(reason=NoticeReason.OTHER, details=sentence)
