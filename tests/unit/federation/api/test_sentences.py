"""How conditions say things."""

from __future__ import annotations

import pytest

from federation.api import sentences


@pytest.mark.parametrize(
    ("text", "want"),
    [
        ("round 81 of demo/tumours: 1 reported", "Round 81 of demo/tumours: 1 reported."),
        ("demo/tumours cannot start: no cluster joined", "demo/tumours cannot start: no cluster joined."),
        ("edge-2: its update was refused", "edge-2: its update was refused."),
        ("spec.stop is true.", "spec.stop is true."),
        (
            "The ServerApp raised KeyError: 'x'\n  traceback",
            "The ServerApp raised KeyError: 'x'.\n  traceback",
        ),
        ("", ""),
    ],
)
def test_an_error_becomes_a_sentence(text: str, want: str) -> None:
    """With a capital and a full stop, so that another sentence may follow; names stay as they are."""
    assert sentences.of_error(text) == want


def test_compared_metrics_have_only_the_digits_that_tell_them_apart() -> None:
    assert sentences.format_pair(0.7065217391304348, 0.8152173913043478) == ("0.7065", "0.8152")
    assert sentences.format_pair(0.81521739, 0.81524) == ("0.81522", "0.81524")
    assert sentences.format_pair(1 / 3, 1 / 3) == ("0.3333", "0.3333")
