"""No reply ends the aggregator or keeps it busy, and what is accepted can be read."""

from __future__ import annotations

import pytest

from tests.fakes import bounded
from tests.unit.coordinator.aggregator.updates import any_reply


@pytest.mark.slow
def test_accepted_arrays_can_be_read_by_flower() -> None:
    """Whatever types, shapes and bytes come."""
    bounded.run(any_reply.__name__)
