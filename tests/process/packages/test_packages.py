"""An app with a package and a file that this machine lacks, in each kind of process that runs an app."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import tomli_w

import hanse
from federation.apps import environment
from hanse.apps.packages import environments, locking
from hanse.common.session.session import Session
from tests.fakes import linear_model, package_index
from tests.process import conftest, federations, running

pytestmark = pytest.mark.process

ONE_ROUND = ("--set", "spec.app.runConfig.num-server-rounds=1")
USES_BOTH = """
import pathlib, survival, tomli_w
assert tomli_w.IS_LOCKED
assert (pathlib.Path(__file__).parent / "table.bin").read_bytes() == bytes(2_000_000)
"""


@pytest.fixture
def variables(tmp_path: Path) -> Iterator[dict[str, str]]:
    """Make the project `study`. It also replaces tomli-w, which Hanse's processes have imported before."""
    rows = "".join(f"{row % 7},{row},{'yes' if row % 7 > 3 else 'no'}\n" for row in range(120))
    (tmp_path / "rows.csv").write_text(f"dose,age,ill\n{rows}")
    app = hanse.new(tmp_path / "study", partition=tmp_path / "rows.csv", edges=2) / "app"
    linear_model.put_into(app)
    with (app / "tabular/model.py").open("a") as model:
        model.write(USES_BOTH)
    (app / "tabular/table.bin").write_bytes(bytes(2_000_000))
    project = (app / "pyproject.toml").read_text()
    project = re.sub(r"(?m)^dependencies = .*", 'dependencies = ["flwr", "survival", "tomli-w"]', project)
    (app / "pyproject.toml").write_text(project.replace("[tool.hanse]", '[tool.hanse]\nfiles = ["**/*.bin"]'))
    modules = {
        f"tomli_w/{path.name}": path.read_text() for path in Path(tomli_w.__file__).parent.glob("*.py")
    }
    modules["tomli_w/__init__.py"] += "IS_LOCKED = True\n"
    with package_index.running() as index:
        index.add("survival")
        index.add("tomli-w", "1.99", modules)
        yield index.variables(tmp_path / "cache")


@pytest.mark.promise("An app's dependencies and declared files need no installation to simulate and serve it")
@pytest.mark.slow
def test_simulate_locks_by_itself_and_serve_needs_no_index(
    tmp_path: Path, variables: dict[str, str], start: conftest.Starter
) -> None:
    run = running.simulate(tmp_path, "study", "--keep", "run", *ONE_ROUND, environment=variables)

    assert run.process.returncode == 0, run.diagnostics()
    assert "so Hanse writes" in run.stderr
    assert json.loads((tmp_path / "run/card.json").read_text())["packages"] == {
        "survival": "1.0",
        "tomli-w": "1.99",
    }

    server = start("serve", tmp_path / "run", "--port", 0, environment={**variables, "UV_OFFLINE": "1"})
    server.until(lambda: "for a form" in server.stdout, "it prints the command")
    command = re.findall(r"(?m)^query it +(curl .*)$", server.stdout)[0]
    assert json.loads(subprocess.check_output(["bash", "-c", command]))["outputs"]


@pytest.mark.full
@pytest.mark.parametrize(
    "arguments",
    [
        ("simulate", "study", "--pool", *ONE_ROUND),
        ("simulate", "study", "--private", *ONE_ROUND),
        ("simulate", "study", "--sweep", "local-steps=1,2", *ONE_ROUND),
    ],
    ids=["pool", "private", "sweep"],
)
def test_other_ways_to_simulate(
    tmp_path: Path, variables: dict[str, str], arguments: tuple[str, ...]
) -> None:
    run = running.complete(tmp_path, *arguments, environment=variables)

    assert run.process.returncode == 0, run.diagnostics()
    assert "not compared" not in run.stderr


@pytest.mark.full
def test_a_resumed_run_has_its_packages_also_after_the_cache_was_deleted(
    tmp_path: Path, variables: dict[str, str], start: conftest.Starter
) -> None:
    hold, held = tmp_path / "hold", tmp_path / "held"
    hold.touch()
    waits = f"    while number == 2 and os.path.exists({str(hold)!r}):\n"
    waits += f"        pathlib.Path({str(held)!r}).touch()\n        time.sleep(0.1)\n"
    scenario = federations.SimulationFiles(
        federations.honest(1),
        {"clusters": {"minimum": 1}},
        server_app=f"import survival\n{federations.SERVER_APP}",
        client_app="import survival\n"
        + federations.CLIENT_APP.replace("    examples = 10\n", f"{waits}    examples = 10\n"),
        pyproject=federations.PYPROJECT.replace('"flwr>=1.22", "numpy>=1.26"', '"survival"'),
    ).write(tmp_path / "scenario")
    user = {**variables, "XDG_STATE_HOME": str(tmp_path / "user-state")}
    first = start("simulate", scenario, "--keep", tmp_path / "run", environment=user)
    first.until(lambda: held.exists() and "round 1" in first.stdout, "the second round")
    first.signal(signal.SIGINT)
    assert first.wait() == 130, first.diagnostics()
    hold.unlink()
    shutil.rmtree(tmp_path / "cache" / "hanse" / "apps")

    second = start("simulate", tmp_path / "run", "--resume", environment=user)

    assert second.wait() == 0, second.diagnostics()
    card = json.loads((tmp_path / "run/card.json").read_text())
    assert (card["round"], card["packages"]) == (2, {"survival": "1.0"})


@pytest.mark.full
def test_training_alone_uses_the_stored_lock(tmp_path: Path, variables: dict[str, str]) -> None:
    running.simulate(tmp_path, "study", "--keep", "run", *ONE_ROUND, environment=variables)
    (tmp_path / "study/app/tabular/table.bin").unlink()

    report = running.complete(tmp_path, "report", "run", environment=variables)

    assert report.process.returncode == 0, report.diagnostics()
    assert len(json.loads((tmp_path / "run/alone.json").read_text())["own"]) == 2


@pytest.mark.full
def test_a_pretrained_model_is_found_without_a_network(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    (tmp_path / "app").mkdir()
    (tmp_path / "app/pyproject.toml").write_text(
        '[project]\nname = "study"\nversion = "1"\ndependencies = ["huggingface-hub"]\n'
        '[tool.flwr.app.components]\nclientapp = "study:app"\n'
        '[tool.hanse]\nmodels = ["timm/resnet18.a1_in1k"]\n'
    )
    (model,) = locking.write(Session(), tmp_path / "app").models
    program = (
        "from federation.apps import environment; environment.activate(); import huggingface_hub as hub; "
        "from huggingface_hub import constants; assert constants.HF_HUB_OFFLINE; "
        "print(hub.hf_hub_download('timm/resnet18.a1_in1k', 'model.safetensors'))"
    )

    with environments.of_app(Session(), tmp_path / "app") as directory:
        variables = {**os.environ, environment.VARIABLE: str(directory)}
        weights = subprocess.check_output([sys.executable, "-c", program], env=variables, text=True).strip()

    assert Path(weights).is_relative_to(str(directory))
    assert weights.endswith(f"{model.commit}/model.safetensors")
