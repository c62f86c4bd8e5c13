"""`import hanse` and sweeps, with real federations."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from tests.process import federations, running
from tests.process.conftest import Starter

pytestmark = [pytest.mark.process, pytest.mark.slow]

CELLS = "tests.process.cells"
ONE_EDGE = {"clusters": {"minimum": 1}}
FAILS_WITH_THREE_ROUNDS = federations.SERVER_APP.replace(
    "    start = {", '    assert context.run_config["rounds"] != 3, "three is unlucky"\n    start = {'
)

INTERRUPTED_CELL = """
import os, pathlib, signal
import hanse

before = dict(os.environ), signal.getsignal(signal.SIGTERM)
settings = {"signals": pathlib.Path("../signals").resolve()}
try:
    hanse.simulate("../study", name="first", offline=True, settings=settings)
except KeyboardInterrupt as interruption:
    assert "resume=True" in str(interruption)
assert (dict(os.environ), signal.getsignal(signal.SIGTERM)) == before
assert hanse.run("first").state == "Interrupted"
assert hanse.run("first").model()["bias"].tolist() == [1, 1, 1]

pathlib.Path("../signals/go").touch()
run = hanse.simulate("first", resume=True, tags="resumed")
assert (run.name, run.tags, run.metrics["total"]) == ("first", ("resumed",), 30)
assert [(row["round"], row["total"]) for row in run.rounds()] == [(1, 15), (2, 30)]
"""


def leftovers(command: running.Run) -> list[str]:
    """Processes and temporary files. Lists name their runs without a path."""
    return [entry for entry in command.left_behind() if not entry.startswith("results ")]


@pytest.mark.promise("In a notebook, a simulation can be interrupted and continued.")
def test_a_cell_is_interrupted_and_the_next_one_resumes(
    tmp_path: Path, signals: Path, start: Starter
) -> None:
    client = federations.CLIENT_APP.replace("/tmp/let-go", str(signals / "go"))
    edges = {"edge-1": {"behaviour": "held", "from-round": 2}}
    federations.SimulationFiles(edges, ONE_EDGE, client_app=client).write(tmp_path / "study")
    (tmp_path / "cell.py").write_text(INTERRUPTED_CELL)

    kernel = start(tmp_path / "cell.py", module=CELLS)
    kernel.until((signals / "edge-1-2").exists, "the second round")
    kernel.until(lambda: "round 1" in kernel.stderr, "the progress")
    kernel.signal(signal.SIGINT)

    assert kernel.wait() == 0, kernel.diagnostics()
    assert not leftovers(kernel)


def test_a_sweep_ranks_its_runs_and_outlasts_one_that_fails(tmp_path: Path, start: Starter) -> None:
    study = federations.SimulationFiles(federations.honest(1), ONE_EDGE, FAILS_WITH_THREE_ROUNDS).write(
        tmp_path / "s"
    )

    sweep = start(
        "simulate", study, "--sweep", "rounds=3,1,2", "--parallel", 2, "--tag", "mine", "-o", "json"
    )

    assert sweep.wait() == 1, sweep.diagnostics()
    best, second, failed = sweep.report["runs"]
    assert (best["name"], best["metrics"]["total"], second["metrics"]["total"]) == ("rounds=2", 30, 15)
    assert best["run"] == sweep.report["best"]
    assert best["tags"] == ["mine", sweep.report["tag"]]
    assert sweep.stderr.count("do not isolate the app") == 1
    assert "three is unlucky" in failed["message"]
    assert Path(sweep.report["picture"]).read_bytes().startswith(b"\x89PNG")
    sweep.assert_nothing_left()


@pytest.mark.full
def test_an_interrupted_sweep_starts_no_further_run(tmp_path: Path, signals: Path, start: Starter) -> None:
    edges = {"edge-1": {"behaviour": "hangs", "from-round": 3}}
    study = federations.SimulationFiles(edges, ONE_EDGE).write(tmp_path / "study")
    setting = f"spec.app.runConfig.signals={signals}"

    sweep = start("simulate", study, "--sweep", "rounds=1,5,2", "--parallel", 1, "--set", setting)
    sweep.until((signals / "edge-1-3").exists, "the third round of the second run")
    sweep.signal(signal.SIGINT)

    assert sweep.wait() == 130, sweep.diagnostics()
    assert "interrupted after 1 of 3 runs" in sweep.stderr
    assert "rounds=1 has the highest total" in sweep.stdout
    assert "does not know the metric total, and guesses that higher total is better" in sweep.stdout
    assert len(list((sweep.place / "hanse-runs").iterdir())) == 2
    assert not leftovers(sweep)


@pytest.mark.full
def test_a_sweep_runs_its_copy_if_the_app_breaks_meanwhile(
    tmp_path: Path, signals: Path, start: Starter
) -> None:
    client = federations.CLIENT_APP.replace("/tmp/let-go", str(signals / "go"))
    study = federations.SimulationFiles({"edge-1": {"behaviour": "held"}}, ONE_EDGE, client_app=client).write(
        tmp_path / "s"
    )
    setting = f"spec.app.runConfig.signals={signals}"

    sweep = start("simulate", study, "--sweep", "rounds=1,2", "--parallel", 1, "--set", setting, "-o", "json")
    sweep.until((signals / "edge-1-1").exists, "the first round")
    (study / "app/pyproject.toml").unlink()
    (signals / "go").touch()

    assert sweep.wait() == 0, sweep.diagnostics()
    assert [run["state"] for run in sweep.report["runs"]] == ["Completed", "Completed"]


@pytest.mark.full
def test_a_failed_training_is_an_exception_with_the_line_of_the_app(tmp_path: Path, start: Starter) -> None:
    federations.SimulationFiles(federations.honest(1), ONE_EDGE, FAILS_WITH_THREE_ROUNDS).write(
        tmp_path / "study"
    )
    (tmp_path / "cell.py").write_text('import hanse\nhanse.simulate("../study", settings={"rounds": 3})')

    kernel = start(tmp_path / "cell.py", module=CELLS)

    assert kernel.wait() == 1
    error = kernel.stderr.partition("TrainingFailed: lab/tiny: Failed")[2]
    assert "three is unlucky" in error, kernel.diagnostics()
    assert "server_app.py" in error


@pytest.mark.full
def test_the_notebook_runs(start: Starter) -> None:
    kernel = start(running.ROOT / "simulations/tour.ipynb", module=CELLS)

    assert kernel.wait() == 0, kernel.diagnostics()
    for text in (
        "<Run baseline: Completed accuracy=0.819",
        "zurich",
        "'weights': (30,)",
        "rows: 4,",
        "candidate",
    ):
        assert text in kernel.stdout
    assert not leftovers(kernel)


COUNTS_ROWS = """
import pathlib
from flwr.app import Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app, FACTOR = ClientApp(), 1


@app.train()
@app.evaluate()
def count(message, context):
    source = pathlib.Path(context.run_config["signals"])
    if context.node_config["partition-id"] == 0:  # the user edits the app during the sweep
        source.write_text(pathlib.Path(__file__).read_text().replace("ClientApp(), 1", "ClientApp(), 2"))
    rows = len(pathlib.Path(context.node_config["data"], "data.csv").read_text().split()) - 1
    metrics = MetricRecord({"num-examples": rows, "accuracy": FACTOR * rows / 100})
    return Message(RecordDict({"arrays": message.content["arrays"], "metrics": metrics}), reply_to=message)
"""


@pytest.mark.promise("A sweep varies the partition, runs one version of the code, and can be continued.")
def test_a_sweep_over_partitions_continues_without_its_completed_runs(tmp_path: Path) -> None:
    place = tmp_path / "place"
    place.mkdir()

    def hanse(*words: object) -> running.Run:
        command = running.Run(place, *words, "-o", "json")
        try:
            assert command.wait() == 0, command.diagnostics()
        finally:
            command.end()
        return command

    files = federations.SimulationFiles(federations.honest(1), ONE_EDGE, client_app=COUNTS_ROWS)
    table, project = tmp_path / "table.csv", tmp_path / "project"
    table.write_text("\n".join(["size,kind", *(f"{number},{number % 2}" for number in range(60))]))
    hanse("new", project, "--app", files.write(tmp_path / "study") / "app", "--partition", table)
    (source,) = (path for path in project.rglob("*.py") if "FACTOR" in path.read_text())
    code = source.read_text()
    sweep = ("simulate", project, "--set", f"spec.app.runConfig.signals={source}", "--parallel", "1")

    first = hanse(*sweep, "--sweep", "partition.edges=2,3").report
    assert source.read_text() != code
    source.write_text(code)
    Path(first["runs"][1]["results"], "report.json").unlink()  # as if the sweep had been killed
    second = hanse(*sweep, "--sweep", "partition.edges=2,3", "--resume").report

    for report in (first, second):
        assert [group["mean"] for group in report["groups"]] == pytest.approx([0.3, 0.2])
    assert (second["tag"], second["runs"][0]) == (first["tag"], first["runs"][0])
    assert second["runs"][1]["run"] != first["runs"][1]["run"]
    assert "| 0.300 | 0.200 |" in Path(second["tables"][0]).read_text() and Path(second["picture"]).exists()
    compared = hanse("runs", "compare", *(run["run"] for run in second["runs"])).report
    assert compared["settings"]["partition.edges"] == [2, 3]


CELL_WITH_ARGUMENTS = """
import hanse

shared = {"edges": 2, "offline": True, "pool": True, "note": "why", "tags": ["mine"], "quiet": True}
shared |= {"rounds": 7, "settings": {"fraction-evaluate": 0.5}}
single = hanse.simulate("../study", name="single", **shared)
(swept,) = hanse.sweep("../study", {"wait-for": [2]}, name="swept", parallel=1, **shared)
for name, run in {"single": single, "swept": swept}.items():
    assert (run.settings["fraction-evaluate"], run.settings["num-server-rounds"]) == (0.5, 7)
    assert name in run.name and "mine" in run.tags and run.note == "why"
    assert len({row["cluster"] for row in run.clusters()}) == 2
    assert list(run.directory.glob("logs/pool-*"))
"""
NEEDS_TO_BE_OFFLINE = "import os; assert os.environ['HF_HUB_OFFLINE'] == '1'\n"


def test_each_argument_of_a_simulation_and_of_a_sweep_has_its_effect(tmp_path: Path, start: Starter) -> None:
    files = federations.SimulationFiles(
        federations.honest(1), ONE_EDGE, federations.SERVER_APP + NEEDS_TO_BE_OFFLINE
    )
    study = files.write(tmp_path / "study")
    with (study / "app/pyproject.toml").open("a") as project:
        project.write("num-server-rounds = 1\n")
    (tmp_path / "cell.py").write_text(CELL_WITH_ARGUMENTS)
    kernel = start(tmp_path / "cell.py", module=CELLS)
    assert kernel.wait() == 0, kernel.diagnostics()
    assert "round 1" not in kernel.stderr
