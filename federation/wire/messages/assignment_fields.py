"""What each field of an assignment declares: its check, and its effect on approvals and on the client."""

from __future__ import annotations

import dataclasses
import enum
import json
import re
import typing
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from federation.api import meta, training
from federation.api.owner_rules import app_packages
from federation.wire.network import addresses

_MAXIMUM_RESOURCES = 32
_MAXIMUM_PACKAGE_NAME_CHARACTERS = 100

Check = Callable[[str, Any], str | None]
"""Takes a field's name and value, and returns what is wrong with the value."""


class OnChange(enum.IntEnum):
    """What the agent does when the hub changes a field. Of several changes, the highest counts."""

    KEEP_CLIENT = enum.auto()
    """The change itself ends no client, and gives a failed one no new try."""
    DECIDE_AGAIN = enum.auto()
    """A running client stays unless the policy now refuses it. Its next start gets the new value."""
    REPLACE_CLIENT = enum.auto()
    NEW_ASSIGNMENT = enum.auto()
    """The assignment ends with its certificate and its saved state, and another one begins."""


@dataclasses.dataclass(frozen=True, slots=True)
class Term:
    """An approval covers the field, as this field of `approvals.Terms`. A change needs a new approval."""

    name: str


@dataclasses.dataclass(frozen=True, slots=True)
class Harmless:
    """The hub may change the field under an approval, for this reason."""

    reason: str


@dataclasses.dataclass(frozen=True, slots=True)
class Declaration:
    """Annotates one field. wire_name: its name in hanse.proto, if that differs."""

    check: Check
    on_change: OnChange
    approval: Term | Harmless
    wire_name: str = ""


def read_declarations(record: type) -> dict[str, Declaration]:
    """Return the declaration of each field of a dataclass, or raise TypeError if a field has none."""
    declarations = {}
    for name, hint in typing.get_type_hints(record, include_extras=True).items():
        for annotation in typing.get_args(hint):
            if isinstance(annotation, Declaration):
                declarations[name] = annotation
        if name not in declarations:
            raise TypeError(f"{record.__name__}.{name} has no check; annotate it with a Declaration")
    return declarations


@dataclasses.dataclass(frozen=True, slots=True)
class Text:
    """Checks a text that becomes a path, a name or an argument. The hub's own API allows no other.

    fault: what a wrong text is.
    """

    most_characters: int
    pattern: str
    fault: str
    is_required: bool = False

    def __call__(self, name: str, text: str | None) -> str | None:
        if not text:
            return f"the hub sent no {name}" if self.is_required else None
        if len(text) > self.most_characters or not re.fullmatch(self.pattern, text):
            return f"its {name} {text[:100]!r} is {self.fault}"
        return None


def check_flag(name: str, flag: object) -> str | None:
    return None if isinstance(flag, bool) else f"its {name} is not true or false"


def check_integer(name: str, number: object) -> str | None:
    return None if isinstance(number, int) else f"its {name} is not an integer"


def check_address(name: str, address: str) -> str | None:
    if address and not addresses.is_host_port(address):
        return f"{address[:100]!r} is not a host:port"
    return None


def check_json_object(name: str, text: str) -> str | None:
    try:
        if text and not isinstance(json.loads(text), dict):
            return f"{name} is not a JSON object"
    except (ValueError, RecursionError) as error:
        return f"{name} is not JSON: {error}"
    return None


def check_resources(name: str, amounts: Mapping[str, str]) -> str | None:
    if _exceeds([*amounts, *amounts.values()], 2 * _MAXIMUM_RESOURCES, meta.MAXIMUM_LABEL_KEY_CHARACTERS):
        return "its resources are too many or too long"
    return None


def check_signatures(name: str, signatures: Sequence[str]) -> str | None:
    if _exceeds(signatures, training.MAXIMUM_SIGNATURES, training.MAXIMUM_SIGNATURE_CHARACTERS):
        return "its signatures are too many or too long"
    return None


def check_packages(name: str, packages: app_packages.Summary | None) -> str | None:
    names = () if packages is None else packages.names
    if _exceeds(names, app_packages.MAXIMUM_PACKAGES, _MAXIMUM_PACKAGE_NAME_CHARACTERS):
        return "the names of its packages are too many or too long"
    return None


def _exceeds(texts: Sequence[str], count: int, characters: int) -> bool:
    return len(texts) > count or any(len(text) > characters for text in texts)
