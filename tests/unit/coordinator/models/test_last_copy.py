"""When only a training's journal has its finished rounds."""

import pytest

from coordinator.models import last_copy
from federation.api import training

SPEC = {"app": {"source": {"path": "app"}}, "dataset": "rows"}
KEEPS_BEST = {"model": {"keep": {"metric": "loss", "mode": "Min"}}}
LATER_RUN = {"run": {"number": 2, "createdAt": "2026-01-01T00:00:00Z"}}


def model(number: int, *, is_earlier: bool = False) -> dict:
    stored = {"uri": f"file:///m/{number}", "sha256": "5b" * 32, "round": number}
    return {"model": stored, "earlierModel": stored if is_earlier else None}


@pytest.mark.parametrize(
    ("spec", "status", "must_keep"),
    [
        ({}, {}, True),
        ({}, {"retry": None}, False),
        ({}, {"conditions": [{"type": "Failed", "status": "True", "reason": "JournalGone"}]}, False),
        ({}, model(4), False),
        ({}, model(3), True),
        ({}, model(4, is_earlier=True), False),
        ({}, LATER_RUN | model(5), False),
        ({}, LATER_RUN | model(20), True),
        ({}, LATER_RUN | model(1, is_earlier=True) | {"round": {"current": 2}}, True),
        ({}, LATER_RUN | model(4) | {"phase": "Suspended"}, True),
        (KEEPS_BEST, model(1), False),
        (KEEPS_BEST, model(1, is_earlier=True), True),
    ],
)
def test_a_failure_in_round_5(spec: dict, status: dict, must_keep: bool) -> None:
    failed = training.read_status({"phase": "Failed", "retry": 0, "round": {"current": 5}} | status)
    assert last_copy.must_keep_journal(training.read_spec(SPEC | spec)[0], failed) is must_keep


def test_the_unstored_rounds_are_the_finished_ones_after_the_stored_model() -> None:
    spec = training.read_spec({"dataset": "rows", "app": {"source": {"configMap": {"name": "app"}}}})[0]
    model = {"uri": "s3://models/team/base/2", "sha256": "5b" * 32, "round": 2}
    status = training.read_status({"phase": "Failed", "round": {"current": 6}, "model": model})
    assert last_copy.list_unstored_rounds(spec, status) == range(3, 6)
