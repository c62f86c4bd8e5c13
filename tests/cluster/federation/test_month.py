"""A month of work on a model, with two clusters and a standalone edge whose owners edit no YAML."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load_file

from hanse.simulation.lab import choose
from hanse.simulation.lab.bare import provider, system
from tests.cluster import manual
from tests.cluster.federation import conftest, trainings
from tests.cluster.federation.trainings import HUB, Clusters
from tests.process import machines

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EARLY, LATE, MACHINE = "basel", "bern", "zurich"
MEANS = {EARLY: 10.0, MACHINE: 20.0, LATE: 30.0}

PROJECT = """
[project]
name = "tiny"
version = "1.0.0"
dependencies = []
[tool.flwr.app]
publisher = "trial"
[tool.flwr.app.components]
serverapp = "tiny:server"
clientapp = "tiny:client"
[tool.flwr.app.config]
num-server-rounds = 1
lr = 0.5
width = 1
"""
APP = """
from pathlib import Path

import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

client, server = ClientApp(), ServerApp()

def read(context):
    lines = next(Path(context.node_config["data"]).glob("*.csv")).read_text().split()[1:]
    cells = [line.split(",")[0] for line in lines]
    return np.array([float(cell) for cell in cells])

@client.train()
def train(message, context):
    x, w = read(context), message.content["arrays"]["w"].numpy()
    arrays = ArrayRecord({"w": Array(w + context.run_config["lr"] * (x.mean() - w))})
    metrics = MetricRecord({"num-examples": 120})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)

@client.evaluate()
def evaluate(message, context):
    error = abs(read(context).mean() - message.content["arrays"]["w"].numpy()[0])
    metrics = {"num-examples": 120, "loss": float(error)}
    return Message(RecordDict({"metrics": MetricRecord(metrics)}), reply_to=message)

@server.main()
def main(grid, context):
    arrays = ArrayRecord({"w": Array(np.zeros(context.run_config["width"]))})
    FedAvg().start(grid, arrays, num_rounds=context.run_config["num-server-rounds"])
"""


def write_rows(directory: Path, mean: float, *further_cells: str) -> Path:
    directory.mkdir(exist_ok=True)
    cells = [*(str(mean + (-1) ** number) for number in range(120)), *further_cells]
    (directory / "rows.csv").write_text("crp,outcome\n" + "".join(f"{cell},1\n" for cell in cells))
    return directory


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    yield from conftest.federated("month", (EARLY, LATE), kubectl, conftest.REUSED_LAB)


@pytest.fixture
def site(
    clusters: Clusters, bare: provider.Bare, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[machines.Site]:
    options = ("--machine", "--cluster", MACHINE, "--approve", "--hub", clusters.door)
    line = trainings.hanse("token", "create", *options, kubeconfig=clusters.lab.kubeconfig(HUB))
    behind_nat = ("nsenter", f"--net={system.NETNS / bare.node(EARLY).cluster.netns}")
    joined = machines.Site(tmp_path_factory.mktemp("m") / "m", behind_nat)
    try:
        joined.join(shlex.split(line)[-1])
        yield joined
    finally:
        joined.end()
        clusters.discard("--all", namespace="lab")
        clusters.withdraw_offers()
        clusters.kubectl(HUB, "delete", "edgecluster", MACHINE, "--ignore-not-found")


class Month:
    def __init__(self, clusters: Clusters, site: machines.Site, place: Path) -> None:
        variables = os.environ | {
            "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "XDG_STATE_HOME": str(place / "state"),
            "PYTHONPATH": str(manual.ROOT),
            "COLUMNS": "300",
        }
        self.clusters, self.place = clusters, place
        self.shells = {
            name: manual.Shell(place, variables | {"KUBECONFIG": str(clusters.lab.kubeconfig(name))})
            for name in (HUB, EARLY, LATE)
        }
        self.shells[MACHINE] = manual.Shell(place, variables | {"HANSE_MACHINE": str(site.directory)})
        self.approvals = dict.fromkeys(MEANS, 0)
        self.type = self.shells[HUB].type

    def edit(self, file: str, old: str, new: str) -> None:
        """Change the project, simulate it, and hand it out again."""
        path = self.place / "month/app" / file
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new))
        self.type("hanse simulate month")
        assert "no owner needs a new file" in self.type("hanse handout month")

    def take_file(self, edge: str, *further_cells: str) -> None:
        rows = write_rows(self.place / edge, MEANS[edge], *further_cells)
        file = f"month/handout/owners/{edge}.yaml"
        self.shells[edge].type(f"hanse datasets offer month {rows} --from {file} --examples 120")

    def approve(self, *edges: str, name: str = "lab/month") -> str:
        """Return what the last owner has read."""
        for edge in edges:
            owner = self.shells[edge]
            trainings.eventually(lambda owner=owner: name in owner.type("hanse approve"), edge)
            review = owner.type(f"hanse approve {name} --yes 2>&1")
            self.approvals[edge] += 1
        return " ".join(review.split())

    def apply(self, *options: str) -> None:
        self.type(f"hanse apply month/handout --yes --no-watch {' '.join(options)}")

    def result(self) -> np.ndarray:
        """Wait for the end, and return the model. A wait for an owner is a failure."""

        def is_over(status: dict) -> bool:
            asked = [
                entry["name"]
                for entry in status.get("clusters", ())
                if "Approval" in str(entry.get("reason"))
            ]
            return trainings.over(status) or any(
                "lab/month" in self.shells[edge].type("hanse approve") for edge in asked
            )

        status = self.clusters.until("month", is_over, "lab")
        assert status["phase"] == "Completed", status
        self.type("hanse models fetch lab/month --to latest")
        return load_file(self.place / "latest/model.safetensors")["w"]


@pytest.mark.promise("A month of work takes one file and five approvals from each owner")
def test_a_month_of_work(clusters: Clusters, site: machines.Site, tmp_path: Path) -> None:
    month, both = Month(clusters, site, tmp_path), (EARLY, MACHINE)
    (tmp_path / "source").mkdir()
    (tmp_path / "source/pyproject.toml").write_text(PROJECT)
    (tmp_path / "source/tiny.py").write_text(APP)
    sample = write_rows(tmp_path / "sample", 15) / "rows.csv"
    month.type(f"hanse new month --app source --partition {sample} --edges 2")
    month.type("hanse simulate month")
    month.type(f"hanse handout month {EARLY} {MACHINE} --purpose Trial --vary lr=0.1..1")
    month.take_file(EARLY)
    month.take_file(MACHINE, "<5")

    # The first training meets a value that only one site has.
    month.apply()
    waiting = f"It waits for the approval of the owners of {EARLY}, {MACHINE}."
    clusters.until("month", lambda status: waiting in str(status.get("conditions")), "lab")
    assert "enough for 10 runs" in month.approve(*both)
    assert clusters.ended("month", "lab")["phase"] == "Failed"
    assert "could not convert string to float: '<5'" in month.shells[MACHINE].type("hanse logs month -n lab")
    month.edit("tiny.py", "for cell in cells]", "for cell in cells if cell[0] != '<']")
    month.apply()
    assert "if cell[0] != '<'" in month.approve(*both)
    assert month.result() == pytest.approx([7.5])

    # Five settings, of which one widens a layer.
    for rate in (0.1, 0.3, 0.7, 1.0):
        month.apply(f"--set spec.app.runConfig.lr={rate}")
        assert month.result() == pytest.approx([15 * rate])
    month.edit("pyproject.toml", "width = 1", "width = 3")
    month.apply()
    assert "bytes of arrays in a reply: 8 is now 24" in month.approve(*both)
    assert month.result() == pytest.approx([7.5] * 3)

    month.edit("tiny.py", '"loss": float(error)', '"loss": float(error), "squared": float(error) ** 2')
    month.apply()
    assert "'with squared'" in month.approve(*both)
    month.result()

    sweep = "hanse apply month/handout --sweep lr=0.2,0.4,0.6,0.8"
    with month.shells[HUB].typing(sweep) as interrupted:
        next(line for line in interrupted.stderr if "2 of 4" in line)
        interrupted.terminate()  # a shell's background jobs ignore Ctrl-C
        assert "repeat the command" in interrupted.stderr.read()
    table = month.type(sweep)
    assert re.findall(r"(?m)^(0\.\d) +([\d.]+) .*Completed", table)[-1] == ("0.2", "12.00")
    assert len(clusters.get(HUB, "ft", "lab")) == 1 + 4
    too_much = "hanse apply month/handout --sweep lr=0.5,2.0 --set spec.app.runConfig.num-server-rounds=30"
    said = " ".join(month.type(f"! {too_much} </dev/null 2>&1").split())
    assert (
        "does not cover all values of lr" in said
        and "need 120 replies" in said
        and f"approvals at {EARLY} (" in said
    )
    assert len(clusters.get(HUB, "ft", "lab")) == 1 + 4

    month.apply("--set spec.app.runConfig.num-server-rounds=2")
    assert month.result() == pytest.approx([11.25] * 3)

    # New data, from the last model.
    write_rows(tmp_path / MACHINE, 22.5)
    month.shells[MACHINE].type("hanse datasets reload month")
    month.apply("--set spec.model.from.training=month")
    assert month.result() == pytest.approx([13.75] * 3)

    # A site that never trained evaluates the model, and then all get it.
    assert LATE in month.type(f"hanse handout month {EARLY} {MACHINE} {LATE}").split("send")[1]
    month.take_file(LATE)
    with month.shells[HUB].typing(f"hanse models evaluate lab/month {LATE}", subprocess.PIPE) as evaluation:
        month.approve(LATE, name="lab/month-evaluation")
        assert "loss=16.25" in evaluation.stdout.read()
    assert "no shared model" in month.shells[LATE].type("hanse models fetch lab/month 2>&1 || true")
    command = f"hanse models evaluate lab/month {EARLY} {MACHINE} {LATE} --share"
    with month.shells[HUB].typing(command, subprocess.PIPE) as sharing:
        assert "shares the model of month with you" in month.approve(*MEANS, name="lab/month-evaluation")
        assert f"with {EARLY}, {LATE}, {MACHINE}, whose" in sharing.stdout.read()
    for edge, loss in {EARLY: 3.75, MACHINE: 8.75, LATE: 16.25}.items():
        owner = month.shells[edge]
        owner.type(f"hanse models fetch lab/month --to model-{edge}")
        for file in ("model.safetensors", "app.fab"):
            assert (tmp_path / f"model-{edge}" / file).read_bytes() == (
                tmp_path / "latest" / file
            ).read_bytes()
        card = json.loads((tmp_path / f"model-{edge}/card.json").read_text())
        assert (card["metrics"][0]["values"]["loss"], list(card["examples"])) == (loss, [edge])
        assert "lab/month" in owner.type("hanse models list -A")
        owner.type("hanse models delete lab/month --yes")
        assert "lab/month" not in owner.type("hanse models list -A")

    assert month.approvals == {EARLY: 5, MACHINE: 5, LATE: 2}
