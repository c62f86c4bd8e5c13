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
        proc, device = Path.cwd().with_name(f"{Path.cwd().name}-proc"), Path.cwd().stat().st_dev
        (proc / "self").mkdir(parents=True)
        mount = f"36 35 {os.major(device)}:{os.minor(device)} / /data rw shared:1 - {file_system} source rw\n"
        (proc / "self/mountinfo").write_text(mount)
        monkeypatch.setattr(operating_system, "_PROC", proc)
        monkeypatch.setattr(ctypes, "CDLL", lambda *_, **__: self)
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


@pytest.fixture(autouse=True)
def _without_caches():
    cached = (operating_system.c_function, operating_system._read_device_type)
    for function in cached:
        function.cache_clear()
    yield
    for function in cached:
        function.cache_clear()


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
