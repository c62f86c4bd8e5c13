"""What a client learns about its GPU, from stand-ins for the driver and for torch."""

from __future__ import annotations

import inspect
import json
import subprocess
import sys
from pathlib import Path

import pytest

from edge_agent import gpu_check
from federation.runtime import interface, pods
from tests.fakes import gpus


@pytest.fixture(scope="module")
def driver(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return gpus.build_driver(tmp_path_factory.mktemp("gpu") / "lib")


@pytest.fixture
def granted(driver: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The check finds two GPUs, and imports from tmp_path."""
    monkeypatch.setenv("CUDA_STAND_IN_COUNT", "2")
    monkeypatch.setenv("LD_LIBRARY_PATH", str(driver))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))


@pytest.mark.machine
@pytest.mark.usefixtures("granted")
@pytest.mark.parametrize(
    ("reported", "cuda", "words"),
    [
        ({}, "13.2", ""),
        ({"CARD": "120"}, "12.8", ""),
        ({"COUNT": "0"}, "13.2", "does not start (CUDA_ERROR_NO_DEVICE)"),
        ({"COUNT": "1"}, "13.2", "finds 1 of the 2 GPUs"),
        ({"CRASHES": "1"}, "13.2", "has crashed"),
        ({}, None, "torch 2.9.0 is a CPU-only build"),
        ({"VERSION": "12040"}, "13.2", "needs CUDA 13.2, and the edge's driver has 12.4"),
        ({"CARD": "70"}, "13.2", "the edge's GPU is sm_70"),
        ({"CARD": "90"}, "13.2", "the edge's GPU is sm_90"),
    ],
)
def test_the_cause_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, reported: dict[str, str], cuda: str | None, words: str
) -> None:
    gpus.write_torch(tmp_path, cuda)
    for name, value in reported.items():
        monkeypatch.setenv(f"CUDA_STAND_IN_{name}", value)
    problem = gpu_check.problem(2, with_torch=True)
    assert words in problem and bool(problem) == bool(words)


@pytest.mark.machine
@pytest.mark.usefixtures("granted")
def test_torch_may_be_for_processors_beside_another_framework(tmp_path: Path) -> None:
    gpus.write_torch(tmp_path, None)
    assert gpu_check.problem(2, with_torch=False) == ""
    (tmp_path / "jax_plugins").mkdir()
    assert gpu_check.problem(2, with_torch=True) == ""


def test_its_text_runs_without_hanse_and_finds_a_driver_that_does_not_load(tmp_path: Path) -> None:
    """`hanse doctor` sends it so."""
    (tmp_path / "libcuda.so.1").write_text("no library")
    command = [sys.executable, "-I", "-S", "-c", inspect.getsource(gpu_check), "1"]
    printed = subprocess.check_output(command, env={"LD_LIBRARY_PATH": str(tmp_path)})
    assert "does not load" in json.loads(printed)["problem"]


@pytest.mark.parametrize(
    ("limits", "count"),
    [
        ({"nvidia.com/gpu": "2"}, ["2"]),
        ({"nvidia.com/mig-1g.5gb": "2"}, ["1"]),
        ({"nvidia.com/gpu": "0", "amd.com/gpu": "1"}, []),
    ],
)
def test_a_pod_and_its_check_learn_what_was_granted(limits: dict[str, str], count: list[str]) -> None:
    workload = interface.Workload(
        "client",
        ("python3",),
        Path("/hanse"),
        resources=interface.Resources(limits=limits),
        pod=interface.Pod(check=interface.Preparation("agent", ("python3",))),
    )
    spec = pods.pod(workload)["spec"]
    for container in (*spec["containers"], *spec["initContainers"]):
        assert [
            entry["value"] for entry in container["env"] if entry["name"] == interface.GPUS_VARIABLE
        ] == count
    (check,) = spec["initContainers"]
    paths = [entry["value"] for entry in check["env"] if entry["name"] == "LD_LIBRARY_PATH"]
    assert paths == (["/usr/local/nvidia/lib64"] if count else []), "where GKE mounts the driver"


@pytest.mark.machine
@pytest.mark.usefixtures("granted")
def test_a_loaded_driver_decides_whether_an_error_is_sticky() -> None:
    program = """
import ctypes, os
from edge_agent.client.health import device_errors
ctypes.CDLL("libcuda.so.1").cuInit(0)
print(device_errors.is_sticky(type("AcceleratorError", (RuntimeError,), {})()))
os.environ["CUDA_STAND_IN_STICKY"] = "700"
print(device_errors.is_sticky(RuntimeError()))
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True).split() == ["False", "True"]


@pytest.mark.parametrize("is_available", [True, False])
def test_another_makers_gpu_that_torch_cannot_use_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_available: bool
) -> None:
    (tmp_path / "torch.py").write_text(f"class cuda: is_available = lambda: {is_available}")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.syspath_prepend(tmp_path)
    resources = interface.Resources(limits={"amd.com/cpx_nps4": "1"})
    pod = pods.pod(interface.Workload("client", ("python3",), Path("/hanse"), resources=resources))
    variables = {entry["name"]: entry.get("value") for entry in pod["spec"]["containers"][0]["env"]}
    warning = gpu_check.describe_idle_devices(variables[interface.DEVICES_VARIABLE])
    assert ("amd.com/cpx_nps4" in warning) != is_available


@pytest.mark.parametrize(
    ("code", "card", "cuda", "runs"),
    [
        ("sm_80", (8, 6), (12, 6), True),
        ("sm_80", (8, 7), (12, 6), False),
        ("sm_86", (8, 7), (13, 0), False),
        ("sm_80", (8, 7), (13, 2), True),
        ("sm_89", (8, 7), (13, 2), False),
        ("sm_87", (8, 7), (12, 6), True),
        ("sm_87", (8, 9), (13, 2), False),
        ("sm_70", (7, 2), (11, 8), False),
        ("sm_50", (5, 3), (13, 2), False),
        ("sm_100", (10, 1), (13, 2), False),
        ("sm_101", (11, 0), (13, 0), True),
    ],
)
def test_jetsons_are_judged_as_in_the_table_of_torch(code, card, cuda, runs: bool) -> None:
    """The expected values are from DEVICE_REQUIREMENT in torch/cuda/__init__.py."""
    assert gpu_check.runs_on(code, card, cuda) is runs


@pytest.mark.machine
@pytest.mark.usefixtures("granted")
@pytest.mark.parametrize("cuda", ["12.6", "13.2"])
def test_an_orin_is_not_advised_to_use_an_older_torch(tmp_path: Path, monkeypatch, cuda: str) -> None:
    gpus.write_torch(tmp_path, cuda)
    monkeypatch.setenv("CUDA_STAND_IN_CARD", "87")
    monkeypatch.setenv("CUDA_STAND_IN_VERSION", "12060")
    problem = gpu_check.problem(2, with_torch=True)
    assert "built for this Jetson (sm_87)" in problem and "older torch" not in problem
