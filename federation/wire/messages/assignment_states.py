"""The states that an edge reports for an assignment."""

from __future__ import annotations

import enum


class AssignmentState(enum.StrEnum):
    """The enum of this name in hanse.proto, without its prefix."""

    UNSPECIFIED = "UNSPECIFIED"
    """No edge sends it. A hub takes it for a state that it does not know."""
    PREPARING = "PREPARING"
    RUNNING = "RUNNING"
    REFUSED = "REFUSED"
    FAILED = "FAILED"
    STOPPED = "STOPPED"
    WAITING = "WAITING"
