"""An owner follows docs/edge/sql.md: a Job exports from PostgreSQL, and no client reaches the database."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from hanse.installation.distribution.images import archive
from hanse.simulation.lab import programs
from hanse.simulation.lab.bare import layout, network
from tests.cluster.federation import probes, trainings
from tests.fakes import postgresql
from tests.process import federations

pytestmark = [pytest.mark.cluster, pytest.mark.full]

PAGE = (
    (postgresql.EXAMPLE.parents[1] / "docs/edge/sql.md").read_text().replace("192.0.2.10", layout.WAN_GATEWAY)
)
DATABASE = {"the database": f"tcp {layout.WAN_GATEWAY} 5432"}
CLIENT_APP = """
import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from federation.analytics.reader import row_reader

app = ClientApp()

@app.train()
def train(message, context):
    assert not _open_places()
    table = row_reader.numbers(context.node_config["data"], ["person_id", "age", "died_within_a_year"])
    rows = np.array([row for _, row in table])
    arrays = ArrayRecord({"line": Array(np.polyfit(rows[:, 1], rows[:, 2], 1))})
    metrics = MetricRecord({"num-examples": len(rows)})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
"""
SERVER_APP = """
import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp, strategy

app = ServerApp()

@app.main()
def main(grid, context):
    averaging = strategy.FedAvg(fraction_evaluate=0, min_train_nodes=1, min_available_nodes=1)
    averaging.start(grid, ArrayRecord({"line": Array(np.zeros(2))}), 1)
"""


def build_image(place: Path) -> Path:
    """A lab pulls no image, so this machine's psql and shell tools stand for that of PostgreSQL."""
    tools = [
        postgresql.find_programs() / "psql",
        *map(shutil.which, ("sh", "dirname", "flock", "mv", "rm", "sync", "tr")),
    ]
    libraries = set(re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", *tools], text=True)))
    file = place / "layer.tar"
    with tarfile.open(file, "w", dereference=True) as layer:
        for tool in tools:
            layer.add(tool, f"bin/{Path(tool).name}")
        for library in libraries:
            layer.add(library)
    layers = (archive.LayerFile(file, archive.file_digest(file), file.stat().st_size, "psql"),)
    image = archive.Image(
        "docker.io/library/postgres:17", layers, programs.architecture(), (), {"PATH": "/bin"}, "", {}
    )
    archive.write([image], place / "image.tar")
    return place / "image.tar"


def test_an_edge_trains_on_its_export_and_a_new_one_renews_no_budget(
    clusters, bare, kubectl, tmp_path
) -> None:
    edge = clusters.edges[0]
    bare.load([build_image(tmp_path)], [edge])
    policy = shutil.copytree(postgresql.EXAMPLE, tmp_path / "sql-export") / "network-policy.yaml"
    policy.write_text(policy.read_text().replace("192.0.2.10", layout.WAN_GATEWAY))
    for name, text in zip(
        ("cohort.yaml", "database.env"), re.findall(r"(?s)```\w+\n(.*?)```", PAGE), strict=True
    ):
        (tmp_path / name).write_text(text)
    set_up, export = re.findall(r"(?m)(?:^    (?:kubectl|hanse) .*\n)+", PAGE)
    path = os.pathsep.join(map(str, (kubectl.parent, Path(sys.executable).parent, os.defpath)))
    environment = os.environ | {"PATH": path, "KUBECONFIG": str(bare.kubeconfig(edge))}

    def type_commands(commands: str) -> None:
        subprocess.run(
            ["sh", "-ec", commands.replace(" 1h", " 5m")], cwd=tmp_path, env=environment, check=True
        )

    def start_training(dataset: str) -> None:
        clusters.train(
            "cohort",
            client_app=probes.code(DATABASE) + CLIENT_APP,
            server_app=SERVER_APP,
            pyproject=federations.PYPROJECT + "num-server-rounds = 1\n",
            dataset=dataset,
            clusters={"minimum": 1},
        )

    def train(dataset: str) -> str:
        start_training(dataset)
        status = clusters.ended("cohort")
        assert status["phase"] == "Completed", status
        return status["model"]["sha256"]

    def allow(**rule) -> None:
        rules = [{"name": "cohorts", "effect": "Allow", "datasets": ["clean", "cohort"], **rule}]
        files = {"clean.csv": postgresql.draw_cohort()[1]}
        clusters.offer(edge, "clean", {"data": "$(MOUNT_PATH)/clean.csv"}, files=files, rules=rules)

    within = network.inside(layout.prefix(bare.name) + "wan").argv
    with postgresql.serve(layout.WAN_GATEWAY, within, tmp_path / "ca.crt"), clusters.logs_after_a_failure():
        type_commands(set_up + export)
        allow()
        assert train("cohort") == train("clean")

        privacy = {"epsilon": "3", "parts": 2, "replyTime": "WhenReady"}
        patch = json.dumps({"spec": {"privacy": privacy, "declare": {"examples": 300}}})
        clusters.kubectl(edge, "patch", "edgedataset", "cohort", "-n", "hanse", "--type=merge", "-p", patch)
        allow(release={"arrays": ["*"], "metrics": "Never", "replyIntervalSeconds": 0, "epsilon": "3"})
        train("cohort")
        type_commands(f"sed -i 's/ORDER BY/WHERE person_id > 1 ORDER BY/' sql-export/cohort.sql\n{export}")
        assert "299 rows" in clusters.kubectl(edge, "logs", "-n", "hanse", "job/cohort-export")
        start_training("cohort")
        status = clusters.until(
            "cohort",
            lambda status: trainings.of_cluster(status, edge).get("state") in ("Refused", "Completed"),
        )
        assert trainings.of_cluster(status, edge)["reason"] == "PrivacyBudgetExceeded"
    clusters.discard("cohort")
    clusters.withdraw_offers()
    type_commands(
        "kubectl delete -k sql-export; kubectl -n hanse delete secret/cohort-database pvc/cohort-data"
    )
