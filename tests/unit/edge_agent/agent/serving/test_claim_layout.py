"""Where an edge stores its models, what an evaluating app may write, and what is deleted."""

import dataclasses

from edge_agent.agent.serving import bookkeeping, choice, claim_layout
from federation.wire.messages import assignments, served_models

DIGEST = "sha256:" + "c" * 64
ASSIGNMENT = assignments.Assignment(
    uid="u", namespace="plant", name="check", dataset="motors", app_digest=DIGEST
)
CODE = bookkeeping.digest_code(ASSIGNMENT)
STORED_BY_0_9 = choice.Evaluation("auc", "0.8", code_digest=CODE, sha256="5b" * 32, client_image="")


def build_record(wanted: int, *stored: int, trial: str = "") -> choice.Record:
    """Return a record of 0.9.0 whose baseline is version 1."""
    names = filter(None, ("1", str(wanted), trial))
    model = served_models.ServedModel(
        "plant", "alarm", "wear", str(wanted), "motors", rollout='{"metric": "auc"}', trial_version=trial,
        versions=tuple(served_models.ModelVersion(f"wear.{name}", "5b" * 32, CODE) for name in names),
    )  # fmt: skip
    return choice.Record("hub", model, "wear.1", {f"wear.{number}": STORED_BY_0_9 for number in stored})


def evaluate(record: choice.Record, name: str, *seen: str) -> choice.Record:
    measured = {"metric": "auc", "value": "0.9", "beside": "wear.1", "beside_value": "0.8"}
    return bookkeeping.note_evaluation(record, name, ASSIGNMENT, measured, seen)


def test_a_new_version_gets_a_workspace_and_only_reads_the_baseline() -> None:
    record = claim_layout.make_room(build_record(2, 1), "wear.2", "1")
    access = claim_layout.plan_access(record, "claim", "wear.2", is_stored=False, reads_baseline=True)
    assert (access.workspace, access.writable, access.read_only) == ("wear.2.d", {}, {"wear.1": "wear.1"})
    record = evaluate(record, "wear.2", "wear.2", "wear.1")
    assert [claim_layout.locate(record, name) for name in record.stored] == ["wear.1", "wear.2.d/wear.2"]


def test_a_model_of_0_9_stays_where_it_is_when_it_is_evaluated_again() -> None:
    record = claim_layout.make_room(build_record(2, 1, 2), "wear.1", "1")
    access = claim_layout.plan_access(record, "claim", "wear.1", is_stored=True, reads_baseline=False)
    assert (access.writable, access.read_only, access.obsolete) == ({"wear.1": "wear.1"}, {}, ())
    record = evaluate(record, "wear.1", "wear.1")
    assert [claim_layout.locate(record, name) for name in record.stored] == ["wear.1", "wear.2"]


def test_only_models_without_a_role_are_deleted_and_two_of_them_stay() -> None:
    record = dataclasses.replace(build_record(2, *range(1, 10), trial="3"), serves="wear.4", passed="wear.1")
    record = claim_layout.make_room(record, "wear.10", "5")
    access = claim_layout.plan_access(record, "claim", "wear.10", is_stored=False, reads_baseline=False)
    assert access.obsolete == ("wear.6", "wear.7")
    assert list(record.stored) == [f"wear.{number}" for number in (1, 2, 3, 4, 5, 8, 9)]


def test_the_workspaces_of_failed_evaluations_are_deleted_and_then_forgotten() -> None:
    record = build_record(2, 1)
    for number in range(2, 100):
        record = claim_layout.make_room(record, f"wear.{number}", "1")
    access = claim_layout.plan_access(record, "claim", "wear.99", is_stored=False, reads_baseline=False)
    assert access.obsolete == tuple(f"wear.{number}.d" for number in range(83, 99))
    assert len(record.directories) == 19


def test_a_model_that_a_client_has_not_found_is_requested_again() -> None:
    record = claim_layout.make_room(build_record(2, 1), "wear.2", "1")
    for name, seen in (("wear.2", ["wear.2"]), ("wear.1", [])):
        after = evaluate(record, name, *seen)
        assert choice.choose(after, allows_baseline=True).needed == "wear.1" and not bookkeeping.is_stored(
            after, "wear.1"
        )


def test_workspaces_stay_as_long_as_their_models_do() -> None:
    record = build_record(2, 1)
    for number in range(2, 8):
        record = evaluate(
            claim_layout.make_room(record, f"wear.{number}", "1"),
            f"wear.{number}",
            f"wear.{number}",
            "wear.1",
        )
    record = claim_layout.make_room(record, "wear.2", "1")
    access = claim_layout.plan_access(record, "claim", "wear.2", is_stored=True, reads_baseline=False)
    assert (access.obsolete, access.writable) == (("wear.3.d", "wear.4.d", "wear.5.d"), {})
