"""Runs at the hub, and sees only what the gates have released. The privacy does not depend on this file."""

import json
from collections.abc import Callable, Iterable
from pathlib import Path

import torch
from flwr.app import Array, ArrayRecord, ConfigRecord, Context, Message, MetricRecord
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAvg

from . import clipping, gradients, inputs, model
from .client_app import CHANGE_NORM

app = ServerApp()


class GradientDescent(FedAvg):
    """The edges' average change is their mean gradient, scaled to CHANGE_NORM. It takes one step along it."""

    def __init__(self, learning_rate: float) -> None:
        super().__init__(min_train_nodes=1, min_evaluate_nodes=1, min_available_nodes=1)
        self.factor = learning_rate * clipping.CLIP_NORM / CHANGE_NORM

    def configure_train(
        self, server_round: int, arrays: ArrayRecord, config: ConfigRecord, grid: Grid
    ) -> Iterable[Message]:
        self.sent = arrays
        return super().configure_train(server_round, arrays, config, grid)

    def aggregate_train(
        self, server_round: int, replies: Iterable[Message]
    ) -> tuple[ArrayRecord | None, None]:
        average, _ = super().aggregate_train(server_round, replies)
        if average is None:
            return None, None
        sent = {name: array.numpy() for name, array in self.sent.items()}
        stepped = {name: old + self.factor * (average[name].numpy() - old) for name, old in sent.items()}
        return ArrayRecord({name: Array(stepped[name].astype(old.dtype)) for name, old in sent.items()}), None


@app.main()
def main(grid: Grid, context: Context) -> None:
    module, test_set = gradients.new_module(), context.node_config.get("data")  # spec.server.data
    use = {
        "task": f"{'classification' if inputs.CLASSES else 'regression'}: predicts {inputs.COLUMNS['label']}",
        "columns": [{"names": [*inputs.COLUMNS["numbers"], *inputs.COLUMNS["texts"]], "used": True}],
        "notes": ["The edges measure the model on the persons that it was trained on."],
    }
    Path("data-use.json").write_text(json.dumps(use, indent=1))
    GradientDescent(float(context.run_config["learning-rate"])).start(
        grid=grid,
        initial_arrays=ArrayRecord(gradients.trained(module)),
        num_rounds=int(context.run_config["num-server-rounds"]),
        evaluate_fn=_evaluation(module, str(test_set)) if test_set else None,
    )


def _evaluation(module: torch.nn.Module, test_set: str) -> Callable[[int, ArrayRecord], MetricRecord]:
    features, targets = inputs.examples(inputs.table_rows(test_set))

    @torch.no_grad()
    def evaluate(server_round: int, arrays: ArrayRecord) -> MetricRecord:
        outputs = torch.func.functional_call(module, dict(arrays.to_torch_state_dict()), (features,))
        return MetricRecord({**model.metrics(outputs, targets)})

    return evaluate
