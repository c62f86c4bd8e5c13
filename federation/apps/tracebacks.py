"""Reduces the traceback of an app's exception to the lines that its author needs.

The app runs from a copy, below many frames of Hanse and Flower. Its author knows neither. So a traceback
begins at the app's first frame, and the app's files are relative to its directory. All other files keep their
absolute paths, by which `federation.api.statuses.failures` tells them apart.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import linecache
import os
import re
import sys
import tokenize
import traceback
from pathlib import Path

from federation.api import sentences
from federation.api.statuses import failures
from federation.apps import errors, flower_changes

MAXIMUM_LINES = 16

_APP_FRAMES = 4
_EXCEPTION_LINES = 4
_CODE_CHARACTERS = 160
_STATEMENT_CHARACTERS = 400
"""Of the app's innermost frame. With more, a cluster's message would not fit into its status."""

_NO_FUNCTION = re.compile(r"No (train|evaluate|query) function registered with name '\w+'")
"""Flower's error for a message that a ClientApp does not implement."""


@dataclasses.dataclass(frozen=True)
class AppCode:
    """Where an app's own code is.

    directory: the unpacked bundle; None for an installed app.
    reference: `module:attribute` of an installed app. Its top-level package is the app.
    substitute: what replaces the text of an exception, which can quote a row; empty if texts are shown.
    """

    directory: Path | None = None
    reference: str = ""
    substitute: str = ""

    def describe(self, error: BaseException) -> str:
        """Return an exception's text, as far as it may be shown."""
        if not self.substitute:
            return str(error)
        match error.args:
            case (errors.ShareableError() as wrapped,):  # as in `raise ValueError(error)`
                return wrapped.shared_text
            case () | (None,) | (int(),) if isinstance(error, SystemExit):
                return str(error)
        if isinstance(error, errors.ShareableError):
            return error.shared_text
        if type(error) is ValueError and _NO_FUNCTION.fullmatch(str(error)):
            return str(error)
        if isinstance(error, ModuleNotFoundError) and error.name:
            return f"No module named {error.name!r}"
        if (change := flower_changes.find(str(error))) is not None:
            return change.sign
        return self.substitute

    def has_module(self, name: str) -> bool:
        """Whether an imported module is the app's own."""
        if self.directory is None:
            return self._has_file(name, "")
        try:  # `getattr` would make a library's lazy module import itself
            file = object.__getattribute__(sys.modules[name], "__dict__").get("__file__")
        except (AttributeError, KeyError):
            return False
        return isinstance(file, str) and self._has_file(name, file)

    def _has_file(self, name: str, file: str) -> bool:
        """Whether the module with this name and file is the app's own."""
        if self.directory is None:
            package = self.reference.partition(":")[0].partition(".")[0]
            return bool(package) and name.partition(".")[0] == package
        return file.startswith(self._prefixes)

    @functools.cached_property
    def _prefixes(self) -> tuple[str, ...]:
        assert self.directory is not None
        return f"{self.directory.absolute()}{os.sep}", f"{self.directory.resolve()}{os.sep}"

    def traceback(self, error: BaseException) -> tuple[str, ...]:
        """Return at most MAXIMUM_LINES in Python's format: the app's frames, the frame that raised, and the
        exception.

        The lines leave an edge. They have no values of variables, and no text of an exception that the app
        has replaced with another one.
        """
        lines = [line for frame in self._select_frames(error) for line in frame.lines()]
        return (*lines, *_exception_lines(f"{type(error).__name__}: {self.describe(error).strip()}"))

    def locate(self, error: BaseException) -> str:
        """Return the innermost line of the app in an exception's traceback; empty if there is none."""
        frames = [frame for frame in self._select_frames(error) if frame.is_of_app]
        return frames[-1].location if frames else ""

    def _select_frames(self, error: BaseException) -> list[failures.Frame]:
        places = [
            (frame.f_code.co_filename, line, frame.f_code.co_name)
            for frame, line in traceback.walk_tb(error.__traceback__)
        ]
        if isinstance(error, SyntaxError) and str(error.filename).endswith(".py") and error.lineno:
            places.append((str(error.filename), error.lineno, "<module>"))
        frames = [self._frame(*place) for place in places]
        positions = [position for position, frame in enumerate(frames) if frame.is_of_app]
        del positions[1 : 1 - _APP_FRAMES]  # the entry point and the innermost frames remain
        for position in () if isinstance(error, SyntaxError) else positions:
            characters = _STATEMENT_CHARACTERS if position == positions[-1] else _CODE_CHARACTERS
            if statement := _statement(*places[position][:2]):
                code = sentences.bounded(statement, characters)
                frames[position] = dataclasses.replace(frames[position], code=code)
        if frames and not frames[-1].is_of_app:
            positions.append(len(frames) - 1)
        return [frames[position] for position in positions]

    def _frame(self, filename: str, line: int, function: str) -> failures.Frame:
        code = sentences.bounded(linecache.getline(filename, line).strip(), _CODE_CHARACTERS)
        return failures.Frame(self._shown_path(filename), line, function, code)

    def _shown_path(self, filename: str) -> str:
        path = Path(filename)
        if not path.is_absolute():  # compiled extensions have such names: pandas/_libs/index.pyx
            return f"<{filename.strip('<>')}>"
        if self.directory is not None:
            path, directory = path.resolve(), self.directory.resolve()
            return str(path.relative_to(directory)) if path.is_relative_to(directory) else filename
        package = sys.modules.get(self.reference.partition(":")[0].partition(".")[0])
        for root in getattr(package, "__path__", None) or [getattr(package, "__file__", None)]:
            if root and path.is_relative_to(root):
                return str(path.relative_to(Path(root).parent))
        return filename


def describe_argparse(exit_call: SystemExit) -> str:
    """Return the complaint of argparse, to follow the exit code; empty if other code has ended the app."""
    for frame, _ in traceback.walk_tb(exit_call.__traceback__):
        if (frame.f_globals.get("__name__"), frame.f_code.co_name) == ("argparse", "error"):
            return f" in argparse ({frame.f_locals.get('message')})"
    return ""


def _statement(filename: str, line: int) -> str:
    """Return the whole statement around a line as one line, without comments; empty if it cannot be read."""
    source, tokens = iter(linecache.getlines(filename)), list[tokenize.TokenInfo]()
    with contextlib.suppress(SyntaxError, tokenize.TokenError):
        for token in tokenize.generate_tokens(lambda: next(source, "")):
            if token.type == tokenize.NEWLINE and token.start[0] >= line:
                return _joined(tokens)
            if token.type == tokenize.NEWLINE:
                tokens.clear()
            elif token.string.strip() and token.type != tokenize.COMMENT:
                tokens.append(token)
    return ""


def _joined(tokens: list[tokenize.TokenInfo]) -> str:
    """Join the lines of a statement. Each keeps its own text, from its first token to its last."""
    if not tokens:
        return ""
    spans: dict[int, tuple[tokenize.TokenInfo, tokenize.TokenInfo]] = {}
    for token in tokens:
        spans[token.start[0]] = spans.get(token.start[0], (token, token))[0], token
    text = ""
    for first, last in spans.values():
        part = " ".join(f"{last.line[first.start[1] : last.start[1]]}{last.string}".splitlines())
        text += part if not text or text[-1] in "([{" or part[0] in ")]}." else f" {part}"
    return text


def _exception_lines(text: str) -> list[str]:
    lines = [line.strip() for line in text.removesuffix(": ").splitlines() if line.strip()]
    if len(lines) > _EXCEPTION_LINES:
        lines[_EXCEPTION_LINES - 1 : -1] = ["..."]
    return [sentences.bounded(line, failures.ERROR_CHARACTERS) for line in lines]
