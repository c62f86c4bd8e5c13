"""Runs at each site, next to its readings."""

from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from forecast import data, model

app = ClientApp()


def load(message, context):
    """Return the model in a message, this site's training windows, and its held-out windows."""
    config = context.run_config
    forecaster = model.Forecaster(config["window"], config["horizon"])
    forecaster.load_state_dict(message.content["arrays"].to_torch_state_dict())
    series = data.read(context.node_config["data"], config["readings-per-day"])
    return forecaster, *data.split(series, config["window"], config["horizon"], config["held-out-fraction"])


@app.train()
def train(message: Message, context: Context) -> Message:
    """Improve the model on this site's earlier readings."""
    forecaster, (past, future), _ = load(message, context)
    config, server_round = context.run_config, message.content["config"]["server-round"]
    loss = model.train(
        forecaster,
        past,
        future,
        steps=config["local-steps"],
        batch_size=config["batch-size"],
        learning_rate=config["learning-rate"] / server_round,  # smaller steps let the average settle
        seed=server_round,
    )
    content = {
        "arrays": ArrayRecord(forecaster.state_dict()),
        "metrics": MetricRecord({"loss": loss, "num-examples": len(past)}),
    }
    return Message(RecordDict(content), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Measure the model and the naive forecasts on this site's latest readings."""
    forecaster, _, (past, future) = load(message, context)
    errors = model.evaluate(forecaster, past, future, context.run_config["readings-per-day"])
    metrics = MetricRecord({**errors, "num-examples": len(past)})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)
