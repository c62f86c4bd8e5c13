"""Check the commit of this clone for a release. A second call repeats only what has not passed."""

from __future__ import annotations

import argparse
import os
import pickle
import shutil
import subprocess
import sys

from hanse.lab import programs
from tools import promises, releasing, run_tests
from tools.release_check import parts, record, running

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
pickle.dump(promises.collect(may_skip_files=False), sys.stdout.buffer)
"""


def exit_on_unfit_machine() -> None:
    if sys.platform != "linux" or os.geteuid() != 0:
        sys.exit("The check starts clusters and containers; run it as root on Debian.")
    missing = [f"The check needs {name}: {step}" for name, step in PROGRAMS.items() if not shutil.which(name)]
    is_shallow = ["git", "rev-parse", "--is-shallow-repository"]
    if subprocess.check_output(is_shallow, cwd=promises.ROOT, text=True).strip() == "true":
        missing.append("The check needs the earlier releases: git fetch --unshallow")
    if missing:
        sys.exit("\n".join(missing))


def set_variables() -> None:
    for name in list(os.environ):
        if name in SELECTORS or name.startswith("HANSE_TEST_"):
            del os.environ[name]
    # With CI, the seed is fixed, and a test that skips itself fails.
    os.environ.update(CI="true", PYTHONUNBUFFERED="1")
    # torch's waiting threads would spin, while other parts need the cores.
    os.environ["OMP_WAIT_POLICY"] = "PASSIVE"


def collect_cases() -> list[promises.Case]:
    """Return all tests. Some of their files load only in the environment with torch."""
    command = [parts.TORCH_PYTHON, "-c", COLLECT]
    done = subprocess.run(command, cwd=promises.ROOT, capture_output=True, check=False)
    if done.returncode:
        sys.exit(done.stderr.decode())
    return list(pickle.loads(done.stdout))


def obtain_cluster_programs() -> None:
    """A test on an API server only looks for its programs, so it would fail until a lab has obtained them."""
    if status := run_tests.make_programs([programs.quickest_minor()], sys.stdout).status:
        sys.exit(status)


def main() -> int:
    parser = argparse.ArgumentParser(prog="make release-check", description=__doc__)
    parser.add_argument(
        "--registry", default="", help=f"for the names of images (default: {DEFAULT_REGISTRY})"
    )
    parser.add_argument("--part", choices=("", *parts.NAMES), default="", help="one part (default: all)")
    options = parser.parse_args()
    registry = releasing.registry_of(options.registry or DEFAULT_REGISTRY)
    exit_on_unfit_machine()
    try:
        commit_record = record.Record(promises.ROOT)
    except record.NotCommitted as error:
        sys.exit(str(error))

    set_variables()
    print("collecting the tests", flush=True)
    cases = collect_cases()
    promises.exit_on_gaps(cases)
    plan = parts.plan(cases, registry)
    names = {options.part} if options.part else set(plan)
    if any(plan[name].needs_dist for name in names):
        names.add(parts.DIST)

    check = running.Check(plan, commit_record, obtain_cluster_programs)
    running.install_signal_handlers()
    try:
        check.run(names)
    except KeyboardInterrupt:
        print("\nThe check was interrupted.")
    weekly = sum(case.lane == run_tests.WEEKLY for case in cases)
    print(f"\nThe check omits {weekly} weekly tests, which {promises.MANUAL} lists.")
    print(f"\n{check.summarize()}")
    return 0 if check.has_passed(names) else 1


if __name__ == "__main__":
    sys.exit(main())
