"""What an edge is asked to do arrives whole."""

import dataclasses
from collections.abc import Callable

import pytest

from federation.api import training
from federation.api.owner_rules import app_packages
from federation.wire.messages import assignment_fields, assignments

ASSIGNMENT = assignments.Assignment(
    uid="u1",
    namespace="cardiology",
    name="hospitals",
    dataset="heart-disease",
    app_digest="sha256:" + "9f" * 32,
    client_app="hospitals.client_app:app",
    aggregator_address="10.0.0.5:7443",
    aggregator_server_name="hospitals.cardiology",
    run_config='{"epochs": 3}',
    privacy='{"differentialPrivacy": {"epsilon": "1"}}',
    image="registry.example/app:1",
    strategy="FedAvg",
    rounds=20,
    limits={"cpu": "2"},
    requests={"memory": "1Gi"},
    maximum_restarts=0,
    on_hold=True,
    generation=4,
    evaluates=assignments.EvaluatedModel("heart-risk", "hospitals", "20"),
    signatures=("{}",),
    confidential=True,
    purpose="Risk study",
    creator="ada",
    failed=True,
    processes=2,
    idle_seconds=30,
    discards_damaged_state=True,
    kept_metric="dice",
    round_seconds=600,
    packages=app_packages.Summary(("numpy",), 1000),
)


@pytest.mark.parametrize("client_app", [None, ASSIGNMENT.client_app], ids=["bundle", "installed"])
def test_an_assignment_arrives_whole(client_app: str | None) -> None:
    """Every field has another value than its default, so that a conversion that forgets one is noticed."""
    whole = dataclasses.replace(ASSIGNMENT, statement=f'{{"appDigest": "{ASSIGNMENT.app_digest}"}}')
    for field in dataclasses.fields(assignments.Assignment):
        assert getattr(whole, field.name) != field.default
    sent = dataclasses.replace(whole, client_app=client_app)

    assert assignments.from_wire(assignments.to_wire(sent)) == sent


def test_an_aggregator_behind_the_hubs_address_is_found_there() -> None:
    """Whichever address the agent has for the hub."""
    message = assignments.to_wire(ASSIGNMENT, same_address=True)

    assert message.aggregator_address == ""
    assert assignments.from_wire(message, "hub.example:443").aggregator_address == "hub.example:443"


def test_the_annotation_has_the_key_of_earlier_releases() -> None:
    text = assignments.to_text("hub", ASSIGNMENT)

    assert '"resting": true' in text
    assert assignments.from_text(text) == ("hub", ASSIGNMENT)


def evaluating(service: str = "risk", training: str = "study", version: str = "1") -> dict:
    return {"evaluates": assignments.EvaluatedModel(service, training, version)}


@pytest.mark.parametrize(
    ("make", "most"),
    [
        (lambda size: {"name": "x" * size}, 63),
        (lambda size: {"uid": "x" * size}, 128),
        (lambda size: {"purpose": "x" * size}, assignments.MAXIMUM_STATEMENT_CHARACTERS),
        (lambda size: {"creator": "x" * size}, assignments.MAXIMUM_STATEMENT_CHARACTERS),
        (lambda size: {"limits": {f"x{number}": "1" for number in range(size)}}, 32),
        (lambda size: {"requests": {"x" * size: "1"}}, 317),
        (lambda size: {"signatures": ("x",) * size}, training.MAXIMUM_SIGNATURES),
        (lambda size: {"signatures": ("x" * size,)}, training.MAXIMUM_SIGNATURE_CHARACTERS),
        (lambda size: {"packages": app_packages.Summary(("x",) * size, 1)}, app_packages.MAXIMUM_PACKAGES),
        (lambda size: {"packages": app_packages.Summary(("x" * size,), 1)}, 100),
        (lambda size: evaluating(version="1" * 9 + "-" + "1" * (size - 10)), 19),
    ],
)
def test_each_value_of_the_hub_has_a_limit(make: Callable[[int], dict], most: int) -> None:
    assignments.check(dataclasses.replace(ASSIGNMENT, **make(most)))
    with pytest.raises(assignments.InvalidAssignmentError):
        assignments.check(dataclasses.replace(ASSIGNMENT, **make(most + 1)))


@pytest.mark.parametrize(
    "fields",
    [
        *({field: ""} for field in ("uid", "namespace", "name", "dataset", "client_app")),
        {"client_app": None, "app_digest": ""},
        {"name": "../study"},
        {"aggregator_address": "unix:/run/docker.sock"},
        {"run_config": "[]"},
        {"privacy": "{"},
        *(
            {field: "\0"}
            for field in ("uid", "app_digest", "client_app", "image", "strategy", "aggregator_server_name")
        ),
        *(evaluating(**{field: ".."}) for field in ("service", "training", "version")),
    ],
)
def test_a_note_of_an_earlier_agent_is_checked_like_a_message(fields: dict) -> None:
    with pytest.raises(assignments.InvalidAssignmentError):
        assignments.from_text(assignments.to_text("hub", dataclasses.replace(ASSIGNMENT, **fields)))


def test_an_assignment_needs_no_address_and_no_packages_and_a_note_no_run_config() -> None:
    bare = dataclasses.replace(
        ASSIGNMENT, aggregator_address="", packages=None, evaluates=None, run_config=""
    )
    assert assignments.from_text(assignments.to_text("hub", bare)) == ("hub", bare)


def test_a_field_without_a_check_is_impossible() -> None:
    extended = dataclasses.make_dataclass("Extended", [("colour", str | None)])
    assert assignment_fields.read_declarations(assignments.Assignment) == assignments.DECLARATIONS
    with pytest.raises(TypeError, match="colour has no check"):
        assignment_fields.read_declarations(extended)


@pytest.mark.parametrize("field", ["rounds", "failed"])
def test_the_check_of_a_number_or_a_flag_admits_no_text(field: str) -> None:
    with pytest.raises(assignments.InvalidAssignmentError, match=field):
        assignments.check(dataclasses.replace(ASSIGNMENT, **{field: "../1"}))


@pytest.mark.parametrize("field", sorted(assignments.DECLARATIONS.keys() - {"uid"}))
def test_no_client_outlives_its_identity_or_the_terms_of_its_approval(field: str) -> None:
    changed = dataclasses.replace(ASSIGNMENT, **{field: "other"})
    effect, effects = assignments.classify_change(ASSIGNMENT, changed), assignment_fields.OnChange
    assert (effect is effects.NEW_ASSIGNMENT) == (changed.identity != ASSIGNMENT.identity)
    if isinstance(assignments.DECLARATIONS[field].approval, assignment_fields.Term) and field != "rounds":
        assert effect >= effects.REPLACE_CLIENT
    assert assignments.classify_change(changed, changed) is effects.KEEP_CLIENT
