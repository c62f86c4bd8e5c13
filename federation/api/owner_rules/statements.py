"""The statement of a training: what its replies need from an owner's egress policy.

It is the hub's claim, so it lets nothing more leave, unless an owner approves it under `release.limitsFrom`.
"""

from __future__ import annotations

import functools
from typing import Annotated

import pydantic
from pydantic import Field

from federation.api import meta
from federation.api.meta import ApiModel, Change, Doc
from federation.api.owner_rules import release, settings
from federation.api.text import globs

MAXIMUM_VARIED_SETTINGS = 16
_REVIEWED_CHARACTERS = 24_000
"""A policy's status has up to 30 requests, and Kubernetes stores at most 1.5 MiB of it."""
_DEFAULTS = release.Release()
_ANY = Change.ANY_TIME
_MetricNames = Annotated[tuple[release.Name, ...], Field(max_length=release.MAXIMUM_METRIC_NAMES)]
_Count = Annotated[int, Field(ge=0, le=release.MAXIMUM_REPLIES)]


class SharedModel(ApiModel):
    """The model of an evaluation, which each edge keeps for its owner if the owner approves that."""

    training: Annotated[meta.ObjectName, Doc("is the training that has made the model.", _ANY)]
    round: Annotated[meta.Count, Doc("is the round of the model.", _ANY)] = 0
    maximum_bytes: Annotated[int, Field(ge=1, le=2**53), Doc("is the most that an edge stores.", _ANY)]


class Sharing(pydantic.BaseModel, frozen=True, extra="forbid"):
    """What a gate needs to keep a model and to write its card."""

    project: str
    model: SharedModel
    run_config: str


class Statement(ApiModel):
    """What an edge must be allowed to send, as `hanse handout` has observed it in a simulation."""

    app_digest: Annotated[
        meta.Digest,
        Doc("is the digest of the app that it describes. For any other app, edges only warn.", _ANY),
    ]
    arrays: Annotated[
        tuple[release.Name, ...],
        Field(max_length=release.MAXIMUM_ARRAY_NAMES),
        meta.a_set("are the names of the arrays in replies to train messages, or * for all of them.", _ANY),
    ] = ()
    array_bytes: Annotated[
        int, Field(ge=0, le=2**53), Doc("is the size of these arrays' values in the largest reply.", _ANY)
    ] = 0
    replies_per_round: Annotated[_Count, Doc("is the most replies that an edge sends in a round.", _ANY)] = 0
    other_replies: Annotated[
        _Count, Doc("is the number of further replies, which does not depend on the rounds.", _ANY)
    ] = 0
    metric_names: Annotated[_MetricNames, meta.a_set("are the metrics in the replies.", _ANY)] = ()
    last_round_metrics: Annotated[
        _MetricNames, meta.a_set("are those of metricNames that are needed only in the last round.", _ANY)
    ] = ()
    integer_metrics: Annotated[
        _MetricNames, meta.a_set("are those of metricNames that the ServerApp expects as integers.", _ANY)
    ] = ()
    metric_record: Annotated[release.Name, Doc("is the name of the MetricRecord in the replies.", _ANY)] = (
        release.METRIC_RECORD
    )

    metric_decimals: Annotated[
        int,
        Field(ge=0, le=release.MAXIMUM_DECIMALS),
        Doc("is the number of decimal places of metrics.", _ANY),
    ] = _DEFAULTS.metric_decimals
    reply_deadline_seconds: Annotated[
        int, Field(ge=1, le=86_400), Doc("is the time that the app may need for one message.", _ANY)
    ] = _DEFAULTS.reply_deadline_seconds
    choices: Annotated[
        tuple[settings.SettingChoice, ...],
        Field(max_length=MAXIMUM_VARIED_SETTINGS),
        meta.keyed(
            "are settings that runs under one approval may set to any of these strings.", _ANY, "name"
        ),
    ] = ()
    ranges: Annotated[
        tuple[settings.SettingRange, ...],
        Field(max_length=MAXIMUM_VARIED_SETTINGS),
        meta.keyed(
            "are settings that runs under one approval may set to any number in a range.", _ANY, "name"
        ),
    ] = ()
    shared_model: Annotated[SharedModel | None, Doc("is set by `hanse models evaluate --share`.", _ANY)] = (
        None
    )

    @property
    def shared_bytes(self) -> int:
        return 0 if self.shared_model is None else self.shared_model.maximum_bytes

    @property
    def can_be_reviewed(self) -> bool:
        return len(self.model_dump_json().encode()) <= _REVIEWED_CHARACTERS

    def without_arrays(self) -> Statement:
        """Return what an evaluation of a stored model needs."""
        return self.model_copy(update={"arrays": (), "array_bytes": 0})

    def list_excesses(self, approved: Statement) -> list[str]:
        """Return the fields in which this statement needs more than an approved one."""
        early, approved_early = (
            {*each.metric_names} - {*each.last_round_metrics} for each in (self, approved)
        )
        excesses = {
            "arrays": any(
                not any(globs.matches(pattern, name) for pattern in approved.arrays) for name in self.arrays
            ),
            "arrayBytes": self.array_bytes > approved.array_bytes,
            "repliesPerRound": self.replies_per_round > approved.replies_per_round,
            "otherReplies": self.other_replies > approved.other_replies,
            "metricNames": {*self.metric_names} - {*approved.metric_names},
            "lastRoundMetrics": (early & {*approved.metric_names}) - approved_early,
            "integerMetrics": ({*approved.integer_metrics} & {*self.metric_names}) - {*self.integer_metrics},
            "metricDecimals": self.metric_decimals > approved.metric_decimals,
            "replyDeadlineSeconds": self.reply_deadline_seconds > approved.reply_deadline_seconds,
            "sharedModel": self.shared_bytes > approved.shared_bytes,
        }
        return [field for field, is_exceeded in excesses.items() if is_exceeded]

    def count_replies(self, rounds: int) -> int:
        """Return the most replies that an edge sends in a training with this many rounds."""
        return rounds * self.replies_per_round + self.other_replies


@functools.lru_cache(maxsize=256)  # an edge decides about each assignment every second
def parse(text: str) -> Statement | None:
    """Return the statement of an assignment, without the fields of later versions. Raises: ValueError."""
    return Statement.model_validate_json(text, extra="ignore") if text else None
