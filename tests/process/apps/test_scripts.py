"""Flower scripts train unchanged: alone, in a pool, through a crash, and on a machine behind a release."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

from federation.api.statuses import ending_words
from tests.process import federations, masked
from tests.process import machines as sites
from tests.process.apps.script_projects import (
    RELEASE,
    SERVER,
    compute_model,
    create,
    create_with_data,
    give_first_model,
)
from tests.process.conftest import Starter

pytestmark = [pytest.mark.process, pytest.mark.slow]


def add_to_rules(mine: Path, fields: dict[str, Any]) -> None:
    for file in mine.glob("edges/*/site.yaml"):
        dataset, policy = yaml.safe_load_all(file.read_text())
        dataset["spec"]["declare"] = {"examples": 10}
        policy["spec"]["rules"][0] |= fields
        file.write_text(yaml.safe_dump_all([dataset, policy]))


@pytest.mark.promise("Flower scripts run unchanged")
def test_each_client_of_a_pool_has_its_own_script_and_data_and_runs_to_its_end(
    tmp_path: Path, start: Starter
) -> None:
    mine = create_with_data(tmp_path, edges=5)
    run = start("simulate", mine, "--pool", "--keep", tmp_path / "run", "-o", "json")
    assert run.wait() == 0, run.diagnostics()
    assert "leave the pool" not in run.stderr
    assert load_file(tmp_path / "run/model.safetensors")["0"] == pytest.approx(compute_model(5), abs=1e-12)
    assert json.loads((tmp_path / "run/files/losses.json").read_text()) == [[1, 1], [2, 2], [3, 3]]
    assert [file.read_text() for file in mine.glob("edges/*/results/lab/mine/files/calls.txt")] == ["3"] * 5


def test_a_variable_that_a_crash_has_reset_ends_the_training(tmp_path: Path, start: Starter) -> None:
    mine = create_with_data(tmp_path, edges=2, crashes=True, further="self.price = decimal.Decimal(site)")
    run = start("simulate", mine, "-o", "json")
    assert run.wait() == 1 and run.report["reason"] == "ClientStateLost", run.diagnostics()
    assert "south: a restart of the ClientApp has reset self.price" in run.stderr


@pytest.mark.promise("A script's client keeps its state through a crash")
def test_a_crash_keeps_the_variables_and_the_result_names_what_it_cannot(
    tmp_path: Path, start: Starter
) -> None:
    mine = create_with_data(tmp_path, edges=2, crashes=True, further="self.price = decimal.Decimal(site)")
    run = start(
        "simulate",
        mine,
        "--set",
        "spec.client.onStateLoss=Continue",
        "--keep",
        tmp_path / "run",
        "-o",
        "json",
    )
    assert run.wait() == 0, run.diagnostics()
    assert load_file(tmp_path / "run/model.safetensors")["0"] == pytest.approx(compute_model(2), abs=1e-12)
    # With a variable that cannot be saved, the file that the crash has left is not rolled back either.
    assert "south: a restart of the ClientApp has reset self.price, the script's files;" in run.stderr
    assert "context.state" not in run.stderr
    assert run.report["message"].count(ending_words.NOT_EXACT) == 1
    assert (
        ending_words.NOT_EXACT in (tmp_path / "run/logs/aggregator.log").read_text()
    )  # so a hub says it too
    assert [file.read_text() for file in mine.glob("edges/*/results/lab/mine/files/calls.txt")] == ["3"] * 2


@pytest.mark.full
def test_a_release_tells_a_script_how_to_get_its_first_model(tmp_path: Path, start: Starter) -> None:
    mine = create_with_data(tmp_path, edges=2)
    add_to_rules(mine, {"release": RELEASE})
    run = start("simulate", mine, "-o", "json")
    assert run.wait() == 1, run.diagnostics()
    assert "give it initial_parameters" in run.report["message"]


@pytest.mark.full
def test_a_client_script_trains_with_masks_after_the_advice(tmp_path: Path, start: Starter) -> None:
    mine = create_with_data(tmp_path, edges=3)
    add_to_rules(mine, {"privacy": masked.RULE["privacy"], "release": RELEASE})
    masks = ("--set", "spec.privacy.secureAggregation=Required")
    run = start("simulate", mine, *masks)
    assert run.wait() != 0 and "set spec.strategy" in run.stderr, run.diagnostics()

    project, training = mine / "app/pyproject.toml", mine / "training.yaml"
    project.write_text(project.read_text().replace('server = "server.py"', ""))
    (mine / "app/first.py").write_text("import numpy\ndef make():\n    return [numpy.zeros(2)]\n")
    strategy = "  strategy: {name: FedAvg, rounds: 3, parameters: {initial-arrays: 'first:make'}}\n"
    training.write_text(training.read_text() + strategy)
    run = start("simulate", mine, *masks, "--keep", tmp_path / "run")
    assert run.wait() == 0, run.diagnostics()
    assert load_file(tmp_path / "run/model.safetensors")["0"] == pytest.approx(compute_model(3), abs=1e-3)


SIMULATION = """
import flwr as fl
import numpy as np

CLIENTS = 3

class Client(fl.client.NumPyClient):
    def __init__(self, cid):
        self.share = {"0": 1.0, "1": 2.0, "2": 6.0}[cid]

    def fit(self, parameters, config):
        return [parameters[0] + self.share], 1, {}

first = fl.common.ndarrays_to_parameters([np.zeros(1)])
fl.simulation.start_simulation(
    client_fn=lambda cid: Client(cid),
    num_clients=CLIENTS,
    client_resources={"num_cpus": 1},
    config=fl.server.ServerConfig(2),
    strategy=fl.server.strategy.FedAvg(initial_parameters=first, fraction_evaluate=0),
)
"""


def test_a_script_that_catches_all_errors_does_not_hide_that_edges_are_missing(
    tmp_path: Path, start: Starter
) -> None:
    call = "flwr.simulation.start_simulation(client_fn=lambda cid: None, num_clients=3)"
    mine = create(tmp_path, {"main.py": f"import flwr\ntry:\n    {call}\nexcept Exception:\n    pass\n"})
    run = start("simulate", mine, "--edges", 1, "--set", "spec.clusters.minimum=1", "-o", "json")
    assert run.wait() == 1, run.diagnostics()
    assert "asks start_simulation for 3 clients" in run.report["message"]


def test_a_simulation_gets_its_edges_and_needs_no_ray(tmp_path: Path, start: Starter) -> None:
    run = start("simulate", create(tmp_path, {"main.py": SIMULATION}), "--pool", "--keep", tmp_path / "run")
    assert run.wait() == 0, run.diagnostics()
    assert load_file(tmp_path / "run/model.safetensors")["0"] == pytest.approx([6.0])


def test_the_hub_and_the_edges_draw_alike_before_the_simulation(tmp_path: Path, start: Starter) -> None:
    script = SIMULATION.replace("CLIENTS = 3", "CLIENTS = 3\ndrawn = np.random.random(1)")
    script = script.replace("np.zeros(1)", "2 * drawn").replace("+ self.share", "- drawn")
    run = start("simulate", create(tmp_path, {"main.py": script}), "--pool", "--keep", tmp_path / "run")
    assert run.wait() == 0, run.diagnostics()
    assert load_file(tmp_path / "run/model.safetensors")["0"] == pytest.approx([0.0], abs=1e-9)


SEEDED_NOISE = """
import json, random
import flwr as fl
import numpy as np

class Site(fl.client.NumPyClient):
    def fit(self, parameters, config):
        drawn = [split, np.random.normal(), random.random()]
        np.random.seed(7)
        return [np.array([*drawn, np.random.random()])], 1, {}

class Recording(fl.server.strategy.FedAvg):
    def aggregate_fit(self, server_round, results, failures):
        rows = [fl.common.parameters_to_ndarrays(reply.parameters)[0].tolist() for _, reply in results]
        with open("replies.json", "w") as file:
            json.dump(rows, file)
        return super().aggregate_fit(server_round, results, failures)

def client_fn(context):
    return Site().to_client()

random.seed(42)
np.random.seed(42)
split = np.random.random()
strategy = Recording(fraction_evaluate=0, initial_parameters=fl.common.ndarrays_to_parameters([np.zeros(4)]))
config = fl.server.ServerConfig(1)
fl.simulation.start_simulation(client_fn=client_fn, num_clients=2, config=config, strategy=strategy)
"""


@pytest.mark.promise("The seeds of a simulation's script do not give its edges the same noise")
def test_a_scripts_seed_decides_its_split_but_not_the_noise(tmp_path: Path, start: Starter) -> None:
    run = start("simulate", create(tmp_path, {"main.py": SEEDED_NOISE}), "--pool", "--keep", tmp_path / "run")
    assert run.wait() == 0, run.diagnostics()
    first, second = json.loads((tmp_path / "run/files/replies.json").read_text())
    assert first[0] == second[0] == np.random.RandomState(42).random()
    assert first[1] != second[1] and first[2] != second[2]
    assert first[3] == second[3] == np.random.RandomState(7).random(), "a seed inside fit stays in force"


NUMBERED = """
import numpy as np
from flwr.client import NumPyClient, start_client
from weighting import WEIGHT

class Client(NumPyClient):
    def get_parameters(self, config):
        return [np.zeros(1)]

    def fit(self, parameters, config):
        return [WEIGHT * np.loadtxt("FILE", ndmin=1)], 1, {}

    def evaluate(self, parameters, config):
        return 0.0, 1, {}

start_client(server_address="127.0.0.1:1", client=Client().to_client())
"""


def test_each_edge_runs_its_own_script_in_its_directory_with_the_projects_modules(
    tmp_path: Path, start: Starter
) -> None:
    files = {"server.py": SERVER.replace("EDGES", "2"), "shared/weighting.py": "WEIGHT = 10"}
    for name, value in (("a", "1"), ("b", "4")):
        files |= {
            f"sites/site_{name}.py": NUMBERED.replace("FILE", f"{name}.csv"),
            f"sites/{name}.csv": value,
        }
    run = start("simulate", create(tmp_path, files), "--pool", "--keep", tmp_path / "run")
    assert run.wait() == 0, run.diagnostics()
    assert load_file(tmp_path / "run/model.safetensors")["0"] == pytest.approx([25.0])


TUTORIAL = """
import numpy as np
from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg
from flwr.simulation import run_simulation

client, server = ClientApp(), ServerApp()

@client.train()
def train(message, context):
    (model,) = message.content["arrays"].to_numpy_ndarrays()
    arrays = ArrayRecord([model + context.node_config["partition-id"]])
    return Message(RecordDict({"arrays": arrays, "m": MetricRecord({"num-examples": 1})}), reply_to=message)

@server.main()
def main(grid, context):
    FedAvg(fraction_evaluate=0).start(grid, ArrayRecord([np.zeros(1)]), num_rounds=2)

run_simulation(server, client, num_supernodes=3)
open("after.txt", "w").close()
"""


def test_run_simulation_at_the_top_level_trains_without_ray(tmp_path: Path, start: Starter) -> None:
    mine = create(tmp_path, {"main.py": TUTORIAL})
    run = start("simulate", mine, "--pool", "--keep", tmp_path / "run", "-o", "json")
    assert run.wait() == 0, run.diagnostics()
    assert load_file(tmp_path / "run/model.safetensors")["0"] == pytest.approx([2.0])
    assert (tmp_path / "run/files/after.txt").exists()
    assert json.loads((tmp_path / "run/card.json").read_text())["round"] == 2


@pytest.mark.machine
@pytest.mark.promise("Flower scripts train on a machine, behind a release")
def test_a_machine_reviews_scripts_and_runs_them_behind_a_release(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    place = tmp_path_factory.mktemp("m")
    mine = create_with_data(place, edges=1)
    give_first_model(mine)
    training = (mine / "training.yaml").read_text().replace('"mine"', federations.NAME)
    (mine / "training.yaml").write_text(
        training.replace("lab", federations.NAMESPACE).replace("samples", "numbers")
    )
    rule = federations.allow_all() | {"approval": "Manual", "release": RELEASE}
    with sites.federation(place, mine) as (hub, site):
        site.join(hub.invitation())
        node_config = {"data": "$(MOUNT_PATH)", "partition-id": 0}
        site.declare("data", federations.dataset(mine / "edges/edge-0/data", node_config))
        site.declare("policy", federations.policy([rule]))
        site.until(lambda: sites.TRAINING in site.hanse("approve"))
        review = site.hanse("approve", sites.TRAINING, "--yes")
        assert "`client.py {partition-id}`" in review
        assert "Your data appear in the app's directory at data." in review
        site.until(lambda: hub.status()["phase"] in ("Completed", "Failed"))
        assert hub.status()["phase"] == "Completed", hub.status()["conditions"]
        assert load_file(hub.model())["0"] == pytest.approx(compute_model(1), abs=1e-12)


@pytest.mark.linux
@pytest.mark.parametrize("options", [(), ("--pool",)])
def test_a_scripts_workers_are_forked_with_every_python(
    options: tuple[str, ...], tmp_path: Path, start: Starter
) -> None:
    further = (
        "import multiprocessing; worker = multiprocessing.Process(target=lambda: None); "
        "worker.start(); worker.join(); assert worker.exitcode == 0"
    )
    run = start("simulate", create_with_data(tmp_path, edges=2, further=further), *options, "-o", "json")
    assert run.wait() == 0, run.diagnostics()
