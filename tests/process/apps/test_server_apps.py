"""ServerApps that raise, exit or cannot be made: one clear condition, and the end of the traceback."""

from __future__ import annotations

import asyncio
import json
import re
from pathlib import Path

import numpy as np
import pytest
from safetensors import numpy as safetensors

from federation.apps import written_files
from hanse.common.display import view
from hanse.results import outcomes
from hanse.simulation import local_run
from hanse.simulation.local import engine, scenario
from tests.conformance import hanse_host
from tests.fakes import disks
from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

HEAD = """
import os, sys
from flwr.serverapp import ServerApp
app = ServerApp()

@app.main()
def main(grid, context):
    print("before the end", flush=True)
    LINE
"""

ANALYSIS = HEAD.replace(
    "LINE",
    """from flwr.app import Message, RecordDict
    questions = [Message(RecordDict(), node, "query") for node in grid.get_node_ids()]
    replies = list(grid.send_and_receive(questions))
    LINE""",
)
ANSWERS_QUERIES = f"""{federations.CLIENT_APP}

@app.query()
def query(message, context):
    return Message(RecordDict(), reply_to=message)
"""

# what main does: (reason, words of the message)
ENDINGS = {
    "raise RuntimeError('no more paper')": (
        "ServerAppFailed",
        ["RuntimeError: no more paper", "server_app.py", "raise RuntimeError"],
    ),
    "sys.exit(7)": ("ServerAppExited", ["exit(7)"]),
    "os._exit(7)": ("ServerAppExited", ["7"]),
    "grid.get_node_ids(1, 2, 3)": ("ServerAppFailed", ["TypeError", "get_node_ids"]),
}


@pytest.mark.parametrize("line", ENDINGS)
def test_server_app_that_ends_badly(line: str, tmp_path: Path) -> None:
    """Exit code 1, state Failed, one reason, and what the app did in the message; never a hang."""
    reason, words = ENDINGS[line]
    federations.SimulationFiles(federations.honest(2), server_app=HEAD.replace("LINE", line)).write(
        tmp_path / "scenario"
    )

    run = running.simulate(tmp_path, tmp_path / "scenario")

    assert run.process.returncode == 1, run.diagnostics()
    assert run.report["state"] == "Failed"
    assert run.report["reason"] == reason, run.report
    assert not [word for word in words if word not in run.report["message"]], run.report["message"]
    assert "before the end" in (Path(run.report["results"]) / "logs" / "aggregator.log").read_text()
    run.assert_nothing_left()


OWN_LOOP = """
import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.serverapp import ServerApp
app = ServerApp()

def ask(grid, what, number, model):
    arrays = ArrayRecord({name: Array(value) for name, value in model.items()})
    content = RecordDict({"arrays": arrays, "config": ConfigRecord({"server-round": number})})
    return list(grid.send_and_receive([Message(content, node, what) for node in grid.get_node_ids()]))

@app.main()
def main(grid, context):
    model = {"weights": np.zeros((4, 3), np.float32), "bias": np.zeros(3, np.float32)}
    for number in (1, 2):
        replies = ask(grid, "train", number, model)
        model = {name: replies[0].content["arrays"][name].numpy() for name in model}
    if context.run_config["fraction-evaluate"]:
        ask(grid, "evaluate", 2, model)
"""


@pytest.mark.parametrize(
    ("evaluates", "want", "note"),
    [
        (1.0, 2, ""),
        (0.0, 1, " The model of round 1 is kept, since the app sent none after the last replies."),
    ],
)
def test_model_of_an_app_with_a_loop_of_its_own(
    evaluates: float, want: int, note: str, tmp_path: Path
) -> None:
    """The model is the last one that the app sent. If the app trained further, the message reports it."""
    app = {"source": {"path": "app"}, "runConfig": {"fraction-evaluate": evaluates}}
    federations.SimulationFiles(federations.honest(2), {"app": app}, server_app=OWN_LOOP).write(
        tmp_path / "scenario"
    )

    run = running.simulate(tmp_path, tmp_path / "scenario")

    assert run.report["message"] == f"All 2 rounds are done.{note}", run.diagnostics()
    assert np.all(safetensors.load_file(run.report["model"]["path"])["weights"] == want)


@pytest.mark.parametrize(
    ("name", "reason", "word"),
    [
        ("FedAvg", "StrategyParametersInvalid", "fraction-trane"),
        ("FedBest", "StrategyUnknown", "FedBest is not a strategy; there are"),
    ],
)
def test_strategy_that_cannot_be_made(name: str, reason: str, word: str, tmp_path: Path) -> None:
    """A parameter that the strategy does not take, or no such strategy: Failed, with its name.

    `hanse simulate` finds that before it starts anything; so this hub is started without it.
    """
    client_only = federations.PYPROJECT.replace('serverapp = "tiny.server_app:app"\n', "")
    strategy = {"name": name, "rounds": 1, "parameters": {"fraction-trane": 1.0}}
    federations.SimulationFiles(federations.honest(2), {"strategy": strategy}, pyproject=client_only).write(
        tmp_path / "scenario"
    )

    with outcomes.claim(tmp_path / "run"):
        options = engine.Options(results=tmp_path / "run")
        run = engine.Simulation(
            scenario.read(tmp_path / "scenario"), options, view.Silent(), local_run.new_token
        )
        outcome = asyncio.run(run.run())

    assert (outcome.state, outcome.reason) == ("Failed", reason)
    assert word in outcome.message


def test_apps_get_their_variables_and_run_their_exit_handlers(tmp_path: Path) -> None:
    """Variables come from the shell. Hanse's own settings stay. Clients get places of models."""
    printing = "\nimport os\nprint('key', os.environ.get('TRACKER_KEY'), os.environ.get('PYTHONHASHSEED'))\n"
    printing += "print('models', os.environ.get('HF_HOME'), os.environ.get('HF_TOKEN'))\n"
    printing += "import atexit\natexit.register(lambda: print('last data sent'))\n"
    # A tracker uploads for a while, with a process of its own. This handler runs first.
    upload = "import subprocess\natexit.register(lambda: print('upload', subprocess.call(['sleep', '2'])))\n"
    helper = "import subprocess\nhelper = subprocess.Popen(['cat'], stdin=subprocess.PIPE)\n"
    helper += "atexit.register(lambda: print('helper', helper.communicate() and helper.returncode))\n"
    apps = {
        "client_app": federations.CLIENT_APP + printing + helper,
        "server_app": printing + upload + federations.SERVER_APP,
    }
    spec = {"server": {"envFrom": [{"secretRef": {"name": "tracker"}}]}}
    federations.SimulationFiles(federations.honest(2), spec, **apps).write(tmp_path / "scenario")

    variables = {"TRACKER_KEY": "k-1", "PYTHONHASHSEED": "5", "HF_HOME": "/models", "HF_TOKEN": "hush"}
    run = running.simulate(tmp_path, tmp_path / "scenario", environment=variables)

    assert run.process.returncode == 0, run.diagnostics()
    assert "Secret tracker exist only on a cluster" in run.stderr
    logs = Path(run.report["results"]) / "logs"
    assert "key k-1 0" in (logs / "aggregator.log").read_text()
    assert "upload 0" in (logs / "aggregator.log").read_text()
    assert "helper 0" in (logs / "edge-1.client.log").read_text()
    assert "key None" in (logs / "edge-1.client.log").read_text()
    assert "models /models None" in (logs / "edge-1.client.log").read_text()
    for name in ("aggregator", "edge-1.client", "edge-2.client"):
        assert "last data sent" in (logs / f"{name}.log").read_text(), run.diagnostics()
    run.assert_nothing_left()


@pytest.mark.parametrize("has_arrays", [True, False])
async def test_files_of_a_server_app_are_stored_with_its_model(has_arrays: bool, tmp_path: Path) -> None:
    """On a cluster the pod's disk is lost. An app that only counts has a table and no arrays."""
    counting = ANALYSIS.replace("LINE", "open('sites.csv', 'w').write(str(len(replies)))")
    writing = federations.SERVER_APP + "\nopen('sites.csv', 'w').write('2')\n"
    directory = federations.SimulationFiles(
        federations.honest(1), server_app=writing if has_arrays else counting, client_app=ANSWERS_QUERIES
    )
    app = directory.write(tmp_path / "federation") / "app"
    await hanse_host.run(
        app, [{"name": "a"}, {"name": "b"}], {"rounds": 1}, tmp_path / "run",
        spec={"clusters": {"minimum": 2}}, settings={"stores_files": True},
    )  # fmt: skip
    (card,) = (tmp_path / "run" / "models").rglob("card.json")
    assert json.loads(card.read_text())["files"] == {"sites.csv": 1}
    written_files.unpack(card.parent / written_files.ARCHIVE, tmp_path / "files")
    assert (tmp_path / "files" / "sites.csv").read_text() == "2"
    assert bool(safetensors.load_file(card.parent / "model.safetensors")) == has_arrays


@pytest.mark.machine
async def test_a_store_without_room_for_the_files_keeps_the_model(tmp_path: Path) -> None:
    """The training fails, and does not wait for the room that a checkpoint of the ServerApp needs."""
    writing = federations.SERVER_APP + "\nimport os\nopen('last.pt', 'wb').write(os.urandom(2**21))\n"
    directory = federations.SimulationFiles(federations.honest(1), server_app=writing).write(
        tmp_path / "federation"
    )
    with disks.mounted(tmp_path, 1) as disk:
        with pytest.raises(RuntimeError, match=r"^FilesNotStored: .* there is no space for the files"):
            await hanse_host.run(
                directory / "app", [{"name": "a"}, {"name": "b"}], {"rounds": 1}, tmp_path / "run",
                spec={"clusters": {"minimum": 2}},
                settings={"stores_files": True, "model_store": disk.path.as_uri()},
            )  # fmt: skip
        (card,) = disk.path.rglob("card.json")
        assert json.loads(card.read_text())["files"] == {}
        assert not (card.parent / written_files.ARCHIVE).exists()
        assert (card.parent / "model.safetensors").exists()


def test_text_output_of_a_failure(tmp_path: Path) -> None:
    """The summary says Failed, why, which command shows the logs, and where the app's own files are."""
    line = "print('done', file=open('notes.txt', 'w'), flush=True); raise RuntimeError('no more paper')"
    federations.SimulationFiles(federations.honest(2), server_app=HEAD.replace("LINE", line)).write(
        tmp_path / "scenario"
    )
    run = running.complete(tmp_path, "simulate", tmp_path / "scenario")

    assert run.process.returncode == 1, run.diagnostics()
    assert "lab/tiny: Failed" in run.stdout
    assert "RuntimeError: no more paper" in run.stdout
    assert "hanse logs" in run.stdout
    assert "logs/, files/, which the ServerApp wrote)" in run.stdout
    assert [path.read_text() for path in tmp_path.glob("hanse-runs/*/files/*")] == ["done\n"]


def test_an_app_without_a_model_shows_what_its_server_app_printed(tmp_path: Path) -> None:
    server_app = ANALYSIS.replace("LINE", "print('{\"mean\": 4.5}\\x1b[0m')")
    files = federations.SimulationFiles(
        federations.honest(2), server_app=server_app, client_app=ANSWERS_QUERIES
    )
    files.write(tmp_path / "scenario")

    run = running.complete(tmp_path, "simulate", "scenario")

    assert run.process.returncode == 0, run.diagnostics()
    assert re.search(r'printed +before the end\n +\{"mean": 4.5\}\n', run.stdout), run.diagnostics()


WANTS_THREE = """
from flwr.server import ServerApp, ServerAppComponents
from flwr.server.strategy import FedAvg
from flwr.common import ndarrays_to_parameters
strategy = FedAvg(min_fit_clients=3, min_available_clients=3, initial_parameters=ndarrays_to_parameters([]))
app = ServerApp(server_fn=lambda context: ServerAppComponents(strategy=strategy))
"""


@pytest.mark.full
def test_a_strategy_of_the_older_api_that_wants_more_clients_gets_its_reason(tmp_path: Path) -> None:
    federations.SimulationFiles(federations.honest(2), server_app=WANTS_THREE).write(tmp_path / "scenario")
    run = running.Run(tmp_path, "simulate", "scenario")
    try:
        run.until(lambda: "waits for more clusters than the 2" in run.stdout + run.stderr, "the reason")
    finally:
        run.end()
