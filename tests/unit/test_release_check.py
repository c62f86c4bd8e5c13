"""The parts of a release's check, and how one runs, on a small repository."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.fakes import earlier_releases
from tools import earlier_requirements, promises, run_tests
from tools.release_check import parts, running

TESTS = """
import os
import pathlib

import pytest


@pytest.fixture
def lab():
    yield
    assert os.environ.get("FAULT") != "cleanup"


def test_first(tmp_path):
    pathlib.Path("build/place").write_text(str(tmp_path))


def test_second(lab):
    assert os.environ.get("FAULT") != "assertion"
    if os.environ.get("FAULT") == "skip":
        pytest.skip()
    if os.environ.get("FAULT") == "exit":
        os._exit(0)
"""
PYTEST = (sys.executable, "-m", "pytest", "-p", "no:cacheprovider")
TEST_IDS = ("test_it.py::test_first", "test_it.py::test_second")


@pytest.fixture
def clone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    (tmp_path / "test_it.py").write_text(TESTS)
    (tmp_path / ".gitignore").write_text("build\n__pycache__\n")
    settings = "-c user.name=test -c user.email=test@example.org -c commit.gpgsign=false"
    script = f"git init -q && git add . && git {settings} commit -q -m Change"
    subprocess.run(["sh", "-c", script], cwd=tmp_path, check=True)
    return tmp_path


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["assertion", "cleanup", "skip", "exit"])
def test_a_part_passes_only_if_each_of_its_tests_does(
    clone: Path, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    monkeypatch.setenv("FAULT", fault)
    assert not running.run(clone, "local", PYTEST, TEST_IDS)
    assert not Path((clone / "build/place").read_text()).exists(), "it must free its disk"
    monkeypatch.delenv("FAULT")
    assert running.run(clone, "local", PYTEST, TEST_IDS)

    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=clone, text=True)[:12]
    failure, success = (clone / running.RESULTS).read_text().splitlines()
    assert failure.startswith("FAILED  local")
    assert re.fullmatch(rf"passed  local +{commit} +[\d.]+ min, 2 of 2 tests", success)


def test_a_command_passes_by_its_exit_status(clone: Path) -> None:
    assert running.run(clone, "ci", ("true",))
    assert not running.run(clone, "ci", ("sh", "-c", "echo the cause; false"))
    assert (clone / "build/release-check/ci.log").read_text() == "the cause\n"


def test_nothing_passes_with_changes_that_the_commit_lacks(clone: Path) -> None:
    for command in (("touch", "edited.py"), ("true",)):
        with pytest.raises(running.NotCommitted, match=r"edited\.py"):
            running.run(clone, "ci", command)
    assert not (clone / running.RESULTS).exists()


@pytest.mark.parametrize(("target", "workflow"), [("release-check", "release"), ("test-all", "weekly")])
def test_both_workflows_take_their_parts_from_one_list(target: str, workflow: str) -> None:
    directory = promises.ROOT / ".github/workflows"
    jobs = yaml.safe_load((directory / f"{workflow}.yaml").read_text())["jobs"].values()
    assert {"target": target} in [job["with"] for job in jobs if job.get("uses", "").endswith("parts.yaml")]
    assert 'python3 -m tools.release_check.parts "$TARGET"' in (directory / "parts.yaml").read_text()
    without_packages = [sys.executable, "-S", "-m", "tools.release_check.parts", target]
    names = json.loads(subprocess.check_output(without_packages, cwd=promises.ROOT))
    assert {"ci", "labs-1", "kind-2", "newest-flower"} <= set(names)
    assert ("weekly" in names) == (target == "test-all")


@pytest.mark.parametrize(
    ("file", "marks", "group", "sizes"),
    [
        ("tests/cluster/on_kind/test_{}.py", {"full", "cluster"}, "kind", [3, 1]),
        ("tests/unit/test_{}.py", {"torch"}, "torch", [2, 2]),
    ],
)
def test_a_file_is_divided_only_if_its_tests_need_no_cluster(file, marks, group, sizes) -> None:
    test_ids = [f"{file.format(name)}::test_{step}" for step, name in enumerate("aaab")]
    cases = [promises.Case(test_id, frozenset(marks)) for test_id in test_ids]
    first, second = (parts.select_tests(f"{group}-{number}", cases) for number in (1, 2))
    assert (first + second, [len(first), len(second)]) == (test_ids, sizes)


@pytest.mark.parametrize("tests", parts.OWN_LABS.values())
def test_the_tests_with_their_own_labs_exist(tests: str) -> None:
    file, _, function = tests.partition("::")
    assert f"def {function}" in (promises.ROOT / file).read_text()


def test_the_last_earlier_release_is_the_version_before(tmp_path: Path) -> None:
    """The long training begins on it."""
    _, before, *_ = re.findall(r"(?m)^## (\d\S+)", (promises.ROOT / "CHANGELOG.md").read_text("utf-8"))
    commit, module = earlier_releases.ALL[-1], "federation/system/version.py"
    assert f'"{before}"' in (earlier_releases.checkout(commit, tmp_path, module) / module).read_text()
    assert commit in earlier_requirements.COMMITS.values()


@pytest.mark.parametrize(
    ("marks", "manual", "omitted"),
    [
        ("slow", "", []),
        ("full", "", []),
        ("torch cluster", "", []),
        ("full weekly", "", ["test_it.py", "It holds"]),
        ("full weekly", "It holds", ["test_it.py"]),
        ("full weekly", "test_it.py", ["It holds"]),
        ("full weekly", "test_it.py shows that: It holds", []),
    ],
)
def test_the_manual_admits_what_a_release_leaves_out(marks: str, manual: str, omitted: list[str]) -> None:
    case = promises.Case("test_it.py::test_it", frozenset(marks.split()), ("It holds",))
    assert [gap.split('"')[1] for gap in promises.find_gaps([case], manual)] == omitted


@pytest.mark.slow
def test_each_promise_is_checked_and_each_long_test_is_in_one_part() -> None:
    """Otherwise only the next release would notice a weekly test that the manual omits."""
    program = """
import json
from tools import promises
from tools.release_check import parts

cases = promises.collect()
promises.exit_on_gaps(cases)
tests = {name: parts.select_tests(name, cases) for name in parts.list_names("release-check")}
print(json.dumps([tests, {case.node_id: case.lane for case in cases}]))
"""
    done = subprocess.run([sys.executable, "-c", program], cwd=promises.ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    tests, lanes = json.loads(done.stdout)
    assert [name for name in tests if not tests[name]] == [parts.NEWEST_FLOWER]  # it is a target of make
    assert {lanes[test] for test in tests.pop(parts.CI)} == set(run_tests.LANES)
    long_tests = [test for test, lane in lanes.items() if lane == run_tests.RELEASE]
    assert sorted(test for part in tests.values() for test in part) == sorted(long_tests)
