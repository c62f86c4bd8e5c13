"""What an app changes in its directory is on the disk before its reply leaves."""

import errno
import mmap
import os
import time
from pathlib import Path

import pytest

from edge_agent.client.state import directory_sync, saved_state
from federation.system import durable
from tests.fakes import power, system_calls
from tests.fakes.saved_states import EMPTY, KEY, Opened, reply

pytestmark = pytest.mark.linux


def read_tree(directory: Path) -> dict[str, str]:
    return {
        str(path.relative_to(directory)): path.read_text() for path in directory.rglob("*") if path.is_file()
    }


def test_writes_renames_and_removals_survive_a_power_failure(tmp_path: Path, monkeypatch) -> None:
    disk = power.Disk(tmp_path)
    disk.intercept_syncs(monkeypatch)
    (disk.root / "old").mkdir()
    for name in ("old/removed", "renamed", "rewritten"):
        (disk.root / name).write_text("1")
    files = directory_sync.DirectorySync(disk.root)
    files.sync()
    (disk.root / "old/removed").unlink()
    (disk.root / "new/deep").mkdir(parents=True)
    (disk.root / "renamed").rename(disk.root / "new/deep/renamed")
    (disk.root / "rewritten").write_text("2")  # its size stays, and perhaps its time
    files.sync()
    disk.take_images()
    for image, _ in disk.images[-2:]:
        assert read_tree(image) == {"new/deep/renamed": "1", "rewritten": "2"}


def test_an_unchanged_directory_is_reported_as_such_and_links_are_not_followed(tmp_path: Path) -> None:
    (tmp_path / "data").symlink_to(tmp_path / "missing")
    os.mkfifo(tmp_path / "pipe")
    files = directory_sync.DirectorySync(tmp_path)
    assert [files.sync(), files.sync()] == [True, False]
    (tmp_path / "file").write_text("1")
    assert files.sync()


def test_many_files_are_synced_together(tmp_path: Path, monkeypatch) -> None:
    for number in range(10 * durable.MOST_SEPARATE_SYNCS):
        (tmp_path / str(number)).touch()
    calls = []
    system_calls.before(monkeypatch, "fsync", calls.append)
    directory_sync.DirectorySync(tmp_path).sync()
    assert calls == []


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_failed_sync_counts_for_as_long_as_the_disk_has_other_bytes(tmp_path, monkeypatch, is_lost) -> None:
    """A memory map stands for the page that the disk has dropped, because it leaves the times as they are."""
    (tmp_path / "momentum").write_text("1")
    files = directory_sync.DirectorySync(tmp_path)
    with (tmp_path / "momentum").open("r+b") as file, mmap.mmap(file.fileno(), 1) as page:
        page[:] = b"2"
        with monkeypatch.context() as patch:
            system_calls.fail(patch, "fsync", errno.EIO)
            with pytest.raises(OSError, match="Input/output"):
                files.sync()
        if is_lost:
            with monkeypatch.context() as patch:
                patch.setattr(os, "fsync", lambda _: page.__setitem__(0, 0))
                with pytest.raises(OSError, match="has lost a write"):
                    files.sync()
            (tmp_path / "momentum").unlink()
    assert files.sync()


def test_a_reply_waits_until_the_files_of_the_app_are_synced(tmp_path: Path) -> None:
    steps = []

    def sync_files() -> bool:
        if len(steps) < 2:
            raise OSError(errno.EIO, "Input/output error")
        return True

    saved = saved_state.SavedState(tmp_path, KEY, has_thread=False)
    saved.open()
    saved.save_answer(
        "t-1-5",
        EMPTY,
        reply("t-1-5"),
        lambda: steps.append("sent"),
        sync_files=sync_files,
        wait_for_room=lambda: not steps.append("waited"),
    )
    assert steps == ["waited", "waited", "sent"]


@pytest.mark.parametrize("has_changed_files", [False, True])
def test_a_quick_reply_is_saved_before_it_leaves_only_if_it_has_changed_files(
    tmp_path: Path, monkeypatch, has_changed_files: bool
) -> None:
    disk = power.Disk(tmp_path)
    disk.intercept_syncs(monkeypatch)
    saved = saved_state.SavedState(disk.root / "kept", KEY, sync=disk.sync, has_thread=False)
    saved.open()
    saved.save_answer(
        "t-1-5", EMPTY, reply("t-1-5"), disk.take_images, 0, sync_files=lambda: has_changed_files
    )
    monkeypatch.undo()
    for image, _ in disk.images[-2:]:
        successor = Opened(image / "kept")
        successor.close()
        assert ("t-1-5" in successor.replies) == has_changed_files


@pytest.mark.parametrize(("clock_ns", "want"), [(2**62, {"changed"}), (1, {"app", "changed", "kept"})])
def test_an_unchanged_file_is_synced_again_only_if_its_time_may_hide_a_write(
    tmp_path: Path, monkeypatch, clock_ns: int, want: set[str]
) -> None:
    """The first clock lists the files long after their last write, and the second one no later than it."""
    (tmp_path / "outside").write_text("1")
    (app := tmp_path / "app").mkdir()
    (app / "__pycache__").mkdir()
    (app / "link").symlink_to(tmp_path / "outside")
    for name in ("changed", "kept", "__pycache__/client.pyc"):
        (app / name).write_text("1")
    monkeypatch.setattr(time, "time_ns", lambda: clock_ns)
    files = directory_sync.DirectorySync(app)
    files.sync()
    (app / "changed").write_text("22")
    opened: set[str] = set()
    with monkeypatch.context() as patch:
        system_calls.before(patch, "open", lambda path, *_: opened.add(Path(path).name))
        assert files.sync()
    assert opened == want


@pytest.mark.parametrize(
    ("changed_ns", "later_ns", "may_hide"),
    [(7_300_000_000, 10**6, True), (7_300_000_000, 10**9, False), (7 * 10**9, 10**9, True)],
)
def test_times_in_whole_seconds_can_hide_a_write_for_longer(changed_ns, later_ns, may_hide) -> None:
    assert directory_sync.Stamp(1, 1, changed_ns).may_hide_change(changed_ns + later_ns) is may_hide
