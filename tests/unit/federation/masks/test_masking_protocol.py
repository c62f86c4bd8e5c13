"""The protocol between gates. The test is the hub, honest or not, and each gate restarts before each step."""

from __future__ import annotations

import dataclasses
import hashlib
import itertools
import random
from collections.abc import Collection, Iterable, Mapping

import numpy as np
import pytest

from federation.masks import keys, member, messages, ring, rules, shamir, unmasking
from federation.masks.messages import StepRefusedError
from tests.unit.federation.masks.masked_rounds import FLOAT32, QUESTION, SHAPE, MaskedRound


def trained(count: int, known: Mapping[int, Iterable[int]] = {}) -> MaskedRound:
    hub = MaskedRound(count, known=known)
    hub.invite(range(count))
    hub.train(range(count))
    return hub


@pytest.mark.parametrize(
    "count",
    [
        pytest.param(count, marks=() if count in (3, 4, 7, 11, 16, 40) else pytest.mark.full)
        for count in range(3, 41)
    ],
)
def test_the_sum_is_exact_with_as_many_drop_outs_as_the_threshold_allows(count: int) -> None:
    hub = MaskedRound(count)
    dropped = hub.random.sample(range(count), count - (count + 3) // 2)
    last_step = {index: (count + place) % 4 for place, index in enumerate(dropped)}
    offered, arrived, signers, holders = (
        [index for index in range(count) if last_step.get(index, 4) > step] for step in range(4)
    )
    hub.invite(offered)
    hub.train(arrived)
    signatures = hub.confirm(arrived, signers)
    shares = {holder: hub.reveal(arrived, signatures, holder) for holder in holders}

    total = hub.total(arrived, shares)

    assert np.array_equal(total.view("i4"), sum(hub.steps[index].view("i4").astype(int) for index in arrived))
    weights = [hub.gates[index].weight for index in arrived]
    average = ring.to_average(total, np.zeros(SHAPE), sum(weights), hub.scale)
    assert np.abs(average - np.average(hub.changes[arrived], 0, weights)).max() < 1e-6
    assert all(abs(np.corrcoef(hub.masked[index], hub.steps[index])[0, 1]) < 0.03 for index in arrived)
    shares.popitem()
    with pytest.raises(StepRefusedError, match="too few valid shares"):
        hub.total(arrived, shares)


def test_an_update_that_the_hub_calls_missing_stays_masked() -> None:
    hub, arrived = trained(4), [1, 2, 3]
    signatures = hub.confirm(arrived, range(4))
    private_key = shamir.combine(
        {holder: hub.reveal(arrived, signatures, holder).shares[0] for holder in range(4)}
    )
    assert keys.public_key(private_key) == hub.round.offers[0].mask_key
    masks = [
        dataclasses.replace(hub.round.pair_mask(0, private_key, other), is_added=False) for other in arrived
    ]
    rest = ring.Masker(masks, "arrays", "w", SHAPE, hub.scale).apply(hub.masked[0][: ring.BLOCK])
    assert abs(np.corrcoef(rest, hub.steps[0][: ring.BLOCK])[0, 1]) < 0.03
    with pytest.raises(StepRefusedError, match="signed another list"):
        hub.confirm(range(4), [1])
    with pytest.raises(StepRefusedError, match="has not signed that list"):
        hub.reveal(range(4), signatures, 1)


def test_invented_members_give_no_quorum_to_two_lists() -> None:
    hub = trained(9, dict.fromkeys(range(4), range(4)))
    assert set(hub.offered[0].sealed) == {0, 1, 2, 3}
    for arrived, signers in ((range(9), [0, 1]), (range(1, 9), [2, 3])):
        signatures = hub.confirm(arrived, signers)
        for invented in range(4, 9):
            signature = keys.sign(hub.gates[invented].signing_key, hub.arrivals(arrived).digest())
            signatures[invented] = messages.Signature(signature=signature)
        with pytest.raises(StepRefusedError, match="too few members have signed"):
            hub.reveal(arrived, signatures, signers[0])
        with pytest.raises(StepRefusedError, match="signed something else"):
            hub.reveal(arrived, dict.fromkeys(range(9), signatures[4]), signers[0])


def test_invented_members_hide_nobody() -> None:
    hub = trained(9, dict.fromkeys(range(4), range(4)))
    with pytest.raises(StepRefusedError, match="fewer known members"):
        hub.confirm([0, 1, *range(4, 9)], [3])
    with pytest.raises(StepRefusedError, match="demands 3 known members and knows 2 of the 9"):
        MaskedRound(9, known={0: [1]}).invite([0])


def test_a_known_member_that_believes_the_hub_hides_nobody_among_strangers() -> None:
    with pytest.raises(StepRefusedError, match="know each other"):
        trained(9, {0: [1, 2]})


def test_gates_that_got_different_models_send_nothing() -> None:
    hub = MaskedRound(3)
    hub.invite(range(3))
    with pytest.raises(StepRefusedError, match="another model"):
        hub.gate(0).accept(hub.round.view, bytes(32))
    hub.invite([1, 2], "a-2")
    hub.offered[0] = hub.gate(0).offer(
        hub.invitation.model_copy(update={"question": bytes(32)}), "a-2", bytes(32)
    )
    with pytest.raises(StepRefusedError, match="not signed for this round"):
        hub.gate(0).accept(hub.view(range(3)), bytes(32))


def test_an_update_for_another_view_is_not_unmasked() -> None:
    hub = MaskedRound(4)
    hub.invite(range(4))
    hub.train([0], hub.view(range(3)))
    hub.train([1, 2, 3])
    with pytest.raises(StepRefusedError, match="signed something else"):
        hub.confirm(range(4), [1])


def test_a_repeated_request_has_the_same_answer_and_masks_serve_one_update() -> None:
    hub = trained(4)
    offered, masked = hub.offered, hub.masked[0]
    hub.invite(range(4))
    hub.train([0])
    assert hub.offered == offered
    assert np.array_equal(hub.masked[0], masked)
    with pytest.raises(StepRefusedError, match="used for another update"):
        hub.train([0], hub.view(range(3)))
    hub.changes[0, 0] += 1
    with pytest.raises(StepRefusedError, match="used for another update"):
        hub.train([0])


def test_an_earlier_round_cannot_be_entered_again() -> None:
    hub = trained(3)
    earlier = hub.arrivals(range(3))
    hub.invite(range(3), "a.b-1")
    with pytest.raises(StepRefusedError, match="has been in that round"):
        hub.invite([0], "a-1")
    with pytest.raises(StepRefusedError, match="current round"):
        hub.gate(0).confirm(earlier)


def test_members_are_fixed_and_a_gate_without_its_memory_is_none() -> None:
    hub = trained(4)
    hub.gates[1].memory = member.Memory(sealing_key=bytes(32))
    with pytest.raises(StepRefusedError, match="lost its state"):
        hub.invite([1])
    hub.invitation = hub.invitation.model_copy(update={"members": hub.invitation.members[:3]})
    with pytest.raises(StepRefusedError, match="not those of the start"):
        hub.invite([0], "a-2")


def test_false_lists_of_members_are_refused() -> None:
    hub = MaskedRound(3)
    first, second, third = hub.invitation.members
    for last, cause in (
        (second, "listed twice"),
        (third.model_copy(update={"sealing_key": first.sealing_key}), "not signed"),
        (dataclasses.replace(hub.gates[2], terms=QUESTION).introduce(), "same app and settings"),
    ):
        hub.invitation = hub.invitation.model_copy(update={"members": (first, second, last)})
        with pytest.raises(StepRefusedError, match=cause):
            hub.invite([0])


@pytest.mark.parametrize("dtype", ["float32", "float64"])
def test_the_largest_changes_do_not_wrap_and_larger_ones_are_refused(dtype: str) -> None:
    hub = MaskedRound(7)
    hub.invite(range(7))
    scale, weights = hub.round.grid.scale(np.dtype(dtype), SHAPE), hub.round.grid.weights.values()
    largest, model = np.array([0.9999, -0.9999]) * float(scale.limit * scale.step), np.zeros(2)
    assert largest[0] > ring.NARROW_CHANGE
    total = np.sum([ring.to_steps(largest, model, weight, scale) for weight in weights], 0, scale.dtype)
    assert ring.to_average(total, model, sum(weights), scale) == pytest.approx(largest)
    for factor in (1.001, np.inf, np.nan):
        with pytest.raises(OverflowError):
            ring.to_steps(largest * factor, model, max(weights), scale)


@pytest.mark.parametrize("sigmas", [(9, 9, 9, 9, 9), (100, 1, 2, 50, 300)])
def test_each_sum_that_may_be_unmasked_has_all_noise_from_known_members(sigmas: tuple[int, ...]) -> None:
    hub = MaskedRound(7, known=dict.fromkeys(range(5), range(5)))
    claimed = enumerate((*sigmas, 10**6, 10**6))
    hub.invite(range(7), noise={index: messages.Noise(step=0.5, sigma=sigma) for index, sigma in claimed})
    for arrived in itertools.combinations(range(5), 3):
        variance = sum(hub.round.shared_noise(index).sigma ** 2 for index in arrived)
        assert variance * (1 + 1e-12) >= max(sigmas[index] for index in arrived) ** 2
        assert len(set(sigmas)) > 1 or variance == pytest.approx(81)


def offer_sums(hub: MaskedRound, sigmas: Iterable[float], *, older: Collection[int] = ()) -> list[float]:
    """Return the variance that each member adds. older: those that do not accept even shares."""
    noise = {
        index: messages.SumNoise(step=1, sigma=sigma, divisor=9, accepts_even_shares=index not in older)
        for index, sigma in enumerate(sigmas)
    }
    hub.invite(noise, noise=noise)
    return [hub.round.shared_noise(index).sigma ** 2 for index in noise]


def add_as_0_9_0(sigmas: list[float], demands: list[int]) -> list[float]:
    """Return the variances by the rule of 0.9.0, for members that all know each other."""
    shares = [sigma**2 / demand for sigma, demand in zip(sigmas, demands, strict=True)]
    return [
        max(shares[index], sigma**2 - sum(sorted(shares[:index] + shares[index + 1 :])[: demands[index] - 1]))
        for index, sigma in enumerate(sigmas)
    ]


@pytest.mark.parametrize("seed", range(40))
def test_mixed_budgets_and_versions_never_cause_too_little_noise_or_more_than_before(seed: int) -> None:
    draw = random.Random(seed)
    count = draw.randint(3, 6)
    sigmas = [draw.choice([10, 37, 37, draw.uniform(1, 99)]) for _ in range(count)]
    demands = [draw.choice([count, draw.randint(3, count)]) for _ in range(count)]
    hub = MaskedRound(count)
    for gate, demand in zip(hub.gates, demands, strict=True):
        gate.known_members = demand
    older = draw.sample(range(count), draw.choice([0, 0, 1, 2]))

    variances, before = offer_sums(hub, sigmas, older=older), add_as_0_9_0(sigmas, demands)

    assert not older or variances == pytest.approx(before)
    assert sum(variances) <= sum(before) * (1 + 1e-12)
    for index in range(count):
        others = sorted(variances[:index] + variances[index + 1 :])[: demands[index] - 1]
        assert (variances[index] + sum(others)) * (1 + 1e-12) >= sigmas[index] ** 2
        assert hub.round.shared_noise(index).others_variance <= sum(others[:-1]) * (1 + 1e-12)
    if set(demands) == {count} and not older:
        assert sum(variances) == pytest.approx(max(sigmas) ** 2, rel=0.011)


def test_one_strict_member_adds_the_noise_itself_if_even_shares_would_not_save_any() -> None:
    assert offer_sums(MaskedRound(3), [30, 3, 3]) == pytest.approx([894, 3, 3])
    assert offer_sums(MaskedRound(3), [30, 30, 3]) == pytest.approx([300, 300, 300])


def test_a_member_does_not_follow_an_offer_whose_noise_would_have_no_low_bits() -> None:
    assert offer_sums(MaskedRound(3), [1e17, 1e17, 3])[2] == pytest.approx(3)
    assert offer_sums(MaskedRound(3), [2.0**38, 2.0**38, 3])[2] == pytest.approx(2.0**76 / 3)


def test_a_member_knows_the_noise_that_remains_without_any_one_other_member() -> None:
    hub = MaskedRound(5, demanded=5)
    offer_sums(hub, [10] * 5)
    assert hub.round.shared_noise(0).others_variance == pytest.approx(60)


def test_noise_on_different_grids_is_not_shared() -> None:
    hub = MaskedRound(3)
    hub.invite(range(3), noise={index: messages.Noise(step=0.5 + index, sigma=9) for index in range(3)})
    assert not hub.round.grid.is_shared


def test_a_changed_request_is_refused_or_reveals_nothing_else() -> None:
    hub = trained(4)
    signatures = hub.confirm(range(3), range(4))
    text = unmasking.request(0, hub.arrivals(range(3)), signatures, hub.offered).model_dump_json()
    allowed = hub.reveal(range(3), signatures, 0).shares
    for _ in range(400):
        at = hub.random.randrange(len(text))
        changed = (
            text[:at] + hub.random.choice(["", "9", "2", "-", '"', "[" * 999, "\ud800"]) + text[at + 1 :]
        )
        try:
            revealed = hub.gate(0).reveal(messages.parse(messages.Unmask, changed))
        except StepRefusedError:
            continue
        assert revealed.shares.items() <= allowed.items()


def test_values_on_different_scales_do_not_unmask_each_other() -> None:
    """A count and a float have steps that differ by 2^24, so the hub could read both from their sum."""
    hub = MaskedRound(3)
    hub.invite(range(3))
    grid, masks = hub.round.grid, [ring.Mask(bytes(32), is_added=True)]
    scales = [grid.scale(FLOAT32, (1,)), grid.added_scale(), *map(grid.sum_scale, (FLOAT32, np.dtype("i8")))]
    streams = {ring.Masker(masks, "a", "x", (1,), scale).apply(np.zeros(1, "u8")).item() for scale in scales}
    assert len(streams) == len(scales)


def test_fewer_shares_than_the_threshold_do_not_give_the_secret() -> None:
    secret = keys.derive("a secret")
    shares = shamir.split(secret, 4, range(6), keys.derive("randomness"))
    for count in range(1, 7):
        for holders in itertools.combinations(shares, count):
            assert (shamir.combine({holder: shares[holder] for holder in holders}) == secret) == (count >= 4)


def test_a_need_for_noise_that_has_grown_is_added_to_the_members_share() -> None:
    shared = rules.SharedNoise(messages.Noise(step=1, sigma=5), sigma=3.5, round_digest=b"")
    assert [shared.own_sigma(needed) for needed in (4, 5, 13)] == [3.5, 3.5, 12.5]


@pytest.mark.parametrize("steps", [(), (0.5, 0.5), (0.5, 1.5, 2.5)])
def test_noise_is_shared_only_if_all_offer_it_on_one_grid(steps: tuple[float, ...]) -> None:
    hub = MaskedRound(3)
    hub.invite(range(3), noise={at: messages.Noise(step=step, sigma=9) for at, step in enumerate(steps)})
    assert [hub.round.shared_noise(index) for index in range(3)] == [None] * 3
    assert [rules.noise_share(offer) for offer in hub.round.view.offers] == [
        27 if index < len(steps) else 0 for index in range(3)
    ]


def test_partners_are_the_neighbours_on_a_circle_and_choose_each_other() -> None:
    hub = MaskedRound(20)
    hub.gates[10].known_members = 9
    hub.invite(range(20))
    assert hub.round.partners[0] == {*range(1, 7), *range(14, 20)}
    assert hub.round.partners[10] == set(range(2, 19)) - {10}
    assert 10 in hub.round.partners[2]


def test_a_partner_whose_holders_may_overlap_only_in_strangers_is_no_cover() -> None:
    hub = MaskedRound(7, known={0: [1, 2, 3], 1: [0, 2, 3, 4]})
    hub.invite(range(7))
    assert (hub.round.covers(0), hub.round.covers(1)) == ({1}, {0, 2, 3, 4})


@pytest.mark.parametrize("change", [{"known_members": 4}, {"known_keys": ()}])
def test_an_owners_stricter_rule_ends_the_current_round(change: dict) -> None:
    hub = MaskedRound(4)
    hub.invite(range(4))
    with pytest.raises(StepRefusedError, match="owner has changed"):
        dataclasses.replace(hub.gates[0], **change).accept(hub.round.view, QUESTION)


def test_the_masks_of_a_new_round_do_not_serve_an_earlier_update() -> None:
    hub = trained(3)
    earlier = hub.round
    hub.invite(range(3), "a-2")
    with pytest.raises(StepRefusedError, match="current round"):
        hub.gate(0).masks(earlier)
    with pytest.raises(StepRefusedError, match="current round"):
        hub.gate(0).use_masks(earlier, b"update")
    with pytest.raises(StepRefusedError, match="not invited"):
        MaskedRound(3).gate(0).masks(earlier)


def test_forged_repeated_and_unlisted_offers_are_refused() -> None:
    hub = MaskedRound(3)
    hub.invite(range(3))
    first, second, third = hub.round.view.offers
    forged, unlisted = (third.model_copy(update=it) for it in ({"mask_key": first.mask_key}, {"member": 3}))
    for last in (forged, second, unlisted):
        with pytest.raises(StepRefusedError, match="not signed for this round"):
            hub.gate(0).accept(messages.View(offers=(first, second, last)), QUESTION)


def test_a_member_that_was_not_invited_holds_no_share_and_cannot_sign() -> None:
    hub = MaskedRound(4)
    hub.invitation = hub.invitation.model_copy(update={"invited": (0, 1, 2)})
    hub.invite(range(3))
    hub.train(range(3))
    assert set(hub.offered[0].sealed) == {0, 1, 2}
    hub.receipts[3] = hub.gate(3).receipt(hub.round)
    with pytest.raises(StepRefusedError, match="signed something else"):
        hub.confirm(range(4), [0])


def test_labels_have_a_form_and_their_series_are_bounded() -> None:
    hub = MaskedRound(3)
    with pytest.raises(StepRefusedError, match="no valid label"):
        hub.invite([0], "a")
    numbers = {str(series): 1 for series in range(1000)}
    hub.gates[0].memory = hub.gates[0].memory.model_copy(update={"numbers": numbers})
    hub.invite([0], "a-0")
    with pytest.raises(StepRefusedError, match="no valid label"):
        hub.invite([0], "b-0")


def test_other_holders_make_up_for_a_damaged_and_a_missing_share() -> None:
    hub = trained(5)
    hub.offered[0].sealed[0] = hub.offered[0].sealed[1]
    del hub.offered[1].sealed[0]
    signatures = hub.confirm(range(5), range(5))
    shares = {holder: hub.reveal(range(5), signatures, holder) for holder in range(5)}
    assert set(shares[0].shares) == {2, 3, 4}
    assert np.array_equal(hub.total(range(5), shares), sum(hub.steps.values()))


def test_shares_of_the_wrong_secret_unmask_nothing() -> None:
    def collect(arrived: range) -> dict[int, messages.Shares]:
        hub = trained(4)
        signatures = hub.confirm(arrived, range(4))
        return {holder: hub.reveal(arrived, signatures, holder) for holder in range(4)}

    for arrived, revealed_for in ((range(3), range(4)), (range(4), range(3))):
        with pytest.raises(StepRefusedError, match="too few valid shares"):
            trained(4).total(arrived, collect(revealed_for))


def test_a_share_from_a_member_that_is_no_holder_is_ignored() -> None:
    hub = trained(4)
    signatures = hub.confirm(range(4), range(4))
    shares = {holder: hub.reveal(range(4), signatures, holder) for holder in range(4)}
    assert np.array_equal(hub.total(range(4), {9: shares[0], **shares}), sum(hub.steps.values()))


def test_a_gate_answers_with_the_bytes_of_earlier_releases() -> None:
    """Gates of different releases meet in one round, and a gate may be upgraded within one."""
    hub = MaskedRound(3)
    hub.invite(range(3))
    hub.gate(0).use_masks(hub.round, b"update")
    answer = hub.offered[0].sealed[1] + hub.gate(0).memory.round.masked
    assert hashlib.sha256(answer).hexdigest()[:16] == "6b8d003c553ec208"  # computed with 0.7.0
