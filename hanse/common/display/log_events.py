"""Prints what the code of hub and edges logs, when a command or `import hanse` calls it."""

from __future__ import annotations

import sys
from collections.abc import Callable, MutableMapping
from typing import Any

import structlog

_LEVELS = {"debug": 0, "info": 1, "warning": 2, "error": 3, "critical": 4}


def to_stderr(least_level: Callable[[], str]) -> None:
    """Send each event to standard error as one line, so that standard output has the result alone.

    least_level: returns the level below which events are dropped.
    """

    def line(_: Any, level: str, event: MutableMapping[str, Any]) -> str:
        if _LEVELS.get(level, _LEVELS["error"]) < _LEVELS[least_level()]:
            raise structlog.DropEvent
        text = str(event.pop("event", ""))
        return f"hanse: {text}" + "".join(f" {name}={value}" for name, value in event.items())

    structlog.configure(
        processors=[structlog.processors.format_exc_info, line],
        logger_factory=structlog.PrintLoggerFactory(sys.stderr),
    )
