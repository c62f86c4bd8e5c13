"""The node config that `hanse datasets offer` proposes."""

from pathlib import Path

import pytest

from hanse.edge.machine import offering


def test_a_further_key_keeps_the_default_path(tmp_path: Path) -> None:
    (tmp_path / "rows.csv").touch()
    proposal = offering.propose("rows", tmp_path, {"partition-id": 0})
    assert proposal.data["nodeConfig"] == {"data": "$(MOUNT_PATH)/rows.csv", "partition-id": 0}


@pytest.mark.parametrize("own", [{"table": "$(MOUNT_PATH)/a.csv"}, {"table": "/data/a.csv"}, {"data": "a"}])
def test_an_owner_who_names_one_table_does_not_name_the_others(tmp_path: Path, own: dict[str, str]) -> None:
    for name in ("a.csv", "b.csv"):
        (tmp_path / name).touch()
    assert offering.propose("rows", tmp_path, own).data["nodeConfig"] == own
