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

for state in map(pathlib.Path, sys.argv[1:]):
    settings = config.ClientConfig.model_construct(
        cluster="kiel", training_namespace="lab", training_name="job", state_directory=state,
        app_directory=state / "app", promises_privacy=state.name == "private",
    )
    for _ in range(2):
        loading.import_app(settings, scripts.CLIENT_APP, {})
"""


def test_only_a_script_without_privacy_draws_public_numbers(tmp_path):
    scripts = {"private": SCRIPT, "with-noise": f"{SCRIPT}noise = 1", "public": SCRIPT}
    for name, script in scripts.items():
        (app := tmp_path / name / "app").mkdir(parents=True)
        (app / "pyproject.toml").write_text(PROJECT)
        (app / "main.py").write_text(script)
    command = [sys.executable, "-c", LOAD_TWICE, *(tmp_path / name for name in scripts)]
    *secret, public, public_again = subprocess.check_output(command).split()
    assert public == public_again
    assert len(secret) == len(set(secret) - {public}) == 4
