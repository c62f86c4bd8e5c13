"""What the owner of a dataset has set for the check. Pure."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Iterable, Mapping
from typing import Final

from federation.analytics.reader import notation
from federation.apps import owner_settings
from federation.apps.errors import ShareableValueError

MINIMUM_PERSONS: Final = owner_settings.DEFAULT_MINIMUM_PERSONS
"""Unless the owner sets another number. The hub's check of the results always uses it."""


LOWER_LIMIT: Final = "ask its owner to lower spec.disclosure.minimumPersons"
"""The step that ends each refusal for too few persons."""


class Withheld(ShareableValueError):
    """The check lets no answer leave. The text quotes no cell, and ends with the next step."""


class TooFewPersons(Withheld):
    """This edge has no rows that it may use. The other edges can go on."""


@dataclasses.dataclass(frozen=True)
class Limits:
    """Holds the owner's limits. Names of columns are as `notation.key` writes them.

    minimum_persons: 1 switches the three rules off. The lists of columns still hold.
    allowed: None if the owner lists no allowed columns.
    is_masked: the owner demands masks among known members. Masks that only the hub asks for prove nothing.
    """

    minimum_persons: int = MINIMUM_PERSONS
    persons_per_term: float = owner_settings.DEFAULT_PERSONS_PER_TERM
    person: str = ""
    allowed: frozenset[str] | None = None
    denied: frozenset[str] = frozenset()
    is_masked: bool = False
    is_private: bool = False

    @classmethod
    def parse(cls, node_config: Mapping[str, object]) -> Limits:
        """Read the limits from a client's node config, or raise Withheld if one is no number."""
        columns = json.loads(str(node_config.get(owner_settings.COLUMNS, "{}")))
        minimum = int(_read_number(node_config, owner_settings.MINIMUM_PERSONS, cls.minimum_persons))
        is_private = node_config.get(owner_settings.PRIVATE) is True
        return cls(
            # Each copy on a private dataset has few persons, and the gate's noise protects them.
            minimum_persons=1 if is_private else max(minimum, 1),
            persons_per_term=_read_number(node_config, owner_settings.PERSONS_PER_TERM, cls.persons_per_term),
            person=notation.key(columns.get("person") or ""),
            allowed=None if columns.get("allow") is None else _to_keys(columns["allow"]),
            denied=_to_keys(columns.get("deny") or ()),
            is_masked=node_config.get(owner_settings.MASKED) is True,
            is_private=is_private,
        )

    @property
    def is_active(self) -> bool:
        return self.minimum_persons > 1

    def permits(self, column: str) -> bool:
        """Whether a template may use a column. That of the person only counts and groups the rows."""
        is_listed = self.allowed is None or column in self.allowed
        return is_listed and column not in self.denied and not (self.person and column == self.person)

    def vouches_for(self, column: str) -> bool:
        """Whether the owner has allowed a column by name. Hanse then does not judge it by its looks."""
        return self.allowed is not None and self.permits(column)

    @property
    def listed_columns(self) -> frozenset[str]:
        """All columns that the owner names in `spec.columns`."""
        return frozenset({self.person, *(self.allowed or ()), *self.denied} - {""})

    def may_name(self, column: str) -> bool:
        """Whether a column's name may leave. In a table with a column for each patient, it is a person's."""
        return self.allowed is None or column in self.listed_columns

    def format_count(self, count: int) -> str:
        """Return a count as it may leave the edge."""
        return f"{count:,}" if count >= self.minimum_persons else f"fewer than {self.minimum_persons}"


NONE: Final = Limits(minimum_persons=1, persons_per_term=0)
"""For tables that do not leave an edge, such as the hub's own test set."""


def _to_keys(names: Iterable[str]) -> frozenset[str]:
    return frozenset(map(notation.key, names))


def _read_number(node_config: Mapping[str, object], key: str, default: float) -> float:
    value = notation.number(str(node_config.get(key, default)))
    if value is None:
        raise Withheld(f"{key} in the dataset's nodeConfig is not a number; its owner must correct it")
    return value
