"""A ClientApp runs on several ranks, with gloo on CPUs."""

from __future__ import annotations

import importlib.util
import subprocess
import sys
from pathlib import Path

import pytest

from federation.models import round_history
from tests.process.clients.ranked_app import EVALUATION, EXAMPLE, ROWS, SERVER_APP, read_model, simulate

pytestmark = [pytest.mark.process, pytest.mark.torch, pytest.mark.full]

TORCHRUN_LOOP = """
import types, safetensors.torch
context = types.SimpleNamespace(state={}, run_config={"signals": "none"})
weights = {"weight": torch.zeros(1, 4), "bias": torch.zeros(1)}
for _ in range(4):
    weights, _ = fit(weights, load_rows(context))
if RANK == 0:
    safetensors.torch.save_file(weights, "torchrun.safetensors")
dist.destroy_process_group()
"""


def test_the_model_is_that_of_torchrun_although_ranks_fail(tmp_path: Path) -> None:
    (tmp_path / "fault-1-4").write_text("os.kill(os.getpid(), 9)")
    (tmp_path / "fault-1-6").write_text("raise OSError('the share is away')")
    run = simulate(tmp_path, EXAMPLE + ROWS)
    assert run.process.returncode == 0, run.diagnostics()
    assert not list(tmp_path.glob("fault-*"))
    assert run.cluster("edge-1")["examples"] == 9
    log = (tmp_path / "kept/logs/edge-1.client.log").read_text()
    assert "its rank 1 has ended" in log
    assert log.count("ranks started") == 3
    assert "rank 1 has failed first" in run.stderr and "ranks return different" not in run.stderr

    (tmp_path / "loop.py").write_text(EXAMPLE + ROWS + TORCHRUN_LOOP)
    torchrun = [sys.executable, "-m", "torch.distributed.run", "--standalone", "--local-addr=127.0.0.1"]
    subprocess.run([*torchrun, "--nproc-per-node=2", "loop.py"], cwd=tmp_path, check=True)
    assert read_model(tmp_path / "kept/model.safetensors") == read_model(tmp_path / "torchrun.safetensors")


def test_secure_aggregation_with_a_new_group_on_a_fixed_port_in_each_round(tmp_path: Path) -> None:
    app = EXAMPLE.replace("def join_group():", 'def join_group():\n    os.environ["MASTER_PORT"] = "12355"')
    app = app.replace("    return model.", "    dist.destroy_process_group()\n    return model.")
    run = simulate(tmp_path, app + ROWS, edges=3, privacy={"secureAggregation": "Required"})
    assert run.process.returncode == 0, run.diagnostics()


def test_an_app_may_join_its_group_at_its_import(tmp_path: Path) -> None:
    run = simulate(tmp_path, EXAMPLE + ROWS + "dist.init_process_group('gloo')")
    assert run.process.returncode == 0, run.diagnostics()


def test_an_app_without_a_process_group_is_refused(tmp_path: Path) -> None:
    run = simulate(tmp_path, EXAMPLE + ROWS + "def fit(weights, rows): return weights, 1")
    assert run.report["reason"] == "ClientAppFailed"
    assert "has joined no process group" in run.cluster("edge-1")["message"]


EVALUATING_APP = SERVER_APP.replace("fraction_evaluate=0", "min_evaluate_nodes=1")
CONSTANT_MODEL = """
def fit(weights, rows):
    join_group()
    return weights, 1

def load_rows(context):
    return torch.tensor([[0.0, 0, 0, 0, target] for target in (1, 5, 2)])
"""


def test_the_evaluation_of_the_guide_counts_each_row_once_on_any_number_of_ranks(tmp_path: Path) -> None:
    override = {"selector": {"matchLabels": {"hanse.dev/cluster": "edge-1"}}, "processes": 2}
    run = simulate(
        tmp_path, EXAMPLE + EVALUATION + CONSTANT_MODEL, 2, EVALUATING_APP, client={"overrides": [override]}
    )
    assert run.process.returncode == 0, run.diagnostics()
    *_, last = round_history.read((tmp_path / "kept/rounds.jsonl").read_text().splitlines())
    assert [reply.metrics["mse"] for reply in last.phases["Evaluate"].clusters.values()] == [10, 10]
    assert "ranks return different" not in run.stderr
    logs = sorted((tmp_path / "kept/logs").glob("*.client.log"))
    assert ["ranks started" in log.read_text() for log in logs] == [True, False]


def test_the_metric_of_a_shard_gets_one_warning(tmp_path: Path) -> None:
    app = EXAMPLE + EVALUATION.replace("dist.all_reduce(sums)", "pass") + CONSTANT_MODEL
    run = simulate(tmp_path, app, 1, EVALUATING_APP)
    assert "edge-1: the ranks return different values of mse" in run.stderr, run.diagnostics()
    assert (tmp_path / "kept/logs/edge-1.client.log").read_text().count("ranks return different") == 1
    assert "ranks return" not in (tmp_path / "kept/logs/aggregator.log").read_text()


ACCELERATE = """
import accelerate

def fit(weights, rows):
    accelerator, model = accelerate.Accelerator(cpu=True), torch.nn.Linear(4, 1)
    model.load_state_dict(weights)
    parallel, optimizer = accelerator.prepare(model, torch.optim.SGD(model.parameters(), lr=0.1))
    accelerator.backward(parallel(rows[:, :4]).sum())
    optimizer.step()
    first, second = accelerator.gather(model.weight.detach())
    assert first.equal(second)
    return model.state_dict(), accelerator.num_processes
"""

LIGHTNING = """
import lightning

class Model(torch.nn.Linear, lightning.LightningModule):
    def training_step(self, batch):
        return self(batch[:, :4]).sum()

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.1)

def fit(weights, rows):
    model = Model(4, 1)
    model.load_state_dict(weights)
    trainer = lightning.Trainer(accelerator="cpu", devices=2, strategy="ddp", max_epochs=1, barebones=True)
    trainer.fit(model, torch.utils.data.DataLoader(rows))
    return model.state_dict(), trainer.world_size
"""


@pytest.mark.parametrize("library", ["accelerate", "lightning"])
def test_a_library_finds_its_ranks(library: str, tmp_path: Path) -> None:
    require(library)
    run = simulate(tmp_path, EXAMPLE + ROWS + {"accelerate": ACCELERATE, "lightning": LIGHTNING}[library])
    assert run.process.returncode == 0, run.diagnostics()
    assert run.cluster("edge-1")["examples"] == 2


def test_lightning_without_the_field_is_pointed_to_it(tmp_path: Path) -> None:
    require("lightning")
    run = simulate(tmp_path, EXAMPLE + LIGHTNING + "def load_rows(_): return torch.ones(4, 5)", client={})
    assert "set spec.client.processes" in run.cluster("edge-1")["message"]


def require(library: str) -> None:
    if importlib.util.find_spec(library) is None:
        pytest.skip(f"{library} is not installed")
