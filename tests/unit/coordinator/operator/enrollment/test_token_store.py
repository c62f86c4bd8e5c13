"""Join tokens are used by one key, on a disk and as Secrets, also over a restart of the hub."""

import datetime as dt
import json
import pathlib
import shutil
from collections.abc import Callable

import pytest

from coordinator.operator import local_hub
from coordinator.operator.enrollment import token_secrets, token_store, tokens
from coordinator.operator.kube import memory
from federation.kube import stores
from federation.wire import denials
from tests.fakes import stores as fakes

pytestmark = pytest.mark.asyncio

NOW = dt.datetime(2026, 3, 1, 12, tzinfo=dt.UTC)
KEY, OTHER_KEY = "a" * 64, "b" * 64


def make(seed: int = 1) -> tuple[tokens.Token, tokens.TokenRecord]:
    """A token good for an hour."""
    random_bytes = bytes([seed]) * (tokens.ID_BYTES + tokens.SECRET_BYTES)
    return tokens.create(random_bytes, expires_at=NOW + dt.timedelta(hours=1), approves=False)


TOKEN, RECORD = make()
Open = Callable[[], token_store.TokenStore]


def local_tokens(path: pathlib.Path) -> token_store.TokenStore:
    uses = local_hub.TokenUses(path)
    return token_store.TokenStore(memory.MemoryStore([uses.secret_of(RECORD)], on_change=uses.save), "")


@pytest.fixture(params=["files", "secrets"])
def opened(request: pytest.FixtureRequest, tmp_path: pathlib.Path) -> Open:
    """Opens the tokens with one token, as each start of a hub does."""
    if request.param == "files":
        return lambda: local_tokens(tmp_path)
    secrets = memory.MemoryStore([token_secrets.secret_of(RECORD, "hub")])
    return lambda: token_store.TokenStore(secrets, "hub")


async def reason(
    tokens: token_store.TokenStore,
    text: str = TOKEN.text,
    *,
    cluster: str = "zurich",
    key: str = KEY,
    now: dt.datetime = NOW,
) -> denials.Reason:
    """Why a token is refused."""
    with pytest.raises(denials.Denied) as caught:
        await tokens.redeem(text, cluster, key, now)
    return caught.value.reason


async def test_who_used_a_token_may_come_again_and_nobody_else(opened: Open) -> None:
    """Also to the hub after this one, whether a certificate went out or not; until the token ends."""
    tokens = opened()
    used = await tokens.redeem(TOKEN.text, "zurich", KEY, NOW)
    assert (used.used_by, used.used_key_sha256) == ("zurich", KEY)
    for _ in range(2):
        for again in (tokens, opened()):
            assert (await again.redeem(TOKEN.text, "zurich", KEY, NOW)).used_at == NOW
            assert await reason(again, key=OTHER_KEY) is denials.Reason.TOKEN_USED
            assert await reason(again, cluster="budapest") is denials.Reason.TOKEN_USED
            late = NOW + dt.timedelta(hours=1)
            assert await reason(again, now=late) is denials.Reason.TOKEN_EXPIRED
        await tokens.certify(used)


async def test_a_token_of_a_join_that_was_refused_is_good_again(opened: Open) -> None:
    """An edge that requested a name in use can repeat the join with the same token."""
    tokens = opened()
    await tokens.release(await tokens.redeem(TOKEN.text, "zurich", KEY, NOW))
    again = await opened().redeem(TOKEN.text, "budapest", OTHER_KEY, NOW)
    assert again.used_by == "budapest"


async def test_a_token_that_let_somebody_in_is_not_given_back(opened: Open) -> None:
    """And who held it before is certified no more."""
    tokens = opened()
    first = await tokens.redeem(TOKEN.text, "zurich", KEY, NOW)
    await tokens.release(first)
    second = await tokens.redeem(TOKEN.text, "zurich", OTHER_KEY, NOW)
    with pytest.raises(denials.Denied) as caught:
        await tokens.certify(first)
    assert caught.value.reason is denials.Reason.TOKEN_USED
    await tokens.certify(second)
    await tokens.release(second)
    assert await reason(tokens) is denials.Reason.TOKEN_USED


async def test_unknown_malformed_and_expired_tokens_are_refused(opened: Open) -> None:
    """Each with its own reason."""
    stranger, _ = make(2)
    tokens = opened()
    assert await reason(tokens, "nonsense") is denials.Reason.TOKEN_MALFORMED
    assert await reason(tokens, stranger.text) is denials.Reason.TOKEN_UNKNOWN
    assert await reason(tokens, now=NOW + dt.timedelta(hours=2)) is denials.Reason.TOKEN_EXPIRED


async def test_uses_are_readable_by_this_user_only(tmp_path: pathlib.Path) -> None:
    """And hold no token."""
    await local_tokens(tmp_path).redeem(TOKEN.text, "zurich", KEY, NOW)
    path = tmp_path / "used-tokens" / f"{TOKEN.token_id}.json"
    assert path.stat().st_mode & 0o777 == 0o600
    assert TOKEN.secret not in path.read_text()


async def test_the_file_of_an_earlier_version_counts_and_is_not_rewritten(tmp_path: pathlib.Path) -> None:
    uses = json.dumps({TOKEN.token_id: {"cluster": "zurich", "key_sha256": KEY, "at": NOW.isoformat()}})
    (tmp_path / "used-tokens.json").write_text(uses)
    tokens = local_tokens(tmp_path)
    assert await reason(tokens, cluster="budapest") is denials.Reason.TOKEN_USED

    await tokens.release(await tokens.redeem(TOKEN.text, "zurich", KEY, NOW))
    await local_tokens(tmp_path).redeem(TOKEN.text, "budapest", OTHER_KEY, NOW)

    assert await reason(local_tokens(tmp_path)) is denials.Reason.TOKEN_USED
    assert (tmp_path / "used-tokens.json").read_text() == uses


async def test_a_use_that_cannot_be_written_down_is_none(tmp_path: pathlib.Path) -> None:
    """Else the hub after this one would let another in with the same token."""
    path = tmp_path / "away"
    tokens = local_tokens(path)
    shutil.rmtree(path)
    for _ in range(2):
        with pytest.raises(FileNotFoundError):
            await tokens.redeem(TOKEN.text, "zurich", KEY, NOW)


async def test_an_api_server_that_is_away_is_asked_again_later() -> None:
    """The edge tries again by itself, and the use is written once."""
    changes: list[stores.Change] = []
    secrets = fakes.Link(
        memory.MemoryStore([token_secrets.secret_of(RECORD, "hub")], on_change=changes.append)
    )
    tokens = token_store.TokenStore(secrets, "hub")
    secrets.cut = True
    assert await reason(tokens) is denials.Reason.BUSY
    secrets.cut = False
    for _ in range(3):
        await tokens.certify(await tokens.redeem(TOKEN.text, "zurich", KEY, NOW))
    assert [change.type for change in changes] == ["ADDED", "MODIFIED", "MODIFIED"]
