"""Which random numbers depend on a training's secret, and which stay repeatable."""

from __future__ import annotations

import random
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import structlog
from flwr.app import ArrayRecord, Message, RecordDict
from flwr.clientapp.mod import LocalDpMod
from flwr.server import strategy as older_strategies
from flwr.server.workflow import SecAggWorkflow
from flwr.serverapp import strategy as strategies

from federation.flower import host, noise_sources, randomness
from tests.fakes import exchange as fakes

process = fakes.process

SECRETS = (b"first", b"second")
LATER = {"later numpy", "later python"}
ALL = {"first numpy", "first python"} | LATER


def secret_draws(
    main: Callable[[], object] = lambda: None,
    *,
    load: Callable[[], object] = lambda: None,
    own_noise: noise_sources.OwnNoise | None = None,
    is_promised: bool = False,
) -> set[str]:
    """Return the draws that differ between two trainings of one name, before and after their replies."""

    def draws(secret: bytes, replies: list[bytes]) -> dict[str, object]:
        generators = randomness.Randomness(secret, is_promised=is_promised, seed_secret=None)
        with generators.installed():
            load()
            generators.seed(11, own_noise)
            main()
            numbers = {"first numpy": np.random.normal(), "first python": random.gauss()}
            for reply in replies:
                generators.replied([reply])
            return {**numbers, "later numpy": np.random.normal(), "later python": random.gauss()}

    first, second = (draws(secret, [b"a", b"b"]) for secret in SECRETS)
    assert draws(SECRETS[0], [b"b", b"a"]) == first, "a resume draws the same, in any order of threads"
    return {name for name in first if first[name] != second[name]}


@pytest.mark.parametrize(
    ("own_noise", "is_promised", "is_secret"),
    [(None, False, False), (None, True, True), (noise_sources.OwnNoise("a.py:1", False), False, True)],
)
def test_an_import_draws_the_same_after_a_restart(
    own_noise: noise_sources.OwnNoise | None, is_promised: bool, is_secret: bool
) -> None:
    """It may draw the seed of the app's noise, which nobody else may know."""

    def draws(secret: bytes) -> tuple[float, float]:
        generators = randomness.Randomness(secret, is_promised=is_promised, seed_secret=None)
        with generators.installed():
            generators.seed_import(11, own_noise)
            at_import = np.random.normal(), random.gauss()
            generators.seed(11, own_noise)
            assert np.random.normal() != at_import[0]
        return at_import

    first, second = map(draws, SECRETS)
    assert draws(SECRETS[0]) == first
    assert [mine != other for mine, other in zip(first, second, strict=True)] == [is_secret] * 2


def test_an_app_without_protection_is_repeatable() -> None:
    assert secret_draws(strategies.FedAvg) == set()


@pytest.mark.parametrize(
    ("api", "name"),
    [
        (api, name)
        for api in (strategies, older_strategies)
        for name in api.__all__
        if name.startswith(("DifferentialPrivacy", "DP"))
    ],
)
def test_every_private_strategy_of_flower_gets_secret_noise_and_sampling(api: Any, name: str) -> None:
    clipping = {"clip_norm" if name.startswith("DP") else "clipping_norm": 1.0} if "Fixed" in name else {}

    def create() -> None:
        getattr(api, name)(api.FedAvg(), noise_multiplier=0.5, num_sampled_clients=40, **clipping)

    assert secret_draws(create) == secret_draws(load=create) == ALL


def test_secure_aggregation_gets_secret_neighbours() -> None:
    assert secret_draws(lambda: SecAggWorkflow(2)) == ALL


def test_a_promise_covers_noise_that_is_not_recognised() -> None:
    assert secret_draws(is_promised=True) == ALL
    assert secret_draws(lambda: np.random.seed(42), is_promised=True) >= LATER


@pytest.mark.parametrize(
    ("source", "draws"),
    [
        ("total += np.random.normal(0, sigma)", {"later numpy"}),
        ("from scipy.stats import laplace", {"later numpy"}),
        ("import random\nweights = torch.randn_like(weights)", {"later numpy"}),
        ("from random import uniform\ndef add_noise(): ...", LATER),
        ("np.random.choice(normalize(sites))  # no noise", set()),
        ("if False: DifferentialPrivacyServerSideFixedClipping(noise_multiplier=1)", set()),
        ("def (", set()),
        ("def (noise", set()),
        ("total += np.random.\uff4eormal(0, sigma)", {"later numpy"}),  # Python reads it as an ordinary n
    ],
)
def test_own_noise_is_secret_and_the_first_model_repeatable(
    source: str, draws: set[str], tmp_path: Path
) -> None:
    (tmp_path / "server.py").write_text(source)
    assert secret_draws(own_noise=noise_sources.find(tmp_path.iterdir())) == draws


def test_an_installed_app_is_searched_as_a_package_or_a_module() -> None:
    assert Path(host.__file__) in noise_sources.installed_files("federation.strategies:app")
    assert noise_sources.installed_files("random:app") == [Path(random.__file__)]


@pytest.mark.parametrize("is_promised", [False, True])
def test_local_noise_follows_the_apps_seed_only_without_a_promise(is_promised: bool) -> None:
    def train(message: Message, _: object) -> Message:
        np.random.seed(42)
        return Message(RecordDict({"arrays": ArrayRecord([np.ones(3)])}), reply_to=message)

    def update(secret: bytes) -> bytes:
        generators = randomness.Randomness(secret, is_promised=is_promised, seed_secret=None)
        message = Message(RecordDict({"arrays": ArrayRecord([np.zeros(3)])}), 5, "train")
        with generators.installed():
            reply = LocalDpMod(1.0, 1.0, 1.0, 0.1)(message, host.make_context(1, 5, {}, {}), train)
        assert generators.protects
        return reply.content.array_records["arrays"]["0"].data

    with structlog.testing.capture_logs() as lines:
        assert (update(SECRETS[0]) != update(SECRETS[1])) is is_promised
    assert ("remove numpy.random.seed" in str(lines)) is not is_promised


def test_a_snapshot_remembers_protection_that_began_in_its_rounds() -> None:
    draws, snapshot = [], None
    for _ in range(2):
        generators = randomness.Randomness(SECRETS[0], is_promised=False, seed_secret=None)
        with generators.installed():
            generators.seed(11, None)
            if snapshot is None:
                SecAggWorkflow(2)
                np.random.seed(42)
                snapshot = randomness.generators()
            else:
                randomness.restore_generators(snapshot)
            generators.replied([b"a"])
            draws.append((np.random.normal(), random.gauss()))
    assert draws[0] == draws[1]


@pytest.mark.torch
def test_noise_of_pytorch_depends_on_the_secret() -> None:
    torch = pytest.importorskip("torch")

    def noise(secret: bytes) -> Any:
        generators = randomness.Randomness(secret, is_promised=False, seed_secret=None)
        generators.seed(11, noise_sources.OwnNoise("server.py:1", uses_python=False))
        generators.replied([b"a"])
        return torch.randn(4).tolist()

    assert noise(SECRETS[0]) == noise(SECRETS[0]) != noise(SECRETS[1])


IMPORTS_TORCH = """
import sys
from federation.flower import randomness

secret, mode = sys.argv[1:3]
generators = randomness.Randomness(secret.encode(), is_promised=mode == "promised", seed_secret=None)
with generators.installed():
    generators.seed_import(11, None)
    assert "torch" not in sys.modules
    import torch
    print(torch.nn.Linear(2, 1).weight.tolist())
"""


@pytest.mark.torch
def test_a_network_that_an_import_creates_is_the_same_after_a_restart() -> None:
    def weights(*arguments: str) -> bytes:
        return subprocess.check_output([sys.executable, "-c", IMPORTS_TORCH, *arguments])

    public = weights("first", "plain")
    assert public == weights("second", "plain")
    assert weights("first", "promised") == weights("first", "promised") != public
