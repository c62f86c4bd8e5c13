"""Run the tests in parts that share the CPUs, and say in one line each what was left out and why.

A lane is a target of make: `test` and `test-slow` need only Python, `test-conformance` compares Hanse with
other libraries, `test-machine` needs root, and `test-kubernetes` has real API servers and clusters.

Up to three parts run at once, because two of them mostly wait: the tests without Kubernetes, those on API
servers, and those on clusters. The last two begin when the programs of a cluster are in the cache. The output
of a part is kept until the parts before it have ended. `--checks` names targets of make that run beside them.

    .venv/bin/python tools/run_tests.py [--lanes "LANE..."] [--clusters 0] [PYTEST'S...]
"""

from __future__ import annotations

import argparse
import concurrent.futures
import functools
import itertools
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO
from xml.etree import ElementTree as ET

ROOT = Path(__file__).resolve().parents[1]
LANES = ("test", "test-slow", "test-conformance", "test-machine", "test-kubernetes")
TEST, SLOW, CONFORMANCE, MACHINE, KUBERNETES = LANES
RELEASE, WEEKLY = "release-check", "test-all"
SHOW_SECONDS = 1.0
SHOWN_CHARACTERS = 300
ALWAYS = ("-p", "tools.lane_times", "--durations=10", "--durations-min=10", "--maxfail=10")
"""Each part shows where its time went. A fault that makes many tests wait for ever ends it soon."""
HANGS = ("-o", "faulthandler_timeout=1600", "-o", "faulthandler_exit_on_timeout=true")
"""Ends a process whose test is still running after its time limit, and shows what each thread does. The
limit itself (`timeout` in pyproject.toml) raises an exception in the test, which asyncio may pass to another
task.
"""
CORES = os.cpu_count() or 2
AT_ONCE = ("--dist", "loadfile", "--max-worker-restart=0", *HANGS)
"""A part whose worker crashes ends: it would wait for ever for the rest of that worker's file."""
IN_ORDER = "--no-loadscope-reorder"
"""xdist would run the files with few, long tests last. The short files of tests/unit leave no core idle."""
FIRST_IN_LINE = ("nice", "-n", "-10")
"""Starts the tests on clusters, whose lab uses a third of a core even while it is idle. With the usual
priority, the commands of these tests wait for all workers of the other parts, and the lab stays much longer.
"""
MINOR_VARIABLE = "HANSE_TEST_KUBERNETES"
"""Tells the tests (tests/fakes/controlplane.py) which minor version of Kubernetes to use."""
NOTHING_SELECTED = 5
"""pytest's exit status where no test was chosen."""
NOT_FULL = "Left out: the tests marked full and those that need torch. To include them: make release-check"

WITHOUT_CLUSTERS = "tests without Kubernetes"
API_SERVERS = "tests on real API servers"
FEDERATIONS = "tests of a federation on real clusters"
FEDERATION = "tests/cluster/federation"


@dataclass(frozen=True)
class Part:
    """One call of pytest."""

    title: str
    arguments: tuple[str, ...]
    paths: tuple[str, ...] = ()
    """Directories or files with its tests, beside those that `arguments` name."""
    launcher: tuple[str, ...] = ()
    """A command that starts pytest."""


@dataclass(frozen=True)
class Findings:
    """Which tests this machine can run. Each field is empty, or a sentence with the reason why not."""

    no_api_server: str = ""
    no_lab: str = ""
    no_root: str = ""
    lacking: tuple[str, ...] = ()
    """Programs of a cluster that are not in the cache."""


@dataclass(frozen=True)
class Plan:
    """The parts of each field run beside those of the others. `left_out` has one line each."""

    local: tuple[Part, ...] = ()
    on_api_servers: tuple[Part, ...] = ()
    on_clusters: tuple[Part, ...] = ()
    make_programs: bool = False
    left_out: tuple[str, ...] = ()
    checks: tuple[str, ...] = ()
    """Targets of make, such as lint."""


def lane_of(marks: Collection[str]) -> str:
    """Return the most frequent target of make that runs a test with these marks."""
    if "full" in marks or "torch" in marks:
        return WEEKLY if "weekly" in marks else RELEASE
    if "controlplane" in marks or "cluster" in marks:
        return KUBERNETES
    if "machine" in marks:
        return MACHINE
    if "conformance" in marks:
        return CONFORMANCE
    return SLOW if "slow" in marks else TEST


@functools.cache
def list_local_directories() -> tuple[str, ...]:
    """Return the directories whose tests need no cluster."""
    return tuple(
        str(directory.relative_to(ROOT))
        for directory in sorted((ROOT / "tests").iterdir())
        if directory.name != "cluster" and any(directory.rglob("test_*.py"))
    )


def plan(findings: Findings, lanes: Collection[str] = LANES, *, clusters: str = "") -> Plan:
    """Which parts of these lanes run on a machine like this.

    clusters: "0" leaves clusters out.
    """

    def chosen(markers: str) -> tuple[str, str]:
        return "-m", f"({markers}) and not full and not torch"

    places = list_local_directories()
    left_out = []
    local = ["not (slow or conformance or machine)"] if TEST in lanes else []
    if SLOW in lanes:
        local.append("(slow and not (conformance or machine))")
    if CONFORMANCE in lanes:
        local.append("(conformance and not machine)")
    if MACHINE in lanes and findings.no_root:
        left_out.append(f"Left out: tests that need root: {findings.no_root}")
    elif MACHINE in lanes:
        local.append("machine")
    # One call for these lanes, because each call takes half a minute to load the tests.
    markers = chosen(f"({' or '.join(local)}) and not controlplane")
    # A worker waits for a sixth of its time. One more uses that time, also after the other parts have ended.
    workers = ("-n", str(CORES + 1), *AT_ONCE)
    local_parts = (Part(WITHOUT_CLUSTERS, (*markers, *workers, IN_ORDER), places),) if local else ()
    if KUBERNETES not in lanes:
        return Plan(local_parts, left_out=tuple(left_out))

    api_workers = ("-n", str(CORES), *AT_ONCE)
    on_api_servers = [Part(API_SERVERS, (*chosen("controlplane"), *api_workers), places)]
    on_clusters = [Part(FEDERATIONS, (*chosen("cluster"), FEDERATION), launcher=FIRST_IN_LINE)]
    if findings.no_api_server and not findings.lacking:
        on_api_servers = []
        left_out.append(f"Left out: {API_SERVERS}: {findings.no_api_server}")
    if why := findings.no_lab or ("CLUSTERS=0 was given" if clusters == "0" else ""):
        on_clusters = []
        left_out.append(f"Left out: tests on real clusters: {why}")
    return Plan(
        local_parts, tuple(on_api_servers), tuple(on_clusters), bool(findings.lacking), tuple(left_out)
    )


def narrow_to_files(part: Part) -> Part:
    """Return the part with only those files that have its tests, so that its workers load no others.

    This also compiles all tests once. In a new clone, each worker would do that at the same time.
    If a file cannot be loaded, the part stays whole, and its run shows the error.
    """
    command = [sys.executable, "-m", "pytest", "--collect-only", "--verbosity=-1", *part.arguments]
    listing = subprocess.run([*command, *part.paths], cwd=ROOT, capture_output=True, text=True)
    if listing.returncode != 0:
        return part
    test_ids = itertools.takewhile(bool, listing.stdout.splitlines())  # an empty line precedes the summary
    files = dict.fromkeys(test_id.partition("::")[0] for test_id in test_ids)
    return replace(part, paths=tuple(files))


def inspect_machine(minors: Sequence[str]) -> Findings:
    """Ask this machine; makes nothing."""
    from hanse.simulation.lab import choose, interface, programs
    from tests.fakes import controlplane

    try:
        choose.provider(choose.inspect_machine(), None)
        no_lab = ""
    except interface.LabError as error:
        no_lab = str(error)
    try:
        lacking = {name for minor in minors for name in programs.lacking(minor)}
    except programs.ProgramsMissing as error:
        lacking, no_lab = set(), no_lab or str(error).rstrip(".")
    no_root = "" if sys.platform == "linux" and os.geteuid() == 0 else "run make as root on Linux"
    return Findings(controlplane.missing(), no_lab, no_root, tuple(sorted(lacking)))


def main(arguments: Sequence[str] | None = None) -> int:
    """Run every part, so that one that fails hides nothing of the others; the exit status of the first that
    fails, and 1 where nothing ran or CI would leave something out.
    """
    from hanse.simulation.lab import programs

    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--lanes", type=str.split, default=LANES)
    parser.add_argument("--checks", type=str.split, default=())
    parser.add_argument("--clusters", choices=("", "0", "1"), default="")
    options, further = parser.parse_known_args(arguments)
    in_ci = os.environ.get("CI") in {"true", "1"}
    minors = (os.environ.setdefault(MINOR_VARIABLE, programs.quickest_minor()),)
    findings = Findings() if set(options.lanes) <= {TEST, SLOW, CONFORMANCE} else inspect_machine(minors)
    todo = plan(findings, options.lanes, clusters=options.clusters)
    results = run_plan(replace(todo, checks=tuple(options.checks)), further, minors)
    print("\n".join(result.line for result in results))
    failed = next((result.status for result in results if result.status), 0)
    for line in todo.left_out:
        print(line)
    if other_lanes := [lane for lane in LANES if lane not in options.lanes]:
        print(f"Other lanes have more tests: make {' '.join(other_lanes)}")
    print(NOT_FULL)
    for result in results:
        for failure in result.failures:
            print(f"FAILED  {failure}")
    if todo.left_out and in_ci:
        print("In CI every part has to run.", file=sys.stderr)
        return failed or 1
    return failed if results else 1


@dataclass(frozen=True)
class Result:
    """How a part went; status: pytest's, 0 also where further arguments chose nothing of it."""

    title: str
    status: int
    minutes: float
    cpu_minutes: float = 0.0
    failures: tuple[str, ...] = ()
    """Each failed test with its error. They are printed last, because a CI may keep only the log's end."""

    @property
    def line(self) -> str:
        """What is said of it at the end."""
        took = f"{self.minutes:.1f} min, {self.cpu_minutes:.1f} min of CPU time"
        return f"{'FAILED' if self.status else 'passed'}  {self.title}: {took}"


def run(part: Part, further: Sequence[str], out: IO[str]) -> Result:
    pytest = [*part.launcher, sys.executable, "-m", "pytest"]
    with tempfile.TemporaryDirectory(prefix="hanse-tests-") as scratch:
        report = Path(scratch, "report.xml")
        arguments = (f"--junitxml={report}", *part.arguments, *part.paths, *further)
        result = run_command(part.title, [*pytest, *ALWAYS, *arguments], out)
        if result.status and report.exists():
            result = replace(result, failures=read_failures(report))
    return replace(result, status=0) if result.status == NOTHING_SELECTED and further else result


def read_failures(report: Path) -> tuple[str, ...]:
    return tuple(
        f"{case.get('classname')}::{case.get('name')}: {problem.get('message', '')[:SHOWN_CHARACTERS]}"
        for case in ET.parse(report).iter("testcase")
        for problem in case
        if problem.tag in {"failure", "error"}
    )


def run_check(target: str, out: IO[str]) -> Result:
    """ARGS of the calling make are meant for pytest."""
    return run_command(f"make {target}", ["make", target, "ARGS="], out)


def run_command(title: str, command: Sequence[str], out: IO[str]) -> Result:
    print(f"--- {title}", file=out, flush=True)
    began = time.monotonic()
    process = subprocess.Popen(
        command, cwd=ROOT, stdout=out, stderr=subprocess.STDOUT, env={**os.environ, "PYTHONUNBUFFERED": "1"}
    )
    _, ended, used = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(ended)
    minutes, cpu_minutes = (time.monotonic() - began) / 60, (used.ru_utime + used.ru_stime) / 60
    return Result(title, process.returncode, minutes, cpu_minutes)


def run_plan(todo: Plan, further: Sequence[str], minors: Sequence[str]) -> list[Result]:
    def run_parts(parts: Sequence[Part], out: IO[str]) -> list[Result]:
        return [run(part, further, out) for part in parts]

    def run_with_programs(parts: Sequence[Part], out: IO[str]) -> list[Result]:
        is_missing = any(result.status for result in programs.results.result())
        return [] if is_missing else run_parts(parts, out)

    programs = Background(lambda out: [make_programs(minors, out)] if todo.make_programs else [])
    checks = Background(lambda out: [run_check(target, out) for target in todo.checks])
    on_clusters = Background(functools.partial(run_with_programs, todo.on_clusters))
    # The search takes one core for over a minute in a new clone. The work above uses the others meanwhile.
    if todo.on_api_servers:
        print(f"Looking for the {API_SERVERS}", flush=True)
    narrowed = [narrow_to_files(part) for part in todo.on_api_servers]
    on_api_servers = Background(functools.partial(run_with_programs, narrowed))
    results = run_parts(todo.local, sys.stdout)
    others = (checks, programs, on_api_servers, on_clusters)
    return results + [result for work in others for result in work.follow()]


class Background:
    """Work that starts at once on its own thread, and writes to a temporary file."""

    def __init__(self, work: Callable[[IO[str]], list[Result]]) -> None:
        self.results: concurrent.futures.Future[list[Result]] = concurrent.futures.Future()
        self._out = tempfile.TemporaryFile("w+", prefix="hanse-tests-")  # noqa: SIM115  (`follow` closes it)
        # Unlike an executor's thread, a daemon does not start further parts after Ctrl-C.
        threading.Thread(target=self._run, args=(work,), daemon=True).start()

    def _run(self, work: Callable[[IO[str]], list[Result]]) -> None:
        try:
            self.results.set_result(work(self._out))
        except Exception as error:
            self.results.set_exception(error)

    def follow(self) -> list[Result]:
        """Print what the work has written and still writes, until it ends."""
        offset, has_ended = 0, False
        with self._out:
            while not has_ended:
                has_ended = bool(concurrent.futures.wait([self.results], SHOW_SECONDS).done)
                while text := os.pread(self._out.fileno(), 1 << 20, offset):
                    offset += len(text)
                    sys.stdout.buffer.write(text)
                sys.stdout.flush()
        return self.results.result()


def make_programs(minors: Sequence[str], out: IO[str]) -> Result:
    """Download or build the programs of these releases, with a line of progress now and then."""
    from hanse.simulation.lab import programs

    title = "programs of a cluster, made once and kept in the cache"
    print(f"--- {title}", file=out, flush=True)
    began, status = time.monotonic(), 0

    def print_progress(line: str) -> None:
        print(f"  {time.monotonic() - began:6.0f} s  {line}", file=out, flush=True)

    try:
        for minor in minors:
            programs.ensure(minor, print_progress)
    except programs.ProgramsMissing as error:
        print(f"{error} `make test` needs none of these programs.", file=out, flush=True)
        status = 1
    return Result(title, status, (time.monotonic() - began) / 60)


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))
    sys.exit(main())
