"""Keeps the environment variables that a script's messages have changed.

A script may restore them from its own file while it loads, and that file is rewound. Other variables are left
as they are, because a new pod has its own addresses and GPUs.
"""

from __future__ import annotations

import json
import os
from typing import Any, Final

from flwr.app import ConfigRecord, RecordDict

from edge_agent.client.scripts import losses

RECORD: Final = "hanse.dev/script-environment"
_CHANGES, _DATA_REVISION = "changes", "data-revision"

_Changes = dict[str, str | None]
"""None stands for a variable that is not set."""


class ScriptEnvironment:
    """Call `begin` and `save` around each message."""

    def __init__(self, data_revision: int) -> None:
        self._data_revision = data_revision
        self._changes: _Changes = {}
        self._originals: _Changes = {}
        """The values of the changed variables after loading."""
        self._before: dict[str, str] = {}
        self.lost: list[str] = []

    def begin(self, state: RecordDict) -> None:
        """Set the variables of this state, which a restart or another attempt at a message may lack."""
        record: Any = state.pop(RECORD, {})
        changes: _Changes = json.loads(record.get(_CHANGES, "{}"))
        if changes and record[_DATA_REVISION] != self._data_revision:  # a value may come from the rows
            changes, self.lost = {}, [losses.describe_reload("the script's environment")]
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
