"""Fuzzes each target in turn, in a process with a cap on its memory. The exit code is 1 after a fault."""

from __future__ import annotations

import argparse
import importlib
import os
import pathlib
import re
import resource
import subprocess
import sys
import tempfile

from tests.fuzz import inputs, targets

MEMORY_BYTES = 2 * 1024**3
_IN_MEMORY = pathlib.Path("/dev/shm")


def fuzz(name: str, directory: pathlib.Path, seconds: int) -> bool:
    """Print the result of one target, and return whether it had no fault."""
    directory.mkdir(parents=True, exist_ok=True)
    for earlier_fault in directory.glob("fault-*"):
        earlier_fault.unlink()
    began = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    # libFuzzer ends the process without its exit handlers, so this one removes the temporary files.
    with (
        (directory / "log").open("wb") as log,
        tempfile.TemporaryDirectory(dir=_IN_MEMORY if _IN_MEMORY.is_dir() else None) as temporary,
    ):
        ended = subprocess.run(
            [sys.executable, "-m", "tests.fuzz.engine", name, str(directory), str(seconds)],
            stdout=log,
            stderr=log,
            env=os.environ | {"OPENBLAS_NUM_THREADS": "1", "TMPDIR": temporary},
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES)),
            check=False,
        )
    busy_seconds = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - began
    counts = re.findall(rb"number_of_executed_units: *(\d+)", (directory / "log").read_bytes())
    faults = sorted(path for path in directory.glob("fault-*") if not path.suffix)
    executions = int(counts[-1]) if counts else 0
    print(f"{name}: {executions:,} executions in {busy_seconds:.0f} s of CPU time, {len(faults)} faults")
    for fault in faults:
        print(f"  make fuzz ARGS='{name} --repeat {fault}'")
    if ended.returncode:
        print(f"  the process ended with code {ended.returncode}; see {directory / 'log'}")
    sys.stdout.flush()
    return not faults and not ended.returncode


def main() -> int:
    parser = argparse.ArgumentParser(prog="make fuzz", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="TARGET", help=f"default: {' '.join(targets.NAMES)}")
    parser.add_argument("--seconds", type=int, default=600, help="for each target (default: 600)")
    parser.add_argument("--results", type=pathlib.Path, default=pathlib.Path("fuzz-results"), metavar="DIR")
    parser.add_argument("--repeat", type=pathlib.Path, metavar="FILE", help="read one saved input again")
    options = parser.parse_args()
    if unknown := set(options.names) - set(targets.NAMES):
        parser.error(f"there is no target {min(unknown)}; choose from {', '.join(targets.NAMES)}")
    if options.repeat:
        if len(options.names) != 1:
            parser.error("--repeat needs one target")
        target = importlib.import_module(f"tests.fuzz.targets.{options.names[0]}")
        print("accepted" if target.read(inputs.split(options.repeat.read_bytes())) else "refused")
        return 0
    passed = [fuzz(name, options.results / name, options.seconds) for name in options.names or targets.NAMES]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
