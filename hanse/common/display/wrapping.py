"""Breaks prose between words, where a terminal would cut it at its last column."""

from __future__ import annotations

import re

from rich import cells
from rich.console import Console

_WORD = re.compile(r" *(?:`[^`]*`|[^ ])+")
"""A word with the spaces before it. A command in backticks counts as one word, so that it can be copied."""


def wrap(line: str, width: int, indent: int) -> str:
    """Return a line as several with a hanging indent. A long path or command stays whole."""
    lines = [line[:indent]]
    for word in _WORD.findall(line[indent:]):
        if cells.cell_len(lines[-1] + word) > width and lines[-1][indent:]:
            lines.append(" " * indent + word.lstrip())
        else:
            lines[-1] += word
    return "\n".join(lines)


def print_prose(console: Console, line: str, indent: int = 0) -> None:
    """Print a line of prose. In a file it stays one line, so that grep finds all of it."""
    if console.is_terminal:
        line = "\n".join(wrap(part, console.width, indent) for part in line.split("\n"))
    console.print(line, highlight=False, markup=False, emoji=False, soft_wrap=True)
