"""The README's path from a messy table to served answers, for someone who sets nothing."""

from __future__ import annotations

import csv
import io
import json
import os
import re
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

from hanse.apps.packages import locking
from hanse.simulation.lab import choose
from hanse.simulation.lab.bare import provider
from tests.cluster import manual, searching
from tests.cluster.federation import conftest, trainings
from tests.cluster.federation.trainings import HUB, Clusters

pytestmark = [pytest.mark.cluster, pytest.mark.full]

EDGES = ("zurich", "basel")
MARKERS = {"as written": b"MARKER", "as a category": b"marker ward"}
PATIENT = {"Age": 61, "Weight (kg)": 80.5, "Ward": "B", "Smoker": "yes"}


def write_table(path: Path) -> None:
    """As a German spreadsheet saves it. Each patient has two rows, and each name and rare ward a marker."""
    draw = np.random.default_rng(5)
    lines = ["Hospital;Patient ID;Name;Age;Weight (kg);Ward;Smoker;Diagnosis"]
    for number in range(600):
        age, weight = int(draw.integers(25, 90)), draw.normal(78, 12)
        diagnosis = "ill" if age + 0.5 * weight + draw.normal(0, 15) > 97 else "healthy"
        ward = f"MARKER ward {number}" if number % 97 == 0 else draw.choice(["A", "B", "C"])
        patient = (EDGES[number % 2], f"P{number:04}", f"MARKER{number} Meier", age)
        for _ in range(2):
            kilograms = f"{weight + draw.normal():.1f}".replace(".", ",") if draw.random() > 0.1 else "NA"
            cells = (*patient, kilograms, ward, draw.choice(["yes", "no", "No "]), diagnosis)
            lines.append(";".join(map(str, cells)))
    path.write_text("\r\n".join([*lines, "", ""]), "utf-8-sig")


def predict(shell: manual.Shell, model: object) -> list[float]:
    rows = csv.DictReader(io.StringIO(shell.type(f"hanse predict {model} patients.csv")))
    return [float(row["positive_probability"]) for row in rows]


def ask_server(shell: manual.Shell, model: object) -> float:
    with shell.typing(f"hanse serve {model} --port 0", stdout=subprocess.PIPE) as server:
        address = next(match[0] for line in server.stdout if (match := re.search(r"http://\S+/infer", line)))
        body, headers = json.dumps(PATIENT).encode(), {"Content-Type": "application/json"}
        with urllib.request.urlopen(urllib.request.Request(address, body, headers)) as response:
            outputs = {output["name"]: output["data"] for output in json.load(response)["outputs"]}
    return outputs["positive_probability"][0]


@pytest.fixture(scope="module")
def clusters(machine: choose.Machine, kubectl: Path) -> Iterator[Clusters]:
    yield from conftest.federated("defaults", EDGES, kubectl, conftest.REUSED_LAB, joins=False)


@pytest.mark.promise("With default settings, real sites give the simulation's model, and no name leaves them")
def test_the_readmes_path_gives_the_simulations_model_and_answers_and_no_marker_reaches_the_hub(
    clusters: Clusters, bare: provider.Bare, tmp_path: Path
) -> None:
    variables = {name: value for name, value in os.environ.items() if name != locking.AUTOMATIC}
    variables["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    variables |= {"XDG_STATE_HOME": str(tmp_path / "state"), "PYTHONPATH": str(manual.ROOT)}
    shells = {
        name: manual.Shell(tmp_path, variables | {"KUBECONFIG": str(clusters.lab.kubeconfig(name))})
        for name in (HUB, *EDGES)
    }
    scientist = shells[HUB]

    write_table(tmp_path / "patients.csv")
    scientist.type("hanse new study --partition patients.csv --by hospital --label diagnosis")
    scientist.type("hanse simulate study")
    (simulated,) = tmp_path.glob("hanse-runs/study-*")
    handout = scientist.type('hanse handout study zurich basel --purpose "Predict heart disease"')

    scientist.type("hanse teams create lab")
    invitations = scientist.type(re.search(r"hanse token create .*", handout)[0]).splitlines()
    card = json.loads((simulated / "card.json").read_text())
    for edge, invitation in zip(EDGES, invitations, strict=True):
        shells[edge].type(invitation)
        options = f"--from study/handout/owners/{edge}.yaml --examples {card['examples'][edge]}"
        shells[edge].type(f"hanse datasets offer study study/edges/{edge}/data {options}")

    trainings.shorten_link_grace(clusters)
    assert "kubectl apply --server-side -k study/handout" in handout
    clusters.kubectl(HUB, "apply", "--server-side", "-k", str(tmp_path / "study/handout"))
    for edge in EDGES:
        owner = shells[edge]
        trainings.eventually(lambda owner=owner: "lab/study" in owner.type("hanse approve"), edge)
        owner.type("hanse approve lab/study --yes")

    # Each reply waits five seconds at its gate, so several rounds are still to come.
    clusters.until("study", lambda status: status.get("round", {}).get("current", 0) >= 2, "lab")
    clusters.lab.cut("basel")
    try:
        paused = clusters.until("study", lambda status: status["phase"] != "Running", "lab")
    finally:
        clusters.lab.restore("basel")
    assert "waiting for basel" in str(paused["conditions"]), paused
    status = clusters.ended("study", "lab")
    assert status["phase"] == "Completed", status

    scientist.type("hanse models fetch lab/study --to real")
    expected, trained = (load_file(place / "model.safetensors") for place in (simulated, tmp_path / "real"))
    for name in ("coef", "intercept"):
        np.testing.assert_allclose(trained[name], expected[name], atol=1e-6)
    (report,) = re.findall(r"\S+\.html", scientist.type("hanse report lab/study"))
    assert f"{card['kept_metrics']['Evaluate']['metrics']['accuracy']:.3f}" in (tmp_path / report).read_text()
    answers = predict(scientist, "lab/study")
    assert len(answers) == 1200
    assert answers == pytest.approx(predict(scientist, simulated), abs=1e-5)
    assert ask_server(scientist, "lab/study") == pytest.approx(ask_server(scientist, simulated), abs=1e-5)

    # A changed setting reaches the edges through kubectl as well.
    file = tmp_path / "study/training.yaml"
    changed = yaml.safe_load(file.read_text())
    changed["spec"]["app"].setdefault("runConfig", {})["num-server-rounds"] = 2
    file.write_text(yaml.safe_dump(changed))
    scientist.type("hanse simulate study")
    scientist.type("hanse handout study")
    clusters.kubectl(HUB, "apply", "--server-side", "-k", str(tmp_path / "study/handout"))
    clusters.until("study", lambda status: status.get("run", {}).get("number") == 2, "lab")
    status = clusters.ended("study", "lab")
    assert (status["phase"], status["model"]["round"]) == ("Completed", 2), status

    # A cluster's directory has its etcd, its volumes and the logs of its pods.
    assert searching.found_in(bare.node("basel").cluster.directory, MARKERS)
    assert searching.found_in(bare.node(HUB).cluster.directory, MARKERS) == {}
    assert searching.found_in(tmp_path / "study/handout", MARKERS) == {}
