"""A plugin for pytest that notes each test as soon as it has passed, so that Ctrl-C loses no result."""

from __future__ import annotations

from pathlib import Path

import pytest

OPTION = "--passed-tests"


class _Recorder:
    def __init__(self, path: Path) -> None:
        self._path = path
        self._not_passed: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:  # pytest shows the cause only after the last test
            print(f"\n{report.longreprtext}", flush=True)
        if not report.passed:
            self._not_passed.add(report.nodeid)
        if report.when == "teardown" and report.nodeid not in self._not_passed:
            with self._path.open("a", encoding="utf-8") as file:
                print(report.nodeid, file=file)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(OPTION, type=Path, help="a file to which the id of each passed test is added")


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(_Recorder(config.getoption(OPTION)))
