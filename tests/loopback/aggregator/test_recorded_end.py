"""A hub that was restored from a backup starts the aggregator of a training that has ended since."""

import contextlib
import sqlite3

import pytest

from federation.wire import hanse_pb2 as pb
from tests.loopback.aggregator import wired_aggregator as wired
from tests.loopback.aggregator.wired_aggregator import Training

training = wired.training

APP = """
import numpy as np
from flwr.app import ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

app = ServerApp()

@app.main()
def main(grid, context):
    strategy = FedAvg(min_train_nodes=1, min_evaluate_nodes=1, min_available_nodes=1)
    strategy.start(grid, ArrayRecord([np.zeros(50_000)]), 3)
"""


def start_again(training: Training) -> pb.TrainingFinished:
    """No client is connected, so an aggregator that begins to train never ends."""
    training.start(records=[])
    return training.wait()


@pytest.mark.promise("A hub that is restored from a backup does not train a completed training again")
def test_a_completed_training_is_reported_again(training: Training) -> None:
    training.pack(APP)
    first = training.complete("zurich")
    for _ in range(2):
        assert start_again(training) == first
        assert wired.read_weight(first) == 3
        report = training.hub.reports[-1]
        assert (report.round, [cluster.cluster for cluster in report.clusters]) == (3, ["zurich"])
        sizes = {entry.round: entry.values["size"] for entry in report.metrics if entry.phase == "Evaluate"}
        assert sizes == {1: 1, 2: 2, 3: 3}
        assert [record.split(",")[0] for record in training.hub.records] == [
            f'{{"round":{number}' for number in (1, 2, 3)
        ]


@pytest.mark.slow
def test_the_result_of_another_spec_is_no_completion(training: Training) -> None:
    training.pack(APP)
    first = training.complete("zurich")
    training.settings["spec_digest"] = "sha256:another"
    again = start_again(training)
    assert (again.succeeded, again.reason, again.model_uri) == (False, "JournalGone", first.model_uri)
    assert "completed with another spec" in again.cause

    # 0.13.0 has recorded only that the arrays were deleted.
    with contextlib.closing(sqlite3.connect(training.journal / "journal.sqlite")) as index, index:
        assert index.execute("delete from facts where name = 'reading-end'").rowcount == 1
    again = start_again(training)
    assert (again.succeeded, again.reason) == (False, "JournalGone")
    assert "hanse models list --stored" in again.cause
    assert wired.read_weight(first) == 3


@pytest.mark.slow
def test_a_stopped_training_keeps_its_model_and_another_continues_from_it(training: Training) -> None:
    def answer(message, context):
        if message.content["config"]["server-round"] == 2:
            training.direct(stop={"reason": "StopRequested", "message": "spec.stop is true."})
            training.process.wait()
        return training.answer(message, context)

    training.pack(APP)
    training.start()
    training.connect("zurich", answer=answer)
    first = training.wait()
    again = start_again(training)
    assert (again.succeeded, again.reason, again.model_round) == (False, "JournalGone", 1)
    assert "been stopped" in again.cause
    assert again.model_uri == first.model_uri
    assert first.model_uri in again.cause

    training.settings |= {"uid": "u2", "first_model": {"url": again.model_uri}}
    training.spec["model"] = {"from": {"url": again.model_uri}}
    assert wired.read_weight(training.complete("zurich")) == 1 + 3
