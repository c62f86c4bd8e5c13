"""The parts of a client's state that a reply has marks for. See `StateMark` in hanse.proto."""

from __future__ import annotations

from typing import Final

STATE: Final = "context.state"
GENERATORS: Final = "random generators"
PARTS: Final = (STATE, GENERATORS)
