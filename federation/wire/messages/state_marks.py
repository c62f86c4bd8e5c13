"""The parts of a client's state that a reply has marks for. See `StateMark` in hanse.proto."""

from __future__ import annotations

from typing import Final

STATE: Final = "context.state"
GENERATORS: Final = "random generators"
FIRST_START: Final = "record of its first start"
"""A script's seed, and the digests by which a restart checks that it has loaded the same values."""
PARTS: Final = (STATE, GENERATORS, FIRST_START)

MOST_VARIABLES: Final = 20
"""How many reset variables of a client are named."""


def is_variable_name(name: str) -> bool:
    """Whether a text is a name such as `job.SEEN`, so that it may go into a model's card."""
    return len(name) <= 200 and all(part.isidentifier() for part in name.split("."))
