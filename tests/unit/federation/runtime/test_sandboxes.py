"""What sandboxes do beyond the contract of a runtime."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from federation.runtime import port
from federation.runtime.sandboxes import cgroups, runtime
from tests.fakes import sandbox_host


@pytest.fixture
async def sandboxes(tmp_path: Path) -> AsyncIterator[runtime.Sandboxes]:
    """Plain files stand for the devices of two GPUs."""
    sandbox_host.require_bubblewrap()
    (tmp_path / "dev").mkdir()
    for name in ("nvidia0", "nvidia1", "nvidiactl"):
        (tmp_path / "dev" / name).touch()
    made = runtime.Sandboxes(tmp_path / "logs", runtime.Settings(device_directory=tmp_path / "dev"))
    yield made
    await made.close(0)


def workload(place: Path, name: str, program: str, **limits: str) -> port.Workload:
    limits = {runtime.GPU if key == "gpus" else key: value for key, value in limits.items()}
    return port.Workload(
        name, (sys.executable, "-c", program), place / name, resources=port.Resources(limits=limits)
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
    with pytest.raises(port.WorkloadNotStarted, match="1 are free") as raised:
        await devices("2")
    assert not isinstance(raised.value, port.WorkloadImpossible), "the agent tries again"
    await sandboxes.stop("holds", 0)
    await sandboxes.next_exit()
    assert await devices("2") == "nvidia0 nvidia1 nvidiactl"


@pytest.mark.machine
async def test_nothing_runs_if_a_protection_cannot_be_set_up(
    sandboxes: runtime.Sandboxes, tmp_path: Path
) -> None:
    prints = workload(tmp_path, "prints", "print('it ran')")
    with pytest.raises(port.WorkloadImpossible, match="cannot be enforced"):
        await sandboxes.start(dataclasses.replace(prints, resources=port.Resources(limits={"memory": "1Gi"})))
    await sandboxes.start(dataclasses.replace(prints, sandbox=port.Sandbox(reads=(tmp_path / "absent",))))
    ended = await sandboxes.next_exit()
    assert (
        ended.reason == "ClientStartFailed" and "absent" in ended.message and "it ran" not in ended.log_tail
    )
    assert "no sandbox starts" in await runtime.problem(
        tmp_path / "trial", runtime.Settings(cgroup=tmp_path / "absent")
    )
    assert await runtime.problem(tmp_path / "trial", runtime.Settings()) == ""


@pytest.mark.machine
async def test_a_log_has_a_size(sandboxes: runtime.Sandboxes, tmp_path: Path) -> None:
    program = f"print(('x' * 999 + '\\n') * {3 * runtime.MAXIMUM_LOG_BYTES // 1000} + 'last')"
    await sandboxes.start(workload(tmp_path, "talks", program))
    assert (await sandboxes.next_exit()).log_tail[-1] == "last"
    assert sum(log.stat().st_size for log in (tmp_path / "logs").iterdir()) < 2.1 * runtime.MAXIMUM_LOG_BYTES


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
