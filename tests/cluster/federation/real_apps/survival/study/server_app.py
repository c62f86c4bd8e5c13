"""Averages the coefficients of Cox models."""

import numpy as np
from flwr.app import ArrayRecord, Context
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAvg

from study import life_table

app = ServerApp()


@app.main()
def main(grid: Grid, context: Context) -> None:
    first = ArrayRecord([np.array([0.0, life_table.hazards().mean()])])
    strategy = FedAvg(fraction_evaluate=0.0, min_train_nodes=1, min_available_nodes=1)
    strategy.start(grid=grid, initial_arrays=first, num_rounds=2)
