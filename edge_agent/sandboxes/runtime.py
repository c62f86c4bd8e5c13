"""Starts and ends sandboxes. See `interface.Runtime`.

A sandbox has three processes: bwrap, its child that is PID 1 inside, and the program. If PID 1 ends, the
kernel kills all others.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import os
import pathlib
import resource
import signal
import sys
from collections.abc import Mapping, Sequence

from edge_agent import gpu_check
from edge_agent.sandboxes import bubblewrap, cgroups, system_calls
from federation.api import meta
from federation.api.statuses import reasons
from federation.runtime import interface, pod_states, processes
from federation.system import operating_system

GPU = interface.GPU
MAXIMUM_LOG_BYTES = 8 * 2**20
"""A log of this size is renamed to NAME.log.1, and replaces the one before."""

_GPU_CONTROLS = ("nvidiactl", "nvidia-uvm", "nvidia-uvm-tools")
_GPU_TRIAL_SECONDS = 60
_ENTER_CGROUP = ("/bin/sh", "-c", 'echo 0 > "$0" && exec "$@"')
_SIGNALS = range(129, 129 + signal.NSIG - 1)
"""The exit codes with which bwrap reports that a signal has ended the program."""


@dataclasses.dataclass(frozen=True)
class SandboxSettings:
    """Holds the limits that all sandboxes of a machine share.

    scratch_bytes: the size of each of /tmp and /dev/shm. most_processes: threads count too.
    cgroup: from `cgroups.take_over`. Without one, no workload with a limit for memory or CPU starts.
    """

    scratch_bytes: int = 2**30
    most_processes: int = 4096
    cgroup: pathlib.Path | None = None
    device_directory: pathlib.Path = pathlib.Path("/dev")

    def gpus(self) -> list[pathlib.Path]:
        return sorted(self.device_directory.glob("nvidia[0-9]*"))


class Sandboxes(processes.Processes):
    def __init__(self, logs_directory: pathlib.Path, settings: SandboxSettings) -> None:
        super().__init__(logs_directory)
        self._settings = settings
        self._used_gpus: set[pathlib.Path] = set()

    async def next_exit(self) -> interface.Exited:
        """For a runtime whose events nobody else reads, and which stays open meanwhile."""
        while not isinstance(event := await self._events.get(), interface.Exited):
            pass
        return event

    def evict(self, name: str) -> None:
        """Kill a running workload that is filling a disk. Its exit counts as a disruption."""
        child, _ = self._running[name]
        assert isinstance(child, _Sandbox)
        child.is_evicted = True
        child.send(signal.SIGKILL)

    async def _launch(self, workload: interface.Workload) -> processes.Child:
        name, limits = workload.name, workload.resources.limits
        pathlib.Path(workload.argv[0]).stat()  # noqa: ASYNC240  (bwrap would report a missing one as an exit)
        cgroup = self._settings.cgroup and self._settings.cgroup / name
        if cgroup is None and limits.keys() & {"cpu", "memory"}:
            raise interface.WorkloadImpossible(name, "without a cgroup, its limits cannot be enforced")
        gpus = self._take_gpus(name, int(meta.quantity(limits.get(GPU, "0"))))
        try:
            if cgroup is not None:
                cgroups.create(cgroup, limits, self._settings.most_processes)
            child = await self._start_bwrap(workload, cgroup, gpus)
        except BaseException:
            self._used_gpus -= set(gpus)
            raise
        child.exit_status.add_done_callback(lambda _: self._used_gpus.difference_update(gpus))
        return child

    def _take_gpus(self, name: str, count: int) -> list[pathlib.Path]:
        free = [gpu for gpu in self._settings.gpus() if gpu not in self._used_gpus] if count else []
        if count > len(free):
            raise interface.WorkloadNotStarted(
                name, f"it needs {count} of the GPUs, and {len(free)} are free"
            )
        self._used_gpus.update(free[:count])
        return free[:count]

    async def _start_bwrap(
        self, workload: interface.Workload, cgroup: pathlib.Path | None, gpus: Sequence[pathlib.Path]
    ) -> _Sandbox:
        settings = self._settings
        controls = [path for name in _GPU_CONTROLS if (path := settings.device_directory / name).exists()]
        options = bubblewrap.options(workload, gpus and [*gpus, *controls])
        granted = {interface.GPUS_VARIABLE: str(len(gpus))} if gpus else {}
        with contextlib.ExitStack() as passed, contextlib.ExitStack() as on_error:
            descriptors = []

            def pass_content(content: bytes) -> str:
                file = passed.enter_context(operating_system.memory_file())
                file.write(content)
                file.seek(0)
                descriptors.append(file.fileno())
                return str(file.fileno())

            for place, text in bubblewrap.generated_files(workload.sandbox).items():
                options += ["--ro-bind-data", pass_content(text.encode()), place]
            rules = system_calls.compiled(has_file_locks=workload.sandbox.has_file_locks)
            options += ["--seccomp", pass_content(rules), "--remount-ro", "/dev", "--remount-ro", "/"]
            # The output is a pipe, because an app could read a log file through /proc/self/fd.
            (stdin, lifeline), (output, stdout), (status, status_end) = os.pipe(), os.pipe(), os.pipe()
            for descriptor in (stdin, stdout, status_end):
                passed.callback(os.close, descriptor)
            on_error.callback(os.close, lifeline)
            readers = await processes.pipe_reader(output), await processes.pipe_reader(status)
            process = await asyncio.create_subprocess_exec(
                *([] if cgroup is None else [*_ENTER_CGROUP, str(cgroup / "cgroup.procs")]),
                *bubblewrap.enclosure(workload, settings.scratch_bytes),
                *(bubblewrap.program(), *options, "--json-status-fd", str(status_end), "--"),
                # Set inside the user namespace, this limit counts only the sandbox's processes.
                *("prlimit", f"--nproc={_within_hard_limit(settings.most_processes)}", "--", *workload.argv),
                stdin=stdin,
                stdout=stdout,
                stderr=stdout,
                pass_fds=[*descriptors, status_end],
                cwd="/",
                env=bubblewrap.environment(workload, os.environ) | granted,
                start_new_session=True,
            )
            on_error.pop_all()
        return _Sandbox(process, self.log_path(workload.name), lifeline, *readers, cgroup, workload)


def _within_hard_limit(most_processes: int) -> int:
    """No process can raise its hard limit. Linux derives it from the memory: about 3,800 for 1 GiB."""
    hard_limit = resource.getrlimit(resource.RLIMIT_NPROC)[1]
    return most_processes if hard_limit == resource.RLIM_INFINITY else min(most_processes, hard_limit)


class _Sandbox(processes.Child):
    def __init__(
        self,
        process: asyncio.subprocess.Process,
        log: pathlib.Path,
        lifeline: int,
        output: asyncio.StreamReader,
        status: asyncio.StreamReader,
        cgroup: pathlib.Path | None,
        workload: interface.Workload,
    ) -> None:
        self._output, self._status, self._cgroup = output, status, cgroup
        self._limits: Mapping[str, str] = workload.resources.limits
        self._init_pid = 0
        self._has_run = self._lacked_memory = self.is_evicted = False
        super().__init__(process, log, lifeline)

    async def ended(self, name: str) -> interface.Exited:
        ended = await super().ended(name)
        if self.is_evicted:
            reason, message = reasons.ClusterReason.STORAGE_FULL, "The app has nearly filled a disk."
            return dataclasses.replace(ended, reason=reason, message=message, disrupted=True)
        if self._lacked_memory:
            limit = self._limits.get("memory")
            used = (
                f"more than its limit of {limit} of memory" if limit else "more memory than its machine has"
            )
            message = f"The program used {used}. {pod_states.advise_on_memory('client')}"
            return dataclasses.replace(ended, reason=reasons.ClusterReason.OUT_OF_MEMORY, message=message)
        if not self._has_run and ended.signal is None:
            message = f"The sandbox cannot be set up: {' '.join(ended.log_tail[-1:])}"
            return dataclasses.replace(
                ended, reason=reasons.ClusterReason.CLIENT_START_FAILED, message=message
            )
        return ended

    def _program_pid(self) -> int:
        """A signal to bwrap would kill the program without its handlers. Before it runs, that is right."""
        children = pathlib.Path(f"/proc/{self._init_pid}/task/{self._init_pid}/children")
        with contextlib.suppress(OSError, IndexError):
            return int(children.read_text().split()[0])
        return self.process.pid

    async def _reap(self, lifeline: int) -> int:
        logging = asyncio.create_task(self._write_log())
        if first_line := await self._status.readline():
            self._init_pid = json.loads(first_line)["child-pid"]
        status = await super()._reap(lifeline)
        # PID 1 asks to die with bwrap only after its setup. It holds the output open while it lives.
        await asyncio.wait({logging}, timeout=0.1)
        if self._init_pid and not logging.done():
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._init_pid, signal.SIGKILL)
        if self._cgroup is not None:
            self._lacked_memory = cgroups.ran_out_of_memory(self._cgroup)
            await cgroups.remove(self._cgroup)
        await logging
        self._has_run = b"exit-code" in await self._status.read()  # bwrap writes it only after an exec
        return 128 - status if status in _SIGNALS else status

    async def _write_log(self) -> None:
        while block := await self._output.read(2**16):
            with contextlib.suppress(OSError):  # a full disk must not block the program
                with os.fdopen(
                    os.open(self.log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), "ab"
                ) as file:
                    size = file.tell() + file.write(block)
                if size > MAXIMUM_LOG_BYTES:
                    self.log.replace(f"{self.log}.1")
            await asyncio.sleep(0)  # a program that prints without a pause must not hold up the agent


async def problem(directory: pathlib.Path, settings: SandboxSettings) -> str:
    """Start Python in a sandbox. Return why that fails, as a sentence for the machine's owner; or nothing."""
    if lacking := await asyncio.to_thread(bubblewrap.lacking):
        return lacking
    try:
        ended = await _run_once(
            interface.Workload("trial", (sys.executable, "-I", "-S", "-c", ""), directory), settings
        )
    except interface.RuntimeFailure as error:
        return f"no sandbox starts: {error}"
    if ended.succeeded:
        return ""
    last_line = " ".join(ended.log_tail[-1:])
    return f"no sandbox starts ({last_line}): {bubblewrap.advice(last_line)}"


async def gpu_problem(directory: pathlib.Path, settings: SandboxSettings) -> gpu_check.Unusable | None:
    """Start the driver in a sandbox with all GPUs. Return why that fails; None if it works."""
    if not (count := len(settings.gpus())):
        return None
    resources = interface.Resources(limits={GPU: str(count)})
    trial = interface.Workload("trial", gpu_check.command(count), directory, resources=resources)
    try:
        async with asyncio.timeout(_GPU_TRIAL_SECONDS):
            return gpu_check.read_result((await _run_once(trial, settings)).log_tail)
    except (TimeoutError, interface.RuntimeFailure):
        return gpu_check.read_result(())


async def _run_once(trial: interface.Workload, settings: SandboxSettings) -> interface.Exited:
    """Run a workload to its end, and remove its directory. Raises: interface.RuntimeFailure."""
    directory = pathlib.Path(trial.directory)
    runtime = Sandboxes(directory, settings)
    try:
        await runtime.start(trial)
        return await runtime.next_exit()
    finally:
        await runtime.close(0)
        await asyncio.to_thread(processes.remove_tree, directory)
