"""Since when a training has failed, as the edge remembers it."""

import dataclasses
import datetime as dt
import pathlib

from edge_agent.agent.clients import failed_trainings
from federation.wire.messages import assignments

RUNNING = assignments.Assignment("u", "lab", "study", "rows", f"sha256:{'5c' * 32}")
FAILED, OTHER = (dataclasses.replace(RUNNING, uid=uid, failed=True) for uid in ("u", "other"))
MONDAY, TUESDAY, FRIDAY = (dt.datetime(2026, 3, day, tzinfo=dt.UTC) for day in (2, 3, 6))
HOUR = dt.timedelta(hours=1)


def list_failed_before(directory: pathlib.Path, moment: dt.datetime) -> list[assignments.Checked]:
    return failed_trainings.Retention(directory, kept_state_days=0).collect_expired(moment)


def test_the_time_counts_from_the_latest_failure(tmp_path: pathlib.Path) -> None:
    failed_trainings.mark(tmp_path, [RUNNING], MONDAY)
    failed_trainings.mark(tmp_path, [FAILED], TUESDAY)
    failed_trainings.mark(tmp_path, [FAILED, OTHER], FRIDAY)
    assert list_failed_before(tmp_path, MONDAY) == []
    assert list_failed_before(tmp_path, TUESDAY) == [FAILED]
    failed_trainings.mark(tmp_path, [RUNNING], FRIDAY)
    assert list_failed_before(tmp_path, FRIDAY) == [OTHER]


def test_a_damaged_mark_deletes_nothing_and_is_written_again(tmp_path: pathlib.Path) -> None:
    failed_trainings.mark(tmp_path, [FAILED], MONDAY)
    (mark,) = tmp_path.glob("**/failed.json")
    for damaged in ("", mark.read_text().replace("study", "../study")):
        mark.write_text(damaged)
        assert list_failed_before(tmp_path, FRIDAY) == []
    failed_trainings.mark(tmp_path, [FAILED], TUESDAY)
    assert list_failed_before(tmp_path, FRIDAY) == [FAILED]


def test_a_state_expires_once_for_each_failure(tmp_path: pathlib.Path) -> None:
    retention = failed_trainings.Retention(tmp_path, kept_state_days=4)
    for _ in range(2):
        retention.follow([FAILED])
        assert [retention.collect_expired(day) for day in (MONDAY, TUESDAY, FRIDAY)] == [[], [], [FAILED]]
        next(tmp_path.glob("**/failed.json")).unlink()  # the agent discards it with the state
        retention.follow([FAILED])
        assert retention.collect_expired(FRIDAY + HOUR) == list(tmp_path.glob("**/failed.json")) == []
        retention.follow([RUNNING])
        assert retention.collect_expired(FRIDAY + HOUR) == []


def test_a_state_expires_on_time_between_two_scans(tmp_path: pathlib.Path) -> None:
    retention = failed_trainings.Retention(tmp_path, kept_state_days=1)
    retention.follow([FAILED])
    second = dt.timedelta(seconds=1)
    moments = (MONDAY, TUESDAY - second, TUESDAY - second / 2, TUESDAY)
    assert [retention.collect_expired(moment) for moment in moments] == [[], [], [], [FAILED]]


def test_a_retry_removes_the_mark_immediately_and_a_lost_mark_returns(tmp_path: pathlib.Path) -> None:
    retention = failed_trainings.Retention(tmp_path, kept_state_days=1)

    def count_marks(assigned: list[assignments.Checked], now: dt.datetime) -> int:
        retention.follow(assigned)
        retention.collect_expired(now)
        return len(list(tmp_path.glob("**/failed.json")))

    assert [count_marks(assigned, MONDAY) for assigned in ([FAILED], [RUNNING], [FAILED])] == [1, 0, 1]
    next(tmp_path.glob("**/failed.json")).unlink()
    assert count_marks([FAILED], MONDAY + HOUR / 2) == 0, "an unchanged list reads no file"
    assert count_marks([FAILED], MONDAY + HOUR) == 1


def test_an_expiry_is_repeated_until_the_state_is_removed(tmp_path: pathlib.Path) -> None:
    """The lifecycle forgets an expiry if the hub's list arrives while the client is still stopping."""
    retention = failed_trainings.Retention(tmp_path, kept_state_days=0)
    for second in range(2):
        retention.follow([FAILED])
        assert retention.collect_expired(MONDAY + dt.timedelta(seconds=second)) == [FAILED]
