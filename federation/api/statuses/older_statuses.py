"""Reads the ending from a status of a FederatedTraining that an earlier release has stored. Pure.

`training.read_status` applies it, so all other code knows only today's format. Up to 0.8.0, a status had no
`ending`, and its parts are read from the last message. Do not change these texts together with a message.
"""

from __future__ import annotations

import re

from federation.api.statuses import older_wording
from federation.api.statuses.training_ending import Ending, EndingNotice, NoticeReason, build_notice

_NOTICES = {
    NoticeReason.NOT_EXACT: (
        "A client restarted without a part of its state, so the model may differ from an unbroken run's."
    ),
    NoticeReason.ROUND_IS_FINAL: (
        "Secure aggregation cannot repeat this round with the missing clusters, because the difference of "
        "two sums would reveal their updates."
    ),
}
_DIVERGENCE = re.compile(
    r"The training has diverged: (.*?); (?:(try a lower learning rate)|a warning about its arrays has the "
    r"cause)\."
)
_RESTART = older_wording.RESTART_ON_HUB.pattern
_RETRY = r"continue(?: in round (?P<round>\d{1,9}))? with `hanse trainings retry \S+`"
_IF_OUTSIDE = "If the cause is outside the app, remove it, and"
_ADVICE = tuple(
    re.compile(rf"(?P<cause>.*){advice}\.? ?(?P<notices>.*)")
    for advice in (
        rf" {_IF_OUTSIDE} {_RETRY}\. Otherwise (?P<remedy>.*), then {_RESTART}",
        rf" (?:{_IF_OUTSIDE}|When the cause is removed,) {_RETRY}",
        rf"; (?P<remedy>[^;]*), then (?:{_RESTART}|{_RETRY})",
    )
)


def read_ending(line: str) -> Ending:
    """Return the parts of a last message: `CAUSE; REMEDY, then delete the training…`."""
    notices = []
    if divergence := _DIVERGENCE.search(line):
        reason = NoticeReason.LOSS_DIVERGED if divergence[2] else NoticeReason.ARRAYS_DIVERGED
        notices.append(EndingNotice(reason=reason, details=divergence[1]))
        line = line.replace(f" {divergence[0]}", "")
    for reason, sentence in _NOTICES.items():
        if sentence in line:
            notices.append(EndingNotice(reason=reason))
            line = line.replace(f" {sentence}", "")

    advice = next(filter(None, (pattern.fullmatch(line) for pattern in _ADVICE)), None)
    if advice is None:
        return Ending(cause=line, notices=tuple(notices))
    if advice["notices"]:
        notices.insert(0, build_notice(advice["notices"]))
    retry_round = int(advice["round"] or 0) if "`hanse trainings retry" in line else None
    remedy = advice.groupdict().get("remedy", "")
    return Ending(cause=advice["cause"], remedy=remedy, notices=tuple(notices), retry_round=retry_round)
