"""Receives the results of strategies: the newest global arrays for the model, and metrics for the status.

federation/flower/watch.py calls this module. It changes what the app sees only if replies do not fit together
or lack a metric (`consistency`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from flwr.app import ArrayRecord, Context, Message, MetricRecord
from flwr.common import FitRes
from flwr.serverapp.exception import InconsistentMessageReplies

from coordinator.aggregator import progress_collector
from coordinator.aggregator.driver import app_handle, mailbox
from coordinator.aggregator.recording import round_metrics
from coordinator.aggregator.serverapp import first_model, round_choice, round_numbers
from coordinator.aggregator.updates import array_traps, consistency
from federation.api import training
from federation.api.statuses import reasons
from federation.flower import messages as flower_messages
from federation.flower import model_files, randomness
from federation.models import app_metrics, round_history
from federation.strategies import FedBuff
from federation.telemetry import logs

log = logs.get_logger(__name__)

MODEL_KEY = "hanse.model"
"""The record in a ServerApp's context.state that is its model, whichever arrays the app sends."""

_NAMED_METRICS = 5
"""The most missing metrics that a message lists."""


class TrainingObserver:
    """An observer of federation.flower.watch for one training."""

    def __init__(
        self,
        progress: progress_collector.Collector,
        round_driver: app_handle.AppHandle,
        output: training.ModelOutput | None = None,
        is_replaying: Callable[[], bool] = lambda: False,
    ) -> None:
        """Report metrics to `progress`.

        output: spec.model.
        is_replaying: whether an earlier process has accepted the current round, with the rules of that time.
        """
        self._progress = progress
        self._driver = round_driver
        self._is_replaying = is_replaying
        self.choice = round_choice.RoundChoice(output or training.ModelOutput())
        """Which round's model is kept."""
        if output is not None and output.keep is not None:
            progress.deciding_metric = output.keep.metric
        self._evaluations: dict[int, tuple[str, round_history.Reply]] = {}
        """By node: its cluster, and its reply in the current evaluation."""
        self.first_model: first_model.FirstModel | None = None
        """The model that replaces the app's first one."""
        self.ended_early = False
        """Whether Hanse ended the app before its last round."""
        self.numbering = round_numbers.Numbering()
        """The app's current round."""
        self.arrays: ArrayRecord | None = None
        """The newest global arrays: those of a strategy, otherwise the last ones that the app sent."""
        self.round = 0
        """The round of these arrays."""
        self.strategy_runs = self.has_fedbuff = False
        """Whether a strategy's `start` has been called."""
        self.has_flowers_loop = False
        """Whether that `start` is Flower's own, which sends each round as one batch."""
        self.check_strategy: Callable[[object], None] = lambda strategy: None
        """Raises TrainingOverError for a strategy that this training cannot use."""
        self.run_aggregation: Callable[[object, Callable[[], Any]], Any] = lambda strategy, call: call()
        """Runs a strategy's `aggregate_train`. Raises TrainingOverError if its result cannot be used."""
        self.check_model: Callable[[ArrayRecord], None] = lambda arrays: None
        """Raises TrainingOverError for a strategy's arrays that this training cannot use."""
        self.traps = array_traps.Traps()
        self.context: Context | None = None
        self._aggregates = False
        self._has_no_examples = False
        """Whether all clients of the older API have reported 0 examples in this round."""
        self.round_without_examples = 0
        """The last round that made no model, because all of its replies had 0 examples; else 0."""

    @property
    def kept(self) -> tuple[ArrayRecord | None, int]:
        """The model to store, and its round."""
        best = self.choice.best
        if best is not None:
            return best.arrays, best.round
        declared = self._declared()
        if declared is not None and model_files.not_finite(declared) is None:
            return declared, self.numbering.round
        return self.arrays, self.round

    def _declared(self) -> ArrayRecord | None:
        """Return a copy of the record under MODEL_KEY, because the app may replace its arrays later."""
        record = None if self.context is None else self.context.state.get(MODEL_KEY)
        return ArrayRecord(dict(record.items())) if isinstance(record, ArrayRecord) else None

    def app_returned(self) -> None:
        """Take the model that the app has declared. Raises: TrainingOverError if it cannot be the result."""
        self._progress.confirm_metrics()
        if self.context is None or MODEL_KEY not in self.context.state:
            return
        self.choice.close()
        declared, best = self._declared(), self.choice.best
        if not declared:
            problem = "has no arrays; assign an ArrayRecord"
        elif (broken := model_files.not_finite(declared)) is not None:
            problem = f"has NaN or infinity in the array {broken}; lower the learning rate"
        elif best is not None and set(best.arrays) != set(declared):
            self.choice.best = None  # so that the declared model is stored
            problem = f"was not set in round {best.round}; for spec.model.keep, set it before each evaluation"
        else:
            self.arrays, self.round = declared, self.numbering.round
            return
        raise mailbox.TrainingOverError(
            reasons.TrainingReason.SERVER_APP_FAILED, f'context.state["{MODEL_KEY}"] {problem}.'
        )

    @property
    def trained(self) -> bool:
        """Whether the newest arrays are a model: a strategy has aggregated them, or the app says so."""
        if self._aggregates:
            return True
        declared = self._declared()
        return declared is not None and len(declared) > 0 and model_files.not_finite(declared) is None

    def started(self, strategy: object, num_rounds: int) -> None:
        """A strategy starts. Its rounds are numbered after those of an earlier one, because an app may train
        and then tune.
        """
        self.check_strategy(strategy)
        self.traps.adds_noise |= isinstance(strategy, randomness.NOISY_STRATEGIES)
        self.numbering.starts()
        self.strategy_runs = True
        self.has_fedbuff |= isinstance(strategy, FedBuff)
        self.has_flowers_loop = not any(
            "start" in vars(cls) for cls in type(strategy).__mro__ if not cls.__module__.startswith("flwr.")
        )
        self._progress.set_total(self.numbering.through(num_rounds))

    def returned(self, arrays: ArrayRecord) -> None:
        """A strategy's `start` has returned. These arrays are the model, even if others were aggregated last.

        Raises: TrainingOverError if they contain NaN or infinity.
        """
        self.has_flowers_loop = False
        if arrays is not self.arrays:
            self._take(arrays, self.numbering.round, "that the strategy returned")

    def sent(self, arrays: ArrayRecord, number: int) -> None:
        """The app sends arrays from this round. They count as the model only while no strategy has aggregated
        any.
        """
        if not self._aggregates:
            self.traps.record_sent(arrays)
            self._check_traps(arrays, number)
            self.arrays, self.round = arrays, number
            self._evaluations.clear()
            if number and self._declared() is None:
                self.choice.trained(number, arrays)

    def sends(self, arrays: ArrayRecord, *, trains: bool) -> None:
        """The app is about to send these arrays. The first ones are replaced, if the manifest names another
        first model and no strategy has started with it.

        Raises: TrainingOverError.
        """
        self.traps.record_sent(arrays)
        if self.first_model is None or (self.strategy_runs and self.first_model.is_used):
            return
        try:
            self.first_model.fill(arrays, trains=trains)
        except first_model.UnusableModelError as error:
            raise _unusable(error) from error

    def cluster_evaluated(self, cluster: str, message: Message) -> None:
        """A cluster has evaluated the newest model. Apps of the older API call this from several threads."""
        examples, metrics = round_metrics.split(
            round_metrics.values_of(message), self._progress.deciding_metric
        )
        reply = round_history.Reply(
            round_history.REPORTED, examples=examples, metrics=metrics.scalars, lists=metrics.lists
        )
        self._evaluations[message.metadata.src_node_id] = cluster, reply

    def replied(self, values: app_metrics.Recorded) -> None:
        """The clients have evaluated the arrays that the app sent last without a strategy."""
        if not self._aggregates:
            self._offer(training.MetricPhase.EVALUATE.value, values)

    def _offer(self, phase: str, values: app_metrics.Recorded) -> None:
        """Pass the metrics of the newest model to the choice."""
        clusters = dict(self._evaluations.values()) if phase == training.MetricPhase.EVALUATE else {}
        measured = round_history.Phase(
            metrics=values.scalars, lists=values.lists, clusters=clusters, coverage=values.coverage
        )
        if (declared := self._declared()) is not None:
            self.choice.declared(self.numbering.round, declared)
        self.choice.measured(phase, measured)

    def first(self, of_app: ArrayRecord | None) -> ArrayRecord | None:
        """Return the arrays with which a strategy starts. See federation.flower.watch.

        Raises: TrainingOverError.
        """
        if of_app is not None:
            self.traps.record_sent(of_app)
        if self.first_model is None:
            return of_app
        try:
            return self.first_model.instead_of(ArrayRecord() if of_app is None else of_app)
        except first_model.UnusableModelError as error:
            raise _unusable(error) from error

    def ends_before(self, server_round: int) -> bool:
        """Whether the training is over before this round, because the model no longer improves.

        Raises: TrainingOverError if the metric that decides does not exist.
        """
        del server_round
        self.choice.close()
        if self.choice.unknown:
            raise mailbox.TrainingOverError(reasons.TrainingReason.METRIC_UNKNOWN, self.choice.unknown)
        self.ended_early |= self.choice.is_over
        return self.choice.is_over

    def round_begun(self, server_round: int) -> None:
        """A strategy of the older API is in this round. Its messages do not contain the number."""
        self.numbering.chooses(server_round)

    def export_state(self) -> dict[str, object]:
        """Return what a snapshot needs to restore the metrics and the choice of the best round."""
        progress = {"model-round": self.round, **self._progress.export_state()}
        return {"progress": progress, "choice": self.choice.state()}

    def restore_state(self, saved_round: int, roots: Mapping[str, Any]) -> int:
        """Continue after a snapshot's round. Return the number of that round in the whole training."""
        self.numbering.restored(saved_round)
        self._progress.restore(self.numbering.round, roots["progress"])
        if roots["arrays"] is not None:
            self.restored(roots["progress"]["model-round"], roots["arrays"])
        if "choice" in roots:  # snapshots of older releases do not have it
            self.choice.restore(roots["choice"])
        return self.numbering.round

    def restored(self, server_round: int, arrays: ArrayRecord) -> None:
        """Restore the arrays of an earlier process's strategy."""
        self.arrays, self.round, self._aggregates = arrays, server_round, True
        self._progress.participation.restore_rounds()

    def fit_collected(self, server_round: int, results: Sequence[Any], failures: Sequence[object]) -> None:
        """A round of the older API has its replies. An exception here would look like a failed client."""
        for failure in failures:
            if isinstance(failure, mailbox.TrainingOverError):
                raise mailbox.TrainingOverError(failure.reason, failure.message, failure.remedy)
        self._has_no_examples = {getattr(result[1], "num_examples", 1) for result in results} == {0}
        if not self._is_replaying():
            self._driver.check_round(
                self.numbering.through(server_round), len(results), map(_failure, failures)
            )

    def aggregates(
        self,
        strategy: object,
        server_round: int,
        replies: Sequence[Message],
        aggregate: Callable[[Sequence[Message]], Any],
        *,
        trains: bool,
    ) -> Any:
        """A strategy aggregates replies. Exclude those that it cannot use, and average metrics that some
        lack.
        """

        def checked(usable: Sequence[Message]) -> Any:
            return self.run_aggregation(strategy, lambda: aggregate(usable)) if trains else aggregate(usable)

        number = self.numbering.through(server_round)
        weights = consistency.weights_of(strategy, trains=trains)
        replies = self._without(consistency.without_weight(replies, weights), replies, number, trains=trains)
        try:
            try:
                result = checked(replies)
            except InconsistentMessageReplies:
                # The error was raised before anything was aggregated, so the strategy may be called again.
                alike = self._without(consistency.odd_ones(replies), replies, number, trains=trains)
                completed = consistency.with_all_metrics(alike)
                if all(reply is before for reply, before in zip(completed, replies, strict=True)):
                    raise
                replies = alike
                result = checked(completed)
        except ZeroDivisionError:
            if not consistency.counts_nothing(replies, weights):
                raise
            if not trains:
                return None
            self.round_without_examples = number
            return None, None  # as if no client had replied
        joint = result[1] if trains and isinstance(result, tuple) else result
        average = consistency.average_of(strategy, trains=trains)
        if isinstance(joint, MetricRecord) and average is not None:
            consistency.average_the_rest(joint, replies, *average)
        for index, names in consistency.lacking(replies).items():
            listed = ", ".join(names[:_NAMED_METRICS]) + (", ..." if len(names) > _NAMED_METRICS else "")
            why = (
                f"its reply has no finite value for {listed}, which is averaged over the other clusters; "
                "the app has none, or the owner's policy withholds it"
            )
            node = replies[index].metadata.src_node_id
            self._driver.report_fault(node, number, reasons.ClusterReason.METRIC_MISSING, why)
        return result

    def _without(
        self, odd: Sequence[consistency.Odd], replies: Sequence[Message], number: int, *, trains: bool
    ) -> Sequence[Message]:
        """Return the replies with error replies in place of the excluded ones."""
        if not odd:
            return replies
        checked_replies = list(replies)
        for outlier in odd:
            checked_replies[outlier.index] = flower_messages.refused(replies[outlier.index], outlier.how)
            node = replies[outlier.index].metadata.src_node_id
            why = f"{reasons.UpdateViolation.INCONSISTENT}: {outlier.how}"
            self._driver.report_fault(node, number, reasons.ClusterReason.UPDATE_REFUSED, why)
            self._progress.retract_reply(node, number, trains=trains)
        errors = filter(Message.has_error, checked_replies)
        failures = [(reply.metadata.src_node_id, reply.error.reason or "") for reply in errors]
        for node, _ in failures:
            self._evaluations.pop(node, None)
        if trains and not self._is_replaying():
            self._driver.check_round(number, len(checked_replies) - len(failures), failures)
        return checked_replies

    def train_aggregated(
        self, server_round: int, arrays: ArrayRecord | None, values: Mapping[str, Any] | None
    ) -> None:
        """A strategy has made new global arrays.

        Raises: TrainingOverError if they contain NaN or infinity, because all further rounds would be lost.
        """
        self._progress.recorder.aggregated(
            self.numbering.through(server_round), training.MetricPhase.TRAIN.value
        )
        if arrays is not None and len(arrays):
            self._take(arrays, self.numbering.through(server_round), "of the aggregate")
        elif self._has_no_examples:
            self.round_without_examples = self.numbering.through(server_round)
        self._measured(server_round, training.MetricPhase.TRAIN.value, values)

    def _take(self, arrays: ArrayRecord, number: int, which: str) -> None:
        self.check_model(arrays)
        if (broken := model_files.not_finite(arrays)) is not None:
            why = "although every update was; lower the learning rate, or use spec.updateChecks.maximumNorm"
            if self._has_no_examples:
                why = "because all clients reported 0 examples; check their data, and what fit returns"
            raise mailbox.TrainingOverError(
                reasons.TrainingReason.AGGREGATE_NOT_FINITE,
                f"round {number}: array {broken} {which} is not finite, {why}",
            )
        self._check_traps(arrays, number)
        self.arrays, self.round, self._aggregates = arrays, number, True
        self._evaluations.clear()
        self.choice.trained(number, arrays)

    def _check_traps(self, arrays: ArrayRecord, number: int) -> None:
        for sentence in self.traps.check(arrays, number):
            log.warning("array of the model needs attention", detail=sentence)

    def evaluate_aggregated(self, server_round: int, values: Mapping[str, Any] | None) -> None:
        self._progress.recorder.aggregated(
            self.numbering.through(server_round), training.MetricPhase.EVALUATE.value
        )
        if values and not self.strategy_runs:
            values = self._progress.skip_withheld_loss(self.numbering.through(server_round), values)
        self._measured(server_round, training.MetricPhase.EVALUATE.value, values)
        self._evaluations.clear()

    def server_evaluated(self, server_round: int, values: Mapping[str, Any] | None) -> None:
        self._measured(server_round, training.MetricPhase.SERVER_EVALUATE.value, values)

    def _measured(self, server_round: int, phase: str, values: Mapping[str, Any] | None) -> None:
        if values:
            number, metrics = self.numbering.through(server_round), round_metrics.without_weight(values)
            # Before its first round, a later start evaluates the same arrays as the previous start after its
            # last round.
            recorded = self._progress.record_metrics(number, phase, metrics, first=server_round == 0)
            if server_round:
                self._offer(phase, recorded)
        self._progress.confirm_metrics()
        self._driver.request_report()


def _failure(failure: object) -> tuple[int | None, str]:
    """Return node and error. Flower's older server collects exceptions, and pairs of proxy and result."""
    match failure:
        case (proxy, FitRes(status=status)):
            return getattr(proxy, "node_id", None), status.message or "its fit did not succeed"
    return None, str(failure) or type(failure).__name__


def _unusable(error: first_model.UnusableModelError) -> mailbox.TrainingOverError:
    return mailbox.TrainingOverError(reasons.TrainingReason.FIRST_MODEL_UNUSABLE, str(error))
