"""Runs beside each edge's data.

An edge that trusts this app puts `hanse.persons`, `hanse.steps` and `hanse.metrics` into the node config,
which the hub cannot change. Its gate wants sums, and turns them into a noisy model. At any other edge the app
returns an ordinary model, so that one training can have both kinds.
"""

import json
from collections.abc import Mapping
from functools import cache

import torch
from flwr.app import Array, ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from . import gradients, inputs, model

CHANGE_NORM = 0.1  # the longest change of a model in a reply: the default of a gate's clipNorm
ORDINARY_STEPS = 2**16
ROWS_PER_PERSON = 1000  # further rows are left out, so that no person takes much time or memory

app = ClientApp()
_module = cache(gradients.new_module)


@app.train()
def train(message: Message, context: Context) -> Message:
    weights, persons = _weights(message), _persons(context)
    if steps := int(context.node_config.get("hanse.steps", 0)):
        arrays = gradients.change_sum(_module(), weights, persons, steps)
        metrics = {"hanse.steps": steps}
    else:
        sums = gradients.change_sum(_module(), weights, persons, ORDINARY_STEPS)
        step = CHANGE_NORM / ORDINARY_STEPS / len(persons)
        arrays = {name: (old + torch.tensor(sums[name]) * step).numpy() for name, old in weights.items()}
        metrics = {"num-examples": len(persons)}
    record = ArrayRecord({name: Array(values) for name, values in arrays.items()})
    return Message(RecordDict({"arrays": record, "metrics": MetricRecord({**metrics})}), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    weights, persons = _weights(message), _persons(context)
    if steps := int(context.node_config.get("hanse.steps", 0)):
        ranges = json.loads(str(context.node_config["hanse.metrics"]))
        metrics: Mapping[str, float] = gradients.metric_sums(_module(), weights, persons, steps, ranges) | {
            "hanse.steps": steps
        }
    else:
        features, targets = map(torch.cat, zip(*persons, strict=True))
        outputs = torch.func.functional_call(_module(), weights, (features,))
        metrics = model.metrics(outputs, targets) | {"num-examples": len(targets)}
    return Message(RecordDict({"metrics": MetricRecord({**metrics})}), reply_to=message)


def _weights(message: Message) -> gradients.Weights:
    arrays = {name: array.numpy() for name, array in message.content.array_records["arrays"].items()}
    return gradients.weights_of(_module(), arrays)


def _persons(context: Context) -> list[inputs.Examples]:
    config = context.node_config
    return _read(str(config.get("hanse.persons", "")), str(config.get("data")), "hanse.private" in config)


@cache
def _read(persons_file: str, tables: str, is_private: bool) -> list[inputs.Examples]:
    """Return the features and targets of each person. At an ordinary edge, each row counts as one."""
    single_rows = ([row] for row in inputs.table_rows(tables, skips_bad_rows=is_private))
    groups = inputs.persons(persons_file) if persons_file else single_rows
    persons, errors = [], []
    for rows in groups:
        try:
            persons.append(inputs.examples(rows[:ROWS_PER_PERSON]))
        except Exception as error:  # no person may make the reply fail
            errors.append(repr(error))
    if errors:
        print(f"{len(errors)} persons are left out; the first error: {errors[0]}")
    if not persons:
        raise ValueError("no row has a label of columns.json; correct one of them")
    return persons
