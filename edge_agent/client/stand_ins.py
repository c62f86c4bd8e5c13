"""Replaces a module's function while a script loads, in a way that the script does not notice later."""

from __future__ import annotations

import contextlib
import functools
import pkgutil
import types
from collections.abc import Callable, Iterator
from typing import Any


class _StandIn:
    """A script that imports the function by name keeps this object.

    It is no function, because a class would bind one as a method, and pickle would refuse one that its module
    no longer has.
    """

    def __init__(self, module: types.ModuleType, name: str, wrapper: Callable[..., object]) -> None:
        self.original, self._path = getattr(module, name), f"{module.__name__}:{name}"
        self.wrapper: Callable[..., object] | None = wrapper
        functools.update_wrapper(self, self.original, updated=())

    def __call__(self, /, *arguments: Any, **options: Any) -> object:
        if self.wrapper is None:
            return self.original(*arguments, **options)
        return self.wrapper(self.original, *arguments, **options)

    def __reduce__(self) -> tuple[Callable[[str], Any], tuple[str]]:
        return pkgutil.resolve_name, (self._path,)


@contextlib.contextmanager
def wrapping(module: types.ModuleType, name: str, wrapper: Callable[..., object]) -> Iterator[None]:
    """Pass the function's calls in this block to `wrapper`, with the function as the first argument."""
    stand_in = _StandIn(module, name, wrapper)
    setattr(module, name, stand_in)
    try:
        yield
    finally:
        stand_in.wrapper = None
        if getattr(module, name) is stand_in:
            setattr(module, name, stand_in.original)
