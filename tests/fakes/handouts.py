"""Makes a handout a simulation, whose owners have offered their data and approved the training."""

from __future__ import annotations

import datetime as dt
import json
from collections.abc import Mapping, Sequence
from pathlib import Path

import yaml

import hanse
from federation.api.owner_rules import approvals
from hanse.edge.datasets import proposals
from tests.fakes import terminal


def accept(project: Path, examples: Mapping[str, int] | None = None) -> Path:
    """Return the handout's directory, with an edge for each owner's file. examples: what each declares."""
    handout = project / "handout"
    name = yaml.safe_load((handout / "training.yaml").read_text())["metadata"]["name"]
    for file in handout.glob("owners/*.yaml"):
        proposal = proposals.read(file, name).extend(
            declare={"examples": (examples or {}).get(file.stem, 150)}
        )
        edge = project / "edges" / file.stem
        data, policy = proposal.to_manifests(edge / "data" if (edge / "data").is_dir() else edge)
        for rule in reversed(policy["spec"]["rules"]):  # the training's is the first
            del rule["approval"]
        # Only the times differ from those of a real edge.
        for fields, times in (
            (rule.get("release"), {"replyIntervalSeconds": 0}),
            (data["spec"].get("privacy"), {"replyTime": "WhenReady"}),
        ):
            if fields is not None:
                fields.update(times)
        (handout / "edges" / file.stem).mkdir(parents=True)
        site = handout / "edges" / file.stem / "site.yaml"
        site.write_text(yaml.safe_dump_all([data, policy]))
        if "limitsFrom" in rule.get("release", {}):  # no setting replaces that approval
            tested = terminal.hanse("policy", "test", "-f", handout, "--policy", site, "-o", "json")
            terms = json.loads(tested.stdout)["terms"]
            verdict = approvals.Verdict(result="Approved", terms=terms, at=dt.datetime.now(dt.UTC), runs=1)
            policy["metadata"]["annotations"] = {approvals.ANNOTATION: approvals.annotation_of([verdict])}
            site.write_text(yaml.safe_dump_all([data, policy]))
    return handout


_PROJECT = """
[project]
name = "scans"
version = "1.0.0"
dependencies = ["flwr>=1.22", "numpy"]
[tool.flwr.app]
publisher = "trial"
[tool.flwr.app.components]
serverapp = "scans:server"
clientapp = "scans:client"
[tool.flwr.app.config]
num-server-rounds = 2
"""
_APP = """
from pathlib import Path

import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

client, server = ClientApp(), ServerApp()

def read(context):
    data = Path(context.node_config["data"])
    return np.loadtxt(next(data.glob("*.csv")) if data.is_dir() else data, skiprows=1)

@client.train()
def train(message, context):
    arrays = ArrayRecord({"size": Array(read(context)[:20].mean(keepdims=True))})
    metrics = MetricRecord({"num-examples": 20})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)

@client.evaluate()
def evaluate(message, context):
    errors = np.abs(read(context)[20:] - message.content["arrays"]["size"].numpy())
    dice = 1 / (1 + errors) / message.content["config"]["server-round"]
    metrics = {"dice": dice.mean(), "hanse.sd.dice": dice.std(ddof=1), "hanse.cases.dice": len(dice)}
    metrics |= {"num-examples": len(dice), "error": errors.mean()}
    metrics |= {f"dice/organ-{number}": 0.5 for number in range(100)}
    return Message(RecordDict({"metrics": MetricRecord(metrics)}), reply_to=message)

@server.main()
def main(grid, context):
    arrays = ArrayRecord({"size": Array(np.zeros(1))})
    FedAvg().start(grid, arrays, num_rounds=context.run_config["num-server-rounds"])
"""


def write_scans(place: Path, sites: Sequence[str], namespace: str = "lab") -> Path:
    """Return a project of three sites that keeps its first round, and reports 104 metrics.

    The first site trains on unusual cases, and gains. The last one is unlike the others, and loses.
    """
    (place / "source").mkdir()
    (place / "source/pyproject.toml").write_text(_PROJECT)
    (place / "source/scans.py").write_text(_APP)
    project = hanse.new(place / "scans", app=place / "source", edges=3)
    edges = sorted(path for path in (project / "edges").iterdir() if path.is_dir())
    for edge, site, (trained, held_out) in zip(edges, sites, ((12, 10), (10, 10), (8, 8)), strict=True):
        sizes = [trained] * 20 + [held_out + number / 20 for number in range(-15, 15)]
        (edge / "data").mkdir(exist_ok=True)
        (edge / "data/cases.csv").write_text("\n".join(["size", *map(str, sizes)]) + "\n")
        edge.rename(edge.with_name(site))
    training = yaml.safe_load((project / "training.yaml").read_text())
    training["metadata"]["namespace"] = namespace
    training["spec"] |= {
        "model": {"keep": {"metric": "dice", "mode": "Max"}},
        "round": {"deadlineSeconds": 14_400},
    }
    (project / "training.yaml").write_text(yaml.safe_dump(training))
    for file in project.glob("edges/*/site.yaml"):
        file.write_text(file.read_text().replace("namespace: lab", f"namespace: {namespace}"))
    return project
