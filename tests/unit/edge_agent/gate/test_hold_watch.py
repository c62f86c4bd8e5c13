"""The gate ends holds without a client, an aggregator or an open route."""

import pathlib
import types

import pytest

from edge_agent.gate import config, hold_watch, holds
from federation.api.statuses.cluster_reasons import ClusterReason
from tests.fakes import disks

NO_NETWORK = holds.Hold(ClusterReason.NETWORK_NOT_READY, "no name server")
DAILY_LIMIT = holds.Hold(ClusterReason.LIMIT_EXCEEDED, "wait", stops_client=True)


def open_hold_file(directory: pathlib.Path, name: str = "client-a") -> holds.HoldFile:
    (directory / name).mkdir()
    return holds.HoldFile(directory, types.SimpleNamespace(name=name, terms="terms"))


def create_watch(routes: pathlib.Path, state: pathlib.Path, *open_routes: str) -> hold_watch.HoldWatch:
    settings = config.GateConfig(cluster="bern", routes_directory=routes, state_directory=state)
    return hold_watch.HoldWatch(settings, open_routes)


async def wait_for_release(watch: hold_watch.HoldWatch, hold_file: holds.HoldFile, start: int) -> int:
    """Hold the route, and return after how many seconds it is released."""
    hold_file.show(holds.NO_DISK)
    for seconds in range(1000):
        await watch.check(start + seconds)
        if hold_file.read() is None:
            return seconds
    raise AssertionError("the route is never released")


@pytest.mark.machine
async def test_a_full_disk_holds_a_route_until_a_mebibyte_is_free(tmp_path: pathlib.Path) -> None:
    hold_file = open_hold_file(tmp_path)
    with disks.mounted(tmp_path, 4) as disk:
        watch = create_watch(tmp_path, disk.path)
        (disk.path / "small").write_bytes(bytes(500_000))
        disk.fill()
        (disk.path / "small").unlink()
        hold_file.show(holds.NO_DISK)
        await watch.check(0)
        with pytest.raises(OSError, match="No space"):
            await watch.check(3600)
        assert hold_file.read() == holds.NO_DISK
        assert not (disk.path / "disk-probe").exists()
        disk.make_room()
        await watch.check(3601)
        assert hold_file.read() is None
        assert not list(disk.path.iterdir())


async def test_a_route_that_fails_although_the_disk_works_backs_off(tmp_path: pathlib.Path) -> None:
    watch, hold_file = create_watch(tmp_path, tmp_path), open_hold_file(tmp_path)
    delays: list[int] = []
    for _ in range(8):
        delays.append(await wait_for_release(watch, hold_file, 10_000 + sum(delays)))
    assert delays == [5, 10, 20, 40, 80, 160, 300, 300]
    await watch.check(20_000)
    assert await wait_for_release(watch, hold_file, 20_000) == 5


async def test_only_holds_about_a_connection_end_with_their_route(tmp_path: pathlib.Path) -> None:
    shown = {"open": NO_NETWORK, "closed": NO_NETWORK, "limited": DAILY_LIMIT}
    for name, hold in shown.items():
        open_hold_file(tmp_path, name).show(hold)
    await create_watch(tmp_path, tmp_path, "open").check(0)
    assert holds.read_all(tmp_path) == {"open": NO_NETWORK, "limited": DAILY_LIMIT}


async def test_a_route_stays_held_until_the_probe_can_be_written(tmp_path: pathlib.Path) -> None:
    state, hold_file = tmp_path / "unmounted", open_hold_file(tmp_path)
    watch = create_watch(tmp_path, state)
    hold_file.show(holds.NO_DISK)
    await watch.check(0)
    with pytest.raises(OSError, match="No such file"):
        await watch.check(3600)
    assert hold_file.read() == holds.NO_DISK
    state.mkdir()
    await watch.check(3601)
    assert hold_file.read() is None and not list(state.iterdir())


@pytest.mark.parametrize(("working_seconds", "next_delay"), [(599, 10), (600, 5)])
async def test_the_backoff_starts_over_only_after_ten_minutes_without_a_hold(
    tmp_path: pathlib.Path, working_seconds: int, next_delay: int
) -> None:
    watch, hold_file = create_watch(tmp_path, tmp_path), open_hold_file(tmp_path)
    released_at = 10_000 + await wait_for_release(watch, hold_file, 10_000)
    await watch.check(released_at + working_seconds)
    assert await wait_for_release(watch, hold_file, released_at + working_seconds) == next_delay
