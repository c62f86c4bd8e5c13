"""Guesses from a column's name whether it has the names, addresses or numbers of persons. Pure.

Many persons share a first name or a postal code, so the owner's minimum of persons lets these pass. The guess
uses no cell, so that an owner's review can make it too;
`summaries.find_personal` adds what the cells rule out. It knows English, German and some French and Spanish.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

_PERSONS: Final = (
    "patient(en)?|pat|person|proband(en)?|participant|subject|customer|client|employee|user|member|student"
    "|passenger|applicant|respondent|mother|father|parent|spouse|child|guardian|contact|doctor|physician|nurse"
)
_NUMBER: Final = "(no|nr|num|number|nummer|id)"
_KINDS: Final = {
    "names": (
        rf"(first|last|sur|given|family|middle|maiden|birth|full|fore|nick|{_PERSONS})_?names?"
        r"|name_?(first|last|given|family|middle)|[fl]_?name|(vor|nach|familien|geburts|mädchen)namen?"
        r"|pr[eé]noms?|nom_de_famille|apellidos?|cognome|initials"
    ),
    "addresses": (
        r"(home|street|postal|mailing|ip|e_?mail)?_?address|adresse|anschrift|strasse|street_?name"
        r"|hausnummer|house_?(no|number)|zip(_?code)?|post(al)?_?code|plz|postleitzahl|code_postal|e_?mail"
    ),
    "numbers": (
        rf"(tele|cell|mobile|home)?_?phone_?{_NUMBER}|telefon(nummer)?|ssn|mrn|iban|svnr|kvnr|ahv(_?{_NUMBER})?"
        rf"|(social_?security|nhs|passport|insurance|national|medical_?record|versicherten)_?{_NUMBER}"
        rf"|(account|patient(en)?|pat|person|proband(en)?|participant|subject|customer)_?{_NUMBER}"
    ),
}
_AT_THE_END: Final = {kind: re.compile(rf"(.*_)?({words})(_?\d)?") for kind, words in _KINDS.items()}
"""The last word says what a column has: `mother_first_name` has names, and `first_name_length` has not."""
_ALONE: Final = {
    "name": "names",
    "nom": "names",
    "street": "addresses",
    "phone": "numbers",
    "telephone": "numbers",
}
"""After another word, these are mostly of other things, as in `drug_name` or `has_phone`."""


def guess(column: str) -> str:
    """Return `names`, `addresses` or `numbers`; empty for any other column."""
    words = "_".join(re.findall(r"[^\W_]+", column.casefold()))
    return _ALONE.get(words.rstrip("_0123456789")) or next(
        (kind for kind, end in _AT_THE_END.items() if end.fullmatch(words)), ""
    )


def describe(kind: str) -> str:
    return f"it seems to have {kind} of persons"


def select(columns: Iterable[str]) -> list[str]:
    """Return those that seem personal, in alphabetical order."""
    return sorted({column for column in columns if guess(column)})
