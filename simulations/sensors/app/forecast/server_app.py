"""Runs on the hub."""

from flwr.app import ArrayRecord, Context
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAvg

from forecast import model

app = ServerApp()


@app.main()
def main(grid: Grid, context: Context) -> None:
    """Average the sites' models, weighted by their numbers of windows."""
    config = context.run_config
    forecaster = model.Forecaster(config["window"], config["horizon"])
    FedAvg(min_train_nodes=1, min_evaluate_nodes=1, min_available_nodes=1).start(
        grid=grid,
        initial_arrays=ArrayRecord(forecaster.state_dict()),
        num_rounds=config["num-server-rounds"],
    )
