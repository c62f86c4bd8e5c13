"""The parts of the check. It needs no package, and prints their names as JSON for a workflow's matrix.

python3 -m tools.release_check.parts release-check|test-all
"""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

from tools import run_tests

if TYPE_CHECKING:
    from tools import promises

CI, WEEKLY, NEWEST_FLOWER = "ci", "weekly", "newest-flower"
MOST_MINUTES = 45
"""For one part on two cores with a warm cache. If a part takes longer, give its group more parts."""
GROUPS = {
    "local": 1,
    "processes": 4,
    "modes": 2,
    "torch": 2,
    "labs": 5,
    "federation": 3,
    "platforms": 3,
    "torch-images": 1,
    "torchvision": 1,
    "clinic-lora": 1,
    "kind": 2,
    NEWEST_FLOWER: 1,
    CI: 1,
    WEEKLY: 1,
}
"""Into how many parts each group of tests is divided."""
WITHOUT_LABS = ("local", "processes", "modes", "torch")
WITH_TORCH = ("torch", "torch-images", "torchvision", "clinic-lora")
COMMANDS = {CI: ("bash", ".ci/run"), NEWEST_FLOWER: ("make", "test-newest-flower")}
"""These groups run a command instead of a list of tests."""
WITHOUT_DIST = ("modes", *COMMANDS)
"""These groups use no file of `make dist`."""
OWN_LABS = {
    "torchvision": f"{run_tests.FEDERATION}/test_real_apps.py::test_pinned_torch_with_torchvision",
    "clinic-lora": f"{run_tests.FEDERATION}/test_texts.py",
}
"""Each is a group, because a lab keeps its copies of torch until it is removed."""

_PLACES = {
    f"{group}-{index + 1}" if count > 1 else group: (group, index)
    for group, count in GROUPS.items()
    for index in range(count)
}


def list_names(target: str) -> list[str]:
    """Return the parts of this target of make."""
    return [name for name in _PLACES if name != WEEKLY or target == run_tests.WEEKLY]


def find_group(name: str) -> str:
    return _PLACES[name][0]


def select_tests(name: str, cases: Sequence[promises.Case]) -> list[str]:
    """Return the ids of a part's tests. Neighbors stay together, because they share their fixtures.

    A file of tests on clusters is never divided, because each of them may continue where the last has ended.
    """
    group, index = _PLACES[name]
    members = [case for case in cases if choose_group(case) == group]
    share = range(len(members) * index // GROUPS[group], len(members) * (index + 1) // GROUPS[group])
    first_places: dict[str, int] = {}
    tests = []
    for place, case in enumerate(members):
        first_place = first_places.setdefault(case.node_id if group in WITHOUT_LABS else case.file, place)
        if first_place in share:
            tests.append(case.node_id)
    return tests


def choose_group(case: promises.Case) -> str:
    if case.lane != run_tests.RELEASE:
        return WEEKLY if case.lane == run_tests.WEEKLY else CI
    for group, tests in OWN_LABS.items():
        if case.node_id.startswith(tests):
            return group
    if "torch" in case.marks:
        return "torch-images" if "cluster" in case.marks else "torch"
    if case.node_id.startswith("tests/cluster/on_kind/"):
        return "kind"
    if case.node_id.startswith(run_tests.FEDERATION):
        return "federation" if "shared_lab" in case.marks else "labs"
    if "cluster" in case.marks:
        return "platforms"
    if case.node_id.startswith("tests/conformance/test_modes.py"):
        return "modes"
    return "processes" if case.node_id.startswith("tests/process/") else "local"


if __name__ == "__main__":
    print(json.dumps(list_names(sys.argv[1])))
