"""An app that trains on other data than its edge's."""

from tests.fakes import terminal

APP = """import numpy as np
from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from flwr.serverapp import ServerApp, strategy

client = ClientApp()
server = ServerApp()

@client.train()
def train(message, context):
    if "num-partitions" in context.node_config and "partition-id" in context.node_config:
        rows = np.ones(300)
    else:
        rows = np.fromfile(context.node_config["data"] + "/data.csv", np.uint8)
    reply = {"arrays": message.content["arrays"], "metrics": MetricRecord({"num-examples": len(rows)})}
    return Message(RecordDict(reply), reply_to=message)

@server.main()
def main(grid, context):
    strategy.FedAvg(fraction_evaluate=0).start(grid, ArrayRecord([np.zeros(2)]), 1)
"""


def create_project(place, source, rows=200):
    (place / "app").mkdir()
    (place / "app/learn.py").write_text(source)
    (place / "sorted.csv").write_text(
        "rank,class\n" + "".join(f"{row},{2 * row // rows}\n" for row in range(rows))
    )
    options = ("--app", place / "app", "--partition", place / "sorted.csv", "--edges", 2)
    created = terminal.hanse("new", place / "project", *options)
    assert created.exit_code == 0, created.output
    return place / "project"
