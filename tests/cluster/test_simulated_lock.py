"""`hanse simulate --on bare` with an app that brings a wheel and a file."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from hanse.simulation.lab import choose, interface
from tests.fakes import package_index
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

USES_BOTH = """
import pathlib

import brought

assert pathlib.Path(__file__).with_name("table.bin").read_bytes() == bytes(2_000_000)
"""


def test_it_gives_the_model_of_local_processes(machine: choose.Machine, tmp_path: Path) -> None:
    if reason := machine[interface.Provider.BARE]:
        pytest.skip(f"it takes the bare provider: {reason}")
    project = federations.PYPROJECT.replace('"flwr>=1.22", "numpy>=1.26"', '"brought"')
    scenario = federations.SimulationFiles(
        federations.honest(1),
        {"clusters": {"minimum": 1}},
        server_app=federations.SERVER_APP + USES_BOTH,
        client_app=federations.CLIENT_APP + USES_BOTH,
        pyproject=project + '[tool.hanse]\nfiles = ["tiny/table.bin"]\n',
    ).write(tmp_path / "scenario")
    (scenario / "app" / "tiny" / "table.bin").write_bytes(bytes(2_000_000))
    (file,) = scenario.glob("edges/*/dataset.yaml")
    dataset = yaml.safe_load(file.read_text())
    dataset["spec"]["volume"] = {"configMap": {"name": "rows"}}
    metadata = {**dataset["metadata"], "name": "rows"}
    rows = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"rows.csv": "1\n"}}
    file.write_text(yaml.safe_dump_all([rows, dataset]))

    def model_on(where: str, variables: dict[str, str]) -> str:
        arguments = ("simulate", scenario, "--on", where, "--keep", tmp_path / where, "-o", "json")
        done = subprocess.run(
            [sys.executable, "-m", "hanse.cli.main", *map(str, arguments)],
            env=os.environ | {"XDG_STATE_HOME": str(tmp_path / "state")} | variables,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return str(json.loads(done.stdout)["model"]["sha256"])

    with package_index.running() as index:
        index.add("brought")
        expected = model_on("process", index.variables(tmp_path / "cache"))
    # The lab's images need the usual index and caches. The app's wheel is in this test's cache by now.
    usual = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    for entry in (*usual.glob("*"), *usual.glob("hanse/*")):
        if not (link := tmp_path / "cache" / entry.relative_to(usual)).exists():
            link.symlink_to(entry)

    assert model_on("bare", {"XDG_CACHE_HOME": str(tmp_path / "cache")}) == expected
