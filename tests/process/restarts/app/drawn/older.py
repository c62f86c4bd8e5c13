"""The app with Flower's older API, and as a script: `python -m drawn.older [SITE]`."""

import sys

import flwr
from flwr.client import ClientApp, NumPyClient
from flwr.common import ndarrays_to_parameters
from flwr.server import ServerApp, ServerAppComponents, ServerConfig
from flwr.server.strategy import FedAdam, FedAvg

from drawn import faults, training

faults.client_is_imported()


class Client(NumPyClient):
    def __init__(self, site, state):
        self.site, self.state = site, state

    def fit(self, parameters, config):
        return [training.train(parameters[0], config, self.site, self.state)], 1, {}


def evaluate(number, arrays, config):
    return -abs(float(arrays[0].sum())), {}  # a growing loss would fail the training


def strategy():
    return (FedAdam if faults.PLAN["has_strategy_state"] else FedAvg)(
        fraction_evaluate=0,
        initial_parameters=ndarrays_to_parameters([training.FIRST_MODEL]),
        on_fit_config_fn=faults.server_begins_round,
        evaluate_fn=evaluate if faults.PLAN["evaluates_on_server"] else None,
    )


def server_fn(context):
    return ServerAppComponents(strategy=strategy(), config=ServerConfig(training.ROUNDS))


def client_fn(context):
    return Client(context.node_config["site"], context.state).to_client()


server, client = ServerApp(server_fn=server_fn), ClientApp(client_fn=client_fn)

if __name__ == "__main__" and sys.argv[1:]:
    flwr.client.start_client(server_address="127.0.0.1:1", client=Client(int(sys.argv[1]), {}).to_client())
elif __name__ == "__main__":
    flwr.server.start_server(
        server_address="[::]:1", config=ServerConfig(training.ROUNDS), strategy=strategy()
    )
