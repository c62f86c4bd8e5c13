"""Connects each write of a loading script with the questions about files that have led to it.

One rule covers all ways to ask: if a question has decided that a write happens, and the next start gets
another answer, then that start skips the write.
"""

from __future__ import annotations

import contextlib
import dataclasses
import glob
import os
import traceback
import types
from collections.abc import Callable, Iterable
from typing import Final

from edge_agent.client import script_branches, script_conditions

QUESTIONS_PER_LINE: Final = 8
"""A loop may ask about many files, and `numpy.loadtxt` tries five names for one."""

_Place = tuple[str, int]
"""A source file of the app, and a line in it."""


@dataclasses.dataclass(frozen=True)
class Question:
    """A search below the app's directory, and its result. A missing path is a pattern without matches.

    Attributes:
        read_version: For a file that was read, the time of its last change and its size.
        is_incidental: A function has asked for its own sake, and returns no flag that depends on it.
    """

    pattern: str
    matches: frozenset[str] = frozenset()
    read_version: tuple[int, int] | None = None
    is_incidental: bool = False


class Questions:
    """The last questions of each line of the app. Names are relative to the app's directory."""

    def __init__(self, directory: str, is_of_app: Callable[[str], bool]) -> None:
        self._directory, self._is_of_app = directory, is_of_app
        self._questions: dict[_Place, tuple[Question, ...]] = {}

    def on_probe(self, name: str, caller: types.FrameType) -> None:
        if _is_import(caller) or self._exists(name) or not (places := self._list_places(caller)):
            return
        (source, line), *callers = places
        is_incidental = line not in script_branches.find(source).lines_behind_returned_flags
        self._add(Question(glob.escape(name)), places[:1])
        self._add(Question(glob.escape(name), is_incidental=is_incidental), callers)

    def on_read(self, name: str, caller: types.FrameType) -> None:
        if not _is_import(caller) and any(map(_get_branches, places := self._list_places(caller))):
            self._add(Question(glob.escape(name), read_version=self._read_version(name)), places)

    def on_search(self, pattern: str, caller: types.FrameType) -> None:
        if any(map(_get_branches, places := self._list_places(caller))):
            self._add(Question(pattern, self._search(pattern)), places)

    def on_mkdir(self, name: str, caller: types.FrameType) -> None:
        """Without `exist_ok`, this also asks whether the directory exists."""
        if not _is_import(caller) and not self._exists(name):
            self.on_creation(name, caller)
            self._add(Question(glob.escape(name)), self._list_places(caller)[:1])

    def on_creation(self, name: str, caller: types.FrameType) -> None:
        """A function that creates what it has missed, such as a cache, returns the same at the next start."""
        answered = Question(glob.escape(name), is_incidental=True)
        for place in self._questions.keys() & self._list_places(caller):
            if not _decides(place, place):
                self._questions[place] = tuple(other for other in self._questions[place] if other != answered)

    def find_causes(self, caller: types.FrameType) -> frozenset[Question]:
        """Return the questions that have decided a branch in which this frame or one of its callers is."""
        questions, asking = self._questions.copy(), set()  # another thread may ask meanwhile
        depends_on_arguments = False
        for source, line in self._list_places(caller) if questions else ():
            asking |= {place for place in questions if _decides(place, (source, line))}
            branches = script_branches.find(source)
            if depends_on_arguments:
                asking |= {(source, origin) for origin in branches.trace_arguments(line)}
            depends_on_arguments |= line in branches.lines_decided_by_parameters
        return frozenset(question for place in asking for question in questions.get(place, ()))

    def list_changes(self, question: Question) -> list[str]:
        """Return the paths that would make the answer different now."""
        new_matches = self._search(question.pattern) - question.matches
        return [name for name in new_matches if self._read_version(name) != question.read_version]

    def _add(self, question: Question, places: Iterable[_Place]) -> None:
        for place in places:
            if question not in (earlier := self._questions.get(place, ())):
                self._questions[place] = (*earlier, question)[-QUESTIONS_PER_LINE:]

    def _search(self, pattern: str) -> frozenset[str]:
        matches = glob.iglob(pattern, root_dir=self._directory, recursive=True)  # noqa: PTH207  (as text)
        return frozenset(map(os.path.normpath, matches))

    def _read_version(self, name: str) -> tuple[int, int]:
        with contextlib.suppress(OSError):
            status = os.lstat(f"{self._directory}/{name}")
            return status.st_mtime_ns, status.st_size
        return 0, 0

    def _exists(self, name: str) -> bool:
        return os.path.lexists(f"{self._directory}/{name}")

    def _list_places(self, caller: types.FrameType) -> list[_Place]:
        """Return the app's lines on the stack, the innermost first; none while Hanse reads the source."""
        places = []
        for frame, line in traceback.walk_stack(caller):
            if frame.f_code is script_conditions.parse.__code__:
                return []
            if self._is_of_app(source := frame.f_code.co_filename):
                places.append((source, line))
        return places


def _get_branches(place: _Place) -> set[range]:
    source, line = place
    return script_branches.find(source).by_deciding_line.get(line, set())


def _decides(asking: _Place, place: _Place) -> bool:
    source, line = place
    return asking[0] == source and any(line in lines for lines in _get_branches(asking))


def _is_import(caller: types.FrameType) -> bool:
    """A missing `.pyc` file decides nothing."""
    return caller.f_code.co_filename.startswith("<frozen importlib")
