"""The hub's own files on their way to a cluster, and in a simulation."""

from __future__ import annotations

import base64
from pathlib import Path

import pytest

from federation.api.schemas import validation
from federation.apps import errors
from hanse.apps import packing, server_data
from hanse.common.session.errors import SimulationError
from hanse.common.session.session import Session
from hanse.simulation.local import preflight, scenario
from tests.process import federations

CLAIM = {"persistentVolumeClaim": {"claimName": "scans"}}


def test_a_directory_becomes_a_config_map_named_after_its_content(tmp_path: Path) -> None:
    federations.SimulationFiles(federations.honest(2)).write(tmp_path)
    (tmp_path / "test").mkdir()
    manifest, names = federations.training_manifest({"server": {"data": {"path": "test"}}}), set()
    for content in (b"a\n1\n", b"\xff\x00"):
        (tmp_path / "test" / "rows.csv").write_bytes(content)
        files, _, training = packing.for_cluster(Session(), manifest, tmp_path)
        assert base64.b64decode(files["binaryData"]["rows.csv"]) == content
        assert (
            validation.parse(training, "test").spec.server.data.config_map.name == files["metadata"]["name"]
        )
        names.add(files["metadata"]["name"])
    assert len(names) == 2


def test_a_claim_replaces_the_directory_on_a_cluster(tmp_path: Path) -> None:
    (training,) = server_data.packed(
        federations.training_manifest({"server": {"data": {"path": "x", **CLAIM}}}), tmp_path
    )
    assert training["spec"]["server"]["data"] == CLAIM


@pytest.mark.parametrize(("name", "size"), [("my rows.csv", 1), ("rows.csv", 2**20 + 1)])
def test_what_no_config_map_holds_needs_a_claim(tmp_path: Path, name: str, size: int) -> None:
    (tmp_path / name).write_bytes(bytes(size))
    with pytest.raises(errors.AppError, match="persistentVolumeClaim"):
        server_data.packed(federations.training_manifest({"server": {"data": {"path": "."}}}), tmp_path)


@pytest.mark.parametrize(
    ("volume", "message"), [(CLAIM, "add path"), ({"path": "x"}, "x is not a directory")]
)
def test_a_simulation_needs_the_directory(tmp_path: Path, volume: dict, message: str) -> None:
    federations.SimulationFiles(federations.honest(2), {"server": {"data": volume}}).write(tmp_path)
    with pytest.raises(SimulationError, match=message):
        preflight.check(scenario.read(tmp_path), results=tmp_path / "run", port=0)
