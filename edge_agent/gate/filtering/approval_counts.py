"""Counts the messages that an approval has let an app answer.

A route's own files go with its assignment. These stay, so a hub that deletes a training and creates it again
gets no new count.
"""

from __future__ import annotations

import errno
import pathlib
import threading

import pydantic

from edge_agent.gate import routes
from federation.system import durable

DIRECTORY = "approvals"

_lock = threading.Lock()  # several routes can have one approval


class Tally(pydantic.BaseModel, frozen=True):
    """The counts in a route's spool: all messages of the hub, and those for the app."""

    messages: int = 0
    app_messages: int = 0


def count_message(state_directory: pathlib.Path, approval: str, count_in_training: int) -> int:
    """Count one more message, and return its place among all of the approval, from 1.

    It blocks. A damaged count is an OSError, and is never reset.
    """
    path = state_directory / DIRECTORY / approval
    with _lock:
        # The training may be older than its approval.
        count = max(read_count(state_directory, approval) + 1, count_in_training)
        if not path.parent.exists():
            durable.make_directory(path.parent, mode=0o700)
        with durable.replacing(path) as partial:
            partial.write_text(str(count), encoding="ascii")
        return count


def read_count(state_directory: pathlib.Path, approval: str) -> int:
    """Raises: OSError if the count is damaged."""
    path = state_directory / DIRECTORY / approval
    try:
        return int(path.read_text(encoding="ascii"))
    except FileNotFoundError:
        return 0
    except ValueError as error:
        raise OSError(errno.EIO, "the file is damaged", str(path)) from error


def read_tally(state_directory: pathlib.Path, route_name: str) -> Tally:
    """Return zeros if the route has none that can be read. It blocks briefly."""
    path = routes.locate_state(state_directory, route_name) / routes.SPOOL / routes.TALLY
    try:
        return Tally.model_validate_json(path.read_bytes())
    except (OSError, ValueError):
        return Tally()


def read_before_start(state_directory: pathlib.Path, approval: str, route_name: str) -> int:
    """Return an approval's count as a route finds it; 0 once the hub has sent that route a message.

    It blocks briefly. A damaged count is 0 too, because the gate then lets nothing leave anyway.
    """
    try:
        count = read_count(state_directory, approval)
    except OSError:
        return 0
    # In this order, because a message is admitted before it is counted.
    return count if read_tally(state_directory, route_name) == Tally() else 0
