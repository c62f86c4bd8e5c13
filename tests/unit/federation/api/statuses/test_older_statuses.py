"""A status of 0.8.0 or earlier is read with the parts of its last message. The texts are those of 0.8.0."""

import pytest

from federation.api.statuses import ending_words
from federation.api.statuses.training_ending import Ending, EndingNotice
from federation.api.training import read_status

RESTART = "delete the training (kubectl -n lab delete ft ward) and apply it again"
RETRY = "continue in round 4 with `hanse trainings retry lab/ward`"
OUTSIDE = f"If the cause is outside the app, remove it, and {RETRY}."
FINAL = (
    "Secure aggregation cannot repeat this round with the missing clusters, because the difference of two "
    "sums would reveal their updates."
)


def read_failure(reason: str, message: str):
    condition = {"type": "Failed", "status": "True", "reason": reason, "message": f"{message}\nTraceback"}
    return read_status({"phase": "Failed", "conditions": [condition]})


@pytest.mark.parametrize(
    ("reason", "message", "remedy", "retry_round"),
    [
        ("QuorumLost", "It divided by zero; really.", "", None),
        ("QuorumLost", f"A; B; check north, then {RESTART}. Round 2 is kept. {FINAL}", "check north", None),
        ("QuorumLost", f"North left; check north, then {RETRY}.", "check north", 4),
        ("QuorumLost", f"North left. When the cause is removed, {RETRY}.", "", 4),
        ("ServerAppFailed", f"It raised KeyError. {OUTSIDE}", "", 4),
        ("ServerAppFailed", f"It raised; twice. {OUTSIDE} Otherwise fix it, then {RESTART}.", "fix it", 4),
    ],
)
def test_parts_of_a_failure_give_its_message_again(reason, message, remedy, retry_round) -> None:
    ending = read_failure(reason, message).ending
    assert (ending.remedy, ending.retry_round) == (remedy, retry_round)
    assert ending_words.render_on_hub(ending, reason, "lab/ward") == message
    assert "kubectl" not in ending_words.render(ending, "start over")


def test_divergence_of_a_completed_training_becomes_a_notice() -> None:
    message = "All 3 rounds are done. The training has diverged: loss is inf; try a lower learning rate."
    status = read_status({"phase": "Completed", "conditions": [{"type": "Completed", "message": message}]})
    notice = EndingNotice(reason="LossDiverged", details="loss is inf")
    assert status.ending == Ending(cause="All 3 rounds are done.", notices=(notice,))


def test_status_with_an_ending_or_without_an_end_is_unchanged() -> None:
    conditions = [{"type": type_, "message": f"A; b, then {RESTART}."} for type_ in ("Failed", "Running")]
    stored = {"phase": "Failed", "conditions": conditions, "ending": {"cause": "Other words."}}
    assert read_status(stored).stored() == stored
    assert read_status({"phase": "Running", "conditions": conditions}).ending is None


@pytest.mark.parametrize(("current", "total"), [(4, 5), (5, 5), (6, None)])
def test_total_that_an_app_has_exceeded_is_unknown(current: int, total: int | None) -> None:
    assert read_status({"round": {"current": current, "total": 5}}).round.total == total
