"""The keys by which an edge tells the check of disclosure what its owner has set.

They travel in the node config, which the hub cannot change. An app need not pass its node config to the
reader of tables. So the client publishes it while it calls the app, and the reader looks here.
"""

from __future__ import annotations

import contextlib
import contextvars
from collections.abc import Iterator, Mapping
from typing import Final

RESERVED_PREFIX: Final = "hanse."
"""Only the agent sets a key that begins so. It ignores such a key in the nodeConfig of a dataset."""
COLUMNS: Final = "hanse.columns"
"""`spec.columns` of the EdgeDataset, as JSON."""
MASKED: Final = "hanse.masked"
"""The client's arrays leave only in a sum with those of members that the owner knows."""
PRIVATE: Final = "hanse.private"
"""The gate adds noise to all that leaves."""
MINIMUM_PERSONS: Final = "minimum-persons"
PERSONS_PER_TERM: Final = "persons-per-term"
"""The fields of `spec.disclosure`. Owners of 0.5.0 wrote these two keys into nodeConfig, and still can."""
RANDOM_PART: Final = "random-part"
"""A simulation sets it while its edges have random parts of one table, which cannot differ in their units."""
DEFAULT_MINIMUM_PERSONS: Final = 5
DEFAULT_PERSONS_PER_TERM: Final = 3

_NODE_CONFIG: Final = contextvars.ContextVar[Mapping[str, object] | None]("node_config", default=None)


@contextlib.contextmanager
def publish(node_config: Mapping[str, object]) -> Iterator[None]:
    token = _NODE_CONFIG.set(node_config)
    try:
        yield
    finally:
        _NODE_CONFIG.reset(token)


def get_published() -> Mapping[str, object]:
    """Return the node config of the client that calls the app now; an empty one outside a client."""
    return _NODE_CONFIG.get() or {}
