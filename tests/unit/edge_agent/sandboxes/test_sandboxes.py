"""What sandboxes do beyond the contract of a runtime."""

from __future__ import annotations

import asyncio
import dataclasses
import json
import resource
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from edge_agent.sandboxes import bubblewrap, cgroups, runtime
from federation.runtime import interface
from tests.fakes import disks, sandbox_host, waiting


@pytest.fixture
async def sandboxes(tmp_path: Path) -> AsyncIterator[runtime.Sandboxes]:
    """Plain files stand for the devices of two GPUs."""
    sandbox_host.require_bubblewrap()
    (tmp_path / "dev").mkdir()
    for name in ("nvidia0", "nvidia1", "nvidiactl"):
        (tmp_path / "dev" / name).touch()
    made = runtime.Sandboxes(tmp_path / "logs", runtime.SandboxSettings(device_directory=tmp_path / "dev"))
    yield made
    await made.close(0)


def workload(place: Path, name: str, program: str, **limits: str) -> interface.Workload:
    limits = {runtime.GPU if key == "gpus" else key: value for key, value in limits.items()}
    return interface.Workload(
        name, (sys.executable, "-c", program), place / name, resources=interface.Resources(limits=limits)
    )


@pytest.mark.machine
async def test_each_gpu_goes_to_one_sandbox_at_a_time(sandboxes: runtime.Sandboxes, tmp_path: Path) -> None:
    async def devices(count: str) -> str:
        program = f"import glob; print(*sorted(glob.glob('*', root_dir='{tmp_path}/dev')), end='.')"
        await sandboxes.start(workload(tmp_path, "looks", program, gpus=count))
        return (await sandboxes.next_exit()).log_tail[-1].split(".")[-2]

    await sandboxes.start(workload(tmp_path, "holds", "import time; time.sleep(600)", gpus="1"))
    assert await devices("0") == ""
    assert await devices("1") == "nvidia1 nvidiactl"
    with pytest.raises(interface.WorkloadNotStarted, match="1 are free") as raised:
        await devices("2")
    assert not isinstance(raised.value, interface.WorkloadImpossible), "the agent tries again"
    await sandboxes.stop("holds", 0)
    await sandboxes.next_exit()
    assert await devices("2") == "nvidia0 nvidia1 nvidiactl"


@pytest.mark.machine
async def test_nothing_runs_if_a_protection_cannot_be_set_up(
    sandboxes: runtime.Sandboxes, tmp_path: Path
) -> None:
    prints = workload(tmp_path, "prints", "print('it ran')")
    with pytest.raises(interface.WorkloadImpossible, match="cannot be enforced"):
        await sandboxes.start(
            dataclasses.replace(prints, resources=interface.Resources(limits={"memory": "1Gi"}))
        )
    await sandboxes.start(
        dataclasses.replace(prints, sandbox=interface.Sandbox(reads=(tmp_path / "absent",)))
    )
    ended = await sandboxes.next_exit()
    assert (
        ended.reason == "ClientStartFailed" and "absent" in ended.message and "it ran" not in ended.log_tail
    )
    assert "no sandbox starts" in await runtime.problem(
        tmp_path / "trial", runtime.SandboxSettings(cgroup=tmp_path / "absent")
    )
    assert await runtime.problem(tmp_path / "trial", runtime.SandboxSettings()) == ""


@pytest.mark.machine
async def test_a_log_has_a_size(sandboxes: runtime.Sandboxes, tmp_path: Path) -> None:
    program = f"print(('x' * 999 + '\\n') * {3 * runtime.MAXIMUM_LOG_BYTES // 1000} + 'last')"
    await sandboxes.start(workload(tmp_path, "talks", program))
    assert (await sandboxes.next_exit()).log_tail[-1] == "last"
    assert sum(log.stat().st_size for log in (tmp_path / "logs").iterdir()) < 2.1 * runtime.MAXIMUM_LOG_BYTES


ATTEMPTS = """
import ctypes, errno, fcntl, json, os, pathlib, sqlite3, struct, subprocess, threading

libc, plain = ctypes.CDLL(None, use_errno=True), pathlib.Path("/tmp/plain")
plain.touch()


def call(function, *arguments):
    if function(*arguments) < 0:
        raise OSError(ctypes.get_errno(), "")


def outcome(attempt):
    try:
        attempt()
    except OSError as error:
        return errno.errorcode[error.errno]
    return "done"


def use_sqlite():
    sqlite3.connect("/tmp/db").executescript("pragma journal_mode=wal; create table t(a); select * from t")


stack = ctypes.create_string_buffer(2**16)
top = ctypes.c_void_p(ctypes.addressof(stack) + 2**16)
attempts = {
    "chmod": lambda: plain.chmod(0o4755),
    "fchmod": lambda: os.fchmod(os.open(plain, os.O_RDONLY), 0o2755),
    "fchmodat": lambda: os.chmod("plain", 0o4755, dir_fd=os.open("/tmp", os.O_RDONLY)),
    "fchmodat2": lambda: call(libc.syscall, 452, -100, bytes(plain), 0o4755, 0),
    "open": lambda: os.open("/tmp/new", os.O_CREAT, 0o4755),
    "open without a name": lambda: os.open("/tmp", os.O_TMPFILE | os.O_RDWR, 0o2755),
    "creat": lambda: call(libc.creat, b"/tmp/new", 0o4755),
    "mknod": lambda: os.mknod("/tmp/new", 0o104755),
    "unshare": lambda: call(libc.unshare, 0x10000000),
    "clone": lambda: call(libc.clone, libc.getpid, top, 0x10000000, None),
    "openat2": lambda: call(libc.syscall, 437, -100, None, None, 0),
    "clone3": lambda: call(libc.syscall, 435, None, 0),
    "a hint on a file": lambda: fcntl.fcntl(os.open(plain, os.O_RDONLY), 1036, struct.pack("Q", 2)),
    "the time of a device": lambda: os.utime("/dev/null"),
    "write to a device": lambda: pathlib.Path("/dev/null").write_text("nothing"),
    "an ordinary mode": lambda: plain.chmod(0o1777),
    "a thread": lambda: threading.Thread().start(),
    "a process": lambda: subprocess.run("true", check=True),
    "SQLite": use_sqlite,
}
print(json.dumps({name: outcome(attempt) for name, attempt in attempts.items()}))
"""


@pytest.mark.machine
async def test_no_special_modes_namespaces_or_signals(sandboxes: runtime.Sandboxes, tmp_path: Path) -> None:
    await sandboxes.start(workload(tmp_path, "tries", ATTEMPTS))
    outcomes = json.loads((await sandboxes.next_exit()).log_tail[-1])
    assert {name: outcome for name, outcome in outcomes.items() if outcome != "EPERM"} == {
        **dict.fromkeys(("openat2", "clone3"), "ENOSYS"),
        "a hint on a file": "EINVAL",
        "the time of a device": "EROFS",
        **dict.fromkeys(("write to a device", "an ordinary mode", "a thread", "a process", "SQLite"), "done"),
    }


async def until_it_prints(sandboxes: runtime.Sandboxes, name: str) -> None:
    await asyncio.to_thread(waiting.until, sandboxes.log_path(name).exists, str)


@pytest.mark.machine
async def test_a_lock_of_one_sandbox_shows_in_no_other(sandboxes: runtime.Sandboxes, tmp_path: Path) -> None:
    """Every sandbox has /usr. /proc/locks lists the locks of open file descriptions in all namespaces."""
    start = "import fcntl, os, struct, time; shared = os.open('/usr', os.O_RDONLY); "
    region = "struct.pack('hhqqi4x', fcntl.{}, 0, 770077, 1, 0)"
    locks = f"fcntl.fcntl(shared, fcntl.F_OFD_SETLK, {region.format('F_RDLCK')}); print(flush=True); input()"
    looks = (
        f"print(fcntl.fcntl(shared, fcntl.F_OFD_GETLK, {region.format('F_WRLCK')})[0] != fcntl.F_UNLCK, "
        "' 770077 ' in open('/proc/locks').read())"
    )
    await sandboxes.start(workload(tmp_path, "locks", start + locks))
    await until_it_prints(sandboxes, "locks")
    await sandboxes.start(workload(tmp_path, "looks", start + looks))
    assert (await sandboxes.next_exit()).log_tail == ("False False",)


@pytest.mark.machine
async def test_a_share_that_is_mounted_later_is_absent(sandboxes: runtime.Sandboxes, tmp_path: Path) -> None:
    with disks.mounted(tmp_path, 1) as data:
        await asyncio.to_thread(subprocess.run, ["mount", "--make-shared", data.path], check=True)
        (data.path / "shares").mkdir()
        program = (
            f"import os, time; os.chdir('{data.path}'); print(flush=True)\n"
            "while not os.path.exists('mounted'): time.sleep(0.05)\n"
            "print(os.listdir('shares/disk'), os.access('shares/disk', os.W_OK))"
        )
        reads = dataclasses.replace(
            workload(tmp_path, "reads", program), sandbox=interface.Sandbox((data.path,))
        )
        await sandboxes.start(reads)
        await until_it_prints(sandboxes, "reads")
        with disks.mounted(data.path / "shares", 1) as share:
            (share.path / "scan").touch()
            (data.path / "mounted").touch()
            assert (await sandboxes.next_exit()).log_tail[-1] == "[] False"


@pytest.mark.machine
def test_a_hard_limit_of_processes_below_the_setting(tmp_path: Path) -> None:
    sandbox_host.require_bubblewrap()
    trial = (
        "import asyncio, pathlib; from edge_agent.sandboxes import runtime; "
        f"print(asyncio.run(runtime.problem(pathlib.Path('{tmp_path}/trial'), runtime.SandboxSettings())))"
    )
    limit = min(4000, resource.getrlimit(resource.RLIMIT_NPROC)[1] % 2**63)
    assert subprocess.check_output(["prlimit", f"--nproc={limit}", sys.executable, "-c", trial]) == b"\n"


@pytest.mark.parametrize(
    ("error", "is_blamed"),
    [
        ("unshare: unshare failed: Operation not permitted", True),
        ("bwrap: loopback: Failed RTM_NEWADDR: Operation not permitted", True),
        ("prlimit: failed to set the NPROC resource limit: Operation not permitted", False),
        ("bwrap: Can't find source path /srv/absent: No such file or directory", False),
    ],
)
def test_user_namespaces_are_blamed_only_for_their_errors(error: str, is_blamed: bool) -> None:
    assert ("user namespaces" in bubblewrap.advice(error)) == is_blamed


def test_a_sandbox_with_the_network_gets_trusted_roots_and_no_keys(tmp_path: Path) -> None:
    fetching = interface.Workload(
        "packages", ("true",), tmp_path, sandbox=interface.Sandbox(has_network=True)
    )
    mounted = [Path(word) for word in bubblewrap.options(fetching, []) if word.startswith("/etc")]

    def is_visible(path: str) -> bool:
        return any(map(Path(path).is_relative_to, mounted))

    assert all(
        map(is_visible, ("/etc/pki/tls/cert.pem", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/certs"))
    )
    assert not any(map(is_visible, ("/etc/pki/tls/private", "/etc/ssl/private", "/etc/pki/entitlement")))


def test_limits_become_the_files_of_a_cgroup(tmp_path: Path) -> None:
    def written(name: str, **limits: str) -> dict[str, str]:
        cgroups.create(tmp_path / name, limits, 64)
        return {file.name: file.read_text() for file in (tmp_path / name).iterdir()}

    always = {"pids.max": "64", "memory.oom.group": "1"}
    assert written("none", memory="0") == always
    assert written("both", memory="1.5Gi", cpu="250m") == always | {
        "memory.max": "1610612736",
        "cpu.max": "25000 100000",
    }
    assert written("tiny", cpu="1m")["cpu.max"] == "1000 100000"  # the kernel's least
