"""Servers that are no MLflow, and what the client takes from the user's environment."""

from __future__ import annotations

import gzip
import pathlib

import pytest

from coordinator.tracker import mlflow_client
from tests.fakes import wrong_servers

EXPERIMENT = b'{"experiment": {"experiment_id": "7"}}'


async def experiment(url: str, credentials: dict[str, str] | None = None) -> str:
    async with mlflow_client.connect(url, credentials or {}) as client:
        return await client.experiment("cardiology")


@pytest.mark.parametrize(
    "body", [b"", b"{}", b"[]", b"<html>\xff", b'{"experiment": 1}', wrong_servers.endless]
)
async def test_another_server_is_named_as_such(body: bytes | wrong_servers.Body) -> None:
    """Also one that never ends."""
    with (
        wrong_servers.serve(body) as url,
        pytest.raises(mlflow_client.TrackerFailed, match="is not an MLflow"),
    ):
        await experiment(url)


async def test_the_size_counts_after_decompression(monkeypatch: pytest.MonkeyPatch) -> None:
    """A few kilobytes of gzip are megabytes in memory."""
    monkeypatch.setattr(mlflow_client, "MAXIMUM_ANSWER_BYTES", 2**20)
    with (
        wrong_servers.serve(gzip.compress(b" " * 2**21), headers={"Content-Encoding": "gzip"}) as url,
        pytest.raises(mlflow_client.TrackerFailed, match="more than 1 MiB"),
    ):
        await experiment(url)


async def test_a_dripping_answer_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    """The time limit is for the whole request."""
    monkeypatch.setattr(mlflow_client, "ANSWER_SECONDS", 0.1)
    with (
        wrong_servers.serve(wrong_servers.dripping) as url,
        pytest.raises(mlflow_client.TrackerFailed, match="cannot be reached"),
    ):
        await experiment(url)


async def test_a_rejected_upload_has_the_servers_reason() -> None:
    """As for other requests."""
    with wrong_servers.serve(b'{"error_code": "BAD_REQUEST", "message": "Invalid path"}', 400) as url:
        async with mlflow_client.connect(url, {}) as client:
            with pytest.raises(mlflow_client.TrackerFailed, match="Invalid path"):
                await client.upload(mlflow_client.Run("r", "7", "mlflow-artifacts:/7"), "model", b"x")


async def test_the_token_counts_whatever_netrc_and_the_url_say(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without a token, the password in .netrc is not sent either."""
    (tmp_path / "netrc").write_text("default login anna password private\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    requests: list[str] = []
    with wrong_servers.serve(EXPERIMENT, requests=requests) as url:
        for address in (url, url.replace("//", "//anna:other@")):
            assert await experiment(address, {mlflow_client.TOKEN: "abc"}) == "7"
            assert "Authorization: Bearer abc" in requests[-1]
        await experiment(url)
    assert "Authorization" not in requests[-1]


async def test_a_proxy_sees_no_token_and_its_password_is_not_shown(monkeypatch: pytest.MonkeyPatch) -> None:
    """The token belongs inside the tunnel."""
    requests: list[str] = []
    with wrong_servers.serve(b"", 407, requests=requests) as proxy:
        monkeypatch.setenv("HTTPS_PROXY", proxy.replace("//", "//anna:private@"))
        monkeypatch.setenv("NO_PROXY", "10.0.0.0/8")
        with pytest.raises(mlflow_client.TrackerFailed, match="the proxy answers with status 407") as failed:
            await experiment("https://mlflow.invalid", {mlflow_client.TOKEN: "abc"})
    assert "private" not in str(failed.value)
    assert "Proxy-Authorization: Basic" in requests[0]
    assert "Bearer" not in requests[0]


@pytest.mark.parametrize("key", [mlflow_client.TOKEN, mlflow_client.CA])
async def test_a_damaged_credential_is_named(key: str) -> None:
    """Before any request."""
    with wrong_servers.serve(EXPERIMENT) as url, pytest.raises(mlflow_client.TrackerFailed, match=key):
        await experiment(url, {key: "two\nlines"})
