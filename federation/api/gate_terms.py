"""Bounds and names that the resources share with the gate, which imports no resource."""

from typing import Final

MINIMUM_MEMBERS: Final = 3
"""The fewest members of a masked sum. Of two, each could compute the other's update from the model."""
MAXIMUM_MEMBERS: Final = 100
LONGEST_ROUND_SECONDS: Final = 86_400

KNOWN_MEMBERS: Final = "hanse-known-members"
"""The ConfigMap in the agent's namespace with the keys of other owners' gates."""
AGGREGATORS: Final = "hanse-aggregators"
"""The ConfigMap in the agent's namespace with the confidential aggregators that the gate accepts."""
