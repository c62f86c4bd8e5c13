"""A strategy with state (FedAdam), which must survive a restart."""

import numpy as np
from flwr.app import Array, ArrayRecord, Context
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAdam

app = ServerApp()

ARRAYS = 3


def first_model(model_bytes: int) -> ArrayRecord:
    """Return random numbers, so that nothing on the way can compress them."""
    rng = np.random.default_rng(0)
    length = model_bytes // ARRAYS // 4
    return ArrayRecord({f"layer-{i}": Array(rng.random(length, dtype=np.float32)) for i in range(ARRAYS)})


@app.main()
def main(grid: Grid, context: Context) -> None:
    """Do what a manifest can also say: tests/chaos/scenario.py."""
    config = context.run_config
    arrays = first_model(int(config["model-bytes"]))
    fraction = float(config["fraction"])
    strategy = FedAdam(fraction_train=fraction, fraction_evaluate=fraction, min_available_nodes=2)
    strategy.start(grid=grid, initial_arrays=arrays, num_rounds=int(config["num-server-rounds"]))
