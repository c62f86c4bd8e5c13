"""The parts of the check, and their order."""

from __future__ import annotations

import collections
import dataclasses
import sys
from collections.abc import Sequence

from tools import promises, run_tests

CI, DIST, MODES = "ci", "dist", "modes"
TORCH_LABS = ("torch-images", "torchvision", "clinic-lora")
"""A lab with torch needs a lot of disk space, so these run one after the other."""
WITHOUT_LABS = ("processes", MODES, "local", "torch")
"""One of these at a time uses what two labs leave of two cores."""
STAGES = (
    [(DIST,)],
    [WITHOUT_LABS, ("labs",), ("federation",), TORCH_LABS, ("kind",), ("platforms",)],
    [(CI,)],
)
"""A stage begins when the one before has ended. Its sequences of parts run side by side, the longest first.

`ci` is last because it is the least likely to fail: each change must pass it.
"""
WITHOUT_DIST = (CI, DIST, MODES)
"""These parts use no file of `make dist`."""
PARTS_AT_ONCE = 3
"""A lab often waits, but its clusters use the CPU even then. So more parts at once take longer."""
NAMES = tuple(name for stage in STAGES for sequence in stage for name in sequence)
TORCH_PYTHON = ".venv-torch/bin/python"
TIMEOUT_SECONDS = 3600
"""The limit of a test that has no mark `timeout`. It may first have to build a program."""
PYTEST_OPTIONS = (
    *("-v", "--capture=no", "--durations=0", "--durations-min=5", f"--timeout={TIMEOUT_SECONDS}"),
    "--override-ini=tmp_path_retention_policy=failed",  # the labs need the disk
)


@dataclasses.dataclass(frozen=True)
class Part:
    """tests: if the command is pytest, the ids of the cases that it must pass."""

    name: str
    command: tuple[str, ...]
    tests: tuple[str, ...] = ()

    @property
    def needs_dist(self) -> bool:
        return self.name not in WITHOUT_DIST


def plan(cases: Sequence[promises.Case], registry: str) -> dict[str, Part]:
    """Return the parts by name. Each case of the lane `release-check` is in one of them."""
    parts = [Part(CI, ("bash", ".ci/run")), Part(DIST, ("make", "dist", f"REGISTRY={registry}"))]
    node_ids = collections.defaultdict(list)
    for case in cases:
        if case.lane == run_tests.RELEASE:
            node_ids[_choose_part(case)].append(case.node_id)
    for name, tests in node_ids.items():
        python = TORCH_PYTHON if name == "torch" else sys.executable
        parts.append(Part(name, (python, "-m", "pytest", *PYTEST_OPTIONS), tuple(tests)))
    return {part.name: part for part in parts}


def _choose_part(case: promises.Case) -> str:
    for name, title in run_tests.PARTS.items():
        if title in run_tests.LARGE_TESTS and case.node_id.startswith(run_tests.LARGE_TESTS[title]):
            return name
    if {"cluster", "torch"} <= case.marks:
        return "torch-images"
    if case.node_id.startswith("tests/cluster/on_kind/"):
        return "kind"
    if case.node_id.startswith(run_tests.FEDERATION):
        return "federation" if "shared_lab" in case.marks else "labs"
    if "cluster" in case.marks:
        return "platforms"
    if "torch" in case.marks:
        return "torch"
    if case.node_id.startswith("tests/conformance/test_modes.py"):
        return MODES
    return "processes" if case.node_id.startswith("tests/process/") else "local"
