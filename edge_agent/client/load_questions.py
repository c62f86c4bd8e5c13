"""Connects each write of a loading script with the questions about files that have led to it.

One rule covers all ways to ask: if a question has decided that a write happens, and the next start gets
another answer, then that start skips the write.
"""

from __future__ import annotations

import dataclasses
import glob
import os
import traceback
import types
from collections.abc import Callable, Iterable
from typing import Final

from edge_agent.client import script_branches

QUESTIONS_PER_LINE: Final = 8
"""A loop may ask about many files, and `numpy.loadtxt` tries five names for one."""

_Place = tuple[str, int]
"""A source file of the app, and a line in it."""


@dataclasses.dataclass(frozen=True)
class Question:
    """A search below the app's directory, and its result. A missing path is a pattern without matches."""

    pattern: str
    matches: frozenset[str] = frozenset()


class Questions:
    """The last questions of each line that decides a branch. Names are relative to the app's directory."""

    def __init__(self, directory: str, is_of_app: Callable[[str], bool]) -> None:
        self._directory, self._is_of_app = directory, is_of_app
        self._questions: dict[_Place, tuple[Question, ...]] = {}

    def on_probe(self, name: str, caller: types.FrameType) -> None:
        if not _is_import(caller) and not self._exists(name):
            self._add(Question(glob.escape(name)), self._list_places(caller))

    def on_search(self, pattern: str, caller: types.FrameType) -> None:
        if any(map(_get_branches, places := self._list_places(caller))):
            self._add(Question(pattern, self._search(pattern)), places)

    def on_mkdir(self, name: str, caller: types.FrameType) -> None:
        """Without `exist_ok`, this also asks whether the directory exists."""
        if not _is_import(caller) and not self._exists(name):
            self.on_creation(name, caller)
            self._add(Question(glob.escape(name)), self._list_places(caller)[:1])

    def on_creation(self, name: str, caller: types.FrameType) -> None:
        """A function that creates what it has missed, such as a cache, usually returns the same anyway."""
        answered = Question(glob.escape(name))
        for place in self._questions.keys() & self._list_places(caller):
            if not _decides(place, place):
                self._questions[place] = tuple(other for other in self._questions[place] if other != answered)

    def find_causes(self, caller: types.FrameType) -> frozenset[Question]:
        """Return the questions that have decided a branch in which this frame or one of its callers is."""
        return frozenset(
            question
            for place in self._list_places(caller)
            for asking, questions in self._questions.copy().items()  # another thread may ask meanwhile
            if _decides(asking, place)
            for question in questions
        )

    def list_new_matches(self, question: Question) -> frozenset[str]:
        return self._search(question.pattern) - question.matches

    def _add(self, question: Question, places: Iterable[_Place]) -> None:
        for place in filter(_get_branches, places):
            if question not in (earlier := self._questions.get(place, ())):
                self._questions[place] = (*earlier, question)[-QUESTIONS_PER_LINE:]

    def _search(self, pattern: str) -> frozenset[str]:
        matches = glob.iglob(pattern, root_dir=self._directory, recursive=True)  # noqa: PTH207  (as text)
        return frozenset(map(os.path.normpath, matches))

    def _exists(self, name: str) -> bool:
        return os.path.lexists(f"{self._directory}/{name}")

    def _list_places(self, caller: types.FrameType) -> list[_Place]:
        places = ((frame.f_code.co_filename, line) for frame, line in traceback.walk_stack(caller))
        return [(source, line) for source, line in places if self._is_of_app(source)]


def _get_branches(place: _Place) -> set[range]:
    source, line = place
    return script_branches.find(source).get(line, set())


def _decides(asking: _Place, place: _Place) -> bool:
    source, line = place
    return asking[0] == source and any(line in lines for lines in _get_branches(asking))


def _is_import(caller: types.FrameType) -> bool:
    """A missing `.pyc` file decides nothing."""
    return caller.f_code.co_filename.startswith("<frozen importlib")
