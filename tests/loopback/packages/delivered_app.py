"""An app with wheels and files, and a federation that delivers them."""

from __future__ import annotations

import dataclasses
import random
import textwrap
from collections.abc import Iterator
from pathlib import Path

import pytest

from coordinator.aggregator.packages import sending
from edge_agent.packages import build_request
from federation.apps import bundle, contents, image_probe, package_store
from federation.apps import lock as locks
from tests.fakes import exchange as fakes
from tests.fakes import wheels
from tests.process import federations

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


def order_of(
    app: App, federation: fakes.Federation, address: str, cluster: str = "zurich"
) -> build_request.BuildRequest:
    place = federation.directory
    image = image_probe.Image.here().model_copy(update={"packages": {"in-the-image": "1.0"}})
    (place / "image.json").write_text(image.model_dump_json())
    return build_request.BuildRequest(
        store=place / "edge",
        lock=app.directory / locks.FILE,
        image=place / "image.json",
        limit_bytes=10**9,
        credentials=federation.credentials_of(fakes.identity(cluster)).path,
        address=address,
        server_name=fakes.SERVER_NAME,
        termination_log=place / "last-words",
    )
