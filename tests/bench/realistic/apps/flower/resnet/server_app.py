"""FedAvg without evaluation, because NVFLARE's FedAvg has none."""

from flwr.app import ArrayRecord, Context
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAvg

from resnet import task

app = ServerApp()


@app.main()
def main(grid: Grid, context: Context) -> None:
    config = context.run_config
    arrays = ArrayRecord(task.NETWORKS[config["network"]](config["width"]).state_dict())
    strategy = FedAvg(
        fraction_evaluate=0.0, min_train_nodes=config["sites"], min_available_nodes=config["sites"]
    )
    strategy.start(grid, arrays, num_rounds=config["num-server-rounds"])
