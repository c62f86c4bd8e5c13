"""The guarantee for one person in the values that leave, and the budget that pays for it."""

from __future__ import annotations

import asyncio
import dataclasses
import math
import shutil
import statistics
import threading

import numpy as np
import pytest

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.sample_and_aggregate import admission, pinning
from edge_agent.gate import routes
from edge_agent.gate.filtering import drafts, reading
from edge_agent.gate.filters import replies
from edge_agent.gate.privacy import mechanism, notes, turns
from edge_agent.policy import decision
from edge_agent.policy.privacy import accountant, budget, integer_grid
from federation.api.owner_rules.release import Release
from federation.masks import messages, rules
from federation.wire.encoding import codec
from tests.fakes import filtered_edge
from tests.unit.edge_agent.gate.private_edges import PrivateEdge, protection, values

DELTA = 1e-5


@pytest.fixture
def edge(tmp_path):
    return PrivateEdge(tmp_path / "gate")


def changes_question(size=1):
    message = filtered_edge.message("m", {"weights": np.zeros(size)})
    request = reading.read_request(
        message, Release(arrays=("*",)), examples=1, is_last_round=False, filter_names=()
    )
    return mechanism.Changes(request.unchanged, 0.1)


@pytest.mark.parametrize(
    ("cost", "delta", "epsilon"),
    [(1.0, 1e-5, 4.377178), (20 / 36, 1e-9, 4.474694), (500 / 6400, 1e-3, 0.676003)],
)
def test_the_accountant_gives_the_epsilons_of_dp_accounting(cost, delta, epsilon):
    assert accountant.compute_epsilon(cost, delta) == pytest.approx(epsilon, abs=1e-6)
    assert accountant.compute_cost(epsilon, delta) == pytest.approx(cost, rel=1e-5)


@pytest.mark.parametrize(
    ("members", "informed", "epsilon"), [(3, 1, 3.7), (3, 2, 5.4), (4, 1, 3.5), (4, 2, 4.3)]
)
def test_the_manuals_epsilons_against_members_that_know_their_noise(members, informed, epsilon):
    growth = budget.METRICS_SHARE + (1 - budget.METRICS_SHARE) * members / (members - informed)
    assert round(accountant.compute_epsilon(growth * accountant.compute_cost(3, DELTA), DELTA), 1) == epsilon


def test_the_manuals_standard_deviations():
    cost, share = accountant.compute_cost(3, DELTA), budget.METRICS_SHARE
    metrics = mechanism.Metrics(replies.Reply(), protection().privacy.metrics)
    one_deviation = np.array([round(mechanism.compute_sigma(cost * share))])
    assert round(metrics.reply(one_deviation, 30).metrics["accuracy"] - 0.5, 2) == 0.15
    assert (
        round(mechanism.compute_sigma(cost * (1 - share) / 20) * mechanism.compute_step(0.1, 30), 3) == 0.044
    )


def test_no_change_is_longer_than_the_clipping_norm_after_rounding():
    rng = np.random.default_rng(1)
    for _ in range(300):
        change = rng.normal(size=rng.choice([1, 2, 31, 5000])) * 10.0 ** rng.choice([-320, -2, 0, 200, 307])
        steps = integer_grid.clip(change, 0.1)
        assert int(steps @ steps) <= integer_grid.STEPS**2
    assert integer_grid.clip(np.array([0.025, -0.05]), 0.1).tolist() == [
        integer_grid.STEPS // 4,
        -integer_grid.STEPS // 2,
    ]
    assert not any(integer_grid.clip(np.array([1.0, value]), 0.1).any() for value in (math.nan, math.inf))


async def test_two_gates_with_equal_state_add_different_noise(tmp_path):
    updates = set()
    for _ in range(2):
        answer = PrivateEdge(tmp_path / "gate").training()
        updates.add(values(await answer("m")).tobytes())
        shutil.rmtree(tmp_path / "gate")
    assert len(updates) == 2


def test_noise_is_gaussian_and_belongs_to_one_secret_message_and_sum():
    zeros = np.zeros(100_000, np.int64)
    noise = mechanism.add_noise(zeros, 1e5, b"secret", b"m")
    for deviations in (-3, -1, 0, 2):
        assert np.mean(noise < deviations * 1e5) == pytest.approx(
            statistics.NormalDist().cdf(deviations), abs=0.004
        )
    assert (mechanism.add_noise(zeros, 1e5, b"secret", b"m") == noise).all()
    for arguments in (
        (zeros + 1, 1e5, b"secret", b"m"),
        (zeros, 2e5, b"secret", b"m"),
        (zeros, 1e5, b"x", b"m"),
    ):
        assert abs(np.corrcoef(noise, mechanism.add_noise(*arguments))[0, 1]) < 0.02


@pytest.mark.promise("No app tells two versions of a person apart better than epsilon allows")
@pytest.mark.parametrize("kind", ["arrays", "metrics"])
@pytest.mark.parametrize(("noise_factor", "is_broken"), [(1.0, False), (0.8, True)])
def test_the_best_attack_on_neighbouring_data_sets(kind, noise_factor, is_broken):
    """The person's copy pulls as far as it can, in a direction that shows the person's secret bit."""
    trials, cost = 5000, accountant.compute_cost(3, DELTA)
    question = (
        changes_question()
        if kind == "arrays"
        else mechanism.Metrics(replies.Reply(), protection().privacy.metrics)
    )
    sigma, right = mechanism.compute_sigma(cost) * noise_factor, 0
    for pull in (-1e30, 1e30):
        reply = question.unchanged.with_changes(lambda zeros, pull=pull: zeros + pull)
        total = question.compute_contribution(dataclasses.replace(reply, metrics={"accuracy": pull}))
        right += sum(
            mechanism.add_noise(total, sigma, b"%d" % trial, b"m")[0] * pull > 0 for trial in range(trials)
        )
    advantage = right / (2 * trials) - accountant.compute_best_guess(cost)
    margin = 3 * 0.5 / math.sqrt(2 * trials)
    assert advantage > -margin, "the attack is as strong as any"
    assert (advantage > margin) == is_broken


async def test_the_noise_that_leaves_is_what_was_charged(edge):
    answer, size = edge.training(release=Release(arrays=("*",), metrics="Never", clip_norm="2")), 100_000
    sent = [values(await answer(message_id, size=size)) for message_id in "ab"]
    observed_cost = sum((2 * 2 / 4 / change.std()) ** 2 for change in sent)
    assert accountant.compute_epsilon(observed_cost, DELTA) == pytest.approx(3, rel=0.02)
    assert edge.spent() == "3"


@pytest.mark.promise("Each copy of an app sees only its own persons, and the hub sees none of its failures")
@pytest.mark.looptime
@pytest.mark.parametrize("fault", ["none", "fails", "raises", "nan", "hangs", "slow", "outlasts"])
async def test_a_copy_changes_neither_the_time_nor_the_other_copies(tmp_path, fault):
    question, clock, start_times = changes_question(), asyncio.get_running_loop().time, {}
    began = clock()

    async def ask(copy):
        start_times[copy] = round(clock() - began, 3), notes.read(tmp_path, notes.TURN)
        behaviour = fault if copy == 0 else "none"
        try:
            await asyncio.sleep({"hangs": 1e6, "outlasts": 1e6, "slow": 9}.get(behaviour, 1))
        finally:  # as a thread that still filters the reply
            await asyncio.sleep(11 if behaviour == "outlasts" else 0)
        if behaviour == "raises":
            raise OSError("its reply is unreadable")
        change = math.nan if behaviour == "nan" else 5.0
        return None if behaviour == "fails" else question.unchanged.with_changes(lambda zeros: zeros + change)

    schedule = turns.Turns(protection(replyTime="Fixed", turnSeconds=10, copiesAtOnce=3), tmp_path)
    total = await schedule.compute_total(question, ask)
    assert (clock() - began, notes.read(tmp_path, notes.TURN)) == (pytest.approx(20), 0)
    await schedule.await_reply_time()
    assert clock() - began == pytest.approx(20 + turns.FINISHING_SECONDS)
    assert start_times == {0: (0, 0), 1: (0, 0), 2: (0, 0), 3: (10, 1)}
    assert values(question.reply(total, 4)) == pytest.approx(0.1 if fault in ("none", "slow") else 0.075)


async def test_a_reply_is_read_beside_the_event_loop(tmp_path):
    question, threads = changes_question(), set()

    async def ask(copy):
        return question.unchanged.with_changes(lambda zeros: threads.add(threading.current_thread()) or zeros)

    await turns.Turns(protection(), tmp_path).compute_total(question, ask)
    assert threads
    assert threading.current_thread() not in threads


async def test_a_message_is_charged_when_the_copies_are_asked_and_once_despite_a_restart(edge):
    asked = asyncio.Event()
    interrupted = asyncio.create_task(edge.training()("m", asked=asked))
    await asked.wait()
    spent = edge.spent()
    assert spent != "0"
    interrupted.cancel()
    await asyncio.wait({interrupted})
    first = values(await edge.training()("m", 1.0))
    assert (values(await edge.training()("m", -1.0)) == first).all()
    assert edge.spent() == spent


@pytest.mark.parametrize(
    "counter", [{"batches": np.zeros(1, np.int64)}, {"num_batches_tracked": np.zeros(1)}]
)
def test_a_counter_beside_the_weights_neither_uses_the_norm_nor_gets_noise(counter):
    message = filtered_edge.message("m", {"weights": np.zeros(1), **counter})
    request = reading.read_request(
        message, Release(arrays=("*",)), examples=1, is_last_round=False, filter_names=()
    )
    question = mechanism.Changes(request.unchanged, 0.1)
    total = question.compute_contribution(request.unchanged.with_changes(lambda zeros: zeros + 100))
    assert total.tolist() == [integer_grid.STEPS, 0]
    reply = dataclasses.replace(question.reply(total + integer_grid.STEPS, 1), passed=("privacy",))
    assert values(reply) == pytest.approx([0.2, 0])
    assert {"NoiseAdded", "CountersUnchanged"} <= set(drafts.draft_reply(request, reply).header.notices)


@pytest.mark.parametrize(
    ("metrics", "release", "is_last_round", "notice"),
    [
        ([], None, True, "PrivateMetricsWithheld"),
        ([{"name": "f1"}], Release(arrays=("*",)), True, "PrivateMetricsWithheld"),
        ([{"name": "accuracy"}], None, False, "PrivateMetricsPostponed"),
        ([{"name": "accuracy"}], Release(arrays=("*",), metrics="Never"), True, "MetricsWithheld"),
    ],
)
def test_a_notice_blames_the_release_only_if_it_withholds_the_metrics(
    edge, metrics, release, is_last_round, notice
):
    applied = edge.decide("a", protection(metrics=metrics), release=release).release
    message = filtered_edge.message("m", {"weights": np.zeros(1)}, "evaluate")
    request = reading.read_request(message, applied, examples=1, is_last_round=is_last_round, filter_names=())
    reply = dataclasses.replace(request.unchanged, passed=("privacy",))
    assert list(drafts.draft_reply(request, reply).header.notices) == [notice]


@pytest.mark.parametrize("shape", [(3, 1, 4), (2,) * 18, (3, 2000), (1100, 1000)])
def test_an_array_in_fortran_order_has_the_same_values(shape):
    array = np.arange(float(math.prod(shape))).reshape(shape)
    message = filtered_edge.message("m", {"weights": np.asfortranarray(array)})
    layout, read = reading.open_array(message, next(iter(codec.entries_of(message.header))))
    assert layout.fortran_order
    assert np.array_equal(read(2, min(array.size, 9000)), array.ravel()[2:9000])


async def test_a_repeated_message_gets_the_same_reply_for_free_whatever_the_app_says(edge):
    first, spent = values(await edge.training()("m", 1.0)), edge.spent()
    assert (values(await edge.training()("m", -1.0)) == first).all()
    shutil.rmtree(routes.locate_state(edge.state))
    with pytest.raises(replies.Refused, match="answered before"):
        await edge.training()("m", 1.0)
    assert edge.spent() == spent


async def test_a_hub_gets_only_the_stated_rounds_and_metrics_once(edge):
    answer = edge.training()
    assert not (await answer("early", kind="evaluate", is_last_round=False)).metrics
    assert edge.spent() == "0"
    for message_id in "ab":
        reply = await answer(message_id)
        assert (reply.metrics, reply.claimed_examples) == ({}, None)
    assert list((await answer("last", math.nan, kind="evaluate")).metrics) == ["accuracy"]
    for kind, cause in (("train", "no further"), ("evaluate", "no further"), ("query", "no queries")):
        with pytest.raises(replies.Refused, match=cause):
            await edge.training(rounds=50)("invented", kind=kind)
    assert edge.spent() == "3"


async def test_the_gate_keeps_the_budget_even_if_too_many_trainings_were_admitted(edge):
    trainings = [PrivateEdge(edge.state).training(uid, rounds=1) for uid in "abc"]
    outcomes = await asyncio.gather(*(answer("m") for answer in trainings), return_exceptions=True)
    assert sorted(type(outcome).__name__ for outcome in outcomes) == ["Refused", "Refused", "Reply"]


@pytest.mark.promise("A training that would exceed a dataset's budget is refused before it starts")
async def test_a_refusal_names_what_fits_beside_a_running_training(edge):
    data = protection(epsilon="4")
    await edge.training("a", data, release=Release(arrays=("*",), epsilon="3"))("m")
    restarted = PrivateEdge(edge.state)
    restarted.assigned = edge.assigned
    for agent in (edge, restarted):
        refusal = agent.decide("b", data, epsilon="3", rounds=20)
        assert refusal.reason == "PrivacyBudgetExceeded"
        assert "allows 13 of 20 rounds" in refusal.message
    assert edge.decide("b", data, epsilon=refusal.message.split('"')[1], rounds=13).privacy
    assert edge.decide("c", data, epsilon="1").reason == "PrivacyBudgetExceeded"
    del edge.assigned["a"]
    assert edge.decide("c", data, epsilon="1").privacy, "what a deleted training has not spent is free"


async def test_a_failed_training_reserves_nothing_and_its_retry_displaces_nobody(edge):
    await edge.training("a", rounds=100)("m")
    edge.decide("a", protection(), failed=True)
    await edge.training("b", epsilon="1")("m")
    assert edge.decide("a", protection()).reason == "PrivacyBudgetExceeded"
    restarted = PrivateEdge(edge.state)
    restarted.assigned = edge.assigned
    assert restarted.decide("b", protection(), epsilon="1").privacy
    assert restarted.decide("a", protection()).reason == "PrivacyBudgetExceeded"


async def test_a_retried_training_reserves_again(edge):
    await edge.training("a", rounds=100)("m")
    edge.decide("a", protection(), failed=True)
    assert edge.decide("a", protection()).privacy
    restarted = PrivateEdge(edge.state)
    restarted.assigned = edge.assigned
    assert restarted.decide("b", protection(), epsilon="1").reason == "PrivacyBudgetExceeded"


def test_the_owner_reads_each_reservation_and_a_team_only_its_own_names(edge):
    edge.decide("first", protection(), epsilon="1")
    edge.decide("secret", protection(), epsilon="2", team="oncology")
    refusal = edge.decide("third", protection()).message
    assert "a training of another team (epsilon 2), lab/first (epsilon 1)" in refusal
    assert "secret" not in refusal and "oncology" not in refusal
    status = edge.admission.status(protection(), edge.assigned.values()).message
    assert "lab/first (epsilon 1), oncology/secret (epsilon 2)" in status
    free = refusal.split('"')[1]
    assert f"another training can get epsilon {free} per row;" in status


async def test_a_new_name_or_volume_is_no_new_budget(edge):
    await edge.training(epsilon="1")("m")
    await edge.training("b", protection("renamed"), epsilon="1")("m")
    spent = edge.spent()
    for name, path in (
        ("rows", "/moved"),
        ("renamed", "/moved"),
        ("new", "/srv//rows/2026"),
        ("new", "/srv"),
    ):
        assert PrivateEdge(edge.state).spent(protection(name, path)) == spent != "0"
    assert edge.spent(protection("rows-2", "/srv/rows-2")) == "0"


@pytest.mark.promise("A lost budget file stops sending")
@pytest.mark.parametrize("loss", ["file", "volume", "older copy", "damage"])
async def test_nothing_leaves_after_a_loss_until_the_owner_states_what_was_spent(edge, loss):
    answer, file = edge.training(rounds=5), edge.state / budget.FILE
    await answer("a")
    older = file.read_bytes()
    await answer("b")
    spent = edge.spent()
    if loss == "volume":
        shutil.rmtree(edge.state)
    elif loss == "file":
        file.unlink()
    else:
        file.write_bytes(older if loss == "older copy" else b"{}")
    with pytest.raises(replies.Refused, match="owner restores"):
        await answer("c")
    restarted = PrivateEdge(edge.state, edge.witnessed if loss in ("volume", "older copy") else {})
    assert restarted.decide("b", protection("renamed"), epsilon="1").reason == "PrivacyBudgetLost"
    assert restarted.admission.status(protection()).left_epsilon == "0"
    file.unlink(missing_ok=True)
    await restarted.training("b", protection(spentBefore=spent), epsilon="1")("m")
    assert float(restarted.spent(protection(spentBefore=spent))) > float(spent)


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ({"rounds": 0}, "num-server-rounds"),
        ({"use": decision.Use.EVALUATION}, "no model service"),
        ({"training": "compare-rows"}, "statistics do not leave"),
        ({"declared_examples": None}, "public weight"),
        *(({"epsilon": text}, "at least 0.01") for text in ("nan", "-1", "0", [3])),
        ({"epsilon": "1e99"}, "0 of 2 rounds"),
    ],
)
def test_what_cannot_be_private_is_refused(edge, options, cause):
    assert cause in edge.decide("a", protection(), **options).message


def test_an_epsilon_that_nothing_would_enforce_is_refused(edge):
    message = edge.decide("a", None, release=Release(epsilon="3")).message
    assert (
        message.startswith('Rule "rule" on north sets release.epsilon') and "has no spec.privacy" in message
    )
    edge.admission = admission.Admission(edge.state, {}, "the gate has no PVC")
    assert "cannot be stored: the gate has no PVC" in edge.decide("a", protection()).message


def test_a_training_keeps_its_division_and_its_data_set(edge):
    directory = routes.locate_state(edge.state, client_workloads.make_name("a", "a"))
    pinning.write(directory, pinning.Pin(settings=pinning.settings_of(protection())))
    assert edge.decide("a", protection(epsilon="5", copiesAtOnce=1)).privacy
    for changed in (None, protection(parts=5), protection(recordKey="id"), protection("other")):
        assert "start another training" in edge.decide("a", changed).message


def test_each_copy_gets_the_rule_with_a_time_grid_and_without_the_minimum(edge):
    rule = Release(arrays=("weights",), minimum_examples=11, reply_interval_seconds=0)
    applied = edge.decide("a", protection(replyTime="Fixed"), release=rule).release
    assert applied == Release(arrays=("weights",), metric_names=("accuracy",), reply_interval_seconds=1)


async def test_a_sum_with_a_share_of_noise_is_repeated_only_for_its_own_round(edge):
    answer = edge.training(rounds=3)
    share = rules.SharedNoise(messages.Noise(step=1, sigma=1e9), 1000.0, b"first")
    first = values(await answer("m", size=999, shared=share))
    assert np.array_equal(values(await answer("m", size=999, shared=share)), first)
    second = values(await answer("m", size=999, shared=dataclasses.replace(share, round_digest=b"second")))
    assert not np.array_equal(second, first)
    assert values(await answer("m", size=999)).std() > 100 * first.std()
