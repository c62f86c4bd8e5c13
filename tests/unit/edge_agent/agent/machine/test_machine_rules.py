"""What a machine refuses: trainings that it cannot confine, directories, and unusable manifests."""

from __future__ import annotations

import dataclasses
import os
import sys
from pathlib import Path

import pytest

from edge_agent.agent.datasets import offers
from edge_agent.agent.machine import (
    agent_status,
    data_checks,
    machine_capabilities,
    machine_paths,
    owner_rules,
)
from edge_agent.policy import decision
from federation.api.fields import queues
from federation.api.statuses import reasons
from federation.wire.messages import assignments
from tests.process import federations

ASSIGNMENT = assignments.Assignment("uid", "lab", "tiny", "numbers", f"sha256:{'5c' * 32}")
GPU = "nvidia.com/gpu"
WAITING = decision.Waiting(reasons.ClusterReason.APPROVAL_NEEDED, "rule", None, "it waits")


@pytest.mark.parametrize(
    ("has", "asked", "allowed", "words"),
    [
        ({}, {}, {"limits": {"memory": "1Gi", "cpu": "2"}}, ""),
        ({"limits_problem": "no cgroup"}, {"requests": {"cpu": "2"}}, {}, ""),
        ({"limits_problem": "no cgroup"}, {}, {"limits": {"cpu": "2"}}, "cannot enforce"),
        ({"sandbox_problem": "of /secret"}, {}, {}, "cannot set up a sandbox"),
        ({}, {"image": "own:1"}, {}, "runs no images"),
        ({}, {}, {"queue": queues.Queue(name="shared")}, "has no queues"),
        ({}, {"requests": {"amd.com/gpu": "1"}}, {}, "cannot give or limit amd.com/gpu"),
        ({}, {}, {"limits": {GPU: "2"}}, ""),  # the rule would grant GPUs, and the training asks for none
        ({"gpus": 1}, {"limits": {GPU: "1"}}, {"limits": {GPU: "1"}}, ""),
        ({"gpus": 1}, {"requests": {GPU: "2"}}, {}, "this machine has 1"),
    ],
)
def test_a_refusal_comes_before_the_approval(has: dict, asked: dict, allowed: dict, words: str) -> None:
    assignment, eventual = dataclasses.replace(ASSIGNMENT, **asked), decision.Allowed("rule", **allowed)
    for decided in (WAITING, eventual):
        outcome = machine_capabilities.Capabilities(**has).restrict(assignment, decided, eventual)
        if words:
            assert isinstance(outcome, decision.Refused) and words in outcome.message
            assert "secret" not in outcome.message
        else:
            assert outcome is decided


@pytest.fixture
def at(tmp_path: Path) -> machine_paths.MachinePaths:
    made = machine_paths.MachinePaths(
        *(tmp_path / "edge" / name for name in ("etc", "etc/resources", "state", "run"))
    )
    for directory in (made.resources, made.state / "identity", tmp_path / "data" / "below"):
        directory.mkdir(parents=True)
    return made


def test_a_directory_that_would_show_keys_or_that_all_clients_see(
    at: machine_paths.MachinePaths, tmp_path: Path
) -> None:
    (tmp_path / "link").symlink_to(at.state / "identity")
    assert data_checks.of_place(tmp_path / "data", at) == ""
    for directory in (tmp_path, at.state / "identity", tmp_path / "link", at.resources):
        assert "an app must not see" in data_checks.of_place(directory, at)
    assert "every client can read" in data_checks.of_place(Path(sys.prefix, "lib"), at)
    assert "is not a directory" in data_checks.of_place(tmp_path / "absent", at)
    inside = offers.Offer("rows", directory=tmp_path / "data", results=tmp_path / "data" / "below")
    assert "among the data" in data_checks.of_offer(inside, at)


@pytest.mark.linux
def test_a_pipe_among_the_files(at: machine_paths.MachinePaths, tmp_path: Path) -> None:
    (tmp_path / "data" / "dangling").symlink_to("absent")
    (tmp_path / "link").symlink_to("data")
    assert data_checks.of_files(tmp_path / "link") == ""
    os.mkfifo(tmp_path / "data" / "below" / "-ü\n")
    assert "-ü\n is a pipe" in data_checks.of_files(tmp_path / "link")


@pytest.mark.parametrize(
    ("name", "text", "words"),
    [
        ("resources/stop.yaml", "kind: EdgePolicy\n  spec: {", "stop.yaml"),
        ("resources/kustomization.yaml", "resources: [data.yaml]", "rules.yaml is not read"),
        ("resources/twin.yaml", None, "dataset numbers is declared twice"),
        ("resources/release.yaml", "", "release.yaml has no object"),
        ("resources/release.yml", "# The release for\n---\n", "release.yml has no object"),
        ("resources/release.json", "\0\0", "release.json has no object"),
        ("decisions.json", '{"policies": {', "decisions.json is damaged"),
    ],
)
def test_an_unusable_file_leaves_no_offer_usable(
    at: machine_paths.MachinePaths, name: str, text: str | None, words: str
) -> None:
    dataset = federations.dataset(at.state, {})
    federations.write_yaml(at.resources / "data.yaml", dataset)
    federations.write_yaml(at.resources / "rules.yaml", federations.policy([federations.allow_all()]))
    rules = owner_rules.Rules(at)
    assert [offer.unavailable for offer in rules.read().offers] == [None]
    if text is None:
        federations.write_yaml(at.owner / name, dataset | {"metadata": {"name": "other"}})
    else:
        (at.owner / name).write_text(text)
    (offer,) = rules.read().offers
    assert offer.unavailable and offer.pending and words in rules.problem
    assert owner_rules.Rules(at).read().offers == ()
    (at.owner / name).unlink()
    assert [offer.unavailable for offer in rules.read().offers] == [None] and not rules.problem


@pytest.mark.parametrize(
    ("place", "results", "is_private", "refused"),
    [
        ("data/below", "", True, ["numbers"]),
        ("data", "", True, ["numbers"]),
        ("link", "", True, ["numbers"]),
        ("beside", "data/below", False, ["numbers"]),
        ("data/below", "", False, []),
        ("beside", "", True, []),
    ],
)
def test_a_data_set_that_would_show_private_data_or_results_is_unavailable(
    at: machine_paths.MachinePaths,
    tmp_path: Path,
    place: str,
    results: str,
    is_private: bool,
    refused: list[str],
) -> None:
    (tmp_path / "link").symlink_to("data/below")
    other = federations.dataset(tmp_path / place, {"table": "$(MOUNT_PATH)/table.csv"})
    other["metadata"]["name"] = other["spec"]["name"] = "secret"
    other["spec"] |= {"privacy": {"recordKey": "person"}} if is_private else {}
    other["spec"] |= {"results": {"hostPath": {"path": str(tmp_path / results)}}} if results else {}
    federations.write_yaml(at.resources / "other.yaml", other)
    federations.write_yaml(at.resources / "data.yaml", federations.dataset(tmp_path / "data", {}))
    declared = owner_rules.Rules(at).read().offers
    assert [offer.name for offer in declared if offer.unavailable] == refused
    assert "secret" not in (declared[0].unavailable or "")
    assert ("dataset secret" in data_checks.of_neighbours(declared[0], declared)) == bool(refused)


def test_a_manifest_that_cannot_be_examined_does_not_count_as_absent(at: machine_paths.MachinePaths) -> None:
    (at.resources / "deny.yaml").symlink_to("x" * 300)  # unlike a missing permission, this also stops root
    with pytest.raises(owner_rules.Unusable, match="cannot be read"):
        owner_rules.load(at)


def test_the_agents_status_stores_its_capabilities_as_earlier_versions_did() -> None:
    status = agent_status.AgentStatus.model_validate_json('{"abilities": {"gpus": 2}}')
    assert status.capabilities.gpus == 2
    assert '"abilities":{' in status.model_dump_json()


INCOMPLETE_RULE = {"name": "masked", "privacy": {"secureAggregation": {}}}


def find_problem(at: machine_paths.MachinePaths, rule: dict) -> str:
    federations.write_yaml(at.resources / "rules.yaml", federations.policy([rule]))
    rules = owner_rules.Rules(at)
    rules.read()
    return rules.problem


def test_a_new_edge_refuses_a_rule_without_known_members(at: machine_paths.MachinePaths) -> None:
    assert "knownMembers is missing" in find_problem(at, INCOMPLETE_RULE)
    assert not find_problem(at, {"name": "masked", "privacy": {"secureAggregation": {"knownMembers": 4}}})
    assert "knownMembers is missing" in find_problem(at, INCOMPLETE_RULE)


def test_only_a_rule_that_0_13_recorded_may_omit_known_members(at: machine_paths.MachinePaths) -> None:
    written_by_0_13 = "d08d09154db6026a5f3d1e23de4e8876f4ac70428d1a3fba6ce7e0e5ef525267\n"
    (at.state / "stored-rules.txt").write_text(written_by_0_13)

    assert not find_problem(at, INCOMPLETE_RULE)
    assert "knownMembers is missing" in find_problem(at, INCOMPLETE_RULE | {"datasets": ["heart"]})
    assert "knownMembers is missing" in find_problem(at, INCOMPLETE_RULE | {"name": "new"})
    assert (at.state / "stored-rules.txt").read_text() == written_by_0_13
