"""Decides which of two agents with one cluster's certificate gets the session. Pure.

A copied virtual machine or a restored backup has the same keys, so only a random name of the process tells
two agents apart. A restarted agent has a new name too, but its predecessor stops sending. So the *holder* of
the session keeps it while it sends, and the caller waits. If both are still there after OVERLAP_SECONDS, the
caller is a *duplicate*. It remembers that, so a restart of the hub or the holder does not let it in.
The price: an agent whose predecessor vanished without closing its connection waits up to 15 s.

All times are Unix seconds.
"""

from __future__ import annotations

import dataclasses
import enum

OVERLAP_SECONDS = 35.0
"""How long an agent may run beside its successor. A pod has 30 seconds to stop."""

FORGET_SECONDS = 90.0
"""A caller that was silent for this time is gone. Agents call at least twice a minute."""

SILENT_HEARTBEATS = 1.5
"""After this many intervals without a message, the holder has lost its node or its link."""


class Verdict(enum.Enum):
    ADMIT = "the caller gets the session"
    WAIT = "the holder may be about to end"
    DUPLICATE = "two agents run"


@dataclasses.dataclass(frozen=True, slots=True)
class Caller:
    """Describes an agent that asks for a session.

    instance: the name of its process.
    is_duplicate: a hub has told this process that it is one.
    """

    instance: str
    is_duplicate: bool = False


@dataclasses.dataclass(slots=True)
class Holder:
    """The agent that has a cluster's session. issued_at: of its certificate."""

    instance: str
    issued_at: float
    heard_at: float
    first_contested_at: float | None = None
    last_contested_at: float | None = None

    def is_contested(self, now: float) -> bool:
        return self.last_contested_at is not None and now - self.last_contested_at < FORGET_SECONDS

    def judge(self, caller: Caller, now: float, heartbeat_seconds: float) -> Verdict:
        """Return what happens to a caller, and remember that it has called."""
        if caller.instance and caller.instance == self.instance:
            return Verdict.ADMIT  # the holder itself, whose link broke
        if not caller.is_duplicate and now - self.heard_at > SILENT_HEARTBEATS * heartbeat_seconds:
            return Verdict.ADMIT
        if self.first_contested_at is None or not self.is_contested(now):
            self.first_contested_at = now
        self.last_contested_at = now
        has_outlasted = self.heard_at > self.first_contested_at + OVERLAP_SECONDS
        return Verdict.DUPLICATE if caller.is_duplicate or has_outlasted else Verdict.WAIT


def without_holder(caller: Caller, absent_seconds: float, grace_seconds: float) -> Verdict:
    """Return what happens to a caller while nobody has the session. A duplicate gets it only when the other
    agent has stayed away as long as the hub waits for a lost link.
    """
    return Verdict.DUPLICATE if caller.is_duplicate and absent_seconds < grace_seconds else Verdict.ADMIT
