"""Times of options, and ages as tables show them. Pure: the time is an argument."""

from __future__ import annotations

from datetime import datetime
from typing import Any

import click
import typer

from hanse.common.session import time_spans
from hanse.common.session.errors import Refused


class Duration(click.ParamType):  # type: ignore[type-arg]  # generic only in newer versions of click
    """The type of an option that takes a time: a plain number is in seconds."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        try:
            return time_spans.seconds(value)
        except Refused as error:
            self.fail(str(error), param, ctx)


DURATION = Duration()


def age(moment: str | datetime | None, now: datetime) -> str:
    """Return the time since a moment as in kubectl: 45s, 12m, 5h, 3d. A future time begins with `in`."""
    if not moment:
        return ""
    then = datetime.fromisoformat(moment) if isinstance(moment, str) else moment
    seconds = round((now - then).total_seconds())
    duration = _rough(abs(seconds))
    return duration if seconds >= 0 else f"in {duration}"


def _rough(seconds: int) -> str:
    if seconds < 120:
        return f"{seconds}s"
    if seconds < 2 * 3600:
        return f"{seconds // 60}m"
    if seconds < 2 * 86_400:
        return f"{seconds // 3600}h"
    return f"{seconds // 86_400}d"


def option(text: str) -> Any:
    """Return an option that takes a time. text: its help, with the default."""
    return typer.Option(click_type=DURATION, help=text, show_default=False)
