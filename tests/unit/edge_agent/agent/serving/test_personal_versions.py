"""Which version an edge serves if its app has `personal-state`."""

import dataclasses

import pytest

from edge_agent.agent.serving import bookkeeping, choice, claim_layout
from federation.wire.messages import assignments, served_models

ASSIGNMENT = assignments.Assignment(
    uid="u", namespace="plant", name="check", dataset="motors", app_digest="sha256:" + "c" * 64
)
CODE = bookkeeping.digest_code(ASSIGNMENT)


def want(version: int, dataset: str = "motors", image: str = "") -> served_models.ServedModel:
    versions = tuple(
        served_models.ModelVersion(f"wear.{number}", "5b" * 32, CODE, image) for number in (1, 2)
    )
    return served_models.ServedModel(
        "plant", "alarm", "wear", str(version), dataset, rollout='{"metric": "auc"}', versions=versions
    )


def evaluate(record: choice.Record, name: str, *keys: str, is_personal: bool = True) -> choice.Record:
    record = bookkeeping.note_app(
        claim_layout.make_room(record, name, ""), name, has_personal_state=is_personal
    )
    measured = {"metric": "auc", "value": "0.9", "beside": record.baseline, "beside_value": "0.8"}
    measured |= dict.fromkeys(keys, "true")
    return bookkeeping.note_evaluation(record, name, ASSIGNMENT, measured, [name, "wear.1"])


def choose(record: choice.Record) -> choice.Choice:
    return choice.choose(choice.from_text(choice.to_text(record)), allows_baseline=True)


@pytest.fixture
def record() -> choice.Record:
    """Version 1 is served with its state, and the hub offers version 2."""
    first = evaluate(choice.Record("hub", want(1)), "wear.1", "has_state")
    return bookkeeping.note_request(dataclasses.replace(first, serves="wear.1"), "hub", want(2))


def test_a_missing_state_leaves_the_version_as_it_is_until_the_image_changes(record: choice.Record) -> None:
    record = bookkeeping.note_request(evaluate(record, "wear.2"), "hub", want(2))
    chosen = choose(record)
    assert (chosen.serves, chosen.state, chosen.needed) == ("wear.1", "Refused", "")
    assert chosen.verdicts == {"wear.2": "Abstained"}
    assert "state, which its client has not stored" in chosen.message

    record = bookkeeping.note_request(record, "hub", want(2, image="client:2"))
    assert choose(record).needed == "wear.2"
    assert choose(evaluate(record, "wear.2", "has_state")).serves == "wear.2"


def test_a_changed_state_gives_no_vote(record: choice.Record) -> None:
    chosen = choose(evaluate(record, "wear.2", "has_state", "changed_state"))
    assert (chosen.serves, chosen.verdicts) == ("wear.1", {"wear.2": "Abstained"})
    assert "it must fit a record only if that is absent" in chosen.message


def test_a_state_is_not_served_for_another_dataset(record: choice.Record) -> None:
    record = bookkeeping.note_request(record, "hub", want(1, "pumps"))
    assert (choose(record).serves, choose(record).needed) == ("", "wear.1")
    assert not evaluate(record, "wear.1", "has_state").stored  # an evaluation that began on the earlier one


def test_a_version_that_was_stored_without_its_state_is_fetched_again() -> None:
    record = evaluate(choice.Record("hub", want(1)), "wear.1", "has_state", is_personal=False)
    assert bookkeeping.is_stored(record, "wear.1")
    assert not record.stored["wear.1"].state_dataset, "an app cannot opt in by its report"
    assert not bookkeeping.is_stored(
        bookkeeping.note_app(record, "wear.1", has_personal_state=True), "wear.1"
    )
