"""Which noise a gate may offer to share, given its owner's choice and its previous offer."""

import os
import pathlib

import pytest

from edge_agent.gate.masking import consent
from federation.masks import member, messages
from tests.fakes import system_calls
from tests.unit.federation.masks.masked_rounds import MaskedRound

NOISE = messages.Noise(step=0.5, sigma=9)


def remember(offered: messages.Noise | None) -> member.Memory:
    hub = MaskedRound(3)
    hub.invite(range(3), noise={0: offered})
    return hub.gate(0).memory


@pytest.mark.parametrize(
    ("previous", "needed", "is_offered"),
    [
        (NOISE, messages.Noise(step=0.5, sigma=12), True),
        (NOISE, messages.Noise(step=0.25, sigma=9), False),
        (NOISE, None, False),
        (None, NOISE, False),
        (messages.SumNoise(step=0.5, sigma=9, divisor=1), NOISE, False),
    ],
)
def test_without_consent_only_an_older_gates_offer_continues(
    tmp_path: pathlib.Path, previous: messages.Noise | None, needed: messages.Noise | None, is_offered: bool
) -> None:
    offered = consent.Consent(tmp_path, is_given=False).limit_offer(needed, remember(previous))
    assert offered == (needed if is_offered else None)


def test_the_first_round_without_consent_offers_nothing(tmp_path: pathlib.Path) -> None:
    first = member.Memory(sealing_key=bytes(32))
    assert consent.Consent(tmp_path, is_given=False).limit_offer(NOISE, first) is None


def test_consent_is_on_the_disk_before_its_offer_leaves(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    route, synced = tmp_path / "route", set()
    system_calls.before(monkeypatch, "fsync", lambda descriptor: synced.add(os.fstat(descriptor).st_ino))
    assert consent.Consent(route, is_given=True).limit_offer(NOISE, remember(None)) == NOISE
    assert route.stat().st_ino in synced and route.stat().st_mode & 0o777 == 0o700
    assert consent.Consent(route, is_given=False).limit_offer(NOISE, remember(NOISE)) is None
