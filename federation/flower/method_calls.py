"""A call of an app's method that overrides one of Flower's.

An app may rename Flower's parameters, add its own, and pass each by position or by name. So Hanse finds an
argument by its place in Flower's signature, and passes all others on as they are.
"""

from __future__ import annotations

import dataclasses
import inspect
import numbers
from collections.abc import Callable
from typing import Any, Final

MISSING: Final = object()


@dataclasses.dataclass(frozen=True)
class Call:
    """args: begin with the strategy. is_outermost: it is not inside a method of the same name."""

    name: str
    method: Callable[..., Any]
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    is_outermost: bool

    def run(self) -> Any:
        return self.method(*self.args, **self.kwargs)

    def read(self, place: int, flowers_name: str) -> Any:
        """Return an argument, or MISSING. place: in Flower's signature, where `self` has 0."""
        keyword = self._find_keyword(place, flowers_name)
        if keyword is not None:
            return self.kwargs[keyword]
        return self.args[place] if place < len(self.args) else MISSING

    def replace(self, place: int, flowers_name: str, value: object) -> Call:
        """Return the call with another value for an argument that `read` has found."""
        keyword = self._find_keyword(place, flowers_name)
        if keyword is not None:
            return dataclasses.replace(self, kwargs={**self.kwargs, keyword: value})
        return dataclasses.replace(self, args=(*self.args[:place], value, *self.args[place + 1 :]))

    @property
    def server_round(self) -> int | None:
        """The first argument of each of Flower's methods; None if the app passes no number there."""
        return as_round(self.read(1, "server_round"))

    def _find_keyword(self, place: int, flowers_name: str) -> str | None:
        if flowers_name in self.kwargs:
            return flowers_name
        if place < len(self.args):
            return None
        names = list(inspect.signature(self.method).parameters)
        return names[place] if place < len(names) and names[place] in self.kwargs else None


def as_round(value: object) -> int | None:
    """Numpy's integers count too."""
    return int(value) if isinstance(value, numbers.Integral) else None
