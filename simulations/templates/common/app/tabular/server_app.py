"""Runs at the hub: asks the edges for their columns, then combines their replies in each round."""

import contextlib
import dataclasses
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import numpy as np
from flwr.app import ArrayRecord, ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp.strategy import FedAvg

from federation.apps.errors import NoResult
from federation.tables import exact_sums, measuring, reading, records, survey, usage, validation
from federation.tables.disclosure import limits, training
from federation.tables.settings import Settings

from . import client_app, features, model, options, sums

app = ServerApp()
COLUMNS = Path(__file__).parents[1] / "columns.json"  # if the app has this file, the edges are not asked


class Converged(Exception):
    """Ends the training before its last round."""


class Strategy(FedAvg):
    """Takes steps from the edges' sums if the model has a `Fit` and all gates allow it. Else it averages."""

    def __init__(self, answers: survey.Survey, config: Mapping[str, Any], test_set: str) -> None:
        super().__init__(min_train_nodes=1, min_evaluate_nodes=1, min_available_nodes=1)
        self.answers, self.config, self.settings = answers, dict(config), options.read(config)
        self.schema, self.test_set = answers.agreement.schema, test_set
        self.weights: records.Weights = {}
        self.reference: records.Weights = {}
        self.fit: Any = None  # the model's `Fit`, if it has one
        self.use: dict[str, Any] = {}
        self.names: dict[int, str] = {}
        self.withheld: dict[str, list[int]] = {}  # by edge; empty until it has sent more than errors
        self.causes: dict[str, training.Cause] = {}  # by edge that stays out
        self.grid: Any = None  # only while replies are awaited, because a snapshot cannot hold it
        self.is_measured = self.has_flags = self.needs_every_edge = False
        self.is_evaluated = False  # the edges were asked to evaluate the final model
        self.sends_shapes = False  # see `sums`
        self.is_new = True  # False with spec.model.from, whose split says who a person is and if time matters
        self.scores: tuple[list[int], Any] = [], None  # the nodes that have sent histograms, and their sum
        self.losses: list[float] = []  # of the held-out rows, after each round

    def new_weights(self) -> records.Weights:
        inputs = features.matrix(reading.Table(), self.schema)
        return model.new(inputs.shape[1], len(self.schema.classes), self.config)

    def begin(self, arrays: ArrayRecord) -> None:
        """Agree on the columns, and make the first model.

        arrays: empty, unless spec.model.from names a model. That keeps its columns and scales.
        """
        if arrays[records.SCHEMA].numpy().size:
            self.is_new = False
            self.weights, self.schema = options.unpack(arrays)
            survey.check(self.schema, self.settings, "the model of spec.model.from")
            self.schema = self.answers.continue_from(self.schema)
        if options.are_on(self.config) or self.schema.threshold:
            self.schema = validation.apply_threshold(self.schema, self.settings)
        if self.config["first-model-is-reference"]:
            self.reference, self.weights = self.weights, {}
        self.weights = self.weights or self.new_weights()
        self.fit = getattr(model, "Fit", lambda _: None)(self.config)
        self.positive = (
            self.schema.positive(self.settings.positive) if len(self.schema.classes) == 2 else None
        )
        self.use = usage.document(self.answers, self.schema, self.settings, self.test_table())
        usage.write(self.use)

    def configure_train(
        self, server_round: int, arrays: ArrayRecord, config: ConfigRecord, grid: Grid
    ) -> list[Message]:
        # A gate may let metrics leave only in the last round. Then the training must get there.
        if self.fit and self.fit.is_converged and self.is_measured and self.has_flags:
            raise Converged
        if self.is_idle(server_round):
            return []
        config["wants-sums"] = bool(self.fit and self.fit.gets_sums is not False)
        config["wants-model"] = not (self.fit and self.fit.gets_sums)
        config["asks"] = self.edges_ask
        messages = super().configure_train(
            server_round, records.pack(self.weights, self.schema), config, grid
        )
        for message in messages:
            if self.sends_shapes:
                message.content = self.request_sums(server_round)
            elif self.fit and self.fit.gets_sums is None:
                message.content[sums.PROBE] = sums.new_probe()
        self.names, self.grid = survey.edge_names(grid), grid
        self.needs_every_edge = getattr(grid, "needs_every_node", False)
        return [
            message
            for message in messages
            if self.names.get(message.metadata.dst_node_id) != self.config["train-without"]
        ]

    @property
    def edges_ask(self) -> bool:
        """Whether each edge must look for open questions itself, because some have sent no summary."""
        return self.is_new and not self.schema.seen

    def is_idle(self, server_round: int) -> bool:
        """Whether the model is final, and only waits for the metrics of the last round."""
        is_final = self.fit and self.fit.is_converged and self.is_evaluated
        return bool(is_final and server_round < self.config["num-server-rounds"])

    def list_sums(self) -> records.Weights:
        """Return zeros for what is asked by shape. For the final model, that is a histogram of scores."""
        if self.fit.is_converged:
            return {} if self.positive is None else {"scores": np.zeros((2, measuring.BINS), int)}
        no_rows = np.zeros((0, self.weights["coef"].shape[1]))
        no_targets = np.zeros(0, int if self.schema.classes else float)
        return dict(self.fit.sums(self.weights, no_rows, no_targets))

    def request_sums(self, server_round: int) -> RecordDict:
        zeros = self.list_sums()
        wishes = {"wants-sums": not self.fit.is_converged, "wants-scores": "scores" in zeros}
        config = ConfigRecord({"server-round": server_round, "asks": self.edges_ask, **wishes})
        return sums.request(records.pack(self.weights, self.schema), config, zeros)

    def add_sums(self, server_round: int, replies: list[Message], grid: Grid) -> records.Weights:
        """Return the sums over the replies' edges; nothing if a gate does not let them leave unchanged."""
        if not self.sends_shapes:
            total = survey.total(replies)
            if total or self.fit.gets_sums is not None or not sums.has_exact_probes(replies):
                return total
            content, nodes = self.request_sums(server_round), _list_nodes(replies)
            answers = grid.send_and_receive([Message(content, node, "train") for node in nodes])
            replies = [answer for answer in answers if answer.has_content()]
            if _list_nodes(replies) != nodes:
                return {}
        reals = [name for name, zeros in self.list_sums().items() if zeros.dtype.kind == "f"]
        total = exact_sums.add_up(replies, reals)
        if self.sends_shapes and not total:
            raise NoResult("an owner's egress policy has begun to clip or withhold the sums; train again")
        self.sends_shapes = bool(total)
        return total

    def aggregate_train(
        self, server_round: int, replies: Iterable[Message]
    ) -> tuple[ArrayRecord | None, None]:
        grid, self.grid = self.grid, None
        replies = [reply for reply in replies if reply.has_content()]
        for name in sorted({*self.names.values()} - {self.config["train-without"]}):
            self.withheld.setdefault(name, [])
        if not replies:
            return None, None
        metrics: list[Mapping[str, Any]] = [
            reply.content.metric_records.get("metrics", {}) for reply in replies
        ]
        self.has_flags = all(edge_metrics.keys() - {"num-examples"} for edge_metrics in metrics)
        withheld = {}
        for reply, edge_metrics in zip(replies, metrics, strict=True):
            edge = self.names[reply.metadata.src_node_id]
            withheld[edge] = training.read_flags(edge_metrics, self.schema)
            if withheld[edge] == [training.STAYS_OUT]:
                self.causes[edge] = training.read_cause(edge_metrics)
        usage.warn_of_withholding(self.use, self.schema, withheld)
        self.withheld |= withheld
        nodes = [node for node in _list_nodes(replies) if withheld[self.names[node]] != [training.STAYS_OUT]]
        if not nodes:
            explanation = usage.explain_absence(self.causes.values(), len(self.withheld))
            raise NoResult(f"each edge refuses, because {explanation}")
        if self.causes and self.needs_every_edge:
            raise NoResult(usage.describe_refusal(self.causes, len(self.withheld)))
        total = self.add_sums(server_round, replies, grid) if self.fit else {}
        if self.fit and self.fit.is_converged:
            self.scores = _list_nodes(replies), total.get("scores")
            self.fit.nodes = [node for node in self.fit.nodes if self.names.get(node) not in self.causes]
        elif self.fit and (stepped := self.fit.step(self.weights, total, nodes)):
            self.weights = stepped
        else:
            updates = [
                {name: reply.content.array_records["arrays"][name].numpy() for name in self.weights}
                for reply in replies
            ]
            rows = [edge_metrics["num-examples"] for edge_metrics in metrics]
            self.weights = model.combine(self.weights, updates, [count / sum(rows) for count in rows])
        return records.pack(self.weights, self.schema), None

    def configure_evaluate(
        self, server_round: int, arrays: ArrayRecord, config: ConfigRecord, grid: Grid
    ) -> list[Message]:
        if self.is_idle(server_round):
            return []
        self.is_evaluated = bool(self.fit and self.fit.is_converged)
        # No summary leaves under masks, and no array of an evaluation.
        config["wants-scores"] = self.positive is not None and bool(self.answers.summaries)
        messages = list(
            super().configure_evaluate(server_round, records.pack(self.weights, self.schema), config, grid)
        )
        for message in messages if self.reference else ():
            message.content["reference"] = records.pack(self.reference, self.schema)
        self.grid = grid
        return messages

    def aggregate_evaluate(self, server_round: int, replies: Iterable[Message]) -> MetricRecord | None:
        grid, self.grid = self.grid, None
        replies = [reply for reply in replies if reply.has_content()]
        if grid is None:  # the round was idle
            return None
        measured: list[Mapping[str, Any]] = [
            reply.content.metric_records.get("metrics", {}) for reply in replies
        ]
        metrics = measuring.pooled(measured, self.schema, self.settings.validation_fraction, self.positive)
        if self.is_new and len(replies) == len(self.names) and not options.IS_OLDER:
            validation.check_latest_classes(metrics, self.schema, self.settings)
        self.is_measured = all(edge_metrics.keys() - {"num-examples"} for edge_metrics in measured)
        if "loss" in metrics:
            self.losses.append(metrics["loss"])
        is_last = server_round == self.config["num-server-rounds"] or (self.fit and self.fit.is_converged)
        scores = self.scores[1] if self.scores[0] == _list_nodes(replies) else None
        if "sensitivity" in metrics and is_last and not (self.answers.summaries or self.sends_shapes):
            question = RecordDict({"arrays": records.pack(self.weights, self.schema)})
            nodes = [reply.metadata.src_node_id for reply in replies]
            replies = grid.send_and_receive([Message(question, node, "query.scores") for node in nodes])
        if (scores := survey.total(replies).get("scores", scores)) is not None and self.positive is not None:
            usage.note_joined_scores(self.use)
            metrics |= measuring.of_histograms(scores, self.schema, self.positive)
        return self.to_record(metrics) if metrics else None

    def evaluate_on_hub(self, server_round: int, arrays: ArrayRecord) -> MetricRecord | None:
        """Flower calls this before the first round, and after each."""
        if server_round == 0:
            self.begin(arrays)
        if (table := self.test_table()) is None:
            return None
        table.require(self.schema.inputs)
        targets = self.schema.targets(table)
        predictions = client_app.predicted(self.weights, features.matrix(table, self.schema), self.schema)
        measured = measuring.measure(predictions, targets, self.schema, np.arange(len(targets)))
        if options.are_on(self.config):
            measured = validation.center_r2(measured, targets)
        metrics = measuring.pooled([measured], self.schema, 1, self.positive)
        if self.positive is not None:
            scores = measuring.histograms(predictions, targets, self.schema)
            metrics |= measuring.of_histograms(scores, self.schema, self.positive)
        return self.to_record(metrics)

    def to_record(self, metrics: dict[str, Any]) -> MetricRecord:
        if options.are_on(self.config):
            metrics = validation.complete(metrics, self.settings)
        return MetricRecord(metrics)

    def test_table(self) -> reading.Table | None:
        plain = Settings.of(options.without_none(self.config))
        settings = dataclasses.replace(plain, label=self.schema.label, limits=limits.NONE)
        return client_app.table_at(self.test_set, settings) if self.test_set else None


def _list_nodes(replies: Iterable[Message]) -> list[int]:
    return sorted(reply.metadata.src_node_id for reply in replies)


@app.main()
def main(grid: Grid, context: Context) -> None:
    answers = survey.ask(grid, options.read(context.run_config), COLUMNS)
    if answers.summaries:
        Path("found-columns.json").write_text(answers.agreement.schema.without_training().to_json())
    test_set = str(context.node_config.get("data", ""))  # spec.server.data
    strategy = Strategy(answers, context.run_config, test_set)
    # Empty arrays match those of spec.model.from, whatever their shapes.
    names = [*strategy.new_weights(), records.SCHEMA]
    with contextlib.suppress(Converged):
        strategy.start(
            grid=grid,
            initial_arrays=records.of(dict.fromkeys(names, ())),
            num_rounds=int(context.run_config["num-server-rounds"]),
            evaluate_fn=strategy.evaluate_on_hub,
        )
    if strategy.fit:
        terms = features.terms(reading.Table(), strategy.schema)
        strategy.fit.describe(strategy.use, strategy.weights, terms, strategy.schema, strategy.positive)
    else:
        usage.warn_of_falling_loss(strategy.use, strategy.losses)
    usage.name_absent_edges(strategy.use, strategy.withheld, strategy.causes)
    usage.write(strategy.use)
