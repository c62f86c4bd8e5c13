"""Stores, steps, pods and proxies that are not the intended ones, or whose answers have no end."""

from __future__ import annotations

import contextlib
import json
import pathlib
import socket
import threading

import aiohttp
import pytest

from coordinator.models import model_store
from edge_agent.fetch import storage
from federation import http_requests
from federation.kube import client
from federation.serving import steps
from federation.wire.network import tunnels
from hanse.ui import pod_metrics
from tests.fakes import controlplane, wrong_servers

OBJECT = {"ETag": '"1"', "Last-Modified": "Mon, 05 Jan 2026 10:00:00 GMT", "Content-Length": str(2**60)}


@pytest.mark.parametrize("of_user", [False, True])
def test_the_environment_does_not_change_the_manifests_endpoint(
    of_user: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without one in the manifest, the user's own endpoint is asked and named."""
    intended: list[str] = []
    unintended: list[str] = []
    with (
        wrong_servers.serve(b"", 403, requests=intended) as endpoint,
        wrong_servers.serve(b"", 403, requests=unintended) as other_endpoint,
    ):
        monkeypatch.setenv("AWS_ENDPOINT_URL_S3", other_endpoint)
        monkeypatch.setenv("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true")
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "anna")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "private")
        with pytest.raises(model_store.StoreFailed, match=endpoint):
            model_store.read(
                "s3://models/3", "card.json", model_store.Key(endpoint=endpoint, of_user=of_user)
            )
        assert not unintended
        assert intended[0].startswith("GET /models/3/card.json")
        assert ("anna" in intended[0]) == of_user
        with pytest.raises(model_store.StoreFailed, match=other_endpoint):
            model_store.read("s3://models/3", "card.json", model_store.Key(of_user=True))
        assert unintended


def test_a_store_cannot_send_more_than_the_requested_range() -> None:
    """Its header names the right range."""
    with wrong_servers.serve(wrong_servers.endless, 206, OBJECT | {"Content-Range": "bytes 0-9/10"}) as url:
        bucket = storage.Bucket(storage.BucketLocation("s3://data", url, "us-east-1"))
        with pytest.raises(storage.NotFetched, match="changed"):
            list(bucket.pieces(storage.Object("rows.csv", "rows.csv", 10, "")))


def test_a_listing_of_empty_objects_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    """They count like all others."""
    monkeypatch.setattr(storage, "MAXIMUM_OBJECTS", 100)
    entry = "<Contents><Key>a</Key><Size>0</Size><LastModified>2026-01-05T10:00:00Z</LastModified></Contents>"
    page = (
        f"<ListBucketResult>{entry * 50}<NextContinuationToken>x</NextContinuationToken></ListBucketResult>"
    )
    with wrong_servers.serve(page.encode()) as url, pytest.raises(storage.NotFetched, match="more than 100"):
        storage.Bucket(storage.BucketLocation("s3://data", url, "us-east-1")).objects()


def test_a_model_larger_than_the_disk_is_refused_at_once(tmp_path: pathlib.Path) -> None:
    """Before it fills the disk."""
    with (
        wrong_servers.serve(b"", 200, OBJECT) as url,
        pytest.raises(model_store.StoreFailed, match="are free"),
    ):
        model_store.fetch("s3://models/3", "card.json", tmp_path / "card", model_store.Key(endpoint=url))


def test_a_fetch_from_a_silent_store_ends(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """fsspec's class for WebHDFS has no time limit."""
    monkeypatch.setattr(model_store, "OTHERS_CHECK_SECONDS", 0.3)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"webhdfs://127.0.0.1:{silent.getsockname()[1]}/models/3"
        with pytest.raises(model_store.StoreFailed, match="no answer within"):
            model_store.fetch(url, "card.json", tmp_path / "card")


async def test_a_steps_answer_and_a_streams_line_have_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Both are held in memory."""
    monkeypatch.setattr(steps, "MAXIMUM_ANSWER_BYTES", 2**20)
    with wrong_servers.serve(wrong_servers.endless) as url:
        async with aiohttp.ClientSession() as session, session.get(url) as stream:
            with pytest.raises(steps.StepFailed, match="more than 1 MiB"):
                await steps.Step("before", url, session).tensors("inputs")
            with pytest.raises(http_requests.TooLarge):
                await anext(http_requests.lines(stream, 2**20))


async def test_a_large_list_is_read_in_smaller_pages_and_metrics_have_a_limit(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first page is too large, the second has a pod, and its metrics never end."""
    monkeypatch.setattr(client, "MAXIMUM_ANSWER_BYTES", 2**20)
    monkeypatch.setattr(pod_metrics, "SECONDS", 60.0)
    pod = {"metadata": {"name": "a"}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    page = json.dumps({"metadata": {"resourceVersion": "1"}, "items": [pod]}).encode()
    bodies = iter([wrong_servers.endless(), [page], wrong_servers.endless()])
    requests: list[str] = []
    with wrong_servers.serve(lambda: next(bodies), requests=requests) as url:
        controlplane.write_kubeconfig(tmp_path / "config", url, "anna", "token")
        async with await client.Client.connect(tmp_path / "config") as api:
            with pytest.raises(pod_metrics.Unreadable, match="more than 4 MiB"):
                await pod_metrics.read(api, {"metadata": {"namespace": "demo", "name": "risk"}, "spec": {}})
    assert "limit=50 " in requests[1]


def test_a_proxy_that_drips_its_answer_is_given_up() -> None:
    """The time limit is for the whole answer."""

    def drip() -> None:
        with contextlib.suppress(OSError), listener.accept()[0] as connection:
            for byte in wrong_servers.dripping():
                connection.sendall(byte)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=drip, daemon=True).start()
        with pytest.raises(TimeoutError):
            tunnels.connect("hub.invalid:443", 0.1, f"http://127.0.0.1:{listener.getsockname()[1]}")
