"""A retry asks again for what has failed in the last phase, and for nothing else."""

from __future__ import annotations

import contextlib
from pathlib import Path

import pytest

from coordinator.aggregator.journal import database, entries, masked_attempts, reader, schema
from coordinator.aggregator.resume import restart_notes
from coordinator.aggregator.rounds import events
from federation.api.owner_rules import release

FACTS = {"training": "lab/ward", "uid": "uid-1", "app": "app"}
ZURICH, BASEL, KIEL = 7, 8, 9
ASKS = entries.NodesGiven(nodes=(entries.Node(node=ZURICH, cluster="zurich"),), main=True)
POLLS = ASKS.model_copy(update={"main": False})


def pushed(number: int, *nodes: int, **fields: object) -> entries.Pushed:
    messages = [
        entries.SentMessage(message_id=f"p-{number}-{node}", node=node, fingerprint="f") for node in nodes
    ]
    usual = {"kind": events.Kind.TRAIN, "round": number, "waits": True, "main": True}
    return entries.Pushed(batch_id=f"p-batch-{number}-{nodes[0]}", messages=messages, **usual | fields)


def accepted(number: int, node: int) -> entries.Received:
    return entries.Received(message_id=f"p-{number}-{node}", node=node, verdict=entries.AcceptedReply())


def failed(number: int, node: int, reason: str = "OSError") -> entries.Received:
    verdict = entries.FailedReply(code=2, reason=reason)
    return entries.Received(message_id=f"p-{number}-{node}", node=node, verdict=verdict)


def closed(batch: entries.Pushed) -> entries.Closed:
    return entries.Closed(batch_id=batch.batch_id, outcomes=())


def retried(
    directory: Path, recorded: list[entries.Any], *, retry: int = 1, unsent: str = "", attempt: str = ""
) -> list[entries.Any]:
    """Append entries, retry, and return what this process and the next one replay."""
    journal = database.Journal(directory, FACTS)
    journal.ensure_fact(schema.PREFIX, lambda: "p")
    if unsent:
        journal.replace_fact(schema.UNSENT, unsent)
    if attempt:
        journal.replace_fact(schema.ATTEMPT, attempt)
    for entry in recorded:
        journal.append(entry)
    journal.commit()
    journal.close()
    replays, prefixes = [], set()
    for _ in range(2):
        journal = database.Journal(directory, FACTS)
        journal.reopen(retry)
        replays.append([entry for entry, _ in journal.recovered])
        prefixes.add(journal.facts[schema.PREFIX])
        journal.close()
    assert len(prefixes) == 1
    assert replays[0] == replays[1]
    return replays[0]


def test_only_the_failed_message_gets_a_new_id(tmp_path: Path) -> None:
    first, last = pushed(1, ZURICH, BASEL), pushed(2, ZURICH, BASEL, KIEL)
    finished = [ASKS, first, accepted(1, ZURICH), failed(1, BASEL), closed(first), ASKS]

    replay = retried(tmp_path, [*finished, last, accepted(2, ZURICH), failed(2, BASEL), closed(last)])

    *earlier, reopened, reply = replay
    assert (earlier, reply) == (finished, accepted(2, ZURICH))
    zurich, basel, kiel = reopened.messages
    assert (zurich, kiel) == (last.messages[0], last.messages[2])
    assert basel.message_id.startswith("p.") and basel.message_id.endswith("-2-8")


def test_all_threads_of_the_last_phase_count(tmp_path: Path) -> None:
    earlier = pushed(1, BASEL, main=False)
    basel, zurich = pushed(2, BASEL, main=False), pushed(2, ZURICH, main=False)
    finished = [earlier, failed(1, BASEL), closed(earlier)]
    of_zurich = [zurich, accepted(2, ZURICH), closed(zurich), POLLS]

    replay = retried(tmp_path, [*finished, basel, closed(basel), *of_zurich])

    assert replay == [*finished, basel, *of_zurich]


@pytest.mark.parametrize("waits", [True, False])
def test_an_error_stays_with_which_the_app_has_gone_on(tmp_path: Path, waits: bool) -> None:
    batch = pushed(1, ZURICH, waits=waits)
    recorded = [
        ASKS,
        batch,
        failed(1, ZURICH),
        closed(batch) if waits else entries.Pulled(outcomes=(), main=True),
    ]

    assert retried(tmp_path, [*recorded, ASKS, POLLS]) == recorded


def test_a_round_that_had_too_few_clusters_asks_who_is_there_now(tmp_path: Path) -> None:
    first, last = pushed(1, ZURICH, BASEL), pushed(2, ZURICH)
    finished = [ASKS, first, accepted(1, ZURICH), failed(1, BASEL), closed(first)]
    restart = entries.Resumed(at_unix=1)

    replay = retried(tmp_path, [*finished, ASKS, restart, ASKS, last], unsent=last.batch_id)

    assert replay == [*finished, restart]
    assert retried(tmp_path, [last], retry=2) == [*finished, restart, last], "this time it was sent"


def test_a_restart_without_a_new_retry_changes_nothing(tmp_path: Path) -> None:
    recorded = [pushed(1, ZURICH), failed(1, ZURICH)]
    assert retried(tmp_path / "never", recorded, retry=0) == recorded
    assert retried(tmp_path / "once", []) == []
    assert retried(tmp_path / "once", recorded) == recorded


def test_each_thread_that_has_failed_is_asked_again(tmp_path: Path) -> None:
    basel, zurich = pushed(1, BASEL, main=False), pushed(1, ZURICH, main=False)
    restart = entries.Resumed(at_unix=1)
    assert retried(tmp_path, [basel, zurich, closed(basel), closed(zurich), restart]) == [
        basel,
        zurich,
        restart,
    ]


def test_of_an_own_loop_only_the_last_call_is_repeated(tmp_path: Path) -> None:
    """The app has seen the first error, and has asked another cluster."""
    first, last = pushed(1, BASEL), pushed(1, ZURICH)
    finished = [first, failed(1, BASEL), closed(first)]
    *earlier, reopened = retried(tmp_path, [*finished, last, failed(1, ZURICH)])
    assert earlier == finished and reopened.batch_id == last.batch_id and reopened != last


def test_replies_stay_that_the_app_fetches_by_itself(tmp_path: Path) -> None:
    recorded = [pushed(1, ZURICH, waits=False), failed(1, ZURICH)]
    assert retried(tmp_path / "open", recorded) == recorded
    batch = pushed(1, ZURICH)
    recorded = [batch, failed(1, ZURICH), closed(batch), entries.Pulled(outcomes=(), main=True)]
    assert retried(tmp_path / "gone on", recorded) == recorded


def test_an_app_that_has_failed_while_it_waited_for_clusters_asks_again(tmp_path: Path) -> None:
    assert retried(tmp_path, [ASKS, POLLS]) == []


STEPS = [pushed(number, ZURICH, BASEL) for number in (1, 2, 3, 4)]
REFUSED = entries.Received(
    message_id="p-2-8", node=BASEL, verdict=entries.RefusedReply(reason="TooLarge", message="")
)


def masked_until(count: int) -> tuple[list[entries.Any], str]:
    """Return the entries and the fact of an attempt whose last step only Zurich has answered."""
    recorded: list[entries.Any] = [ASKS]
    for number, batch in enumerate(STEPS[:count], 1):
        recorded += [batch, accepted(number, ZURICH), accepted(number, BASEL), closed(batch)]
    attempt = masked_attempts.Attempt(
        batch_ids=[batch.batch_id for batch in STEPS[:count]], step=list(masked_attempts.Step)[count - 1]
    )
    return recorded[:-2], attempt.model_dump_json()


@pytest.mark.parametrize(
    ("count", "end"),
    [(1, closed(STEPS[0])), (2, closed(STEPS[1])), (2, failed(2, BASEL, "another rule")), (2, REFUSED)],
)
def test_a_masked_round_begins_again_if_a_gate_cannot_continue_it(
    tmp_path: Path, count: int, end: entries.Any
) -> None:
    recorded, attempt = masked_until(count)
    earlier = [pushed(0, BASEL), failed(0, BASEL), closed(pushed(0, BASEL))]
    assert retried(tmp_path, [*earlier, *recorded, end], attempt=attempt) == earlier
    discarded = [message.message_id for batch in STEPS[:count] for message in batch.messages]
    assert reader.read(tmp_path).facts[schema.DISCARDED_IDS].split() == discarded


def test_a_masked_round_without_enough_clusters_invites_again(tmp_path: Path) -> None:
    recorded, attempt = masked_until(2)
    assert retried(tmp_path, recorded[:-1], attempt=attempt, unsent=STEPS[1].batch_id) == []


def test_a_failed_app_is_first_asked_again_with_the_same_secrets(tmp_path: Path) -> None:
    recorded, attempt = masked_until(2)
    error = failed(2, BASEL, release.WITHHELD)
    *_, reopened, kept = retried(tmp_path, [*recorded, error], attempt=attempt)
    assert kept == accepted(2, ZURICH)
    again = error.model_copy(update={"message_id": reopened.messages[1].message_id})
    assert retried(tmp_path, [again], retry=2) == []


def test_missing_signatures_are_first_asked_for_again(tmp_path: Path) -> None:
    recorded, attempt = masked_until(3)
    assert retried(tmp_path, [*recorded, closed(STEPS[2])], attempt=attempt) == recorded[:-2]
    assert retried(tmp_path, recorded[-2:], retry=2) == []


@pytest.mark.promise("A retry never gives the hub two sums of one round")
def test_a_round_keeps_its_secrets_once_shares_were_asked_for(tmp_path: Path) -> None:
    recorded, attempt = masked_until(4)
    _, outdated = masked_until(1)
    for retry, fact in enumerate((attempt, attempt, outdated), 1):
        added = [*(recorded if retry == 1 else ()), closed(STEPS[3])]
        *earlier, shares, kept = retried(tmp_path, added, retry=retry, attempt=fact)
        assert (earlier, kept) == (recorded[:-2], accepted(4, ZURICH))
        assert shares.messages[1] != STEPS[3].messages[1], "the gate ignores a withdrawn id"


def test_a_request_for_shares_that_is_marked_as_unsent_keeps_its_secrets(tmp_path: Path) -> None:
    """An earlier process may have sent it."""
    recorded, attempt = masked_until(4)
    assert retried(tmp_path, recorded[:-1], attempt=attempt, unsent=STEPS[3].batch_id)[:-1] == recorded[:-2]


def test_an_error_of_an_earlier_round_costs_no_new_secrets(tmp_path: Path) -> None:
    recorded, attempt = masked_until(2)
    recorded[:0] = [pushed(0, BASEL), failed(0, BASEL), closed(pushed(0, BASEL))]
    assert retried(tmp_path, recorded, attempt=attempt) == recorded


def with_verdict(number: int, verdict: object) -> entries.Received:
    return entries.Received(message_id=f"p-{number}-{BASEL}", node=BASEL, verdict=verdict)


def warns_of_repeated_work(directory: Path) -> bool:
    with contextlib.closing(database.Journal(directory, FACTS)) as journal:
        return "twice" in " ".join(restart_notes.RestartNotes(journal).describe(was_restarted=True))


STOPPED = entries.FailedReply(code=release.STOPPED_CODE, reason="the rule has changed")


@pytest.mark.parametrize(
    ("verdict", "warns"),
    [
        (STOPPED, True),
        (entries.RefusedReply(reason="NotFinite", message="it has a NaN"), True),
        (entries.FailedReply(code=2, reason="OSError"), False),
    ],
)
def test_the_last_message_warns_if_an_app_may_have_worked_twice(tmp_path: Path, verdict, warns) -> None:
    first, last = pushed(1, ZURICH, BASEL), pushed(2, ZURICH, BASEL)
    tolerated = [ASKS, first, accepted(1, ZURICH), with_verdict(1, STOPPED), closed(first), ASKS]
    retried(tmp_path, [*tolerated, last, accepted(2, ZURICH), with_verdict(2, verdict), closed(last)])
    assert warns_of_repeated_work(tmp_path) == warns


@pytest.mark.parametrize(("steps", "warns"), [(1, False), (2, True), (3, False), (4, False)])
def test_only_discarded_updates_of_a_masked_round_cause_the_warning(tmp_path: Path, steps, warns) -> None:
    recorded, attempt = masked_until(steps)
    retried(tmp_path, [*recorded, closed(STEPS[steps - 1])], attempt=attempt)
    assert warns_of_repeated_work(tmp_path) == warns
