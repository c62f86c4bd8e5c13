"""The check of a release, on a small repository whose parts write down each of their runs."""

from __future__ import annotations

import dataclasses
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fakes import earlier_releases
from tools import earlier_requirements, promises
from tools.release_check import parts, record, running

TESTS = """
import os
import pathlib

import pytest


@pytest.fixture
def lab():
    yield
    assert os.environ.get("FAULT") != "cleanup"


def test_first():
    assert pathlib.Path(os.environ["HANSE_TEST_DIST"], "wheel").exists()
    assert pathlib.Path("build/etcd").exists()
    os.system("echo first >> runs")


def test_second(lab):
    os.system("echo second >> runs")
    assert os.environ.get("FAULT") != "assertion"
    if os.environ.get("FAULT") == "skip":
        pytest.skip()
    if os.environ.get("FAULT") == "exit":
        os._exit(0)
"""
TURNS = """
import os
import pathlib
import time


def test_lab():
    os.mkdir("build/disk")
    os.system("echo $HANSE_TEST_PART >> runs")
    time.sleep(0.5)
    os.rmdir("build/disk")


def test_beside():
    deadline = time.monotonic() + 300
    while "clinic-lora" not in pathlib.Path("runs").read_text():
        assert time.monotonic() < deadline
        time.sleep(0.1)
"""
TEST_IDS = ("test_it.py::test_first", "test_it.py::test_second")


@dataclasses.dataclass
class Clone:
    root: Path
    ci: str = 'echo ci >> runs; [ "$FAULT" != ci ]'
    dist: str = 'echo dist >> runs; mkdir -p dist; touch dist/wheel; [ "$FAULT" != dist ]'
    tests: dict[str, tuple[str, ...]] = dataclasses.field(default_factory=lambda: {"local": TEST_IDS})
    summary: str = ""

    def commit(self) -> None:
        settings = "-c user.name=test -c user.email=test@example.org -c commit.gpgsign=false"
        script = f"git init -q && git add . && git {settings} commit -q --allow-empty -m Change"
        subprocess.run(["sh", "-c", script], cwd=self.root, check=True)

    def check(self, *names: str) -> tuple[bool, set[str]]:
        """Return whether the commit has passed, and what this call has run."""
        plan = {
            "ci": parts.Part("ci", ("sh", "-c", self.ci)),
            "dist": parts.Part("dist", ("sh", "-c", self.dist)),
        }
        for name, tests in self.tests.items():
            plan[name] = parts.Part(name, (sys.executable, "-m", "pytest"), tests)
        (self.root / "runs").write_text("")
        check = running.Check(plan, record.Record(self.root), (self.root / "build" / "etcd").touch)
        check.run(names or plan)
        self.summary = check.summarize()
        assert ("has passed the whole check" in self.summary) == check.has_passed(plan)
        return check.has_passed(plan), set((self.root / "runs").read_text().split())


@pytest.fixture
def clone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Clone:
    monkeypatch.setenv("PYTHONPATH", str(promises.ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    (tmp_path / "test_it.py").write_text(TESTS)
    (tmp_path / ".gitignore").write_text("build\ndist\nruns\n__pycache__\n")
    Clone(tmp_path).commit()
    return Clone(tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "repeated"),
    [
        *((fault, {"second"}) for fault in ("assertion", "cleanup", "skip", "exit")),
        ("ci", {"ci"}),
        ("dist", {"dist", "first", "second"}),
    ],
)
def test_a_second_call_repeats_only_what_has_not_passed(
    clone: Clone, monkeypatch: pytest.MonkeyPatch, fault: str, repeated: set[str]
) -> None:
    monkeypatch.setenv("FAULT", fault)
    has_passed, runs = clone.check()
    assert not has_passed and ("first" in runs) == (fault != "dist")
    (failure,) = (line for line in clone.summary.splitlines() if line.startswith("FAILED"))
    assert (clone.root / failure.partition("; see ")[2]).is_file()

    monkeypatch.delenv("FAULT")
    assert clone.check() == (True, repeated)
    assert "in 2 attempts" in clone.summary
    assert clone.check() == (True, set())


@pytest.mark.slow
def test_results_hold_only_for_their_commit_and_their_files(clone: Clone) -> None:
    with_files = {"dist", "first", "second"}
    assert clone.check() == (True, {"ci", *with_files})
    (clone.root / "dist/wheel").write_text("another")
    assert clone.check() == (True, with_files)
    clone.dist += " # another registry"
    assert clone.check() == (True, with_files)
    clone.commit()
    assert clone.check() == (True, {"ci", *with_files})


@pytest.mark.slow
def test_the_modes_need_no_files_of_a_release(clone: Clone, monkeypatch: pytest.MonkeyPatch) -> None:
    clone.tests = {"local": TEST_IDS[:1], "modes": TEST_IDS[1:]}
    monkeypatch.setenv("FAULT", "dist")
    assert clone.check() == (False, {"ci", "dist", "second"})
    monkeypatch.delenv("FAULT")
    assert clone.check() == (True, {"dist", "first"})


@pytest.mark.slow
def test_labs_with_torch_take_turns_while_other_parts_run(clone: Clone) -> None:
    """`labs` ends only if the last of them runs beside it. Each part names its labs differently."""
    (clone.root / "test_turns.py").write_text(TURNS)
    clone.commit()
    clone.tests = dict.fromkeys(parts.TORCH_LABS, ("test_turns.py::test_lab",))
    clone.tests["labs"] = ("test_turns.py::test_beside",)
    assert clone.check() == (True, {"ci", "dist", *parts.TORCH_LABS})
    assert (clone.root / "runs").read_text().split() == ["dist", *parts.TORCH_LABS, "ci"]


def test_each_lab_with_torch_waits_for_its_turn() -> None:
    marks = frozenset({"cluster", "shared_lab", "torch"})
    case = promises.Case("tests/cluster/federation/test_new.py::test_it", marks, ())
    assert parts.plan([case], "").keys() - {parts.CI, parts.DIST} < set(parts.TORCH_LABS)


def test_ci_with_another_registry_keeps_the_other_results(clone: Clone) -> None:
    clone.check()
    assert dataclasses.replace(clone, dist="true").check("ci") == (False, set())
    assert clone.check() == (True, set())


@pytest.mark.slow
def test_the_programs_of_a_cluster_are_obtained_before_the_tests_that_look_for_them(clone: Clone) -> None:
    assert clone.check("ci", "dist") == (False, {"ci", "dist"})
    assert not (clone.root / "build" / "etcd").exists()
    assert clone.check() == (True, {"first", "second"})


def test_the_last_earlier_release_is_the_version_before(tmp_path: Path) -> None:
    """The long training begins on it."""
    _, before, *_ = re.findall(r"(?m)^## (\d\S+)", (promises.ROOT / "CHANGELOG.md").read_text("utf-8"))
    commit, module = earlier_releases.ALL[-1], "federation/system/version.py"
    assert f'"{before}"' in (earlier_releases.checkout(commit, tmp_path, module) / module).read_text()
    assert commit in earlier_requirements.COMMITS.values()


def test_a_release_passes_all_that_a_change_must_pass() -> None:
    assert parts.plan([], "")[parts.CI].command == ("bash", ".ci/run")


def test_one_part_is_not_the_whole_check(clone: Clone) -> None:
    assert clone.check("ci") == (False, {"ci"})
    assert "not run local" in clone.summary


def test_a_call_reports_no_failure_of_a_part_that_it_has_not_run(
    clone: Clone, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FAULT", "assertion")
    clone.check()
    assert clone.check("ci") == (False, set())
    assert "open    local" in clone.summary and "FAILED" not in clone.summary


@pytest.mark.usefixtures("interruptible")
@pytest.mark.parametrize("is_background_job", [False, True], ids=["Ctrl-C", "kill of a background job"])
def test_a_signal_stops_a_part_and_is_no_failure(clone: Clone, is_background_job: bool) -> None:
    program = """
from pathlib import Path
from tools.release_check import parts, record, running

running.install_signal_handlers()
running.PROGRESS_SECONDS = 0.1
plan = {name: parts.Part(name, ("sleep", "3600")) for name in ("ci", "dist")}
check = running.Check(plan, record.Record(Path.cwd()), lambda: None)
try:
    check.run(["ci"])
except KeyboardInterrupt:
    print(check.summarize())
"""
    command = [sys.executable, "-c", program]
    if is_background_job:
        command = ["sh", "-c", 'trap "" INT; exec "$@"', "sh", *command]
    with subprocess.Popen(command, cwd=clone.root, stdout=subprocess.PIPE, text=True) as process:
        assert any("still running: ci" in line for line in process.stdout)
        process.send_signal(signal.SIGTERM if is_background_job else signal.SIGINT)
        summary = process.stdout.read()
    assert "stopped ci" in summary and "has not passed yet" in summary and "FAILED" not in summary


def test_nothing_passes_with_changes_that_the_commit_lacks(clone: Clone) -> None:
    clone.ci += "; touch edited.py"
    clone.check("ci")
    assert clone.summary.startswith("FAILED  ci")
    with pytest.raises(record.NotCommitted, match=r"edited\.py"):
        clone.check()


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
def test_each_promise_is_checked_and_each_part_has_a_place() -> None:
    """Otherwise only the next release would notice a weekly test that the manual omits."""
    program = (
        "from tools import promises; from tools.release_check import parts; cases = promises.collect(); "
        "promises.exit_on_gaps(cases); print(*parts.plan(cases, ''))"
    )
    done = subprocess.run([sys.executable, "-c", program], cwd=promises.ROOT, capture_output=True, text=True)
    assert sorted(done.stdout.split()) == sorted(parts.NAMES), done.stderr
