"""`hanse doctor` says whether torch can use a workstation's GPU."""

from __future__ import annotations

from pathlib import Path

import pytest

from hanse.simulation.lab import machine

TORCH = """
import os
from types import SimpleNamespace as Module

__version__, version = "2.9.0", Module(cuda={cuda!r}, hip=None)
cuda = Module(get_device_name=lambda: "Tesla T4")


def ones(count, device):
    {step}
    return Module(sum=lambda: Module(item=lambda: count))
"""
NO_KERNEL = "CUDA error: no kernel image is available for execution on the device"


def check_gpus(place: Path, visible: str) -> list[machine.Check]:
    variables = {"XDG_CACHE_HOME": str(place), "XDG_STATE_HOME": str(place), "CUDA_VISIBLE_DEVICES": visible}
    return [check for check in machine.run_checks(variables) if check.wanted_for == machine.GPUS]


@pytest.mark.parametrize(
    ("cuda", "step", "finding"),
    [
        ("13.0", "pass", "torch 2.9.0 computes on Tesla T4"),
        (None, "pass", "torch 2.9.0 is a CPU-only build"),
        ("13.0", f"raise RuntimeError('{NO_KERNEL}\\nFor debugging, pass a variable.')", NO_KERNEL),
        ("13.0", "os._exit(1)", "torch crashes when it opens the GPU"),
    ],
)
def test_torch_is_tried_on_a_visible_gpu(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cuda: str | None, step: str, finding: str
) -> None:
    (tmp_path / "torch.py").write_text(TORCH.format(cuda=cuda, step=step))
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))

    (check,) = check_gpus(tmp_path, "0")

    assert check.finding == finding
    assert check.passed == (not check.to_do) == ("computes" in finding)


def test_a_machine_without_a_gpu_gets_no_line_about_one(tmp_path: Path) -> None:
    assert check_gpus(tmp_path, "") == []
