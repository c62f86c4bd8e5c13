"""Whole clients of Flower scripts are stopped and killed, and compared with plain Python."""

import contextlib
import shutil
import signal
from collections.abc import Iterator

import numpy as np
import pytest
from flwr.app import Message
from flwr.common import FitIns, ndarrays_to_parameters
from flwr.compat.common import recorddict_compat

from coordinator.aggregator import state_losses
from edge_agent.client import config
from edge_agent.gate.observations import Obstacle
from federation.apps import owner_settings
from tests.fakes import exchange, gated_edge, script_shapes
from tests.loopback.clients import client_site
from tests.loopback.clients.client_site import ZURICH, Site

federation, edge, site = exchange.federation, gated_edge.edge, client_site.site

SCRIPTS = '[tool.hanse.scripts]\nserver = "client.py"\nclient = "job.py"'
IDLE = {"stops_when_idle": True, "rehearses": True}
SCRIPT = """
import flwr as fl
{beginning}

class Client(fl.client.NumPyClient):
    def fit(self, parameters, config):
        result = train(config["round"])
        if os.environ.get("IS_KILLED"):
            os.kill(os.getpid(), 9)
        return parameters, 1, {{"result": result}}

fl.client.start_client(server_address="127.0.0.1:9", client=Client().to_client())
os.makedirs("state", exist_ok=True)
pathlib.Path("state/n.txt").write_text("the code after start_client")
"""
DRAWING = "import os, pathlib, random\nimport numpy as np\nfrom federation.flower import outside_state\n"


def write_script(site: Site, beginning: str) -> None:
    site.write_app(SCRIPT.format(beginning=beginning), SCRIPTS)
    (site.directory / "app/client.py").write_text(script_shapes.IMPORTS)


def build_request(number: int) -> Message:
    instructions = FitIns(ndarrays_to_parameters([np.ones(1)]), {"round": number})
    return Message(recorddict_compat.fitins_to_recorddict(instructions, True), ZURICH, "train")


def fit(site: Site, number: int) -> object:
    return site.ask("train", build_request(number).content).content["fitres.metrics"]["result"]


def rehearse(site: Site, statuses: tuple = (config.REHEARSED, config.REHEARSED)) -> None:
    for status in statuses:
        with site.client(may_end=True, **IDLE) as process:
            assert process.wait() == status


@contextlib.contextmanager
def stopped_afterwards(site: Site, **settings) -> Iterator[None]:
    with site.client(**settings) as process:
        yield
        site.expect_end()
        process.send_signal(signal.SIGTERM)
        process.wait()


QUICK_SHAPES = ("overwriting: with its folder", "with a counter that it has read")


@pytest.mark.slow
@pytest.mark.parametrize(
    "shape",
    [
        pytest.param(name, marks=() if name in QUICK_SHAPES else pytest.mark.full)
        for name in script_shapes.FILE_SHAPES
    ],
)
def test_a_script_that_is_stopped_and_killed_gives_the_undisturbed_results(
    site: Site, monkeypatch: pytest.MonkeyPatch, shape: str
) -> None:
    beginning = script_shapes.FILE_SHAPES[shape]
    expected = script_shapes.run_undisturbed(site.directory / "plain/app", beginning, 3)
    write_script(site, f"{script_shapes.IMPORTS}{beginning}\n{script_shapes.ROUND}")
    with stopped_afterwards(site, stops_when_idle=True):
        results = [fit(site, 1)]
        assert site.read_obstacle() is None
    with monkeypatch.context() as patch:
        patch.setenv("IS_KILLED", "1")
        with site.client(may_end=True, stops_when_idle=True) as process:
            message_ids = list(site.federation.grid.push_messages([build_request(2)]))
            assert process.wait() == -signal.SIGKILL
    with site.client(stops_when_idle=True):
        replies = []
        site.until(lambda: replies.extend(site.federation.grid.pull_messages(message_ids)) or replies)
        results += [replies[0].content["fitres.metrics"]["result"], fit(site, 3)]
    assert results == expected
    is_repeatable = script_shapes.has_repeatable_load(site.directory / "twice/app", beginning)
    assert site.federation.progress.is_exact == site.federation.progress.has_restarted_script == is_repeatable


def test_an_archive_that_stays_in_a_variable_keeps_the_client_running(site: Site) -> None:
    beginning = script_shapes.FILE_SHAPES["overwriting: from an archive"].replace("del archive", "")
    write_script(site, f"{script_shapes.IMPORTS}{beginning}\n{script_shapes.ROUND}")
    with stopped_afterwards(site, stops_when_idle=True):
        fit(site, 1)
        assert site.read_obstacle() == "UnsavedVariables"


def test_a_script_without_files_restarts_without_a_note(site: Site) -> None:
    write_script(site, "import os, pathlib\ndef train(number): return number")
    rehearse(site)
    for number in (1, 2):
        with stopped_afterwards(site, **IDLE):
            assert (fit(site, number), site.read_obstacle()) == (number, None)
    assert site.federation.progress.is_exact and not site.federation.progress.has_restarted_script


@pytest.mark.parametrize(
    "second_load",
    [
        "os.mkdir('results')",
        "if os.path.exists('a'): os._exit(3)\nos.mkdir('a')",
        "os.system('echo 1 >> rows.csv')",
    ],
    ids=["raises", "exits", "appends"],
)
def test_a_script_that_cannot_load_twice_keeps_running_in_a_fresh_directory(site: Site, second_load) -> None:
    write_script(site, f"import os, pathlib\n{second_load}\ndef train(number): return number")
    rehearse(site, (config.REHEARSED, 3, 3) if "_exit" in second_load else (config.REHEARSED,) * 2)
    with site.client(**IDLE):
        assert fit(site, 1) == 1
        site.until(lambda: site.read_obstacle() is Obstacle.OVERWRITTEN_FILE)
    assert site.federation.progress.is_exact


QUICK_DRAWS = ("np.random.shuffle(order)", "np.random.default_rng().shuffle(order)")


@pytest.mark.slow
@pytest.mark.parametrize(
    "draw",
    [
        *(pytest.param(code) for code in QUICK_DRAWS),
        *(
            pytest.param(code, marks=pytest.mark.full)
            for code in script_shapes.DRAWS
            if code not in QUICK_DRAWS
        ),
    ],
)
def test_a_script_stops_only_if_its_next_start_creates_the_same_large_variable(site: Site, draw: str) -> None:
    beginning = (
        f"{DRAWING}outside_state.MAXIMUM_BYTES = 2_000_000\norder = np.arange(100)\n{draw}\n"
        "rows = [order, np.zeros(400_000)]\ndef train(number): return str(rows[0].tolist())"
    )
    write_script(site, beginning)
    rehearse(site)
    with stopped_afterwards(site, **IDLE):
        first = fit(site, 1)
        may_stop = site.read_obstacle() is None
    with site.client(**IDLE):
        assert fit(site, 2) == first or not may_stop
    assert may_stop or draw != "np.random.shuffle(order)"


CACHES_ITS_SPLIT = """
np.random.seed(42)
if not os.path.exists("split.npy"):
    np.save("split.npy", np.random.permutation(100))
weights = np.random.rand(3)
def train(number):
    train.calls = getattr(train, "calls", 0) + 1
    return float(weights[0]) * train.calls
"""


def test_a_rehearsal_changes_no_result_and_arrays_that_a_second_load_changes_are_saved(site: Site) -> None:
    generator = np.random.RandomState(42)
    generator.permutation(100)
    weight = generator.rand()
    write_script(site, DRAWING + CACHES_ITS_SPLIT)
    rehearse(site)
    for number in (1, 2):
        with stopped_afterwards(site, **IDLE):
            assert (fit(site, number), site.read_obstacle()) == (weight * number, None)
    assert site.federation.progress.is_exact


@pytest.mark.parametrize(
    ("value", "is_exact"), [("np.random.default_rng().random(2)", False), ("os.getpid()", True)]
)
def test_a_variable_that_a_restart_creates_differently_is_reported(site: Site, value: str, is_exact) -> None:
    write_script(site, f"{DRAWING}frozen = {value}\ndef train(number): return number")
    for number in (1, 2):
        with site.client():
            fit(site, number)
    progress = site.federation.progress
    assert progress.is_exact == is_exact and (progress.has_restarted_script or not is_exact)


@pytest.mark.parametrize(
    ("further", "settings", "is_repeated"),
    [
        ("", {}, True),
        ("", {"promises_privacy": True}, False),
        ("", {"node_config": {owner_settings.PRIVATE: True}}, False),
        ("def add_noise(): pass", {}, False),
    ],
    ids=["plain", "promise", "private dataset", "noise"],
)
def test_a_load_repeats_its_draws_unless_they_may_be_noise_and_a_message_never_does(
    site: Site, further: str, settings: dict, is_repeated: bool
) -> None:
    """The saved generators are unreadable, so only the load could make a message repeat its numbers."""
    draws = "f'{np.random.rand()} {random.random()}'"
    write_script(
        site, f"{DRAWING}{further}\nsplit = {draws}\ndef train(number): return f'{{split}} ' + {draws}"
    )
    results = []
    for number in (1, 2):
        with site.client(**settings):
            results.append(fit(site, number).split())
        (site.directory / "state/generators/generators").write_bytes(b"")
    assert [a == b for a, b in zip(*results, strict=True)] == [is_repeated, is_repeated, False, False]


def test_a_new_volume_is_reported_without_a_stop_because_the_split_may_differ(site: Site) -> None:
    write_script(site, f"{DRAWING}split = random.random()\ndef train(number): return split")
    splits, progress = [], site.federation.progress
    for number in (1, 2):
        with site.client():
            splits.append(fit(site, number))
    assert splits[0] == splits[1] and not progress.state_losses

    shutil.rmtree(site.directory / "state")
    (site.directory / "key").write_bytes(b"n" * 32)
    with site.client():
        assert fit(site, 3) == fit(site, 4) != splits[0]

    assert [(loss.cluster, loss.kind) for loss in progress.state_losses] == [("zurich", "Lost")]
    assert "The model may differ" in state_losses.describe(progress.state_losses)
    assert not state_losses.describe_failure(progress.state_losses, frozenset(state_losses.Kind))


def test_other_data_are_loaded_with_other_draws(site: Site) -> None:
    write_script(site, f"{DRAWING}split = random.random()\ndef train(number): return split")
    with site.client():
        first = fit(site, 1)
    with site.client(data_revision=1):
        assert fit(site, 2) != first


KEEPS_ITS_ENVIRONMENT = """
import os, pathlib
if os.path.exists("rate"):
    os.environ["RATE"] = pathlib.Path("rate").read_text()

def train(number):
    seen = f"{os.environ.get('RATE')} {os.environ.get('FIRST')} {os.environ['ADDRESS']}"
    os.environ["RATE"] = str(number)
    os.environ.pop("FIRST", None)
    pathlib.Path("rate").write_text(str(number))
    return seen
"""


def test_only_the_environment_variables_that_messages_have_changed_are_restored(
    site: Site, monkeypatch
) -> None:
    write_script(site, KEEPS_ITS_ENVIRONMENT)
    monkeypatch.setenv("FIRST", "yes")
    environments = []
    for number, revision in ((1, 0), (2, 0), (3, 0), (4, 1)):
        monkeypatch.setenv("ADDRESS", f"pod-{number}")
        assert site.federation.progress.is_exact
        with site.client(data_revision=revision):
            environments.append(fit(site, number))
    assert environments == ["None yes pod-1", "1 None pod-2", "2 None pod-3", "3 yes pod-4"]
    assert not site.federation.progress.is_exact
