"""An aggregator's whole program with a slow collector, a faulty disk, or an unusual app."""

import contextlib
import signal

import pytest

from federation.models import round_history
from federation.wire import hanse_pb2 as pb
from tests.fakes import otlp, owned_edge
from tests.loopback.aggregator import wired_aggregator as wired
from tests.loopback.aggregator.wired_aggregator import Training
from tests.process import deaths

training = wired.training

APP = """
import os, pathlib
import numpy as np
from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg, strategy_utils

app = ServerApp()

def train(grid, rounds, strategy=FedAvg, **options):
    strategy(fraction_evaluate=0).start(grid, ArrayRecord([np.zeros(2)]), rounds, **options)

@app.main()
def main(grid, context):
    """


def complete_after(training: Training, preparation: str) -> None:
    """Complete the training with an aggregator whose process first runs this code."""
    program = f"{preparation}\nimport runpy\nrunpy.run_module('coordinator.aggregator', run_name='__main__')"
    (training.directory / "prepared.py").write_text(program)
    training.environment["PYTHONPATH"] = str(training.directory)
    training.start("prepared")
    training.connect("zurich", "geneva")
    finished = training.wait()
    assert finished.succeeded, finished


@pytest.mark.slow
def test_the_last_round_reaches_a_slow_collector_before_the_process_exits(training: Training) -> None:
    training.pack(APP + "train(grid, 2)")
    patient = "from coordinator.aggregator.recording import tracing\ntracing.TIMEOUT_SECONDS = 600"
    with otlp.receiving() as receiver:
        receiver.delay_seconds = 1.0
        training.environment["OTEL_EXPORTER_OTLP_ENDPOINT"] = receiver.url
        complete_after(training, patient)
        assert "round 2" in [span.name for span in receiver.spans]
    assert "round not passed on" not in training.read_log()


WITH_A_HANGING_HISTORY = """
import os, threading
from coordinator.aggregator import app

def write(*arguments, real=os.pwrite):
    if threading.current_thread().name == "recorder":
        threading.Event().wait()
    return real(*arguments)

os.pwrite, app.RECORDER_SECONDS = write, 0.1
"""


def test_a_history_whose_write_hangs_does_not_hold_back_the_model(training: Training) -> None:
    training.pack(APP + "train(grid, 1)")
    complete_after(training, WITH_A_HANGING_HISTORY)
    assert wired.read_weight(training.hub.finished.result()) == 2
    assert not (training.journal / round_history.FILE).read_text()


@pytest.mark.linux
def test_a_disk_that_fills_after_a_failure_leaves_its_report(training: Training) -> None:
    main = """class ToStrangers(FedAvg):
        def configure_train(self, *arguments):
            messages = list(super().configure_train(*arguments))
            for message in messages:
                message.metadata.dst_node_id += 1
            return messages
    try:
        train(grid, 1, ToStrangers)
    finally:
        for descriptor in pathlib.Path("/proc/self/fd").iterdir():
            if os.path.realpath(descriptor).endswith("-wal"):
                os.dup2(os.open("/dev/full", os.O_RDWR), int(descriptor.name))
                print("the disk is full", flush=True)"""
    training.pack(APP + main)
    training.start()
    training.connect("zurich", "geneva")
    assert training.wait().reason == "QuorumLost"
    assert "the disk is full" in training.read_log()


UNBOUND_PROXY = """
class Proxy:
    @property
    def __class__(self):
        raise RuntimeError("working outside of a request")

request = Proxy()
"""


def test_a_resumed_app_completes_although_one_of_its_objects_cannot_be_inspected(training: Training) -> None:
    training.pack(UNBOUND_PROXY + APP + "train(grid, 2)")
    training.environment |= deaths.Plan(training.directory, {"aggregator.batch-written": 2}, "").environment
    training.start()
    training.connect("zurich", "geneva")
    assert training.process.wait() == -signal.SIGKILL, training.read_log()

    assert wired.read_weight(training.complete("zurich", "geneva")) == 4


def test_an_app_gets_all_replies_of_a_batch_with_many_messages(training: Training) -> None:
    main = """train(grid, 1)
    node = min(grid.get_node_ids())
    contents = [RecordDict({"arrays": ArrayRecord([np.full(1, number)])}) for number in range(10)]
    replies = grid.send_and_receive([Message(content, node, "query") for content in contents])
    print("sum:", sum(reply.content["metrics"]["size"] for reply in replies), flush=True)"""
    training.pack(APP + main)
    training.complete("zurich", "geneva")
    assert "sum: 45.0" in training.read_log()


@pytest.mark.slow
def test_a_log_that_has_the_run_id_allows_snapshots(training: Training) -> None:
    main = """name = f"run-{context.run_id}"
    def evaluate(number, arrays):
        pathlib.Path("log.txt").write_text(f"{name} is in round {number}")
    train(grid, 3, evaluate_fn=evaluate)"""
    training.pack(APP + main)
    training.environment["HANSE_SNAPSHOT_RULE"] = "rounds=1,replies_bytes=0"
    training.complete("zurich", "geneva")
    assert "rounds compacted" in training.read_log()


def run_masked(training: Training, main: str) -> pb.TrainingFinished:
    training.pack(APP + main)
    training.spec |= owned_edge.MASKED
    training.start()
    with contextlib.ExitStack() as stack:
        wired.Gates(training, stack, {"assignment": {"rounds": 5}}).start()
        return training.wait()


@pytest.mark.slow
@pytest.mark.linux
def test_a_large_average_moves_to_the_spool_under_secure_aggregation(training: Training) -> None:
    main = """metrics = MetricRecord({"num-examples": 1})
    content = RecordDict({"arrays": ArrayRecord([np.zeros(2**20 + 1)]), "metrics": metrics})
    def count_spooled():
        descriptors = pathlib.Path("/proc/self/fd").iterdir()
        return sum("/work/spool/" in os.path.realpath(path) for path in descriptors)
    before = count_spooled()
    average = strategy_utils.aggregate_arrayrecords([content], "num-examples")
    print(f"new files in the spool: {count_spooled() - before}.", flush=True)
    train(grid, 1)"""
    finished = run_masked(training, main)
    assert finished.succeeded, finished
    assert "new files in the spool: 1." in training.read_log()


@pytest.mark.slow
def test_early_stopping_ends_an_apps_further_rounds_under_secure_aggregation(training: Training) -> None:
    main = """train(grid, 5, evaluate_fn=lambda number, _: MetricRecord({"loss": abs(number - 1)}))
    content = RecordDict({"arrays": ArrayRecord([np.zeros(2)])})
    grid.send_and_receive([Message(content, node, "train") for node in grid.get_node_ids()])"""
    training.spec["model"] = {"keep": {"metric": "loss", "mode": "Min"}, "stopAfterRoundsWithoutGain": 1}
    finished = run_masked(training, main)
    assert (finished.reason, finished.model_round) == ("NoMoreGain", 1), finished
