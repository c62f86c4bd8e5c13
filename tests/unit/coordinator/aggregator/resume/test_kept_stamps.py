"""Clients keep getting a run's first name after a restart, and the time of each round stays the app's."""

import time
import types

import pytest
from flwr.app import ConfigRecord, Message, RecordDict

from coordinator.aggregator.resume import kept_stamps, restart_notes
from federation.flower import host, messages

FIRST, SECOND, THIRD = (f"run-20270105-14{minute}" for minute in (37, 38, 39))


def send(facts: dict, *texts: str, known: tuple = ()) -> list[str]:
    """Play one process of the app, and return what its client gets."""
    host.prepare_process(1, 2)
    journal = types.SimpleNamespace(facts=dict(facts), append_fact=facts.__setitem__)
    stamps = kept_stamps.KeptStamps(journal, restart_notes.RestartNotes(journal))
    received = []
    for text in texts:
        message = Message(RecordDict({"config": ConfigRecord({"name": text})}), 7, "train")
        header = messages.to_wire(message, "").header
        stamps.restore(header, known.__contains__)
        received.append(header.records[0].config.entries[0].value.text)
    return received


def test_a_name_outlasts_several_restarts() -> None:
    facts: dict = {}
    assert [send(facts, name, name) for name in (FIRST, SECOND, THIRD)] == [[FIRST, FIRST]] * 3
    notes = restart_notes.RestartNotes(types.SimpleNamespace(facts=facts)).describe(was_restarted=True)
    assert "kept getting the first value of config['name']" in notes[-1]


@pytest.mark.parametrize(
    ("before", "after", "received"),
    [
        ((FIRST, SECOND), (THIRD,), [THIRD]),
        ((FIRST,), (SECOND, THIRD, SECOND), [FIRST, THIRD, SECOND]),
        ((FIRST,), ("tuning-20270105-1438",), ["tuning-20270105-1438"]),
        ((), (SECOND,), [SECOND]),
    ],
    ids=["each round's time", "after one round", "another form", "an older journal"],
)
def test_other_texts_leave_as_they_are(before: tuple, after: tuple, received: list) -> None:
    facts: dict = {}
    assert send(facts, *before) == list(before)
    assert send(facts, *after) == received


def test_a_text_of_the_source_is_never_replaced() -> None:
    facts: dict = {}
    send(facts, "year-2024")
    assert send(facts, "year-2025", known=("year-2024", "year-2025")) == ["year-2025"]


def test_a_name_that_has_not_changed_gets_no_note() -> None:
    facts: dict = {}
    assert send(facts, FIRST) == send(facts, FIRST) == [FIRST]
    assert restart_notes.RestartNotes(types.SimpleNamespace(facts=facts)).describe(was_restarted=False) == []


def test_a_long_text_and_a_time_as_a_number_are_no_names() -> None:
    facts: dict = {}
    send(facts, f"{FIRST} {'x' * 300}", time.time())
    assert facts == {}
