"""The records of rounds as JSON lines."""

from __future__ import annotations

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from federation.models import round_history as history

seconds = st.integers(0, 10**9).map(lambda tenths: tenths / 10_000)
metrics = st.dictionaries(st.text(max_size=8), st.floats(allow_infinity=False, allow_nan=False), max_size=3)
replies = st.builds(
    history.Reply,
    outcome=st.text(max_size=8),
    message=st.text(max_size=8),
    started_at=seconds,
    seconds=st.none() | seconds,
    working_seconds=st.none() | seconds,
    upload_seconds=st.none() | seconds,
    checks_seconds=st.none() | seconds,
    examples=st.none() | st.integers(0, 10**9),
    metrics=metrics,
    bytes_sent=st.integers(0, 2**50),
    bytes_received=st.integers(0, 2**50),
    drift=st.none() | st.sampled_from([0.0, 0.5, 2.0]),
)
phases = st.builds(
    history.Phase,
    started_at=seconds,
    seconds=st.none() | seconds,
    aggregation_seconds=st.none() | seconds,
    metrics=metrics,
    clusters=st.dictionaries(st.text(max_size=8), replies, max_size=3),
)
rounds = st.builds(
    history.Round,
    round=st.integers(0, 10**6),
    started_at=st.integers(0, 4 * 10**12).map(lambda milliseconds: milliseconds / 1000),
    seconds=st.none() | seconds,
    phases=st.dictionaries(st.sampled_from(["Train", "Evaluate", "ServerEvaluate"]), phases, max_size=3),
)


@pytest.mark.slow
@given(rounds)
def test_a_record_is_the_same_after_writing_and_reading(record: history.Round) -> None:
    line = history.to_line(record)
    assert "\n" not in line
    assert history.from_line(line) == record


def test_metrics_that_are_not_finite_stay_valid_json() -> None:
    record = history.Round(1, phases={"Train": history.Phase(metrics={"loss": math.inf})})
    assert '"loss":null' in history.to_line(record)
    assert math.isnan(history.from_line(history.to_line(record)).phases["Train"].metrics["loss"])


def test_a_later_line_replaces_an_earlier_one_and_what_is_no_record_is_skipped() -> None:
    lines = [
        history.to_line(history.Round(2, seconds=1.0)),
        history.to_line(history.Round(1)),
        "",
        "[]",
        '{"round": 3, "phases": {"Train": [',
        history.to_line(history.Round(2, seconds=2.0)),
    ]
    assert history.read(lines) == [history.Round(1), history.Round(2, seconds=2.0)]


@pytest.mark.parametrize("line", ['{"round": "x"}', "{}", "[1]", '{"round": 1, "phases": {"Train": 5}}'])
def test_what_is_no_record_is_refused(line: str) -> None:
    with pytest.raises(ValueError, match=r".+"):
        history.from_line(line)
