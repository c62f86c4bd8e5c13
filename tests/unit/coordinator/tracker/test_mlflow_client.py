"""Servers that are no MLflow, and what the client takes from the user's environment."""

from __future__ import annotations

import datetime as dt
import gzip
import ipaddress
import itertools
import os
import pathlib
import ssl
import threading
from collections.abc import Iterator

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from coordinator.tracker import mlflow_client, mlflow_requests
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
    monkeypatch.setattr(mlflow_requests, "MAXIMUM_ANSWER_BYTES", 2**20)
    with (
        wrong_servers.serve(gzip.compress(b" " * 2**21), headers={"Content-Encoding": "gzip"}) as url,
        pytest.raises(mlflow_client.TrackerFailed, match="more than 1 MiB"),
    ):
        await experiment(url)


async def test_a_dripping_answer_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    """The time limit is for the whole request."""
    monkeypatch.setattr(mlflow_client, "ANSWER_SECONDS", 0.1)
    ended = threading.Event()

    def drip() -> Iterator[bytes]:
        return itertools.takewhile(lambda _: not ended.is_set(), wrong_servers.dripping())

    with wrong_servers.serve(drip) as url:
        with pytest.raises(mlflow_client.TrackerFailed, match="cannot be reached"):
            await experiment(url)
        ended.set()


async def test_a_rejected_upload_has_the_servers_reason() -> None:
    """As for other requests."""
    with wrong_servers.serve(b'{"error_code": "BAD_REQUEST", "message": "Invalid path"}', 400) as url:
        async with mlflow_client.connect(url, {}) as client:
            with pytest.raises(mlflow_client.TrackerFailed, match="Invalid path"):
                await client.upload(mlflow_client.Run("r", "7", "mlflow-artifacts:/7"), "model", b"x")


async def test_the_token_counts_whatever_netrc_and_the_url_say(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without a token, the passwords in .netrc and in MLflow's own file are not sent either."""
    (tmp_path / ".mlflow").mkdir()
    (tmp_path / ".mlflow/credentials").write_text(
        "[mlflow]\nmlflow_tracking_username = anna\nmlflow_tracking_password = private\n"
    )
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "netrc").write_text("default login anna password private\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    requests: list[str] = []
    with wrong_servers.serve(EXPERIMENT, requests=requests) as url:
        for address in (url, url.replace("//", "//anna:other@")):
            assert await experiment(address, {mlflow_requests.TOKEN: "abc"}) == "7"
            assert "Authorization: Bearer abc" in requests[-1]
        await experiment(url)
    assert "Authorization" not in requests[-1]


async def test_a_proxy_sees_no_token_and_its_password_is_not_shown(monkeypatch: pytest.MonkeyPatch) -> None:
    """The token belongs inside the tunnel."""
    requests: list[str] = []
    with wrong_servers.serve(b"", 407, requests=requests) as proxy:
        monkeypatch.setenv("HTTPS_PROXY", proxy.replace("//", "//anna:private@"))
        monkeypatch.setenv("NO_PROXY", "10.0.0.0/8")
        with pytest.raises(mlflow_client.TrackerFailed, match="407 Proxy Authentication") as failed:
            await experiment("https://mlflow.invalid", {mlflow_requests.TOKEN: "abc"})
    assert "private" not in str(failed.value)
    assert "Proxy-Authorization: Basic" in requests[0]
    assert "Bearer" not in requests[0]


@pytest.mark.parametrize("key", [mlflow_requests.TOKEN, mlflow_client.CA])
async def test_a_damaged_credential_is_named(key: str) -> None:
    """Before any request."""
    with wrong_servers.serve(EXPERIMENT) as url, pytest.raises(mlflow_client.TrackerFailed, match=key):
        await experiment(url, {key: "two\nlines"})


@pytest.mark.parametrize(
    ("status", "reason", "advice"),
    [
        (403, "TrackerRefused", "--allowed-hosts 127.0.0.1:"),
        (404, "TrackerRefused", "is not an MLflow server"),
        (429, "TrackerUnreachable", "status 429"),
        (503, "TrackerUnreachable", "status 503"),
    ],
)
async def test_an_error_status_is_explained_after_one_request(status: int, reason: str, advice: str) -> None:
    requests: list[str] = []
    with (
        wrong_servers.serve(b"<html>", status, requests=requests) as url,
        pytest.raises(mlflow_client.TrackerFailed, match=advice) as failed,
    ):
        await experiment(url)
    assert (failed.value.reason, len(requests)) == (reason, 1)


async def test_a_redirect_is_not_followed() -> None:
    requests: list[str] = []
    with (
        wrong_servers.serve(EXPERIMENT, requests=requests) as other,
        wrong_servers.serve(b"", 307, {"Location": other}) as url,
        pytest.raises(mlflow_client.TrackerFailed, match=f"redirects to {other}"),
    ):
        await experiment(url)
    assert not requests


async def test_files_go_to_the_server_even_if_its_run_has_another_host() -> None:
    at_server: list[str] = []
    elsewhere: list[str] = []
    with (
        wrong_servers.serve(b"{}", requests=elsewhere) as other,
        wrong_servers.serve(b"{}", requests=at_server) as url,
    ):
        run = mlflow_client.Run("r", "7", other.replace("http", "mlflow-artifacts") + "/7/r")
        async with mlflow_client.connect(url, {}) as client:
            await client.upload(run, "model/a b#.txt", b"x")
    assert at_server[-1].startswith("PUT /api/2.0/mlflow-artifacts/artifacts/7/r/model/a%20b%23.txt ")
    assert not elsewhere


async def test_mlflow_sends_no_telemetry_and_the_environment_is_restored(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("MLFLOW_DISABLE_TELEMETRY", "false")
    before = dict(os.environ)
    with wrong_servers.serve(EXPERIMENT) as url:
        async with mlflow_client.connect(url, {mlflow_requests.TOKEN: "abc"}):
            from mlflow import environment_variables

            assert environment_variables.MLFLOW_DISABLE_TELEMETRY.get() is True
    assert os.environ == before


def create_certificate(directory: pathlib.Path) -> tuple[ssl.SSLContext, pathlib.Path]:
    """Return the context of a server at 127.0.0.1, and the file with its self-signed certificate."""
    key, now = ec.generate_private_key(ec.SECP256R1()), dt.datetime.now(dt.UTC)
    name, day = x509.Name.from_rfc4514_string("CN=mlflow"), dt.timedelta(days=1)
    address = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
    certificate = builder.add_extension(address, critical=False).sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    (directory / "ca.pem").write_bytes(certificate.public_bytes(pem))
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    (directory / "key.pem").write_bytes(private)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "ca.pem", directory / "key.pem")
    return context, directory / "ca.pem"


async def test_a_certificate_needs_the_secrets_ca_or_one_of_the_system(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    context, authority = create_certificate(tmp_path)
    monkeypatch.setenv("MLFLOW_TRACKING_INSECURE_TLS", "true")
    with wrong_servers.serve(EXPERIMENT, tls=context) as url:
        with pytest.raises(mlflow_client.TrackerFailed, match=r"add ca\.crt to the Secret") as failed:
            await experiment(url)
        assert failed.value.reason == "TrackerRefused"
        assert await experiment(url, {"ca.crt": authority.read_text()}) == "7"
        monkeypatch.setenv("SSL_CERT_FILE", str(authority))
        assert await experiment(url) == "7"


async def test_the_workspace_of_the_credentials_goes_with_each_request(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A server without workspaces would put the run among those of all teams, so it gets nothing."""
    monkeypatch.setenv(mlflow_client.WORKSPACE, "of-the-pod")
    requests: list[str] = []
    credentials = {mlflow_client.WORKSPACE: "cardiology\n"}
    with wrong_servers.serve(EXPERIMENT[:-1] + b', "workspaces_enabled": true}', requests=requests) as url:
        async with mlflow_client.connect(url, credentials) as client:
            await client.experiment("cardiology")
            await client.upload(mlflow_client.Run("r", "7", "mlflow-artifacts:/7"), "model", b"x")
        assert len(requests) > 1 and all("X-MLFLOW-WORKSPACE: cardiology" in head for head in requests)
        await experiment(url)
        assert "WORKSPACE" not in requests[-1]
    with wrong_servers.serve(EXPERIMENT) as url:
        with pytest.raises(mlflow_client.TrackerFailed, match="or remove MLFLOW_WORKSPACE"):
            await experiment(url, credentials)
        assert await experiment(url) == "7"
