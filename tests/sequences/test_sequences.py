"""The laws of `tests.sequences.laws` hold for any sequence of operations."""

import hypothesis
import pytest
from hypothesis import stateful

from tests.sequences import machine, run_length
from tests.sequences.run_length import SEQUENCES, STEPS

_only_errors_are_logged = run_length._only_errors_are_logged


@pytest.mark.slow
@pytest.mark.promise("A training's status is true, and nothing is lost, whatever happens to it over time")
@pytest.mark.timeout(600 + 5 * SEQUENCES)
def test_the_laws_hold_for_drawn_sequences() -> None:
    settings = hypothesis.settings(
        max_examples=SEQUENCES, stateful_step_count=STEPS, suppress_health_check=list(hypothesis.HealthCheck)
    )
    stateful.run_state_machine_as_test(machine.Federation, settings=settings)
