"""Makes the commands that a message suggests work when the user pastes them."""

from __future__ import annotations

import re
import shlex
import shutil
import sys
from pathlib import Path

from hanse.common.display import tables


def command(*words: str) -> str:
    """Return a command of `hanse` that needs no cluster. `Session.command` adds the cluster's options."""
    return " ".join([_program(), *words])


def shorten(path: Path | str) -> Path:
    """Return a path relative to the working directory if it is inside it, and otherwise unchanged."""
    whole, here = Path(path), Path.cwd()
    if not whole.is_relative_to(here):
        return whole
    relative = whole.relative_to(here)
    return whole if str(relative).startswith("-") else relative  # a command would take it for an option


def sentence(message: str) -> str:
    """Return an error's text as users read it: one line, with commands that can be pasted."""
    return tables.plain(pasteable(message))


def pasteable(message: str) -> str:
    """Return a message whose commands also work if PATH leads to no or another `hanse` and `pip`."""
    program = _program()
    if program != "hanse":
        message = re.sub(r"`hanse (?=[a-z])", lambda _: f"`{program} ", message)
    python = Path(sys.executable)
    if Path(shutil.which("pip") or "").parent != python.parent:
        message = message.replace("`pip install ", f"`{shlex.quote(str(python))} -m pip install ")
    return message


def _program() -> str:
    typed = sys.argv[0]
    if Path(typed).name != "hanse" or shutil.which("hanse") == typed:
        return "hanse"
    return shlex.quote(typed)
