"""The agent's files after a power failure on a disk that ignores flushes: each is rebuilt or reported."""

import dataclasses
from pathlib import Path

import pytest

from edge_agent.agent.clients import app_downloads, client_workloads, state_directories
from edge_agent.agent.datasets import offers
from edge_agent.agent.gate_control import revisions
from edge_agent.gate import gate_key
from federation.apps import bundle
from hanse.common.installed import bundled
from tests.fakes import client_pods

pytestmark = pytest.mark.parametrize("leaves_zeros", [False, True], ids=["empty", "zeros"])

ASSIGNMENT = client_pods.ASSIGNMENT
OFFER = offers.Offer("rows", files={"rows.csv": b"age\n61\n"})


def damage(directory: Path, leaves_zeros: bool) -> None:
    for path in filter(Path.is_file, directory.rglob("*")):
        path.chmod(0o600)
        path.write_bytes(bytes(path.stat().st_size if leaves_zeros else 0))


@pytest.mark.parametrize("kind", [app_downloads.Archives, app_downloads.Unpacked])
def test_a_damaged_app_is_stored_again(tmp_path: Path, leaves_zeros: bool, kind) -> None:
    packed, store = bundle.pack(bundled.SIMULATIONS / "starter" / "app"), kind(tmp_path / "apps")
    store.put(packed.digest, packed.data)
    damage(tmp_path, leaves_zeros)
    assert not store.holds(packed.digest)
    store.put(packed.digest, packed.data)
    assert store.holds(packed.digest) and b"[project]" in store.read_project(packed.digest)


def test_a_damaged_copy_of_a_config_map_is_written_again(tmp_path: Path, leaves_zeros: bool) -> None:
    offers.place(OFFER, tmp_path)
    damage(tmp_path, leaves_zeros)
    assert (offers.place(OFFER, tmp_path) / "rows.csv").read_bytes() == b"age\n61\n"


def test_a_damaged_revision_is_not_counted_from_zero_until_the_owner_removes_it(
    tmp_path: Path, leaves_zeros: bool
) -> None:
    revisions.Revisions(tmp_path).follow(ASSIGNMENT, OFFER)
    damage(tmp_path, leaves_zeros)
    restarted, changed = revisions.Revisions(tmp_path), dataclasses.replace(OFFER, files={"rows.csv": b"age"})
    (record,) = tmp_path.rglob("data-revision.json")
    with pytest.raises(revisions.DamagedRecord, match=f"{record} is damaged; .* remove that file"):
        restarted.follow(ASSIGNMENT, changed)
    record.unlink()
    assert restarted.follow(ASSIGNMENT, OFFER).number == 0


def test_a_damaged_key_is_replaced_only_if_it_has_encrypted_no_state(
    tmp_path: Path, leaves_zeros: bool
) -> None:
    paths = client_workloads.AgentPaths(tmp_path)
    state_directories.provide(paths, ASSIGNMENT, is_synced=True)
    paths.state_key(ASSIGNMENT).write_bytes(bytes(32 if leaves_zeros else 0))
    assert any(state_directories.provide(paths, ASSIGNMENT, is_synced=True))
    (paths.client(ASSIGNMENT) / "state/kept").mkdir(parents=True)
    (paths.client(ASSIGNMENT) / "state/kept/state-2").touch()
    with pytest.raises(state_directories.LostKey, match=r"state\.key is damaged; check that disk"):
        state_directories.provide(paths, ASSIGNMENT, is_synced=True)
    accepting = dataclasses.replace(ASSIGNMENT, discards_damaged_state=True)
    assert any(state_directories.provide(paths, accepting, is_synced=True))
    assert not (paths.client(ASSIGNMENT) / "state/kept").exists()


def test_a_damaged_key_of_the_gate_is_never_used(tmp_path: Path, leaves_zeros: bool) -> None:
    gate_key.load(tmp_path)
    damage(tmp_path, leaves_zeros)
    with pytest.raises(OSError, match="key is damaged"):
        gate_key.load(tmp_path)
