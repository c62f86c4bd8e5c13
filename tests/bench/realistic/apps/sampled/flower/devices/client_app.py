"""Trains for one epoch."""

from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from devices import task

app = ClientApp()


@app.train()
def train(message, context):
    weights = message.content["arrays"].to_torch_state_dict()
    site = context.node_id % context.run_config["sites"]
    arrays = ArrayRecord(task.train(context.run_config["network"], weights, site))
    metrics = MetricRecord({"num-examples": task.EXAMPLES})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
