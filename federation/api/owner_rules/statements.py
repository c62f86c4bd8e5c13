"""The statement of a training: what its replies need from an owner's egress policy.

It is the hub's claim. An edge only compares it with its rule, so a false statement lets nothing more leave.
"""

from __future__ import annotations

import functools
from typing import Annotated

from pydantic import Field

from federation.api import meta
from federation.api.meta import ApiModel, Change, Doc
from federation.api.owner_rules import release

_ANY = Change.ANY_TIME
_MetricNames = Annotated[tuple[release.Name, ...], Field(max_length=release.MAXIMUM_METRIC_NAMES)]
_Count = Annotated[int, Field(ge=0, le=release.MAXIMUM_REPLIES)]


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

    def count_replies(self, rounds: int) -> int:
        """Return the most replies that an edge sends in a training with this many rounds."""
        return rounds * self.replies_per_round + self.other_replies


@functools.lru_cache(maxsize=256)  # an edge decides about each assignment every second
def parse(text: str) -> Statement | None:
    """Return the statement of an assignment, without the fields of later versions. Raises: ValueError."""
    return Statement.model_validate_json(text, extra="ignore") if text else None
