"""The hub's pod that fetches an app's wheels from the operator's index."""

from __future__ import annotations

import dataclasses
import platform
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pydantic
import pytest

from coordinator.aggregator.packages import index_fetch
from federation import index_downloads
from federation.api.fields import package_indexes
from federation.apps import lock as locks
from federation.apps import package_store
from tests.fakes import disks, package_index, wheels

OTHER = "aarch64" if platform.machine() == "x86_64" else "x86_64"


@dataclasses.dataclass
class Hub:
    place: Path
    index: package_index.Index
    lock: locks.Lock

    def fetch(self, index: dict[str, Any] | None = None, **changes: Any) -> set[str]:
        """Return the names of the lock's blobs that the store then has."""
        (self.place / locks.FILE).write_bytes(locks.dump(self.lock))
        fields = {
            "store": self.place / "store",
            "lock": self.place / locks.FILE,
            "limit_bytes": 10**9,
            "maximum_bytes": 10**9,
            "indexes": [{"url": f"http://{self.index.address}/simple", **(index or {})}],
            "secrets": self.place / "secrets",
            "termination_log": self.place / "last-words",
        }
        order = index_fetch.FetchRequest.model_validate(fields | changes)
        index_fetch.fetch(order)
        return {blob.name for blob in self.lock.blobs if package_store.Store(order.store).has(blob)}

    def log_in(self, user: str, password: str) -> None:
        secret = self.place / "secrets" / "0"
        secret.mkdir(parents=True)
        (secret / "username").write_text(user)
        (secret / "password").write_text(f"{password}\n")


def name_for(machine: str) -> str:
    return f"compiled-1.0-cp311-cp311-manylinux2014_{machine}.whl"


@pytest.fixture
def hub(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hub]:
    monkeypatch.setattr(index_downloads, "RETRY_SECONDS", 0.0)
    with package_index.running() as index:
        for machine in locks.MACHINES:
            index.add(
                "compiled", files={"compiled.py": "#" * 600_000}, tag=f"cp311-cp311-manylinux2014_{machine}"
            )
        blobs = tuple(wheels.blob(tmp_path / "laptop", *file) for file in index.files.items())
        package = locks.Package("compiled", "1.0", locks.MACHINES, blobs)
        yield Hub(tmp_path, index, locks.Lock("3.11", locks.MACHINES, (package,)))


def test_it_fetches_once_for_the_processors_in_use_and_resumes_after_a_cut(
    hub: Hub, capsys: pytest.CaptureFixture[str]
) -> None:
    own = name_for(platform.machine())
    hub.index.cuts = 1
    assert hub.fetch() == {own}
    assert " of 600." in capsys.readouterr().out
    assert hub.fetch(processors=[OTHER]) == {own, name_for(OTHER)}
    assert hub.index.downloads == [own, own, name_for(OTHER)]


def test_it_asks_another_server_only_if_the_operator_named_it_and_keeps_the_login_from_it(hub: Hub) -> None:
    hub.index.login = "me:secret"
    with pytest.raises(index_fetch.Incomplete, match=r"status 401.*valid login"):
        hub.fetch()
    hub.log_in("me", "secret")
    with package_index.running() as other:
        other.files, hub.index.moved_to = hub.index.files, other.address
        with pytest.raises(index_fetch.Incomplete, match=f"not in its file_servers .http://{other.address}"):
            hub.fetch()
        assert other.logins == []
        assert hub.fetch({"file_servers": [f"http://{other.address}"]})
        assert other.logins == [None]


def test_another_hash_a_missing_wheel_and_too_many_bytes_each_give_a_sentence(hub: Hub) -> None:
    with pytest.raises(
        index_fetch.Incomplete, match=r"fetches at most 1\.0 kB .kubernetes\.package_fetch_size"
    ):
        hub.fetch(maximum_bytes=1000)
    hub.index.files = dict.fromkeys(hub.index.files, b"another build")
    with pytest.raises(index_fetch.Incomplete, match=r"has it with another hash.*`hanse apply`"):
        hub.fetch()
    hub.index.files = {}
    with pytest.raises(index_fetch.Incomplete, match="does not have it"):
        hub.fetch()
    assert hub.index.downloads == []


def test_an_index_may_answer_in_json_through_a_proxy_and_the_bytes_decide(hub: Hub) -> None:
    hub.index.speaks_json, originals = True, hub.index.files
    behind_a_proxy = {"url": "http://index.invalid/simple", "proxy": f"http://{hub.index.address}"}
    hub.index.files = {name: bytes(len(content) + 1) for name, content in originals.items()}
    with pytest.raises(index_fetch.Incomplete, match="arrived with another hash"):
        hub.fetch(behind_a_proxy)
    hub.index.files = originals
    assert hub.fetch(behind_a_proxy) == {name_for(platform.machine())}


def test_a_declared_file_is_left_to_an_upload(hub: Hub) -> None:
    table = wheels.blob(hub.place / "laptop", "table.csv", b"1,2")
    hub.lock = dataclasses.replace(hub.lock, files=(table,))
    with pytest.raises(index_fetch.Incomplete, match=r"lacks .*table\.csv.*fetches no files.*`hanse apply`"):
        hub.fetch()
    assert len(hub.index.downloads) == 1


@pytest.mark.machine
def test_a_full_disk_gives_a_sentence_and_the_next_try_succeeds(hub: Hub) -> None:
    with disks.mounted(hub.place, 4) as disk:
        disk.fill()
        with pytest.raises(index_fetch.Incomplete, match="enlarge the PVC"):
            hub.fetch(store=disk.path / "store")
        disk.make_room()
        assert hub.fetch(store=disk.path / "store")


@pytest.mark.parametrize("url", ["https://me:secret@index.example/simple", "file:///wheels", "index.example"])
def test_the_settings_refuse_a_login_and_other_schemes(url: str) -> None:
    with pytest.raises(pydantic.ValidationError, match="want a URL") as raised:
        package_indexes.Index(url=url)
    assert "secret@" not in str(raised.value)
