"""What the gate's privacy step passes to the mechanism, the budget and the disk."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import fcntl
import os
import shutil

import numpy as np
import pytest

from edge_agent.gate import routes
from edge_agent.gate.filtering import reading
from edge_agent.gate.filters import replies
from edge_agent.gate.privacy import budget_file, mechanism, step, trainer, turns
from edge_agent.policy.privacy import budget, integer_grid
from federation.api.owner_rules.release import MetricRounds, Release
from federation.masks import messages, rules
from federation.policy.members import Masks
from tests.fakes import filtered_edge, system_calls
from tests.unit.edge_agent.gate.private_edges import PrivateEdge, protection, values

DEMANDED = Masks(known_keys=())


class Gate:
    def __init__(self, state, *, masks=DEMANDED, release=None, epsilon=None, **privacy):
        allowed = PrivateEdge(state).decide("a", protection(**privacy), release=release, epsilon=epsilon)
        self.release, self.terms = allowed.release, allowed.privacy
        route = routes.Route(
            name="a", namespace="lab", training="a", uid="a", rounds=2, dataset="rows", rule="rule",
            aggregator_address="", aggregator_server_name="", credential_directory=state,
            release=self.release, masks=masks,
        )  # fmt: skip
        self.step = step.PrivacyStep(route, self.terms, state)
        self.sums = routes.locate_state(state, "a") / "sums"

    def read(self, message_id="m", kind="train", size=3):
        message = filtered_edge.message_of_own_round(
            message_id, {"weights": np.zeros(size), "count": np.zeros(1)}, kind
        )
        return reading.read_request(message, self.release, examples=40, is_last_round=True, filter_names=())

    async def answer(self, request, meanwhile=lambda: None):
        async def ask(copy):
            meanwhile()
            reply = request.unchanged.with_changes(lambda zeros: zeros + 0.01)
            return dataclasses.replace(reply, metrics={"accuracy": 0.9})

        return await self.step.combine(request, ask)


async def test_the_offered_noise_is_that_of_an_unshared_update(tmp_path):
    gate = Gate(tmp_path)
    offered = gate.step.compute_needed_noise()
    update = values(await gate.answer(gate.read(size=20_000)))
    assert update.std() == pytest.approx(offered.sigma * offered.step, rel=0.05)
    await gate.answer(gate.read("last"))
    assert gate.step.compute_needed_noise().sigma == 1


async def answer_round(gate, kind, number, attempt=0):
    message = filtered_edge.message(
        f"{kind}-{number}-{attempt}", {"weights": np.full(3, float(number))}, kind
    )
    return await gate.answer(
        reading.read_request(message, gate.release, examples=40, is_last_round=True, filter_names=())
    )


async def test_a_repeated_evaluation_takes_nothing_from_the_updates(tmp_path):
    rule = Gate(tmp_path / "usual").release.model_copy(update={"metrics": MetricRounds.EACH_ROUND})
    gate = Gate(tmp_path, release=rule)
    for number in (1, 2):
        assert (await answer_round(gate, "evaluate", number)).metrics
    with pytest.raises(replies.Refused, match="budget"):
        await answer_round(gate, "evaluate", 2, attempt=1)


async def test_repeats_of_the_last_round_end_before_they_spend_rounding_errors(tmp_path):
    """Each repeat takes half of the rest. A float could be halved more than 50 times."""
    gate = Gate(tmp_path)
    await answer_round(gate, "train", 1)
    with contextlib.suppress(replies.Refused):
        for attempt in range(50):
            await answer_round(gate, "train", 2, attempt)
    assert 10 < attempt < 40


@pytest.mark.parametrize("masks", [None, Masks()])
def test_noise_is_not_shared_with_strangers(tmp_path, masks):
    assert Gate(tmp_path, masks=masks).step.compute_needed_noise() is None


async def test_a_rounded_update_gets_all_its_noise_first(tmp_path):
    gate = Gate(tmp_path, release=Release(arrays=("*",), round_to="0.03125"))
    assert gate.step.compute_needed_noise() is None
    assert gate.step.load_filters(gate.release)
    reply = await gate.answer(gate.read(size=200))
    assert values(reply).any() and not (values(reply) % 0.03125).any()
    assert reply.passed == ("arrays", "privacy")


async def test_the_copies_changes_and_metrics_reach_the_reply(tmp_path):
    gate = Gate(tmp_path)
    quiet = rules.SharedNoise(messages.Noise(step=1, sigma=1e9), 0.0, b"")
    update = await gate.answer(dataclasses.replace(gate.read(), shared_noise=quiet))
    evaluation = await gate.answer(dataclasses.replace(gate.read("e", "evaluate.own"), shared_noise=quiet))
    assert values(update) == pytest.approx(0.01, rel=1e-3)
    assert evaluation.metrics == pytest.approx({"accuracy": 0.9})


@pytest.mark.parametrize("shared", [None, rules.SharedNoise(messages.Noise(step=1, sigma=1e9), 1e9, b"")])
async def test_what_a_gate_remembers_does_not_remove_noise_on_which_others_rely(tmp_path, shared):
    gate = Gate(tmp_path)
    request = gate.read()
    remembered = request.unchanged.with_earlier_integers({"count"})
    reply = await gate.answer(dataclasses.replace(request, unchanged=remembered, shared_noise=shared))
    (counter,) = (array for array in reply.arrays if array.name == "count")
    assert counter.noisy_steps.any() == (shared is not None)


def test_each_array_of_a_model_of_integers_gets_its_own_part_of_the_sum():
    message = filtered_edge.message("m", {name: np.zeros(2, int) for name in "abc"})
    request = reading.read_request(
        message, Release(arrays=("*",)), examples=1, is_last_round=False, filter_names=()
    )
    reply = mechanism.Changes(request.unchanged, 0.1).reply(np.arange(6), 1)
    assert [array.noisy_steps.tolist() for array in reply.arrays] == [[0, 1], [2, 3], [4, 5]]


async def test_a_model_with_too_many_values_is_refused(tmp_path):
    gate = Gate(tmp_path, release=Release(arrays=("*",), maximum_array_bytes=1 << 24))
    with pytest.raises(replies.Refused, match="trains at most 1,048,576 values"):
        await gate.answer(gate.read(size=step.MAXIMUM_VALUES))
    assert values(await gate.answer(gate.read(size=step.MAXIMUM_VALUES - 1))).size == step.MAXIMUM_VALUES


@pytest.mark.looptime
@pytest.mark.parametrize("is_sum_lost", [False, True])
async def test_neither_a_reply_nor_an_error_leaves_before_the_fixed_time(tmp_path, is_sum_lost):
    gate, clock = Gate(tmp_path, replyTime="Fixed", turnSeconds=10), asyncio.get_running_loop().time
    began = clock()
    if is_sum_lost:
        with pytest.raises(replies.Refused):
            await gate.answer(gate.read(), lambda: shutil.rmtree(gate.sums, ignore_errors=True))
    else:
        await gate.answer(gate.read())
    assert clock() - began >= 10 + turns.FINISHING_SECONDS - 1e-6


async def test_two_gates_that_answer_one_message_at_once_send_one_sum(tmp_path):
    gates = [Gate(tmp_path), Gate(tmp_path)]
    first, second = await asyncio.gather(*(gate.answer(gate.read()) for gate in gates))
    assert np.array_equal(values(first), values(second))


async def test_the_charge_and_the_sum_are_on_the_disk_before_the_reply(tmp_path, monkeypatch):
    gate, synced = Gate(tmp_path), set()

    system_calls.before(monkeypatch, "fsync", lambda descriptor: synced.add(os.fstat(descriptor).st_ino))
    await gate.answer(gate.read())
    (stored,) = gate.sums.iterdir()
    assert {path.stat().st_ino for path in (stored, tmp_path / budget.FILE)} <= synced
    assert (len(stored.name), gate.sums.stat().st_mode & 0o777) == (32, 0o700)


def test_the_budgets_lock_excludes_other_processes(tmp_path):
    file = budget_file.BudgetFile(tmp_path / "gate")
    with file.locked(), file.path.with_suffix(".lock").open() as lock, pytest.raises(BlockingIOError):
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    assert file.path.parent.stat().st_mode & 0o777 == 0o700


def test_a_running_gate_notices_that_its_whole_volume_is_empty(tmp_path):
    file = budget_file.BudgetFile(tmp_path / "gate")
    with file.locked():
        file.write(budget.Ledger(accounts={}))
    shutil.rmtree(tmp_path / "gate")
    with pytest.raises(budget_file.BudgetLost):
        file.read(protection())


@pytest.mark.parametrize(("allowance", "count", "cost"), [(3, 3, 1), (3, 1, 0), (0.5, 3, 0)])
def test_no_reply_is_paid_beyond_the_rounds_or_the_allowance(allowance, count, cost):
    account = budget.Account(charges={budget.Kind.ARRAYS: {"first": 1.0}})
    assert account.compute_next_cost(budget.Kind.ARRAYS, allowance, count) == cost


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("size", [0, 2])
def test_no_change_is_clipped_to_no_steps(size):
    assert integer_grid.clip(np.zeros(size), 0.1).tolist() == [0] * size


def test_the_mark_of_the_budget_file_is_synced(tmp_path, monkeypatch):
    had_mark = []
    system_calls.before(monkeypatch, "fsync", lambda _: had_mark.append((tmp_path / "has-budgets").exists()))
    file = budget_file.BudgetFile(tmp_path)
    with file.locked():
        file.write(budget.Ledger(accounts={}))
    assert had_mark[-1]


async def test_a_restarted_gate_notices_an_older_budget_file(tmp_path):
    gate, file = Gate(tmp_path), tmp_path / budget.FILE
    await gate.answer(gate.read("first"))
    older, restarted = file.read_bytes(), Gate(tmp_path)
    await restarted.answer(gate.read("second"))
    file.write_bytes(older)
    with pytest.raises(replies.Refused, match="owner restores"):
        await restarted.answer(gate.read("third"))


async def test_a_changed_share_of_metrics_does_not_raise_the_allowance(tmp_path):
    gate = Gate(tmp_path, epsilon="1")
    without_metrics = gate.release.model_copy(update={"metric_names": ()})
    for message_id in ("first", "second"):
        await gate.answer(dataclasses.replace(gate.read(message_id), release=without_metrics))
    with pytest.raises(replies.Refused, match="allows no further reply"):
        await gate.answer(gate.read("evaluation", "evaluate"))


def test_a_metric_that_a_trainer_omits_adds_nothing():
    question = trainer.Metrics(replies.Reply(), protection().privacy.metrics)
    assert not question.compute_contribution(replies.Reply(claimed_steps=integer_grid.STEPS)).any()


async def test_a_gate_adds_the_noise_that_has_become_necessary_since_its_offer(tmp_path):
    """It has offered three fifths of today's need, and the others cover that. Four fifths are missing."""
    gate = Gate(tmp_path)
    needed = gate.step.compute_needed_noise()
    shared = rules.SharedNoise(messages.Noise(step=needed.step, sigma=0.6 * needed.sigma), 0.0, b"")
    update = values(await gate.answer(dataclasses.replace(gate.read(size=20_000), shared_noise=shared)))
    assert update.std() == pytest.approx(0.8 * needed.sigma * needed.step, rel=0.05)
