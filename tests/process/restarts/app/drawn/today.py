"""The app with today's API."""

from flwr.app import ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAdam, FedAvg

from drawn import faults, training

faults.client_is_imported()
server, client = ServerApp(), ClientApp()


class Strategy(FedAdam if faults.PLAN["has_strategy_state"] else FedAvg):
    def configure_train(self, server_round, arrays, config, grid):
        config = ConfigRecord(faults.server_begins_round(server_round))
        return super().configure_train(server_round, arrays, config, grid)


def evaluate(number, arrays):
    return MetricRecord({"total": float(arrays["0"].numpy().sum())})


@server.main()
def main(grid, context):
    Strategy(fraction_evaluate=0).start(
        grid,
        ArrayRecord([training.FIRST_MODEL]),
        num_rounds=training.ROUNDS,
        evaluate_fn=evaluate if faults.PLAN["evaluates_on_server"] else None,
    )


@client.train()
def train(message, context):
    model, config = message.content["arrays"]["0"].numpy(), message.content["config"]
    update = training.train(model, config, context.node_config["site"], context.state)
    content = RecordDict({"arrays": ArrayRecord([update]), "metrics": MetricRecord({"num-examples": 1})})
    return Message(content, reply_to=message)
