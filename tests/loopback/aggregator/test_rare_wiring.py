"""An aggregator's whole program on an untested Flower, with a journal of 0.9.0, and in masked rounds."""

import contextlib
import hashlib
import json
import signal

import pytest
from flwr.app import Context, Error, Message

from coordinator.aggregator import final_report
from coordinator.aggregator.journal import database, masked_attempts, schema
from coordinator.telemetry import trace_ids
from federation.apps import environment
from federation.flower.internals import Check
from federation.system import version
from federation.wire import hanse_pb2 as pb
from tests.fakes import exchange, otlp, owned_edge
from tests.fakes.hub import render
from tests.loopback.aggregator import wired_aggregator as wired
from tests.loopback.aggregator.wired_aggregator import Training
from tests.process import deaths

training = wired.training

APP = """import time
started = time.time_ns()
import os
import numpy as np
from flwr.app import ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg, strategy_utils

app, flowers_average = ServerApp(), strategy_utils.aggregate_arrayrecords.__code__

def train(grid, rounds, values=2, **options):
    FedAvg(fraction_evaluate=0).start(grid, ArrayRecord([np.zeros(values)]), rounds, **options)

@app.main()
def main(grid, context):
    """
WITH_SNAPSHOTS = APP.replace("strategy_utils.aggregate_arrayrecords.__code__", "None")
"""A code object among an app's variables prevents snapshots."""
# A fork has imported Flower already, so PYTHONPATH cannot give it another installation.
ON_ANOTHER_FLOWER = """
import os, runpy, flwr
flwr.__spec__.origin = os.environ["FLOWER_ORIGIN"]
runpy.run_module("coordinator.aggregator", run_name="__main__")
"""


def start_on_untested_flower(training: Training, failed_check: Check) -> None:
    """Start on a Flower 1.99.0 for which the cache has the result of the self-test."""
    (package := training.directory / "packages/flwr").mkdir(parents=True)
    (package.parent / "flwr-1.99.0.dist-info").mkdir()
    installation = f"{version.VERSION} 1.99.0 {package} {package.stat().st_ctime_ns}"
    (verdicts := training.directory / "cache/hanse/flower-checks").mkdir(parents=True)
    verdict = json.dumps({"version": "1.99.0", "failures": {failed_check: "it differs"}})
    (verdicts / f"{hashlib.sha256(installation.encode()).hexdigest()}.json").write_text(verdict)
    (training.directory / "another_flower.py").write_text(ON_ANOTHER_FLOWER)
    training.environment |= {
        "PYTHONPATH": str(training.directory),
        "XDG_CACHE_HOME": str(training.directory / "cache"),
        "FLOWER_ORIGIN": str(package / "__init__.py"),
    }
    training.start("another_flower")


def test_a_flower_with_another_average_refuses_secure_aggregation_before_the_import(
    training: Training,
) -> None:
    training.pack("raise KeyError")
    training.spec |= owned_edge.MASKED
    start_on_untested_flower(training, Check.AVERAGE)
    finished = training.wait()
    assert finished.reason == "AppNotLoadable"
    assert "Secure aggregation cannot run on Flower 1.99.0" in render(finished)


@pytest.mark.slow
def test_a_flower_with_another_average_averages_plain_updates_itself(training: Training) -> None:
    training.pack(
        APP + "train(grid, 1); assert strategy_utils.aggregate_arrayrecords.__code__ is flowers_average"
    )
    start_on_untested_flower(training, Check.AVERAGE)
    training.connect("zurich", "geneva")
    finished = training.wait()
    assert finished.succeeded, finished
    assert "Flower averages the updates itself" in render(finished)


@pytest.mark.slow
def test_a_flower_with_another_round_loop_warns_that_the_journal_grows(training: Training) -> None:
    training.pack(
        APP + "train(grid, 10**6, 1000, evaluate_fn=lambda number, _: exit() if number == 3 else None)"
    )
    start_on_untested_flower(training, Check.ROUND_LOOP)
    training.connect("zurich", "geneva")
    training.wait()
    assert "cannot skip rounds on Flower 1.99.0" in training.hub.reports[-1].size_warning


def open_journal(training: Training) -> contextlib.closing[database.Journal]:
    title = f"{exchange.NAMESPACE}/{exchange.NAME}"
    facts = {"training": title, "uid": "u1", "app": training.settings["app_digest"]}
    return contextlib.closing(database.Journal(training.journal, facts))


def record_start_time(training: Training, nanoseconds: int) -> None:
    """Record the app's variable `started` as 0.9.0 did."""
    with open_journal(training) as journal:
        journal.ensure_fact(f"{schema.READING}time_ns@job:2:10#1", lambda: str(nanoseconds))


def test_an_app_has_the_real_clock_although_its_journal_has_a_reading(training: Training) -> None:
    training.pack(APP + "train(grid, 1); print(f'is recent: {started > 10**18}.', flush=True)")
    record_start_time(training, 42)
    training.complete("zurich", "geneva")
    assert "is recent: True." in training.read_log()


@pytest.mark.slow
def test_a_return_within_a_replay_does_not_diverge(training: Training) -> None:
    training.pack(APP + "for _ in range(int(os.environ['STARTS'])): train(grid, 1)")
    plan = deaths.Plan(training.directory, {"aggregator.app-ended": 1}, "")
    training.environment |= plan.environment | {"STARTS": "2"}
    training.start()
    training.connect("zurich", "geneva")
    assert training.process.wait() == -signal.SIGKILL, training.read_log()

    training.environment["STARTS"] = "1"
    training.start()
    finished = training.wait()

    assert finished.succeeded and not training.hub.reports[-1].diverged, finished


def run_masked(training: Training, main: str) -> pb.TrainingFinished:
    training.pack(APP + main)
    training.spec |= owned_edge.MASKED
    training.spec["round"] = {**training.spec.get("round", {}), "minimumFraction": "0"}
    training.start()
    with contextlib.ExitStack() as stack:
        gates = wired.Gates(training, stack, {"assignment": {"rounds": 5}})
        gates.add("east")
        gates.edges["east"].set(assignment={"rounds": 1})  # so its budget does not last for round 2
        gates.start()
        return training.wait()


@pytest.mark.slow
def test_a_crash_after_a_partial_sum_makes_the_round_final_and_stores_its_attempt(training: Training) -> None:
    main = """class Strategy(FedAvg):
        def aggregate_train(self, number, replies):
            assert not any(reply.has_error() for reply in replies)
            return super().aggregate_train(number, replies)
    Strategy(fraction_evaluate=0).start(grid, ArrayRecord([np.zeros(2)]), 2)"""
    finished = run_masked(training, main)
    assert "RoundIsFinal" in [notice.reason for notice in finished.notices], finished
    with open_journal(training) as journal:
        attempt = masked_attempts.parse(journal.facts[schema.ATTEMPT])
    assert attempt.step is masked_attempts.Step.SHARES


def test_a_server_app_finds_its_declared_files(training: Training) -> None:
    (files := training.directory / "environment" / environment.FILES).mkdir(parents=True)
    (files / "labels.txt").write_text("healthy, ill")
    environment.packages_in(files.parent).mkdir(parents=True)
    training.environment[environment.VARIABLE] = str(files.parent)
    training.pack(APP + "print(open('labels.txt').read(), flush=True); train(grid, 1)")
    training.complete("zurich", "geneva")
    assert "healthy, ill" in training.read_log()


@pytest.mark.slow
def test_a_server_script_is_found_in_the_apps_directory(training: Training) -> None:
    training.pack("raise KeyError", '[tool.hanse.scripts]\nserver = "job.py"\nclient = "job.py"')
    training.start()
    training.connect("zurich", "geneva")
    assert "raised KeyError (job.py:1)" in render(training.wait())


@pytest.mark.slow
def test_a_round_is_traced_under_the_name_and_the_id_of_its_training(training: Training) -> None:
    training.pack(APP + "train(grid, 10**6)")  # an export that times out is followed by the next round's
    with otlp.receiving() as receiver:
        training.environment["OTEL_EXPORTER_OTLP_ENDPOINT"] = receiver.url
        training.start()
        training.connect("zurich", "geneva")
        training.until(lambda: any(span.name.startswith("round ") for span in receiver.spans))
        training.process.kill()
    root = next(span for span in receiver.spans if span.name.startswith("round "))
    assert root.trace_id.hex() == trace_ids.of_round("u1", int(root.name.removeprefix("round ")))
    assert f"{exchange.NAMESPACE}/{exchange.NAME}" in str(root.attributes)


def test_a_reply_that_is_excluded_for_its_metrics_counts_against_the_quorum(training: Training) -> None:
    def answer(message: Message, context: Context) -> Message:
        reply = training.answer(message, context)
        if context.node_id == exchange.node("geneva"):
            del reply.content["metrics"]["num-examples"]
        return reply

    training.pack(APP + "train(grid, 1)")
    training.spec["clusters"] = {"minimum": 2}
    training.start()
    training.connect("zurich", "geneva", answer=answer)
    assert training.wait().reason == "QuorumLost"


@pytest.mark.slow
def test_a_folder_named_after_the_run_id_allows_snapshots(training: Training) -> None:
    main = """folder = f"run-{context.run_id}"
    os.mkdir(folder)
    train(grid, 3, evaluate_fn=lambda number, _: np.save(f"{folder}/last.npy", number))"""
    training.pack(WITH_SNAPSHOTS + main)
    training.environment["HANSE_SNAPSHOT_RULE"] = "rounds=1,replies_bytes=0"
    training.complete("zurich", "geneva")
    assert "rounds compacted" in training.read_log()


@pytest.mark.slow
def test_a_restart_before_the_fallback_gives_the_apps_exception(training: Training) -> None:
    training.pack(WITH_SNAPSHOTS + "train(grid, 3, evaluate_fn=lambda *_: print(os.environ['TOKEN']))")
    plan = deaths.Plan(training.directory, {"aggregator.spare-counts": 1}, "")
    training.environment |= plan.environment | {"TOKEN": "t"}
    training.start()
    training.connect("zurich", "geneva")
    assert training.process.wait() == -signal.SIGKILL, training.read_log()

    del training.environment["TOKEN"]
    training.start()

    assert training.process.wait() not in (0, 1, final_report.REPLAY_FAILED), training.read_log()
    assert "KeyError: 'TOKEN'" in training.termination_log.read_text()


def test_an_apps_exception_after_a_lost_quorum_is_logged_and_leaves_the_reason(training: Training) -> None:
    def fail(message: Message, context: Context) -> Message:
        return Message(Error(0, "no rows"), reply_to=message)

    training.pack(APP + "try: train(grid, 1)\n    finally: raise OSError('checkpoint ' + 'not saved')")
    training.spec["clusters"] = {"minimum": 2}
    training.start()
    training.connect("zurich", "geneva", answer=fail)
    assert training.wait().reason != "ServerAppFailed"
    assert "OSError: checkpoint not saved" in training.read_log()
