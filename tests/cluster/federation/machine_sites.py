"""A machine behind a NAT that joins the lab's hub, and the example that it trains."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest
import yaml

from hanse.simulation.lab.bare import provider, system
from tests.cluster.federation import trainings
from tests.cluster.federation.trainings import HUB, Clusters
from tests.process import machines as sites
from tests.process import masked

HOSPITALS = Path(__file__).parents[3] / "simulations" / "hospitals"
CLUSTERS, MACHINE, NAMESPACE = ("budapest", "cleveland"), "zurich", "cardiology"

HELD = '''
"""The hospitals' client. Where the node config has `hold`, it waits in that round for the test."""

import pathlib
import time

from flwr.clientapp import ClientApp

from heart.client_app import app as hospitals

app = ClientApp()


@app.train()
def train(message, context):
    if message.content["config"]["server-round"] == context.node_config.get("hold"):
        (pathlib.Path.home() / "seen.json").touch()
        while not (pathlib.Path.home() / "go").exists():
            time.sleep(0.05)
    return hospitals(message, context)


@app.evaluate()
def evaluate(message, context):
    return hospitals(message, context)
'''


@pytest.fixture(scope="module", autouse=True)
def own_offers(clusters: Clusters) -> Iterator[None]:
    """Other files offer the hospitals' data too, at more edges and without masks."""
    clusters.withdraw_offers()
    yield
    clusters.discard("--all", namespace=NAMESPACE)
    clusters.withdraw_offers()


@pytest.fixture(scope="module")
def behind_nat(bare: provider.Bare) -> tuple[str, ...]:
    return "nsenter", f"--net={system.NETNS / bare.node(CLUSTERS[0]).cluster.netns}"


@pytest.fixture(scope="module")
def site(
    clusters: Clusters, behind_nat: tuple[str, ...], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[sites.Site]:
    options = ("--machine", "--cluster", MACHINE, "--approve", "--hub", clusters.door)
    line = trainings.hanse("token", "create", *options, kubeconfig=clusters.lab.kubeconfig(HUB))
    *command, word = shlex.split(line)
    assert command == ["sudo", "hanse", "join", "--machine"]
    joined = sites.Site(tmp_path_factory.mktemp("m") / "m", behind_nat)
    try:
        joined.join(word)
        yield joined
        assert joined.document("leave")["hubTold"] is True
    finally:
        joined.end()
        clusters.kubectl(HUB, "delete", "edgecluster", MACHINE, "--ignore-not-found")


def write_example(place: Path, name: str, *, has_packages: bool, has_masks: bool) -> Path:
    example = shutil.copytree(
        HOSPITALS, place / name, ignore=shutil.ignore_patterns("long-beach", "clusters.yaml", "packed")
    )
    project, training = example / "app" / "pyproject.toml", example / "training.yaml"
    (example / "app" / "heart" / "held.py").write_text(HELD + ("import brought\n" if has_packages else ""))
    text = project.read_text().replace("heart.client_app:app", "heart.held:app")
    project.write_text(
        re.sub(r"(?m)^dependencies = .*", 'dependencies = ["brought"]', text) if has_packages else text
    )
    manifest = yaml.safe_load(training.read_text())
    manifest["metadata"]["name"] = name
    manifest["spec"]["app"]["runConfig"]["num-server-rounds"] = 5
    manifest["spec"]["round"]["deadlineSeconds"] = 900
    if has_masks:
        manifest["spec"]["privacy"] = masked.PRIVACY
        for file in example.glob("edges/*/policy.yaml"):
            policy = yaml.safe_load(file.read_text())
            policy["spec"]["rules"][0]["privacy"] = masked.RULE["privacy"]
            file.write_text(yaml.safe_dump(policy))
    training.write_text(yaml.safe_dump(manifest))
    return example


def hanse(variables: Mapping[str, str], *words: object) -> str:
    command = [sys.executable, "-m", "hanse.cli.main", *map(str, words)]
    done = subprocess.run(command, env={**os.environ, **variables}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
