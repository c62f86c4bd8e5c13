"""Keeps the environment variables that a script has changed while it handled messages.

A script cannot be relied on to restore them. Even if it reads them from its own file during the load, `files`
has rewound that file to its state before the first message. All other variables are left alone, because a new
pod has its own addresses and GPUs.
"""

from __future__ import annotations

import json
import os
from typing import Any, Final

from flwr.app import ConfigRecord, RecordDict

RECORD: Final = "hanse.dev/script-environment"
_CHANGES, _DATA_REVISION = "changes", "data-revision"

_Changes = dict[str, str | None]
"""Values by variable name, with None for a variable that is not set."""


class ScriptEnvironment:
    """Records the changes in `context.state`. Call `begin` before each message and `save` after it."""

    def __init__(self, data_revision: int) -> None:
        self._data_revision = data_revision
        self._changes: _Changes = {}
        self._originals: _Changes = {}
        """The value that each changed variable had after the load."""
        self._before: dict[str, str] = {}
        self.dropped: list[str] = []

    def begin(self, state: RecordDict) -> None:
        """Make the environment match this state.

        They differ after a restart, and when a failed message is retried from the state before it.
        """
        record: Any = state.pop(RECORD, {})
        changes: _Changes = json.loads(record.get(_CHANGES, "{}"))
        if changes and record[_DATA_REVISION] != self._data_revision:  # it may hold withdrawn data
            changes, self.dropped = {}, ["the script's environment"]
        if changes != self._changes:
            for name, value in (self._originals | changes).items():
                self._originals.setdefault(name, os.environ.get(name))
                if value is None:
                    os.environ.pop(name, None)
                else:
                    os.environ[name] = value
        self._changes, self._before = changes, dict(os.environ)

    def save(self, state: RecordDict) -> None:
        for name, _ in os.environ.items() ^ self._before.items():
            self._originals.setdefault(name, self._before.get(name))
            self._changes[name] = os.environ.get(name)
        if self._changes:
            changes = json.dumps(self._changes, sort_keys=True)
            state[RECORD] = ConfigRecord({_CHANGES: changes, _DATA_REVISION: self._data_revision})
