"""The `release` of an EdgePolicy rule: what may leave the edge, for any app."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from pydantic import Field, SerializationInfo, SerializerFunctionWrapHandler, model_serializer
from pydantic.alias_generators import to_camel

from federation.api import meta
from federation.api.meta import ApiModel, Change, Doc

_ANY = Change.ANY_TIME
_NAME_CHARACTERS = 253
Name = Annotated[str, Field(min_length=1, max_length=_NAME_CHARACTERS)]

POSITIVE_PATTERN = r"^([1-9][0-9]{0,17}(\.[0-9]{1,18})?|0\.0{0,17}[1-9][0-9]{0,17})([eE][-+]?[0-9]{1,2})?$"
meta.PATTERN_WORDS[POSITIVE_PATTERN] = 'a decimal number above 0 such as "0.1"'
_Positive = Annotated[str, Field(max_length=42, pattern=POSITIVE_PATTERN)]

EXAMPLES_METRIC = "num-examples"
"""The metric by which Flower's strategies weight replies. The gate sets it to the owner's declared count."""

METRIC_RECORD = "metrics"

MAXIMUM_ARRAY_NAMES = 256
MAXIMUM_REPLIES = 10_000_000
MAXIMUM_REPLIES_PER_ROUND = 10_000
MAXIMUM_METRIC_NAMES = 4000
"""As many as the hub records of one reply."""
MAXIMUM_DECIMALS = 15

REPLIES_PER_ROUND = 2
SPARE_REPLIES = 10
"""For questions before the first round and after the last, and for repeated rounds."""

STOPPED_CODE = 0x47415445
"""The code of each error reply of a gate: GATE in ASCII, because apps choose small codes themselves."""

WITHHELD = "the app failed or broke the release rule; ask the edge's owner, who sees the cause"
"""The end of such an error if its cause may depend on the data."""


def is_name(text: str) -> bool:
    """Whether a release can list an array, a metric or a record of this name."""
    return 0 < len(text) <= _NAME_CHARACTERS


class MetricRounds(StrEnum):
    """In which rounds metrics leave."""

    EACH_ROUND = "EachRound"
    LAST_ROUND = "LastRound"
    NEVER = "Never"


class LimitSource(StrEnum):
    """Where the limits of an egress policy come from, besides its own fields."""

    APPROVAL = "Approval"


class Notice(StrEnum):
    """What an edge tells the data scientist about a reply. `release_words` has a sentence for each."""

    ARRAYS_WITHHELD = "ArraysWithheld"
    CLIPPED = "Clipped"
    INTEGERS_CLIPPED = "IntegersClipped"
    ROUNDED = "Rounded"
    METRICS_WITHHELD = "MetricsWithheld"
    METRICS_POSTPONED = "MetricsPostponed"
    SOME_METRICS_POSTPONED = "SomeMetricsPostponed"
    METRICS_NEED_ROUNDS = "MetricsNeedRounds"
    METRICS_UNLISTED = "MetricsUnlisted"
    QUERY_FILTERED = "QueryFiltered"
    METRICS_LIMITED = "MetricsLimited"
    FILTERED_UNDER_MASKS = "FilteredUnderMasks"
    VALUES_DROPPED = "ValuesDropped"
    UNDECLARED_OMITTED = "UndeclaredOmitted"
    NOISE_ADDED = "NoiseAdded"
    COUNTERS_UNCHANGED = "CountersUnchanged"
    PRIVATE_METRICS_WITHHELD = "PrivateMetricsWithheld"
    PRIVATE_METRICS_POSTPONED = "PrivateMetricsPostponed"


class CustomFilter(ApiModel):
    """A filter that is installed in the gate's image."""

    name: Annotated[meta.DnsLabel, Doc("is the name of an entry point in the group hanse.filters.", _ANY)]
    settings: Annotated[
        dict[str, meta.ShortText], Field(max_length=32), Doc("are passed to the filter.", _ANY)
    ] = {}  # noqa: RUF012 (pydantic copies it)


class Release(ApiModel):
    """What may leave the edge. The gate builds each reply from these values alone."""

    # This is inside `release`, so that an edge which drops it still filters, and releases no arrays.
    limits_from: Annotated[
        LimitSource | None,
        Doc(
            "makes the gate enforce the spec.statement that the owner has approved. Each training that the "
            "rule selects then waits for such an approval, which covers many runs of its project. The other "
            "fields are ceilings, and those about arrays, replies, metrics and the deadline have no "
            "defaults.",
            _ANY,
        ),
    ] = None
    arrays: Annotated[
        tuple[Name, ...],
        Field(max_length=MAXIMUM_ARRAY_NAMES),
        meta.a_set(
            "are the arrays that may leave in replies to train messages, by name, where * matches any "
            "string. They keep the shape and type that the hub sent. The hub gets its other arrays back "
            "unchanged.",
            _ANY,
        ),
    ] = ()
    maximum_array_bytes: Annotated[
        meta.Quantity,
        Doc(
            "is the maximum size of these arrays' values in one reply, in bytes. Because the hub chooses the "
            "shapes, set it to the size of the model that you expect.",
            _ANY,
        ),
    ] = "1Mi"
    maximum_replies: Annotated[
        int,
        Field(ge=1, le=MAXIMUM_REPLIES),
        Doc(
            "is the maximum number of messages that the app may reply to in one training. A round usually "
            "has two.",
            _ANY,
        ),
    ] = 1000
    replies_per_round: Annotated[
        Annotated[int, Field(ge=1, le=MAXIMUM_REPLIES_PER_ROUND)] | None,
        Doc(
            "limits a training that requires approval to this many replies for each round that the owner "
            f"reviewed, plus {SPARE_REPLIES}. Defaults to {REPLIES_PER_ROUND}.",
            _ANY,
        ),
    ] = None
    metrics: Annotated[
        MetricRounds,
        Doc(
            "specifies when metrics may leave. With LastRound, they leave in one train reply and one other "
            "reply per training: the first ones whose round has reached the training's declared number of "
            "rounds.",
            _ANY,
        ),
    ] = MetricRounds.LAST_ROUND
    metric_names: Annotated[
        tuple[Name, ...],
        Field(max_length=MAXIMUM_METRIC_NAMES),
        meta.a_set(
            "are the metrics that may leave, each as one number. Lists never leave. num-examples is always "
            "sent, and is the dataset's spec.declare.examples.",
            _ANY,
        ),
    ] = ("accuracy", "loss")
    each_round_metrics: Annotated[
        Annotated[tuple[Name, ...], Field(max_length=MAXIMUM_METRIC_NAMES)] | None,
        meta.a_set(
            "are those of metricNames that leave in each round although metrics is LastRound, such as the "
            "metric of a training's spec.model.keep. This has no effect on a private dataset.",
            _ANY,
        ),
    ] = None
    integer_metrics: Annotated[
        Annotated[tuple[Name, ...], Field(max_length=MAXIMUM_METRIC_NAMES)] | None,
        meta.a_set(
            "are those of metricNames that leave as integers, such as a count of steps. A reply in which one "
            "has a fraction is stopped. All other metrics leave as floats, as do those of a private dataset.",
            _ANY,
        ),
    ] = None
    metric_decimals: Annotated[
        int,
        Field(ge=0, le=MAXIMUM_DECIMALS),
        Doc("is the number of decimal places to which metrics are rounded.", _ANY),
    ] = 4
    metric_record: Annotated[
        Name, Doc("is the name of the MetricRecord in replies, which the app cannot choose.", _ANY)
    ] = METRIC_RECORD
    minimum_examples: Annotated[
        Annotated[int, Field(ge=1, le=2**53)] | None,
        Doc(
            "is the number of examples that the dataset must declare before anything can leave. A reply for "
            "which the app reports fewer is also blocked.",
            _ANY,
        ),
    ] = None
    clip_norm: Annotated[
        _Positive | None,
        Doc(
            "is the maximum L2 norm of the change to all float arrays together. A larger change is scaled "
            "down.",
            _ANY,
        ),
    ] = None
    integer_clip_norm: Annotated[
        _Positive | None,
        Doc(
            "is the same limit for all integer and boolean arrays, such as BatchNorm's batch counters. If "
            "unset, they are clipped to clipNorm separately from the floats.",
            _ANY,
        ),
    ] = None
    epsilon: Annotated[
        _Positive | None,
        Doc(
            "is the maximum that one training may spend of a private dataset's budget. If it is set, other "
            "datasets are refused. On a private dataset, clipNorm (0.1 if unset) limits the change of each "
            "copy of the app (sample-and-aggregate) or of each person (DP-SGD). Defaults to the whole "
            "budget.",
            _ANY,
        ),
    ] = None
    round_to: Annotated[
        _Positive | None,
        Doc("is the step to which the change of each array value is rounded, toward zero.", _ANY),
    ] = None
    reply_interval_seconds: Annotated[
        int,
        Field(ge=0, le=86_400),
        Doc(
            "is the time grid for replies: each leaves at a multiple of this many seconds after its message "
            "arrived. With 0, replies leave immediately, so their timing can carry data.",
            _ANY,
        ),
    ] = 5
    reply_deadline_seconds: Annotated[
        int,
        Field(ge=1, le=86_400),
        Doc(
            "is the number of seconds that the app may take for a message before it counts as failed. If it "
            "is shorter than replyIntervalSeconds by at least the time needed for filtering, all replies "
            "take equally long.",
            _ANY,
        ),
    ] = 3600
    filters: Annotated[
        tuple[CustomFilter, ...],
        Field(max_length=16),
        meta.atomic(
            "are additional filters, which run in this order before clipping and rounding. If one is missing "
            "or fails, nothing leaves.",
            _ANY,
        ),
    ] = ()

    @model_serializer(mode="wrap")
    def _omit_open_limits(self, serialize: SerializerFunctionWrapHandler, info: SerializationInfo):  # type: ignore[no-untyped-def]  # a type would replace the schema
        """A default that is written out would become a ceiling."""
        fields = serialize(self)
        for name in type(self).model_fields.keys() - self.model_fields_set if self.limits_from else ():
            fields.pop(to_camel(name) if info.by_alias else name, None)
        return fields

    def replies_in(self, rounds: int) -> int:
        """Return how many messages the app may answer if the owner has approved this many rounds."""
        return min(self.maximum_replies, self.count_approved_replies(rounds))

    def count_approved_replies(self, rounds: int) -> int:
        """Return the bound that `replies_per_round` alone sets."""
        return rounds * (self.replies_per_round or REPLIES_PER_ROUND) + SPARE_REPLIES

    @property
    def maximum_bytes(self) -> int:
        return int(meta.quantity(self.maximum_array_bytes))

    @property
    def array_bytes(self) -> int:
        """The most bytes of the app's array values in one reply."""
        return self.maximum_bytes if self.arrays else 0

    @property
    def integer_norm(self) -> str | None:
        """The largest norm of the change of integer arrays."""
        return self.integer_clip_norm or self.clip_norm

    @property
    def app_metrics(self) -> tuple[str, ...]:
        """The metrics whose values the app chooses, sorted."""
        if self.metrics is MetricRounds.NEVER:
            return ()
        return tuple(sorted(set(self.metric_names) - {EXAMPLES_METRIC}))

    @property
    def early_metrics(self) -> tuple[str, ...]:
        """Those of `app_metrics` that leave before the last round."""
        if self.metrics is MetricRounds.EACH_ROUND:
            return self.app_metrics
        return tuple(sorted({*self.app_metrics} & {*(self.each_round_metrics or ())}))
