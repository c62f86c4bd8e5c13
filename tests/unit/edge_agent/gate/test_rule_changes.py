"""Which changes of a route let a stored reply leave."""

from __future__ import annotations

import pathlib
from typing import Any

import numpy as np
import pytest

from edge_agent.gate import routes
from edge_agent.gate.filtering import rule_changes, spool
from edge_agent.policy.privacy import budget
from federation.api.owner_rules.release import Release
from federation.policy.members import Masks
from tests.fakes import filtered_edge

LEAVES, STAYS = True, False

RELEASE = {
    "arrays": ["w*"],
    "metrics": "EachRound",
    "minimum_examples": 10,
    "clip_norm": "2",
    "integer_clip_norm": "2",
    "round_to": "0.3",
}
MASKS = Masks(known_members=4, known_keys=("a", "b", "c"))


def route(release: dict[str, Any] | None = None, **fields: Any) -> routes.Route:
    names = dict.fromkeys(("name", "namespace", "training", "uid", "dataset", "rule"), "a")
    place = {"aggregator_address": "", "aggregator_server_name": "", "credential_directory": pathlib.Path()}
    return routes.Route(
        **names | place | {"examples": 40} | fields, release=Release(**RELEASE | (release or {}))
    )


def private(allowance: float = 0.1, clip_norm: float = 1, persons: int | None = None, **privacy: Any) -> Any:
    return budget.PrivateTraining(
        privacy={"unit": "Record", "epsilon": "3"} | privacy,
        marks=(),
        allowance=allowance,
        clip_norm=clip_norm,
        trainer_persons=persons,
    )


def decide(old: routes.Route, new: routes.Route, kind: str = "train", **entry: Any) -> bool:
    """The message is the fifth, and its allowed array has 24 bytes."""
    message = filtered_edge.message("m", {"weights": np.zeros(3), "bias": np.zeros(1)}, kind)
    stored = spool.Entry(**{"message_id": "m", "number": 5, "count": 5} | entry)
    return rule_changes.may_leave(old, new, stored, message)


@pytest.mark.parametrize(
    "new",
    [
        route(rule="renamed", policy="another", sends_output=True, strategy="FedAvg", run_config="{}"),
        route(examples=10, approved_replies=5),
        route({"arrays": ["*"], "metric_names": ["accuracy", "auc", "loss"], "metric_decimals": 5}),
        route({"arrays": ["weights"], "maximum_array_bytes": "24", "maximum_replies": 5}),
        route({"clip_norm": "10", "integer_clip_norm": "10", "round_to": "0.1", "minimum_examples": 9}),
        route(dict.fromkeys(("clip_norm", "integer_clip_norm", "round_to", "minimum_examples"))),
        route({"reply_interval_seconds": 60, "reply_deadline_seconds": 7200, "integer_metrics": ["steps"]}),
    ],
)
def test_a_reply_leaves_if_the_new_rule_allows_all_that_it_can_contain(new: routes.Route) -> None:
    assert decide(route(), new, is_cleared=True) is LEAVES


@pytest.mark.parametrize(
    "new",
    [
        route({"arrays": ["bias"]}),
        route({"maximum_array_bytes": "23"}),
        route({"maximum_replies": 4}),
        route(approved_replies=4),
        route({"metrics": "LastRound"}),
        route({"metric_names": ["loss"]}),
        route({"integer_metrics": ["loss"]}),
        route({"metric_decimals": 3}),
        route({"metric_record": "scores"}),
        route({"reply_deadline_seconds": 50}),
        route({"clip_norm": "1.9"}),
        route({"integer_clip_norm": "1.9"}),
        route({"round_to": "0.2"}),
        route({"filters": [{"name": "cap"}]}),
    ],
)
def test_a_reply_never_leaves_under_a_stricter_rule(new: routes.Route) -> None:
    assert decide(route(), new) is STAYS
    for protection in ({"masks": MASKS}, {"privacy": private()}):
        assert decide(route(**protection), new.model_copy(update=protection)) is STAYS


@pytest.mark.parametrize("limit", ["clip_norm", "round_to"])
def test_an_added_limit_of_arrays_concerns_only_replies_with_arrays(limit: str) -> None:
    assert decide(route({limit: None}), route()) is STAYS
    assert decide(route({limit: None}), route(), "evaluate") is LEAVES


@pytest.mark.parametrize("field", ["allowance", "approved_replies"])
def test_a_reply_stays_beyond_what_the_approval_now_covers_for_all_runs(field: str) -> None:
    assert decide(route(), route(**{field: 21}), count_in_approval=21) is LEAVES
    assert decide(route(), route(**{field: 20}), count_in_approval=21) is STAYS


def test_fewer_metrics_concern_only_the_rounds_in_which_they_left() -> None:
    old, new = route({"metrics": "LastRound"}), route({"metrics": "Never", "metric_decimals": 0})
    assert decide(old, new) is LEAVES
    assert decide(old, new, is_last_round=True) is STAYS


def test_an_owners_filters_run_once_and_in_their_order() -> None:
    first, second = {"name": "cap"}, {"name": "blur"}
    old = route({"filters": [first, second]})
    assert decide(old, route({"filters": [second]})) is LEAVES
    assert decide(old, route({"filters": [second, first]})) is STAYS


@pytest.mark.parametrize(
    "new",
    [
        route(dataset="other"),
        route(app_digest="other"),
        route(examples=9),
        route({"minimum_examples": None}, examples=None),
        route({"minimum_examples": 11}),
        route(masks=MASKS),
        route(privacy=private()),
    ],
)
def test_a_reply_stays_if_its_origin_or_protection_has_changed(new: routes.Route) -> None:
    assert decide(route(), new) is STAYS


@pytest.mark.parametrize(
    ("privacy", "fate"),
    [
        (private(allowance=0.2, clip_norm=2, epsilon="4"), LEAVES),
        (private(allowance=0.09), STAYS),
        (private(clip_norm=0.9), STAYS),
        (private(epsilon="2"), STAYS),
        (private(parts=7), STAYS),
        (private(persons=40), STAYS),
        (private().model_copy(update={"marks": ("other",)}), STAYS),
        (None, STAYS),
    ],
)
def test_a_private_reply_leaves_only_with_enough_noise(privacy: Any, fate: bool) -> None:
    assert decide(route(privacy=private()), route(rule="renamed", privacy=privacy)) is fate


def test_a_trainers_reply_leaves_after_its_count_was_corrected() -> None:
    assert decide(route(privacy=private(persons=40)), route(privacy=private(persons=39))) is LEAVES


@pytest.mark.parametrize("count", [0, 5])
@pytest.mark.parametrize(
    ("old", "new", "fate"),
    [
        (MASKS, Masks(3, ("a", "b", "c", "d")), LEAVES),
        (MASKS, Masks(4, None, has_all_metrics=True), LEAVES),
        (MASKS, Masks(5, ("a", "b", "c", "d")), STAYS),
        (MASKS, Masks(4, ("a", "b", "d")), STAYS),
        (Masks(4), MASKS, STAYS),
        (Masks(has_all_metrics=True), Masks(), STAYS),
        (MASKS, None, STAYS),
    ],
)
def test_a_masked_reply_or_step_leaves_only_for_members_that_are_still_known(
    old: Masks, new: Masks | None, fate: bool, count: int
) -> None:
    kind = "train" if count else "masks"
    assert decide(route(masks=old), route(masks=new), kind, count=count) is fate


def test_masks_without_an_egress_policy_allow_any_metric_but_no_other_settings() -> None:
    old = route({"metric_names": ["auc"]}, masks=Masks())
    assert decide(old, route(masks=Masks(has_all_metrics=True))) is LEAVES
    assert decide(old, old.model_copy(update={"run_config": "{}"})) is STAYS
    assert (
        decide(route(masks=Masks(has_all_metrics=True)), route(masks=Masks(has_all_metrics=True))) is LEAVES
    )
    assert decide(old, route({"metrics": "Never"}, masks=Masks(has_all_metrics=True))) is STAYS


@pytest.mark.parametrize(
    ("old_examples", "minimum", "new_examples", "fate"),
    [(None, None, None, LEAVES), (40, None, 1, LEAVES), (40, 1, 40, STAYS)],
)
def test_a_rule_without_a_minimum_needs_one_example_at_most(
    old_examples, minimum, new_examples, fate
) -> None:
    old = route({"minimum_examples": None}, examples=old_examples)
    assert decide(old, route({"minimum_examples": minimum}, examples=new_examples)) is fate
