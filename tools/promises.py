"""List what Hanse promises its users, with the tests that show it and their lanes: `make promises`.

A promise is written on its test: `@pytest.mark.promise("A killed aggregator resumes in the same round")`.
Several tests may carry the same sentence.
"""

from __future__ import annotations

import collections
import contextlib
import io
import sys
from pathlib import Path

import pytest

from tools import run_tests

ROOT = Path(__file__).resolve().parents[1]
LANES = (*run_tests.LANES, "test-all", "test-torch")
"""A promise counts for the first of these that runs one of its tests."""


class Promises:
    """A plugin for pytest. Only pytest knows all marks of a test: fixtures and parameters add some."""

    def __init__(self) -> None:
        self.lanes: dict[str, dict[str, set[str]]] = collections.defaultdict(dict)
        """By promise and test. The cases of one test may be in several lanes."""

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        for item in session.items:
            lane = run_tests.lane_of({mark.name for mark in item.iter_markers()})
            for mark in item.iter_markers("promise"):
                self.lanes[mark.args[0]].setdefault(item.nodeid.partition("[")[0], set()).add(lane)


def main() -> int:
    """Print every promise once, in alphabetical order, and then how many each lane has."""
    files = [
        path for path in sorted((ROOT / "tests").rglob("test_*.py")) if "mark.promise" in path.read_text()
    ]
    promises = Promises()
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        status = pytest.main(["--collect-only", "-qq", *map(str, files)], plugins=[promises])
    if status:
        print(printed.getvalue(), file=sys.stderr)
        return int(status)
    counts: collections.Counter[str] = collections.Counter()
    for promise, tests in sorted(promises.lanes.items()):
        first_lanes = {test: min(lanes, key=LANES.index) for test, lanes in tests.items()}
        counts[min(first_lanes.values(), key=LANES.index)] += 1
        print(promise, *(f"make {lane:<16} {test}" for test, lane in first_lanes.items()), sep="\n    ")
    print(f"\n{len(promises.lanes)} promises, by the first lane that shows them:")
    for lane in LANES:
        when = "for each change" if lane in run_tests.LANES else "each week"
        print(f"{counts[lane]:5}  make {lane:<16} {when}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
