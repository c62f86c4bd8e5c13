"""The failures of a training as cards, each with its edges, rounds, error and next step. Without I/O.

A status has the failures that last, with their tracebacks. The history of rounds says when they happened, and
also has those that have passed. Everything that reports the same error goes into one card.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterable, Sequence
from typing import Any, Final

from federation.api import sentences
from federation.api.statuses import cluster_reasons, failure_text, failures, reasons
from federation.api.training import ClusterStatus
from federation.models import round_history
from hanse.common.display import failure_report

MOST_PASSED: Final = 5
"""How many cards show failures that have passed. The page lists all of them by round."""

_MOST_ROUNDS: Final = 3
_RETRY_NOTE: Final = re.compile(r"; retry \d+ of \d+ in .*")
_SHORTEST_QUOTE: Final = 8
"""A shorter error may occur in another one by chance."""


@dataclasses.dataclass(frozen=True)
class MissedReply:
    """A reply in the history that did not count."""

    round: int
    cluster: str
    outcome: str
    message: str


@dataclasses.dataclass(frozen=True)
class Ending:
    """How a training has failed, in sentences.

    effect: What the failure did to the training. If it is empty, `next_step` is the whole message.
    """

    effect: str
    next_step: str


@dataclasses.dataclass
class _Card:
    """consequence: the traceback of a ServerApp that has failed after these clients."""

    cause: failures.Cause
    rounds: set[int] = dataclasses.field(default_factory=set)
    has_passed: bool = False
    is_also_at_hub: bool = False
    consequence: str = ""


@dataclasses.dataclass(frozen=True)
class Report:
    """cards: as JSON. headline: replaces the training's message, whose parts are in a card; may be empty."""

    cards: Sequence[dict[str, Any]]
    headline: str


def list_missed(record: round_history.Round) -> list[MissedReply]:
    return [
        MissedReply(record.round, cluster, reply.outcome, reply.message)
        for phase in record.phases.values()
        for cluster, reply in phase.clusters.items()
        if reply.outcome not in ("", round_history.REPORTED)
    ]


def describe(
    causes: Sequence[failures.Cause],
    members: Sequence[ClusterStatus],
    missed: Iterable[MissedReply],
    *,
    current_round: int,
    ending: Ending | None,
    restart: str,
) -> Report:
    """Return the cards of a training.

    Args:
        causes: Those in its status.
        members: The entries of status.clusters.
        missed: From its history, oldest first.
        current_round: The current or last round; 0 before the first.
        ending: None unless the training has failed.
        restart: How the user runs the training again.
    """
    cards = _of_status([cause for cause in causes if cause.clusters])
    _add_history(cards, members, missed)
    rounds_of_members = {member.name: member.round or current_round for member in members}
    for card in cards:
        card.rounds = card.rounds or {rounds_of_members.get(name, 0) for name in card.cause.clusters}
    fatal = next((card for card in cards if current_round in card.rounds and not card.has_passed), None)
    if at_hub := next((cause for cause in causes if not cause.clusters), None):
        fatal = _add_hub(cards, at_hub, fatal, current_round)
    if ending is None:
        return Report([_document(card, _advise(card, restart)) for card in cards], "")

    fatal = fatal or next((card for card in cards if not card.has_passed), None)
    effect, step = _without_errors(ending.effect, cards), ending.next_step
    if fatal is None:  # the message is all that is known
        fatal = _Card(failures.Cause("", errors={effect or step: []}), {current_round})
        effect, step = "", step if effect else ""
    documents = [_document(card, _advise(card, restart)) for card in cards if card is not fatal]
    return Report([_document(fatal, step), *documents], effect or "The training has failed.")


def _of_status(causes: Iterable[failures.Cause]) -> list[_Card]:
    cards: list[_Card] = []
    for cause in causes:
        if card := _find_card(cards, cause):
            _merge(card.cause, cause)
        else:
            cards.append(_Card(_merge(failures.Cause(cause.reason), cause)))
    return cards


def _add_history(cards: list[_Card], members: Sequence[ClusterStatus], missed: Iterable[MissedReply]) -> None:
    lasting = {
        (member.name, member.reason): member for member in members if failure_report.has_failed(member)
    }
    rounds_by_reply: dict[tuple[str, str, str], set[int]] = {}
    for reply in missed:
        if reply.outcome in cluster_reasons.UNUSABLE_REPLIES or (reply.cluster, reply.outcome) in lasting:
            rounds_by_reply.setdefault((reply.cluster, reply.outcome, reply.message), set()).add(reply.round)
    for (cluster, outcome, message), rounds in rounds_by_reply.items():
        entry = ClusterStatus(
            name=cluster, state=reasons.ClusterState.FAILED, reason=outcome, message=message
        )
        (cause,) = failure_text.of_clusters([entry])
        member = lasting.get((cluster, outcome))
        card = _find_card(cards, cause)
        if card is None and member is not None and member.round in rounds:
            # The status may explain the exception in other words, such as by a field of a manifest.
            card = next((other for other in cards if cluster in other.cause.clusters), None)
        if card is None:
            if sum(other.has_passed for other in cards) >= MOST_PASSED:
                continue
            card = _Card(failures.Cause(outcome), has_passed=True)
            cards.append(card)
        if cluster not in card.cause.clusters:
            _merge(card.cause, cause)
        card.rounds |= rounds


def _add_hub(cards: list[_Card], cause: failures.Cause, fatal: _Card | None, current_round: int) -> _Card:
    """Add the failure at the hub, which has ended the training, and return its card."""
    texts = [*cause.errors, cause.details]
    for card in cards:
        if any(_is_quoted(error, text) for error in card.cause.errors for text in texts):
            card.is_also_at_hub, card.has_passed = True, False
            card.rounds.add(current_round)
            return card
    if fatal is not None:  # a ServerApp that gets no usable reply often raises
        fatal.consequence = cause.details
        return fatal
    cards.append(_Card(cause, {current_round}))
    return cards[-1]


def _find_card(cards: Sequence[_Card], cause: failures.Cause) -> _Card | None:
    return next((card for card in cards if _is_same(card.cause, cause)), None)


def _is_same(left: failures.Cause, right: failures.Cause) -> bool:
    """Whether two causes have one type of error in one place, or one text of which only one has a place."""
    if left.location != right.location:
        has_same_text = not set(map(_bare, left.errors)).isdisjoint(map(_bare, right.errors))
        return has_same_text and not (left.location and right.location)
    return not set(map(_kind, left.errors)).isdisjoint(map(_kind, right.errors))


def _merge(target: failures.Cause, other: failures.Cause) -> failures.Cause:
    target.location = target.location or other.location
    if not target.details:
        target.details, target.frames = other.details, other.frames
    for error, clusters in other.errors.items():
        text = next((known for known in target.errors if _bare(known) == _bare(error)), error)
        target.errors.setdefault(text, []).extend(clusters)
    return target


def _bare(error: str) -> str:
    return _RETRY_NOTE.sub("", error).rstrip(".")


def _kind(error: str) -> str:
    """Return the type of an exception or the name of a check. Other errors may differ in their numbers."""
    return re.sub(r"[\d.]+", "", _bare(error).partition(":")[0])


def _is_quoted(error: str, text: str) -> bool:
    return len(_bare(error)) >= _SHORTEST_QUOTE and _bare(error) in text


def _without_errors(text: str, cards: Sequence[_Card]) -> str:
    """Return a sentence without its quotes of the cards' errors, which are usually in parentheses."""
    for error in (error for card in cards for error in card.cause.errors):
        if _is_quoted(error, text):
            text = re.sub(rf" \([^()]*{re.escape(_bare(error))}[^()]*\)", "", text)
            text = text.replace(_bare(error), "the error below")
    return text


def _advise(card: _Card, restart: str) -> str:
    is_of_app = card.cause.reason == reasons.ClusterReason.CLIENT_APP_FAILED
    remedy = "Fix the app or the data" if is_of_app else "Remove the cause"
    if card.has_passed:
        return f"The failed replies did not count. If you need them, {remedy.lower()}, then {restart}."
    return f"The failed replies do not count. {remedy}, then {restart}."


def _describe_rounds(rounds: set[int]) -> str:
    numbers = sorted(rounds - {0})
    if not numbers:
        return "before the first round"
    if len(numbers) == 1:
        return f"in round {numbers[0]}"
    if numbers[-1] - numbers[0] == len(numbers) - 1:
        return f"in rounds {numbers[0]} to {numbers[-1]}"
    return f"in rounds {sentences.listed(list(map(str, numbers)), _MOST_ROUNDS)}"


def _document(card: _Card, next_step: str) -> dict[str, Any]:
    cause, at_hub = card.cause, " and at the hub" if card.is_also_at_hub else ""
    return {
        "title": f"{failure_report.title(cause)}{at_hub} {_describe_rounds(card.rounds)}",
        "clusters": cause.clusters,
        "rounds": sorted(card.rounds),
        "errors": list(filter(None, cause.error_lines())),
        "location": cause.location,
        "frames": [{"location": frame.location, "code": frame.code} for frame in cause.frames],
        "details": cause.details,
        "hasPassed": card.has_passed,
        "consequence": card.consequence,
        "nextStep": next_step,
    }
