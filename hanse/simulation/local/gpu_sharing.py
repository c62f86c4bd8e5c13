"""Distributes this machine's GPUs among the processes of a simulation's clients.

A *slot* is the place of one process on one GPU. The slots go round the GPUs, and each process takes the next
ones. So the GPUs have equal loads, and no process gets one twice. Each parallel run of a sweep has its own
range of slots. `pools` lets clients share a process if the slots are too few.
"""

from __future__ import annotations

import dataclasses
import functools
import itertools
import shutil
import subprocess
from collections.abc import Mapping, Sequence

from hanse.common.session.errors import SimulationError

_CUDA = "CUDA_VISIBLE_DEVICES"
_VARIABLES = ("HIP_VISIBLE_DEVICES", _CUDA, "ROCR_VISIBLE_DEVICES", "ZE_AFFINITY_MASK")
"""On AMD's GPUs, the first takes precedence over the second, and both choose among those of the third."""

_NO_DEVICE = "-1"
_LISTING_SECONDS = 30


@dataclasses.dataclass(frozen=True)
class Sharing:
    """The GPUs of one run.

    variable: selects among `devices`. requests: the number of GPUs of each edge that asks for some.
    slots: how many this run may take; None without a bound.
    """

    variable: str = _CUDA
    devices: tuple[str, ...] = ()
    requests: Mapping[str, int] = dataclasses.field(default_factory=dict)
    slots: int | None = None

    def count_gpus(self, edge: str) -> int:
        return min(self.requests.get(edge, 0), len(self.devices))

    def assign(self, edges: Sequence[str], lane: int) -> dict[str, dict[str, str]]:
        """Return the variables of each process.

        edges: one of each process. lane: the run's place among the parallel ones, from 0.
        """
        if not self.devices:
            return {edge: {} for edge in edges}
        first_slot = lane * (self.slots or sum(map(self.count_gpus, edges)))
        slots = itertools.islice(itertools.cycle(self.devices), first_slot, None)
        return {
            edge: {self.variable: ",".join(itertools.islice(slots, self.count_gpus(edge))) or _NO_DEVICE}
            for edge in edges
        }

    def describe(self) -> list[str]:
        if not self.requests and self.devices:
            return [
                "the clients run on CPUs, because they ask for no GPU, and have more ranks than there are "
                "GPUs"
            ]
        if not self.requests:
            return []
        if not self.devices:
            return [f"clients ask for GPUs, and get none: neither {_CUDA} nor nvidia-smi names one"]
        notes = [f"the clients that ask for GPUs share {self.variable}={','.join(self.devices)}"]
        if self.slots is None and sum(self.requests.values()) > len(self.devices):
            notes[0] += "; --clients-per-gpu limits how many use one at a time"
        if (most := max(self.requests.values())) > len(self.devices):
            notes.append(f"a client asks for {most} GPUs, and gets only {len(self.devices)}")
        return notes


NO_GPUS = Sharing()


def plan(
    requests: Mapping[str, int],
    environment: Mapping[str, str],
    clients_per_gpu: int | None,
    parallel_runs: int,
    ranks: Mapping[str, int],
) -> Sharing:
    """Return a run's GPUs. If no client asks for one, each sees all of them, unless its ranks need more.

    ranks: their number for each edge that has several. Raises: SimulationError.
    """
    if clients_per_gpu is not None and clients_per_gpu < 1:
        raise SimulationError(f"--clients-per-gpu {clients_per_gpu}: give 1 or more")
    if not any(requests.values()):
        if clients_per_gpu is not None:
            raise SimulationError(
                "--clients-per-gpu: no client asks for a GPU; add `nvidia.com/gpu: 1` to "
                "spec.client.resources.limits"
            )
        if not ranks:
            return NO_GPUS
    variable, devices = find_devices(environment)
    if not any(requests.values()):
        return Sharing(variable, devices) if max(ranks.values()) > len(devices) else NO_GPUS
    for edge, count in ranks.items():
        if 0 < (granted := min(requests[edge], len(devices))) < count:
            step = "ask for a GPU for each rank" if count <= len(devices) else f"set {variable}= to use CPUs"
            raise SimulationError(
                f"the client of {edge} has {count} ranks, but would see only {granted} GPU(s), and each rank "
                f"needs its own; lower its processes to {granted} in spec.client, or {step}"
            )
    slots = clients_per_gpu * len(devices) // parallel_runs if clients_per_gpu and devices else None
    return Sharing(variable, devices, {edge: count for edge, count in requests.items() if count}, slots)


def find_devices(environment: Mapping[str, str]) -> tuple[str, tuple[str, ...]]:
    """Return the variable that selects GPUs, and the visible ones."""
    for variable in _VARIABLES:
        if variable in environment:
            entries = map(str.strip, environment[variable].split(","))
            # CUDA ignores an invalid entry, and all after it.
            return variable, tuple(itertools.takewhile(lambda entry: entry[:1].isalnum(), entries))
    program = shutil.which("nvidia-smi", path=environment.get("PATH"))
    return _CUDA, _list_indexes(program) if program else ()


@functools.cache
def _list_indexes(program: str) -> tuple[str, ...]:
    command = (program, "--query-gpu=index", "--format=csv,noheader")
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=_LISTING_SECONDS, check=True)
    except (OSError, subprocess.SubprocessError):
        return ()
    return tuple(filter(str.isdecimal, done.stdout.splitlines()))
