"""A script with a large variable may stop only if a second start gives that variable the same value."""

import pathlib
import pickle
import random
import types

import numpy as np
import pytest

from edge_agent.client import script_state, unseeded_draws
from federation.flower import outside_state, script_seeds

STARTS = [
    "pass",
    "np.random.shuffle(order)",
    "np.random.seed(1); np.random.shuffle(order)",
    "np.random.seed(seed=0); np.random.shuffle(order)",
    "np.random.seed(None); np.random.shuffle(order)",
    "np.random.seed(1); np.random.seed(); np.random.shuffle(order)",
    "np.random.shuffle(order); np.random.seed(1)",
    "np.random.seed()",
    "random.shuffle(order)",
    "random.seed(0); random.shuffle(order)",
    "np.random.seed(0); random.shuffle(order)",
    "np.random.default_rng().shuffle(order)",
    "np.random.default_rng(0).shuffle(order)",
    "np.random.RandomState(0).shuffle(order)",
    "np.random.RandomState().shuffle(order)",
    "np.random.RandomState(seed=None).shuffle(order)",
    "np.random.RandomState(\n).shuffle(order)",
    "np.random.RandomState(  # für alle\n    seed = None,\n).shuffle(order)",
    "größe = 1; np.random.RandomState(\n    größe\n).shuffle(order)",
    "(np.random\n    .RandomState(seed=0)\n    .shuffle(order))",
    "np.random.RandomState(np.random.PCG64()).shuffle(order)",
    "np.random.RandomState(0); random.Random().shuffle(order)",
    "for seed in range(100): np.random.RandomState(seed).shuffle(order)",
    "np.random.Generator(np.random.PCG64()).shuffle(order)",
    "seed = None; np.random.Generator(np.random.PCG64(seed)).shuffle(order)",
    "np.random.Generator(np.random.PCG64(3)).shuffle(order)",
    "random.Random().shuffle(order)",
    "random.Random(0).shuffle(order)",
    "shuffler = random.Random(0); shuffler.seed(); shuffler.shuffle(order)",
    "import tempfile; tempfile._RandomNameSequence().rng.random()",
    "for_batches = np.random.default_rng()",
    "from numpy.random import default_rng; default_rng(None).shuffle(order)",
    "with share_seed(7): np.random.shuffle(order); random.shuffle(order)",
]
TORCH_STARTS = [
    "import torch; torch.nn.Linear(2, 2)",
    "import torch; order = torch.tensor(order)",
    "import torch; order = torch.randperm(100)",
    "import torch; torch.manual_seed(0); order = torch.randperm(100)",
]


@pytest.fixture(autouse=True)
def keep_generators():
    states = random.getstate(), np.random.get_state()
    yield
    random.setstate(states[0])
    np.random.set_state(states[1])


def is_of_app(module: str, file: str) -> bool:
    return module == "script" and file.endswith("script.py")


def start(script: pathlib.Path) -> tuple[list[int], list[str]]:
    """Return the order of the rows, and the variables that prevent a stop."""
    code = script.read_text("utf-8")
    random.seed()
    np.random.seed()
    if "torch" in code:
        __import__("torch").seed()
    draws = unseeded_draws.UnseededDraws()
    names = {"np": np, "random": random, "share_seed": script_seeds.share_seed, "order": np.arange(100)}
    names["__name__"] = "script"
    with draws.observing(is_of_app):
        exec(compile(code, str(script), "exec"), names)
    client = types.SimpleNamespace(rows=[names["order"], np.zeros(400_000)])
    return names["order"].tolist(), script_state.ScriptState(client, lambda _: False, draws=draws).lost()


@pytest.mark.parametrize(
    "code", [*STARTS, *(pytest.param(code, marks=pytest.mark.torch) for code in TORCH_STARTS)]
)
def test_a_large_variable_prevents_a_stop_if_the_next_start_changes_it(monkeypatch, tmp_path, code) -> None:
    monkeypatch.setattr(outside_state, "MAXIMUM_BYTES", 2_000_000)
    (script := tmp_path / "script.py").write_text(code, "utf-8")
    (first_order, lost), (second_order, _) = start(script), start(script)
    assert lost == ([] if first_order == second_order else ["self.rows"])


@pytest.mark.parametrize("source", ["", "def edited(:"])
def test_a_random_state_counts_as_unseeded_if_its_call_cannot_be_read(tmp_path, source) -> None:
    (script := tmp_path / "script.py").write_text(source)
    draws = unseeded_draws.UnseededDraws()
    code = compile(f"np.random.RandomState(); case = {source!r}", str(script), "exec")
    with draws.observing(is_of_app):
        exec(code, {"np": np, "__name__": "script"})
    assert draws.affects_arrays


def test_the_observation_ends_with_the_load() -> None:
    draws, originals = unseeded_draws.UnseededDraws(), (random.seed, np.random.seed, np.random.default_rng)
    with draws.observing(is_of_app):
        imported_by_name = np.random.seed
    np.random.random()
    imported_by_name(1)
    assert np.random.random() == np.random.RandomState(1).random()
    assert not draws.affects_arrays
    assert (random.seed, np.random.seed, np.random.default_rng) == originals


def test_a_function_that_the_script_has_kept_behaves_like_the_original() -> None:
    with unseeded_draws.UnseededDraws().observing(is_of_app):
        default_rng = np.random.default_rng

        class Sampler:
            reseed = random.seed

    assert pickle.loads(pickle.dumps(default_rng)) is np.random.default_rng
    Sampler().reseed(7)
    assert random.random() == random.Random(7).random()
