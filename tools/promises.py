"""List what Hanse promises its users, with the tests that show it and their lanes: `make promises`.

A promise is written on its test: `@pytest.mark.promise("A killed aggregator resumes in the same round")`.
Several tests may carry the same sentence. The command fails if the manual does not admit
which tests a release leaves out.
"""

from __future__ import annotations

import collections
import contextlib
import dataclasses
import io
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from tools import run_tests

ROOT = Path(__file__).resolve().parents[1]
LANES = {
    **dict.fromkeys(run_tests.LANES, "for each change"),
    run_tests.RELEASE: "for each release",
    run_tests.WEEKLY: "each week",
}
"""When each lane runs. A promise counts for the first of these that runs one of its tests."""
MANUAL = "docs/stability.md"
"""It lists the weekly tests, and each promise that only they show."""


@dataclasses.dataclass(frozen=True)
class Case:
    """A test with one set of parameters. node_id: its name for pytest."""

    node_id: str
    marks: frozenset[str]
    promises: tuple[str, ...] = ()

    @property
    def lane(self) -> str:
        return run_tests.lane_of(self.marks)

    @property
    def file(self) -> str:
        return self.node_id.partition("::")[0]


class _Collector:
    """A plugin for pytest. Only pytest knows all marks of a test: fixtures and parameters add some."""

    def __init__(self) -> None:
        self.cases: list[Case] = []
        self.skipped_files: list[str] = []

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.skipped:
            self.skipped_files.append(report.nodeid)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        for item in session.items:
            marks = frozenset(mark.name for mark in item.iter_markers())
            promises = tuple(mark.args[0] for mark in item.iter_markers("promise"))
            self.cases.append(Case(item.nodeid, marks, promises))


def collect(*, may_skip_files: bool = True) -> list[Case]:
    """Return the cases of all tests. Exit if a file does not load.

    may_skip_files: accept that a file skips itself, as some do in an environment without torch.
    """
    collector = _Collector()
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        status = pytest.main(["--collect-only", "-qq", str(ROOT / "tests")], plugins=[collector])
    if status or (collector.skipped_files and not may_skip_files):
        sys.exit(printed.getvalue())
    return collector.cases


def group_by_promise(cases: Sequence[Case]) -> dict[str, list[Case]]:
    """Return the cases of each promise, beginning with the one that runs most often."""
    by_promise = collections.defaultdict(list)
    for case in sorted(cases, key=lambda case: list(LANES).index(case.lane)):
        for promise in case.promises:
            by_promise[promise].append(case)
    return dict(sorted(by_promise.items()))


def find_weekly(cases: Sequence[Case]) -> list[str]:
    """Return the promises that no test of a release shows."""
    by_promise = group_by_promise(cases)
    return [promise for promise, proofs in by_promise.items() if proofs[0].lane == run_tests.WEEKLY]


def find_gaps(cases: Sequence[Case], manual: str) -> list[str]:
    """Return a sentence for each weekly promise, and each file with weekly tests, that the manual omits."""
    files = sorted({case.file for case in cases if case.lane == run_tests.WEEKLY})
    return [
        f'No release checks "{name}"; add it to {MANUAL}, with the reason.'
        for name in (*files, *find_weekly(cases))
        if name not in manual
    ]


def exit_on_gaps(cases: Sequence[Case]) -> None:
    if gaps := find_gaps(cases, (ROOT / MANUAL).read_text("utf-8")):
        sys.exit("\n".join(gaps))


def main() -> None:
    """Print every promise once, in alphabetical order, and then how many each lane has."""
    cases = collect()
    counts: collections.Counter[str] = collections.Counter()
    for promise, proofs in group_by_promise(cases).items():
        counts[proofs[0].lane] += 1
        first_lanes: dict[str, str] = {}
        for case in proofs:
            first_lanes.setdefault(case.node_id.partition("[")[0], case.lane)
        print(promise, *(f"make {lane:<16} {test}" for test, lane in first_lanes.items()), sep="\n    ")
    print(f"\n{counts.total()} promises, by the first lane that shows them:")
    for lane, when in LANES.items():
        print(f"{counts[lane]:5}  make {lane:<16} {when}")
    exit_on_gaps(cases)


if __name__ == "__main__":
    main()
