"""--edges, --set, --keep, --timeout, --drill and policies, as real runs of a tiny app."""

from __future__ import annotations

import contextlib
import os
import signal
import urllib.request
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from safetensors import numpy as safetensors

from federation.system import forkserver
from tests.fakes import ports
from tests.process import counting, federations, patient, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

THREADS_OF_NUMPY = """

def threads_of_numpy():
    import ctypes, re
    library = re.search(r"/\\S*openblas\\S*", pathlib.Path("/proc/self/maps").read_text())[0]
    return ctypes.CDLL(library).scipy_openblas_get_num_threads64_()
"""

OWN_FORK_SERVER = {forkserver.VARIABLE: ""}
"""Then the command sets the threads of numpy, and finds its processes among its descendants."""

HANGS = {"behaviour": "hangs", "from-round": 2}


def _spec(rounds: int = 2, minimum: int = 2) -> dict[str, object]:
    return {
        "app": {"source": {"path": "app"}, "runConfig": {"rounds": rounds}},
        "clusters": {"minimum": minimum},
    }


def test_more_edges_and_a_setting(tmp_path: Path) -> None:
    """`--edges 3` with two edges adds a copy. `--set` changes the rounds. The data is partitioned again.

    The machine's cores are divided, too: for numpy, which is loaded before a client is forked, and for other
    libraries.
    """
    partition = {"partition-id": 0, "num-partitions": 2}
    edges = {"edge-1": partition, "edge-2": partition | {"partition-id": 1}}
    client = federations.CLIENT_APP.replace(
        '    print(f"training round',
        "    part = context.node_config\n"
        "    print(\"partition\", part['partition-id'], 'of', part['num-partitions'])\n"
        "    print('threads', os.environ['OMP_NUM_THREADS'], 'and', threads_of_numpy())\n"
        '    print(f"training round',
    )
    federations.SimulationFiles(edges, client_app=client + THREADS_OF_NUMPY).write(tmp_path / "scenario")

    run = running.simulate(
        tmp_path, tmp_path / "scenario", "--edges", 3, "--set", "spec.app.runConfig.rounds=3",
        "--set", "spec.clusters.minimum=3", environment=OWN_FORK_SERVER,
    )  # fmt: skip

    assert run.process.returncode == 0, run.diagnostics()
    assert {entry["name"] for entry in run.report["clusters"]} == {"edge-1", "edge-2", "edge-1-2"}
    assert run.report["rounds"] == 3
    assert np.all(safetensors.load_file(run.report["model"]["path"])["bias"] == 3)
    logs = Path(run.report["results"]) / "logs"
    cores = max(len(os.sched_getaffinity(0)) // 3, 1)
    for index, name in enumerate(("edge-1", "edge-2", "edge-1-2")):
        log = (logs / f"{name}.client.log").read_text()
        assert f"partition {index} of 3" in log
        assert f"threads {cores} and {cores}" in log
    run.assert_nothing_left()


def test_metrics_are_served_while_a_simulation_runs(tmp_path: Path) -> None:
    """Of the model and of each cluster's last round. The first round is over when a cluster hangs."""
    port = ports.reserve()
    scenario = federations.SimulationFiles(federations.honest(2) | {"edge-2": HANGS}, _spec()).write(
        tmp_path / "scenario"
    )
    expected = (
        'hanse_cluster_examples{cluster="edge-1"',
        'hanse_model_loss{phase="Train"',
        "hanse_round_seconds",
    )

    def is_served() -> bool:
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as page:
            text = page.read().decode()
            return all(series in text for series in expected)
        return False

    run = running.Run(tmp_path, "simulate", scenario, "--metrics-port", port)
    try:
        run.until(is_served, "the metrics of a round")
        run.signal(signal.SIGINT)
        assert run.wait() == 130
        run.assert_nothing_left()
    finally:
        run.end()


def test_an_installed_app(tmp_path: Path) -> None:
    """An app may be a package that is installed where its processes run: it is named, and travels nowhere."""
    source = {"image": {"clientApp": "tiny.client_app:app", "serverApp": "tiny.server_app:app"}}
    config = {"rounds": 2, "fraction-evaluate": 1.0, "wait-for": 0, "signals": ""}
    spec = _spec() | {"app": {"source": source, "runConfig": config}}
    scenario = federations.SimulationFiles(federations.honest(2), spec).write(tmp_path / "scenario")
    (scenario / "app").rename(tmp_path / "installed")

    path = f"{running.ROOT}:{tmp_path / 'installed'}"
    run = running.simulate(tmp_path, scenario, environment={"PYTHONPATH": path})

    assert run.process.returncode == 0, run.diagnostics()
    assert np.all(safetensors.load_file(run.report["model"]["path"])["bias"] == 2)


def test_fewer_edges_and_a_drill_that_comes_too_late(tmp_path: Path) -> None:
    """--edges 1 of 3 runs the first one alone. A drill that was not carried out is reported."""
    federations.SimulationFiles(federations.honest(3), _spec()).write(tmp_path / "scenario")
    options = ("--edges", 1, "--set", "spec.clusters.minimum=1", "--drill", "edge-1@3")

    run = running.simulate(tmp_path, tmp_path / "scenario", *options)

    assert (run.process.returncode, run.report["state"]) == (0, "Completed"), run.diagnostics()
    assert [entry["name"] for entry in run.report["clusters"]] == ["edge-1"]
    assert "edge-1@3" in run.report["message"] + run.stderr


def test_timeout(tmp_path: Path) -> None:
    """After --timeout the command ends: exit code 1, TimedOut, where it stood, and nothing is left."""
    edges = {name: {"behaviour": "hangs"} for name in ("edge-1", "edge-2")}
    federations.SimulationFiles(edges, _spec()).write(tmp_path / "scenario")

    run = running.simulate(tmp_path, tmp_path / "scenario", "--timeout", 2)

    assert run.process.returncode == 1, run.diagnostics()
    assert run.report["state"] == "TimedOut"
    assert "after 2 s" in run.report["message"]
    assert run.report["model"] is None
    run.assert_nothing_left()


QUICKLY_LOST = {patient.GRACE_VARIABLE: "0.1"}


def test_drill_that_the_quorum_outlives(tmp_path: Path) -> None:
    """Two of three are enough: the killed edge is Lost with a sentence, all rounds are done."""
    edges = federations.honest(3) | {"edge-2": HANGS}
    spec = _spec(rounds=4) | federations.WITH_DROPOUTS
    scenario = federations.SimulationFiles(edges, spec).write(tmp_path / "scenario")

    run = running.simulate(tmp_path, scenario, "--drill", "edge-2@2", environment=QUICKLY_LOST)

    assert run.process.returncode == 0, run.diagnostics()
    assert run.report["state"] == "Completed"
    assert run.report["rounds"] == 4
    lost = run.cluster("edge-2")
    assert lost["state"] == "Lost", lost
    assert lost["reason"] == "LinkLost"
    assert "The members have changed: edge-2 left after round 1." in run.report["message"]
    assert len(lost["message"].split()) > 4
    assert run.cluster("edge-1")["state"] == run.cluster("edge-3")["state"] == "Completed"
    run.assert_nothing_left()


def test_drill_that_breaks_the_quorum(tmp_path: Path) -> None:
    """Three of three are needed: Failed, QuorumLost, and the sentence names the edge; no hang, and what was
    trained before is kept.
    """
    spec = _spec(rounds=4, minimum=3) | federations.WITH_DROPOUTS
    edges = federations.honest(3) | {"edge-2": HANGS}
    scenario = federations.SimulationFiles(edges, spec).write(tmp_path / "scenario")

    run = running.simulate(tmp_path, scenario, "--drill", "edge-2@2", environment=QUICKLY_LOST)

    assert run.process.returncode == 1, run.diagnostics()
    assert run.report["state"] == "Failed"
    assert run.report["reason"] == "QuorumLost", run.report
    assert "edge-2" in run.report["message"]
    assert run.report["message"].startswith("Round ")
    again = "then continue in round 2 with `hanse simulate --resume`"
    assert f"{again}. The model of round 1 is kept." in run.report["message"]
    assert np.all(safetensors.load_file(run.report["model"]["path"])["bias"] == 1)
    run.assert_nothing_left()


@pytest.mark.full
@pytest.mark.parametrize("target", ["aggregator", "edge-1"])
def test_drill_that_kills_what_the_training_needs(
    start: Any, tmp_path: Path, signals: Path, undisturbed: dict[str, Any], target: str
) -> None:
    """It restarts: all rounds are done, and the model is that of a run without the drill."""
    gate = signals / "edge-1.train-2"
    gate.touch()
    scenario = counting.scenario(tmp_path, signals)

    run = start("simulate", scenario, "--drill", f"{target}@2", environment=OWN_FORK_SERVER)
    run.until(lambda: f"drill: {target} is killed in round 2" in run.stdout, "the drill")
    gate.unlink()

    assert run.wait() == 0, run.diagnostics()
    assert undisturbed["model"]["sha256"] in run.stdout
    assert "too late" not in run.stdout
    run.assert_nothing_left()


def test_policies(tmp_path: Path) -> None:
    """An edge without a policy refuses with NoPolicy. An edge whose policy denies gives its owner's message.
    The others continue.
    """
    others_only = federations.allow_all() | {"name": "letters-only", "datasets": ["letters"]}
    federations.SimulationFiles(
        federations.honest(5),
        _spec(),
        policies={
            "edge-3": None,
            "edge-4": [others_only],
            "edge-5": [federations.allow_all() | {"effect": "Deny", "name": "not-here"}],
        },
    ).write(tmp_path / "scenario")

    run = running.simulate(tmp_path, tmp_path / "scenario")

    assert run.process.returncode == 0, run.diagnostics()
    assert {entry["name"]: entry["state"] for entry in run.report["clusters"]} == {
        "edge-1": "Completed",
        "edge-2": "Completed",
        "edge-3": "Refused",
        "edge-4": "Refused",
        "edge-5": "Refused",
    }
    assert run.cluster("edge-3")["reason"] == "NoPolicy"
    assert run.cluster("edge-4")["reason"] == "PolicyDenied"
    assert "letters-only" in run.cluster("edge-4")["message"]
    assert "not-here" in run.cluster("edge-5")["message"]
    run.assert_nothing_left()


def test_policies_that_break_the_quorum(tmp_path: Path) -> None:
    """When too few edges allow it, the command ends with the refusals in its words; it never hangs."""
    federations.SimulationFiles(federations.honest(2), _spec(), policies={"edge-2": None}).write(
        tmp_path / "scenario"
    )

    run = running.simulate(tmp_path, tmp_path / "scenario")

    assert run.process.returncode == 1, run.diagnostics()
    assert run.cluster("edge-2")["reason"] == "NoPolicy"
    assert "edge-2" in run.report["message"], run.report
    run.assert_nothing_left()


@pytest.mark.full
def test_keep_after_ctrl_c(start, tmp_path: Path, signals: Path) -> None:
    """With --keep an interrupted run leaves its private directory and no process; the next run is refused."""
    spec = _spec()
    spec["app"] = {"source": {"path": "app"}, "runConfig": {"signals": str(signals)}}
    edges = {name: {"behaviour": "pause", "seconds": 86_400} for name in ("edge-1", "edge-2")}
    scenario = federations.SimulationFiles(edges, spec).write(tmp_path / "scenario")
    run_directory = tmp_path / "kept"
    run = start("simulate", scenario, "--keep", run_directory)
    run.until(lambda: len(list(signals.iterdir())) == 2, "both clients train")
    rival = start("simulate", scenario, "--keep", run_directory, "-o", "json")
    assert rival.wait() == 2, rival.diagnostics()
    assert "another simulation" in rival.stderr

    run.signal(signal.SIGINT)
    run.wait()

    run.assert_nothing_left()
    assert running.mode(run_directory / "state") == 0o700
    after = start("simulate", scenario, "--keep", run_directory, "-o", "json")
    assert after.wait() == 2, after.diagnostics()
    assert "earlier run" in after.stderr
