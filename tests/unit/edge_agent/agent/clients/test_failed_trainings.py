"""Since when a training has failed, as the edge remembers it."""

import dataclasses
import datetime as dt
import pathlib

from edge_agent.agent.clients import failed_trainings
from federation.wire import assignments

RUNNING = assignments.Assignment("u", "lab", "study", "rows", f"sha256:{'5c' * 32}")
FAILED, OTHER = (dataclasses.replace(RUNNING, uid=uid, failed=True) for uid in ("u", "other"))
MONDAY, TUESDAY, FRIDAY = (dt.datetime(2026, 3, day, tzinfo=dt.UTC) for day in (2, 3, 6))


def test_the_time_counts_from_the_latest_failure(tmp_path: pathlib.Path) -> None:
    failed_trainings.mark(tmp_path, [RUNNING], MONDAY)
    failed_trainings.mark(tmp_path, [FAILED], TUESDAY)
    failed_trainings.mark(tmp_path, [FAILED, OTHER], FRIDAY)
    assert failed_trainings.list_failed_before(tmp_path, MONDAY) == []
    assert failed_trainings.list_failed_before(tmp_path, TUESDAY) == [FAILED]
    failed_trainings.mark(tmp_path, [RUNNING], FRIDAY)
    assert failed_trainings.list_failed_before(tmp_path, FRIDAY) == [OTHER]


def test_a_damaged_mark_deletes_nothing_and_is_written_again(tmp_path: pathlib.Path) -> None:
    failed_trainings.mark(tmp_path, [FAILED], MONDAY)
    (mark,) = tmp_path.glob("**/failed.json")
    for damaged in ("", mark.read_text().replace("study", "../study")):
        mark.write_text(damaged)
        assert failed_trainings.list_failed_before(tmp_path, FRIDAY) == []
    failed_trainings.mark(tmp_path, [FAILED], TUESDAY)
    assert failed_trainings.list_failed_before(tmp_path, FRIDAY) == [FAILED]


def test_a_state_expires_once_for_each_failure(tmp_path: pathlib.Path) -> None:
    retention = failed_trainings.Retention(tmp_path, kept_state_days=4)
    for _ in range(2):
        outcomes = [retention.collect_expired([FAILED], day) for day in (MONDAY, TUESDAY, FRIDAY)]
        assert outcomes == [[], [], [FAILED]]
        next(tmp_path.glob("**/failed.json")).unlink()  # the agent discards it with the state
        assert retention.collect_expired([FAILED], FRIDAY) == list(tmp_path.glob("**/failed.json")) == []
        assert retention.collect_expired([RUNNING], FRIDAY) == []
