"""The records in which an app may send more than its model and single numbers.

An app lists them as `sends` under `[tool.hanse]`, or in an image as `hanse_sends` next to its ClientApp.
Hanse's own code for the templates calls `declare` instead, so that the templates' projects need no such line.
"""

from __future__ import annotations

import contextlib
import contextvars
import json
from collections.abc import Iterable, Iterator
from typing import Final

from federation.apps import errors

KEY: Final = "sends"
MODULE_ATTRIBUTE: Final = "hanse_sends"

OF_TEMPLATES: Final = ("answer", "refusal", "summary", "sums")
"""The templates' mod declares these records. Their content has passed the disclosure check."""

_DECLARED_IN_CALL: Final = contextvars.ContextVar[set[str] | None]("declared_records", default=None)


def parse(value: object, place: str) -> tuple[str, ...]:
    """Return the names in a declaration. place: for the message. Raises: InvalidProject."""
    if not isinstance(value, list | tuple) or not all(isinstance(name, str) for name in value):
        raise errors.InvalidProject(f'{place} is not a list of record names; write it as ["metrics"]')
    return tuple(value)


def describe_declaration(names: Iterable[str], *, is_in_image: bool = False) -> str:
    """Return the step that declares these records, with the line to write."""
    listed = json.dumps(sorted(names), ensure_ascii=False)
    if is_in_image:
        return f"write `{MODULE_ATTRIBUTE} = {listed}` in the ClientApp's module and rebuild the image"
    return f"write `{KEY} = {listed}` under [tool.hanse] in the app's pyproject.toml"


def declare(*names: str) -> None:
    """Declare records for the reply that the app is working on. Outside a client it has no effect."""
    if (declared := _DECLARED_IN_CALL.get()) is not None:
        declared.update(names)


@contextlib.contextmanager
def collect() -> Iterator[set[str]]:
    """Yield a set that receives the names which are declared during the block."""
    declared: set[str] = set()
    token = _DECLARED_IN_CALL.set(declared)
    try:
        yield declared
    finally:
        _DECLARED_IN_CALL.reset(token)
