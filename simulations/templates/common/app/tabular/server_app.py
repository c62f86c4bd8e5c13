"""Runs at the hub: asks the edges for their columns, then combines their updates in each round."""

import json
from pathlib import Path

from flwr.app import ConfigRecord, Context, Message, RecordDict
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAvg

from . import data, metrics, model, records

app = ServerApp()
COLUMNS = Path(__file__).parents[1] / "columns.json"  # if the app has this file, the edges are not asked


class Strategy(FedAvg):
    def configure_train(self, server_round, arrays, config, grid):
        self.sent = arrays
        return super().configure_train(server_round, arrays, config, grid)

    def aggregate_train(self, server_round, replies):
        contents = [reply.content for reply in replies if reply.has_content()]
        weights, columns = records.unpack(self.sent)
        updates = [{name: content["arrays"][name].numpy() for name in weights} for content in contents]
        rows = [content["metrics"]["num-examples"] for content in contents]
        combined = model.combine(weights, updates, [count / sum(rows) for count in rows])
        return records.pack(combined, columns), None

    def aggregate_evaluate(self, server_round, replies):
        measured = [reply.content.get("metrics", {}) for reply in replies if reply.has_content()]
        try:
            return metrics.pooled(measured, records.unpack(self.sent)[1]["classes"]) if measured else None
        except KeyError:  # an owner withholds the counts
            return super().aggregate_evaluate(server_round, replies)


@app.main()
def main(grid: Grid, context: Context) -> None:
    if COLUMNS.exists():
        columns = json.loads(COLUMNS.read_bytes())
    else:
        columns = _ask_for_columns(grid, context.run_config)
        Path("found-columns.json").write_text(json.dumps(columns, indent=1))
    weights = model.new(data.features([{}], columns).shape[1], len(columns["classes"]), context.run_config)
    test_set = context.node_config.get("data")  # spec.server.data in training.yaml
    Strategy(min_train_nodes=1, min_evaluate_nodes=1, min_available_nodes=1).start(
        grid=grid,
        initial_arrays=records.pack(weights, columns),
        num_rounds=int(context.run_config["num-server-rounds"]),
        evaluate_fn=_evaluation(data.labelled(data.read(test_set), columns["label"])) if test_set else None,
    )


def _ask_for_columns(grid, settings):
    ignored = [name.strip().casefold() for name in settings["ignore"].split(",") if name.strip()]
    question = RecordDict({"config": ConfigRecord({"ignored": ignored})})
    replies = list(grid.send_and_receive([Message(question, node, "query") for node in grid.get_node_ids()]))
    answers = [reply.content.get("summary", {}) for reply in replies if reply.has_content()]
    summaries = [json.loads(answer["json"]) for answer in answers if "json" in answer]
    if not summaries:
        raise ValueError("no edge has described its table; if their owners forbid it, add app/columns.json")
    if unknown := set(ignored).difference(*(summary["names"] for summary in summaries)):
        raise ValueError(
            f"no edge has the column {', '.join(sorted(unknown))}; correct ignore in training.yaml"
        )
    return data.agree(summaries)


def _evaluation(rows):
    def evaluate(server_round, arrays):
        weights, columns = records.unpack(arrays)
        measured = metrics.measure(weights, *data.examples(rows, columns), columns["classes"])
        return metrics.pooled([measured], columns["classes"])

    return evaluate
