"""Tables for a terminal."""

from __future__ import annotations

from hanse.common.display import tables


def test_a_table_shows_nothing_that_steers_a_terminal() -> None:
    """An edge says its own labels and version; an escape sequence in them is only text."""
    assert tables.table(("A", "B"), [("\x1b[31mx\n", "")]) == "A           B\n\\x1b[31mx   -"


def test_names_that_differ_by_an_invisible_character_look_different() -> None:
    rows = [("ada",), ("ada\u200b",), ("ada\u3164",), ("\u202eada",), ("Zürich",)]
    shown = ["ada", "ada\\u200b", "ada\\u3164", "\\u202eada", "Zürich"]
    assert tables.table(("CREATOR",), rows).splitlines()[1:] == shown
