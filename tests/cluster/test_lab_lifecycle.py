"""A lab starts, reports its state, and is deleted without a trace, even if its own program was killed."""

from __future__ import annotations

import dataclasses
import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hanse.cli.common import output
from hanse.simulation.clusters import engine
from hanse.simulation.lab import choose, interface, programs, releases
from hanse.simulation.lab.bare import layout, provider, system
from tests.cluster import labs
from tests.cluster.conftest import CHECKOUT, print_step

pytestmark = pytest.mark.full

NAME = f"brief-{CHECKOUT}"
HOSPITALS = Path(__file__).resolve().parents[2] / "simulations" / "hospitals"
HANSE = [sys.executable, "-m", "hanse.cli.main", "lab"]


@dataclasses.dataclass(frozen=True)
class Trace:
    """What of a lab of this name is on the machine. Other labs, and other programs, come and go meanwhile."""

    processes: set[int]
    namespaces: list[str]
    cgroups: list[Path]
    mounts: list[str]
    rules: str
    state: bool


def trace(name: str, directory: Path) -> Trace:
    groups = [root / layout.cgroup_root(name) for root in system.hierarchies()]
    return Trace(
        system.processes(name, system.namespaces(name)),
        system.namespaces(name),
        [path for path in groups if path.exists()],
        [
            line
            for line in Path("/proc/mounts").read_text().splitlines()
            if f"/{name}" in line or f".{name}." in line
        ],
        _rules_of_the_machine(),
        (directory / name).exists(),
    )


def _rules_of_the_machine() -> str:
    """The first network namespace's own rules and links: a lab has its own, and leaves these alone."""
    links = subprocess.run(["ip", "-o", "link"], capture_output=True, text=True, check=True).stdout
    named = sorted(line.split(":")[1].strip() for line in links.splitlines())
    tables = Path("/proc/net/ip_tables_names")
    older = tables.read_text() if tables.exists() else ""
    nft = programs.ensure(programs.quickest_minor(), lambda line: print_step("programs", line)).path("nft")
    # Omit counters, because other programs' traffic changes them.
    rules = subprocess.run([nft, "-s", "list", "ruleset"], capture_output=True, text=True, check=True).stdout
    return f"{named}\n{older}\n{rules}"


@pytest.fixture
def state(machine: choose.Machine, tmp_path: Path) -> Iterator[Path]:
    """Yield a state directory for this test. Its lab is deleted in any case."""
    if reason := machine[interface.Provider.BARE]:
        pytest.skip(f"it looks at what the bare provider leaves: {reason}")
    directory = tmp_path / "hanse" / "lab"
    provider.Bare(NAME, directory).down(print_step)
    yield directory
    provider.Bare(NAME, directory).down(print_step)


def hanse(state: Path, *argv: str) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "XDG_STATE_HOME": str(state.parent.parent)}
    return subprocess.run([*HANSE, *argv, "--name", NAME], capture_output=True, text=True, env=environment)


@pytest.mark.promise("`hanse lab down` leaves nothing behind")
def test_up_status_down_leave_nothing_behind(state: Path, kubectl: Path) -> None:
    """Processes, namespaces, groups, mounts, rules, files are as before; a second `down` is harmless."""
    before = trace(NAME, state)
    up = hanse(state, "up", "--edges", "1", "--provider", "bare", "-o", "json")
    assert up.returncode == 0, up.stderr
    seconds = json.loads(up.stdout)["upSeconds"]
    assert seconds > 0
    print(f"hub and one edge were up after {seconds:g} s")

    document = json.loads(hanse(state, "status", "-o", "json").stdout)
    assert (document["ready"], [cluster["name"] for cluster in document["clusters"]]) == (
        True,
        ["hub", "edge-1"],
    )
    path = Path(hanse(state, "kubeconfig", "edge-1").stdout.strip())
    node = labs.Cluster("edge-1", path, kubectl).get("node", "edge-1")
    assert (
        node["status"]["nodeInfo"]["kubeletVersion"] == f"v{releases.KUBERNETES[programs.quickest_minor()]}"
    )

    again = hanse(state, "up", "--edges", "1", "--provider", "bare")
    assert again.returncode == 0, again.stderr
    assert re.fullmatch(r"up after [0-9.]+ s", again.stdout.splitlines()[-1])

    assert json.loads(hanse(state, "down", "-o", "json").stdout) == {"name": NAME, "removed": True}
    assert trace(NAME, state) == before
    assert json.loads(hanse(state, "down", "-o", "json").stdout) == {"name": NAME, "removed": False}
    assert hanse(state, "status").returncode == 2


@pytest.mark.parametrize(
    ("sign", "number", "exit_code"),
    [
        ("making the network", signal.SIGKILL, -signal.SIGKILL),
        ("waiting for the API server", signal.SIGKILL, -signal.SIGKILL),
        ("waiting for the API server", signal.SIGTERM, output.INTERRUPTED),
        ("waiting for the node", signal.SIGKILL, -signal.SIGKILL),
    ],
)
def test_what_a_killed_up_left_is_removed_by_the_next_down(
    state: Path, sign: str, number: int, exit_code: int
) -> None:
    """`up` is killed at a point of its work; `down` finds what it had made, and all of it goes."""
    before = trace(NAME, state)
    environment = {**os.environ, "XDG_STATE_HOME": str(state.parent.parent)}
    command = [*HANSE, "up", "--edges", "1", "--provider", "bare", "--name", NAME]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=environment) as process:
        assert process.stderr is not None
        for line in process.stderr:
            if sign in line:
                break
        else:
            pytest.fail(f"`hanse lab up` never said that it is {sign}")
        process.send_signal(number)
        assert process.wait() == exit_code
    assert trace(NAME, state) != before
    assert hanse(state, "down").returncode == 0
    assert trace(NAME, state) == before


def test_a_simulation_that_is_ended_while_its_clusters_come_up_leaves_nothing(
    state: Path, tmp_path: Path
) -> None:
    """SIGTERM comes while the lab is half up: it is brought to its end, and then taken down."""
    before = trace(engine.LAB, state)
    environment = {**os.environ, "XDG_STATE_HOME": str(state.parent.parent)}
    argv = ("simulate", str(HOSPITALS), "--edges", "1", "--set", "spec.clusters.minimum=1", "--on", "bare")
    command = [*HANSE[:-1], *argv, "--keep", str(tmp_path / "run")]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=environment
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        for line in process.stdout:
            if "waiting for the API server" in line:
                break
        else:
            pytest.fail(f"the simulation never brought its clusters up: {process.stderr.read()}")
        process.send_signal(signal.SIGTERM)
        _, stderr = process.communicate()
    note, *rest = stderr.splitlines()
    assert "--edges 1 leaves out" in note and rest == ["hanse: interrupted; every process was stopped"]
    assert process.returncode == output.INTERRUPTED
    assert trace(engine.LAB, state) == before
