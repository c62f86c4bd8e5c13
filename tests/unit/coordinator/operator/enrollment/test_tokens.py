"""Join tokens."""

from __future__ import annotations

import dataclasses
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordinator.operator.enrollment import tokens
from federation.wire.denials import Denial, Reason

NOW = datetime(2026, 3, 1, 12, tzinfo=UTC)
SIZE = tokens.ID_BYTES + tokens.SECRET_BYTES
entropies = st.binary(min_size=SIZE, max_size=SIZE)
ENTROPY = bytes(range(SIZE))
KEY, OTHER_KEY = "a" * 64, "b" * 64


def make(entropy: bytes = ENTROPY, **options: Any) -> tuple[tokens.Token, tokens.TokenRecord]:
    return tokens.create(entropy, **({"expires_at": NOW + timedelta(hours=1), "approves": False} | options))


def redeem(
    record: tokens.TokenRecord | None, token: tokens.Token, *, cluster: str = "zurich", now: datetime = NOW
) -> tokens.TokenRecord | Denial:
    return tokens.redeem(record, token, cluster=cluster, key_sha256=KEY, now=now)


def reason(outcome: object) -> Reason | None:
    return outcome.reason if isinstance(outcome, Denial) else None


@given(entropies)
def test_a_token_survives_being_written_down(entropy: bytes) -> None:
    """Parse(token.text) == token."""
    token, record = make(entropy)
    assert tokens.parse(token.text) == token
    assert token.text.startswith(f"hanse_{record.token_id}.")


@given(st.text(max_size=80))
def test_other_text_is_malformed(text: str) -> None:
    """What parses is written exactly as it parses; all else is TokenMalformed."""
    parsed = tokens.parse(text)
    if isinstance(parsed, Denial):
        assert parsed.reason is Reason.TOKEN_MALFORMED
    else:
        assert parsed.text == text


def test_the_record_holds_no_secret() -> None:
    """Only a hash is kept, and neither secret nor hash shows in a repr."""
    token, record = make()
    assert token.secret not in str(dataclasses.asdict(record))
    assert token.secret not in repr(token)
    assert record.secret_sha256 not in repr(record)


EDGES = [("zurich", KEY), ("zurich", OTHER_KEY), ("budapest", KEY), ("cleveland", "c" * 64)]
"""Edges that use a token: each has a name and a key."""


@pytest.mark.promise("A join token admits one cluster with one key")
@given(st.lists(st.tuples(st.sampled_from(EDGES), st.integers(0, 4000)), max_size=12))
def test_a_token_is_good_for_one_cluster_with_one_key(attempts: list[tuple[tuple[str, str], int]]) -> None:
    """The first cluster that uses the token can use it again until the token expires. Other clusters
    cannot.
    """
    token, record = make()
    holder = None
    for edge, seconds in attempts:
        cluster, key = edge
        now = NOW + timedelta(seconds=seconds)
        outcome = tokens.redeem(record, token, cluster=cluster, key_sha256=key, now=now)
        if holder not in (None, edge):
            assert reason(outcome) is Reason.TOKEN_USED
        elif seconds >= 3600:
            assert reason(outcome) is Reason.TOKEN_EXPIRED
        else:
            assert isinstance(outcome, tokens.TokenRecord)
            assert (outcome.used_by, outcome.used_key_sha256) == edge
            assert outcome == record or holder is None, "the same use again changes nothing"
            holder, record = edge, outcome


STEPS = st.sampled_from(["redeem", "certify", "give back"])


@given(st.lists(st.tuples(st.sampled_from(EDGES), STEPS), max_size=24))
def test_one_key_at_most_gets_certificates(steps: list[tuple[tuple[str, str], str]]) -> None:
    """This holds for any order of refusals and returns, and also for callers with an old record."""
    token, record = make()
    records: dict[tuple[str, str], tokens.TokenRecord] = {}
    certified = set()
    for edge, step in steps:
        if step == "redeem":
            used = tokens.redeem(record, token, cluster=edge[0], key_sha256=edge[1], now=NOW)
            if isinstance(used, tokens.TokenRecord):
                records[edge] = record = used
        elif edge not in records:
            continue
        elif step == "certify":
            settled = tokens.certify(record, records[edge])
            if isinstance(settled, tokens.TokenRecord):
                record = settled
                certified.add(edge)
        else:
            record = tokens.release(record, records[edge]) or record
    assert len(certified) <= 1
    assert record.is_certified == bool(certified)


def test_a_revoked_token_certifies_nobody() -> None:
    """This is also true of a cluster whose certificate was about to be issued."""
    token, record = make()
    used = redeem(record, token)
    assert isinstance(used, tokens.TokenRecord)
    assert reason(tokens.certify(None, used)) is Reason.TOKEN_UNKNOWN
    assert tokens.release(None, used) is None


def test_a_use_that_names_no_key_is_nobodys() -> None:
    """A version before this one wrote down who used a token, and not with which key."""
    token, record = make()
    used = dataclasses.replace(record, used_by="zurich", used_at=NOW)
    assert reason(redeem(used, token)) is Reason.TOKEN_USED


@given(entropies, entropies)
def test_another_secret_redeems_nothing(mine: bytes, theirs: bytes) -> None:
    """A token redeems its own record only; the answer is that of an unknown token."""
    token, _ = make(theirs)
    _, record = make(mine)
    outcome = redeem(record, token)
    assert isinstance(outcome, tokens.TokenRecord) == (mine == theirs)
    assert reason(outcome) in {None, Reason.TOKEN_UNKNOWN}


def test_who_does_not_hold_the_secret_learns_nothing() -> None:
    """Unknown, used, expired and bound tokens all look the same to a guesser."""
    token, record = make(cluster="zurich")
    guess = tokens.Token(token.token_id, "A" * 43)
    used = redeem(record, token)
    assert isinstance(used, tokens.TokenRecord)
    later = NOW + timedelta(days=1)
    answers = {
        redeem(None, guess),
        redeem(record, guess),
        redeem(record, guess, cluster="budapest"),
        redeem(record, guess, now=later),
        redeem(used, guess),
    }
    assert [reason(answer) for answer in answers] == [Reason.TOKEN_UNKNOWN]


def test_a_bound_token_is_for_one_name() -> None:
    """Another name is refused and does not use the token up; the right one keeps the approval."""
    token, record = make(cluster="zurich", approves=True)
    assert reason(redeem(record, token, cluster="budapest")) is Reason.TOKEN_FOR_OTHER_CLUSTER
    redeemed = redeem(record, token)
    assert isinstance(redeemed, tokens.TokenRecord)
    assert redeemed.approves


def test_a_token_ends_at_its_time() -> None:
    """The moment of expiry is outside."""
    token, record = make()
    end = record.expires_at
    assert isinstance(
        redeem(record, token, cluster="a", now=end - timedelta(microseconds=1)), tokens.TokenRecord
    )
    assert reason(redeem(record, token, cluster="a", now=end)) is Reason.TOKEN_EXPIRED


def test_a_token_needs_all_its_randomness() -> None:
    """Too few bytes are an error, not a weak token."""
    with pytest.raises(ValueError, match="random bytes"):
        make(b"short")


def test_a_secret_opens_only_the_record_with_its_id() -> None:
    token, record = make()
    assert reason(redeem(record, dataclasses.replace(token, token_id="abcdefgh"))) is Reason.TOKEN_UNKNOWN
    assert reason(redeem(None, dataclasses.replace(token, secret=""))) is Reason.TOKEN_UNKNOWN


def test_only_the_join_that_holds_a_token_confirms_it_or_gives_it_back() -> None:
    token, unused = make()
    mine, theirs = redeem(unused, token), redeem(unused, token, cluster="basel")
    certified = tokens.certify(mine, mine)
    assert certified.is_certified
    assert reason(tokens.certify(None, mine)) is Reason.TOKEN_UNKNOWN
    assert {reason(tokens.certify(stored, mine)) for stored in (unused, theirs)} == {Reason.TOKEN_USED}
    assert tokens.release(mine, mine) == unused
    assert [tokens.release(stored, mine) for stored in (None, unused, theirs, certified)] == [None] * 4
