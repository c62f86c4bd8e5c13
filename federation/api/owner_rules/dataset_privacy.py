"""`spec.privacy` and `status.privacy` of an EdgeDataset: differential privacy that the edge enforces."""

from __future__ import annotations

import operator
from enum import StrEnum
from typing import Annotated

from pydantic import Field

from federation.api import meta
from federation.api.meta import ApiModel, Change, Doc, Rule

_NEXT = Change.NEXT_TRAINING
_ANY = Change.ANY_TIME
_AGENT = Change.BY_AGENT

RELATIVE_PATH_PATTERN = r"^[^/\x00][^\x00]*$"
meta.PATTERN_WORDS[RELATIVE_PATH_PATTERN] = "a path within the volume, such as images or train/*"
SIGNED_PATTERN = r"^-?[0-9]{1,18}(\.[0-9]{1,18})?$"
meta.PATTERN_WORDS[SIGNED_PATTERN] = 'a decimal number such as "-1.5"'

TRAINER_PERSONS, TRAINER_STEPS, TRAINER_METRICS = "hanse.persons", "hanse.steps", "hanse.metrics"
"""The keys in the node config of a reviewed trainer. Each of its replies repeats the steps as a metric."""
GRID_STEPS = 1 << 16
"""The clipping norm in steps of the integer grid. A trainer gets it as TRAINER_STEPS."""

MAXIMUM_PARTS = 200
MAXIMUM_HEADER_LINES = 100
Paths = Annotated[
    tuple[Annotated[str, Field(max_length=256, pattern=RELATIVE_PATH_PATTERN)], ...], Field(max_length=32)
]
Bound = Annotated[str, Field(max_length=38, pattern=SIGNED_PATTERN)]


class Unit(StrEnum):
    """What the guarantee hides."""

    PERSON = "Person"
    RECORD = "Record"


class Keys(StrEnum):
    """How the keys of persons are compared, if not by their digits."""

    EXACT = "Exact"


class Noise(StrEnum):
    """Who adds the noise, if not this edge alone."""

    SHARED = "Shared"


class ReplyTime(StrEnum):
    """When the gate replies."""

    FIXED = "Fixed"
    WHEN_READY = "WhenReady"


class PrivateMetric(ApiModel):
    """An evaluation metric and its range. A wider range needs more noise."""

    CEL = (
        Rule(
            "(has(self.minimum) ? double(self.minimum) : 0.0) < "
            "(has(self.maximum) ? double(self.maximum) : 1.0)",
            "maximum must be above minimum",
            ".maximum",
        ),
    )

    name: Annotated[meta.Word, Field(min_length=1), Doc("is the app's name for the metric.", _NEXT)]
    minimum: Annotated[Bound, Doc("is the lower bound to which values are clipped.", _NEXT)] = "0"
    maximum: Annotated[Bound, Doc("is the upper bound to which values are clipped.", _NEXT)] = "1"


class DatasetPrivacy(ApiModel):
    """How the persons of a dataset are protected."""

    CEL = (
        Rule(
            "double(self.epsilon) >= 0.01 && double(self.epsilon) <= 100.0",
            "epsilon must be from 0.01 to 100",
            ".epsilon",
        ),
        Rule(
            "double(self.delta) >= 0.000000000001 && double(self.delta) <= 0.01",
            "delta must be from 1e-12 to 0.01",
            ".delta",
        ),
    )

    unit: Annotated[
        Unit,
        Doc(
            "is the unit of privacy, which is either all of a person's data or one row. Without recordKey, "
            "the rows of each table are divided by row number, so tables must not change during a training.",
            _NEXT,
        ),
    ] = Unit.PERSON
    record_key: Annotated[
        Annotated[str, Field(min_length=1, max_length=100)] | None,
        Doc(
            "is the column that holds the person's key in each CSV or Parquet file. If unit is Person, it "
            "defaults to spec.columns.person.",
            _NEXT,
        ),
    ] = None
    # Stored digests of earlier versions lack `keys` and `noise`, so an unset one is never written.
    keys: Annotated[
        Keys | None,
        Field(exclude_if=operator.not_),
        Doc(
            "declares that each person's key is spelled identically in all tables and file names, as "
            "pseudonyms are. A person with two spellings then counts as two people, and is protected less. "
            "If unset, keys with the same digits, such as P-007 and 7.0, are kept together, as are keys "
            "without digits that have the same letters.",
            _NEXT,
        ),
    ] = None
    header_lines: Annotated[
        Annotated[int, Field(ge=0, le=MAXIMUM_HEADER_LINES)] | None,
        Doc(
            "is the number of lines above the first record of each CSV file, such as titles, column names "
            "and units. These lines are not protected, because every copy of the app receives them. If "
            "unset, the header is one line, and a table is refused if that line could be a record.",
            _NEXT,
        ),
    ] = None
    person_folders: Annotated[
        Paths,
        meta.a_set(
            "are the folders with one file or subfolder for each person, whose name is the key and nothing "
            "else: images, train/*, or . for the volume itself.",
            _NEXT,
        ),
    ] = ()
    shared_files: Annotated[
        Paths,
        meta.a_set(
            "are files or folders that every copy of the app gets, such as codes/*.csv. They are not "
            "protected.",
            _NEXT,
        ),
    ] = ()
    parts: Annotated[
        int,
        Field(ge=2, le=MAXIMUM_PARTS),
        Doc(
            "is the number of parts for sample-and-aggregate, each of which is trained on by one copy of the "
            "app. Doubling the parts halves the noise, whereas more records alone do not lower it. Each part "
            "must have enough records for the app. With DP-SGD, the app runs once on all records.",
            _NEXT,
        ),
    ] = 30
    epsilon: Annotated[
        meta.DecimalText,
        Doc(
            "is the total privacy budget per unit across all trainings, from 0.01 to 100. Datasets that have "
            "or had the same spec.name or volume share their spending.",
            _ANY,
        ),
    ] = "3"
    delta: Annotated[
        meta.DecimalText,
        Doc(
            "is the delta of the guarantee, from 1e-12 to 0.01. Keep it far below 1 divided by the number of "
            "people.",
            _ANY,
        ),
    ] = "1e-5"
    noise: Annotated[
        Noise | None,
        Field(exclude_if=operator.not_),
        Doc(
            "allows the known members of secure aggregation to share the noise of updates and metrics, "
            "regardless of their sizes. All of them must set it. This edge then adds only part of the noise, "
            "so epsilon holds only if the others add their parts and keep them secret. If unset, this edge "
            "adds the full noise. Removing the field takes effect immediately.",
            _NEXT,
        ),
    ] = None
    spent_before: Annotated[
        meta.DecimalText | None,
        Doc(
            "is an epsilon that has been spent but is not recorded in the gate's budget file, for example on "
            "another cluster or before the file was lost.",
            _ANY,
        ),
    ] = None
    metrics: Annotated[
        tuple[PrivateMetric, ...],
        Field(max_length=16),
        meta.keyed(
            "are the evaluation metrics that leave, with noise, for a tenth of a training's budget. A copy "
            "without a value counts as the middle of the range. With epsilon 3 and 30 parts, the noise of a "
            "single metric has a standard deviation of 0.15 of its range.",
            _NEXT,
            "name",
        ),
    ] = (PrivateMetric(name="accuracy"),)
    copies_at_once: Annotated[
        Annotated[int, Field(ge=1, le=MAXIMUM_PARTS)] | None,
        Doc(
            "is the number of copies of the app that run at the same time, while the others wait for their "
            "turn. With replyTime Fixed, copies start one second into their turn, even if earlier ones are "
            "still running. If unset, all copies run at the same time.",
            _NEXT,
        ),
    ] = None
    turn_seconds: Annotated[
        int,
        Field(ge=1, le=86_400),
        Doc(
            "is the number of seconds that the copies of one turn have to start and reply. A copy that is "
            "late counts as no change. All turns together must fit within the training's "
            "round.deadlineSeconds.",
            _ANY,
        ),
    ] = 50
    reply_time: Annotated[
        ReplyTime,
        Doc(
            "specifies whether each turn lasts turnSeconds, or ends when its copies have answered. With "
            "WhenReady, an app can signal data by being slow, so use it only for apps that you trust.",
            _ANY,
        ),
    ] = ReplyTime.FIXED

    @property
    def has_persons(self) -> bool:
        """Whether all data of a person count as one. Keys and folders group them under either unit."""
        return self.unit is Unit.PERSON or self.record_key is not None or bool(self.person_folders)

    @property
    def unit_name(self) -> str:
        """What one epsilon protects, for sentences."""
        return "person" if self.has_persons else "row"


class PrivacyStatus(ApiModel):
    """The budget of a dataset."""

    spent_epsilon: Annotated[
        meta.DecimalText, Doc("is the epsilon that all trainings together have spent.", _AGENT)
    ]
    left_epsilon: Annotated[
        meta.DecimalText,
        Doc(
            "is the epsilon that has not been spent yet, including reservations. Epsilons compose to less "
            "than their sum.",
            _AGENT,
        ),
    ]
    message: Annotated[
        meta.Message,
        Doc(
            "reports why nothing is being sent, how many copies have replied, and who has reserved budget.",
            _AGENT,
        ),
    ] = ""
