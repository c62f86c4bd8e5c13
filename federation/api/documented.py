"""An enum whose members carry the text for the reference."""

from __future__ import annotations

from enum import StrEnum


class Documented(StrEnum):
    """A string enum whose members each have a description: `NAME = "Value", "doc"`."""

    doc: str

    def __new__(cls, value: str, doc: str = "") -> Documented:
        """Create the member from its value and its sentence."""
        member = str.__new__(cls, value)
        member._value_ = value
        member.doc = doc
        return member
