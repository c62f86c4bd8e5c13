"""Writes characters that a terminal or a page would hide as escapes. Pure."""

from __future__ import annotations

import re
import unicodedata

# Unicode's Default_Ignorable_Code_Point as far as Python calls it printable, and four blank symbols.
_BLANK = re.compile(
    "[\u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u3164\ufe00-\ufe0f\uffa0\U000e0100-\U000e01ef"
    "\u2800\ufffc\U00016fe4\U0001d159]"
)
_RIGHT_TO_LEFT = ("R", "AL", "AN")


def visible(text: str, *, is_code: bool = False) -> str:
    """Return one line in which each control or invisible character is written as an escape.

    Replacing such a character by a space would hide it from a reviewer.

    is_code: also escape right-to-left letters, around which a terminal turns names and operators.
    """
    if text.isascii() and text.isprintable():
        return text
    return "".join(ascii(character)[1:-1] if _hides(character, is_code) else character for character in text)


def _hides(character: str, is_code: bool) -> bool:
    if not character.isprintable():
        return character != "\t"
    return bool(_BLANK.match(character)) or (
        is_code and unicodedata.bidirectional(character) in _RIGHT_TO_LEFT
    )
