"""What a ServerApp may compute from masked replies. Each result is compared with that of plain replies."""

from __future__ import annotations

import copy
import dataclasses
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.server.strategy import aggregate as older_api
from flwr.serverapp import strategy as flowers
from flwr.serverapp.strategy.strategy_utils import aggregate_arrayrecords as imported_average

from coordinator.aggregator.driver import mailbox
from coordinator.aggregator.masked import rounding, strategies, supervision, updates
from federation.flower import averages
from federation.flower import messages as flower_messages
from federation.masks import ring
from tests.fakes import filtered_edge

EXAMPLES = (30, 50, 200)
SCALE = ring.Scale(np.dtype("<u8"), ring.WIDE_STEP, 2**40)
Rule = Callable[[list[np.ndarray], list[int], np.ndarray], np.ndarray]
"""Computes a model from the updates, their examples and the model that was sent."""


def record(values: np.ndarray) -> ArrayRecord:
    return ArrayRecord({"w": Array(np.asarray(values))})


def read(replies: Sequence[Message]) -> list[np.ndarray]:
    return [reply.content["arrays"]["w"].numpy() for reply in replies]


class Batch:
    """Updates of one array, as plain replies and as those that the masked Grid returns."""

    def __init__(
        self, singles: np.ndarray, examples: Sequence[int] = EXAMPLES, *, is_summed: bool = False
    ) -> None:
        self.model, self.examples = np.full_like(singles[0], 0.25), list(examples)
        self.plain = [self._reply(values, count) for values, count in zip(singles, examples, strict=True)]
        real = singles.sum(0) if is_summed else np.average(singles, 0, examples).astype(singles.dtype)
        model = None if is_summed else Array(self.model).data
        is_whole = singles.dtype.kind != "f"
        self.slot = updates.Slot(
            "arrays", "w", real.dtype.name, real.shape, SCALE, is_whole, is_summed, model
        )
        self.real, self.supervisor = real, supervision.Supervisor()
        self.replies = self.supervisor.replies(
            copy.deepcopy(self.plain), {self.slot: Array(np.asarray(real))}
        )

    @staticmethod
    def _reply(values: np.ndarray, count: int) -> Message:
        header = filtered_edge.message("a-1", {}).header
        message = flower_messages.to_flower(header, lambda entry: Array(np.zeros(1)))
        content = RecordDict({"arrays": record(values), "metrics": MetricRecord({"num-examples": count})})
        return flower_messages.with_content(message, content)

    def aggregate(self, strategy: Any, replies: Sequence[Message] | None = None) -> Any:
        replies = self.replies if replies is None else replies
        with averages.used(None, self.supervisor.for_flowers_average):
            return self.supervise(strategy, replies)

    def supervise(self, strategy: Any, replies: Sequence[Message]) -> Any:
        return self.supervisor.aggregation(strategy, lambda: strategy.aggregate_train(1, replies))


def drawn(size: int = 40, dtype: str = "float32", count: int = 3) -> np.ndarray:
    return (0.25 + np.random.default_rng(size).normal(0, 0.01, (count, size))).astype(dtype)


class Own(flowers.FedAvg):
    def __init__(self, rule: Rule, model: np.ndarray) -> None:
        super().__init__()
        self.rule, self.model = rule, model

    def aggregate_train(self, server_round: int, replies: Any) -> Any:
        examples = [reply.content["metrics"]["num-examples"] for reply in replies]
        return record(self.rule(read(replies), examples, self.model).astype(self.model.dtype)), None


def clipped(singles: list[np.ndarray], model: np.ndarray) -> list[np.ndarray]:
    return [model + (single - model) * min(1, 0.2 / np.linalg.norm(single - model)) for single in singles]


def older_results(singles: list[np.ndarray], examples: list[int]) -> list[tuple[list[np.ndarray], int]]:
    return [([single], count) for single, count in zip(singles, examples, strict=True)]


RIGHT: dict[str, Rule] = {
    "numpy": lambda singles, examples, model: np.average(singles, 0, examples),
    "loop": lambda singles, examples, model: sum(map(np.multiply, singles, examples)) / sum(examples),
    "older API": lambda singles, examples, model: older_api.aggregate(older_results(singles, examples))[0],
}
STEPS: dict[str, Rule] = {
    "rate": lambda singles, examples, model: model + 0.5 * (np.average(singles, 0, examples) - model),
    "multiple": lambda singles, examples, model: np.average(singles, 0, examples) / 7,
    "gradient": lambda singles, examples, model: model - 0.1 * np.average(singles, 0, examples),
}
WRONG: dict[str, Rule] = {
    "median": lambda singles, examples, model: np.median(singles, 0),
    "older API": lambda singles, examples, model: older_api.aggregate_median(
        older_results(singles, examples)
    )[0],
    "median step": lambda singles, examples, model: model + 0.01 * (np.median(singles, 0) - model),
    "unweighted": lambda singles, examples, model: np.mean(singles, 0),
    "root weights": lambda singles, examples, model: np.average(singles, 0, np.sqrt(examples)),
    "largest": lambda singles, examples, model: np.max(singles, 0),
    "first": lambda singles, examples, model: singles[0],
    "without last": lambda singles, examples, model: np.average(singles[:-1], 0, examples[:-1]),
    "clipped": lambda singles, examples, model: np.average(clipped(singles, model), 0, examples),
}


@pytest.mark.parametrize(
    ("size", "dtype", "count"),
    [
        (1, "float64", 3),
        (2, "float64", 3),
        (3, "float32", 5),
        (40, "float16", 3),
        (40, "float32", 100),
        (ring.BLOCK + 5, "float32", 4),
    ],
)
def test_an_own_average_is_accepted_and_every_other_rule_refused(size: int, dtype: str, count: int) -> None:
    singles, examples = drawn(size, dtype, count), [20 + 7 * number**2 % 90 for number in range(count)]
    for name, rule in (RIGHT | (STEPS if size > 1 else {})).items():
        batch = Batch(singles, examples)
        strategy = Own(rule, batch.model)
        expected = strategy.aggregate_train(1, batch.plain)[0]["w"].numpy()
        result = batch.aggregate(strategy)[0]["w"].numpy()
        assert np.abs(result - expected).max() < 32 * np.finfo(dtype).eps + 1e-12, name
        assert "Its models follow from that average" in batch.supervisor.notes()[0]
    for name, rule in WRONG.items():
        if dtype != "float16" or name in ("median", "largest", "first"):
            batch = Batch(singles, examples)
            with pytest.raises(
                mailbox.TrainingOverError, match=r"Own.aggregate_train reads .* \(test_supervision"
            ):
                batch.aggregate(Own(rule, batch.model))


def extrapolated(singles: list[np.ndarray], examples: list[int], model: np.ndarray) -> np.ndarray:
    """FedExP (Jhunjhunwala et al., 2023): the more the updates disagree, the longer is the step."""
    change = np.average(singles, 0, examples) - model
    squares = np.mean([np.sum((single - model) ** 2) for single in singles])
    return model + max(1, squares / (2 * (np.sum(change**2) + 1e-3))) * change


@pytest.mark.parametrize("dtype", ["float32", "float64"])
@pytest.mark.parametrize("size", [14, 5000])
def test_a_rate_from_the_norms_of_single_updates_is_refused(size: int, dtype: str) -> None:
    batch = Batch(drawn(size, dtype))
    with pytest.raises(mailbox.TrainingOverError, match="reads single updates"):
        batch.aggregate(Own(extrapolated, batch.model))


@pytest.mark.parametrize(("of_average", "of_model"), [(30, -29), (280, 0), (-280, 1)])
def test_a_large_fixed_rate_is_accepted_with_the_limit_of_the_check(of_average: int, of_model: int) -> None:
    def step(singles: list[np.ndarray], examples: list[int], model: np.ndarray) -> np.ndarray:
        return of_average * np.average(singles, 0, examples) + of_model * model

    batch = Batch(drawn())
    result = batch.aggregate(Own(step, batch.model))[0]["w"].numpy()
    assert result == pytest.approx(of_average * batch.real + of_model * batch.model, abs=1e-3)
    assert "unless it computes a learning rate from single updates" in batch.supervisor.notes()[0]


def with_momentum(combine: Rule, kind: str) -> Rule:
    velocity = [np.float32(0)]

    def step(singles: list[np.ndarray], examples: list[int], model: np.ndarray) -> np.ndarray:
        change = (combine(singles, examples, model) - model).astype(model.dtype)
        velocity.append(0.9 * velocity[-1] + (0.1 if kind == "mean" else 1) * change)
        rate = 0.7 / len(velocity) ** 0.5
        return model + rate * (change + 0.9 * velocity[-1] if kind == "Nesterov" else velocity[-1])

    return step


def rounds(rule: Rule, size: int, dtype: str, supervisors: Sequence[Any]) -> np.ndarray:
    """Return the model after a round for each supervisor. None stands for a round without masks."""
    random = np.random.default_rng(size)
    model, optimum = (random.normal(0, scale, size).astype(dtype) for scale in (1, 0.1))
    # Once for all rounds, as in an aggregator: it searches all loaded modules.
    with averages.used(None, lambda *arguments: batch.supervisor.for_flowers_average(*arguments)):
        for number, supervisor in enumerate(supervisors, start=1):
            singles = (model + 0.3 * (optimum - model) + random.normal(0, 0.01, (3, size))).astype(dtype)
            batch, scale = Batch(singles), dataclasses.replace(SCALE, limit=SCALE.limit - number)
            if supervisor is not None:
                slot, batch.supervisor = (
                    dataclasses.replace(batch.slot, model=Array(model).data, scale=scale),
                    supervisor,
                )
                batch.plain = supervisor.replies(batch.plain, {slot: Array(batch.real)}, number=number)
            model = batch.supervise(Own(rule, model), batch.plain)[0]["w"].numpy()
    return model


@pytest.mark.promise("A ServerApp that averages by itself and applies momentum runs under masks")
@pytest.mark.parametrize("kind", ["heavy ball", "mean", "Nesterov"])
@pytest.mark.parametrize(("size", "dtype"), [(5, "float32"), (14, "float64"), (5000, "float32")])
def test_momentum_after_an_own_average_is_accepted(kind: str, size: int, dtype: str) -> None:
    supervisor = supervision.Supervisor()
    expected = rounds(with_momentum(RIGHT["loop"], kind), size, dtype, [None] * 30)
    masked = rounds(with_momentum(RIGHT["loop"], kind), size, dtype, [supervisor] * 30)
    assert masked == pytest.approx(expected, abs=1e-4)
    assert "Its models follow from that average" in supervisor.notes()[0]


@pytest.mark.parametrize("name", WRONG)
@pytest.mark.parametrize("size", [5, 5000])
def test_momentum_does_not_hide_a_rule_that_begins_later(name: str, size: int) -> None:
    rules = iter([RIGHT["numpy"]] * 3 + [WRONG[name]])
    rule = with_momentum(lambda *replies: next(rules)(*replies), "heavy ball")
    with pytest.raises(mailbox.TrainingOverError, match="reads single updates"):
        rounds(rule, size, "float32", [supervision.Supervisor()] * 4)
    assert next(rules, None) is None


@pytest.mark.parametrize("name", ["median", "largest", "first"])
def test_in_half_precision_the_last_round_excuses_no_other_rule(name: str) -> None:
    rules = iter([RIGHT["numpy"]] * 3 + [WRONG[name]])
    with pytest.raises(mailbox.TrainingOverError, match="reads single updates"):
        rounds(lambda *replies: next(rules)(*replies), 500, "float16", [supervision.Supervisor()] * 4)
    assert next(rules, None) is None


def test_after_a_snapshot_only_the_first_step_is_not_checked() -> None:
    def resumed() -> list[supervision.Supervisor]:
        return [*[supervision.Supervisor()] * 2, *[supervision.Supervisor(is_resumed=True)] * 3]

    rounds(with_momentum(RIGHT["numpy"], "Nesterov"), 40, "float32", supervisors := resumed())
    assert "did not see each result" in supervisors[-1].notes()[0]
    rules = iter([RIGHT["numpy"]] * 3 + [WRONG["median"]] * 2)
    with pytest.raises(mailbox.TrainingOverError):
        rounds(lambda *replies: next(rules)(*replies), 40, "float32", resumed())


def test_with_equal_examples_a_plain_mean_is_the_average() -> None:
    batch = Batch(drawn(), (9, 9, 9))
    result = batch.aggregate(Own(WRONG["unweighted"], batch.model))[0]["w"].numpy()
    assert result == pytest.approx(batch.real, abs=1e-5)


def test_flowers_average_has_the_bits_of_release_0_2_0_and_needs_no_note() -> None:
    batch = Batch(drawn())
    older = batch.supervisor.replies(batch.plain, {batch.slot: Array(batch.real)}, are_plain=True)
    assert all((values == batch.real).all() for values in read(older))
    expected = flowers.FedAvg().aggregate_train(1, older)[0]
    assert sum(reply.content["arrays"].count_bytes() for reply in batch.replies) > 0
    assert batch.aggregate(flowers.FedAvg(), copy.deepcopy(batch.replies))[0] == expected
    with averages.used(None, batch.supervisor.for_flowers_average):
        assert imported_average([reply.content for reply in batch.replies], "num-examples") == expected
    assert batch.supervisor.notes() == []


class Wrapper:
    """Changes or reads the replies, and then asks FedAdam, whose result is no simple step."""

    def __init__(self, batch: Batch, prepare: Callable[[list[Message]], Any]) -> None:
        self.batch, self.prepare, self.inner = batch, prepare, flowers.FedAdam()
        self.inner.current_arrays = {"w": batch.model}

    def aggregate_train(self, server_round: int, replies: list[Message]) -> Any:
        self.prepare(replies)
        return self.batch.supervisor.aggregation(self.inner, lambda: self.inner.aggregate_train(1, replies))


def clip_in_place(replies: list[Message]) -> None:
    for reply, values in zip(replies, clipped(read(replies), np.float32(0.25)), strict=True):
        reply.content["arrays"] = record(values)


def reweight(replies: list[Message]) -> None:
    replies[0].content["metrics"]["num-examples"] = 1


def test_a_strategy_may_look_at_replies_before_flower_averages_them() -> None:
    batch = Batch(drawn())
    assert batch.aggregate(Wrapper(batch, read))[0]
    assert "these are placeholders" in batch.supervisor.notes()[0]


@pytest.mark.parametrize(
    ("prepare", "cause"),
    [(clip_in_place, "reads single updates"), (list.pop, "only 2 of 3"), (reweight, "no owner has declared")],
)
def test_replies_that_were_changed_or_chosen_are_refused(prepare: Any, cause: str) -> None:
    batch = Batch(drawn())
    with pytest.raises(mailbox.TrainingOverError, match=cause):
        batch.aggregate(Wrapper(batch, prepare))


def test_a_strategy_that_rejects_the_replies_is_refused() -> None:
    batch = Batch(drawn())
    with pytest.raises(mailbox.TrainingOverError):
        batch.aggregate(Own(lambda singles, examples, model: model, batch.model))


@pytest.mark.parametrize("strategy", [flowers.FedMedian(), flowers.FedTrimmedAvg(beta=0.4), flowers.Krum()])
def test_flowers_robust_strategies_are_refused_early_and_by_their_results(strategy: Any) -> None:
    with pytest.raises(mailbox.TrainingOverError, match="needs each cluster's own update"):
        strategies.check(strategy)
    with pytest.raises(mailbox.TrainingOverError):
        Batch(drawn()).aggregate(strategy)


def test_a_subclass_that_replaces_the_median_is_not_refused_for_its_name() -> None:
    class Averaging(flowers.FedMedian):
        def aggregate_train(self, server_round: int, replies: Any) -> Any:
            return flowers.FedAvg.aggregate_train(self, server_round, replies)

    strategies.check(Averaging())
    batch = Batch(drawn())
    assert batch.aggregate(Averaging())[0]["w"].numpy() == pytest.approx(batch.real)


def test_an_own_loop_is_judged_by_the_first_new_model_that_it_shows() -> None:
    batch = Batch(drawn())
    median = np.median(read(batch.replies), 0)
    batch.supervisor.shown({"arrays": record(batch.model)})
    with pytest.raises(mailbox.TrainingOverError, match="The ServerApp reads single updates"):
        batch.supervisor.shown({"model": record(median)})
    assert "did not see each result" in batch.supervisor.notes()[0]


def test_a_reply_that_is_passed_on_as_the_model_is_refused() -> None:
    batch = Batch(drawn())
    with pytest.raises(mailbox.TrainingOverError):
        batch.supervisor.shown({"arrays": batch.replies[0].content["arrays"]})


def tables(count: int) -> Iterator[np.ndarray]:
    counts = np.random.default_rng(count).integers(0, 400, (count, 2, 6))
    yield from (counts, counts.astype("float32"), counts.astype("float64"), counts[:, 0, 0])


@pytest.mark.parametrize("count", [3, 100])
def test_replies_add_up_to_a_sum_exactly_and_anything_may_follow_from_it(count: int) -> None:
    for singles in tables(count):
        batch = Batch(singles, range(1, count + 1), is_summed=True)
        for total in (sum(read(batch.replies)), np.sum(read(batch.replies)[::-1], 0)):
            assert (total.dtype, total.tolist()) == (singles.dtype, singles.sum(0).tolist())
        for result in (total, total / count, total / total.sum(), np.zeros_like(total)):
            batch.supervisor.shown({"table": record(result)})
        assert "only their sum is real" in batch.supervisor.notes()[0]


@pytest.mark.parametrize("rule", [WRONG["median"], WRONG["largest"], WRONG["first"], RIGHT["numpy"]])
def test_other_combinations_of_a_sum_are_refused(rule: Rule) -> None:
    for singles in tables(3):
        batch = Batch(singles, is_summed=True)
        result = rule(read(batch.replies), batch.examples, batch.model)
        with pytest.raises(mailbox.TrainingOverError, match="does not add it up"):
            batch.supervisor.shown({"table": record(result)})


def test_fedavg_cannot_weight_a_sum() -> None:
    with pytest.raises(mailbox.TrainingOverError, match="weights array w by num-examples"):
        Batch(next(tables(3)), is_summed=True).aggregate(flowers.FedAvg())


@pytest.mark.parametrize(
    ("largest_steps", "named"),
    [({"a": 10**6, "frozen": 0}, None), ({"a": 10**6, "b": -20}, "b"), ({"a": 0, "b": 0}, "a, b")],
)
def test_the_rounding_is_stated_with_the_arrays_for_which_it_matters(
    largest_steps: dict[str, int], named: str | None
) -> None:
    seen = rounding.Rounding()
    for name, steps in largest_steps.items():
        seen.see(updates.Slot("arrays", name, "float32", (2,), SCALE, is_whole=False), np.array([0, steps]))
    seen.end_batch(members=4, weight=100)
    error, *warnings = seen.notes()
    assert "by up to 1.2e-09" in error
    assert [f"of {named};" in warning for warning in warnings] == ([True] if named else [])
