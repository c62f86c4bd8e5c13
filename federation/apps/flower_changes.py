"""The changes in Flower that make an app for an earlier version fail, and their fixes. Imports no Flower."""

from __future__ import annotations

from typing import Final, NamedTuple


class Change(NamedTuple):
    """sign: words in the text of the exception. They are constant, so they may leave an edge."""

    sign: str
    fix: str


REMOVED_NUMBERS: Final = {
    "GRPC_MAX_MESSAGE_LENGTH": 2**31 - 1,
    "REPLY_MESSAGE_UNAVAILABLE": 4,
    "MESSAGE_UNAVAILABLE": 3,
    "CLIENT_APP_CRASHED": 8,
}
"""Constants of `flwr.common` and members of `ErrorCode` that Flower 1.43 has removed."""

_CHANGES: Final = (
    Change(
        "operations require all arrays to have a floating-point dtype",
        "keep integer arrays such as num_batches_tracked out of the ArrayRecord, in the ServerApp and in the "
        "ClientApp (load it with strict=False), because Flower's clipping and noise refuse them",
    ),
    *(
        Change(
            f"{words} '{name}'",
            f"replace {name} with the number {number}, because Flower has removed that name",
        )
        for name, number in REMOVED_NUMBERS.items()
        for words in ("cannot import name", "has no attribute")
    ),
)


def find(error_text: str) -> Change | None:
    """Return the change that has caused an exception with this text."""
    return next((change for change in _CHANGES if change.sign in error_text), None)
