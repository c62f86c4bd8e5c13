"""A folder with many files counts as synced only after a call that reports failed writes; see syncfs(2)."""

import ctypes
import errno
import fcntl
import os
import socket
import types
from pathlib import Path

import pytest

from federation.system import durable, operating_system

pytestmark = pytest.mark.linux

FILES = 3 * durable.MOST_SEPARATE_SYNCS


class Disk:
    """Records the syncs. Like an SMB share, it cannot sync a directory."""

    def __init__(self, monkeypatch, file_system: str, kernel: str = "6.1.0", error: int = 0) -> None:
        self.error, self.whole_syncs, self.access_by_name = error, 0, {}
        monkeypatch.setattr(operating_system, "_is_syncing", True)
        monkeypatch.setattr(operating_system, "c_function", lambda _: self.syncfs)
        monkeypatch.setattr(operating_system, "read_file_system", lambda _: file_system)
        monkeypatch.setattr(os, "uname", lambda: types.SimpleNamespace(release=kernel))
        monkeypatch.setattr(os, "fsync", self.fsync)

    def syncfs(self, _descriptor: int) -> int:
        self.whole_syncs += 1
        ctypes.set_errno(self.error)
        return -1 if self.error else 0

    def fsync(self, descriptor: int) -> None:
        path = Path(f"/proc/self/fd/{descriptor}").readlink()
        if not path.is_file():
            raise OSError(errno.EINVAL, "Invalid argument")
        self.access_by_name[path.name] = fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_ACCMODE


@pytest.fixture
def folder(tmp_path: Path, monkeypatch) -> Path:
    for number in range(FILES):
        (tmp_path / str(number)).write_text("x")
    os.mkfifo(tmp_path / "pipe")
    monkeypatch.chdir(tmp_path)  # a socket's path must be short
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("socket")
    return tmp_path


def test_a_local_disk_is_flushed_once(folder: Path, monkeypatch) -> None:
    disk = Disk(monkeypatch, "ext4", "5.8.0-generic")
    durable.sync_directory(folder)
    assert (disk.whole_syncs, disk.access_by_name) == (1, {})


def test_a_failed_write_is_reported(folder: Path, monkeypatch) -> None:
    Disk(monkeypatch, "xfs", error=errno.EIO)
    with pytest.raises(OSError, match="Input/output error"):
        durable.sync_directory(folder)


@pytest.mark.parametrize(
    ("file_system", "kernel", "error", "access"),
    [
        ("ext4", "5.7.19", 0, os.O_RDONLY),
        ("ext4", "6.1.0", errno.ENOSYS, os.O_RDONLY),
        ("fuse.s3fs", "6.1.0", 0, os.O_RDONLY),
        ("nfs4", "6.1.0", 0, os.O_RDONLY),
        ("cifs", "6.1.0", 0, os.O_RDWR),
    ],
)
def test_elsewhere_each_file_is_synced(folder: Path, monkeypatch, file_system, kernel, error, access) -> None:
    disk = Disk(monkeypatch, file_system, kernel, error)
    durable.sync_directory(folder)
    assert disk.access_by_name == dict.fromkeys(map(str, range(FILES)), access)


def test_the_type_of_a_file_system_is_that_of_its_mount() -> None:
    with Path("/proc/self/status").open() as file:
        assert operating_system.read_file_system(file.fileno()) == "proc"
