"""Which of two agents with one certificate gets the session. Heartbeats come every 10 seconds."""

import pytest

from coordinator.operator.sessions import duplicates
from coordinator.operator.sessions.duplicates import Caller, Holder, Verdict


def verdicts(holder: Holder, caller: Caller, times: range, last_heartbeat: float) -> list[Verdict]:
    judged = []
    for now in times:
        holder.heard_at = min(now - now % 10, last_heartbeat)
        judged.append(holder.judge(caller, now, 10))
    return judged


def test_an_agent_whose_link_broke_replaces_its_own_session_at_once() -> None:
    assert Holder("first", 0, heard_at=5).judge(Caller("first"), 5, 10) is Verdict.ADMIT


@pytest.mark.parametrize("names", [("first", "second"), ("", "")], ids=["this release", "0.2.0"])
@pytest.mark.parametrize("last_heartbeat", [0, 30], ids=["its node is lost", "its pod takes 30 s to stop"])
def test_a_successor_waits_for_its_predecessor_and_is_no_duplicate(
    names: tuple[str, str], last_heartbeat: int
) -> None:
    judged = verdicts(Holder(names[0], 0, 0), Caller(names[1]), range(last_heartbeat + 17), last_heartbeat)
    assert judged == [Verdict.WAIT] * (last_heartbeat + 16) + [Verdict.ADMIT]


@pytest.mark.parametrize("names", [("first", "second"), ("", "")], ids=["this release", "0.2.0"])
def test_a_copy_never_displaces_an_agent_that_sends(names: tuple[str, str]) -> None:
    judged = verdicts(Holder(names[0], 0, 0), Caller(names[1]), range(600), 600)
    assert judged == [Verdict.WAIT] * 40 + [Verdict.DUPLICATE] * 560


def test_a_caller_of_long_ago_does_not_make_the_next_one_a_duplicate() -> None:
    holder = Holder("first", 0, 0)
    assert verdicts(holder, Caller("second"), range(1), 600) == [Verdict.WAIT]
    assert not holder.is_contested(500)
    assert verdicts(holder, Caller("third"), range(500, 501), 600) == [Verdict.WAIT]


def test_a_known_duplicate_takes_over_only_after_the_grace_period() -> None:
    copy = Caller("second", is_duplicate=True)
    assert Holder("first", 0, heard_at=0).judge(copy, 25, 10) is Verdict.DUPLICATE
    assert duplicates.without_holder(copy, 299, 300) is Verdict.DUPLICATE
    assert duplicates.without_holder(Caller("restarted"), 1, 300) is Verdict.ADMIT
    assert duplicates.without_holder(copy, 300, 300) is Verdict.ADMIT


def test_a_holder_is_contested_from_a_call_until_the_caller_is_forgotten() -> None:
    holder = Holder("first", 0, heard_at=0)
    assert not holder.is_contested(0)
    holder.judge(Caller("second"), 0, 10)
    assert holder.is_contested(duplicates.FORGET_SECONDS - 1)
    assert not holder.is_contested(duplicates.FORGET_SECONDS)


def test_a_predecessor_may_use_all_of_the_overlap() -> None:
    holder = Holder("first", 0, heard_at=0)
    holder.judge(Caller("second"), 0, 10)
    holder.heard_at = duplicates.OVERLAP_SECONDS
    assert holder.judge(Caller("second"), duplicates.OVERLAP_SECONDS, 10) is Verdict.WAIT
