"""When a machine's agent takes its files for changed."""

import asyncio
import itertools
import os
import pathlib

import pytest

from edge_agent.agent.datasets import offers
from edge_agent.agent.machine import data_watch


def test_a_change_counts_once_the_file_is_written() -> None:
    changes = data_watch.Changes("before", "before")
    for now, scanned in enumerate(["half", "nearly", "after"]):
        changes = changes.after_scan(scanned, now)
        assert changes.content == "before"
    assert changes.after_scan("after", 3).content == "after"


def test_restless_data_leave_a_client_ever_more_time_and_calm_data_count_at_once() -> None:
    changes, counted_at = data_watch.Changes("0", "0"), []
    for now in range(0, 2 * 86_400, 30):  # a machine logs a row each minute
        before, changes = changes, changes.after_scan(str(now // 60), now)
        if changes.content != before.content:
            counted_at.append(now)
    undisturbed = [later - earlier for earlier, later in itertools.pairwise(counted_at)]
    assert undisturbed == sorted(undisturbed)
    assert undisturbed[-1] == 6 * 3600
    for now, content in ((10 * 86_400, "a week later"), (10 * 86_400 + 20, "corrected")):
        changes = changes.after_scan(content, now).after_scan(content, now + 2)
        assert changes.content == content


def test_a_scan_shows_each_edit_and_gives_up_in_a_huge_directory(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "ward").mkdir()
    file, digests = tmp_path / "ward" / os.fsdecode(b"rows.csv"), [data_watch.scan(tmp_path)[0]]
    for text, modified_at in (("1", 1), ("2", 2), ("22", 2)):
        file.write_text(text)
        os.utime(file, (0, modified_at))
        digests.append(data_watch.scan(tmp_path)[0])
    assert len(set(digests)) == 4
    file.read_text()
    (tmp_path / "broken").symlink_to("nowhere")
    assert data_watch.scan(tmp_path)[0] == digests[-1]
    monkeypatch.setattr(data_watch, "MOST_FILES", 2)
    assert data_watch.scan(tmp_path)[0] == ""


async def test_a_reload_takes_the_files_as_they_are_now(tmp_path: pathlib.Path) -> None:
    """Otherwise the watch would replace the new client once more."""
    watch = data_watch.DataWatch()
    await watch.with_contents((offers.Offer("rows", directory=tmp_path),))
    (tmp_path / "rows.csv").write_text("63")
    (reloaded,) = await watch.with_contents((offers.Offer("rows", directory=tmp_path, reload="now"),))
    assert reloaded.content == data_watch.scan(tmp_path)[0]


async def test_only_other_bytes_change_the_checksum(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(data_watch, "SCAN_SECONDS", 0)
    watch, declared, checksums = data_watch.DataWatch(), (offers.Offer("rows", directory=tmp_path),), []
    scanning = asyncio.create_task(watch.run())
    for modified_at, text in enumerate(("63", "63", "64")):
        (tmp_path / "rows.csv").write_text(text)
        os.utime(tmp_path / "rows.csv", (0, modified_at))
        while (offer := (await watch.with_contents(declared))[0]).content != data_watch.scan(tmp_path)[0]:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        checksums.append(offer.checksum)
    scanning.cancel()
    assert all(checksums) and checksums[0] == checksums[1] != checksums[2]
    assert not data_watch.compute_checksum(tmp_path, "an earlier scan")
    monkeypatch.setattr(data_watch, "MOST_CHECKSUM_BYTES", 1)
    assert not data_watch.compute_checksum(tmp_path, offer.content)
