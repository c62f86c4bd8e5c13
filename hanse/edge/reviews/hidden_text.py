"""Shows text that an editor or a terminal would hide, reorder or disguise. Pure."""

from __future__ import annotations

import contextlib
import io
import re
import tokenize
from collections.abc import Iterator, Mapping

from hanse.common.display import escapes

visible = escapes.visible

LONG_LINE_CHARACTERS = 200
MOST_LINES = 40
MOST_CHARACTERS = 2000
"""Of one line in `lines_to_look_at`."""

_PADDING = re.compile(r"(?<=\S)[ \t]{40,}|[ \t]{100,}")


def lines_to_look_at(files: Mapping[str, bytes]) -> list[str]:
    """Return the lines of an app's code that may not look like what they are, each with its place and why."""
    lines = [line for path, code in files.items() if _is_code(path) for line in _unusual_lines(path, code)]
    if len(lines) > MOST_LINES:
        lines[MOST_LINES:] = [
            f"{len(lines) - MOST_LINES:,} more such lines are not shown; reject an app that needs them"
        ]
    return lines


def _is_code(path: str) -> bool:
    return path.endswith(".py") or path == "pyproject.toml"


def _unusual_lines(path: str, code: bytes) -> Iterator[str]:
    lines = [
        line.decode(errors="backslashreplace") for line in code.removeprefix(b"\xef\xbb\xbf").splitlines()
    ]
    foreign_names = set() if code.isascii() else _lines_with_foreign_names(lines)
    for number, line in enumerate(lines, 1):
        visible_line, width = visible(line, is_code=True), len(line.expandtabs())
        if number in foreign_names:  # a Cyrillic letter can look like a Latin one
            why, visible_line = (
                "has a name with characters outside ASCII",
                visible_line.encode("ascii", "backslashreplace").decode(),
            )
        elif visible_line != line:
            why = "has characters that hide or reorder text"
        elif width > LONG_LINE_CHARACTERS or _PADDING.search(line.rstrip()):
            why = f"is {width:,} characters wide"
        else:
            continue
        visible_line = _PADDING.sub(lambda padding: f"[{len(padding[0]):,} blanks]", visible_line)
        excerpt = visible_line[:MOST_CHARACTERS].strip()
        if len(visible_line) > MOST_CHARACTERS:
            excerpt += f" [and {len(visible_line) - MOST_CHARACTERS:,} more characters]"
        yield f"{visible(path, is_code=True)}, line {number}, {why}: {excerpt}"


def _lines_with_foreign_names(lines: list[str]) -> set[int]:
    numbers = set()
    with contextlib.suppress(tokenize.TokenError, SyntaxError, ValueError):
        for token in tokenize.generate_tokens(io.StringIO("\n".join(lines)).readline):
            if token.type == tokenize.NAME and not token.string.isascii():
                numbers.add(token.start[0])
    return numbers
