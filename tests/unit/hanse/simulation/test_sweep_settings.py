"""Reads the values of a sweep."""

import contextlib
import json

from hypothesis import given
from hypothesis import strategies as st

from hanse.common.session.errors import Refused
from hanse.simulation import sweep_settings


@given(
    st.lists((st.integers() | st.floats() | st.text()).map(json.dumps), min_size=1),
    st.sampled_from([",", ", "]),
)
def test_the_values_of_a_sweep_keep_their_text(values: list[str], separator: str) -> None:
    assert sweep_settings.parse([f"rate={separator.join(values)}"]) == {"rate": values}


@given(st.text("[]{},:#&*!'\"\\ \nU1a="))
def test_any_sweep_is_read_or_refused(text: str) -> None:
    with contextlib.suppress(Refused):
        assert sweep_settings.parse([f"rate={text}"])["rate"]
