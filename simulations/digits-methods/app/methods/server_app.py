"""What runs at the hub."""

import torch
from flwr.app import ArrayRecord, Context
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAvg

from methods import model

METHODS = ("fedavg", "fedprox", "scaffold")

app = ServerApp()


@app.main()
def main(grid: Grid, context: Context) -> None:
    """Average the edges' arrays. All edges take part, so SCAFFOLD's control variate is their average too."""
    config = context.run_config
    if config["method"] not in METHODS:
        raise ValueError(f"method is {config['method']!r}; choose one of {', '.join(METHODS)}")
    torch.manual_seed(config["seed"])
    arrays = model.build().state_dict()
    if config["method"] == "scaffold":
        arrays |= {model.CONTROL + name: torch.zeros_like(weight) for name, weight in arrays.items()}
    FedAvg().start(grid=grid, initial_arrays=ArrayRecord(arrays), num_rounds=config["num-server-rounds"])
