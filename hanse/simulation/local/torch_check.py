"""Finds out whether the installed torch can compute on this machine's GPU."""

from __future__ import annotations

import importlib.util
import subprocess
import sys

from edge_agent import gpu_check

_COMPUTE = """
import torch
assert torch.version.cuda or torch.version.hip, f"torch {torch.__version__} is a CPU-only build"
torch.ones(2, device="cuda").sum().item()
print(f"torch {torch.__version__} computes on {torch.cuda.get_device_name()}")
"""


def run() -> tuple[bool, str]:
    """Return whether it can, and what was found. Another process tries it, because a driver may crash."""
    if importlib.util.find_spec("torch") is None:
        return False, "not checked, because torch is not installed next to Hanse"
    try:
        done = subprocess.run(
            (sys.executable, "-P", "-c", _COMPUTE),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=gpu_check.TIMEOUT_SECONDS,
        )
    except subprocess.TimeoutExpired:
        return False, "torch hangs when it opens the GPU"
    if done.returncode == 0:
        return True, done.stdout.splitlines()[-1]
    # A message of CUDA has several lines, of which the first gives the cause.
    causes = (line.partition("Error: ")[2] for line in reversed(done.stderr.splitlines()))
    return False, next(filter(None, causes), "torch crashes when it opens the GPU")
