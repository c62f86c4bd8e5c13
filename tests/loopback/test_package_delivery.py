"""An app's wheels and files on their way: into the hub's store, and from its aggregator to an edge."""

from __future__ import annotations

import dataclasses
import json
import random
import subprocess
import sys
import textwrap
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from coordinator.aggregator import final_report
from coordinator.aggregator.packages import preparation, receiver, sending
from edge_agent.packages import fetching, probe
from edge_agent.packages import order as orders
from federation.apps import bundle, contents, package_store
from federation.apps import lock as locks
from federation.wire import denials
from tests.chaos import proxy as proxies
from tests.fakes import exchange as fakes
from tests.fakes import wheels
from tests.process import federations

proxy = fakes.proxy

TABLE = random.Random(0).randbytes(8_000_000)


@dataclasses.dataclass
class App:
    directory: Path
    hub: package_store.Store
    lock: locks.Lock

    @property
    def table(self) -> locks.Blob:
        return self.lock.files[0]

    def write(self, lock: locks.Lock) -> None:
        (self.directory / locks.FILE).write_bytes(locks.dump(lock))


@pytest.fixture
def app(tmp_path: Path) -> App:
    """An app whose blobs are at the hub."""
    blobs = tmp_path / "hub" / package_store.BLOBS
    packages = (wheels.package(blobs, "brought"), wheels.package(blobs, "in-the-image"))
    files = (wheels.blob(blobs, "table.bin", TABLE),)
    lock = locks.Lock(contents.Target.here().python, locks.MACHINES, packages, files)
    made = App(tmp_path / "app", package_store.Store(blobs.parent), lock)
    made.directory.mkdir()
    (made.directory / "pyproject.toml").write_text(textwrap.dedent(federations.PYPROJECT))
    made.write(lock)
    return made


@pytest.fixture
def federation(app: App, tmp_path: Path) -> Iterator[fakes.Federation]:
    packed = bundle.pack(app.directory)
    (tmp_path / "app.fab").write_bytes(packed.data)
    hub = fakes.Federation(tmp_path)
    hub.blobs = sending.Blobs(app.hub.directory, tmp_path / "app.fab", packed.digest)
    with hub:
        hub.expect("zurich")
        yield hub


def order_of(app: App, federation: fakes.Federation, address: str, cluster: str = "zurich") -> orders.Order:
    place = federation.directory
    image = probe.Image.here().model_copy(update={"packages": {"in-the-image": "1.0"}})
    (place / "image.json").write_text(image.model_dump_json())
    return orders.Order(
        store=place / "edge",
        lock=app.directory / locks.FILE,
        image=place / "image.json",
        limit_bytes=10**9,
        credentials=federation.credentials_of(fakes.identity(cluster)).path,
        address=address,
        server_name=fakes.SERVER_NAME,
        termination_log=place / "last-words",
    )


def test_an_edge_fetches_what_it_lacks_once_and_resumes_after_a_cut(
    app: App, federation: fakes.Federation, proxy: proxies.Proxy, capsys: pytest.CaptureFixture[str]
) -> None:
    order = order_of(app, federation, proxy.address)
    federation.on_loop(lambda: proxy.cut_after(downward=5_000_000))

    key = fetching.build(order)

    built = order.store / package_store.ENVIRONMENTS / key
    assert (built / "files" / "table.bin").read_bytes() == TABLE
    assert [path.parent.name for path in built.rglob("__init__.py")] == ["brought"]
    carried = proxy.carried["downward"]
    assert proxy.cuts == 1 and len(TABLE) < carried < 5_000_000 + len(TABLE)
    assert " of 8.0 MB" in capsys.readouterr().out
    assert fetching.build(order.model_copy(update={"address": "127.0.0.1:1"})) == key
    assert fetching.left(order.model_copy(update={"last_uses": {key: 1.0, "5c" * 32: 1.0}})) == [key]


def test_a_blob_with_another_hash_is_not_unpacked(app: App, federation: fakes.Federation) -> None:
    app.hub.path(app.table).write_bytes(bytes(len(TABLE)))
    order = order_of(app, federation, federation.address)
    with pytest.raises(fetching.NotBuilt, match=r"table\.bin.* arrived with another hash.*hanse apply"):
        fetching.build(order)
    assert list((order.store / package_store.ENVIRONMENTS).iterdir()) == []
    app.hub.path(app.table).write_bytes(TABLE)
    assert fetching.build(order)


def test_an_edge_gets_no_blob_of_another_app(app: App, federation: fakes.Federation) -> None:
    other = wheels.blob(app.hub.directory / package_store.BLOBS, "secret.bin", b"of another training")
    app.write(dataclasses.replace(app.lock, files=(other,)))
    with pytest.raises(fetching.NotBuilt, match=r"the hub lacks .*secret\.bin") as raised:
        fetching.build(order_of(app, federation, federation.address))
    assert denials.from_rpc_error(raised.value.__cause__).reason is denials.Reason.UNKNOWN_BLOB


def test_a_cluster_that_does_not_take_part_gets_nothing(app: App, federation: fakes.Federation) -> None:
    with pytest.raises(fetching.NotBuilt, match="geneva does not take part"):
        fetching.build(order_of(app, federation, federation.address, "geneva"))


def test_a_lock_for_another_python_is_final(app: App, federation: fakes.Federation) -> None:
    app.write(dataclasses.replace(app.lock, python="3.9"))
    with pytest.raises(fetching.NotBuilt, match=r"locked for Python 3\.9") as raised:
        fetching.build(order_of(app, federation, federation.address))
    assert not raised.value.may_retry


def receive(store: Path, blobs: Sequence[locks.Blob], data: bytes) -> list[dict[str, Any]]:
    order = {"blobs": [dataclasses.asdict(blob) for blob in blobs], "needed": [], "limitBytes": 10**9}
    sent = f"{json.dumps(order)}\n".encode() + data
    done = subprocess.run([sys.executable, "-m", receiver.__name__, store], input=sent, capture_output=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


def test_an_upload_continues_where_it_broke_off_and_replaces_a_damaged_blob(app: App) -> None:
    app.hub.path(app.table).write_bytes(b"damaged")
    offsets, broken = receive(app.hub.directory, app.lock.blobs, TABLE[:3000])
    assert offsets == {"offsets": {app.table.sha256: 0}} and "connection broke" in broken["error"]
    answers = receive(app.hub.directory, app.lock.blobs, TABLE[3000:])
    assert answers == [{"offsets": {app.table.sha256: 3000}}, {"stored": 1}]
    assert app.hub.path(app.table).read_bytes() == TABLE


def test_an_upload_that_cannot_fit_does_not_begin(tmp_path: Path) -> None:
    (answer,) = receive(tmp_path, [locks.Blob("huge.whl", "0" * 64, 10**18)], b"")
    assert "enlarge the claim" in answer["error"]


def test_an_aggregator_waits_for_a_missing_blob_with_a_sentence(app: App, tmp_path: Path) -> None:
    arguments = [
        *("--store", str(app.hub.directory), "--lock", str(app.directory), "--uid", "uid-1"),
        *("--upload-seconds", "0", "--last-words", str(tmp_path / "last-words")),
    ]
    app.hub.path(app.table).unlink()
    assert preparation.main(arguments) == final_report.NO_PACKAGES
    assert "the hub lacks" in (words := (tmp_path / "last-words").read_text()) and "table.bin" in words
    app.hub.path(app.table).write_bytes(TABLE)
    assert preparation.main(arguments) == 0
    assert (app.hub.directory / preparation.LINKS / "uid-1" / "files" / "table.bin").read_bytes() == TABLE
