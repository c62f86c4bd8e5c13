"""A simulation's script gets the hub's public seed only if no privacy noise can follow from it."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.process

PROJECT = """
[project]
name = "job"
version = "1.0.0"
[tool.hanse.scripts]
server = "main.py"
client = "main.py"
"""
SCRIPT = "import flwr, random\nprint(random.random())\nflwr.simulation.start_simulation(client_fn=print)\n"
LOAD_TWICE = """
import pathlib, sys
from edge_agent.client import config, loading
from federation.apps import scripts

state = pathlib.Path(sys.argv[1])
settings = config.ClientConfig.model_construct(
    cluster="kiel", training_namespace="lab", training_name="job", state_directory=state,
    app_directory=state / "app", promises_privacy=sys.argv[2] == "True",
)
for _ in range(2):
    loading.import_app(settings, scripts.CLIENT_APP, {})
"""


@pytest.mark.parametrize(
    ("code", "is_private", "distinct_draws"), [("", False, 1), ("", True, 2), ("noise = 1", False, 2)]
)
def test_only_a_script_without_privacy_draws_public_numbers(tmp_path, code, is_private, distinct_draws):
    (tmp_path / "app").mkdir()
    (tmp_path / "app/pyproject.toml").write_text(PROJECT)
    (tmp_path / "app/main.py").write_text(SCRIPT + code)
    draws = subprocess.check_output([sys.executable, "-c", LOAD_TWICE, tmp_path, str(is_private)]).split()
    assert (len(draws), len(set(draws))) == (2, distinct_draws)
