"""The messages of secure aggregation. Each travels as JSON in one config record of an ordinary message.

A member is a position in the list of identities, which is fixed when the training starts.
"""

from __future__ import annotations

import enum
import operator
from typing import Annotated, Literal, TypeVar

import pydantic
from pydantic import Field

from federation.api import gate_terms
from federation.masks import keys, shamir
from federation.wire import hanse_pb2 as pb

MESSAGE_TYPE = "query.hanse_masks"
"""Of the steps that a gate answers without its client. The View comes with the app's own Train message."""

RECORD = "hanse.masks"
FIELD = "json"
CAPABILITY_FIELD = "ability"  # the key in stored journals
"""A second field beside an Identity. A journal of 0.2.0 does not have it."""

SHARING_FIELD = "sharing"
"""A third field: a `NoiseReason` that says whether the gate shares noise at any size."""

EVEN_SHARES_FIELD = "even_shares"
"""A fourth field: the gate can read the values of `Sums` that ask for even shares."""

PLAN_RECORD = "hanse.plan"
"""Has a Plan. It is a part of the question, so all members must get the same."""

MAXIMUM_OWN_ARRAYS = 4096
MAXIMUM_METRICS = 16
MAXIMUM_CHARACTERS = 2**20
MAXIMUM_WEIGHT = 2**32
_MOST = gate_terms.MAXIMUM_MEMBERS

Key = Annotated[bytes, Field(min_length=32, max_length=32)]
Signed = Annotated[bytes, Field(min_length=64, max_length=64)]
Index = Annotated[int, Field(ge=0, lt=_MOST)]
OwnType = Literal["int64", "float32", "float64"]
Sealed = dict[Index, Annotated[bytes, Field(max_length=2 * shamir.SHARE_BYTES + 16)]]


class StepRefusedError(Exception):
    """A step cannot be taken. The text says why, and holds nothing of an update."""


class Capability(enum.IntEnum):
    """What a gate masks, as its owner allows. Each value includes the lower ones."""

    UNKNOWN = 0  # as AVERAGES, but the gate drops other arrays without a word
    AVERAGES = 1  # of the arrays of a Train message
    SUMS = 2  # of those arrays too
    OWN_ARRAYS = 3  # also arrays that the hub has not sent, and replies to queries


class Message(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(
        frozen=True, extra="forbid", ser_json_bytes="base64", val_json_bytes="base64", allow_inf_nan=False
    )

    def digest(self) -> bytes:
        """Return what is signed: all fields but the signature."""
        return keys.derive(type(self).__name__, self.model_dump_json(exclude={"signature"}))


class Introduce(Message):
    step: Literal["Introduce"] = "Introduce"


class Identity(Message):
    """A gate in one training. terms: the digest of what it was asked to run."""

    gate_key: Key
    sealing_key: Key
    terms: Key
    signature: Signed = bytes(64)


class Sums(enum.StrEnum):
    """What the private datasets of a round add up.

    The first two also ask for offers with `SumNoise.accepts_even_shares`. A training that began
    before 0.10.0 keeps the last two, as its journal has recorded.
    """

    ARRAYS = "EvenArrays"
    METRICS = "EvenMetrics"
    OLDER_ARRAYS = "Arrays"
    OLDER_METRICS = "Metrics"

    @property
    def is_of_metrics(self) -> bool:
        return self in (Sums.METRICS, Sums.OLDER_METRICS)

    @property
    def asks_for_even_shares(self) -> bool:
        return self in (Sums.ARRAYS, Sums.METRICS)


class Invitation(Message):
    """Begins a round.

    question: the digest of the message that all invited members will get.
    sums: asks for offers with `SumNoise`. It is omitted unless it is set, as in stored invitations.
    """

    step: Literal["Invitation"] = "Invitation"
    members: Annotated[tuple[Identity, ...], Field(max_length=_MOST)]
    invited: Annotated[tuple[Index, ...], Field(max_length=_MOST)]
    question: Key
    sums: Annotated[Sums | None, Field(exclude_if=operator.not_)] = None


class Noise(Message):
    """The noise that a member needs in the sum: sigma steps of this size."""

    step: Annotated[float, Field(gt=1e-30, lt=1e30)]
    sigma: Annotated[float, Field(gt=0, lt=1e30)]

    @property
    def meaning(self) -> tuple[object, ...]:
        """What the member's integers stand for. Members can share noise only if this is equal."""
        return (self.step,)


class MetricRange(Message):
    """A metric whose range is mapped to -1 to 1."""

    name: Annotated[str, Field(max_length=128)]
    minimum: float
    maximum: float


class SumNoise(Noise):
    """The noise of an undivided sum. Its step does not depend on the size of the dataset.

    divisor: the member's persons or parts. The hub divides the sum once, by those of all members in it.
    metrics: what the sum's values are; empty for the arrays of a model.
    is_each_round: these metrics leave in each round, and not only in the last.
    accepts_even_shares: the member adds its part of the strictest member's noise if the round's rules say
        so. It is not in `repr`, from which a gate derives the name of a stored sum.
    """

    divisor: Annotated[int, Field(ge=1, le=2**53)]
    metrics: Annotated[tuple[MetricRange, ...], Field(max_length=MAXIMUM_METRICS)] = ()
    is_each_round: bool = False
    accepts_even_shares: Annotated[bool, Field(exclude_if=operator.not_, repr=False)] = False

    @property
    def meaning(self) -> tuple[object, ...]:
        return self.step, self.metrics, self.is_each_round


class Offer(Message):
    """A member's public values for one round.

    context: the digest of the invitation and its label.
    holders: the invited members that it knows, itself included. Only they get shares.
    known_members: how many of them must be in a sum with its update.
    weight: the examples that its owner declares.
    """

    member: Index
    context: Key
    mask_key: Key
    seed_digest: Key
    holders: Annotated[tuple[Index, ...], Field(max_length=_MOST)]
    known_members: Annotated[int, Field(ge=gate_terms.MINIMUM_MEMBERS, le=_MOST)]
    weight: Annotated[int, Field(ge=1, le=MAXIMUM_WEIGHT)]
    noise: SumNoise | Noise | None
    signature: Signed = bytes(64)


class Offered(Message):
    """Answers an invitation with a gate's keys and shares.

    sealed: by holder, its shares of seed and mask key, which only it can decrypt.
    """

    offer: Offer
    sealed: Sealed


class View(Message):
    """The offers of a round, ordered by member."""

    offers: Annotated[tuple[Offer, ...], Field(min_length=1, max_length=_MOST)]


class Receipt(Message):
    """Comes with a masked update. signature: of the View. masked: the positions of its masked arrays."""

    signature: Signed
    masked: tuple[int, ...]


class MetricsReceipt(Receipt):
    """Is the masked reply to an evaluation.

    sums: one for each of the offered metrics; empty in a round in which no metrics leave.
    sigma: the standard deviation of the noise that this member has added to each, in steps.
    """

    sums: Annotated[tuple[Annotated[int, Field(ge=0, lt=2**64)], ...], Field(max_length=MAXIMUM_METRICS)]
    sigma: Annotated[float, Field(ge=0, lt=1e30)]


class Plan(Message):
    """What a round masks, if all of its gates are able to. Without one: the average of the sent arrays.

    has_model: the sent arrays are averaged, with the arrays that a reply adds to their records. All other
        arrays are summed.
    has_own_arrays: a reply may have arrays that the hub has not sent.
    """

    has_model: bool
    has_own_arrays: bool

    @property
    def has_only_own_arrays(self) -> bool:
        """Arrays in the message are then input for the app, and no form for its reply."""
        return self.has_own_arrays and not self.has_model

    @property
    def needed_capability(self) -> Capability:
        return Capability.OWN_ARRAYS if self.has_own_arrays else Capability.SUMS


class PlannedReceipt(Receipt):
    """Describes a masked update that follows the hub's plan.

    own_types: the type of the values of each masked array that the hub has not sent, in order.
    """

    own_types: Annotated[tuple[OwnType, ...], Field(max_length=MAXIMUM_OWN_ARRAYS)]


class Arrivals(Message):
    """Tells the gates whose updates have arrived.

    receipts: the signature in the Receipt of each member whose update is in the sum.
    """

    step: Literal["Arrivals"] = "Arrivals"
    view: View
    receipts: dict[Index, Signed]


class Signature(Message):
    signature: Signed


class Unmask(Message):
    """Asks a gate for the shares that remove the masks.

    signatures: of the Arrivals, by member. sealed: for this gate, by the member that made them.
    """

    step: Literal["Unmask"] = "Unmask"
    arrivals: Arrivals
    signatures: dict[Index, Signed]
    sealed: Sealed


class Shares(Message):
    shares: dict[Index, Annotated[bytes, Field(max_length=shamir.SHARE_BYTES)]]


class Step(pydantic.RootModel[Introduce | Invitation | Arrivals | Unmask]):
    """The content of a message of MESSAGE_TYPE."""

    root: Annotated[Introduce | Invitation | Arrivals | Unmask, Field(discriminator="step")]


_Parsed = TypeVar("_Parsed", bound=pydantic.BaseModel)


def parse(kind: type[_Parsed], text: object) -> _Parsed:
    """Return a message of this kind from its JSON. Raises: StepRefusedError."""
    if not isinstance(text, str) or len(text) > MAXIMUM_CHARACTERS:
        raise StepRefusedError(f"the {kind.__name__} of secure aggregation is missing or too long")
    try:
        return kind.model_validate_json(text)
    except pydantic.ValidationError as error:
        raise StepRefusedError(f"the {kind.__name__} of secure aggregation cannot be read") from error


def text_in(header: pb.MessageHeader, name: str = RECORD) -> str | None:
    entries = (entry for record in header.records if record.name == name for entry in record.config.entries)
    return next((entry.value.text for entry in entries), None)


def attach(header: pb.MessageHeader, message: Message) -> None:
    header.has_content = True
    record = header.records.add(name=PLAN_RECORD if isinstance(message, Plan) else RECORD)
    record.config.entries.add(name=FIELD).value.text = message.model_dump_json()


def plan_in(header: pb.MessageHeader) -> Plan | None:
    """Return the hub's plan in a message; None if it has none. Raises: StepRefusedError."""
    text = text_in(header, PLAN_RECORD)
    return None if text is None else parse(Plan, text)


def question_of(header: pb.MessageHeader) -> bytes:
    """Return the digest of a message's type, model and settings."""
    records = (record for record in header.records if record.name != RECORD)
    serialised = (record.SerializeToString(deterministic=True) for record in records)
    return keys.derive("question", header.message_type, *serialised)
