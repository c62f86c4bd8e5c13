"""Runs FedAvg on a sample of the sites, without evaluation."""

from flwr.app import ArrayRecord, MetricRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

from devices import task

app = ServerApp()


@app.main()
def main(grid, context):
    config = dict(context.run_config)

    def record_round(replies, _):
        task.record_round(config, len(replies))
        return MetricRecord()

    strategy = FedAvg(
        fraction_train=config["sampled"] / config["sites"],
        fraction_evaluate=0,
        min_train_nodes=config["sampled"],
        min_available_nodes=config["sites"],
        train_metrics_aggr_fn=record_round,
    )
    initial_arrays = ArrayRecord(task.build_network(config["network"]).state_dict())
    strategy.start(grid, initial_arrays, num_rounds=config["num-server-rounds"])
