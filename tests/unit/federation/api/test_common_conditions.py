"""The conditions Ready, Reconciling and Stalled, as Flux and `helm --wait` understand them."""

from __future__ import annotations

import json
import os
import pathlib
import subprocess
from collections.abc import Mapping
from typing import Any

import pytest

from hanse.installation.distribution import cache
from hanse.simulation.lab import gobuild
from tests.fakes import resource_states

SOURCES = pathlib.Path(__file__).parents[4] / "tools" / "kstatus"


def judged(resource: Mapping[str, Any]) -> str:
    """The rules of kstatus for resources that it does not know."""
    status = resource["status"]
    true = {entry["type"]: entry["status"] for entry in status.get("conditions", ())}
    if (
        status["observedGeneration"] != resource["metadata"]["generation"]
        or true.get("Reconciling") == "True"
    ):
        return "InProgress"
    if true.get("Stalled") == "True":
        return "Failed"
    return "Current" if true.get("Ready", "True") == "True" else "InProgress"


def test_tools_that_wait_see_how_each_resource_stands() -> None:
    """A failed training has failed, a running one is in progress, and a completed one is current."""
    states = resource_states.every()
    assert {name: judged(state.resource) for name, state in states.items()} == {
        name: state.kstatus for name, state in states.items()
    }


@pytest.mark.full
def test_kstatus_itself_says_the_same(tmp_path: pathlib.Path) -> None:
    states = resource_states.every()
    go = gobuild.toolchain(cache.directory(os.environ), os.environ, print)
    program = tmp_path / "kstatus"
    subprocess.run(
        [go, "build", "-o", program, "."], cwd=SOURCES, env=gobuild.environment(os.environ), check=True
    )
    resources = json.dumps([state.resource for state in states.values()])
    done = subprocess.run([program], input=resources, capture_output=True, text=True, check=True)
    assert dict(zip(states, done.stdout.split(), strict=True)) == {
        name: state.kstatus for name, state in states.items()
    }
