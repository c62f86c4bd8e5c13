"""Models in S3-compatible storage and in another: real servers, the real aggregator, and how they refuse."""

from __future__ import annotations

import hashlib
import http.server
import json
import socket
import threading
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from typing import ClassVar

import pytest

from coordinator.models import model_store
from hanse.simulation.lab.bare import pki
from tests.conformance import hanse_host
from tests.fakes import s3, webhdfs
from tests.process import federations

pytestmark = [pytest.mark.process, pytest.mark.slow]

URL = f"s3://{s3.BUCKET}/group/{hanse_host.NAMESPACE}/{hanse_host.NAME}"
TINY = {"rounds": 2}


server = s3.server


def mounted(directory: Path, files: dict[str, bytes]) -> Path:
    """A Secret as kubelet mounts it: links to a directory with a dot."""
    (directory / "..data").mkdir(parents=True)
    for name, value in files.items():
        (directory / "..data" / name).write_bytes(value)
        (directory / name).symlink_to(Path("..data", name))
    return directory


async def train(
    work: Path,
    secret: dict[str, bytes],
    store: str = f"s3://{s3.BUCKET}/group",
    *,
    dies_at: dict[str, int] | None = None,
    **model: object,
) -> None:
    """Run two rounds of the tiny app with this store; its aggregator may be killed at named places."""
    app = federations.SimulationFiles(federations.honest(1)).write(work / "federation") / "app"
    await hanse_host.run(
        app, [{"name": "a"}, {"name": "b"}], TINY, work / "run",
        spec={"clusters": {"minimum": 2}, "model": {"store": store, **model}},
        settings={"model_store": store, "model_store_credentials": mounted(work / "secret", secret)},
        dies_at=dies_at,
    )  # fmt: skip


def files_in(directory: Path, pattern: str = "*") -> list[Path]:
    return [path for path in directory.rglob(pattern) if path.is_file()]


@pytest.mark.promise("Models can be stored in S3 and in other storage")
async def test_a_training_leaves_its_model_in_the_bucket(server: s3.Server, tmp_path: Path) -> None:
    """The card names the SHA-256 of the model beside it, and older rounds than keepRounds go.

    The manifest's endpoint counts before the Secret's: who narrows the way out there is not led elsewhere.
    """
    key = model_store.Key(server.secret())
    for number in (0, 1):
        model_store.save(f"{URL}/{number}", {model_store.MODEL: b"old", model_store.CARD: b"{}"}, key)
    secret = server.secret(AWS_ENDPOINT_URL="http://127.0.0.1:1")
    await train(tmp_path, secret, keepRounds=1, endpoint=server.url)
    assert model_store.list_rounds(URL, key) == [2]
    card = json.loads(model_store.read(f"{URL}/2", model_store.CARD, key))
    model = model_store.read(f"{URL}/2", model_store.MODEL, key)
    assert card["sha256"] == hashlib.sha256(model).hexdigest()
    assert card["round"] == 2
    assert_not_leaked(tmp_path, server.writer.values())


async def test_a_store_that_refuses_ends_the_training_before_its_first_round(
    server: s3.Server, tmp_path: Path
) -> None:
    """Nobody trains for hours and then learns that the key is wrong; and the key is in no log."""
    keys = {**server.writer, "AWS_SECRET_ACCESS_KEY": "not-the-right-one-42"}
    with pytest.raises(RuntimeError, match=r"StorageUnavailable: .*SignatureDoesNotMatch") as refused:
        await train(tmp_path, server.secret(keys))
    assert not any(value in str(refused.value) for value in keys.values())
    assert_not_leaked(tmp_path, keys.values())
    assert_nothing_was_trained(tmp_path)


@pytest.mark.promise("Models can be stored in S3 and in other storage")
async def test_a_training_leaves_its_model_in_a_storage_that_is_not_s3(tmp_path: Path) -> None:
    """Any of fsspec's will do: the Secret's options.json opens it, and directories are made as needed."""
    with webhdfs.serve(tmp_path / "storage") as storage:
        key = model_store.Key(storage.secret())
        url = model_store.training_url(storage.url, hanse_host.NAMESPACE, hanse_host.NAME)
        for number in (0, 1):
            model_store.save(f"{url}/{number}", {model_store.MODEL: b"old", model_store.CARD: b"{}"}, key)
        await train(tmp_path, storage.secret(), storage.url, keepRounds=1)
        assert model_store.list_rounds(url, key) == [2]
        card = json.loads(model_store.read(f"{url}/2", model_store.CARD, key))
        model_store.fetch(f"{url}/2", model_store.MODEL, tmp_path / "fetched", key)
    assert card["sha256"] == hashlib.sha256((tmp_path / "fetched").read_bytes()).hexdigest()
    assert_not_leaked(tmp_path, [webhdfs.PASSWORD])


@pytest.mark.promise("A model store that fails during a training does not end it")
async def test_a_storage_that_is_away_costs_nothing_that_was_trained(tmp_path: Path) -> None:
    """If the store is unreachable, an aggregator that starts during the training continues without it. At the
    end the aggregator waits for the store.
    """
    requested: list[str] = []

    def away(file: Path) -> bool:
        requested.append(file.name)
        if file.name.startswith(".probe-"):
            return requested.count(file.name) < len(requested)  # any but the first
        return file.name == model_store.MODEL and requested.count(model_store.MODEL) <= 2

    with webhdfs.serve(tmp_path / "storage", away) as storage:
        await train(tmp_path, storage.secret(), storage.url, dies_at={"aggregator.batch-sent": 2})
        url = model_store.training_url(storage.url, hanse_host.NAMESPACE, hanse_host.NAME)
        card = json.loads(model_store.read(f"{url}/2", model_store.CARD, model_store.Key(storage.secret())))
        model = model_store.read(f"{url}/2", model_store.MODEL, model_store.Key(storage.secret()))
    assert card["sha256"] == hashlib.sha256(model).hexdigest()
    log_text = "".join(path.read_text() for path in files_in(tmp_path / "run" / "logs", "aggregator*"))
    assert "server app runs again" in log_text
    assert log_text.count("model not stored yet") == requested.count(model_store.MODEL) - 1 == 2
    assert f"{storage.url} rejects the model: " in log_text
    assert_not_leaked(tmp_path, [webhdfs.PASSWORD])


async def test_another_storage_that_refuses_ends_the_training_before_its_first_round(tmp_path: Path) -> None:
    """What it says may quote the password, as this one does, so its words are not passed on."""
    want = r"StorageUnavailable: .*PermissionError; check the store with its own tools"
    with webhdfs.serve(tmp_path / "storage") as storage, pytest.raises(RuntimeError, match=want):
        await train(tmp_path, storage.secret("not-the-right-one-42"), storage.url)
    assert_not_leaked(tmp_path, ["not-the-right-one-42"])
    assert_nothing_was_trained(tmp_path)


async def test_a_storage_whose_package_is_missing_ends_the_training_before_its_first_round(
    tmp_path: Path,
) -> None:
    """The sentence names the package."""
    want = r"StorageUnavailable: .*lakefs_spec is not installed where this runs; use an image"
    with pytest.raises(RuntimeError, match=want):
        await train(tmp_path, {"options.json": b"{}"}, "lakefs://models/main")
    assert_nothing_was_trained(tmp_path)


def assert_nothing_was_trained(directory: Path) -> None:
    logs = files_in(directory, "*.log")
    assert logs
    assert "training round 1" not in "".join(path.read_text() for path in logs)


def assert_not_leaked(directory: Path, values: Iterable[str]) -> None:
    """Nothing that a run left has what opens the store, but for the Secret itself."""
    files = [path for path in files_in(directory) if "secret" not in path.parts]
    assert len(files) > 10
    for value in values:
        assert [path for path in files if value.encode() in path.read_bytes()] == []


def refusal(url: str, files: dict[str, bytes], endpoint: str = "") -> str:
    """What the check says."""
    with pytest.raises(model_store.BlobError) as error:
        model_store.check(url, model_store.Key(files, endpoint))
    assert "\n" not in str(error.value)
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        if len(files.get(name, b"")) > 5:
            assert files[name].decode() not in str(error.value)
    return str(error.value)


def test_each_refusal_is_one_sentence_with_the_next_step(server: s3.Server) -> None:
    """Of the server's, and of the connection's; none quotes what opened the store."""
    plain, good = server.url, server.secret()
    with socket.socket() as occupied:
        occupied.bind(("127.0.0.1", 0))  # not listening, so connections are refused
        closed = f"http://127.0.0.1:{occupied.getsockname()[1]}"
        cases = {
            "there is no bucket missing at": ("s3://missing/x", good),
            "is denied; allow s3:PutObject": ("s3://others/x", good),
            f"access to bucket {s3.BUCKET}": (URL, server.secret(server.reader)),
            "does not accept the access key (SignatureDoesNotMatch)": (
                URL, good | {"AWS_SECRET_ACCESS_KEY": b"wrong-wrong"},
            ),
            "does not accept the access key (InvalidAccessKeyId)": (
                URL, good | {"AWS_ACCESS_KEY_ID": b"AKIAWRONGWRONG"},
            ),
            f"{closed} does not answer; check the endpoint": (URL, server.secret(AWS_ENDPOINT_URL=closed)),
            "cannot be resolved": (URL, server.secret(AWS_ENDPOINT_URL="https://s3.nowhere.invalid")),
            "does not speak TLS; write http://": (
                URL, server.secret(AWS_ENDPOINT_URL=plain.replace("http", "https")),
            ),
            "the endpoint is not a URL like https://": (
            URL, server.secret(AWS_ENDPOINT_URL="s3.example.org"),
        ),
            "AWS_SECRET_ACCESS_KEY is missing; correct the Secret": (
                URL, good | {"AWS_SECRET_ACCESS_KEY": b""},
            ),
            "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are missing": (URL, {"user": b"me"}),
            "name a bucket": ("s3:///x", good),
            "options.json is missing": ("webhdfs://host/x", good),
        }  # fmt: skip
        for want, (url, files) in cases.items():
            assert want in refusal(url, files), want


class Closed(http.server.BaseHTTPRequestHandler):
    """Admits nobody, and remembers who asked. moto fails at a request without a signature."""

    signed: ClassVar[list[str | None]] = []

    def do_GET(self) -> None:
        self.signed.append(self.headers.get("Authorization"))
        self.send_response(403)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_PUT = do_GET

    def log_message(self, *_: object) -> None:
        """Write nothing."""


def test_credentials_come_from_the_secret_alone(server: s3.Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """A pod's environment may have those of its node, or of another tool of the ServerApp."""
    variables = {**server.writer, "AWS_SESSION_TOKEN": "of-the-node", "AWS_SKIP_SIGNATURE": "true"}
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    model_store.check(f"s3://{s3.BUCKET}/alone", model_store.Key(server.secret()))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Closed) as listening:
        threading.Thread(target=listening.serve_forever, args=(0.01,), daemon=True).start()
        message = refusal("s3://private/models", {}, f"http://127.0.0.1:{listening.server_port}")
        listening.shutdown()
    assert "denies access to bucket private" in message
    assert set(Closed.signed) == {None}


def test_a_private_authority_is_trusted_by_the_secrets_ca_crt(tmp_path: Path) -> None:
    """Without ca.crt the error says what is missing. The name in the certificate is checked in both cases."""
    files = pki.make(tmp_path / "pki", users={}, addresses=["127.0.0.1"], names=[], now=datetime.now(UTC))
    chain, key, root = files.file("apiserver.crt"), files.file("apiserver.key"), files.read("ca.crt").encode()
    chain.write_bytes(chain.read_bytes() + root)
    with s3.serve("--certificate", chain, "--key", key) as server:
        assert "is not trusted (UnknownIssuer); put its authority's certificate" in refusal(
            URL, server.secret()
        )
        trusted = server.secret() | {"ca.crt": root}
        model_store.check(URL, model_store.Key(trusted))
        other_host = trusted | {"AWS_ENDPOINT_URL": server.url.replace("127.0.0.1", "localhost").encode()}
        assert "is not trusted (NotValidForName" in refusal(URL, other_host)
