"""A subclass of FedAvg with its own `aggregate_train`. The run config chooses the rule."""

import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

app = ServerApp()

RULES = {
    "median": lambda models, examples: np.median(models, axis=0),
    "mean": lambda models, examples: np.mean(models, axis=0),
    "weighted-mean": lambda models, examples: np.average(models, axis=0, weights=examples),
}


class Own(FedAvg):
    """Aggregates with a rule of RULES."""

    def __init__(self, rule):
        super().__init__(fraction_evaluate=0.0)
        self.rule = rule

    def aggregate_train(self, server_round, replies):
        answers = [reply.content for reply in replies if reply.has_content()]
        models = [answer["arrays"]["w"].numpy() for answer in answers]
        examples = [answer["metrics"]["num-examples"] for answer in answers]
        return ArrayRecord({"w": Array(RULES[self.rule](models, examples))}), None


class WithMomentum(Own):
    def __init__(self, model):
        super().__init__("weighted-mean")
        self.model, self.velocity = model, 0.0

    def aggregate_train(self, server_round, replies):
        average = super().aggregate_train(server_round, replies)[0]["w"].numpy()
        self.velocity = 0.9 * self.velocity + average - self.model
        self.model = self.model + 0.5 * self.velocity
        return ArrayRecord({"w": Array(self.model)}), None


@app.main()
def main(grid, context):
    rule = context.run_config["rule"]
    model = np.linspace(-1, 1, 8) if rule == "momentum" else np.zeros(1)
    strategy = WithMomentum(model) if rule == "momentum" else Own(rule)
    result = strategy.start(grid, ArrayRecord({"w": Array(model)}), context.run_config["num-server-rounds"])
    np.savez("result.npz", w=result.arrays["w"].numpy())
