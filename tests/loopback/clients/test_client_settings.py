"""A client's whole program behind a real gate: each field of its configuration has its effect."""

import contextlib
import random
import shutil
import signal
import socket

import pytest
from flwr.app import ConfigRecord, Message, RecordDict

from coordinator.aggregator.driver import mailbox
from edge_agent.client import config
from edge_agent.gate.observations import Obstacle
from federation.api.statuses.cluster_reasons import ClusterReason
from federation.models import round_history
from federation.runtime import interface
from tests.fakes import exchange, gated_edge
from tests.loopback.clients import client_site
from tests.loopback.clients.client_site import APP, SCRIPT, SCRIPTS, ZURICH, Site
from tests.process import running

federation, edge, site = exchange.federation, gated_edge.edge, client_site.site


def test_an_app_gets_its_context_and_the_owner_its_results(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.write_app(APP)
    monkeypatch.setenv("HOST_IP", "127.0.0.1")
    with socket.create_server(("127.0.0.1", 0)) as on_own_node:
        address = f"127.0.0.1:{on_own_node.getsockname()[1]}"
        network = {"closed_addresses": [address], "node_addresses": {address: "127.0.0.1"}}
        with site.client(results_directory=site.directory / "results", **network) as process:
            seen = site.ask().content["seen"]
            assert (seen["count"], seen["ids"]) == (2, f"{exchange.RUN_ID} {ZURICH}")
            site.until(lambda: not any(site.directory.glob("state/kept/reply-*")))
            site.expect_end()
            site.federation.on_loop(lambda: site.federation.driver.close("TrainingEnded", "done"))
            assert process.wait() == 0
    assert (site.directory / "results/files/notes.txt").read_text() == "Ada"
    assert list(site.directory.glob("results/state/last*"))


@pytest.mark.parametrize("promises_privacy", [False, True])
def test_printed_lines_leave_unless_privacy_is_promised(site: Site, promises_privacy: bool) -> None:
    site.write_app(APP)
    with site.client(promises_privacy=promises_privacy):
        site.ask()
    assert bool(site.edge.lines("output")) is not promises_privacy


def test_an_error_of_the_app_is_a_reply_that_leaves_the_client_running(site: Site) -> None:
    site.write_app(APP)
    with site.client(files_directory=site.directory / "files"):
        assert "age" in site.ask("query.raises").error.reason
        site.ask()
        site.ask()
    assert list(site.directory.glob("files/**/notes.txt"))


def test_a_hang_is_told_to_the_agent_and_the_next_client_continues(site: Site) -> None:
    site.write_app(APP)
    generator = random.Random(7)
    with site.client() as process:
        assert site.ask().content["seen"]["draw"] == generator.random()
        (message_id,) = site.federation.grid.push_messages([Message(RecordDict(), ZURICH, "query.hangs")])
        site.until((site.directory / "state/app/hangs").exists)
        site.expect_end()
        site.federation.on_loop(lambda: site.federation.driver.sessions[ZURICH].withdraw(message_id, 0.01))
        assert process.wait() == config.HUNG
    assert site.read_termination_message()["reason"] == "ClientExited"
    with site.client():
        seen = site.ask().content["seen"]
    assert (seen["count"], seen["draw"]) == (4, generator.random())


def test_a_client_that_only_evaluates_stores_the_model(site: Site) -> None:
    site.write_app(APP)
    model = config.KeptModel(directory=site.directory / "models", name="study.1", training="demo/study")
    with site.client(only_evaluates=True, kept_model=model):
        assert "only the evaluation" in site.ask("train").error.reason
        assert not site.ask("evaluate").has_error()
    assert (site.directory / "models/study.1/model.safetensors").exists()


def test_an_app_that_cannot_be_imported_is_reported_to_the_aggregator(site: Site) -> None:
    site.write_app("raise KeyError('rows')")
    with site.client(may_end=True) as process:
        assert process.wait() == 1
    status = site.federation.on_loop(lambda: site.federation.cluster_progress("zurich"))
    assert status.reason == "AppNotLoadable"
    assert "job.py" in status.message


def test_a_failed_import_after_a_restart_is_left_to_the_agent_and_a_lost_state_is_not(site: Site) -> None:
    site.write_app(APP)
    with site.client():
        site.ask()

    (site.directory / "state/app/job.py").write_text("raise OSError('stale mount')")
    with site.client(may_end=True) as process:
        assert process.wait() == 1
    assert site.read_termination_message()["reason"] == "AppNotLoadable"
    assert "stale mount" in site.read_termination_message()["message"]

    (site.directory / "state/app/job.py").write_text(APP)
    (site.directory / "key").write_bytes(b"x" * 32)
    with site.client(may_end=True) as process:
        assert process.wait() == config.STATE_DAMAGED
    status = site.federation.on_loop(lambda: site.federation.cluster_progress("zurich"))
    assert status.reason == "StateLost"
    assert "None" not in status.message


def test_a_script_runs_to_its_end_at_a_stop_and_starts_anew_with_other_data(site: Site) -> None:
    site.write_app(SCRIPT.format(start="", fit=""), SCRIPTS)
    with site.client(results_directory=site.directory / "results") as process:
        assert site.fit() == 1
        site.expect_end()
        process.send_signal(signal.SIGTERM)
        process.wait()
    assert (site.directory / "results/files/summary.txt").read_text() == "done"
    with site.client(data_revision=1):
        assert site.fit() == 1


UNNOTICED_SIGTERM = """
import pathlib, signal, sys, threading, time, traceback

def is_idle():
    frames = traceback.extract_stack(sys._current_frames()[threading.main_thread().ident])
    return [frame.name for frame in frames[-2:]] == ["get", "wait"]

def stop():
    while not (pathlib.Path("stop").exists() and is_idle()):
        time.sleep(0.01)
    signal.pthread_kill(threading.get_ident(), signal.SIGTERM)

threading.Thread(target=stop, daemon=True).start()
"""


def test_a_stop_that_does_not_wake_the_main_thread_ends_a_script_in_order(site: Site) -> None:
    """A signal to another thread has the effect of one that comes just before the main thread blocks."""
    site.write_app(UNNOTICED_SIGTERM + SCRIPT.format(start="", fit=""), SCRIPTS)
    with site.client(results_directory=site.directory / "results") as process:
        assert site.fit() == 1
        site.expect_end()
        (site.directory / "state/app/stop").touch()
        assert process.wait() == 128 + signal.SIGTERM
    assert (site.directory / "results/files/summary.txt").read_text() == "done"


@pytest.mark.parametrize(
    ("start", "fit", "obstacle"),
    [
        ("", "self.batches = (row for row in range(3))", Obstacle.UNSAVED_VARIABLES),
        (
            "os.open('best', os.O_RDWR | os.O_CREAT)",
            "pathlib.Path('best').write_text('1')",
            Obstacle.OVERWRITTEN_FILE,
        ),
    ],
    ids=["variable", "file"],
)
def test_what_a_restart_would_lose_prevents_idle_stops_and_is_reported_after_a_crash(
    site: Site, start: str, fit: str, obstacle: Obstacle
) -> None:
    site.write_app(SCRIPT.format(start=start, fit=fit), SCRIPTS)
    with site.client(stops_when_idle=True):
        site.fit()
        site.until(lambda: site.read_obstacle() is obstacle)
    with site.client(stops_when_idle=True):
        site.fit()
        site.until(lambda: not site.federation.progress.is_exact)


def test_a_client_without_its_gpus_refuses_to_train(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.write_app(APP)
    monkeypatch.setenv(interface.GPUS_VARIABLE, "1000")
    with site.client(may_end=True) as process:
        assert process.wait() == 1
    status = site.federation.on_loop(lambda: site.federation.cluster_progress("zurich"))
    assert status.reason == ClusterReason.GPU_NOT_USABLE
    assert "driver" in status.message or "1000" in status.message


def test_a_generator_in_the_apps_module_continues_after_a_crash(site: Site) -> None:
    site.write_app(APP.replace("random.seed(7)", "random = random.Random(7)"))
    generator = random.Random(7)
    for _ in range(2):
        with site.client():
            assert site.ask().content["seen"]["draw"] == generator.random()
            site.until(lambda: not any(site.directory.glob("state/kept/reply-*")))


def test_a_client_reconnects_and_its_reply_has_the_revision_of_its_data(site: Site) -> None:
    site.write_app(APP)
    recorder = site.federation.progress.recorder
    recorder.start(site.directory / "rounds.jsonl")
    with contextlib.closing(recorder.file), site.client(data_revision=3):
        site.until(lambda: site.edge.lines("hello"))
        site.edge.publish(rule="renamed")
        site.until(lambda: len(site.edge.lines("hello")) > 1)
        site.ask()
        recorder.finish(3600)
    (record,) = round_history.read((site.directory / "rounds.jsonl").read_text().splitlines())
    assert record.phases["Train"].clusters["zurich"].data_revision == 3


def test_a_script_that_has_lost_its_generators_reports_it(site: Site) -> None:
    site.write_app(SCRIPT.format(start="", fit=""), SCRIPTS)
    with site.client():
        site.fit()
    shutil.rmtree(site.directory / "state/generators")
    with site.client():
        assert site.fit() == 2
        site.until(lambda: not site.federation.progress.is_exact)


@pytest.mark.slow
def test_a_warning_about_a_device_is_offered_like_the_apps_lines(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    (packages := site.directory / "packages").mkdir()
    (packages / "torch.py").write_text("raise ImportError('no accelerator')")
    monkeypatch.setenv("PYTHONPATH", str(packages))
    monkeypatch.setenv(interface.DEVICES_VARIABLE, "amd.com/gpu")
    site.write_app(APP.replace('print("rows read")', ""))
    with site.client():
        site.ask()
    assert site.edge.lines("output")


@pytest.mark.slow
def test_a_client_whose_app_is_busy_exits_cleanly_when_the_training_ends(site: Site) -> None:
    site.write_app(APP)
    with site.client(may_end=True) as process:
        site.federation.started()
        site.federation.grid.push_messages([Message(RecordDict(), ZURICH, "query.hangs")])
        site.until(lambda: any(running.files(site.directory, "hangs")))
        site.federation.on_loop(lambda: site.federation.driver.close("TrainingEnded", "done"))
        assert process.wait() == 0


CARELESS_APP = """
from flwr.app import ConfigRecord, Error, Message, RecordDict
from flwr.clientapp import ClientApp
from federation.tables.disclosure import errors

app = ClientApp(mods=[errors.redact])

@app.query()
def answer(message, context):
    way, row = message.content["config"]["way"], context.node_config["rows"]
    if way == "raised":
        float(row)
    if way == "returned":
        return Message(Error(9, row), reply_to=message)
    return Message(RecordDict({way: ConfigRecord({"row": row})}), reply_to=message)
"""


@pytest.mark.parametrize("processes", [1, pytest.param(2, marks=[pytest.mark.torch, pytest.mark.full])])
def test_a_client_and_its_ranks_send_a_row_only_in_a_declared_record(site: Site, processes: int) -> None:
    site.write_app(CARELESS_APP, f'{client_site.COMPONENTS}\n[tool.hanse]\nsends = ["listed"]\n')

    def ask(way: str) -> Message:
        return site.ask("query", RecordDict({"config": ConfigRecord({"way": way})}))

    with site.client(processes=processes, sends_error_text=False, undeclared_records="refuse"):
        for way in ("listed", "summary"):
            assert ask(way).content[way]["row"] == "Ada"
        for way in ("raised", "returned"):
            reason = ask(way).error.reason
            assert "hanse logs" in reason and "Ada" not in reason
        with pytest.raises(mailbox.TrainingOverError, match="has a record that the app does not declare"):
            ask("debug")
