"""The guarantee for one person in the noisy sums of a reviewed trainer."""

import dataclasses
import math
import runpy

import numpy as np
import pytest

from edge_agent.gate import routes
from edge_agent.gate.filtering import reading
from edge_agent.gate.filters import chain, replies
from edge_agent.gate.privacy import budget_file, mechanism, step
from edge_agent.policy.privacy import accountant, integer_grid
from federation.flower import messages as flower_messages
from federation.masks import messages, rules
from hanse.projects.scaffolding import private_template
from tests.fakes import filtered_edge, trainers

CLIPPING = runpy.run_path(str(private_template.SOURCE / "app/trainer/clipping.py"))
DELTA = 1e-5


class Gate:
    def __init__(self, directory, release=None, rounds=3, **privacy):
        rule = trainers.RULE | ({"release": {"arrays": ["*"], **release}} if release else {})
        request = dataclasses.replace(trainers.REQUEST, rounds=rounds)
        self.allowed, self._directory = trainers.decided(rule, request=request, **privacy), directory
        route = routes.Route(
            name="a", namespace="lab", training="a", uid="a", rounds=rounds, dataset="rows", rule="trainer",
            aggregator_address="", aggregator_server_name="", credential_directory=directory,
        )  # fmt: skip
        self.step = step.PrivacyStep(route, self.allowed.privacy, directory)

    async def answer(self, message, content, shared=None):
        release = self.allowed.release
        request = reading.read_request(
            message, release, examples=trainers.PERSONS, is_last_round=True, filter_names=()
        )

        async def ask(copy):
            taken = reading.read_reply(request, filtered_edge.reply("m", content))
            return chain.apply(self.step.load_filters(release), taken)

        return await self.step.combine(dataclasses.replace(request, shared_noise=shared), ask)

    @property
    def spent(self):
        return budget_file.BudgetFile(self._directory).read(self.allowed.privacy).spent(self.allowed.privacy)


@pytest.mark.promise("No attack on a reviewed trainer's sums beats the epsilon that was charged")
@pytest.mark.parametrize(("noise_factor", "is_broken"), [(1.0, False), (0.85, True)])
async def test_the_best_attack_on_neighbouring_data_sets(tmp_path, noise_factor, is_broken):
    """Each value of the model is one trial, because its noise is independent of the others.

    In each trial, the two datasets differ in a person whose gradient is huge, and points up or down. The
    attacker knows all other persons, and adds up what all rounds have released.
    """
    trials, rounds, gate = 100_000, 4, Gate(tmp_path, {"metrics": "Never"}, rounds=4)

    def clipped(gradient):
        return CLIPPING["clipped"](np.array([gradient]), integer_grid.STEPS)

    others = [0.3, -2.0, 1e9, math.nan]
    known, down, up = (CLIPPING["total"](clipped, [*others, last], 1)[0] for last in (0.0, -1e30, 1e30))
    is_up, scores = np.arange(trials) % 2 == 0, np.zeros(trials)
    sigma = mechanism.compute_sigma(accountant.compute_cost(3, DELTA) / rounds)
    too_little = rules.SharedNoise(messages.Noise(step=1, sigma=sigma), sigma * noise_factor, b"")
    for number in range(rounds):
        message = filtered_edge.message_of_own_round(str(number), {"weights": np.zeros(trials, np.float32)})
        content = trainers.sums({"weights": np.where(is_up, up, down)})
        reply = await gate.answer(message, content, too_little if is_broken else None)
        scores += reply.arrays[0].noisy_steps - known

    assert accountant.compute_epsilon(gate.spent, DELTA) == pytest.approx(3)
    advantage = np.mean((scores > 0) == is_up) - accountant.compute_best_guess(gate.spent)
    margin = 5 * 0.5 / math.sqrt(trials)
    assert advantage > -margin, "the attack is as strong as any"
    assert (advantage > margin) == is_broken
    alarm = np.quantile(scores[~is_up], 0.99)
    assert 0.03 < np.mean(scores[is_up] > alarm) < math.exp(3) * 0.01


def test_the_shipped_clipping_bounds_any_gradient():
    rng = np.random.default_rng(1)
    for _ in range(300):
        vector = rng.normal(size=rng.choice([1, 2, 31, 5000])) * 10.0 ** rng.choice([-320, -2, 0, 30, 307])
        vector[0] = rng.choice([vector[0]] * 8 + [math.nan, math.inf])
        steps = CLIPPING["total"](
            lambda person: CLIPPING["clipped"](person, integer_grid.STEPS), [vector], vector.size
        )
        assert int(steps @ steps) <= integer_grid.STEPS**2
    assert CLIPPING["clipped"](np.array([0.25, -0.5]), 100).tolist() == [25, -50]


@pytest.mark.parametrize("weight", [0.0, 1e30, math.nan])
async def test_neither_the_hubs_weights_nor_the_release_touch_the_sum_before_its_noise(tmp_path, weight):
    gate = Gate(tmp_path, {"clipNorm": "1e-9", "integerClipNorm": "1"}, rounds=1, epsilon="100")
    message = filtered_edge.message("m", {"weights": np.full(10_000, weight)})
    reply = await gate.answer(message, trainers.sums({"weights": np.full(10_000, 30 * integer_grid.STEPS)}))
    assert reply.arrays[0].noisy_steps.mean() == pytest.approx(30 * integer_grid.STEPS, rel=1e-3)
    assert reply.arrays[0].noisy_steps.std() == pytest.approx(mechanism.compute_sigma(gate.spent), rel=0.05)


async def test_the_reply_is_the_model_plus_the_mean_change_of_the_declared_persons(tmp_path):
    gate = Gate(tmp_path, rounds=1, epsilon="100")
    message = filtered_edge.message("m", {"weights": np.full(10_000, 5.0)})
    content = trainers.sums({"weights": np.full(10_000, 10 * integer_grid.STEPS)}, **{"num-examples": 7})
    reply = await gate.answer(message, content)
    assert reply.arrays[0].values(0, 10_000).mean() == pytest.approx(
        5 + 0.1 * 10 / trainers.PERSONS, abs=1e-4
    )
    assert reply.claimed_examples is None
    assert reply.passed[-2:] == ("trainer", "privacy")


@pytest.mark.parametrize(
    "content",
    [
        filtered_edge.records({"weights": np.full(10_000, 2**30)}),
        trainers.sums({"weights": np.full(10_000, 2**30 + 0.5)}),
        trainers.sums({"weights": np.full(10_000, 2**60)}),
        trainers.sums({"weights": np.full(10_000, math.nan)}),
    ],
)
async def test_what_is_no_trainers_sum_leaves_as_noise_alone(tmp_path, content):
    gate = Gate(tmp_path)
    reply = await gate.answer(filtered_edge.message("m", {"weights": np.zeros(10_000)}), content)
    assert abs(reply.arrays[0].noisy_steps.mean()) < 0.06 * mechanism.compute_sigma(gate.spent)


async def test_the_noise_of_metrics_grows_with_their_number(tmp_path):
    names = [f"m{number}" for number in range(16)]
    metrics = [{"name": name} for name in names]
    gate = Gate(tmp_path, {"metrics": "EachRound", "metricNames": names}, 30, metrics=metrics, epsilon="100")
    half_of_the_persons = dict.fromkeys(names, trainers.PERSONS // 2 * integer_grid.STEPS)
    values = []
    for number in range(30):
        message = filtered_edge.message(str(number), {}, "evaluate")
        values += (await gate.answer(message, trainers.sums({}, **half_of_the_persons))).metrics.values()
    deviation = 2 * math.sqrt(16) / math.sqrt(gate.spent / 30) / trainers.PERSONS / 2
    low, median = np.quantile(values, [0.1587, 0.5])  # the upper end of the range cuts values off
    assert (median, median - low) == (pytest.approx(0.75, abs=0.06), pytest.approx(deviation, rel=0.35))


async def test_the_hub_cannot_get_one_sum_twice_or_fill_the_trainers_memory(tmp_path):
    gate, model = Gate(tmp_path), filtered_edge.records({"weights": np.zeros(3)})
    model["again"] = model["arrays"]
    twice = flower_messages.content_to_wire(model)
    twice.header.message_type = "train"
    large = filtered_edge.message("m", {"weights": np.zeros(3_000_000)}, "evaluate")
    for message, cause in ((twice, "same name"), (large, "16 MiB")):
        with pytest.raises(replies.Refused, match=cause):
            await gate.answer(message, trainers.sums({"weights": np.zeros(3, np.int64)}))
    assert gate.spent == 0
