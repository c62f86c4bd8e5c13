"""An aggregator and clients that keep nothing for the time after their death: the rest is what that costs.

Python imports this module at its start where its directory is on PYTHONPATH, which only the benchmark does.
Then the journal's index is not written, nothing is synced, no snapshot is taken, and clients keep neither
state nor replies. Replies' arrays still go to files as they come: memory does not hold them.
"""

import sys
from typing import Any


def _aggregator() -> None:
    from coordinator.aggregator.journal import database
    from federation.system import durable, operating_system

    def flush(self: Any) -> Any:
        pending = self._buffer.begin_write()
        self._number += len(pending.rows)
        self._buffer.end_write()
        return pending.callbacks

    database.Journal._flush = flush  # type: ignore[method-assign]
    database.Journal.compact = lambda *_: None  # type: ignore[method-assign]
    durable.sync = lambda *_: None
    operating_system.begin_sync = lambda *_: None


def _client() -> None:
    from edge_agent.client import app

    app._create_saved_state = lambda _: None  # type: ignore[assignment]


def _begin() -> None:
    arguments = sys.orig_argv
    module = arguments[arguments.index("-m") + 1] if "-m" in arguments[:-1] else ""
    {"coordinator.aggregator": _aggregator, "edge_agent.client": _client}.get(module, lambda: None)()


_begin()
