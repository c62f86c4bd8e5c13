"""Replaces a function or method while a script loads, in a way that the script does not notice later."""

from __future__ import annotations

import contextlib
import functools
import pkgutil
import types
from collections.abc import Callable, Iterator
from typing import Any


class _StandIn:
    """A script that imports the function by name keeps this object.

    It is not a function, because a class would always bind one as a method, and pickle would refuse one that
    its module no longer has. It equals the original, because libraries such as Numba use functions as keys.
    """

    def __init__(self, owner: types.ModuleType | type, name: str, wrapper: Callable[..., object]) -> None:
        self.original = getattr(owner, name)
        if isinstance(owner, type):
            self._path = f"{owner.__module__}:{owner.__qualname__}.{name}"
        else:
            self._path = f"{owner.__name__}:{name}"
        self.wrapper: Callable[..., object] | None = wrapper
        functools.update_wrapper(self, self.original, updated=())

    def __call__(self, /, *arguments: Any, **options: Any) -> object:
        if self.wrapper is None:
            return self.original(*arguments, **options)
        return self.wrapper(self.original, *arguments, **options)

    def __get__(self, instance: object, owner: type | None = None) -> object:
        bind = getattr(type(self.original), "__get__", None)
        if bind is None or bind(self.original, instance, owner) is self.original:
            return self
        return types.MethodType(self, instance)

    def __getattr__(self, name: str) -> object:
        return getattr(self.original, name)

    @property  # type: ignore[misc]
    def __class__(self) -> type:  # `inspect` chooses its method with `isinstance`
        return type(self.original)

    def __repr__(self) -> str:
        return repr(self.original)

    def __eq__(self, other: object) -> bool:
        return bool(self.original == other)

    def __hash__(self) -> int:
        return hash(self.original)

    def __reduce__(self) -> tuple[Callable[[str], Any], tuple[str]]:
        return pkgutil.resolve_name, (self._path,)


@contextlib.contextmanager
def wrapping(owner: types.ModuleType | type, name: str, wrapper: Callable[..., object]) -> Iterator[None]:
    """Pass the function's calls in this block to `wrapper`, with the function as the first argument."""
    stand_in = _StandIn(owner, name, wrapper)
    setattr(owner, name, stand_in)
    try:
        yield
    finally:
        stand_in.wrapper = None
        if getattr(owner, name) is stand_in:
            setattr(owner, name, stand_in.original)
