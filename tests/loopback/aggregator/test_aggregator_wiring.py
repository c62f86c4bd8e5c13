"""An aggregator's whole program: each setting reaches the part that needs it."""

import contextlib
import json
import os
import shutil
import signal
import stat

import numpy as np
import pytest
from flwr.app import Context, Message
from safetensors import safe_open
from safetensors.numpy import save_file

from coordinator.aggregator import config, final_report, hub_messages
from coordinator.aggregator.rounds import round_rules
from coordinator.telemetry import trace_ids
from federation.models import round_history, stored_models
from federation.wire import denials
from tests.fakes import exchange, otlp, owned_edge
from tests.fakes.hub import render
from tests.loopback.aggregator import wired_aggregator as wired
from tests.loopback.aggregator.wired_aggregator import Training
from tests.process import deaths

training = wired.training

APP = """
import json, os, pathlib, random, sys
import numpy as np
from flwr.app import ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

app, draws = ServerApp(), [np.random.random()]

def zeros():
    return [np.zeros(2)]

def note(**seen):
    pathlib.Path("seen.json").write_text(json.dumps(seen))

def train(grid, rounds, values=2, **options):
    strategy = FedAvg(min_train_nodes=1, min_evaluate_nodes=1, min_available_nodes=1)
    strategy.start(grid, ArrayRecord([np.zeros(values)]), rounds, **options)

@app.main()
def main(grid, context):
    """
PARAMETERS = {"min-train-nodes": 1, "min-evaluate-nodes": 1, "min-available-nodes": 1}
STRATEGY = {"name": "FedAvg", "rounds": 1, "parameters": PARAMETERS | {"initial-arrays": "job:zeros"}}


def read_note(training: Training) -> dict:
    return json.loads((training.directory / "scratch/work/app/seen.json").read_text())


def kill_in_round(training: Training, number: int, snapshot_rule: str = "") -> None:
    """Run an aggregator that dies before it sends this round's first message."""
    plan = deaths.Plan(training.directory, {"aggregator.batch-written": 2 * number - 1}, snapshot_rule)
    training.environment |= plan.environment
    training.start()
    training.connect("zurich")
    assert training.process.wait() == -signal.SIGKILL, training.read_log()


def test_a_server_app_gets_its_run_its_data_and_private_directories(training: Training) -> None:
    main = """train(grid, 1)
    note(
        ids=[context.run_id, grid.run.run_id, context.node_id],
        run=[grid.run.fab_hash, grid.run.override_config],
        configs=[context.run_config, context.node_config],
        rows=pathlib.Path("rows.csv").read_text(),
        home=os.environ["FLWR_HOME"],
    )"""
    training.pack(APP + main, f'{wired.BOTH_APPS}[tool.hanse]\ndata-at = "rows.csv"')
    (data := training.directory / "data").mkdir()
    (data / "rows.csv").write_text("Ada")
    training.settings |= {"data_directory": data, "transferred": {"zurich": (10**9, 2 * 10**9)}}
    training.spec["app"]["runConfig"] = {"seed": 5}
    training.spec["fieldOfANewerHub"] = True

    finished = training.complete("zurich")

    work, run_config = training.directory / "scratch/work", {"seed": 5, "num-server-rounds": 3}
    assert read_note(training) == {
        "ids": [exchange.RUN_ID, exchange.RUN_ID, 1],
        "run": [training.settings["app_digest"], {"seed": 5}],
        "configs": [run_config, {"data": str(data)}],
        "rows": "Ada",
        "home": str(work / "flwr"),
    }
    assert {stat.S_IMODE(path.stat().st_mode) for path in (work, work / "spool", work / "app")} == {0o700}
    (zurich,) = training.hub.reports[-1].clusters
    assert (zurich.bytes_sent // 10**9, zurich.bytes_received // 10**9) == (1, 2)
    model = wired.locate_model(finished)
    assert "num-server-rounds" in json.dumps(stored_models.read_card(model)["configuration"])
    assert safe_open(model / stored_models.MODEL, "numpy").metadata() == {"format": "pt"}
    assert '"round": 1' in training.read_log()


def test_one_cluster_trains_a_stored_model_whose_copy_is_deleted_at_the_end(training: Training) -> None:
    training.pack("", wired.CLIENT_APP)
    save_file({"0": np.full(2, 10.0)}, training.directory / "first.safetensors")
    url = f"file://{training.directory}/first.safetensors"
    training.settings["first_model"] = config.FirstModel(url=url)
    training.spec |= {
        "strategy": STRATEGY | {"parameters": PARAMETERS},
        "model": {"from": {"url": url}},
        "clusters": {"trainOnly": "geneva"},
    }

    finished = training.complete("zurich", "geneva")

    assert (training.asked, wired.read_weight(finished)) == ([("geneva", 1)], 13)
    model = wired.locate_model(finished)
    assert stored_models.read_card(model)["parent"]["url"] == url
    assert safe_open(model / stored_models.MODEL, "numpy").metadata() == {"format": "pt"}
    assert not list(training.journal.rglob("*.safetensors"))


def test_a_resume_from_a_snapshot_keeps_the_best_round_and_takes_more_rounds(training: Training) -> None:
    training.pack(APP + "pass", wired.CLIENT_APP)
    training.spec |= {
        "strategy": STRATEGY | {"rounds": 3},
        "model": {"keep": {"metric": "size", "mode": "Min"}},
    }
    kill_in_round(training, 3, deaths.EACH_ROUND)

    training.start()
    training.direct(rules=hub_messages.rules_to_wire(round_rules.RoundRules(rounds=4)))
    training.until(lambda: any(report.rounds_total == 4 for report in training.hub.reports))
    training.connect("zurich")
    finished = training.wait()

    assert training.asked == [("zurich", number) for number in (1, 2, 3, 4)]
    assert (finished.model_round, wired.read_weight(finished)) == (1, 1)
    assert "snapshot" in render(finished)
    assert min(report.round for report in training.hub.reports) >= 2
    history = (wired.locate_model(finished) / round_history.FILE).read_text().splitlines()
    assert [record.round for record in round_history.read(history)][-4:] == [1, 2, 3, 4]


def test_an_app_that_fails_in_its_replay_leaves_the_training_to_the_next_aggregator(
    training: Training,
) -> None:
    training.pack(APP + 'os.environ["TOKEN"]; train(grid, 2)')
    training.environment["TOKEN"] = "t"
    kill_in_round(training, 2)

    del training.environment["TOKEN"]
    training.start()

    assert training.process.wait() == final_report.REPLAY_FAILED
    assert "KeyError: 'TOKEN'" in training.termination_log.read_text()
    assert not training.hub.finished.done()


def draw_in_new_training(training: Training) -> np.ndarray:
    shutil.rmtree(training.journal, ignore_errors=True)
    training.complete("zurich")
    return np.array(read_note(training)["draws"])


@pytest.mark.parametrize("source", ["packed", "installed"])
def test_an_apps_own_noise_is_secret_and_its_first_model_is_not(training: Training, source: str) -> None:
    code = (
        APP + "first = np.random.random(); train(grid, 1); note(draws=[*draws, first, np.random.laplace()])"
    )
    if source == "packed":
        training.pack(code)
    else:
        (training.directory / "job.py").write_text(code)
        training.environment["PYTHONPATH"] = str(training.directory)
        training.settings["installed_app"] = config.InstalledApp(client_app="job:c", server_app="job:app")
    is_repeated = draw_in_new_training(training) == draw_in_new_training(training)
    assert list(is_repeated) == [False, True, False]


@pytest.mark.parametrize(
    ("code", "reason", "words"),
    [
        ("sys.exit(3)", "ServerAppExited", "called exit(3) before it returned (job.py"),
        ("raise KeyError('rate')", "ServerAppFailed", "raised KeyError (job.py"),
        (
            "from federation.apps.errors import NoResult; raise NoResult('no rows')",
            "ServerAppFailed",
            "No rows",
        ),
    ],
    ids=["exit", "exception", "refusal"],
)
def test_a_failure_of_the_app_is_reported(training: Training, code: str, reason: str, words: str) -> None:
    training.pack(APP + code)
    training.start()
    training.connect("zurich")
    finished = training.wait()
    assert finished.reason == reason
    assert words in render(finished)


@pytest.mark.parametrize(
    ("spec", "reason", "words"),
    [
        ({"strategy": STRATEGY | {"name": "FedNew"}}, "StrategyUnknown", "FedNew is not a strategy"),
        ({"model": {"from": {"training": "older"}}}, "FirstModelUnusable", "deleted before it was copied"),
    ],
    ids=["strategy", "first model"],
)
def test_an_unusable_spec_fails_before_a_client_connects(
    training: Training, spec: dict, reason: str, words: str
) -> None:
    training.pack("", wired.CLIENT_APP)
    training.spec |= {"strategy": STRATEGY} | spec
    training.start()
    finished = training.wait()
    assert finished.reason == reason
    assert words in render(finished)


def test_a_missing_function_for_the_first_model_is_named(training: Training) -> None:
    training.pack("", wired.CLIENT_APP)
    training.spec["strategy"] = STRATEGY
    training.start()
    training.connect("zurich")
    assert "initial-arrays: job:zeros" in render(training.wait())


def test_a_failed_import_is_reported_with_its_line(training: Training) -> None:
    training.pack("import no_such_module")
    training.start()
    finished = training.wait()
    assert finished.reason == "AppNotLoadable"
    assert "fix the import" in render(finished)
    assert any("job.py" in line for line in finished.log_tail)


def test_a_bundle_with_another_digest_is_not_imported(training: Training) -> None:
    training.pack("print('imported')")
    training.settings["app_digest"] = f"sha256:{'0' * 64}"
    training.start()
    assert training.wait().reason == "AppNotLoadable"
    assert "imported" not in training.read_log()


def test_an_unusable_store_fails_a_new_training(training: Training) -> None:
    (training.directory / "models").touch()
    training.start()
    finished = training.wait()
    assert finished.reason == "StorageUnavailable"
    assert "Models cannot be stored" in render(finished)


@pytest.mark.parametrize("handler", ["raise", "pass", "raise KeyError"])
def test_a_failed_round_has_its_remedy_even_if_the_app_catches_it(training: Training, handler: str) -> None:
    training.pack(APP + f"try: train(grid, 1)\n    except BaseException: {handler}")
    training.start()
    training.connect("zurich", answer=wired.answer_with_nan)
    finished = training.wait()
    assert (finished.reason, "zurich" in finished.cause) == ("QuorumLost", True)
    assert "learning rate" in finished.remedy


def test_a_lost_journal_is_reported_and_a_refusal_of_the_hub_ends_the_process(training: Training) -> None:
    training.pack(APP + "pass")
    training.settings["reached_round"] = 7
    training.start()
    training.until(lambda: training.hub.reports)
    assert "The journal of the first 7 rounds is gone" in training.hub.reports[0].diverged

    training.on_loop(lambda: training.hub.refuse(denials.Reason.SESSION_REPLACED, identity="hospitals"))
    assert training.process.wait() == final_report.REFUSED
    assert "hospitals" in training.termination_log.read_text()


def test_a_retry_without_its_journal_does_not_begin_again(training: Training) -> None:
    training.settings["must_resume"] = True
    training.start()
    assert training.process.wait() == final_report.JOURNAL_GONE
    assert "the journal is empty" in training.termination_log.read_text()


@pytest.mark.slow
def test_secure_aggregation_gives_the_strategy_the_average(training: Training) -> None:
    training.pack(APP + "train(grid, context.run_config['num-server-rounds'])")
    training.spec["app"]["runConfig"] = {"num-server-rounds": 1}
    training.spec |= owned_edge.MASKED
    training.start()
    with contextlib.ExitStack() as stack:
        wired.Gates(training, stack, {}).start()
        finished = training.wait()
    assert finished.succeeded, finished
    assert stored_models.read_card(wired.locate_model(finished))["protection"]["masks"]
    assert "Secure aggregation rounded floats" in render(finished)
    assert wired.read_weight(finished) == pytest.approx(0.0625, abs=0.001)


def test_secure_aggregation_refuses_flowers_older_api(training: Training) -> None:
    training.pack("from flwr.server import ServerApp\napp = ServerApp(server_fn=lambda context: None)")
    training.spec |= owned_edge.MASKED
    training.start()
    training.connect("north", "south", "west")
    assert "Flower's older API" in render(training.wait())


def read_history(training: Training) -> list[round_history.Round]:
    return round_history.read((training.journal / round_history.FILE).read_text().splitlines())


def test_a_suspension_stores_an_interim_model_and_leaves_its_round_open(training: Training) -> None:
    def suspend_in_round_2(message: Message, context: Context) -> Message:
        if message.content["config"]["server-round"] == 2:
            training.direct(stop={"reason": "SuspendRequested"})
            training.process.wait()
        return training.answer(message, context)

    training.pack(APP + "train(grid, 3)")
    training.settings["interim_models"] = training.directory / "interim"
    training.settings["interim_models"].mkdir()
    training.start()
    training.connect("zurich", answer=suspend_in_round_2)

    assert training.wait().reason == "SuspendRequested"
    assert (training.directory / "interim/demo/hospitals/1/model.safetensors").exists()
    assert read_history(training)[-1].round == 1


def test_a_replay_has_no_durations_and_names_a_file_that_it_has_written_again(training: Training) -> None:
    scores = training.directory / "scores.csv"
    training.pack(APP + f"train(grid, 2); pathlib.Path({str(scores)!r}).write_text('0.9')")
    kill_in_round(training, 2)
    (training.journal / round_history.FILE).unlink()

    finished = training.complete("zurich")

    assert "for overwritten files" in render(finished)
    assert [record.seconds is None for record in read_history(training) if record.round == 1] == [True]
    assert all(report.round_started_at for report in training.hub.reports)


@pytest.mark.slow
def test_a_stop_during_a_replay_keeps_the_rounds_that_its_model_lacks(training: Training) -> None:
    main = """def evaluate(number, arrays):
        if number == 1 and "WAITS" in os.environ:
            print("replay waits", flush=True)
            raise KeyError(open(os.environ["WAITS"]).read())
    train(grid, 3, values=2**17, evaluate_fn=evaluate)"""
    training.pack(APP + main)
    kill_in_round(training, 3)
    os.mkfifo(pipe := training.directory / "pipe")
    training.environment["WAITS"] = str(pipe)
    training.start()
    training.until(lambda: "replay waits" in training.read_log())
    training.direct(stop={"reason": "StopRequested"})
    training.until(lambda: "training over" in training.read_log())
    training.wait_for_event_loop()
    pipe.write_text("")
    assert training.wait().model_round == 1

    del training.environment["WAITS"]
    assert wired.read_weight(training.complete("zurich")) == 3
    assert training.asked == [("zurich", number) for number in (1, 2, 3)]


@pytest.mark.linux
def test_a_disk_error_of_the_journal_ends_the_process_for_a_restart(training: Training) -> None:
    main = """def fail(*_): raise OSError(5, "Input/output error")
    os.fdatasync = fail
    FedAvg().start(grid, ArrayRecord([np.zeros(2**18)]), 1)"""
    training.pack(APP + main)
    training.start()
    training.connect("zurich", "geneva")
    assert training.process.wait() == final_report.BROKEN


def test_a_model_beyond_the_message_limit_gets_a_warning(training: Training) -> None:
    training.pack(APP + "FedAvg().start(grid, ArrayRecord([np.zeros(10_000)]), 1)")
    training.spec["communication"] = {"maximumMessageBytes": 65_536}
    training.start()
    training.connect("zurich", "geneva")
    training.wait()
    assert "maximumMessageBytes" in training.hub.reports[-1].size_warning


@pytest.mark.linux
@pytest.mark.parametrize("clusters", [{}, {"trainOnly": "geneva"}], ids=["all", "one trainer"])
def test_a_large_model_and_its_average_move_to_the_spool(training: Training, clusters: dict) -> None:
    training.spec["clusters"] = clusters
    main = """first = ArrayRecord([np.zeros(2**20 + 1)])
    result = FedAvg(fraction_evaluate=0).start(grid, first, 1)
    note(files=[os.path.realpath(path) for path in pathlib.Path("/proc/self/fd").iterdir()])"""
    training.pack(APP + main)
    training.complete("zurich", "geneva")
    assert len({file for file in read_note(training)["files"] if "/work/spool/" in file}) >= 2


def test_early_stopping_ends_a_strategy_with_one_cluster(training: Training) -> None:
    training.pack(APP + "train(grid, 5)")
    training.spec["model"] = {"keep": {"metric": "size", "mode": "Min"}, "stopAfterRoundsWithoutGain": 1}
    assert training.complete("zurich").reason == "NoMoreGain"
    assert training.asked == [("zurich", 1), ("zurich", 2)]


@pytest.mark.slow
def test_log_lines_have_the_trace_id_of_their_round(training: Training) -> None:
    training.pack(APP + "train(grid, 1)")
    with otlp.receiving() as receiver:
        training.environment["OTEL_EXPORTER_OTLP_ENDPOINT"] = receiver.url
        training.complete("zurich")
    assert trace_ids.of_round("u1", 1) in training.read_log()


ON_A_STRICT_HOST = """
import pathlib
from coordinator.aggregator import app, config, hosts
from federation.system import parent_death

class StrictHost(hosts.Host):
    def why_exposed(self, replies):
        return f"nothing hides {len(replies)} reply"

settings = config.AggregatorConfig.read(pathlib.Path("config.json").read_bytes())
parent_death.leave(app.Aggregator(settings, StrictHost()).run())
"""


def test_the_app_gets_no_replies_that_its_host_finds_exposed(training: Training) -> None:
    training.pack(APP + "train(grid, 1)")
    (training.directory / "strict.py").write_text(ON_A_STRICT_HOST)
    training.environment["PYTHONPATH"] = str(training.directory)
    training.start("strict")
    training.connect("zurich")
    finished = training.wait()
    assert (finished.reason, finished.model_uri) == ("TooFewMembers", "")
    assert "Nothing hides 1 reply" in render(finished)


def test_a_failure_in_an_installed_app_has_its_line(training: Training) -> None:
    (training.directory / "job.py").write_text(APP + "json.loads('')")
    training.environment["PYTHONPATH"] = str(training.directory)
    training.settings["installed_app"] = config.InstalledApp(client_app="job:c", server_app="job:app")
    training.start()
    training.connect("zurich")
    assert "(job.py" in render(training.wait())


def test_a_retry_selects_anew_if_a_round_has_failed_before_it_was_sent(training: Training) -> None:
    main = """class Strategy(FedAvg):
        def configure_train(self, *arguments):
            messages = list(super().configure_train(*arguments))
            for message in messages:
                message.metadata.dst_node_id += int(os.environ["NODE_OFFSET"])
            return messages
    Strategy().start(grid, ArrayRecord([np.zeros(2)]), 1)"""
    training.pack(APP + main)
    training.environment["NODE_OFFSET"] = "1"  # no such nodes are connected
    training.start()
    training.connect("zurich", "geneva")
    assert not training.wait().succeeded
    assert not training.asked

    training.environment["NODE_OFFSET"] = "0"
    training.settings["retry"] = 1
    assert wired.read_weight(training.complete("zurich", "geneva")) == 2
