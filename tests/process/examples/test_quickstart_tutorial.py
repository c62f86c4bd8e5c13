"""Takes the steps from a Flower quickstart to an edge's own data, as the manual and `hanse new` give them.

HANSE_TEST_FLOWER names a clone of Flower. Without it, a short app with the quickstart's names stands in.
"""

import json
import os
import re
import shlex
import shutil
from pathlib import Path

import pytest

from hanse.apps.checks import public_data
from tests.fakes import handouts, terminal, tutorials
from tests.process.apps import own_data_app

pytestmark = [pytest.mark.process, pytest.mark.slow]

PAGE = "guide/quickstart-to-edges.md"
STAND_IN = {
    "__init__.py": "",
    "task.py": """import torch
from flwr_datasets import FederatedDataset

def Net():
    return torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(3 * 32 * 32, 10))

def load_data(number, count, size):
    return FederatedDataset(dataset="some/images").load_partition(number)

def train(network, batches):
    for batch in batches:
        torch.nn.functional.cross_entropy(network(batch["img"]), batch["label"]).backward()
    torch.optim.SGD(network.parameters(), lr=0.01).step()
""",
    "client_app.py": """from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from pytorchexample.task import Net, load_data
from pytorchexample.task import train
app = ClientApp()

@app.train()
def answer(message, context):
    partition_id, num_partitions = map(context.node_config.get, ("partition-id", "num-partitions"))
    batches = load_data(partition_id, num_partitions, 64)[0]
    network = Net()
    network.load_state_dict(message.content["arrays"].to_torch_state_dict())
    train(network, batches)
    count = MetricRecord({"num-examples": len(batches.dataset)})
    trained = ArrayRecord(network.state_dict())
    return Message(RecordDict({"arrays": trained, "metrics": count}), reply_to=message)
""",
    "server_app.py": """from flwr.app import ArrayRecord
from flwr.serverapp import ServerApp, strategy
from pytorchexample.task import load_centralized_dataset, Net
app = ServerApp()

@app.main()
def main(grid, context):
    first = ArrayRecord(Net().state_dict())
    strategy.FedAvg(fraction_evaluate=0).start(grid, first, evaluate_fn=global_evaluate, num_rounds=3)
""",
}


@pytest.mark.torch
@pytest.mark.promise("The tutorial from a Flower quickstart works as written")
def test_the_quickstart_trains_on_the_edges_images_under_the_owners_rules(tmp_path, start) -> None:
    app = tmp_path / "quickstart-pytorch"
    if clone := os.environ.get("HANSE_TEST_FLOWER"):
        shutil.copytree(Path(clone, "examples", app.name), app)
    else:
        (app / "pytorchexample").mkdir(parents=True)
        for name, source in STAND_IN.items():
            (app / "pytorchexample" / name).write_text(source)

    shown, printed = tutorials.follow(PAGE, tmp_path, prelude="flwr() { :; }")

    assert set(shown) <= set(printed)
    assert not re.search(
        "its edge's dataset|unsatisfiable|partitioner|Hugging Face|do not send",
        "\n".join(printed[printed.index(shown[0]) :]),
    )
    # Each edge trains on four fifths of its half of the 1,797 digits. Later the gates hide that.
    report = json.loads(next(tmp_path.glob("hanse-runs/*/report.json")).read_text())
    assert [cluster["examples"] for cluster in report["clusters"]] == [pytest.approx(719, abs=4)] * 2
    for edge, owner in (("edge-1", "bern"), ("edge-2", "basel")):
        assert "partition" not in (tmp_path / f"digits/handout/owners/{owner}.yaml").read_text()
        (tmp_path / "digits/edges" / edge).rename(tmp_path / "digits/edges" / owner)
    run = start("simulate", handouts.accept(tmp_path / "digits"), "--pool", "-o", "json")
    assert run.wait() == 0, run.diagnostics()
    assert run.report["dataUse"]["warning"] == ""
    for command in re.findall(r"```sh\nhanse (.*)", (tutorials.ROOT / "docs" / PAGE).read_text()):
        assert terminal.hanse(*shlex.split(command), "--help").exit_code == 0


@pytest.mark.full
def test_the_advised_call_reads_the_parts_that_hanse_new_has_written(tmp_path, start) -> None:
    """It takes the package `datasets` from this machine's index."""
    public = 'datasets.load_dataset("scikit-learn/iris")'
    source = re.sub(r"(?s)if .*np.uint8\)", f"import datasets\n    rows = {public}", own_data_app.APP)
    project = own_data_app.create_project(tmp_path, source, rows=201)
    (note,) = public_data.notes(project / "app")
    (project / "app/learn.py").write_text(source.replace(public, note.splitlines()[-1].strip()))
    environment = {"HANSE_AUTO_LOCK": "1", "HF_HOME": str(tmp_path / "cache")}
    run = start("simulate", project, "--offline", "-o", "json", environment=environment)
    assert run.wait() == 0, run.diagnostics()
    assert [cluster["examples"] for cluster in run.report["clusters"]] == [101, 100]
