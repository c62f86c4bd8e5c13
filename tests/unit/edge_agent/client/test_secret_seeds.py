"""With a promise of privacy, the hub cannot compute what a seeded ClientApp draws."""

import contextlib
import importlib.util
import json
import os
import pathlib
import py_compile
import random
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pytest
from flwr.app import ArrayRecord, Message, RecordDict
from flwr.clientapp.mod import LocalDpMod
from flwr.compat.common import dp
from flwr.supercore import differential_privacy

from edge_agent.client import config, loading
from federation.apps import bundle, tracebacks
from federation.flower import host, randomness, secret_seeds, seed_probes
from hanse.apps.checks import script_checks
from tests.fakes import watched_strategies
from tests.process import federations

process = watched_strategies.process


@pytest.fixture(autouse=True)
def restored_generators() -> Iterator[None]:
    states = randomness.generators()
    yield
    randomness.restore_generators(states)


def start(directory: pathlib.Path, key: bytes = b"north", **fields: Any) -> Any:
    (directory / "state.key").write_bytes(key)
    usual = {"promises_privacy": True, "state_key_file": directory / "state.key", "node_config": {}}
    return loading.create_randomness(config.ClientConfig.model_construct(**usual | fields)).installed()


def draw_with_python(seed: int) -> float:
    random.seed(seed)
    return random.gauss()


def draw_with_numpy(seed: int) -> float:
    np.random.seed(seed)
    return np.random.normal()


def draw_with_torch(seed: int) -> tuple[float, ...]:
    import torch

    torch.manual_seed(seed)
    assert torch.initial_seed() == seed
    return tuple(torch.normal(0, 1.0, (4,)).tolist())


@pytest.mark.promise("With a promise of privacy, a client's noise does not follow from its app's seeds")
@pytest.mark.parametrize(
    "draw", [draw_with_python, draw_with_numpy, pytest.param(draw_with_torch, marks=pytest.mark.torch)]
)
def test_equal_seeds_give_equal_numbers_only_to_one_client(tmp_path: pathlib.Path, draw: Callable) -> None:
    with start(tmp_path):
        first, second_round = draw(1), draw(2)
        assert draw(1) == first
    with start(tmp_path):  # a restart, or another rank
        assert draw(1) == first
    with start(tmp_path, b"south"):
        of_south = draw(1)
    assert len({first, second_round, of_south, draw(1)}) == 4


@pytest.mark.parametrize("fields", [{"promises_privacy": False}, {"node_config": {"hanse.private": True}}])
def test_other_clients_draw_stock_numbers(tmp_path: pathlib.Path, fields: dict) -> None:
    with start(tmp_path, **fields):
        assert draw_with_numpy(1) == np.random.RandomState(1).normal()


def test_a_repeated_seed_does_not_repeat_flowers_noise(tmp_path: pathlib.Path) -> None:
    updates = [np.zeros(2), np.zeros(2)]
    with start(tmp_path):
        for update in updates:
            draw_with_python(1), draw_with_numpy(1)
            differential_privacy.add_gaussian_noise_inplace([update], 1.0)
    assert (updates[0] != updates[1]).all()


def test_the_probes_do_not_change_what_an_app_draws(tmp_path: pathlib.Path) -> None:
    with start(tmp_path):
        states = random.getstate(), np.random.get_state()[1].tolist()
        seed_probes.probe_python(secret_seeds.mixed_with)
        seed_probes.probe_numpy(secret_seeds.mixed_with)
        assert (random.getstate(), np.random.get_state()[1].tolist()) == states


@pytest.mark.parametrize("probe", [seed_probes.probe_python, seed_probes.probe_numpy])
def test_a_probe_fails_if_the_seed_alone_decides_the_numbers(probe: Callable) -> None:
    with pytest.raises(seed_probes.ProbeFailedError, match="do not depend on the client's secret"):
        probe(lambda secret: contextlib.nullcontext())


CLIENT = """
import json, pathlib, sys
from flwr.app import Message, RecordDict
from edge_agent.client import config, loading, worker
from federation.apps import errors
from federation.flower import host

settings = config.ClientConfig.model_construct(
    promises_privacy=sys.argv[1] == "promised", state_key_file=pathlib.Path("state.key"), node_config={},
    state_directory=pathlib.Path("state"), training_namespace="lab", training_name="a", cluster="north",
    client_app="noisy:app", is_simulated=sys.argv[1] == "simulated",
)
with loading.create_randomness(settings).installed():
    loading.prepare_process(settings)
    try:
        app = loading.import_app(settings, "noisy:app", {})
    except errors.AppError as error:
        sys.exit(print(json.dumps([f"at the start: {error}"])))
    answering = worker.Worker(app, host.make_context(1, 1, {}, {}))
    replies = [answering.answer(Message(RecordDict(), 1, "train")).reply for _ in range(2)]
print(json.dumps([r.error.reason if r.has_error() else dict(r.content["drawn"]) for r in replies]))
"""
APP = """
from flwr.app import Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
{at_import}
app = ClientApp()

@app.train()
def train(message, context):
    drawn = {{}}
{body}
    return Message(RecordDict({{"drawn": MetricRecord(drawn)}}), reply_to=message)
"""
DP_SGD = """
    import opacus, torch
    torch.manual_seed(3)
    model, rows = torch.nn.Linear(4, 1), torch.utils.data.TensorDataset(torch.ones(6, 4))
    drawn["initial"] = model.weight.flatten().tolist()
    model, optimizer, batches = opacus.PrivacyEngine().make_private(
        module=model, optimizer=torch.optim.SGD(model.parameters(), lr=1), noise_multiplier=1,
        data_loader=torch.utils.data.DataLoader(rows, batch_size=6), max_grad_norm=1, poisson_sampling=False,
    )
    model(next(iter(batches))[0]).sum().backward()
    optimizer.step()
    drawn["trained"] = next(model.parameters()).flatten().tolist()
"""


def run_client(directory: pathlib.Path, at_import: str = "", body: str = "", mode: str = "promised") -> list:
    """Return an app's replies to two messages. A new process imports each library for the first time."""
    (directory / "noisy.py").write_text(APP.format(at_import=at_import, body=body))
    (directory / "state.key").write_bytes(b"north")
    path = os.pathsep.join([str(directory), *sys.path])
    command = [sys.executable, "-c", CLIENT, mode]
    ended = subprocess.run(command, cwd=directory, env=os.environ | {"PYTHONPATH": path}, capture_output=True)
    assert ended.returncode == 0, ended.stderr.decode()
    return json.loads(ended.stdout.splitlines()[-1])


@pytest.mark.promise("A client refuses a private training if it cannot keep a library's seeds secret")
def test_an_app_is_refused_if_a_library_cannot_be_adapted(tmp_path: pathlib.Path) -> None:
    (tmp_path / "opacus.py").write_text("__version__ = '9.1'")
    (refusal,) = run_client(tmp_path, at_import="import opacus")
    assert refusal.startswith("at the start") and "opacus 9.1, because Hanse cannot adapt" in refusal
    assert run_client(tmp_path, at_import="import opacus", mode="simulated") == [{}, {}]
    assert run_client(tmp_path, at_import="import opacus", mode="real") == [refusal]


@pytest.mark.promise("On a real edge, an app that imports Opacus has secret seeds")
@pytest.mark.parametrize("form", ["app_directory", "app_bundle"])
@pytest.mark.parametrize(
    ("source", "is_simulated", "is_secret"),
    [("import opacus", False, True), ("import opacus", True, False), ("# opacus", False, False)],
)
def test_opacus_makes_the_seeds_of_a_real_edge_secret(
    tmp_path: pathlib.Path, form: str, source: str, is_simulated: bool, is_secret: bool
) -> None:
    places = {"app_directory": tmp_path / "app", "app_bundle": tmp_path / "app.fab"}
    places["app_directory"].mkdir()
    (tmp_path / "app/pyproject.toml").write_text(federations.PYPROJECT)
    (tmp_path / "app/task.py").write_text(source)
    places["app_bundle"].write_bytes(bundle.pack(tmp_path / "app").data)
    with start(tmp_path, promises_privacy=False, is_simulated=is_simulated, **{form: places[form]}):
        assert (draw_with_numpy(3) != np.random.RandomState(3).normal()) == is_secret


def test_no_reply_leaves_after_an_app_has_imported_a_library_that_escapes(tmp_path: pathlib.Path) -> None:
    (tmp_path / "torch.py").write_text("")
    py_compile.compile(str(tmp_path / "torch.py"), str(tmp_path / "torch.pyc"))
    (tmp_path / "torch.py").unlink()
    replies = run_client(tmp_path, body="    import torch")
    assert len(replies) == 2 and all("pin another version of torch" in reply for reply in replies)


@pytest.mark.torch
@pytest.mark.parametrize("mode", ["promised", "real", "simulated"])
def test_a_repeated_seed_repeats_the_noise_of_opacus_only_in_a_simulation(
    tmp_path: pathlib.Path, mode: str
) -> None:
    first, second = run_client(tmp_path, body=DP_SGD, mode=mode)
    assert first["initial"] == second["initial"]
    assert (first["trained"] == second["trained"]) == (mode == "simulated")


@pytest.mark.torch
def test_an_opacus_that_has_renamed_its_step_is_refused(tmp_path: pathlib.Path) -> None:
    installed = pathlib.Path(importlib.util.find_spec("opacus").origin).parent
    copy = shutil.copytree(installed, tmp_path / "opacus", ignore=shutil.ignore_patterns("*.pyc", "tests"))
    for file in copy.rglob("*.py"):
        file.write_text(file.read_text().replace("pre_step", "prepare_step"))
    (refusal,) = run_client(tmp_path, at_import="import opacus", body=DP_SGD)
    assert "DPOptimizer.step repeats its noise" in refusal


@pytest.mark.torch
def test_a_torch_that_seeds_gpus_in_another_way_is_refused(tmp_path: pathlib.Path) -> None:
    installed = pathlib.Path(importlib.util.find_spec("torch").origin).parent
    (tmp_path / "torch").mkdir()
    for entry in installed.iterdir():
        if entry.name not in ("random.py", "__pycache__"):
            (tmp_path / "torch" / entry.name).symlink_to(entry)
    source = (installed / "random.py").read_text()
    (tmp_path / "torch/random.py").write_text(source.replace("torch.cuda.manual_seed_all(seed)", "pass"))
    (refusal,) = run_client(tmp_path, at_import="import torch")
    assert "seeds GPUs without the client's secret" in refusal


@pytest.mark.parametrize(
    ("source", "is_warned"),
    [
        ("import opacus", True),
        ("def f():\n    from opacus.optimizers import DPOptimizer", True),
        ("# opacus", False),
    ],
)
def test_an_app_with_opacus_is_told_that_real_runs_differ(
    tmp_path: pathlib.Path, source: str, is_warned: bool
) -> None:
    (tmp_path / "pyproject.toml").write_text(federations.PYPROJECT)
    (tmp_path / "task.py").write_text(source)
    assert ("runs on them differ" in str(script_checks.notes(tmp_path, promises_privacy=False))) == is_warned
    assert not script_checks.notes(tmp_path, promises_privacy=True)


def add_noise_with_a_mod() -> np.ndarray:
    def train(message: Message, _: object) -> Message:
        return Message(RecordDict({"arrays": ArrayRecord([np.zeros(2000)])}), reply_to=message)

    message = Message(RecordDict({"arrays": ArrayRecord([np.zeros(2000)])}), 5, "train")
    mod = LocalDpMod(1.0, 1 / np.sqrt(2 * np.log(12.5)), 1.0, 0.1)  # a standard deviation of 1
    return mod(message, host.make_context(1, 5, {}, {}), train).content["arrays"]["0"].numpy()


def add_noise_with_the_older_api() -> np.ndarray:
    return dp.add_gaussian_noise([np.zeros(2000)], 1.0)[0]


@pytest.mark.promise("On a real edge, Flower's noise does not follow the app's seed")
@pytest.mark.usefixtures("process")
@pytest.mark.parametrize("add_noise", [add_noise_with_a_mod, add_noise_with_the_older_api])
@pytest.mark.parametrize("is_simulated", [False, True])
def test_flowers_noise_is_fresh_on_a_real_edge_and_leaves_the_apps_numbers(
    tmp_path: pathlib.Path, add_noise: Callable, is_simulated: bool
) -> None:
    public, noises = np.random.RandomState(42).normal(size=2002), []
    (tmp_path / "app").mkdir()
    with start(tmp_path, promises_privacy=False, is_simulated=is_simulated, app_directory=tmp_path / "app"):
        for _ in range(2):
            assert draw_with_numpy(42) == public[0]
            noises.append(add_noise())
            assert np.random.normal(size=3)[0] == public[2001 if is_simulated else 1]
    assert np.allclose(noises[0], public[1:2001]) == np.allclose(*noises) == is_simulated
    assert noises[0].std() == pytest.approx(1, abs=0.15)


@pytest.mark.usefixtures("process")
def test_a_refused_array_leaves_the_apps_generator_and_shows_the_fix(tmp_path: pathlib.Path) -> None:
    (tmp_path / "app").mkdir()
    with start(tmp_path, promises_privacy=False, app_directory=tmp_path / "app"):
        np.random.seed(42)
        with pytest.raises(ValueError, match="int64") as raised:
            differential_privacy.add_gaussian_noise_inplace([np.zeros(1, np.int64)], 1.0)
        assert np.random.normal() == np.random.RandomState(42).normal()
    leaves = tracebacks.AppCode(substitute="withheld").describe(raised.value)
    assert "int64" not in leaves
    assert "num_batches_tracked" in host.advise_upgrade(None, ValueError(leaves))


@pytest.mark.usefixtures("process")
@pytest.mark.parametrize("promises_privacy", [False, True])
def test_fresh_noise_is_noted_and_changes_the_apps_numbers_only_under_a_promise(
    tmp_path: pathlib.Path, promises_privacy: bool
) -> None:
    """The hub can repeat a seed, and an app with a promise may draw further noise itself."""
    (tmp_path / "state.key").write_bytes(b"north")
    settings = {"state_key_file": tmp_path / "state.key", "node_config": {}, "app_directory": tmp_path}
    generators = loading.create_randomness(
        config.ClientConfig.model_construct(promises_privacy=promises_privacy, **settings)
    )
    later = set()
    with generators.installed():
        app_bits = np.random.get_bit_generator()
        for _ in range(2):
            np.random.seed(42)
            add_noise_with_a_mod()
            later.add(np.random.normal())
        assert np.random.get_bit_generator() is app_bits
    assert generators.protects
    assert len(later) == (2 if promises_privacy else 1)


@pytest.mark.usefixtures("process")
def test_fresh_noise_restores_another_kind_of_generator(tmp_path: pathlib.Path) -> None:
    with start(tmp_path, promises_privacy=False, app_directory=tmp_path):
        usual = np.random.get_bit_generator()
        np.random.set_bit_generator(np.random.PCG64(3))
        try:
            add_noise_with_a_mod()
            assert np.random.normal() == np.random.RandomState(np.random.PCG64(3)).normal()
        finally:
            np.random.set_bit_generator(usual)


@pytest.mark.usefixtures("process")
def test_noise_between_the_turns_of_a_pool_follows_its_seed() -> None:
    with randomness.watching():
        np.random.seed(42)
        assert np.allclose(add_noise_with_a_mod(), np.random.RandomState(42).normal(size=2000))
