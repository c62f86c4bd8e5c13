"""Writes the manifests of a cell as its users would, and runs `hanse simulate` on them."""

from __future__ import annotations

import dataclasses
import re
import shutil
import tomllib
from pathlib import Path
from typing import Any

import httpx
import safetensors.numpy
import tomli_w

from tests.conformance import hanse_host, reference
from tests.conformance.table import cells, flower
from tests.conformance.table.cells import Mode
from tests.fakes import package_index
from tests.process import deaths, federations, running

EPSILON, DELTA, PARTS = 100, 1e-5, 2
"""Of private datasets: the least noise that two copies allow."""

_PREDICTOR = """
import numpy as np


def load(arrays):
    return lambda inputs: {"sums": np.array([[float(arrays[name].sum()) for name in sorted(arrays)]])}
"""


@dataclasses.dataclass(frozen=True)
class Outcome:
    """result: as from `reference.read_result`; None if the training failed. printed: all of the terminal."""

    result: dict[str, Any] | None
    printed: str
    kills: deaths.Plan


def clip_norm(expectation: flower.Expectation) -> float:
    """Return a clipping norm that changes no reply of the app."""
    return round(1.05 * expectation.largest_change + 0.01, 3)


def run(cell: cells.Cell, expectation: flower.Expectation, place: Path) -> Outcome:
    scenario, results = place / "scenario", place / "results"
    shutil.copytree(cell.case.directory, scenario / "app", ignore=shutil.ignore_patterns("__pycache__"))
    federations.write_yaml(scenario / "training.yaml", _training(cell, expectation))
    for site in range(cell.case.nodes):
        _write_edge(cell, expectation, site, scenario / "edges" / hanse_host.cluster(site))
    kills = deaths.Plan(place, _kills(cell))
    pool = "--pool" if Mode.POOL in cell.modes else "--no-pool"
    environment = kills.environment | {"COLUMNS": "2000"}
    with package_index.running() as index:
        if Mode.PACKAGES in cell.modes:
            index.add("brought")
            environment |= index.variables(place / "cache")
        _extend_app(cell, scenario / "app")
        command = running.complete(
            place, "simulate", scenario, pool, "--keep", results, environment=environment
        )
    if Mode.SERVING in cell.modes and not command.process.returncode:
        _assert_served(place, results, environment)
    printed = command.stderr + command.stdout
    if command.process.returncode:
        result = None
    elif cell.case.strategy is not None:
        result = reference.read_model(results / "model.safetensors")
    else:
        result = reference.read_result(results / "files")
    return Outcome(result, printed, kills)


def _extend_app(cell: cells.Cell, app: Path) -> None:
    project = tomllib.loads((app / "pyproject.toml").read_text())
    if Mode.SERVING in cell.modes:
        (app / "served.py").write_text(_PREDICTOR)
        project["tool"]["hanse"] = {"predictor": "served:load"}
    if Mode.PACKAGES in cell.modes:
        project["project"]["dependencies"] = ["brought"]
        for module in app.rglob("*.py"):
            module.write_text(f"{module.read_text()}\nimport brought\n")
    if cell.modes & {Mode.SERVING, Mode.PACKAGES}:
        (app / "pyproject.toml").write_text(tomli_w.dumps(project))


def _assert_served(place: Path, results: Path, environment: dict[str, str]) -> None:
    (place / "server").mkdir()
    server = running.Run(place / "server", "serve", results, "--port", 0, environment=environment)
    try:
        server.until(lambda: re.search(r"http://\S+/infer", server.stdout), "it prints its address")
        request = {"inputs": [{"name": "x", "datatype": "FP64", "shape": [1], "data": [0]}]}
        answer = httpx.post(
            re.search(r"http://\S+/infer", server.stdout)[0], json=request, timeout=None, trust_env=False
        )
    finally:
        server.end()
    stored = safetensors.numpy.load_file(results / "model.safetensors")
    assert answer.json()["outputs"][0]["data"] == [float(stored[name].sum()) for name in sorted(stored)], (
        answer.text
    )


def _kills(cell: cells.Cell) -> dict[str, int]:
    """Kill a client before its app gets a second message, and the aggregator in the second round or batch."""
    if Mode.RESUME not in cell.modes:
        return {}
    clients = cell.case.nodes * (PARTS if Mode.PRIVATE in cell.modes else 1)
    message, batch = (1, 1) if cell.case.app in reference.ONE_BATCH else (clients + 1, 2)
    if Mode.MASKS in cell.modes:  # masks have one batch at the start, and four in a round
        batch += 5 if cell.rounds > 1 else 1
    return {"aggregator.batch-sent": batch, "client.message-taken": message}


def _training(cell: cells.Cell, expectation: flower.Expectation) -> dict[str, Any]:
    spec: dict[str, Any] = {
        "app": {"source": {"path": "app"}, "runConfig": cell.run_config},
        "clusters": {"minimum": 3} if Mode.MASKS in cell.modes else {},
        "communication": {"encoding": "Differences" if Mode.DIFFERENCES in cell.modes else "Plain"},
        "privacy": {},
        "round": {"deadlineSeconds": 86_400, "minimumFraction": "0"},  # Flower goes on after errors
    }
    if cell.case.strategy is not None:
        spec["strategy"] = dict(cell.case.strategy)
    if Mode.MASKS in cell.modes:
        spec["privacy"]["secureAggregation"] = "Required"
    if Mode.PRIVATE in cell.modes:
        spec["privacy"]["differentialPrivacy"] = {"clippingNorm": str(clip_norm(expectation))}
    return federations.training_manifest(spec) | {
        "metadata": {"name": hanse_host.NAME, "namespace": hanse_host.NAMESPACE}
    }


def _write_edge(cell: cells.Cell, expectation: flower.Expectation, site: int, edge: Path) -> None:
    (edge / "data").mkdir(parents=True)
    (edge / "data" / "patients.csv").write_text("patient,age\n" + "".join(f"{key},50\n" for key in range(60)))
    dataset = federations.dataset(edge / "data", cell.case.node_configs()[site])
    dataset["spec"]["declare"] = {"examples": cell.examples(site) or federations.EXAMPLES}
    rule = federations.allow_all() | {"trainings": [{"namespace": hanse_host.NAMESPACE, "name": "*"}]}
    if Mode.RELEASE in cell.modes:
        rule["release"] = _release(expectation)
    if Mode.PRIVATE in cell.modes:
        dataset["spec"]["privacy"] = {
            "recordKey": "patient",
            "parts": PARTS,
            "epsilon": str(EPSILON),
            "delta": f"{DELTA:f}",
            "replyTime": "WhenReady",
            "turnSeconds": 600,
        }
        dataset["spec"]["nodeConfig"]["table"] = "$(MOUNT_PATH)/patients.csv"
    federations.write_yaml(edge / "dataset.yaml", dataset)
    federations.write_yaml(edge / "policy.yaml", federations.policy([rule]))


def _release(expectation: flower.Expectation) -> dict[str, Any]:
    return {
        "arrays": ["*"],
        "clipNorm": str(clip_norm(expectation)),
        "integerClipNorm": "1000000",
        "metrics": "EachRound",
        "metricNames": expectation.metric_names,
        "metricRecord": expectation.metric_record,
        "metricDecimals": 15,
        "replyIntervalSeconds": 0,
    }
