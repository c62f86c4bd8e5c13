"""What fetches a dataset out of a bucket, as a process beside a real S3 server, and how it refuses."""

from __future__ import annotations

import base64
import http.server
import json
import os
import socket
import subprocess
import sys
import threading
import urllib.parse
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import obstore
import obstore.store
import pytest

from edge_agent.fetch import storage
from tests.fakes import s3
from tests.process import running

pytestmark = [pytest.mark.process, pytest.mark.slow]

ROOT = Path(__file__).resolve().parents[3]
URL = f"s3://{s3.BUCKET}"
LARGE = bytes(range(256)) * 4 * 8200  # more than one piece
ROWS = {"a.csv": b"1,2,3\n", "deep/er/b.csv": b"4,5,6\n", "empty": b"", "large.bin": LARGE}


server = s3.server


@pytest.fixture(autouse=True)
def _without_aws_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)


def store(server: s3.Server, bucket: str = s3.BUCKET) -> obstore.store.S3Store:
    """The bucket as its owner fills it."""
    return obstore.store.S3Store(
        bucket,
        endpoint=server.url,
        region="us-east-1",
        access_key_id=server.writer["AWS_ACCESS_KEY_ID"],
        secret_access_key=server.writer["AWS_SECRET_ACCESS_KEY"],
        client_options={"allow_http": True},
    )


def fill(server: s3.Server, prefix: str, objects: Mapping[str, bytes]) -> None:
    for name, content in objects.items():
        obstore.put(store(server), f"{prefix}/{name}", content)


class Pod:
    """One claim, one Secret, and the program as a pod runs it."""

    def __init__(self, tmp_path: Path, secret: Mapping[str, bytes] | None) -> None:
        self.claim = tmp_path / "claim"
        self.claim.mkdir()
        self.termination_log = tmp_path / "termination-log"
        self.log = tmp_path / "stderr"
        self.secret = None
        if secret is not None:
            self.secret = tmp_path / "secret"
            # As kubelet mounts it: links to a directory with a dot.
            (self.secret / "..data").mkdir(parents=True)
            for name, value in secret.items():
                (self.secret / "..data" / name).write_bytes(value)
                (self.secret / name).symlink_to(Path("..data", name))

    def arguments(self, url: str, endpoint: str, at_most_bytes: int = 10**9) -> list[str]:
        return [
            *("--url", url, "--endpoint", endpoint),
            *("--region", "us-east-1", "--at-most-bytes", str(at_most_bytes), "--to", str(self.claim)),
            *("--last-words", str(self.termination_log)),
            *(("--secret", str(self.secret)) if self.secret is not None else ()),
        ]

    def run(self, url: str, endpoint: str, at_most_bytes: int = 10**9) -> int:
        arguments = self.arguments(url, endpoint, at_most_bytes)
        return running.complete(self.log.parent, *arguments, module="edge_agent.fetch").wait()

    def termination_message(self) -> dict[str, Any]:
        return dict(json.loads(self.termination_log.read_text()))

    def refusal(self, url: str, endpoint: str, at_most_bytes: int = 10**9) -> str:
        """Return the last words of a run that fails: its reason and its sentence."""
        assert self.run(url, endpoint, at_most_bytes) == 1
        termination = self.termination_message()
        assert set(termination) == {"reason", "message"}
        assert "\n" not in termination["message"]
        assert not (self.claim / "objects").exists()
        return f"{termination['reason']}: {termination['message']}"

    def files(self) -> dict[str, bytes]:
        objects = self.claim / "objects"
        return {
            str(path.relative_to(objects)): path.read_bytes() for path in objects.rglob("*") if path.is_file()
        }


def test_all_objects_below_the_prefix_are_there_at_once_and_nothing_else(
    server: s3.Server, tmp_path: Path
) -> None:
    """Of any size, in their directories; others are not; and nothing that was written tells a key."""
    fill(server, "heart", ROWS)
    fill(server, "heart-2", {"other.csv": b"7,8,9\n"})
    pod = Pod(tmp_path, server.secret(server.reader, AWS_ENDPOINT_URL="http://127.0.0.1:1", AWS_REGION="x"))
    assert pod.run(f"{URL}/heart", server.url) == 0
    assert pod.files() == ROWS
    assert pod.termination_message().items() > {"objects": 4, "bytes": sum(map(len, ROWS.values()))}.items()
    assert sorted(path.name for path in pod.claim.iterdir()) == ["fetched.json", "objects"]
    outputs = [path.read_bytes() for path in (pod.log, pod.termination_log, pod.claim / "fetched.json")]
    assert not [key for key in server.reader.values() if any(key.encode() in text for text in outputs)]


def test_what_is_fetched_is_not_fetched_again(server: s3.Server, tmp_path: Path) -> None:
    """An agent that was killed before it noted the end asks again: neither Secret nor storage is needed."""
    fill(server, "once", {"a": b"1"})
    pod = Pod(tmp_path, server.secret())
    assert pod.run(f"{URL}/once/", server.url) == 0
    fill(server, "once", {"b": b"2"})
    assert pod.run(f"{URL}/once/", "http://127.0.0.1:1") == 0
    assert pod.files() == {"a": b"1"}
    assert pod.termination_message().items() > {"objects": 1, "bytes": 1}.items()


def test_a_run_that_was_killed_is_gone_on_with(server: s3.Server, tmp_path: Path) -> None:
    """What is whole and unchanged stays; what is half, changed, or gone from the bucket does not."""
    fill(server, "resume", {"whole": b"old", "half": b"12345", "changed": b"new"})
    listed = {
        entry["path"].rpartition("/")[2]: entry for entry in obstore.list(store(server), "resume").collect()
    }
    pod = Pod(tmp_path, server.secret())
    incoming = pod.claim / "incoming"
    incoming.mkdir()
    # Its content tells that it was not fetched again.
    (incoming / "whole").write_bytes(b"own")
    (incoming / "half").write_bytes(b"123")
    (incoming / "changed").write_bytes(b"xyz")
    (incoming / "gone").write_bytes(b"of an object that was deleted")
    noted = [
        ["resume/whole", 3, listed["whole"]["e_tag"]],
        ["resume/changed", 3, '"another"'],
        ["resume/gone", 29, '"tag"'],
    ]
    lines = "".join(json.dumps(entry) + "\n" for entry in noted)
    (pod.claim / "whole.jsonl").write_text(lines + '["resume/half", 5, "')
    assert pod.run(f"{URL}/resume", server.url) == 0
    assert pod.files() == {"whole": b"own", "half": b"12345", "changed": b"new"}


def test_folders_of_a_console_are_no_files(server: s3.Server, tmp_path: Path) -> None:
    """The server has empty objects marked/, marked/rows/ and marked/nothing/. A file may be empty, too."""
    fill(server, "marked", {"rows/a.csv": b"1,2", "empty": b""})
    pod = Pod(tmp_path, server.secret())
    assert pod.run(f"{URL}/marked/", server.url) == 0
    assert pod.files() == {"rows/a.csv": b"1,2", "empty": b""}


def test_a_prefix_may_be_one_objects_key(server: s3.Server, tmp_path: Path) -> None:
    """Then its last part is the file's name."""
    fill(server, "single", {"rows.csv": b"1,2"})
    pod = Pod(tmp_path, server.secret())
    assert pod.run(f"{URL}/single/rows.csv", server.url) == 0
    assert pod.files() == {"rows.csv": b"1,2"}


def test_each_refusal_is_one_sentence_with_the_next_step(server: s3.Server, tmp_path: Path) -> None:
    """None has a word of a key in it."""
    fill(server, "some", {"a": b"1" * 5000})
    good = server.secret(server.reader)
    wrong = {**good, "AWS_SECRET_ACCESS_KEY": b"not-the-right-one-42"}
    with socket.socket() as occupied:
        occupied.bind(("127.0.0.1", 0))  # not listening, so connections are refused
        closed = f"http://127.0.0.1:{occupied.getsockname()[1]}"
        cases: dict[str, tuple[str, str, Mapping[str, bytes] | None, int]] = {
            "NothingThere: there is no object below it": (f"{URL}/none", server.url, good, 10**9),
            "StorageRefused: there is no bucket missing at": (
                "s3://missing/x", server.url, server.secret(), 10**9,
            ),
            "StorageRefused: access to bucket others": ("s3://others/x", server.url, good, 10**9),
            "does not accept the access key (SignatureDoesNotMatch); correct": (
                f"{URL}/some", server.url, wrong, 10**9,
            ),
            "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are missing; correct the Secret": (
                f"{URL}/some", server.url, {"user": b"me"}, 10**9,
            ),
            "AWS_SECRET_ACCESS_KEY is missing; correct the Secret": (
                f"{URL}/some", server.url, {"AWS_ACCESS_KEY_ID": b"AKIA1"}, 10**9,
            ),
            "TooLarge: the objects have 4.9 KiB, and spec.volume.s3.sizeLimit allows 4.0 KiB": (
                f"{URL}/some", server.url, good, 4096,
            ),
            "does not answer; check the endpoint": (f"{URL}/some", closed, good, 10**9),
            "does not speak TLS": (f"{URL}/some", server.url.replace("http", "https"), good, 10**9),
        }  # fmt: skip
        for number, (want, (url, endpoint, secret, most)) in enumerate(cases.items()):
            place = tmp_path / str(number)
            place.mkdir()
            message = Pod(place, secret).refusal(url, endpoint, most)
            assert want in message
            keys = [value.decode() for name, value in (secret or {}).items() if "KEY" in name]
            assert not [value for value in keys if value in message]


def test_a_volume_that_fails_is_told_from_a_bucket(server: s3.Server, tmp_path: Path) -> None:
    """In words of the system's, which know no keys."""
    fill(server, "some", {"a": b"1"})
    pod = Pod(tmp_path, server.secret())
    (pod.claim / "incoming").write_text("no directory")
    assert "DiskFailed: the PVC's volume fails: File exists" in pod.refusal(f"{URL}/some", server.url)


UNUSABLE = {
    "a file that is a directory": {"a": b"1", "a/b": b"2"},
    "a part that is too long": {"x" * 256: b"1"},
}


@pytest.mark.parametrize("case", UNUSABLE)
def test_a_name_that_no_file_can_have_is_refused(case: str, server: s3.Server, tmp_path: Path) -> None:
    """Nothing is left out in silence."""
    fill(server, case.replace(" ", "-"), UNUSABLE[case])
    message = Pod(tmp_path, server.secret()).refusal(f"{URL}/{case.replace(' ', '-')}", server.url)
    assert message.startswith("NameNotUsable: ")
    assert "rename it" in message


def test_an_object_that_changes_meanwhile_is_no_half_old_one(server: s3.Server, tmp_path: Path) -> None:
    """Each piece is of the version that was listed."""
    fill(server, "moving", {"large": LARGE})
    secret = Pod(tmp_path, server.secret()).secret
    bucket = storage.Bucket(storage.BucketLocation(f"{URL}/moving", server.url, "us-east-1", secret))
    (item,) = bucket.objects()
    pieces = bucket.pieces(item)
    next(pieces)
    fill(server, "moving", {"large": LARGE[::-1]})
    with pytest.raises(storage.NotFetched, match="changed while") as changed:
        next(pieces)
    assert changed.value.reason == "ObjectsChanged"


class Proxy(http.server.BaseHTTPRequestHandler):
    """Knows where the storage is, which nobody else can find out."""

    storage = ""

    def do_CONNECT(self) -> None:
        self.send_error(407)

    def do_GET(self) -> None:
        if self.headers["Proxy-Authorization"] != f"Basic {base64.b64encode(b'me:p@ss').decode()}":
            self.send_error(407)
            return
        target = urllib.parse.urlsplit(self.path)
        request = urllib.request.Request(
            f"{self.storage}{target.path}?{target.query}", headers=dict(self.headers)
        )
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
            self.send_response(answer.status)
            for name, value in answer.headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(answer.read())

    def log_message(self, *_: object) -> None:
        """Write nothing."""


def test_a_storage_behind_an_http_proxy(
    server: s3.Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Where nothing answers at the address of the storage itself."""
    fill(server, "proxied", {"a.csv": ROWS["a.csv"]})
    Proxy.storage = server.url
    proxy = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
    threading.Thread(target=proxy.serve_forever, args=(0.01,)).start()
    try:
        pod = Pod(tmp_path, {**server.secret(), "username": b"me", "password": b"p@ss"})
        address = f"127.0.0.1:{proxy.server_port}"
        options = ["--proxy", f"http://{address}", "--proxy-login", str(pod.secret)]
        command = [sys.executable, "-P", "-m", "edge_agent.fetch"]
        command += [*pod.arguments(f"{URL}/proxied", "http://127.0.0.2:1"), *options]
        subprocess.run(command, env={"PYTHONPATH": str(ROOT)}, check=True, timeout=120)
        assert (pod.claim / "objects/a.csv").read_bytes() == ROWS["a.csv"]
        monkeypatch.setattr(storage, "PATIENCE_SECONDS", 0.0)
        for scheme, version, want in (
            ("http", "HTTP/1.0", "rejects the user or password"),
            ("https", "HTTP/1.1", "rejects the user or password"),
            ("https", "HTTP/1.0", "check its user and password"),
        ):
            Proxy.protocol_version = version
            wrong = f"http://me:wrong@{address}"
            place = storage.BucketLocation(URL, f"{scheme}://127.0.0.2:1", "us-east-1", pod.secret, wrong)
            with pytest.raises(storage.NotFetched, match=want):
                storage.Bucket(place).objects()
    finally:
        proxy.shutdown()
        proxy.server_close()


class OpenBucket(http.server.BaseHTTPRequestHandler):
    """What S3 says of a bucket that everyone may read, to who shows no key; moto fails at such a request."""

    def do_GET(self) -> None:
        path = urllib.parse.urlsplit(self.path).path
        status, body = 200, b"1,2,3"
        if path.startswith("/private") or "Authorization" in self.headers:
            status, body = 403, b"<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>"
        elif path in ("/public", "/public/"):
            body = (
                b"<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>rows.csv</Key><Size>5</Size>"
                b"<LastModified>2026-01-01T00:00:00.000Z</LastModified><ETag>&quot;e&quot;</ETag></Contents>"
                b"</ListBucketResult>"
            )
        elif "Range" in self.headers:
            status = 206
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Content-Range", f"bytes 0-4/{len(body)}")
        self.send_header("ETag", '"e"')
        self.send_header("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


def test_an_open_bucket_needs_no_secret(tmp_path: Path) -> None:
    """No key is shown; where one is needed, the sentence says where to put it."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), OpenBucket) as listening:
        threading.Thread(target=listening.serve_forever, args=(0.01,), daemon=True).start()
        endpoint = f"http://127.0.0.1:{listening.server_port}"
        pod = Pod(tmp_path, None)
        message = pod.refusal("s3://private/heart", endpoint)
        assert "does not let everyone read bucket private; put AWS_ACCESS_KEY_ID" in message
        assert pod.run("s3://public", endpoint) == 0
        assert pod.files() == {"rows.csv": b"1,2,3"}
        listening.shutdown()
