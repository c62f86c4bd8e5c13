"""What runs at the hub."""

from flwr.app import ArrayRecord, Context
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAvg

from clinic import model

app = ServerApp()


@app.main()
def main(grid: Grid, context: Context) -> None:
    """Average the clinics' adapters, weighted by their notes."""
    first = model.new(context.run_config)
    first.peft_config["default"].save_pretrained(".")  # adapter_config.json, which is stored with the model
    FedAvg(min_train_nodes=1, min_evaluate_nodes=1, min_available_nodes=1).start(
        grid=grid,
        initial_arrays=ArrayRecord(model.trained(first)),
        num_rounds=int(context.run_config["num-server-rounds"]),
    )
