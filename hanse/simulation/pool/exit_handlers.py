"""Keeps the `atexit` functions of each client's own code, so that they run in that client's last turn.

A library registers its functions once for all clients. These run when the process ends.
"""

from __future__ import annotations

import atexit
import contextlib
import functools
import sys
import traceback
from collections.abc import Callable, Iterator
from typing import Any

_register, _unregister = atexit.register, atexit.unregister
_in_force: list[ExitHandlers] = []


class ExitHandlers:
    """The functions of one client.

    is_own: whether the module with this name is the client's.
    """

    def __init__(self, is_own: Callable[[str], bool]) -> None:
        self.is_own = is_own
        self.calls: list[functools.partial[Any]] = []

    @contextlib.contextmanager
    def in_force(self) -> Iterator[None]:
        """Take the functions that the client's modules register meanwhile."""
        atexit.register, atexit.unregister = _register_own, _unregister_own
        _in_force.append(self)
        try:
            yield
        finally:
            _in_force.pop()
            atexit.register, atexit.unregister = _register, _unregister

    def run(self) -> None:
        """Call each function once, the newest first. As in Python, an exception is only printed."""
        while self.calls:
            try:
                self.calls.pop()()
            except BaseException:  # an app may raise anything
                traceback.print_exc()


def _register_own(function: Any, /, *args: Any, **kwargs: Any) -> Any:
    caller = str(sys._getframe(1).f_globals.get("__name__"))
    if not _in_force or not _in_force[-1].is_own(caller):
        return _register(function, *args, **kwargs)
    _in_force[-1].calls.append(functools.partial(function, *args, **kwargs))
    return function


def _unregister_own(function: Any, /) -> None:
    _unregister(function)
    for handlers in _in_force:
        handlers.calls = [call for call in handlers.calls if call.func != function]
