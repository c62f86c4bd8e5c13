"""Finds out whether a client's state fits the journal, and says it if not. Pure.

Each reply names the message after which the client's state had last changed, before and after the answer. So
the aggregator sees a state that is lost, older or later without seeing the state itself.
"""

from __future__ import annotations

import collections
import dataclasses
import enum
from collections.abc import Callable, Iterable, Mapping, Sequence

from federation.api import sentences, training
from federation.models import cards
from federation.wire.messages import state_marks
from federation.wire.streams import outbox

JOURNAL = "journal"
"""In place of a part of a client's state: the journal lacks messages that the client has answered."""

SCRIPT = "variables or files"
"""The part of a script's state that its client has reported as lost."""

_NAMED_GROUPS = 5
_ACCEPT = "To accept that, set spec.client.onStateLoss to Continue."


class Kind(enum.StrEnum):
    LOST = "Lost"
    OLDER = "Older"
    LATER = "Later"


@dataclasses.dataclass(frozen=True, order=True)
class Loss:
    """One part of one cluster's state that did not fit."""

    round: int
    part: str
    kind: Kind
    cluster: str

    def to_card(self) -> cards.StateLoss:
        return cards.StateLoss(cluster=self.cluster, round=self.round, part=self.part, kind=self.kind)


def compare(before: str, expected: str, answered: str, is_recorded: Callable[[str], bool]) -> Kind | None:
    """Return what is wrong with the state from which a client has answered a message.

    before: the message after which that state had last changed; empty if it never has.
    expected: the same, according to the client's last reply.
    """
    if before and (not is_recorded(before) or outbox.is_same_message(before, answered)):
        return Kind.LATER
    if not is_recorded(expected):  # it is empty, or was discarded
        return None
    if outbox.number_of(expected) >= outbox.number_of(answered):
        return None  # the reply is sent again, after a later one was seen
    if not before:
        return Kind.LOST
    # It may be newer than expected, after a message whose reply was no longer needed.
    return Kind.OLDER if outbox.number_of(before) < outbox.number_of(expected) else None


def select_reportable(misfits: Sequence[tuple[str, Kind]]) -> list[tuple[str, Kind]]:
    """Omit a script's first start unless its loss is the only sign of a new volume.

    That record never changes, so it also fits a journal that has gone back.
    """
    has_other_loss = any(part != state_marks.FIRST_START and kind is Kind.LOST for part, kind in misfits)
    return [
        (part, kind)
        for part, kind in misfits
        if part != state_marks.FIRST_START or (kind is Kind.LOST and not has_other_loss)
    ]


def list_fatal_kinds(spec: training.FederatedTrainingSpec, *, stops_by_default: bool) -> frozenset[Kind]:
    """Return the kinds of loss that end a training. With RestartRound, discarded work is accepted."""
    choice = spec.client.on_state_loss
    if not (stops_by_default if choice is None else choice is training.OnStateLoss.FAIL):
        return frozenset()
    restarts_rounds = spec.server.on_divergence is training.OnDivergence.RESTART_ROUND
    return frozenset(Kind) - ({Kind.LATER} if restarts_rounds else set())


def describe_failure(losses: Iterable[Loss], fatal_kinds: frozenset[Kind]) -> str:
    """Return why a training must not go on; empty if it may. Repeated work and generators are no loss."""
    fatal = [loss for loss in losses if loss.kind in fatal_kinds and loss.part in (state_marks.STATE, SCRIPT)]
    step = _ACCEPT
    if any(loss.part == SCRIPT for loss in fatal):
        step = f"The client's log at its edge names them. {step}"
    return f"{describe(fatal)} {step}" if fatal else ""


def describe_damage(cluster: str) -> str:
    return (
        f"The client at {cluster} cannot read the ClientApp's saved state, and its log has the cause. "
        f"Without that state, the model may differ from an unbroken run's. {_ACCEPT}"
    )


def describe_resets(variables: Mapping[str, Sequence[str]]) -> list[str]:
    """Return a sentence about the module variables that restarts have reset, given by cluster."""
    if not variables:
        return []
    names = sorted({name for names in variables.values() for name in names})
    return [
        f"A restart of the ClientApp at {sentences.listed(sorted(variables), _NAMED_GROUPS)} has reset "
        f"{sentences.listed(names, _NAMED_GROUPS)}, which messages had changed. Unless that is only a cache, "
        "the model may differ from an unbroken run's; keep such values in context.state."
    ]


_WHAT = {
    Kind.LOST: "{clusters} had lost the ClientApp's {part}",
    Kind.OLDER: "{clusters} had gone back to the ClientApp's {part} of an earlier round",
    Kind.LATER: "{clusters} had kept the ClientApp's {part} from work that was discarded",
}


def describe(losses: Iterable[Loss]) -> str:
    """Return sentences for the status; empty if there are no losses."""
    groups: dict[tuple[int, str, Kind], list[str]] = collections.defaultdict(list)
    for loss in sorted(losses, key=lambda loss: (loss.round, loss.part != JOURNAL, loss)):
        groups[loss.round, loss.part, loss.kind].append(loss.cluster)
    texts = []
    for (number, part, kind), clusters in list(groups.items())[:_NAMED_GROUPS]:
        clause = _WHAT[kind].format(clusters=sentences.listed(clusters), part=part)
        if part == JOURNAL:
            clause = f"the journal lacked work that {sentences.listed(clusters)} had done, so it is repeated"
        texts.append(f"In round {number}, {clause}.")
    if len(groups) > _NAMED_GROUPS:
        texts.append("The model's card lists more.")
    if any(part != JOURNAL for _, part, _ in groups):
        texts.append("The model may differ from an unbroken run's.")
    return " ".join(texts)
