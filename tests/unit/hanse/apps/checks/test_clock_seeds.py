"""A seed from the clock that a restart cannot repeat is reported before the first round."""

import pytest

from hanse.apps.checks import script_checks
from tests.process import federations

IMPORTS = "import random, time, torch\nimport numpy as np\nfrom datetime import datetime\n"


def list_notes(place, server: str, client: str = "") -> list[str]:
    files = federations.SimulationFiles({}, server_app=IMPORTS + server, client_app=IMPORTS + client)
    return script_checks.notes(files.write(place) / "app", promises_privacy=False)


@pytest.mark.parametrize(
    "source",
    [
        "rng = np.random.default_rng(int(time.time()))",
        "now = datetime.now(); seed = now.microsecond; random.Random(seed)",
        "torch.Generator().manual_seed(time.time_ns())",
    ],
)
def test_the_servers_own_generator_is_reported_with_its_line(tmp_path, source: str) -> None:
    (note,) = list_notes(tmp_path, source)
    assert note.startswith("tiny/server_app.py:4 seeds a generator from the clock")


def test_global_generators_fixed_seeds_and_clients_are_not_reported(tmp_path) -> None:
    server = "seed = int(time.time()); np.random.seed(seed); torch.manual_seed(seed); random.Random(7)"
    assert list_notes(tmp_path, server, "np.random.default_rng(int(time.time()))") == []


@pytest.mark.parametrize(
    ("source", "use"),
    [
        ("seed = int(time.time()); np.random.seed(seed)\nconfig = {'seed': seed}", "seed"),
        ("now = time.time(); seed = int(now); random.seed(seed)\nname = f'run-{now}'", "now"),
        ("args.seed = time.time_ns(); torch.manual_seed(args.seed)\nprint(args.seed)", "args.seed"),
        ("config = {}\nconfig['seed'] = seed = int(time.time()); random.seed(seed)", "config['seed']"),
    ],
)
def test_a_recorded_seed_with_a_second_use_is_reported_there(tmp_path, source: str, use: str) -> None:
    (note,) = list_notes(tmp_path, source)
    assert note.startswith(f"tiny/server_app.py:5 uses the seed `{use}`, which comes from the clock")


def test_the_advised_seed_from_the_run_config_may_have_any_use(tmp_path) -> None:
    server = "began = time.time(); seed = run_config['seed']; np.random.seed(seed); print(seed, began)"
    assert list_notes(tmp_path, server) == []


def test_seeding_every_device_is_no_second_use(tmp_path) -> None:
    server = "now = time.time(); seed = int(now); torch.manual_seed(seed); torch.cuda.manual_seed_all(seed)"
    assert list_notes(tmp_path, server) == []
