"""Checks inside a pod or a sandbox that its NVIDIA GPUs work, so that no app uses the CPU instead.

A runtime that grants GPUs puts their number in `interface.GPUS_VARIABLE`. The check has its own process,
because a process that has started CUDA cannot fork workers that use it. `hanse doctor` sends this file's text
to images of any version, so it imports only the standard library.

    python -m edge_agent.gpu_check COUNT [--torch]

The check of torch is skipped if JAX's GPU plugin, TensorFlow, XGBoost or CuPy is installed, because the app
may use the GPU through one of those. A resource outside nvidia.com/ may not be a GPU at all, so a client
whose torch finds no accelerator only warns. Under an egress policy, the hub learns only of driver failures.
"""

from __future__ import annotations

import contextlib
import ctypes
import dataclasses
import importlib
import importlib.util
import json
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

TIMEOUT_SECONDS = 300

LIBRARY = "libcuda.so.1"
_ON_GKE = Path("/usr/local/nvidia/lib64")
_MAJOR, _MINOR = 75, 76
"""CU_DEVICE_ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR and _MINOR."""
_OTHER_FRAMEWORKS = ("jax_plugins", "tensorflow", "xgboost", "cupy")
"""With one of these, an app may use the GPU without its torch."""
_JETSONS = {(5, 3), (6, 2), (7, 2), (8, 7), (10, 1), (11, 0)}
"""Their compute capabilities. Code for other cards does not run on them, nor theirs on other cards. This and
the next two are from DEVICE_REQUIREMENT in torch/cuda/__init__.py of torch 2.16.
"""
_UNIFIED_CUDA, _UNIFIED_JETSONS = (13, 2), {(7, 2), (8, 7)}
"""From this version of CUDA on, these Jetsons also run the code for other cards."""
_THOR = {(10, 1), (11, 0)}
"""Two numbers for one GPU."""
_FIND_ACCELERATOR = "import torch; assert getattr(torch, 'accelerator', torch.cuda).is_available()"
"""torch.accelerator also covers Intel's GPUs, and exists since torch 2.6."""


class Unusable(Exception):
    def __init__(self, fault: str, next_step: str) -> None:
        super().__init__(f"{fault}; {next_step}")
        self.fault, self.next_step = fault, next_step


@dataclasses.dataclass(frozen=True)
class Driver:
    """Describes the driver that has loaded.

    cuda: the newest version of CUDA that it runs. cards: the compute capability of each GPU.
    """

    cuda: tuple[int, int]
    cards: tuple[tuple[int, int], ...]


def load_driver(granted: int) -> Driver:
    """Start the driver, and count its GPUs. Raises: Unusable."""
    try:
        library = ctypes.CDLL(LIBRARY)
    except OSError as error:
        if (_ON_GKE / LIBRARY).exists():
            next_step = f"the image must have {_ON_GKE} in LD_LIBRARY_PATH"
        else:
            next_step = "the edge's owner installs it, or on k3s sets kubernetes.runtime_class to nvidia"
        raise Unusable(f"NVIDIA's driver does not load ({error})", next_step) from error

    def call(function: str, *arguments: object) -> None:
        if status := getattr(library, function)(*arguments):
            name = ctypes.c_char_p()
            library.cuGetErrorName(status, ctypes.byref(name))
            cause = (name.value or b"error %d" % status).decode()
            next_step = "the edge's owner checks it with `nvidia-smi`"
            if not Path("/dev/nvidia-uvm").exists():
                next_step = "/dev/nvidia-uvm is missing; the edge's owner runs `sudo nvidia-modprobe -u -c 0`"
            raise Unusable(f"NVIDIA's driver does not start ({cause})", next_step)

    def ask(function: str, *arguments: int) -> int:
        answer = ctypes.c_int()
        call(function, ctypes.byref(answer), *arguments)
        return answer.value

    call("cuInit", 0)
    devices = [ask("cuDeviceGet", number) for number in range(ask("cuDeviceGetCount"))]
    if len(devices) < granted:
        raise Unusable(
            f"NVIDIA's driver finds {len(devices)} of the {granted} GPUs that were granted",
            "the edge's owner checks them with `nvidia-smi`",
        )
    version = ask("cuDriverGetVersion")
    cards = tuple(
        (ask("cuDeviceGetAttribute", _MAJOR, device), ask("cuDeviceGetAttribute", _MINOR, device))
        for device in devices
    )
    return Driver((version // 1000, version % 1000 // 10), cards)


def check_torch(driver: Driver) -> None:
    """Raise Unusable if the installed torch is the only user of these GPUs, and cannot use them."""
    if any(map(importlib.util.find_spec, _OTHER_FRAMEWORKS)):
        return
    try:
        torch = importlib.import_module("torch")
        name, cuda = f"torch {torch.__version__}", torch.version.cuda
    except Exception:  # there is none, or the app's own import reports the error
        return
    if cuda is None:
        raise Unusable(f"{name} is a CPU-only build", "give the app a build for CUDA, or ask for no GPU")
    built_cuda = tuple(map(int, cuda.split(".")[:2]))
    if built_cuda[0] > driver.cuda[0]:  # a newer minor version runs on an older driver
        raise Unusable(
            f"{name} needs CUDA {cuda}, and the edge's driver has {driver.cuda[0]}.{driver.cuda[1]}",
            _advise_for_jetson(driver)
            or "give the app an older torch, or ask the edge's owner for a newer driver",
        )
    if not torch.cuda.is_available():
        raise Unusable(
            f"{name} finds no GPU, although the driver does", "give the app another build of torch"
        )
    architectures = torch.cuda.get_arch_list()
    for card in driver.cards:
        if architectures and not any(
            runs_on(architecture, card, built_cuda) for architecture in architectures
        ):
            raise Unusable(
                f"{name} is built for {', '.join(architectures)}, and the edge's GPU is "
                f"sm_{card[0]}{card[1]}",
                _advise_for_jetson(driver) or "give the app a version of torch that supports this GPU",
            )


def _advise_for_jetson(driver: Driver) -> str:
    """Return the next step on a Jetson, which the usual older builds of torch exclude; otherwise ""."""
    card = next((card for card in driver.cards if card in _JETSONS), None)
    if card is None:
        return ""
    advice = f"give the app a torch that is built for this Jetson (sm_{card[0]}{card[1]}) and its JetPack"
    if card in _UNIFIED_JETSONS:
        return f"{advice}, or one for CUDA 13.2 or later once the edge's driver has that"
    return advice


def runs_on(architecture: str, card: tuple[int, int], cuda: tuple[int, ...]) -> bool:
    """Code for sm_80 runs on cards from 8.0 to 8.9, except on a Jetson. The driver compiles compute_80 for
    all later cards.

    cuda: the version with which the code was built.
    """
    parts = re.match(r"(sm|compute)_(\d+)(\d)", architecture)
    if parts is None:
        return True
    built = int(parts[2]), int(parts[3])
    if parts[1] == "compute":
        return built <= card
    is_unified = cuda >= _UNIFIED_CUDA and card in _UNIFIED_JETSONS
    if built in _JETSONS or (card in _JETSONS and not is_unified):
        return built == card or {built, card} == _THOR
    return built <= card and built[0] == card[0]


def command(granted: int, *, with_torch: bool = False) -> tuple[str, ...]:
    return sys.executable, "-P", "-m", __name__, str(granted), *(["--torch"] if with_torch else [])


def read_result(lines: Sequence[str]) -> Unusable | None:
    """Return the fault in the output of `command`; None if the GPUs work."""
    try:
        result = json.loads(lines[-1])
        return Unusable(str(result["fault"]), str(result["nextStep"])) if result["problem"] else None
    except (IndexError, ValueError, KeyError, TypeError):
        return Unusable(
            "the check of NVIDIA's driver has crashed or hangs", "the edge's owner runs `nvidia-smi`"
        )


def problem(granted: int, *, with_torch: bool) -> str:
    """Return why this process cannot use the GPUs that it was granted; empty if it can, or has none."""
    if not granted:
        return ""
    try:
        done = subprocess.run(
            command(granted, with_torch=with_torch),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
            timeout=TIMEOUT_SECONDS,
        )
    except subprocess.TimeoutExpired:
        return str(read_result(()))
    return str(read_result(done.stdout.splitlines()) or "")


def describe_idle_devices(devices: str) -> str:
    """Return a warning if torch cannot use these devices of other makers, or of DRA. Otherwise return "".

    It is no refusal, because such a device may be something else, such as a network adapter.
    """
    if not devices or not importlib.util.find_spec("torch"):
        return ""
    with contextlib.suppress(subprocess.TimeoutExpired):
        done = subprocess.run(
            (sys.executable, "-P", "-c", _FIND_ACCELERATOR),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=TIMEOUT_SECONDS,
        )
        if done.returncode == 0:
            return ""
    return (
        f"the client has {devices}, but its torch finds no accelerator, and so trains on CPUs; give the app "
        "a build of torch for this device"
    )


def main(arguments: Sequence[str]) -> None:
    result = {"problem": ""}
    try:
        driver = load_driver(int(arguments[0]))
        if "--torch" in arguments:
            check_torch(driver)
    except Unusable as error:
        result = {"problem": str(error), "fault": error.fault, "nextStep": error.next_step}
    sys.stdout.write(f"\n{json.dumps(result)}\n")


if __name__ == "__main__":
    main(sys.argv[1:])
