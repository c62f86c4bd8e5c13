"""How `hanse doctor` judges what a lab cannot make go wrong: clocks, and the dates of certificates."""

from datetime import UTC, datetime, timedelta

import pytest

from hanse.upkeep.doctor import findings


@pytest.mark.parametrize(
    ("node_time", "result", "words"),
    [
        (1001, "ok", "agree"),
        (1099, "ok", "agree"),
        (1160, "warning", "60 s ahead"),
        (600, "failed", "400 s behind"),
    ],
)
def test_a_slow_answer_is_no_wrong_clock(node_time: float, result: str, words: str) -> None:
    finding = findings.of_clock("node-1", 1000, node_time, 1100)
    assert (finding.result, words in finding.text) == (result, True)


@pytest.mark.parametrize(
    ("life_days", "age_days", "result"),
    [
        (7, -1, "failed"),
        (7, 4.7, "ok"),
        (7, 6, "warning"),
        (7, 7, "failed"),
        (3650, 3500, "ok"),
        (3650, 3600, "warning"),
    ],
)
def test_a_certificate_is_reported_when_its_renewal_is_late(
    life_days: int, age_days: float, result: str
) -> None:
    start = datetime(2026, 1, 1, tzinfo=UTC)
    end, now = start + timedelta(life_days), start + timedelta(age_days)
    assert findings.of_validity("the CA", start, end, now, "renew it").result == result
