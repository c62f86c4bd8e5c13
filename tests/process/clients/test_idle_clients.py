"""A simulation stops an idle client, and the training ends with the model of clients that kept running.

The slow edge replies only after the fast edge's client has exited, so each round has a stop.
"""

import json

import pytest
import safetensors.numpy

from tests.fakes import idling_app
from tests.process import deaths, federations, running
from tests.process.apps import script_projects
from tests.process.clients import ranked_app

pytestmark = [pytest.mark.process, pytest.mark.slow]

ROUNDS = 2


def write_study(tmp_path, edges=("fast", "slow")):
    (tmp_path / "signals").mkdir()
    spec = {
        "app": {
            "source": {"path": "app"},
            "runConfig": {"signals": str(tmp_path / "signals"), "rounds": ROUNDS},
        },
        "client": {"stopAfterIdleSeconds": 1},
    }
    files = federations.SimulationFiles({name: {} for name in edges}, spec, client_app=idling_app.CLIENT_APP)
    return files.write(tmp_path / "study")


def assert_undisturbed(run, tmp_path) -> None:
    assert run.report["state"] == "Completed", run.diagnostics()
    bias = safetensors.numpy.load_file(tmp_path / "run/model.safetensors")["bias"]
    assert bias.tolist() == pytest.approx([idling_app.compute_values(ROUNDS)[-1]] * 3, abs=1e-5)


def read_stopped_clusters(tmp_path) -> list[set[str]]:
    history = tmp_path / "run/rounds.jsonl"
    return [set(json.loads(line).get("stoppedSeconds", {})) for line in history.read_text().splitlines()]


@pytest.mark.promise("An idle client can free its GPU without changing the model")
def test_a_stopped_client_continues_with_its_state_also_after_a_restart_of_the_aggregator(tmp_path) -> None:
    plan = deaths.Plan(tmp_path, {"aggregator.batch-sent": 3})
    run = running.simulate(tmp_path, write_study(tmp_path), "--keep", "run", environment=plan.environment)
    assert_undisturbed(run, tmp_path)
    plan.assert_reached()
    assert sorted(path.name for path in (tmp_path / "signals").iterdir()) == ["stopped-1", "stopped-2"]
    assert "ClientIdle" in (tmp_path / "run/logs/fast.log").read_text()


@pytest.mark.full
def test_the_clients_of_a_pool_stop_too(tmp_path) -> None:
    run = running.simulate(tmp_path, write_study(tmp_path), "--pool", "--keep", "run")
    assert_undisturbed(run, tmp_path)
    assert all("fast" in stopped for stopped in read_stopped_clusters(tmp_path))


@pytest.mark.full
def test_under_secure_aggregation_the_hub_does_not_learn_of_the_stops(tmp_path) -> None:
    study = write_study(tmp_path, ("fast", "slow", "third"))
    run = running.simulate(tmp_path, study, "--masks", "--keep", "run")
    assert_undisturbed(run, tmp_path)
    assert read_stopped_clusters(tmp_path) == [set()] * ROUNDS
    assert "ClientIdle" not in (tmp_path / "run/logs/fast.log").read_text()  # it has each report


@pytest.mark.full
def test_a_script_that_cannot_be_stopped_logs_the_variable_that_prevents_it(tmp_path) -> None:
    script = script_projects.create_with_data(
        tmp_path, 2, further="self.lock = __import__('threading').Lock()"
    )
    run = running.simulate(tmp_path, script, "--set", "spec.client.stopAfterIdleSeconds=600", "--keep", "run")
    assert run.report["state"] == "Completed", run.diagnostics()
    lines = (tmp_path / "run/logs/north.client.log").read_text().splitlines()
    (warning,) = (json.loads(line) for line in lines if "cannot stop when idle" in line)
    assert warning["name"] == "self.lock"


NOTES_ITS_PROCESS = """
load_plain_rows = load_rows

def load_rows(context):
    pathlib.Path(context.run_config["signals"], f"pid-{RANK}").write_text(str(os.getpid()))
    return load_plain_rows(context)
"""

AWAITS_A_STOP = (
    ranked_app.SERVER_APP.replace("model, 4)", "model, 4, evaluate_fn=wait_for_stop(context))")
    + """
import pathlib
import time

def wait_for_stop(context):
    def wait(number, arrays):
        for note in pathlib.Path(context.run_config["signals"]).glob("pid-*") if number == 2 else ():
            while pathlib.Path("/proc", note.read_text()).exists():
                time.sleep(0.1)
    return wait
"""
)
"""The third round begins only when both ranks have exited."""


@pytest.mark.torch
@pytest.mark.full
def test_two_ranks_continue_with_their_own_state_and_generators_after_a_stop(tmp_path) -> None:
    app = ranked_app.EXAMPLE + ranked_app.ROWS + NOTES_ITS_PROCESS
    stopping = {"server_app": AWAITS_A_STOP, "client": {"processes": 2, "stopAfterIdleSeconds": 1}}
    models = []
    for place, fields in ((tmp_path / "stopping", stopping), (tmp_path / "running", {})):
        place.mkdir()
        run = ranked_app.simulate(place, app, **fields)
        assert run.process.returncode == 0, run.diagnostics()
        models.append(ranked_app.read_model(place / "kept/model.safetensors"))
    assert "ClientIdle" in (tmp_path / "stopping/kept/logs/edge-1.log").read_text()
    assert models[0] == models[1]


KEEPS_STATE_IN_A_FILE = """
import os, signal, sys
import numpy as np
from flwr.client import NumPyClient, start_client

with open(__file__) as source:
    pass
if int(sys.argv[1]) == 0:
    np.save("velocity.npy", np.zeros(1))
elif not os.path.exists("velocity.npy"):
    np.save("velocity.npy", np.zeros(1))

class Client(NumPyClient):
    def get_parameters(self, config):
        return [np.zeros(1)]

    def fit(self, parameters, config):
        velocity = np.load("velocity.npy") + 2
        if CRASHES and velocity[0] == 4 and not os.path.exists("crashed"):
            os.mkdir("crashed")
            os.kill(os.getpid(), signal.SIGILL)
        np.save("velocity.npy", velocity)
        return [parameters[0] + velocity], 10, {}

    def evaluate(self, parameters, config):
        return 0.0, 10, {}

start_client(server_address="127.0.0.1:1", client=Client().to_client())
"""


def simulate_script_with_a_file(tmp_path, *options: str, crashes: bool = False):
    client = KEEPS_STATE_IN_A_FILE.replace("CRASHES", str(crashes))
    files = {"server.py": script_projects.SERVER.replace("EDGES", "2"), "client.py": client}
    run = running.simulate(tmp_path, script_projects.create(tmp_path, files), "--keep", "run", *options)
    assert run.report["state"] == "Completed", run.diagnostics()
    return run


def assert_velocity_was_kept(tmp_path) -> None:
    """Each round adds a velocity that has grown by 2."""
    (weight,) = safetensors.numpy.load_file(tmp_path / "run/model.safetensors").values()
    assert weight.tolist() == [2 + 4 + 6]


@pytest.mark.parametrize(
    "options", [pytest.param((), marks=pytest.mark.full), ("--pool",)], ids=["own", "pool"]
)
def test_a_script_that_overwrites_its_state_file_is_rehearsed_and_may_stop(tmp_path, options) -> None:
    limits = "--set", "spec.client.stopAfterIdleSeconds=600", "--set", "spec.client.maximumRestarts=0"
    run = simulate_script_with_a_file(tmp_path, *limits, *options)
    assert_velocity_was_kept(tmp_path)
    log = (tmp_path / "run/logs/north.client.log").read_text()
    assert log.count("the script restarts, to see") == 1 and "cannot stop when idle" not in log
    assert "may differ" not in run.stdout + run.stderr and "exit code" not in run.stdout + run.stderr


@pytest.mark.full
def test_a_script_gets_past_a_crash_with_its_marker_and_the_instruction_points_to_the_cpu(tmp_path) -> None:
    run = simulate_script_with_a_file(tmp_path, "--set", "spec.client.onStateLoss=Continue", crashes=True)
    assert "has reset the files of a message that was interrupted twice" in run.stderr
    assert "check the node's CPU type" in (tmp_path / "run/logs/north.log").read_text()


DRAWS_ITS_FEATURES = """
import sys
import numpy as np
from numpy.random import default_rng, seed
from flwr.client import NumPyClient, start_client

features = default_rng(int(sys.argv[1]) or None).random((9_000, 1_000))

class Client(NumPyClient):
    def get_parameters(self, config):
        return [np.zeros(1)]

    def fit(self, parameters, config):
        return [parameters[0] + features[0, 0]], 10, {}

    def evaluate(self, parameters, config):
        return 0.0, 10, {}

start_client(server_address="127.0.0.1:1", client=Client().to_client())
"""


@pytest.mark.full
def test_a_script_with_a_large_random_array_can_stop_only_if_it_is_seeded(tmp_path) -> None:
    files = {"server.py": script_projects.SERVER.replace("EDGES", "2"), "client.py": DRAWS_ITS_FEATURES}
    options = "--set", "spec.client.stopAfterIdleSeconds=600", "--keep", "run"
    run = running.simulate(tmp_path, script_projects.create(tmp_path, files), *options)
    assert run.report["state"] == "Completed", run.diagnostics()
    unseeded, seeded = ((tmp_path / f"run/logs/{edge}.client.log").read_text() for edge in ("north", "south"))
    assert "cannot stop when idle" in unseeded
    assert "creates other data" in unseeded
    assert "cannot stop when idle" not in seeded
