"""When only a training's journal has its finished rounds."""

import pytest

from coordinator.models import last_copy
from federation.api import training
from tests.fakes import confidential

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


def test_the_rounds_that_a_deletion_loses_are_named() -> None:
    names = [last_copy.name_rounds(range(3, end)) for end in (4, 5)]
    assert names == ["round 3", "rounds 3 to 4"]


def with_condition(phase: str, kind: str, status: str, reason: str) -> dict:
    return {"phase": phase, "conditions": [{"type": kind, "status": status, "reason": reason}]}


@pytest.mark.parametrize(
    ("status", "stores", "stores_if_confidential"),
    [
        ({"phase": "Running"}, True, True),
        ({"phase": "Suspended"}, True, False),
        ({"phase": "Waiting"}, True, False),
        (with_condition("Running", "Running", "False", "AggregatorLost"), True, False),
        (with_condition("Running", "Running", "False", "StorageFull"), False, False),
        (with_condition("Waiting", "Running", "False", "JournalDamaged"), False, False),
        (with_condition("Waiting", "Accepted", "False", "InvalidSpec"), False, False),
        ({"phase": "Failed"}, False, False),
    ],
)
def test_a_stop_stores_the_model_only_if_an_aggregator_can_read_the_journal(
    status: dict, stores: bool, stores_if_confidential: bool
) -> None:
    for spec, expected in ((SPEC, stores), (SPEC | confidential.SPEC, stores_if_confidential)):
        assert (
            last_copy.stores_model_at_stop(training.read_spec(spec)[0], training.read_status(status))
            is expected
        )
