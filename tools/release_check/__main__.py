"""Run one part of the release check on the commit of this clone, or all parts in turn."""

from __future__ import annotations

import argparse
import functools
import os
import pickle
import shutil
import subprocess
import sys

from hanse.simulation.lab import programs, releases
from tools import promises, releasing, run_tests
from tools.release_check import parts, running

DEFAULT_REGISTRY = "registry.test/hanse"
"""Nothing is pushed, so the registry need not exist."""
PROGRAMS = {
    "ip": "apt-get install iproute2",
    "lsof": "apt-get install lsof",
    "Rscript": "apt-get install r-base-core",
    "micromamba": "see https://mamba.readthedocs.io",
}
"""What the tests do not install themselves."""
SELECTORS = ("ARGS", "CLUSTERS", "MAKEFLAGS", "PART", "PYTEST_ADDOPTS")
"""These variables could leave tests out, as could those that begin with HANSE_TEST_."""
COLLECT = """
import pickle, sys
from tools import promises
pickle.dump(promises.collect(may_skip_files=sys.argv[1] != "torch"), sys.stdout.buffer)
"""
TORCH_PYTHON = ".venv-torch/bin/python"
TIMEOUT_SECONDS = 3600
"""The limit of a test that has no mark `timeout`. It may first have to build a program."""
PYTEST_OPTIONS = (
    *("-v", "--durations=0", "--durations-min=5", f"--timeout={TIMEOUT_SECONDS}"),
    "--override-ini=tmp_path_retention_policy=failed",  # the labs need the disk
)
DIST_VARIABLE = "HANSE_TEST_DIST"


def exit_on_unfit_machine() -> None:
    if sys.platform != "linux" or os.geteuid() != 0:
        sys.exit("The check starts clusters and containers; run it as root on Debian.")
    missing = [f"The check needs {name}: {step}" for name, step in PROGRAMS.items() if not shutil.which(name)]
    is_shallow = ["git", "rev-parse", "--is-shallow-repository"]
    if subprocess.check_output(is_shallow, cwd=promises.ROOT, text=True).strip() == "true":
        missing.append("The check needs the earlier releases: git fetch --unshallow")
    if missing:
        sys.exit("\n".join(missing))


def set_variables(target: str) -> None:
    for name in list(os.environ):
        if name in SELECTORS or (name.startswith("HANSE_TEST_") and name != DIST_VARIABLE):
            del os.environ[name]
    # With CI, the seed is fixed. The weekly run tries another one each time.
    os.environ.update(CI=str(target == run_tests.RELEASE).lower(), PYTHONUNBUFFERED="1")
    # torch's waiting threads would spin, while other tests need the cores.
    os.environ["OMP_WAIT_POLICY"] = "PASSIVE"
    if target == run_tests.WEEKLY:
        os.environ[run_tests.MINOR_VARIABLE] = releases.NEWEST


@functools.cache
def collect_cases(*, with_torch: bool) -> list[promises.Case]:
    """Return all tests. Some of their files load only in the environment with torch, which this builds."""
    if with_torch:
        subprocess.run(["make", "torch-environment"], cwd=promises.ROOT, check=True)
    command = [TORCH_PYTHON, "-c", COLLECT, "torch"] if with_torch else [sys.executable, "-c", COLLECT, ""]
    done = subprocess.run(command, cwd=promises.ROOT, capture_output=True, check=False)
    if done.returncode:
        sys.exit(done.stderr.decode())
    cases = list(pickle.loads(done.stdout))
    promises.exit_on_gaps(cases)
    if with_torch:
        for case in set(cases) - set(collect_cases(with_torch=False)):
            if "torch" not in case.marks:
                sys.exit(f"No part runs {case.node_id}, because it loads only with torch; mark it torch.")
    return cases


def provide_dist(registry: str) -> None:
    """Build dist/, unless the caller has named a build, or dist/ is of this commit and registry."""
    if DIST_VARIABLE in os.environ:
        return
    root = promises.ROOT
    receipt, build = root / running.DIRECTORY / "dist.txt", f"{running.read_commit(root)} {registry}"
    if not (receipt.exists() and receipt.read_text() == build and (root / "dist").exists()):
        receipt.unlink(missing_ok=True)
        if not running.run(root, "dist", ("make", "dist", f"REGISTRY={registry}")):
            sys.exit(1)
        receipt.write_text(build)
    os.environ[DIST_VARIABLE] = str(root / "dist")


def run_part(name: str, target: str, registry: str) -> bool:
    group = parts.find_group(name)
    if group in parts.COMMANDS:
        return running.run(promises.ROOT, name, ("env", "-u", DIST_VARIABLE, *parts.COMMANDS[group]))
    tests = parts.select_tests(name, collect_cases(with_torch=group in parts.WITH_TORCH))
    if not tests:
        sys.exit(f"{name} has no tests; give its group fewer parts.")
    if group not in parts.WITHOUT_DIST:
        provide_dist(registry)
        # A test on an API server only looks for its programs, and does not obtain them.
        minors = tuple(releases.KUBERNETES) if target == run_tests.WEEKLY else (programs.quickest_minor(),)
        if status := run_tests.make_programs(minors, sys.stdout).status:
            sys.exit(status)
    python = TORCH_PYTHON if group == "torch" else sys.executable
    workers = (
        ("-n", str(run_tests.CORES), "--max-worker-restart=0") if group in parts.WITHOUT_LABS else ("-s",)
    )
    return running.run(promises.ROOT, name, (python, "-m", "pytest", *PYTEST_OPTIONS, *workers), tests)


def main() -> int:
    parser = argparse.ArgumentParser(prog="make", description=__doc__)
    parser.add_argument("target", choices=(run_tests.RELEASE, run_tests.WEEKLY))
    parser.add_argument(
        "--registry", default="", help=f"for the names of images (default: {DEFAULT_REGISTRY})"
    )
    parser.add_argument("--part", type=str.split, default=[], help="some parts (default: all)")
    options = parser.parse_args()
    names = parts.list_names(options.target)
    if unknown := [name for name in options.part if name not in names]:
        parser.error(f"there is no part {unknown[0]}; choose from {' '.join(names)}")
    registry = releasing.registry_of(options.registry or DEFAULT_REGISTRY)
    exit_on_unfit_machine()
    set_variables(options.target)
    try:
        running.read_commit(promises.ROOT)
        failed = [name for name in options.part or names if not run_part(name, options.target, registry)]
    except running.NotCommitted as error:
        sys.exit(str(error))
    print(f"{running.RESULTS} has the results of all calls.")
    if failed:
        print(f"To repeat what has failed: make {options.target} PART='{' '.join(failed)}'")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
