"""A handout's next file changes what the last one proposed, and nothing that the owner has set."""

import copy
import json
from pathlib import Path

import pytest
import yaml

from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge.datasets import offered, proposals, updates

FIXED = {"arrays": ["a", "b"], "maximumArrayBytes": "8", "metrics": "EachRound", "metricNames": ["loss"]}
RULE = {"name": "heart", "datasets": ["heart"], "approval": "Manual", "release": FIXED}
APPROVED = {"limitsFrom": "Approval"}


def propose(allow: list, release: dict = FIXED, rule: dict | None = None, **data: object) -> list[dict]:
    fields = {"columns": {"allow": allow}, **data}
    return proposals.Proposal("heart", fields, RULE | {"release": release} | (rule or {})).to_manifests()


def offer(documents: list[dict], *, has_record: bool = True) -> tuple[dict, dict]:
    data, policy = copy.deepcopy(documents)
    data["spec"]["declare"] = {"examples": 120}
    if has_record:
        data["metadata"]["annotations"] = {updates.ANNOTATION: updates.record(documents)}
    return data, policy


def take(
    current: tuple[dict, dict], documents: list[dict], **chosen: dict
) -> tuple[dict, list, updates.Update]:
    update = updates.plan(current, updates.record(documents), chosen)
    return update.documents[0]["spec"], update.documents[1]["spec"]["rules"], update


@pytest.mark.parametrize("has_record", [True, False])
def test_a_further_column_and_new_limits_are_taken(has_record: bool) -> None:
    current = offer(propose(["age"]), has_record=has_record)
    current[1]["spec"]["rules"][0] |= {"limits": {"cpu": "2"}}
    current[1]["spec"]["rules"][0]["release"]["clipNorm"] = "1"

    data, (rule,), update = take(current, propose(["age", "crp"], APPROVED))

    assert (data["columns"], data["declare"]) == ({"allow": ["age", "crp"]}, {"examples": 120})
    assert (rule["release"], rule["limits"]) == (APPROVED | {"clipNorm": "1"}, {"cpu": "2"})
    assert "+    - crp" in update.difference
    assert any("no record" in note for note in update.notes) != has_record
    assert not take(update.documents, propose(["age", "crp"], APPROVED))[2].difference


@pytest.mark.promise("A handout's new file keeps all that the owner has set, and never changes privacy")
def test_what_the_owner_has_set_or_tightened_stays() -> None:
    data, policy = current = offer(propose(["age", "zip"], privacy={"unit": "Record", "epsilon": "1"}))
    data["spec"]["columns"] = {"allow": ["age"], "deny": ["name"]}
    (rule,) = policy["spec"]["rules"]
    rule["release"] |= {"arrays": ["a"], "maximumArrayBytes": "4"}
    del rule["release"]["metrics"]  # its default is stricter
    own_rule = {"name": "nights", "effect": "Deny"}
    policy["spec"]["rules"].append(own_rule)
    masks = {"privacy": {"secureAggregation": {"knownMembers": 3}}}

    spec, rules, update = take(
        current, propose(["age", "crp", "zip"], APPROVED, masks, privacy={"unit": "Record", "epsilon": "9"})
    )

    assert spec["columns"] == {"allow": ["age", "crp"], "deny": ["name"]}
    assert spec["privacy"]["epsilon"] == "1" and "privacy" not in rules[0]
    assert rules[0]["release"] == APPROVED | {
        "arrays": ["a"],
        "maximumArrayBytes": "4",
        "metrics": "LastRound",
    }
    assert rules[1:] == [own_rule]
    assert sum("another privacy" in note for note in update.notes) == 2


def test_a_file_that_drops_privacy_or_the_egress_policy_does_not_drop_the_owners() -> None:
    current = offer(propose(["age"], privacy={"unit": "Record"}))
    current[1]["spec"]["rules"][0]["release"]["clipNorm"] = "1"
    documents = propose(["age"])
    del documents[1]["spec"]["rules"][0]["release"]

    spec, (rule,), _ = take(current, documents)

    assert spec["privacy"] == {"unit": "Record"}
    assert rule["release"] == FIXED | {"clipNorm": "1"}


def test_options_count_and_a_removed_rule_does_not_return() -> None:
    current = offer(propose(["age"]))
    current[1]["spec"]["rules"][0]["name"] = "mine"
    spec, rules, _ = take(current, propose(["age"]), declare={"examples": 500})
    assert spec["declare"] == {"examples": 500} and [rule["name"] for rule in rules] == ["mine"]


def test_the_manifests_for_a_repository_have_no_decisions_of_the_owner() -> None:
    data, policy = offer(propose(["age"]))
    policy["metadata"] |= {"annotations": {"hanse.dev/approvals": "[]"}, "resourceVersion": "7"}
    assert not updates.is_managed(policy)
    assert "approvals" not in json.dumps(updates.strip(policy)) and updates.strip(data) == data
    policy["metadata"]["managedFields"] = [{"manager": "kustomize-controller"}]
    assert updates.is_managed(policy)


def test_an_owners_choice_outlasts_a_file_that_agrees_with_it() -> None:
    data, policy = current = offer(propose(["age", "crp"]))
    data["spec"]["columns"]["allow"] = ["crp"]
    policy["spec"]["rules"][0]["release"] |= {"arrays": ["a"], "maximumArrayBytes": "4"}
    agreeing = propose(["crp"], FIXED | {"arrays": ["a"], "maximumArrayBytes": "4"})

    current = take(current, agreeing)[2].documents
    spec, (rule,), _ = take(current, propose(["age", "bmi", "crp"], FIXED | {"arrays": ["*"]}))

    assert spec["columns"]["allow"] == ["crp", "bmi"]
    assert (rule["release"]["arrays"], rule["release"]["maximumArrayBytes"]) == (["a"], "4")


def test_no_file_removes_an_egress_policy() -> None:
    documents = propose(["age"])
    del documents[1]["spec"]["rules"][0]["release"]
    _, (rule,), update = take(offer(propose(["age"], APPROVED)), documents)
    assert rule["release"] == APPROVED and "yours stays" in update.notes[0]


def test_without_a_record_the_owners_limit_on_metrics_stays() -> None:
    current = offer(propose(["age"], FIXED | {"metrics": "Never"}), has_record=False)
    assert take(current, propose(["age"], APPROVED))[1][0]["release"] == APPROVED | {"metrics": "Never"}


def test_a_file_that_was_edited_while_the_owner_was_asked_stays(tmp_path: Path) -> None:
    current, file = offer(propose(["age", "zip"])), tmp_path / "heart.yaml"
    update = take(current, propose(["age", "zip", "crp"]))[2]
    file.write_text(edited := yaml.safe_dump_all(offer(propose(["age"]))))

    with pytest.raises(Refused, match="edited meanwhile"):
        offered.replace(Session(), offered.Offered(current, file), update)
    assert file.read_text() == edited

    file.write_text(yaml.safe_dump_all(current))
    offered.replace(Session(), offered.Offered(current, file), update)
    assert next(yaml.safe_load_all(file.read_text()))["spec"]["columns"] == {"allow": ["age", "zip", "crp"]}
