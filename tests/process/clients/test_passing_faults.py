"""An app that has worked at an edge gets another chance there."""

from __future__ import annotations

import hashlib
import json
import re
import shlex
import shutil
from pathlib import Path

import pytest

from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

FAULTY_ONCE = federations.CLIENT_APP.replace(
    "    match behaviour:\n",
    """    if behaviour != "honest" and os.path.exists("has-failed"):
        behaviour = "honest"
    pathlib.Path("has-failed").touch()
    match behaviour:
""",
)
ROUNDS = {"app": {"source": {"path": "app"}, "runConfig": {"rounds": 3, "fraction-evaluate": 0.0}}}


def simulate(place: Path, behaviour: str, spec: dict[str, object], rule: dict[str, object]) -> running.Run:
    edges = federations.honest(3) | {"edge-1": {"behaviour": behaviour, "from-round": 2}}
    files = federations.SimulationFiles(
        edges,
        ROUNDS | {"clusters": {"minimum": 3}} | spec,
        client_app=FAULTY_ONCE,
        policies={edge: [federations.allow_all() | rule] for edge in edges},
    )
    return running.simulate(place, files.write(place / "scenario"), "--keep", place / "kept")


@pytest.mark.promise("One exception in a ClientApp that has worked does not end a training")
@pytest.mark.parametrize(
    ("replies", "state"), [(3, "Failed"), pytest.param(4, "Completed", marks=pytest.mark.full)]
)
def test_a_gate_counts_each_attempt(tmp_path: Path, replies: int, state: str) -> None:
    release = {"arrays": ["*"], "replyIntervalSeconds": 0, "maximumReplies": replies}

    run = simulate(tmp_path, "raises", {}, {"release": release})

    assert (run.report["state"], run.report["rounds"]) == (state, 3), run.diagnostics()
    assert state == "Completed" or "maximumReplies allows 3 replies" in run.cluster("edge-1")["message"]


def test_a_failed_simulation_announces_no_retry_and_its_advice_keeps_the_model(tmp_path: Path) -> None:
    """Both edges fail for good. So one of them waits for its retry when the other ends the training."""
    faulty = {"behaviour": "raises", "from-round": 2}
    spec = ROUNDS | {"clusters": {"minimum": 2}, "client": {"maximumRestarts": 1}}
    scenario = tmp_path / "scenario"
    federations.SimulationFiles({"edge-1": faulty, "edge-2": faulty}, spec).write(scenario)

    failed = running.complete(tmp_path, "simulate", scenario)

    summary = failed.stdout.partition("lab/tiny: Failed")[2]
    words = " ".join(summary.split())  # where lines wrap depends on how many edges had replied
    assert "The model of round 1 is kept" in words and "retry 1 of 1" not in words, failed.diagnostics()
    (advice,) = re.findall(r"^then +\S*hanse (.*) +# a new run from the kept model", summary, re.MULTILINE)
    shutil.rmtree(scenario)
    federations.SimulationFiles(federations.honest(2), spec).write(scenario)
    again = running.complete(tmp_path, *shlex.split(advice), "-o", "json")
    assert again.report["state"] == "Completed", again.diagnostics()
    kept_model = Path(re.findall(r"file://([^\"]+)", advice)[0])
    card = json.loads((Path(again.report["results"]) / "card.json").read_text())
    assert hashlib.sha256(kept_model.read_bytes()).hexdigest() in json.dumps(card), (
        "the card names the first model"
    )


@pytest.mark.full
@pytest.mark.promise("A client that hangs beyond its deadline is restarted")
@pytest.mark.parametrize("options", [(), ("--pool",)], ids=["processes", "pool"])
def test_a_client_that_hangs_takes_part_again(tmp_path: Path, options: tuple[str, ...]) -> None:
    """The ServerApp asks again after each deadline, until the edge answers."""
    edges = {"edge-1": {"behaviour": "hangs"}}
    spec = {"clusters": {"minimum": 1}, "round": {"deadlineSeconds": 2, "minimumFraction": "0"}}
    files = federations.SimulationFiles(edges, spec, client_app=FAULTY_ONCE, server_app=ASKS_UNTIL_ANSWERED)

    run = running.simulate(
        tmp_path, files.write(tmp_path / "scenario"), "--keep", tmp_path / "kept", *options
    )

    assert run.report["state"] == "Completed", run.diagnostics()
    assert "client app hangs" in "".join(log.read_text() for log in running.files(tmp_path / "kept", "*.log"))


ASKS_UNTIL_ANSWERED = """
import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.serverapp import ServerApp
app = ServerApp()

@app.main()
def main(grid, context):
    arrays = ArrayRecord({"weights": Array(np.zeros((4, 3), np.float32))})
    content = RecordDict({"arrays": arrays, "config": ConfigRecord({"server-round": 1})})
    (node,) = grid.get_node_ids()
    while not any(reply.has_content() for reply in grid.send_and_receive([Message(content, node, "train")])):
        pass
"""
