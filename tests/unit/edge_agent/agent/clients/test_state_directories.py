"""Whose state a client's directory holds, also after an upgrade and after damage."""

import dataclasses
import errno
import json
import pathlib

import pytest

from edge_agent.agent.clients import client_workloads, state_directories
from federation.system import durable
from federation.wire.messages import assignments
from tests.fakes import power, system_calls

ASSIGNMENT = assignments.Assignment("u", "lab", "study", "rows", f"sha256:{'5c' * 32}")


def start(root: pathlib.Path, **changes: object) -> bool:
    """Start a client that saves something. Return whether it has found an earlier state with its key."""
    paths, assignment = client_workloads.AgentPaths(root), dataclasses.replace(ASSIGNMENT, **changes)
    key = state_directories.provide(paths, assignment, is_synced=False)
    saved = paths.client(assignment) / "saved"
    has_state = saved.exists()
    assert not has_state or saved.read_bytes() == key
    for path in (saved, paths.state_key(assignment)):
        path.write_bytes(key)
    return has_state


@pytest.mark.parametrize(
    "change",
    [
        {"dataset": "other"},
        {"namespace": "other"},
        {"app_digest": f"sha256:{'00' * 32}"},
        {"client_app": "other:app"},
        {"image": "other:1"},
        {"evaluates": assignments.EvaluatedModel("service", "other", "1")},
    ],
    ids=lambda change: next(iter(change)),
)
def test_state_stays_with_its_training_data_set_and_code(tmp_path: pathlib.Path, change: dict) -> None:
    assert not start(tmp_path)
    assert start(tmp_path, rounds=9, purpose="Other", run_config='{"lr": 1}')
    assert not start(tmp_path, **change)
    assert start(tmp_path, **change)
    assert not start(tmp_path)


@pytest.mark.parametrize(("dataset", "is_kept"), [("rows", True), ("other", False), (None, True)])
def test_the_state_of_an_earlier_version_stays_with_its_data_set(
    tmp_path: pathlib.Path, dataset: str | None, is_kept: bool
) -> None:
    start(tmp_path)
    directory = client_workloads.AgentPaths(tmp_path).client(ASSIGNMENT)
    (directory / "owner.json").unlink()
    if dataset is not None:  # a checkpoint of a simulation has no configuration
        (directory / "config.json").write_text(json.dumps({"dataset": dataset}))
    assert start(tmp_path) == is_kept
    assert not start(tmp_path, image="other:1")


@pytest.mark.parametrize("content", [b"", b"7", b"\xff"])
def test_a_state_whose_owner_cannot_be_read_reaches_nobody(tmp_path: pathlib.Path, content: bytes) -> None:
    start(tmp_path)
    (client_workloads.AgentPaths(tmp_path).client(ASSIGNMENT) / "owner.json").write_bytes(content)
    assert not start(tmp_path)


def test_a_key_that_was_cut_is_replaced(tmp_path: pathlib.Path) -> None:
    start(tmp_path)
    (paths := client_workloads.AgentPaths(tmp_path)).state_key(ASSIGNMENT).write_bytes(b"short")
    assert len(state_directories.provide(paths, ASSIGNMENT, is_synced=True)) == 32


def test_no_client_starts_while_the_state_of_another_cannot_be_removed(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    start(tmp_path)
    system_calls.fail(monkeypatch, "unlink", errno.EBUSY, lambda path, *_: str(path).endswith("saved"))
    with pytest.raises(OSError, match="cannot be removed"):
        start(tmp_path, dataset="other")


def test_the_owner_that_0_7_0_has_recorded_keeps_its_state(tmp_path: pathlib.Path) -> None:
    start(tmp_path)
    owner = {"hanse.dev/dataset": "rows", "hanse.dev/code": "b281242f76b81b07a98e190f7d56c742122102b5"}
    (client_workloads.AgentPaths(tmp_path).client(ASSIGNMENT) / "owner.json").write_text(json.dumps(owner))
    assert start(tmp_path)


def test_a_power_failure_does_not_damage_the_owners_record(tmp_path: pathlib.Path, monkeypatch) -> None:
    disk = power.Disk(tmp_path)
    disk.intercept_syncs(monkeypatch)
    paths = client_workloads.AgentPaths(disk.root)
    durable.make_directory(paths.client(ASSIGNMENT))
    state_directories.provide(paths, ASSIGNMENT, is_synced=True)
    disk.acknowledge(1)
    records = [next(image.rglob("owner.json")) for image, acknowledged in disk.images if acknowledged]
    assert {json.loads(record.read_text())["hanse.dev/dataset"] for record in records} == {"rows"}
