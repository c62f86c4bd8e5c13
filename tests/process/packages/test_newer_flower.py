"""An app that needs a newer Flower gets it from its lock, in every process that runs the app."""

import json
import os
import subprocess
import sys

import pytest

from federation.system import forkserver
from tests.fakes import other_flowers, package_index
from tests.process import deaths, federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

USES_NOVELTY = "\nfrom flwr.app import NOVELTY\n"
PULLS = """
import time
from flwr.app import ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.serverapp import ServerApp
import numpy as np

app = ServerApp()


@app.main()
def main(grid, context):
    arrays = ArrayRecord([np.zeros(2, np.float32)])
    for number in range(1, 5):
        content = RecordDict({"arrays": arrays, "config": ConfigRecord({"server-round": number})})
        ids = grid.push_messages([Message(content, node, "train") for node in grid.get_node_ids()])
        assert not grid.pull_messages([])
        replies = []
        while len(replies) < len(ids):
            replies += grid.pull_messages() if number % 2 else grid.pull_messages(reply_to_message_ids=ids)
            time.sleep(0.01)
        assert sorted(reply.metadata.reply_to_message_id for reply in replies) == sorted(ids)
        arrays = replies[0].content["arrays"]
    print("the result is", arrays["0"].numpy()[0], grid.pull_messages())
"""


@pytest.mark.promise("An app can bring a newer Flower than Hanse has")
def test_the_advised_lock_lets_the_app_train_and_resume(tmp_path, start) -> None:
    project = federations.PYPROJECT.replace('publisher = "hanse"', 'flwr-version-target = "1.99.0"')
    server_app, client_app = federations.SERVER_APP + USES_NOVELTY, federations.CLIENT_APP + USES_NOVELTY
    scenario = federations.SimulationFiles(federations.honest(2), {}, server_app, client_app, project)
    scenario = scenario.write(tmp_path / "study")
    with package_index.running() as index:
        other_flowers.publish(index, other_flowers.NOVELTY)
        variables = index.variables(tmp_path / "cache")
        refused = start("simulate", scenario, environment=variables)
        assert refused.wait() and "flwr>=1.99.0" in refused.stdout + refused.stderr, refused.diagnostics()

        requiring = project.replace('"flwr>=1.22", "numpy>=1.26"', '"flwr>=1.99.0"')
        (scenario / "app/pyproject.toml").write_text(requiring)
        locked = start("app", "lock", scenario / "app", environment=variables)
        assert locked.wait() == 0, locked.diagnostics()

    plan = deaths.Plan(tmp_path, {"aggregator.batch-sent": 3}, deaths.EACH_ROUND)
    run = start("simulate", scenario, "--pool", "-o", "json", environment=variables | plan.environment)
    assert run.wait() == 0, run.diagnostics()
    plan.assert_reached()
    assert run.report["configuration"]["versions"]["flwr"] == other_flowers.VERSION
    totals = [entry["values"]["total"] for entry in run.report["metrics"] if entry["phase"] == "Evaluate"]
    assert totals == [15, 30]  # each round adds 1 to 15 values


def simulate_on(tmp_path, *edits, options=(), server_app=federations.SERVER_APP) -> running.Run:
    """Run on an installed Flower with these edits, as in a user's own image."""
    variables = other_flowers.install(tmp_path / "site", *edits) | {forkserver.VARIABLE: ""}
    variables["PYTHONPATH"] += f":{running.ROOT}"
    scenario = federations.SimulationFiles(federations.honest(3), server_app=server_app).write(
        tmp_path / "study"
    )
    return running.simulate(tmp_path, scenario, *options, environment=variables)


@pytest.mark.full
def test_another_average_and_another_loop_fall_back_with_a_notice(tmp_path) -> None:
    run = simulate_on(tmp_path, other_flowers.OTHER_AVERAGE, other_flowers.OTHER_LOOP)
    assert run.report["state"] == "Completed", run.diagnostics()
    assert "there are no snapshots" in run.report["message"]
    assert "Flower averages the updates itself" in run.report["message"]


@pytest.mark.full
def test_another_average_refuses_secure_aggregation(tmp_path) -> None:
    run = simulate_on(tmp_path, other_flowers.OTHER_AVERAGE, options=["--masks"])
    assert run.report["reason"] == "AppNotLoadable", run.diagnostics()
    assert "Secure aggregation cannot run on Flower 1.99.0" in run.report["message"]


@pytest.mark.full
def test_a_broken_noise_hook_refuses_the_app_in_its_processes(tmp_path) -> None:
    run = simulate_on(tmp_path, other_flowers.OWN_GENERATOR)
    assert run.report["state"] == "Failed", run.diagnostics()
    assert "cannot run on Flower 1.99.0" in json.dumps(run.report)


def test_both_new_forms_of_pull_messages_survive_a_restart(tmp_path) -> None:
    plan = deaths.Plan(tmp_path, {"aggregator.batch-sent": 3})
    scenario = federations.SimulationFiles(federations.honest(2), server_app=PULLS).write(tmp_path / "study")
    run = running.simulate(tmp_path, scenario, "--pool", "--keep", "run", environment=plan.environment)
    assert run.report["state"] == "Completed", run.diagnostics()
    plan.assert_reached()
    assert "the result is 4.0 []" in (tmp_path / "run/logs/aggregator.log").read_text()


@pytest.mark.full
def test_the_release_check_trains_an_app_that_locks_the_newest_flower(tmp_path) -> None:
    command = [sys.executable, "-m", "tools.newest_flower", other_flowers.VERSION]
    with package_index.running() as index:
        other_flowers.publish(index)
        variables = os.environ | index.variables(tmp_path / "cache")
        printed = subprocess.check_output(command, cwd=running.ROOT, env=variables, text=True)
    assert "An app that locks Flower 1.99.0 gives the same model" in printed


def test_a_missing_name_of_the_older_api_refuses_only_the_apps_of_that_api(tmp_path) -> None:
    edits = other_flowers.rename("start_grid", "run_grid")
    assert simulate_on(tmp_path / "today", *edits).report["state"] == "Completed"
    older = "from flwr.serverapp import ServerApp\napp = ServerApp(server_fn=lambda context: None)"
    refused = simulate_on(tmp_path / "older", *edits, server_app=older)
    assert "older API cannot run on Flower 1.99.0" in refused.stdout + refused.stderr, refused.diagnostics()


def test_a_loop_that_polls_is_refused_before_its_first_round(tmp_path) -> None:
    run = simulate_on(tmp_path, *other_flowers.RENAMED_HELPER)
    assert run.report["state"] == "Failed", run.diagnostics()
    assert "An app that calls Strategy.start cannot run on Flower 1.99.0" in run.report["message"]
