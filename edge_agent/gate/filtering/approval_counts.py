"""Counts the messages that an approval has let an app answer.

A route's own files go with its assignment. These stay, so a hub that deletes a training and creates it again
gets no new count.
"""

from __future__ import annotations

import errno
import json
import pathlib
import threading

from edge_agent.gate import routes
from federation.system import durable

_DIRECTORY = "approvals"
_lock = threading.Lock()  # several routes can have one approval


def count_message(state_directory: pathlib.Path, approval: str, count_in_training: int) -> int:
    """Count one more message, and return its place among all of the approval, from 1.

    It blocks. A damaged count is an OSError, and is never reset.
    """
    path = state_directory / _DIRECTORY / approval
    with _lock:
        try:
            earlier = int(path.read_text(encoding="ascii"))
        except FileNotFoundError:
            durable.make_directory(path.parent, mode=0o700)
            earlier = 0
        except ValueError as error:
            raise OSError(errno.EIO, "the file is damaged", str(path)) from error
        count = max(earlier + 1, count_in_training)  # the training may be older than its approval
        with durable.replacing(path) as partial:
            partial.write_text(str(count), encoding="ascii")
        return count


def read_before_start(state_directory: pathlib.Path, approval: str, route_name: str) -> int:
    """Return an approval's count as a route finds it; 0 once the hub has sent that route a message.

    It blocks briefly. A damaged count is 0 too, because the gate then lets nothing leave anyway.
    """
    try:
        count = int((state_directory / _DIRECTORY / approval).read_text(encoding="ascii"))
    except (OSError, ValueError):
        return 0
    # In this order, because a message is admitted before it is counted.
    tally = routes.locate_state(state_directory, route_name) / routes.SPOOL / routes.TALLY
    try:
        counts = json.loads(tally.read_bytes())
    except (OSError, ValueError):
        return count
    return 0 if counts.get("messages") or counts.get("app_messages") else count
