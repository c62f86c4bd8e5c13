"""A pytest plugin that prints the time of each lane, because one call of pytest runs several lanes."""

from __future__ import annotations

import collections
from collections.abc import Generator

import pytest

from tools import run_tests

SHOWN_FILES = 5


class LaneTimes:
    def __init__(self) -> None:
        self._seconds: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)
        """By lane and file, including the time of fixtures."""

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        # A report's keywords would not do, because they mix marks with the names of directories.
        report.lane = run_tests.lane_of({mark.name for mark in item.iter_markers()})
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if hasattr(report, "lane"):  # xdist makes the report of a crashed worker itself
            self._seconds[report.lane][report.nodeid.partition("::")[0]] += report.duration

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if self._seconds:
            terminalreporter.section("time of each lane, summed over all workers")
        for lane, seconds_by_file in sorted(self._seconds.items()):
            terminalreporter.line(f"make {lane}: {seconds_by_file.total() / 60:.1f} min")
            for path, seconds in seconds_by_file.most_common(SHOWN_FILES):
                terminalreporter.line(f"{seconds:8.0f} s  {path}")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(LaneTimes())
