"""An app's wheels and files on their way: into the hub's store, and from its aggregator to an edge."""

from __future__ import annotations

import asyncio
import dataclasses
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from coordinator.aggregator import config, final_report
from coordinator.aggregator.packages import preparation, receiver
from edge_agent.packages import fetching
from federation.api.fields import package_indexes
from federation.apps import bundle, image_probe, layout, package_store
from federation.apps import lock as locks
from federation.trust import identity as identities
from federation.wire import denials
from tests.chaos import proxy as proxies
from tests.fakes import disks, http_proxy, package_index, stored_models, sync_stamps, wheels
from tests.fakes import exchange as fakes
from tests.fakes import hub as fake_hub
from tests.loopback.packages import delivered_app
from tests.loopback.packages.delivered_app import TABLE, App, order_of

app = delivered_app.app
federation = delivered_app.federation

proxy = fakes.proxy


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


@pytest.mark.promise("Edges fetch an app's packages while the hub unpacks its own")
async def test_the_init_container_sends_to_the_clusters_of_the_roster(
    app: App, federation: fakes.Federation, tmp_path: Path
) -> None:
    hub = fake_hub.AggregatorsHub(tmp_path, federation.authority)
    settings = config.AggregatorConfig(
        namespace=fakes.NAMESPACE,
        name=fakes.NAME,
        uid="early",
        spec={},
        trust_domain=fakes.DOMAIN,
        hub_address=await hub.start(),
        hub_server_name=identities.CoordinatorIdentity(fakes.DOMAIN).server_name,
        credential_directory=federation.credentials.path,
        app_bundle=tmp_path / "app.fab",
        app_digest=bundle.pack(app.directory).digest,
        work_directory=tmp_path / "work",
        model_store=tmp_path.as_uri(),
        package_store=app.hub.directory,
    )
    (file := tmp_path / "aggregator.json").write_text(settings.model_dump_json())
    image = image_probe.Image.here()
    with app.hub.locked():  # so the hub cannot finish
        preparing = asyncio.ensure_future(
            asyncio.to_thread(preparation.for_aggregator, app.hub, app.lock, image, 0.0, config_file=file)
        )
        address = await hub.exchange_address
        hub.expect(["zurich"])
        with pytest.raises(fetching.NotBuilt, match="geneva does not take part"):
            await asyncio.to_thread(fetching.build, order_of(app, federation, address, "geneva"))
        assert await asyncio.to_thread(fetching.build, order_of(app, federation, address))
        assert not preparing.done()
    assert ((await preparing) / "files" / "table.bin").read_bytes() == TABLE
    await hub.until_no_session()
    await hub.stop()


def test_an_edge_waits_for_the_aggregator_that_takes_over(
    app: App, federation: fakes.Federation, proxy: proxies.Proxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fetching, "TRIES", 1)
    federation.on_loop(lambda: proxy.cut_after(downward=5_000_000))
    assert fetching.build(order_of(app, federation, proxy.address))
    assert proxy.cuts == 1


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
    app.write(dataclasses.replace(app.lock, python="3.99"))
    with pytest.raises(fetching.NotBuilt, match=r"locked for Python 3\.99") as raised:
        fetching.build(order_of(app, federation, federation.address))
    assert not raised.value.may_retry


def receive(store: Path, blobs: Sequence[locks.Blob], data: bytes) -> list[dict[str, Any]]:
    order = {"blobs": [dataclasses.asdict(blob) for blob in blobs], "needed": [], "limitBytes": 10**9}
    sent = f"{json.dumps(order)}\n".encode() + data
    done = subprocess.run([sys.executable, "-m", receiver.__name__, store], input=sent, capture_output=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


@pytest.mark.slow
def test_an_upload_continues_where_it_broke_off_and_replaces_a_damaged_blob(app: App) -> None:
    app.hub.path(app.table).write_bytes(b"damaged")
    offsets, broken = receive(app.hub.directory, app.lock.blobs, TABLE[:3000])
    assert offsets == {"offsets": {app.table.sha256: 0}} and "connection broke" in broken["error"]
    answers = receive(app.hub.directory, app.lock.blobs, TABLE[3000:])
    assert answers == [{"offsets": {app.table.sha256: 3000}}, {"stored": 1}]
    assert app.hub.path(app.table).read_bytes() == TABLE


def test_an_upload_that_cannot_fit_does_not_begin(tmp_path: Path) -> None:
    (answer,) = receive(tmp_path, [locks.Blob("huge.whl", "0" * 64, 10**18)], b"")
    assert "enlarge the PVC" in answer["error"]


def test_an_aggregator_waits_for_a_missing_blob_with_a_sentence(app: App, tmp_path: Path) -> None:
    arguments = [
        *(
            "--store",
            str(app.hub.directory),
            "--lock",
            str(app.directory / locks.FILE),
            "--link",
            str(tmp_path / "link"),
        ),
        *("--upload-seconds", "0", "--last-words", str(tmp_path / "last-words")),
    ]
    app.hub.path(app.table).unlink()
    assert preparation.main(arguments) == final_report.NO_PACKAGES
    assert "the hub lacks" in (words := (tmp_path / "last-words").read_text()) and "table.bin" in words
    app.hub.path(app.table).write_bytes(TABLE)
    assert preparation.main(arguments) == 0
    assert (tmp_path / "link" / "files" / "table.bin").read_bytes() == TABLE


def test_an_aggregator_does_not_wait_for_the_wheels_of_another_processor(app: App) -> None:
    image = image_probe.Image.here()
    (other,) = set(locks.MACHINES) - {image.machine}
    absent = locks.Blob(f"compiled-1.0-py3-none-manylinux2014_{other}.whl", "0" * 64, 10)
    own = wheels.blob(
        app.hub.directory / package_store.BLOBS,
        *wheels.wheel("compiled", tag=f"py3-none-manylinux2014_{image.machine}"),
    )
    lock = dataclasses.replace(
        app.lock, packages=(locks.Package("compiled", "1.0", locks.MACHINES, (absent, own)),)
    )
    assert list(preparation.for_aggregator(app.hub, lock, image, 0.0).rglob("compiled/__init__.py"))


def test_a_model_server_gets_an_environment_for_its_image_that_stays_while_its_service_exists(
    app: App, tmp_path: Path
) -> None:
    model = stored_models.store(tmp_path / "model", {"weights": np.zeros(1)}, app=app.directory)
    subprocess.run([sys.executable, *layout.probe_command(tmp_path / "image.json")[1:]], check=True)
    link, user = tmp_path / "link", layout.user_of("heart")
    arguments = [
        *("--store", str(app.hub.directory), "--model", str(model), "--user", user, "--link", str(link)),
        *("--image", str(tmp_path / "image.json"), "--last-words", str(tmp_path / "last-words")),
    ]
    assert preparation.main(arguments) == 0

    app.hub.shrink(0, [user])
    assert preparation.main(arguments) == 0 and (link / "files" / "table.bin").read_bytes() == TABLE
    app.hub.shrink(0, [])
    assert not link.exists() and preparation.main(arguments) == final_report.NO_PACKAGES
    words = (tmp_path / "last-words").read_text()
    assert words.startswith("the hub lacks") and "`hanse apply --all-wheels`" in words


def test_the_environment_of_an_evaluation_does_not_depend_on_the_image(
    app: App, federation: fakes.Federation
) -> None:
    order = order_of(app, federation, federation.address).model_copy(update={"is_complete": True})
    built = order.store / package_store.ENVIRONMENTS / fetching.build(order)
    assert {path.parent.name for path in built.rglob("__init__.py")} == {"brought", "in_the_image"}


def test_a_mirror_gives_the_wheels_and_the_hub_only_what_the_owner_allows(
    app: App, federation: fakes.Federation
) -> None:
    with package_index.running() as mirror:
        mirrors = (package_indexes.Index(url=f"http://{mirror.address}/simple"),)
        order = order_of(app, federation, federation.address).model_copy(update={"mirrors": mirrors})
        with pytest.raises(fetching.NotBuilt, match=r"the mirror does not have it.*ask its owner") as raised:
            fetching.build(order)
        assert raised.value.may_retry and "127.0.0.1" not in str(raised.value)
        assert fetching.build(order.model_copy(update={"falls_back": True, "store": order.store / "other"}))

        mirror.add("brought")
        app.hub.path(app.lock.packages[0].wheels[0]).unlink()
        built = order.store / package_store.ENVIRONMENTS / fetching.build(order)
    assert mirror.downloads == ["brought-1.0-py3-none-any.whl"]
    assert (built / "files" / "table.bin").read_bytes() == TABLE


@pytest.mark.slow
async def test_an_edge_behind_a_proxy_with_a_login_gets_its_packages(
    app: App, federation: fakes.Federation
) -> None:
    way_out = http_proxy.Proxy(federation.address)
    async with way_out.serving():
        order = order_of(app, federation, http_proxy.NAME).model_copy(update={"proxy": way_out.url()})
        (file := federation.directory / "order.json").write_text(order.model_dump_json())
        pod = await asyncio.create_subprocess_exec(sys.executable, "-m", "edge_agent.packages", file)
        assert await pod.wait() == 0, order.termination_log.read_text()
    assert way_out.asked == [http_proxy.NAME] * 2, "one probe for a filter of names, and one channel"


@pytest.mark.machine
def test_a_full_disk_at_an_edge_costs_no_byte_and_unneeded_entries_make_room(
    app: App, federation: fakes.Federation, proxy: proxies.Proxy, tmp_path: Path
) -> None:
    with disks.mounted(tmp_path, 16) as disk:  # just too small for the table beside the other blob
        order = order_of(app, federation, proxy.address).model_copy(update={"store": disk.path})
        other = wheels.blob(disk.path / package_store.BLOBS, "other.bin", bytes(9_000_000))
        beside_other = order.model_copy(update={"needed": (other.sha256,)})
        with pytest.raises(fetching.NotBuilt, match=r"no space to download 8\.0 MB") as raised:
            fetching.build(beside_other)
        assert raised.value.may_retry
        with pytest.MonkeyPatch.context() as patch:  # a disk that reports no size fills during the download
            patch.setattr(os, "statvfs", lambda _: os.statvfs_result((0,) * 10))
            with pytest.raises(fetching.NotBuilt, match="is full; its owner must enlarge it") as raised:
                fetching.build(beside_other)
        assert raised.value.may_retry and package_store.Store(disk.path).has(other)

        built = disk.path / package_store.ENVIRONMENTS / fetching.build(order)
        assert (built / "files" / "table.bin").read_bytes() == TABLE
    assert proxy.carried["downward"] < 1.1 * len(TABLE)


@pytest.mark.machine
def test_a_full_disk_at_the_hub_gives_one_sentence_to_the_upload_and_to_the_aggregator(
    app: App, tmp_path: Path
) -> None:
    app.write(dataclasses.replace(app.lock, packages=()))
    with disks.mounted(tmp_path, 20) as disk:
        arguments = [
            *("--store", str(disk.path / "store"), "--lock", str(app.directory / locks.FILE)),
            *("--link", str(tmp_path / "link"), "--last-words", str(tmp_path / "last-words")),
        ]
        disk.fill()
        assert "enlarge the PVC" in receive(disk.path / "store", [app.table], TABLE)[-1]["error"]
        disk.make_room()
        assert receive(disk.path / "store", [app.table], TABLE)[-1] == {"stored": 1}
        disk.fill()
        assert preparation.main(arguments) == final_report.NO_ROOM
        assert "the PVC is full" in (tmp_path / "last-words").read_text()
        disk.make_room()
        assert preparation.main(arguments) == 0


@pytest.mark.promise("An edge with a mirror installs no wheel that only the hub has supplied")
@pytest.mark.parametrize("earlier", ["as a file", "as an environment", "all but its last byte"])
def test_what_the_hub_has_put_into_the_cache_does_not_pass_for_the_mirrors(
    app: App, federation: fakes.Federation, earlier: str
) -> None:
    wheel, order = app.lock.packages[0].wheels[0], order_of(app, federation, federation.address)
    if earlier == "as a file":
        as_file = dataclasses.replace(wheel, name="table.bin")
        app.write(dataclasses.replace(app.lock, packages=(), files=(as_file,)))
    fetching.build(order)
    if earlier == "all but its last byte":
        stored = package_store.Store(order.store).path(wheel)
        stored.rename(stored.with_suffix(".partial")).write_bytes(app.hub.path(wheel).read_bytes()[:-1])
    app.write(app.lock)
    with package_index.running() as mirror:
        mirrors = (package_indexes.Index(url=f"http://{mirror.address}/simple"),)
        order = order.model_copy(update={"mirrors": mirrors})
        with pytest.raises(fetching.NotBuilt, match="takes wheels only from its mirror"):
            fetching.build(order)
        mirror.add("brought")
        assert fetching.build(order) == fetching.build(order)
    assert mirror.downloads == [wheel.name]


@pytest.mark.promise("A reviewed trainer gets a wheel from the hub only if the rule names its hash")
def test_a_rule_that_names_the_hubs_wheels_gets_no_others(app: App, federation: fakes.Federation) -> None:
    wheel, order = app.lock.packages[0].wheels[0], order_of(app, federation, federation.address)
    key = fetching.build(order)  # for another training
    strict = order.model_copy(update={"hub_wheels": ()})
    with pytest.raises(
        fetching.NotBuilt, match=r"only the hub supplies brought-1\.0.*whl; .*fromHub"
    ) as raised:
        fetching.build(strict)
    assert (raised.value.reason, raised.value.may_retry) == ("PackagesNotAllowed", True)
    assert fetching.build(order.model_copy(update={"hub_wheels": (f"sha256:{wheel.sha256}",)})) == key
    with package_index.running() as mirror:
        mirrors = (package_indexes.Index(url=f"http://{mirror.address}/simple"),)
        strict = strict.model_copy(update={"mirrors": mirrors, "falls_back": True})
        with pytest.raises(fetching.NotBuilt, match=r"the mirror does not have it; .*fromHub"):
            fetching.build(strict)
        mirror.add("brought")
        assert fetching.build(strict) == key


@pytest.mark.linux
def test_a_store_is_synced_and_a_damaged_one_is_built_again(
    app: App, federation: fakes.Federation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "fsync", sync_stamps.sync)
    order = order_of(app, federation, federation.address)
    built = order.store / package_store.ENVIRONMENTS / fetching.build(order)
    assert sync_stamps.list_unsynced(order.store) == []
    for path in (built.with_suffix(".json"), built / "files" / "table.bin"):
        path.write_bytes(bytes(path.stat().st_size))
    assert fetching.build(order) == built.name
    assert (built / "files" / "table.bin").read_bytes() == TABLE


def test_a_download_whose_beginning_is_zeros_starts_over(app: App, federation: fakes.Federation) -> None:
    order = order_of(app, federation, federation.address)
    (order.store / package_store.BLOBS).mkdir(parents=True)
    (order.store / package_store.BLOBS / f"{app.table.sha256}.partial").write_bytes(bytes(3000))
    built = order.store / package_store.ENVIRONMENTS / fetching.build(order)
    assert (built / "files" / "table.bin").read_bytes() == TABLE


@pytest.mark.parametrize(("total", "free"), [(10**9, 10**8), (0, 0)], ids=["freed", "no size"])
def test_a_download_that_cannot_fit_does_not_begin(
    app: App, federation: fakes.Federation, monkeypatch, capsys, total: int, free: int
) -> None:
    order, usage = order_of(app, federation, federation.address), shutil.disk_usage(".")
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage._replace(total=10**9, free=7_700_000))
    with pytest.raises(fetching.NotBuilt, match=r"no space to download 8\.0 MB") as raised:
        fetching.build(order)
    assert raised.value.may_retry and raised.value.reason == "StorageFull"
    assert "7.7" not in str(raised.value) and "7.7 MB are free" in capsys.readouterr().err
    assert list((order.store / package_store.BLOBS).iterdir()) == []
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage._replace(total=total, free=free))
    assert fetching.build(order)
